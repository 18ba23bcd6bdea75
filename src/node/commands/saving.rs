//! SAVE, BGSAVE and LASTSAVE. This server's snapshot takes the place of Redis' RDB file.

use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use crate::kv::reply::Reply;
use crate::node::context::Node;
use crate::node::snapshots::files::NoSnapshot;
use crate::server::Server;

const SAVE_TIMEOUT: Duration = Duration::from_secs(600);

/// SAVE, or BGSAVE if the client does not wait.
pub fn save(node: &Node, waits: bool) -> Reply {
    let (saved, applied) = node.server.read(|server| {
        (server.raft().snapshots().newest().last.index, server.raft().status().last_applied)
    });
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
