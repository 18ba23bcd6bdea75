//! Why a request was denied, and ACL LOG, which lists the recent denials of one server.

use std::collections::VecDeque;

use crate::config::limits::{ACL_LOG_ENTRIES_MAX, ACL_LOG_GROUPING_MS, ACL_LOG_TEXT_BYTES_MAX};
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::reply::{integer, map, text};
use crate::protocol::commands::permission::CommandId;
use crate::protocol::types::{InvalidRequest, Reply, excerpt};

/// Fields of Redis' client information that mean nothing here, but that redis-py requires.
const UNTRACKED_FIELDS: &str = "age=0 idle=0 db=0 sub=0 psub=0 multi=-1 qbuf=0 qbuf-free=0 \
                                argv-mem=0 obl=0 oll=0 omem=0 tot-mem=0";

/// What a user has no right to.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(in crate::protocol) enum Forbidden {
    Command(CommandId),
    /// A database that this command names, or else one that it implies.
    Database(CommandId, Option<Database>),
    Key(Bytes),
    /// A channel, or a pattern of channels.
    Channel(Bytes),
    /// Some of the keys in the range that starts here.
    Range(Bytes),
    /// Some keys, and this command needs all.
    AllKeys(CommandId),
    /// Some of the keys that this SCAN or KEYS in a transaction may visit.
    QueuedListing(CommandId),
}

impl Forbidden {
    /// The NOPERM error. It starts with the text of Redis 7.2, which clients compare.
    pub(in crate::protocol) fn error(&self, user: &[u8]) -> InvalidRequest {
        const KEY: &str = "No permissions to access a key";
        InvalidRequest::no_permission(&match self {
            Forbidden::Command(_) => self.explain(user),
            Forbidden::Database(..) => "No permissions to access database".to_owned(),
            Forbidden::Key(_) => KEY.to_owned(),
            Forbidden::Channel(_) => "No permissions to access a channel".to_owned(),
            Forbidden::Range(_) => {
                format!("{KEY}: every possible key in the range must be readable")
            }
            Forbidden::AllKeys(id) => format!("{KEY}: '{}' needs access to all keys", id.name()),
            Forbidden::QueuedListing(id) => format!(
                "{KEY}: in a transaction, '{}' needs read access to every key that it may visit",
                id.name()
            ),
        })
    }

    /// The error of an EXEC.
    pub(in crate::protocol) fn error_at_exec(&self) -> InvalidRequest {
        let reason = match self {
            Forbidden::Command(_) => "no permission to execute the command or subcommand",
            Forbidden::Database(..) => "no permission to access the database",
            _ => "no permission to touch the specified keys",
        };
        InvalidRequest::no_permission(&format!(
            "ACLs rules changed between the moment the transaction was accumulated and the EXEC \
             call. This command is no longer allowed for the following reason: {reason}"
        ))
    }

    /// The reply to ACL DRYRUN.
    pub(in crate::protocol) fn explain(&self, user: &[u8]) -> String {
        let action = match self {
            Forbidden::Command(id) => format!("run the '{}' command", id.name()),
            Forbidden::Database(_, Some(database)) => format!("access database {database}"),
            Forbidden::Database(id, None) => format!("access database {}", id.spec().name),
            Forbidden::Key(key) => format!("access the '{}' key", excerpt(key)),
            Forbidden::Channel(name) => format!("access the '{}' channel", excerpt(name)),
            Forbidden::Range(from) => format!("read every key in the range at '{}'", excerpt(from)),
            Forbidden::AllKeys(id) | Forbidden::QueuedListing(id) => {
                format!("access all keys, as '{}' does", id.name())
            }
        };
        format!("User {} has no permissions to {action}", String::from_utf8_lossy(user))
    }
}

/// A denied request or a failed authentication.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Denial {
    event: Event,
    client_info: String,
}

/// What equal denials have in common.
#[derive(Clone, Debug, PartialEq, Eq)]
struct Event {
    reason: &'static str,
    context: &'static str,
    object: Bytes,
    user: Bytes,
}

impl Denial {
    /// `forbidden` is `None` for a failed authentication.
    pub(in crate::protocol) fn new(
        forbidden: Option<&Forbidden>,
        user: &[u8],
        is_in_transaction: bool,
        client_info: &str,
    ) -> Denial {
        let cut = |text: &[u8]| Bytes::from(&text[..text.len().min(ACL_LOG_TEXT_BYTES_MAX)]);
        let (reason, object) = match forbidden {
            None => ("auth", "AUTH".into()),
            Some(Forbidden::Command(id)) => ("command", id.name().into()),
            Some(Forbidden::Database(_, Some(named))) => ("database", named.to_string().into()),
            Some(Forbidden::Database(id, None)) => ("database", id.name().into()),
            Some(Forbidden::Key(key) | Forbidden::Range(key)) => ("key", cut(key)),
            Some(Forbidden::Channel(name)) => ("channel", cut(name)),
            Some(Forbidden::AllKeys(_) | Forbidden::QueuedListing(_)) => ("key", "*".into()),
        };
        let context = if is_in_transaction { "multi" } else { "toplevel" };
        // Clients split a field at every `=`, so a name must have none.
        let fields = client_info.split(' ').filter_map(|field| field.split_once('='));
        let fields = fields.map(|(name, value)| format!("{name}={} ", value.replace('=', "\\x3d")));
        let client_info = fields.chain([UNTRACKED_FIELDS.to_owned()]).collect();
        Denial { event: Event { reason, context, object, user: cut(user) }, client_info }
    }

    /// Hides the name of a user who does not exist, because it may be a mistyped password.
    pub(crate) fn without_user(mut self) -> Denial {
        self.event.user = "(unknown)".into();
        self
    }

    /// `auth`, `command`, `database`, `key` or `channel`.
    pub fn reason(&self) -> &'static str {
        self.event.reason
    }
}

/// The recent denials, for ACL LOG.
#[derive(Clone, Debug, Default)]
pub struct DenialLog {
    /// Newest first.
    entries: VecDeque<Entry>,
    next_id: u64,
}

#[derive(Clone, Debug)]
struct Entry {
    id: u64,
    count: u64,
    /// The last of the equal denials.
    denial: Denial,
    created_ms: u64,
    updated_ms: u64,
}

impl DenialLog {
    /// Adds a denial, or counts it in the entry of a recent equal one.
    pub fn record(&mut self, denial: Denial, unix_ms: u64) {
        let equal = self.entries.iter().position(|entry| {
            entry.denial.event == denial.event
                && unix_ms.abs_diff(entry.updated_ms) <= ACL_LOG_GROUPING_MS
        });
        let entry = match equal.and_then(|position| self.entries.remove(position)) {
            Some(old) => Entry { count: old.count + 1, denial, updated_ms: unix_ms, ..old },
            None => {
                let id = self.next_id;
                self.next_id += 1;
                Entry { id, count: 1, denial, created_ms: unix_ms, updated_ms: unix_ms }
            }
        };
        self.entries.truncate(ACL_LOG_ENTRIES_MAX - 1);
        self.entries.push_front(entry);
    }

    /// ACL LOG RESET
    pub fn clear(&mut self) {
        self.entries.clear();
    }

    /// ACL LOG count
    pub(crate) fn render(&self, count: usize, unix_ms: u64) -> Reply {
        Reply::List(self.entries.iter().take(count).map(|entry| entry.reply(unix_ms)).collect())
    }
}

impl Entry {
    fn reply(&self, unix_ms: u64) -> Reply {
        let Denial { event, client_info } = &self.denial;
        let age_ms = unix_ms.saturating_sub(self.updated_ms);
        map([
            ("count", integer(self.count)),
            ("reason", text(event.reason)),
            ("context", text(event.context)),
            ("object", text(&event.object[..])),
            ("username", text(&event.user[..])),
            ("age-seconds", text(&format!("{}.{:03}", age_ms / 1000, age_ms % 1000))),
            ("client-info", text(client_info)),
            ("entry-id", integer(self.id)),
            ("timestamp-created", integer(self.created_ms)),
            ("timestamp-last-updated", integer(self.updated_ms)),
        ])
    }
}
