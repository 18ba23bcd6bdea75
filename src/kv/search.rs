//! Whether a log entry has a command or names a key, for `log dump`.
//!
//! This looks at the request, and not at its effects. So it does not see what a script has called.

use byteview::ByteView;

use super::bytes::Bytes;
use super::glob::Pattern;
use super::request::encoding::{self, EntryBody};
use super::request::{Action, Proposal, ScriptAction, Statement};

/// Commands that the log holds under another name, and that name. Pipelined SETs become an MSET.
const LOGGED_AS: [(&[&str], &str); 11] = [
    (&["SET"], "MSET"),
    (&["SET"], "SETLEASED"),
    (&["LOCK"], "LOCKQUEUE"),
    (&["SETEX", "PSETEX", "SETNX", "GETSET"], "SET"),
    (&["INCR", "DECR", "DECRBY"], "INCRBY"),
    (&["UNLINK"], "DEL"),
    (&["EXPIRE"], "PEXPIRE"),
    (&["EXPIREAT"], "PEXPIREAT"),
    (&["EVAL"], "EVALSHA"),
    (&["EVALSHA"], "EVAL"),
    (&["EXEC"], "MULTI"),
];

/// Conditions that one statement of an entry must meet. An empty list is no condition.
pub(crate) struct Search {
    commands: Vec<String>,
    /// Each as it was given, and as a glob.
    keys: Vec<(Vec<u8>, Pattern)>,
}

impl Search {
    pub(crate) fn new(commands: &[String], keys: Vec<Vec<u8>>) -> Search {
        let given: Vec<String> = commands.iter().map(|it| it.trim().to_uppercase()).collect();
        let is_given = |name: &&str| given.iter().any(|it| it == name);
        let aliases = LOGGED_AS.iter().filter(|(names, _)| names.iter().any(is_given));
        let commands = aliases.map(|(_, name)| name.to_string()).chain(given.clone()).collect();
        let keys = keys.iter().map(|key| (key.clone(), Pattern::new(key))).collect();
        Search { commands, keys }
    }

    pub(crate) fn is_empty(&self) -> bool {
        self.commands.is_empty() && self.keys.is_empty()
    }

    pub(crate) fn matches(&self, command: &ByteView) -> bool {
        let proposal = match encoding::decode(command) {
            Ok(EntryBody::Proposal(_, proposal)) => proposal,
            Ok(EntryBody::Annotated(_, annotated)) => annotated.proposal,
            Ok(EntryBody::UserChange(..)) => return self.keys.is_empty() && self.has_name("ACL"),
            Ok(EntryBody::Control(_)) | Err(_) => return self.is_empty(),
        };
        let is_wrapper_named = match proposal {
            Proposal::Single(_) => self.commands.is_empty(),
            Proposal::Transaction { .. } => self.has_name("MULTI"),
            Proposal::Once { .. } => self.has_name("ONCE"),
        };
        proposal.statements().iter().any(|statement| {
            (is_wrapper_named || self.has_name(&name_of(statement))) && self.has_key(statement)
        })
    }

    fn has_name(&self, name: &str) -> bool {
        self.commands.is_empty() || self.commands.iter().any(|it| it.eq_ignore_ascii_case(name))
    }

    fn has_key(&self, statement: &Statement) -> bool {
        let keys = match &statement.action {
            Action::Script(ScriptAction::Run(call)) => call.keys.iter().collect(),
            action => action.keys(),
        };
        let is_wanted = |key: &Bytes| {
            self.keys.iter().any(|(given, glob)| **key == **given || glob.matches(key))
        };
        self.keys.is_empty() || keys.into_iter().any(is_wanted)
    }
}

/// The name that `log dump` shows. It follows the database, as in `[9] LPUSH jobs a`.
fn name_of(statement: &Statement) -> String {
    let text = statement.to_string();
    text.split(' ').find(|word| !word.starts_with('[')).unwrap_or_default().to_owned()
}
