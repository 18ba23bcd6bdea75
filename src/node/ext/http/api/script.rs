//! The commands of one request, one per line.
//!
//! A request has a client connection of its own, which ends with it. Commands that are useful only
//! on a lasting connection are refused with an explanation, before anything is executed. That is
//! for the user's convenience: the connection checks all rights by itself.

use crate::config::limits::ARGUMENTS_MAX;
use crate::protocol::wire::quoting;

/// The commands that start or end a stream of messages, and so have no single reply.
const LISTENING_COMMANDS: [&str; 6] =
    ["FEED", "MONITOR", "SUBSCRIBE", "PSUBSCRIBE", "UNSUBSCRIBE", "PUNSUBSCRIBE"];

/// Maximum number of commands in one request.
const CONSOLE_COMMANDS_MAX: usize = 1000;

/// Lines of which each gets one reply.
pub struct Script {
    /// The lines, each with its ending.
    pub text: String,
    pub command_count: usize,
}

impl Script {
    /// Drops blank lines and comments. The error says why `text` cannot be executed.
    pub fn parse(text: &str) -> Result<Script, String> {
        let mut script = Script { text: String::new(), command_count: 0 };
        let (mut is_in_transaction, mut is_watching) = (false, false);
        let lines = text.lines().map(|line| line.trim_start());
        for line in lines.filter(|line| !line.is_empty() && !line.starts_with('#')) {
            if script.command_count == CONSOLE_COMMANDS_MAX {
                return Err(format!("a request may have {CONSOLE_COMMANDS_MAX} commands"));
            }
            let [name, subcommand] = first_words(line);
            if let Some(reason) = refusal(&name, &subcommand) {
                return Err(reason);
            }
            match name.as_str() {
                "MULTI" => is_in_transaction = true,
                "WATCH" => is_watching = true,
                "UNWATCH" => is_watching = false,
                "EXEC" | "DISCARD" => (is_in_transaction, is_watching) = (false, false),
                _ => {}
            }
            script.text.extend([line, "\n"]);
            script.command_count += 1;
        }
        if is_in_transaction || is_watching {
            return Err("each request of the console has its own connection, so a transaction \
                        must be sent as a whole: put WATCH, MULTI, the commands and EXEC on lines \
                        of their own, with Shift+Enter"
                .to_owned());
        }
        if script.command_count == 0 { Err("there is no command".to_owned()) } else { Ok(script) }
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
        _ if LISTENING_COMMANDS.contains(&name) => USE_CLIENT_PORT,
        ("HELLO" | "RESET", _) | ("CLIENT", "REPLY") => USE_CLIENT_PORT,
        ("AUTH", _) => "commands run as the user who has logged in to this page",
        ("QUIT", _) => "there is nothing to close",
        ("BACKUP", _) => "use `raft-server backup`",
        _ if name.starts_with('*') => return Some("the console takes lines, not RESP".to_owned()),
        _ => return None,
    };
    let name = if name == "CLIENT" { "CLIENT REPLY" } else { name };
    Some(format!("{name} needs a lasting connection, and the console has none: {advice}"))
}
