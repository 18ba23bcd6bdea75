//! Writes a new cluster's data directory from a verified source.

use std::path::Path;

use crate::config::ServerConfig;
use crate::config::naming;
use crate::kv::restore_index;
use crate::node::ServeError;
use crate::raft::types::{EntryId, Index, SnapshotId};
use crate::storage::directory::{self, ExpectedIdentity, Origin};
use crate::storage::disk::RealDisk;
use crate::storage::snapshot::Header;
use crate::storage::state_file;

use super::source::{Kind, Source};
use crate::cli::exit::{Failure, failure};
use crate::cli::{files, output};

/// Creates the directory at `path`. Returns the index after which its log continues.
pub fn create(
    path: &Path,
    expected: &ExpectedIdentity,
    source: &mut Source,
) -> Result<Index, Failure> {
    let Source { header, state, .. } = source;
    let visible_index = state.visible_index();
    state.reset_for_new_cluster(first_index(header, path, expected)?);
    if naming::replaces_cluster(&expected.cluster_id) {
        state.keep_visible_index(visible_index);
    }
    let last = EntryId::new(header.id.last.term, Index(state.applied_index()));
    let id = SnapshotId { last, ..header.id };
    let origin = Origin {
        cluster_id: header.cluster_id.clone(),
        snapshot: id,
        state_hash: header.state_hash,
    };
    let write = |snapshots: RealDisk| -> Result<(), ServeError> {
        let cluster = &expected.cluster_id;
        let members = expected.membership.clone();
        state_file::save_restored(snapshots, cluster, members, id, state)?;
        Ok(())
    };
    directory::restore(path, expected, origin, write).map_err(failure)?;
    Ok(last.index)
}

/// Says what has been restored. `next` is what to do about the other servers.
pub fn confirm(config: &ServerConfig, cluster: &str, source: &Source, last: Index, next: &str) {
    let Source { header, state, .. } = source;
    let from = &header.cluster_id;
    output::confirm(&format!(
        "restored server {} of cluster {cluster} from cluster {from} up to index {} in {}: \
         keys={}; its log continues after index {last}; {next}",
        config.id,
        header.id.last.index,
        config.data.display(),
        header.keys,
    ));
    if source.kind == Kind::Point {
        output::confirm(&format!("the last restored entry is {}", source.position()));
    }
    if state.users().requires_authentication() {
        output::confirm(&format!(
            "the users of cluster {from} were restored too, with their passwords: users={}",
            state.users().iter().len()
        ));
    }
}

/// The index after which the new cluster continues.
///
/// Its servers are restored separately and must all get the same index, so it follows from the
/// backup and the new cluster's id and members. A single server needs no agreement, and gets a new
/// index even if its cluster id has been used before.
fn first_index(backup: &Header, path: &Path, expected: &ExpectedIdentity) -> Result<u64, Failure> {
    let ExpectedIdentity { cluster_id: cluster, membership: members, .. } = expected;
    let mut seed = format!("{cluster} {:016x}", backup.state_hash).into_bytes();
    seed.extend(members.iter().flat_map(|member| member.0.to_le_bytes()));
    if members.len() == 1 {
        if let Some(index) = index_of_interrupted_restore(backup, path, cluster) {
            return Ok(index);
        }
        seed.extend(directory::random_id().map_err(failure)?.to_le_bytes());
    }
    Ok(restore_index(backup.id.last.index.0, &seed))
}

/// A second attempt must write the same snapshot as the first, or it finds the directory occupied.
fn index_of_interrupted_restore(backup: &Header, path: &Path, cluster: &str) -> Option<u64> {
    let SnapshotId { last, timestamp } = files::newest_snapshot(path, cluster).ok()?.newest?.id();
    let is_same = (last.term, timestamp) == (backup.id.last.term, backup.id.timestamp);
    (is_same && last.index > backup.id.last.index).then_some(last.index.0)
}
