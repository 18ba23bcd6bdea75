//! What the host needs to know of a script's command: its kind and its errors.

use super::parse::ParseError;
use crate::kv::access::AclCategory;
use crate::kv::bytes::{Bytes, parse_integer};
use crate::kv::cluster::{ClusterVersion, since};
use crate::kv::commands::is;
use crate::kv::reply::Reply;
use crate::kv::rights::Denied;

pub(super) const WRONG_ARITY: &str = "ERR Wrong number of args calling Redis command from script";

/// The commands about a connection or a server that a script may use too.
#[derive(Clone, Copy)]
pub(super) enum Local {
    Ping,
    Echo,
    Select,
    Info,
    Wait,
}

impl Local {
    pub(super) fn named(words: &[Bytes], version: ClusterVersion) -> Option<Local> {
        let word = words.first()?;
        let all = [Local::Ping, Local::Echo, Local::Select, Local::Info, Local::Wait];
        all.into_iter().find(|it| is(word, it.name()) && it.since() <= version)
    }

    pub(super) fn name(self) -> &'static str {
        match self {
            Local::Ping => "PING",
            Local::Echo => "ECHO",
            Local::Select => "SELECT",
            Local::Info => "INFO",
            Local::Wait => "WAIT",
        }
    }

    fn since(self) -> ClusterVersion {
        match self {
            Local::Ping | Local::Echo | Local::Select => since::SCRIPTS,
            Local::Info | Local::Wait => since::SCRIPT_INFO_AND_WAIT,
        }
    }

    pub(super) fn categories(self) -> [AclCategory; 2] {
        match self {
            Local::Ping | Local::Echo | Local::Select => {
                [AclCategory::Fast, AclCategory::Connection]
            }
            Local::Info => [AclCategory::Slow, AclCategory::Dangerous],
            Local::Wait => [AclCategory::Slow, AclCategory::Connection],
        }
    }

    pub(super) fn allows(self, arguments: usize) -> bool {
        match self {
            Local::Ping => arguments <= 1,
            Local::Echo | Local::Select => arguments == 1,
            Local::Info => true,
            Local::Wait => arguments == 2,
        }
    }
}

/// WAIT. As in Redis, it does not wait, and no replica has acknowledged a script that still runs.
pub(super) fn wait(replicas: &[u8], timeout_ms: &[u8]) -> Reply {
    match (parse_integer(replicas), parse_integer(timeout_ms)) {
        (None, _) => Reply::not_integer(),
        (_, None) => Reply::error("ERR timeout is not an integer or out of range"),
        (_, Some(..0)) => Reply::error("ERR timeout is negative"),
        _ => Reply::Integer(0),
    }
}

pub(super) fn parse_error(error: &ParseError) -> String {
    match error {
        ParseError::Unknown => "ERR Unknown Redis command called from script".into(),
        ParseError::NotInScripts => "ERR This Redis command is not allowed from script".into(),
        ParseError::Arity => WRONG_ARITY.into(),
        ParseError::Invalid(error) => error.resp_message(),
    }
}

/// `command` includes the subcommand, as in `OBJECT ENCODING`.
pub(super) fn denial(denied: &Denied, user: &[u8], command: &str) -> String {
    let reason = match denied {
        Denied::Command => {
            let user = String::from_utf8_lossy(user);
            let command = command.to_ascii_lowercase().replace(' ', "|");
            &format!("User {user} has no permissions to run the '{command}' command")
        }
        Denied::Database(_) => "No permissions to access database",
        Denied::Channel(_) => "No permissions to access a channel",
        Denied::Key(_) | Denied::Range(_) | Denied::AllKeys | Denied::Listing => {
            "No permissions to access a key"
        }
    };
    format!("ERR ACL failure in script: {reason}")
}

pub(super) fn denial_of_version_6(denied: &Denied) -> String {
    let reason = match denied {
        Denied::Command => "can't run this command or subcommand",
        Denied::Channel(_) => "can't publish to the channel mentioned in the command",
        Denied::Database(_)
        | Denied::Key(_)
        | Denied::Range(_)
        | Denied::AllKeys
        | Denied::Listing => {
            "can't access at least one of the keys mentioned in the command arguments"
        }
    };
    format!("ERR The user executing the script {reason}")
}
