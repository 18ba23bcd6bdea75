//! `raft-server reset-password`: the way out of a lost password.

use std::path::{Path, PathBuf};

use crate::config::{self, is_standard_stream};
use crate::node;
use crate::storage::directory;
use clap::Args;

use super::exit::{DIRECTORY, Failure, OK, cannot, failure};
use super::serve::ServerArguments;
use super::{output, values};

#[derive(Args)]
pub struct ResetPasswordArguments {
    #[command(flatten)]
    server: ServerArguments,
    /// A file with the new password on one line; - is standard input
    #[arg(long, value_name = "FILE", value_parser = values::path())]
    password_file: PathBuf,
}

/// Leaves the new password's hash in the server's data directory.
pub fn run(arguments: ResetPasswordArguments) -> Result<i32, Failure> {
    let ResetPasswordArguments { server, password_file } = arguments;
    if is_standard_stream(&password_file) && server.reads_stdin()? {
        return Err(Failure::usage("--password-file and --config cannot both be standard input"));
    }
    let config = node::peers::addresses::adopt(&server.effective(false)?);
    check_directory(&config.data, &config.cluster, config.id)?;
    let password = config::read_password(&password_file)?;
    let file = node::request_password_reset(&config.data, &password)
        .map_err(cannot("write to", &config.data))?;
    output::confirm(&format!(
        "wrote {}; send server {} a SIGHUP, or start it. Once the cluster has a leader, the user \
         default has all rights and only this password",
        file.display(),
        config.id
    ));
    Ok(OK)
}

/// A mistaken --data must not reset another cluster's password.
fn check_directory(data: &Path, cluster: &str, id: u32) -> Result<(), Failure> {
    let identity = directory::read_identity(data).map_err(failure)?;
    if identity.cluster_id == cluster && identity.server_id.0 == id {
        return Ok(());
    }
    let text = format!(
        "{} belongs to server {} of cluster {}, not to server {id} of cluster {cluster}",
        data.display(),
        identity.server_id.0,
        identity.cluster_id
    );
    Err(Failure::new(DIRECTORY, text))
}
