//! `raft-server restore`: creates a server of a *new* cluster from a backup, from the backup
//! directory with its archived log, or from the data directory of a stopped server.
//!
//! The source is read and verified in full before anything is created or moved.

mod create;
mod from_archive;
mod from_server;
mod members;
mod replace;
pub(super) mod source;

use std::path::{Path, PathBuf};

use crate::config::{ServerConfig, is_standard_stream};
use crate::node;
use crate::storage::archive::Point;
use clap::Args;

use self::source::{Kind, Request};
use super::exit::{CONFIG, Failure, OK};
use super::memory_watch::MemoryWatch;
use super::serve::{self, ServerArguments};
use super::{files, values};

#[derive(Args)]
#[command(after_help = "\
Exit codes: 0 the server can be started, 1 no such file, 2 usage error, 3 the configuration is
invalid or lists other servers, or the new cluster's id has been used, 4 the data directory is not
empty or is another server's, or a server is running on it or on the source, 5 the source is damaged
or from a newer version, 7 disk error, 8 disk full, 12 the source does not reach that point. After
any failure it is safe to run the same command again.")]
pub struct RestoreArguments {
    /// A backup file, - for standard input, the backup directory, or a stopped server's directory
    #[arg(value_name = "FILE", value_parser = values::path())]
    source: PathBuf,
    /// Restore the log up to and including this index, version or time: 1234, 1234@T7 or
    /// 2026-03-14T09:26:53Z. A backup file is continued with the archived log beside it
    #[arg(long, value_name = "INDEX|TIME")]
    until: Option<Point>,
    /// Let --until reach entries that the stopped server did not know to be committed
    #[arg(long, requires = "until")]
    assume_committed: bool,
    /// Restore with the unchanged cluster.toml and certificates: move the old data to a hidden
    /// subdirectory, and name the new cluster ID~SUFFIX. Without --id, the host name decides
    #[arg(long)]
    replace: bool,
    /// The SUFFIX, the same on every host [default: derived from FILE]
    #[arg(long, value_name = "SUFFIX", requires = "replace", value_parser = replace::name)]
    name: Option<String>,
    /// Make this server the only voter; FILE may then be its own data directory. Run it on ONE
    /// host. The other servers join with empty directories and `serve --bootstrap`
    #[arg(long, requires = "replace")]
    alone: bool,
    /// Go on although cluster.toml has other voters or addresses than the old cluster had
    #[arg(long, requires = "replace")]
    new_members: bool,
    /// Then start the server
    #[arg(long)]
    serve: bool,
    #[command(flatten)]
    server: ServerArguments,
}

impl RestoreArguments {
    /// Those that decide which cluster results.
    fn repeated_options(&self) -> String {
        let flag = |is_set: bool, text| if is_set { text } else { "" };
        let name = self.name.as_ref().map(|name| format!(" --name={name}")).unwrap_or_default();
        let alone = flag(self.alone, " --alone");
        let members = flag(self.new_members, " --new-members");
        [flag(self.replace, " --replace"), alone, &name, members].concat()
    }
}

pub fn run(arguments: &RestoreArguments) -> Result<i32, Failure> {
    let RestoreArguments { ref source, until, assume_committed, replace, .. } = *arguments;
    let server = arguments.server.clone();
    if is_standard_stream(source) && server.reads_stdin()? {
        return Err(Failure::usage("the backup and --config cannot both be standard input"));
    }
    let server = if replace { server.on_this_host()? } else { server };
    let config = server.effective(false)?;
    let request = Request {
        path: source,
        until,
        assume_committed,
        cluster: &config.cluster,
        is_replacing: replace,
        options: &arguments.repeated_options(),
    };
    let watch = MemoryWatch::alone()?;
    match replace {
        true => replace::run(request, &config, arguments)?,
        false => into_empty_directory(request, &config)?,
    }
    drop(watch);
    files::print_warnings(&config.data);
    if arguments.serve { serve::serve(&config, node::WhenEmpty::Refuse) } else { Ok(OK) }
}

fn into_empty_directory(request: Request, config: &ServerConfig) -> Result<(), Failure> {
    let mut source = source::read(request, &|from| check_is_new(from, request.path, config))?;
    files::create_parents(&config.data)?;
    let last =
        create::create(&config.data, &node::lifecycle::options::expected(config), &mut source)?;
    let next = match source.kind {
        Kind::File => "restore all other servers from the same file",
        Kind::Directory => "restore all other servers from the same directory",
        Kind::Point => "restore all other servers up to the same index",
    };
    let exact = source.command.as_ref().map(|it| format!("for the other servers, run `{it}`"));
    create::confirm(config, &config.cluster, &source, last, exact.as_deref().unwrap_or(next));
    Ok(())
}

/// Servers of two clusters with the same id would accept each other as peers.
fn check_is_new(from: &str, source: &Path, config: &ServerConfig) -> Result<(), Failure> {
    if from != config.cluster {
        return Ok(());
    }
    let text = format!(
        "{} is from cluster {from}: give the new cluster a different id in {}, or keep the file \
         as it is and add --replace",
        source.display(),
        config.file.display()
    );
    Err(Failure::new(CONFIG, text))
}
