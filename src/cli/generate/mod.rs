//! `raft-server generate`: prints the files that a deployment needs.
//!
//! Each file is a template in this folder, with `${name}` where a value goes. A value is either
//! checked to be harmless in its place, or quoted for that file's syntax.

mod compose;
mod config;
mod dockerfile;
mod kubernetes;
mod systemd;

use std::io::Write;

use clap::Subcommand;
use clap_complete::Shell;

use super::exit::{self, Failure};
use super::output::{self, Stdout};
use crate::config::memory::MEMORY_BYTES_MIN;
use crate::config::naming::is_name;
use crate::config::parse_bytes;

const IMAGE: &str = concat!("raft-server:", env!("CARGO_PKG_VERSION"));

#[derive(Subcommand)]
pub enum GenerateCommand {
    /// A cluster.toml with a new cluster id, and the common settings
    Config(config::ConfigArguments),
    /// A systemd unit that is the same on every host
    Systemd(systemd::SystemdArguments),
    /// A Dockerfile for an image of the server
    Dockerfile(dockerfile::DockerfileArguments),
    /// A file for Docker Compose that runs a cluster on this machine
    Compose(compose::ComposeArguments),
    /// A StatefulSet with its configuration, services and disruption budget
    Kubernetes(kubernetes::KubernetesArguments),
    /// Alerting rules for Prometheus
    Alerts,
    /// Completions for a shell
    #[command(after_help = "\
Examples:
  mkdir -p ~/.local/share/bash-completion/completions ~/.config/fish/completions
  raft-server generate completions bash > ~/.local/share/bash-completion/completions/raft-server
  raft-server generate completions fish > ~/.config/fish/completions/raft-server.fish
  source <(raft-server generate completions zsh)")]
    Completions {
        /// [default: the one in SHELL, or bash]
        shell: Option<Shell>,
    },
}

/// `program` describes the whole command line, for the completions.
pub fn run(command: &GenerateCommand, program: fn() -> clap::Command) -> Result<i32, Failure> {
    let text = match command {
        GenerateCommand::Config(arguments) => config::text(arguments)?,
        GenerateCommand::Systemd(arguments) => systemd::text(arguments)?,
        GenerateCommand::Dockerfile(arguments) => dockerfile::text(arguments),
        GenerateCommand::Compose(arguments) => compose::text(arguments)?,
        GenerateCommand::Kubernetes(arguments) => kubernetes::text(arguments)?,
        GenerateCommand::Alerts => include_str!("alerts.yml").to_owned(),
        GenerateCommand::Completions { shell } => {
            let shell = shell.or_else(Shell::from_env).unwrap_or(Shell::Bash);
            let mut script = Vec::new();
            clap_complete::generate(shell, &mut program(), "raft-server", &mut script);
            // For bash, `clap_complete` spells the dash in the program's name in two ways, so that
            // no subcommand would match its own options.
            String::from_utf8_lossy(&script).replace("raft__subcmd__server", "raft__server")
        }
    };
    let mut stdout = Stdout::default();
    stdout.write_all(text.as_bytes())?;
    stdout.flush()?;
    Ok(exit::OK)
}

/// For a cluster that other hosts can reach, and that has neither TLS nor a password.
/// What the operator must decide before other hosts can reach a server.
const PASSWORD_QUESTION: &str = "add --secure for TLS and a password, or --no-password to let \
    whoever can reach a server read and write all keys";

fn warn_of_open_cluster(advice: &str) {
    output::warn(&format!(
        "with --no-password, whoever can reach a server can read and write all keys. The dashboard \
         and its console are turned off; {advice}"
    ));
}

/// Replaces each `${name}` in one pass, so that a value is never taken for a part of the template.
fn fill(template: &str, values: &[(&str, &str)]) -> String {
    let mut pieces = template.split("${");
    let mut text = pieces.next().unwrap_or_default().to_owned();
    for piece in pieces {
        let (name, rest) = piece.split_once('}').expect("a template closes its braces");
        let (_, value) = values.iter().find(|(known, _)| *known == name).expect("a known name");
        text.extend([value, rest]);
    }
    text
}

/// A string in double quotes, as JSON, YAML and TOML all read it.
fn quoted(text: &str) -> String {
    serde_json::Value::from(text).to_string()
}

/// Accepts what an image name or a URL consists of, none of which a shell interprets.
fn parse_reference(text: &str) -> Result<String, String> {
    match text.starts_with(|first: char| first.is_ascii_alphanumeric()) {
        true if is_name(text, "._-/:@+~%") => Ok(text.to_owned()),
        _ => Err("use only letters, digits and ._-/:@+~%, and begin with a letter or digit".into()),
    }
}

/// A size of memory or of a volume. Less than the minimum would not even hold the log.
fn parse_size(text: &str) -> Result<u64, String> {
    match parse_bytes(text)? {
        ..MEMORY_BYTES_MIN => Err("it must be at least 64Mi".to_owned()),
        bytes => Ok(bytes),
    }
}

fn indented(text: &str, width: usize) -> String {
    let lines = text.lines().map(|line| format!("{:width$}{line}", "").trim_end().to_owned());
    lines.collect::<Vec<_>>().join("\n")
}
