//! Parsed client requests.
//!
//! A new command about the server is a variant of [`Introspection`] or [`AdminCommand`] here, a row
//! with its parser in `protocol::commands`, and a match arm in `node::commands`.

use crate::config::limits::{BACKUP_READ_BYTES_MAX, USUAL_REQUEST_BYTES_MAX};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::database::Database;
use crate::kv::glob::Pattern;
use crate::kv::request::{Action, Proposal, Query, Statement};
use crate::kv::store::Notifications;

use super::acl::{AclCommand, Secret};
use super::fault::{Fault, FaultAction, FaultScope};
use super::inspection::{ClientFilter, Settings};
use super::member::MemberRequest;
use super::topology::TopologyQuery;
use super::tracking::TrackingOptions;

/// A request that the session cannot answer itself, classified by its path through the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ClientRequest {
    /// A write, which is replicated through the log.
    Write(Proposal),
    /// A linearizable read, answered once the state machine has reached the read index.
    Read(Statement),
    /// A read of this server's current state, which may be stale.
    StaleRead(Statement),
    /// WATCH key…: a linearizable read whose result must be passed to
    /// [`Session::complete_watch`](crate::protocol::Session::complete_watch).
    Watch { database: Database, keys: Vec<Bytes> },
    /// WAITINDEX index ms: returns the applied index once it reaches `index` or the wait times out.
    WaitIndex { index: u64, wait_ms: u64 },
    /// A command that this server executes by itself.
    Server(ServerCommand),
    /// AUTH, or HELLO with AUTH. The user may not exist. The result must be passed to
    /// [`Session::complete_authentication`](crate::protocol::Session::complete_authentication).
    Authenticate { user: Bytes, password: Secret },
    /// SELECT of another database, which must not take effect if an earlier request of its pipeline
    /// is refused.
    Select(Database),
    /// QUIT: reply OK, then close the connection. The session ignores all later input.
    Quit,
}

/// A command about the server. It does not go to the gateway; `node::commands` executes it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum ServerCommand {
    /// STATUS, INFO and the like.
    Introspect(Introspection),
    /// RAFT, BACKUP, FAULT and the like.
    Admin(AdminCommand),
    /// A subcommand of ACL.
    Acl(AclCommand),
    /// Subscribes to the changes of keys.
    Feed(Box<FeedRequest>),
    /// CLIENT TRACKING ON with these options, or OFF.
    Track(Option<TrackingOptions>),
    /// Waits until the server has applied this cluster version, which the next request needs. The
    /// session adds this command itself, and the client gets no reply to it.
    LearnVersion(ClusterVersion),
}

/// FEED prefix [FROM index|INITIAL] [PROGRESS ms] \[MARKS\]
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct FeedRequest {
    pub database: Database,
    pub prefix: Bytes,
    pub from: FeedStart,
    pub progress_ms: Option<u64>,
    /// The end of each entry's changes is marked.
    pub has_marks: bool,
    /// The feed was requested with SUBSCRIBE, and is sent as the messages of this channel.
    pub channel: Option<Bytes>,
}

/// What a feed sends first.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum FeedStart {
    /// The next change.
    #[default]
    Now,
    /// The changes from this log index on.
    Index(u64),
    /// The current keys.
    Initial,
}

/// A request for a server's own state.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum Introspection {
    /// STATUS
    Status,
    /// WHY
    Why,
    /// ROLE, SENTINEL or CLUSTER
    Topology(TopologyQuery),
    /// EXPLAIN command…
    Explain {
        /// The command name, in upper case.
        command: &'static str,
        /// The path that the command would take.
        route: Route,
    },
    /// INFO [section…]
    Info {
        /// The requested sections. Empty means the default ones.
        sections: Vec<Bytes>,
    },
    /// LOG from \[count\]
    Log {
        /// The first index.
        from: u64,
        /// The maximum number of entries.
        count: usize,
    },
    /// CONFIG GET pattern…
    ConfigGet {
        /// Globs. A setting is listed if its name matches any of them.
        patterns: Vec<Bytes>,
    },
    /// CLIENT LIST
    ClientList,
    /// CLIENT LIST with TYPE or ID
    SelectedClients(Box<ClientFilter>),
    /// CLIENT INFO
    ClientInfo,
    /// SLOWLOG GET \[count\]
    SlowLog {
        /// The maximum number of entries.
        count: usize,
    },
    /// SLOWLOG LEN
    SlowLogLength,
    /// MEMORY STATS
    MemoryStats,
    /// MEMORY PURGE
    MemoryPurge,
    /// WAIT or WAITAOF: how many other servers hold the connection's acknowledged writes.
    Replicas {
        /// The number to wait for.
        replicas: usize,
        /// For WAITAOF, whether to wait for this server's disk too.
        on_disk: Option<bool>,
        /// The timeout, in milliseconds.
        wait_ms: u64,
    },
    /// MONITOR
    Monitor,
    /// LASTSAVE
    LastSave,
    /// LATENCY HISTOGRAM [command…]
    LatencyHistogram {
        /// The commands, each with its subcommands. Empty means all.
        commands: Vec<Bytes>,
    },
}

/// The path that a command takes through the cluster.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Route {
    /// Replicated through the log.
    Write,
    /// Read from the state machine after a ReadIndex request.
    Read,
    /// Read from the state machine without coordination.
    StaleRead,
    /// Waits for, or follows, the entries that this server applies.
    AppliedLog,
    /// Answered from the state of this server or connection.
    Local,
    /// Handled as an admin command.
    Admin,
}

/// A command for the operator of a server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum AdminCommand {
    /// RAFT TRANSFER \[id\]: transfers leadership.
    Transfer {
        /// The next leader, or `None` for the most up-to-date follower.
        to: Option<u32>,
    },
    /// SENTINEL FAILOVER name: transfers leadership to the nearest up-to-date voter.
    Failover {
        /// The name of the master.
        name: Bytes,
    },
    /// RAFT STEPDOWN: steps down without choosing a successor.
    StepDown,
    /// RAFT ADD id: adds a server as a learner, which becomes a voter once it has caught up.
    Add {
        /// The server to add.
        server: u32,
    },
    /// RAFT REMOVE id: removes a voter.
    Remove {
        /// The server to remove.
        server: u32,
    },
    /// RAFT SNAPSHOT: takes a snapshot now.
    Snapshot,
    /// FAULT: injects or heals a fault.
    Fault {
        /// The fault.
        fault: Fault,
        /// HERE: do not forward the fault to other servers, even if it is cluster-wide.
        local_only: bool,
    },
    /// BACKUP BEGIN index: waits for a snapshot and keeps it open for this connection.
    BackupBegin {
        /// The index that the snapshot must cover.
        index: u64,
    },
    /// BACKUP READ index offset count: reads from the connection's open snapshot.
    BackupRead {
        /// The index that BACKUP BEGIN returned.
        index: u64,
        /// The offset in the snapshot file.
        offset_bytes: u64,
        /// The maximum number of bytes to return.
        count_bytes: usize,
    },
    /// CLIENT KILL: closes connections.
    KillClients {
        /// Which ones.
        filter: Box<ClientFilter>,
        /// The reply is their number. The older form, with only an address, gets OK or an error.
        returns_count: bool,
    },
    /// CLIENT UNBLOCK: ends the wait of a client that is blocked on a key.
    UnblockClient {
        /// Its CLIENT ID.
        id: u64,
        /// It gets an error, and not the reply of a timeout.
        with_error: bool,
    },
    /// SLOWLOG RESET: empties the slow log.
    ResetSlowLog,
    /// CONFIG SET: changes settings of this server until it restarts.
    Configure(Box<Settings>),
    /// CONFIG RESETSTAT: starts the counters of INFO at zero again.
    ResetStatistics,
    /// RAFT MEMBERS: this server's view of the members. Any host may ask for it.
    Members,
    /// A request for the leader, which a follower relays.
    Member(MemberRequest),
    /// A form of FAULT that [`AdminCommand::Fault`] cannot express.
    FaultAction {
        /// What to do.
        action: FaultAction,
        /// On which servers.
        scope: FaultScope,
    },
    /// SAVE or BGSAVE: takes a snapshot now.
    Save {
        /// The reply waits until the snapshot is on disk.
        waits: bool,
    },
}

impl ClientRequest {
    /// The statements of a write or read.
    pub fn statements(&self) -> &[Statement] {
        match self {
            ClientRequest::Write(proposal) => proposal.statements(),
            ClientRequest::Read(statement) | ClientRequest::StaleRead(statement) => {
                std::slice::from_ref(statement)
            }
            _ => &[],
        }
    }

    /// Moves a request that was parsed for the first database to the selected one.
    pub(crate) fn move_to(&mut self, selected: Database) {
        match self {
            ClientRequest::Read(Statement {
                action: Action::Query(Query::AppliedIndex | Query::Time),
                ..
            }) => {}
            ClientRequest::Write(
                Proposal::Single(Statement { database, .. })
                | Proposal::Once { statement: Statement { database, .. }, .. },
            )
            | ClientRequest::Read(Statement { database, .. })
            | ClientRequest::StaleRead(Statement { database, .. })
            | ClientRequest::Watch { database, .. } => *database = selected,
            ClientRequest::Server(ServerCommand::Feed(feed)) => feed.database = selected,
            _ => {}
        }
    }
}

impl ServerCommand {
    /// Whether it can take long, and so must not run on a thread that serves other clients.
    pub(crate) fn may_block(&self) -> bool {
        use AclCommand::{GeneratePassword, Log, ResetLog};
        use AdminCommand::{Add, BackupBegin, BackupRead, Fault, FaultAction, KillClients, Member};
        use Introspection::{ClientList, ConfigGet, Replicas, SelectedClients};
        match self {
            Self::Acl(command) => {
                !matches!(command, GeneratePassword { .. } | Log { .. } | ResetLog)
            }
            Self::Introspect(ClientList | SelectedClients(_))
            | Self::Admin(Add { .. } | Member(_) | BackupBegin { .. } | BackupRead { .. })
            | Self::Admin(Fault { .. } | FaultAction { .. } | KillClients { .. })
            | Self::Admin(
                AdminCommand::UnblockClient { .. }
                | AdminCommand::Save { waits: true }
                | AdminCommand::Transfer { .. }
                | AdminCommand::Failover { .. },
            )
            | Self::LearnVersion(_) => true,
            Self::Feed(feed) => feed.from == FeedStart::Initial,
            Self::Introspect(Replicas { wait_ms, .. }) => *wait_ms > 0,
            Self::Introspect(ConfigGet { patterns }) => matches_replicated_setting(patterns),
            Self::Admin(AdminCommand::Configure(settings)) => settings.notifications.is_some(),
            _ => false,
        }
    }

    /// Whether a client that has not authenticated may send it only from the server's own host.
    pub(crate) fn is_admin(&self) -> bool {
        match self {
            Self::Admin(AdminCommand::Configure(settings)) => settings.have_effect(),
            Self::Admin(command) => *command != AdminCommand::Members,
            Self::Acl(command) => command.is_admin(),
            Self::Introspect(_) | Self::Feed(_) | Self::Track(_) | Self::LearnVersion(_) => false,
        }
    }

    /// Whether it can be queued in a transaction. Commands that act on the cluster cannot.
    pub(crate) fn is_queueable(&self) -> bool {
        use AdminCommand::{Configure, Members, ResetSlowLog, ResetStatistics};
        match self {
            Self::Introspect(Introspection::Monitor) => false,
            Self::Introspect(_)
            | Self::Admin(Configure(_) | ResetSlowLog | ResetStatistics | Members) => true,
            Self::Acl(command) => !command.is_admin(),
            _ => false,
        }
    }

    /// The memory to reserve for its reply; 0 if the reply is always short.
    pub(crate) fn reply_bytes(&self) -> usize {
        use Introspection::{ClientList, Log, SelectedClients, SlowLog};
        match self {
            Self::Introspect(Log { .. } | ClientList | SelectedClients(_) | SlowLog { .. }) => {
                USUAL_REQUEST_BYTES_MAX
            }
            Self::Admin(AdminCommand::BackupRead { count_bytes, .. }) => {
                BACKUP_READ_BYTES_MAX.min(*count_bytes)
            }
            _ => 0,
        }
    }
}

/// Whether CONFIG GET with these patterns lists the setting that needs a linearizable read.
pub(crate) fn matches_replicated_setting(patterns: &[Bytes]) -> bool {
    let name = Notifications::NAME.as_bytes();
    patterns.iter().any(|pattern| Pattern::new(&pattern.to_ascii_lowercase()).matches(name))
}
