//! What `main.rs` and `tests/` need from the private modules, under their own paths. It is not part
//! of the library's API.
//!
//! Each item is named, so that the compiler still reports the unused ones.

pub mod cli {
    pub use crate::cli::run;
    pub mod client {
        pub use crate::cli::client::{Connector, Login};
    }
}

pub mod config {
    pub use crate::config::{
        ADDED_VARIABLES, ClusterConfig, ConfigOverrides, ServerConfig, read_password,
    };
    pub mod limits {
        pub use crate::config::limits::{
            CLUSTER_NAME_BYTES_MAX, FLUSHED_KEYS_MAX, LOG_LINES_MAX, RESTORE_INDEX_GAP,
            SNAPSHOT_ITEM_BYTES_MAX, WINDOW_BYTES_MAX,
        };
    }
}

pub mod dashboard {
    pub use crate::dashboard::{
        Condition, LinkView, MessageId, MessageSummary, Narration, Recorder, ServerState,
        lessons_page,
    };
    pub mod assets {
        pub use crate::dashboard::assets::FILES;
    }
}

pub mod kv {
    pub use crate::kv::StateMachine;
    pub mod bytes {
        pub use crate::kv::bytes::Bytes;
    }
    pub mod cluster {
        pub use crate::kv::cluster::{ClusterState, ClusterVersion, Control};
    }
    pub mod commands {
        pub use crate::kv::commands::Section;
    }
    pub mod database {
        pub use crate::kv::database::Database;
    }
    pub mod rdb {
        pub use crate::kv::rdb::{
            Allowance, Dialect, Error, Field, Group, Item, Reader, Record, Stream, StreamId, Value,
            Writer, decode_dump, encode_dump,
        };
    }
    pub mod reply {
        pub use crate::kv::reply::{Error, InvalidRequest, Refused, Reply, Unknown};
    }
    pub mod request {
        pub use crate::kv::request::{
            Action, Call, Command, Condition, Deadline, DeadlineFormat, ExpireCondition, Expiry,
            FunctionAction, Proposal, Query, RequestId, RestorePolicy, ScriptAction, ScriptCall,
            ScriptSource, SetReply, Statement, Watch,
        };
        pub mod encoding {
            pub use crate::kv::request::encoding::{
                EntryBody, Header, decode, decode_control, encode, encode_control,
                encode_user_change, tag,
            };
        }
    }
    pub mod roster {
        pub use crate::kv::roster::{RosterChange, State};
    }
    pub mod snapshot {
        pub use crate::kv::snapshot::{Restore, write};
    }
    pub mod store {
        pub use crate::kv::store::Change;
    }
    pub mod users {
        pub use crate::kv::users::{Commands, KeyPattern, Rule, User, UserChange};
    }
}

pub mod lab {
    pub use crate::lab::Rule;
}

pub mod node {
    pub mod logging {
        pub mod logger {
            pub use crate::node::logging::logger::{install, set_context, use_json};
        }
    }
}

pub mod protocol {
    pub use crate::protocol::{Introspection, Limits, Protocol, Session};
    pub mod acl {
        pub use crate::protocol::acl::Rights;
    }
    pub mod commands {
        pub mod table {
            pub use crate::protocol::commands::table::listed;
        }
    }
    pub mod introspect {
        pub use crate::protocol::introspect::{PeerReport, PeerState, StatusDetails, StatusReport};
    }
    pub mod session {
        pub use crate::protocol::session::Step;
    }
    pub mod types {
        pub use crate::protocol::types::{ClientRequest, ServerCommand};
    }
}

pub mod server {
    pub mod gateway {
        pub use crate::server::gateway::Level;
        pub mod message {
            pub use crate::server::gateway::message::{MessageBatch, PeerMessage};
        }
    }
}

pub mod sim {
    pub mod base {
        pub use crate::sim::base::{Random, Stats};
    }
    #[cfg(feature = "lab")]
    pub mod lab {
        pub use crate::sim::lab::{Hit, find};
    }
    pub mod linearizability {
        pub use crate::sim::linearizability::{
            Action, Operation, Outcome, Verdict, check, check_within,
        };
    }
    pub mod nemesis {
        pub use crate::sim::nemesis::Kinds;
    }
    pub mod plan {
        pub use crate::sim::plan::{bootstrap_seed, lease_seed};
    }
    pub mod run {
        pub use crate::sim::run::{record, record_minimized, run_seed};
    }
}

pub mod storage {
    pub mod directory {
        pub use crate::storage::directory::{
            DIRECTORY_FORMAT, DataDirectory, DirectoryError, ExpectedIdentity, Identity,
            KnownPeers, Origin, PeerIncarnation, init, lock_holder, read_identity, restore,
            warnings, write_files, write_snapshot_and_files,
        };
    }
    pub mod disk {
        pub use crate::storage::disk::{
            Cuts, Disk, DiskFile, DiskReader, Files, MemoryDisk, RealDisk, RecordingDisk, Throttle,
            Urgency,
        };
    }
    pub mod journal {
        pub use crate::storage::journal::{
            Damage, Journal, JournalError, Options, is_spare, segment_name, segment_number,
        };
        pub mod batch {
            pub use crate::storage::journal::batch::{
                FORMAT_VERSION, HEADER_BYTES, Header, finish,
            };
        }
        pub mod dump {
            pub use crate::storage::journal::dump::{Format, Verdict, dump};
        }
        pub mod maintenance {
            pub use crate::storage::journal::maintenance::{SegmentTask, perform};
        }
        pub mod record {
            pub use crate::storage::journal::record::{Record, encode};
        }
        pub mod recovery {
            pub use crate::storage::journal::recovery::{Recovered, create, open};
        }
        pub mod reserve {
            pub use crate::storage::journal::reserve::{Reservation, Reserved, Spare};
        }
    }
    pub mod snapshot {
        pub use crate::storage::snapshot::{
            Discovered, Header, Options, Reader, SnapshotError, SnapshotFile, Snapshots, discover,
            file_name, verify,
        };
        pub mod format {
            pub use crate::storage::snapshot::format::{
                FRAME_HEAD_BYTES, Kind, finish, header_frame,
            };
        }
    }
    pub mod state_file {
        pub use crate::storage::state_file::{StateFileError, install, load, save, save_restored};
    }
}

pub mod transport {
    pub mod channel {
        pub use crate::transport::channel::Channel;
    }
    pub mod dial {
        pub use crate::transport::dial::{CONNECT_TIMEOUT, Dialler};
    }
    pub mod frame {
        pub use crate::transport::frame::FrameReader;
    }
    pub mod handshake {
        pub use crate::transport::handshake::{
            ClusterVersions, HandshakeError, Identity, Introduction, LogState,
            PEER_PROTOCOL_VERSION, PeerHistory, Run, Standing, Verdict, initiate,
        };
    }
    pub mod link {
        pub use crate::transport::link::{PeerLink, Sent};
    }
    pub mod listener {
        pub use crate::transport::listener::Opening;
    }
    pub mod tls {
        pub use crate::transport::tls::{
            CertificateInfo, PeerName, client_config, is_handshake, provider,
        };
        pub mod issue {
            pub use crate::transport::tls::issue::{Authority, days};
        }
        pub mod pem {
            pub use crate::transport::tls::pem::certificates;
        }
    }
}
