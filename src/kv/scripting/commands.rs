//! What the host needs to know of a script's command: its kind, its keys and its errors.

use super::parse::ParseError;
use crate::kv::bytes::Bytes;
use crate::kv::request::Action;
use crate::kv::rights::{Denied, Target, command_target, query_target};
use crate::kv::types::is;

pub(super) const WRONG_ARITY: &str = "ERR Wrong number of args calling Redis command from script";

/// The commands of a connection that a script may use too.
#[derive(Clone, Copy)]
pub(super) enum Local {
    Ping,
    Echo,
    Select,
}

impl Local {
    pub(super) fn named(words: &[&[u8]]) -> Option<Local> {
        let word = words.first()?;
        [Local::Ping, Local::Echo, Local::Select].into_iter().find(|it| is(word, it.name()))
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Local::Ping => "PING",
            Local::Echo => "ECHO",
            Local::Select => "SELECT",
        }
    }

    pub(super) fn allows(self, arguments: usize) -> bool {
        arguments == 1 || arguments == 0 && matches!(self, Local::Ping)
    }
}

/// Passes on the keys that an action names. Returns whether there are any.
pub(in crate::kv) fn for_each_key(action: &Action, each: &mut dyn FnMut(&Bytes)) -> bool {
    let mut has_keys = false;
    let mut each = |key: &Bytes| {
        has_keys = true;
        each(key);
    };
    let target = match action {
        Action::Command(command) => command_target(command),
        Action::Query(query) => query_target(query),
        Action::Call(call) => {
            call.keys().for_each(|(key, _)| each(key));
            Target::Nothing
        }
        Action::Script(_) => Target::Nothing,
    };
    match target {
        Target::Keys(keys) => keys.iter().for_each(each),
        Target::Inspected(key) => each(key),
        Target::Pairs(pairs) => pairs.iter().for_each(|(key, _)| each(key)),
        Target::FromTo(from, to) => [from, to].into_iter().for_each(each),
        _ => {}
    }
    has_keys
}

pub(super) fn parse_error(error: &ParseError) -> String {
    match error {
        ParseError::Unknown => "ERR Unknown Redis command called from script".into(),
        ParseError::NotInScripts => "ERR This Redis command is not allowed from script".into(),
        ParseError::Arity => WRONG_ARITY.into(),
        ParseError::Invalid(error) => error.resp_message(),
    }
}

pub(super) fn denial(denied: &Denied) -> String {
    let reason = match denied {
        Denied::Command => "can't run this command or subcommand",
        Denied::Channel(_) => "can't publish to the channel mentioned in the command",
        Denied::Key(_) | Denied::Range(_) | Denied::AllKeys | Denied::Listing => {
            "can't access at least one of the keys mentioned in the command arguments"
        }
    };
    format!("ERR The user executing the script {reason}")
}
