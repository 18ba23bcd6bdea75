//! SAVE, BGSAVE and LASTSAVE. This server's snapshot takes the place of Redis' RDB file.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::kv::reply::Reply;
use crate::kv::request::Proposal;
use crate::node::context::Node;
use crate::node::ext::redelivery::settler;
use crate::node::snapshots::files::NoSnapshot;
use crate::server::Server;
use crate::server::gateway::Answer;

const SAVE_TIMEOUT: Duration = Duration::from_secs(600);

/// SAVE, or BGSAVE if the client does not wait.
pub fn save(node: &Node, waits: bool) -> Reply {
    let saved = node.server.read(|server| server.raft().snapshots().newest().last.index);
    let applied = || node.server.read(|server| server.raft().status().last_applied);
    // A snapshot is named after its last entry, so replacing one takes a new entry.
    if saved >= applied() && node.disk.has_damaged_snapshot() {
        let nothing = Proposal::Transaction { watches: Vec::new(), statements: Vec::new() };
        if !matches!(node.write_as_server(&nothing), Answer::Done(_)) {
            return Reply::busy("the snapshot is damaged, and a new one needs a working majority");
        }
    }
    let applied = if waits { settler::wait_until_settled(node, applied()) } else { applied() };
    let request = || node.server.update(Server::request_snapshot);
    if saved >= applied {
        // There is nothing to write, but scripts wait for LASTSAVE to change.
        node.snapshot_files.record_up_to_date();
    } else if waits {
        match node.snapshot_files.wait_for(applied, Instant::now() + SAVE_TIMEOUT, request) {
            Ok(_) => {}
            Err(NoSnapshot::Failed) => {
                return Reply::err("the snapshot could not be written; the server's log says why");
            }
            Err(NoSnapshot::TimedOut) => {
                return Reply::unknown("the snapshot is not complete yet; see INFO persistence");
            }
        }
    } else {
        request();
    }
    if waits { Reply::Ok } else { Reply::Text("Background saving started") }
}

/// As in Redis, the start of the server counts as a save.
pub fn last_save_unix_s(node: &Node) -> i64 {
    let time = node.snapshot_files.last_save().at;
    let time = time.unwrap_or_else(|| SystemTime::now() - node.started.elapsed());
    time.duration_since(UNIX_EPOCH).unwrap_or_default().as_secs().cast_signed()
}
