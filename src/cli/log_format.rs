//! Chooses JSON for a server's stderr before its arguments and its configuration are read, so that
//! errors in those are JSON too.

use std::env;

use crate::config::LogFormat;
use crate::node::logging::logger;

/// Selects JSON if the command is `serve` and its flag, or else its variable, asks for that.
pub fn select_early() {
    let words: Vec<String> = env::args_os().map(|it| it.to_string_lossy().into_owned()).collect();
    let flag = words.iter().enumerate().find_map(|(at, word)| match word.as_str() {
        "--log-format" => words.get(at + 1).map(String::as_str),
        word => word.strip_prefix("--log-format="),
    });
    let variable = env::var("RAFT_SERVER_LOG_FORMAT").ok();
    let format = flag.or(variable.as_deref()).and_then(|format| format.parse().ok());
    if words.get(1).is_some_and(|command| command == "serve") && format == Some(LogFormat::Json) {
        logger::use_json();
    }
}
