//! `restore --replace`: restores over a server's old data, with `cluster.toml` unchanged.
//!
//! The new cluster has another history than the old one, so their servers must never meet. It
//! therefore gets the id `ID~SUFFIX` (see [`naming`]). Each host derives the same suffix from the
//! source. The hosts do not communicate, so each checks by itself that the id has not served.

use std::path::Path;

use crate::config::ServerConfig;
use crate::config::limits::{RESTORE_NAME_BYTES_MAX, RESTORED_CLUSTER_ID_BYTES_MAX};
use crate::config::naming::{self, RESTORE_SEPARATOR};
use crate::node;
use crate::raft::types::Index;
use crate::storage::directory::{self, DirectoryError, ExpectedIdentity, Identity, Replacement};
use crate::storage::snapshot::Header;

use super::create::{confirm, create};
use super::source::{self, Request, Source};
use super::{RestoreArguments, members};
use crate::cli::exit::{CONFIG, Failure, failure};
use crate::cli::{files, output};

const NEXT_STEP: &str = "run the same command on the other hosts";

const NEXT_STEP_ALONE: &str = "it is the only voter: start it, then start the other servers with \
    empty directories and `serve --bootstrap`";

/// Parses `--name`.
pub fn name(text: &str) -> Result<String, String> {
    match naming::is_name(text, "._-") && text.len() <= RESTORE_NAME_BYTES_MAX {
        true => Ok(text.to_owned()),
        false => Err(format!(
            "use 1 to {RESTORE_NAME_BYTES_MAX} letters, digits, dots, dashes or underscores"
        )),
    }
}

pub fn run(
    request: Request,
    config: &ServerConfig,
    arguments: &RestoreArguments,
) -> Result<(), Failure> {
    let RestoreArguments { ref name, alone: is_alone, new_members: has_new_members, .. } =
        *arguments;
    let path = request.path;
    let begin = || Replacement::begin(&config.data, &operators_files(path, config));
    let is_own = path.canonicalize().is_ok_and(|it| config.data.canonicalize().ok() == Some(it));
    // Up to a committed entry, the directories of all servers give the same state.
    let is_unique = is_own && request.until.is_none();
    if is_unique && !is_alone && config.members.len() > 1 {
        return Err(Failure::usage(format!(
            "{} is this server's own data directory, which the other hosts cannot restore from: \
             add --alone, on one host only",
            path.display()
        )));
    }
    if is_own && Replacement::is_unfinished(path) {
        report_aside(&begin().map_err(failure)?);
    }
    // If the command is repeated, the log has been moved aside.
    let aside = Replacement::replaced_contents(path).filter(|_| is_own && !is_unique);
    let request = Request { path: aside.as_deref().unwrap_or(path), ..request };
    let mut source = source::read(request, &|_| Ok(()))?;
    check_owner(config, &source.header)?;
    members::check(config, &source, is_alone, has_new_members)?;
    let is_named = name.is_some();
    let next = &next_step(&source, is_alone);
    let mut expected = node::lifecycle::options::expected(config);
    expected.cluster_id = new_id(config, name.clone(), is_alone, &source.header)?;
    if is_alone {
        expected.membership = vec![expected.server_id];
    }

    files::create_parents(&config.data)?;
    let mut replacement = begin().map_err(failure)?;
    // The suffix of a single voter is random, so an earlier attempt has chosen another.
    let is_same = |identity: &Identity| {
        let has_id = identity.cluster_id == expected.cluster_id || is_alone && !is_named;
        let is_from_source = |hash| is_unique || hash == source.header.state_hash;
        (identity.server_id, &identity.membership) == (expected.server_id, &expected.membership)
            && has_id
            && identity.restored.as_ref().is_some_and(|origin| is_from_source(origin.state_hash))
    };
    if let Some(earlier) = replacement.unused_identity().filter(is_same) {
        let data = config.data.display();
        let cluster = earlier.cluster_id;
        output::confirm(&format!("{data} is already restored, as cluster {cluster}; {next}"));
    } else {
        let last = replace(&mut replacement, &expected, &mut source)?;
        confirm(config, &expected.cluster_id, &source, last, next);
    }
    report_aside(&replacement);
    Ok(())
}

fn next_step(source: &Source, is_alone: bool) -> String {
    match &source.command {
        _ if is_alone => NEXT_STEP_ALONE.to_owned(),
        None => NEXT_STEP.to_owned(),
        Some(command) => format!("on the other hosts, run `{command}`"),
    }
}

fn replace(
    replacement: &mut Replacement,
    expected: &ExpectedIdentity,
    source: &mut Source,
) -> Result<Index, Failure> {
    let id = &expected.cluster_id;
    if *id == source.header.cluster_id || replacement.has_served(id) {
        let text = format!(
            "cluster {id} has already run; nothing was changed. To continue with its data, use \
             `serve`. To restore again, give the new cluster another --name, the same on every host"
        );
        return Err(Failure::new(CONFIG, text));
    }
    let staged = replacement.stage().map_err(failure)?;
    // The staged files may be what has filled the disk.
    let last = create(&staged, expected, source).inspect_err(|_| drop(replacement.discard()))?;
    replacement.commit().map_err(failure)?;
    Ok(last)
}

fn new_id(
    config: &ServerConfig,
    name: Option<String>,
    is_alone: bool,
    source: &Header,
) -> Result<String, Failure> {
    let suffix = match name {
        Some(name) => name,
        None if is_alone => format!("{:08x}", directory::random_id().map_err(failure)? as u32),
        None => {
            let Header { cluster_id, id, state_hash, .. } = source;
            let seed = format!("{cluster_id} {} {} {state_hash}", id.last.index.0, id.last.term.0);
            format!("{:08x}", crc32fast::hash(seed.as_bytes()))
        }
    };
    let id = format!("{}{RESTORE_SEPARATOR}{suffix}", config.cluster);
    if id.len() > RESTORED_CLUSTER_ID_BYTES_MAX {
        let max = RESTORED_CLUSTER_ID_BYTES_MAX;
        return Err(Failure::usage(format!("{id} is longer than {max} bytes: shorten --name")));
    }
    Ok(id)
}

/// Refuses the directory of another place or of an unrelated cluster. A damaged one is replaced.
fn check_owner(config: &ServerConfig, source: &Header) -> Result<(), Failure> {
    let Ok(owner) = directory::read_identity(&config.data) else { return Ok(()) };
    let related = [&config.cluster, naming::configured_cluster(&source.cluster_id)];
    let (what, recorded, configured) = if naming::place(owner.server_id.0) != config.id {
        ("server id", owner.server_id.to_string(), format!("n{}", config.id))
    } else if !related.contains(&naming::configured_cluster(&owner.cluster_id)) {
        ("cluster id", owner.cluster_id, config.cluster.clone())
    } else {
        return Ok(());
    };
    let directory = config.data.clone();
    let advice = "check --id, --config and the directory's path";
    Err(failure(DirectoryError::NotOurs { directory, what, recorded, configured, advice }))
}

/// What an operator may keep on the server's volume, and expects to find there afterwards.
fn operators_files<'a>(source: &'a Path, config: &'a ServerConfig) -> Vec<&'a Path> {
    let tls = config.tls.iter().flat_map(|tls| [&tls.ca_file, &tls.cert_file, &tls.key_file]);
    let files = tls.chain(&config.auth.password_file).chain(&config.backup.directory);
    files.chain([&config.file]).map(AsRef::as_ref).chain([source]).collect()
}

fn report_aside(replacement: &Replacement) {
    if let Some(aside) = replacement.aside() {
        let aside = aside.display();
        output::confirm(&format!("the old data is in {aside}; delete it when it is not needed"));
    }
}
