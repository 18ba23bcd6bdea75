//! The commands: the name, syntax and meaning of each.
//!
//! Each command is one row, beside the function that parses it. Arity errors, HELP, COMMAND and the
//! rights of users are all derived from the rows. The commands on data have theirs in
//! `kv::commands`, and those about a connection or a server are here.
//!
//! To add a command about the server, add its row and function to one of these files, a variant to
//! its kind of request, and the arm that executes that variant to `node/commands`.
//!
//! | file | content |
//! |---|---|
//! | `table` | all rows, and the lookup of a name |
//! | `parse` | from the words of a request to the function in its row |
//! | `connection`, `transaction`, `scripts`, `pubsub`, `tracking` | the commands about a session |
//! | `server`, `inspection`, `settings` | STATUS, INFO, SLOWLOG, CONFIG and the like |
//! | `tools` | LATENCY, MODULE, LASTSAVE and others that tools for Redis expect |
//! | `raft`, `backup`, `fault`, `topology` | the commands about the cluster |
//! | `acl`, `rules`, `permission` | ACL, the rules of ACL SETUSER, and the check during parsing |
//! | `help`, `docs`, `key_positions` | HELP and COMMAND |
//! | `unknown`, `suggest`, `redis_only` | the errors for unknown commands, and "did you mean" |

mod acl;
mod acl_rules;
mod backup;
mod connection;
mod docs;
mod fault;
pub mod help;
mod inspection;
mod key_positions;
mod parse;
pub(super) mod permission;
mod pubsub;
mod raft;
mod redis_only;
mod scripts;
mod server;
mod settings;
mod suggest;
pub(crate) mod table;
mod tools;
mod topology;
mod tracking;
mod transaction;
mod unknown;

pub(crate) use crate::kv::access::AclCategory;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Arguments, Parsed};
use crate::kv::database::Database;
use crate::protocol::types::{ClientRequest, Reply, TrackingOptions};

pub(crate) use self::connection::{Credentials, Hello};
pub(super) use self::key_positions::argument_kind;
pub(super) use self::parse::parse_found;
pub(crate) use self::parse::{Context, parse};
pub(super) use self::pubsub::{SubscriptionKind, check_subscription_count};
pub(super) use self::settings::set_without_right;
pub(crate) use self::settings::{FIXED_SETTINGS, IGNORED_SETTINGS};
pub(crate) use self::topology::{HASH_SLOTS, hash_slot};

pub use self::table::CommandId;

/// The function of a command about a connection or a server. The number of its arguments has been
/// checked, and so has its subcommand.
struct Server(fn(&Context<'_>, Arguments<'_>) -> Parsed<Invocation>);

/// A parsed command, classified by what handles it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Invocation {
    /// The server executes it.
    Request(ClientRequest),
    /// Parsing has already produced the reply.
    Reply(Reply),
    /// The session executes it.
    Session(SessionCommand),
}

impl Invocation {
    /// Fails for an AUTH or HELLO that cannot succeed in a cluster without users. Where such a
    /// command is not executed, this error takes precedence over the reason for that.
    pub(super) fn check_without_users(&self) -> Parsed<()> {
        match self {
            Invocation::Session(
                SessionCommand::Auth(credentials) | SessionCommand::Hello(_, Some(credentials)),
            ) => credentials.check_without_users(),
            _ => Ok(()),
        }
    }
}

/// Which requests of a connection get a reply (CLIENT REPLY).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum ReplyMode {
    On,
    Off,
    /// Neither CLIENT REPLY SKIP itself nor the request after it gets one.
    Skip,
    /// The current request is the one after CLIENT REPLY SKIP.
    Skipping,
}

/// A command that the session executes without the server.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum SessionCommand {
    Ping {
        message: Option<Bytes>,
    },
    Echo {
        message: Bytes,
    },
    Help {
        command: Option<Bytes>,
    },
    Hello(Hello, Option<Credentials>),
    Auth(Credentials),
    /// ACL WHOAMI
    WhoAmI,
    /// CLIENT SETNAME
    SetName(Bytes),
    /// CLIENT SETINFO LIB-NAME
    SetLibraryName(Bytes),
    /// CLIENT SETINFO LIB-VER
    SetLibraryVersion(Bytes),
    /// CLIENT GETNAME
    GetName,
    /// CLIENT ID
    Id,
    /// CLIENT INFO
    Info,
    /// CLIENT REPLY
    SetReplyMode(ReplyMode),
    /// CLIENT TRACKING ON with these options, or OFF.
    Track(Option<TrackingOptions>),
    /// CLIENT CACHING
    SetCaching(bool),
    /// CLIENT TRACKINGINFO
    TrackingInfo,
    /// CLIENT GETREDIR
    GetRedirect,
    /// CLIENT NO-EVICT
    SetNoEvict(bool),
    /// CLIENT NO-TOUCH
    SetNoTouch(bool),
    /// SUBSCRIBE, PSUBSCRIBE
    Subscribe(SubscriptionKind, Vec<Bytes>),
    /// UNSUBSCRIBE, PUNSUBSCRIBE
    Unsubscribe(SubscriptionKind, Vec<Bytes>),
    Select(Database),
    Multi,
    Exec,
    Discard,
    Unwatch,
    Reset,
}
