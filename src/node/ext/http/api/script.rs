//! The commands of one request, one per line.
//!
//! A request has a client connection of its own, which ends with it. Commands that are useful only
//! on a lasting connection are refused with an explanation, before anything is executed. That is
//! for the user's convenience: the connection checks all rights by itself. Only SELECT outlasts its
//! request, because the page is told the database, and names it in the later requests.

use serde_json::Value;

use crate::config::limits::ARGUMENTS_MAX;
use crate::kv::bytes::parse_integer;
use crate::kv::database::Database;
use crate::protocol::wire::quoting;

/// Maximum number of commands in one request.
const CONSOLE_COMMANDS_MAX: usize = 1000;

const WHOLE_TRANSACTION: &str = "each request of the console has its own connection, so a \
    transaction must be sent as a whole: put WATCH, MULTI, the commands and EXEC on lines of their \
    own, with Shift+Enter";

/// Lines of which each gets one reply.
pub struct Script {
    /// The lines, each with its ending.
    pub text: String,
    /// The name and the first argument of each command, in upper case.
    pub commands: Vec<[String; 2]>,
}

impl Script {
    /// Drops blank lines and comments. The error says why `text` cannot be executed.
    pub fn parse(text: &str) -> Result<Script, String> {
        let mut script = Script { text: String::new(), commands: Vec::new() };
        let mut is_in_transaction = false;
        let mut is_watching = false;
        let lines = text.lines().map(|line| line.trim_start());
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if script.commands.len() == CONSOLE_COMMANDS_MAX {
                return Err(format!("a request may have {CONSOLE_COMMANDS_MAX} commands"));
            }
            let [name, subcommand] = first_words(line);
            if let Some(reason) = refusal(&name, &subcommand) {
                return Err(reason);
            }
            match name.as_str() {
                "MULTI" => is_in_transaction = true,
                "WATCH" => is_watching = true,
                "UNWATCH" if !is_watching && !is_in_transaction => {
                    return Err(WHOLE_TRANSACTION.to_owned());
                }
                "UNWATCH" => is_watching = false,
                "EXEC" | "DISCARD" => {
                    is_in_transaction = false;
                    is_watching = false;
                }
                _ => {}
            }
            script.text.extend([line, "\n"]);
            script.commands.push([name, subcommand]);
        }
        if is_in_transaction || is_watching {
            return Err(WHOLE_TRANSACTION.to_owned());
        }
        if script.commands.is_empty() { Err("there is no command".to_owned()) } else { Ok(script) }
    }

    /// The database of the last SELECT that has taken effect, according to `replies`.
    pub fn selected(&self, replies: &[Value]) -> Option<Database> {
        let mut selected = None;
        let mut queued = None;
        for ([name, argument], reply) in self.commands.iter().zip(replies) {
            let database = parse_integer(argument.as_bytes()).and_then(Database::new);
            match name.as_str() {
                "SELECT" if reply["text"] == "OK" => selected = database,
                "SELECT" if reply["text"] == "QUEUED" => queued = database.or(queued),
                "EXEC" if reply["type"] == "array" => selected = queued.take().or(selected),
                "EXEC" | "DISCARD" => queued = None,
                _ => {}
            }
        }
        selected
    }
}

/// In upper case. Both are empty if the line is invalid, which the connection will explain.
fn first_words(line: &str) -> [String; 2] {
    let words = quoting::split(line.as_bytes(), ARGUMENTS_MAX).unwrap_or_default();
    let word = |at: usize| words.get(at).map(|it| String::from_utf8_lossy(it).to_ascii_uppercase());
    [word(0).unwrap_or_default(), word(1).unwrap_or_default()]
}

fn refusal(name: &str, subcommand: &str) -> Option<String> {
    const USE_CLIENT_PORT: &str = "use netcat or redis-cli on the client port";
    let advice = match (name, subcommand) {
        ("FEED" | "MONITOR" | "SUBSCRIBE" | "PSUBSCRIBE" | "SSUBSCRIBE", _)
        | ("UNSUBSCRIBE" | "PUNSUBSCRIBE" | "SUNSUBSCRIBE", _)
        | ("HELLO" | "RESET" | "READONLY" | "READWRITE" | "ASKING", _)
        | ("CLIENT", "REPLY" | "SETNAME" | "SETINFO" | "TRACKING" | "CACHING")
        | ("CLIENT", "NO-EVICT" | "NO-TOUCH") => USE_CLIENT_PORT,
        ("AUTH", _) => "commands run as the user who has logged in to this page",
        ("QUIT", _) => "there is nothing to close",
        ("BACKUP", _) => "use `raft-server backup`",
        _ if name.starts_with('*') => return Some("the console takes lines, not RESP".to_owned()),
        _ => return None,
    };
    let name = if name == "CLIENT" { &format!("CLIENT {subcommand}") } else { name };
    Some(format!("{name} needs a lasting connection, and the console has none: {advice}"))
}

#[cfg(test)]
mod tests {
    use super::super::replies::Replies;
    use super::*;

    #[test]
    fn only_a_select_that_was_executed_changes_the_database() {
        let transaction = "SELECT 1\nMULTI\nselect 2\nSELECT 99\nEXEC";
        let queued = "+OK\n+OK\n+QUEUED\n+QUEUED\n";
        let cases = [
            ("GET a", "+OK\n".to_owned(), None),
            ("MULTI\nUNWATCH\nEXEC", "+OK\n+QUEUED\n*1\n+OK\n".to_owned(), None),
            ("SELECT 1\nSELECT 2", "+OK\n-NOPERM\n".to_owned(), Some(1)),
            (transaction, format!("{queued}*2\n+OK\n-ERR\n"), Some(2)),
            (transaction, format!("{queued}_\n"), Some(1)),
            (transaction, format!("{queued}-EXECABORT\n"), Some(1)),
            ("MULTI\nSELECT 2\nDISCARD\nMULTI\nEXEC", "+OK\n+QUEUED\n+OK\n+OK\n*0\n".into(), None),
        ];
        for (text, lines, expected) in cases {
            let mut replies = Replies::default();
            replies.push(lines.as_bytes());
            let selected = Script::parse(text).expect("it is valid").selected(&replies.complete);
            assert_eq!(selected.map(Database::number), expected, "{text:?} with {lines:?}");
        }
    }
}
