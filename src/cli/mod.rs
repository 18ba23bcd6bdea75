//! The command line: one module per subcommand, with its arguments beside its code.
//!
//! Results go to stdout, everything else to stderr. If the reader closes stdout early (`| head`),
//! the command still exits with the code of its result. Where a command takes a file, `-` is
//! standard input or output, and then a closed pipe is a failure.

mod backup;
pub(crate) mod bench;
mod certs;
pub(crate) mod client;
mod connection;
mod course;
mod dev;
mod exit;
mod files;
mod generate;
mod host;
mod image;
mod journal;
mod lab;
mod lock;
mod log_format;
mod member;
mod memory_watch;
mod migrate;
mod output;
mod replay;
mod reset_password;
mod restore;
mod scratch;
mod serve;
mod signals;
mod sim;
mod skip_entry;
mod snapshot;
mod status;
mod stored_log;
mod temp_file;
mod values;

use std::process::ExitCode;

use crate::kv::cluster::ClusterVersion;
use crate::node::logging::logger;
use crate::storage::journal::batch::FORMAT_VERSION;
use crate::transport::handshake::PEER_PROTOCOL_VERSION;
use clap::{CommandFactory, Parser, Subcommand};

use exit::Failure;
use migrate::{export, import};
use serve::ServerArguments;

/// A fault-tolerant, linearizable key-value server on the Raft consensus algorithm.
#[derive(Parser)]
#[command(name = "raft-server", after_help = exit::TABLE, arg_required_else_help = true)]
struct Arguments {
    /// Print version, commit, build profile and format versions
    #[arg(short = 'V', long)]
    version: bool,
    #[command(subcommand)]
    command: Option<Command>,
}

#[derive(Subcommand)]
enum Command {
    /// Run one server of a cluster
    Serve(serve::ServeArguments),
    /// Run a cluster on this machine until Ctrl-C
    Dev(dev::DevArguments),
    /// Print a configuration, files for systemd, Docker or Kubernetes, alert rules or completions
    #[command(subcommand)]
    Generate(generate::GenerateCommand),
    /// Create a server's data directory; run only once per server id
    ///
    /// A server that has lost its disk must not return under its old id, because it has forgotten
    /// its votes and the entries it acknowledged. `serve --bootstrap` gives it a new one, and
    /// needs no `init`.
    Init {
        #[command(flatten)]
        server: ServerArguments,
        /// Prepare the server to join a running cluster; then run RAFT ADD on the leader
        #[arg(long)]
        join: bool,
    },
    /// Create a CA and the TLS certificates for a cluster; renew them; replace the CA
    ///
    /// It writes the files that [tls] in cluster.toml names, by default into tls/ beside it.
    /// Running it again issues only what is missing, such as the certificate of a new server.
    Certs(certs::CertsArguments),
    /// Back up a running cluster to a file, and verify it
    ///
    /// The file contains every write acknowledged before the command started. It is a snapshot, so
    /// `snapshot dump` and `snapshot verify` can read it. If the cluster has a password, run this
    /// anywhere as a user who may run BACKUP; otherwise on the host of one of the servers.
    Backup(backup::BackupArguments),
    /// Create a new cluster's data directory from a backup or a surviving server
    ///
    /// With --replace, run the same command on every host, and edit nothing. Without it, the
    /// directory must be empty, and cluster.toml must have a new cluster id. Restore ALL servers
    /// from the same file: restored servers do not connect to servers created by `init` or from
    /// another file. Keys, values, versions, log time and the replies remembered for ONCE are
    /// preserved. The new log starts at a much higher index, so no old index is reused.
    ///
    /// From the backup directory, restore one host first: it prints the command for the others.
    ///
    /// If a majority of servers is permanently lost, pass the data directory of a survivor, or a
    /// copy of it, instead of a file. That server must be stopped. Its whole log is applied,
    /// committed or not.
    ///
    /// To roll back a mistake and all later writes, find its entry with `log dump`, and restore the
    /// [backup] directory or a stopped server's directory with --until and the preceding index.
    Restore(restore::RestoreArguments),
    /// Copy the keys of a running Redis or of a file into a cluster, and verify them
    ///
    /// Strings, hashes, lists, sets, sorted sets and streams keep their databases and deadlines.
    /// The command succeeds only if the cluster then holds what the source holds. Otherwise it
    /// lists what differs, what cannot be copied, and what could not be checked. Redis is only
    /// read. Each key is copied as it is at that moment, so stop the writers for an exact copy.
    /// Running the command again writes only what is missing.
    ///
    /// To undo a FLUSHALL and keep the later writes, find its entry with `log dump`, and import the
    /// backup directory with --until and the index before that entry.
    Import(import::ImportArguments),
    /// Copy the keys of a cluster or of a backup to a Redis, an RDB file or JSON lines
    ///
    /// All keys are from one moment, because a cluster is exported from a backup that the command
    /// takes first. It needs the same rights as `backup`. What it has written is read back and
    /// compared. Users, scripts and the versions of keys are not exported.
    Export(export::ExportArguments),
    /// Give the user `default` a new password and all rights, if the password is lost
    ///
    /// Run it on the host of any one server, with write access to its data directory. It leaves the
    /// password's hash there. The server replicates it at its next SIGHUP or start, which takes a
    /// majority of the servers. Other users are not changed.
    ResetPassword(reset_password::ResetPasswordArguments),
    /// Get past a log entry that kills every server, by applying it as a request that failed
    ///
    /// A server that keeps dying at one entry logs the entry's index and term when it starts. Stop
    /// the client that has sent the request, and ALL servers. Run this on each data directory, and
    /// then start the servers again. The journal keeps the entry. A server that executes it after
    /// all stops with exit code 5 when its state differs from that of the majority.
    SkipEntry(skip_entry::SkipEntryArguments),
    /// Show each server's role, term, leader, commit and applied index, and peers
    Status(status::StatusArguments),
    /// List, add, remove, replace and move the servers of a running cluster
    Member(member::MemberArguments),
    /// Transfer leadership
    Leader(member::LeaderArguments),
    /// Wait for a lock, and run a command while holding it
    Lock(lock::LockArguments),
    #[command(hide = true)]
    LockWatchdog,
    #[command(hide = true)]
    ContainerHealth {
        #[arg(long)]
        ready: bool,
    },
    /// Benchmark a cluster: throughput, latency, errors, outages
    Bench(bench::command::BenchArguments),
    /// Simulate clusters under injected faults, and check safety and liveness
    Sim(sim::SimArguments),
    /// Remove one rule from the server (a mutant), and see what breaks; exercises for a course
    #[command(subcommand)]
    Lab(lab::LabCommand),
    /// Inspect or search a data directory's journal, or the archived log (read-only)
    #[command(subcommand, after_help = journal::EXIT_CODES)]
    Log(journal::LogCommand),
    /// Inspect a data directory's snapshots, or a backup (read-only)
    #[command(subcommand, after_help = snapshot::EXIT_CODES)]
    Snapshot(snapshot::SnapshotCommand),
}

/// Parses the command line and runs the subcommand. `--version` prints `commit`. The binary
/// supplies it, so that a new commit does not make cargo compile the library and its tests again.
pub fn run(commit: Option<&str>) -> ExitCode {
    log_format::select_early();
    if let Err(failure) = connection::check_no_password(std::env::args_os()) {
        return failure.report();
    }
    let arguments = match Arguments::try_parse() {
        Ok(arguments) => arguments,
        Err(error) if let Some(text) = explain_redis_flag(&error) => {
            return Failure::usage(text).report();
        }
        Err(error) if error.use_stderr() && logger::is_json() => {
            return Failure::usage(error.to_string().trim_end()).report();
        }
        Err(error) => {
            // `--help` goes to stdout with code 0, a usage error to stderr with code 2.
            return match error.print() {
                Err(failed) if !error.use_stderr() => Failure::from(failed).report(),
                _ => exit::code(error.exit_code()),
            };
        }
    };
    match dispatch(arguments, commit.unwrap_or("unknown")) {
        Ok(code) => exit::code(code),
        Err(failure) => failure.report(),
    }
}

/// For a flag of `redis-server`, given to a server or without any subcommand.
fn explain_redis_flag(error: &clap::Error) -> Option<String> {
    let first = std::env::args_os().nth(1)?;
    let is_server =
        first == "serve" || first == "dev" || first.as_encoded_bytes().starts_with(b"-");
    let is_unknown = is_server && error.kind() == clap::error::ErrorKind::UnknownArgument;
    let flag = error.get(clap::error::ContextKind::InvalidArg).filter(|_| is_unknown)?.to_string();
    let advice = crate::config::redis_settings::advice(flag.strip_prefix("--")?)?;
    Some(format!("unexpected argument {flag:?}, which is a setting of Redis: {advice}"))
}

fn dispatch(arguments: Arguments, commit: &str) -> Result<i32, Failure> {
    match arguments.command {
        _ if arguments.version => print(&[version(commit)]),
        None => Err(Failure::usage("no subcommand given; see raft-server --help")),
        Some(Command::Serve(arguments)) => serve::run(arguments),
        Some(Command::Init { server, join }) => serve::init(&server.effective(false)?, join),
        Some(Command::Dev(arguments)) => dev::run(&arguments),
        Some(Command::Generate(command)) => generate::run(&command, Arguments::command),
        Some(Command::Certs(arguments)) => certs::run(&arguments),
        Some(Command::Backup(arguments)) => backup::run(&arguments),
        Some(Command::Restore(arguments)) => restore::run(&arguments),
        Some(Command::Import(arguments)) => import::run(&arguments),
        Some(Command::Export(arguments)) => export::run(&arguments),
        Some(Command::ResetPassword(arguments)) => reset_password::run(arguments),
        Some(Command::SkipEntry(arguments)) => skip_entry::run(&arguments),
        Some(Command::Status(arguments)) => status::run(&arguments),
        Some(Command::Member(arguments)) => member::run(&arguments),
        Some(Command::Leader(arguments)) => member::run_leader(&arguments),
        Some(Command::Lock(arguments)) => lock::run(&arguments),
        Some(Command::LockWatchdog) => Ok(lock::watchdog::run()),
        Some(Command::ContainerHealth { ready }) => {
            image::check_health(serve::environment()?, ready)
        }
        Some(Command::Bench(arguments)) => bench::command::run(&arguments),
        Some(Command::Sim(arguments)) => sim::run(&arguments),
        Some(Command::Lab(command)) => lab::run(&command),
        Some(Command::Log(command)) => journal::run(command),
        Some(Command::Snapshot(command)) => snapshot::run(command),
    }
}

fn version(commit: &str) -> String {
    format!(
        "raft-server {}, commit {commit}, {} build, on-disk format {FORMAT_VERSION}, peer protocol \
         {PEER_PROTOCOL_VERSION}, cluster version {}",
        env!("CARGO_PKG_VERSION"),
        if cfg!(any(debug_assertions, unoptimized)) { "debug" } else { "release" },
        ClusterVersion::LATEST,
    )
}

fn print(lines: &[String]) -> Result<i32, Failure> {
    output::print_lines(lines)?;
    Ok(exit::OK)
}
