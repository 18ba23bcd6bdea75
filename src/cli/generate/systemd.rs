//! `raft-server generate systemd`.

use std::path::{Path, PathBuf};
use std::{env, path};

use crate::config::parse_server_id;
use clap::Args;

use super::fill;
use crate::cli::exit::{FAILED, Failure};
use crate::cli::values;
use crate::config::naming::is_name;

#[derive(Args)]
pub struct SystemdArguments {
    /// Where cluster.toml is on the hosts
    #[arg(long, value_name = "FILE", default_value = "/etc/raft-server/cluster.toml",
        value_parser = values::path())]
    config: PathBuf,
    /// Where the binary is on the hosts [default: where this one is]
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    binary: Option<PathBuf>,
    /// A unit for this server only [default: the server with the host's name]
    #[arg(long, value_parser = parse_server_id)]
    id: Option<u32>,
    /// The user that runs the server
    #[arg(long, value_name = "NAME", default_value = "raft-server", value_parser = parse_user)]
    user: String,
}

pub fn text(arguments: &SystemdArguments) -> Result<String, Failure> {
    let binary = arguments.binary.clone().map_or_else(env::current_exe, Ok).map_err(|error| {
        Failure::new(FAILED, format!("cannot find this binary: {error}; use --binary"))
    })?;
    let binary = word(&binary)?;
    let config = word(&arguments.config)?;
    let id = arguments.id.map(|id| format!(" --id {id}")).unwrap_or_default();
    let command = format!("{binary} serve --bootstrap --config {config}{id}");
    let values = [("command", command.as_str()), ("user", &arguments.user)];
    Ok(fill(include_str!("raft-server.service"), &values))
}

/// An absolute path as one word of `ExecStart`.
fn word(path: &Path) -> Result<String, Failure> {
    // systemd refuses these in the path of a program, and would expand `$` in an argument.
    let is_refused = |it: char| it.is_control() || "\"'\\$".contains(it);
    let absolute = path::absolute(path).ok().and_then(|it| it.into_os_string().into_string().ok());
    let Some(text) = absolute.filter(|text| !text.contains(is_refused)) else {
        let why = "a path in a unit is UTF-8 without quotes, \\, $ or control characters";
        return Err(Failure::usage(format!("{path:?}: {why}")));
    };
    let text = text.replace('%', "%%");
    Ok(if text.contains(' ') { format!("\"{text}\"") } else { text })
}

fn parse_user(text: &str) -> Result<String, String> {
    let starts_well = text.starts_with(|first: char| first.is_ascii_alphabetic() || first == '_');
    match starts_well && text.len() <= 31 && is_name(text, "_-") {
        true => Ok(text.to_owned()),
        false => Err("use up to 31 letters, digits, _ and -, and begin with a letter".to_owned()),
    }
}
