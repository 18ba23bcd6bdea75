//! SENTINEL FAILOVER, which any server passes on to the leader.
//!
//! Its clients send it to whichever sentinel they reach, follow no redirection and expect OK. Some
//! send it to every sentinel in turn, so it also waits for the election that it may find running.

use std::thread;
use std::time::{Duration, Instant};

use crate::kv::reply::Reply;
use crate::node::context::Node;
use crate::node::ext::membership::commands::relay;
use crate::protocol::topology::unknown_master;
use crate::protocol::{MemberOutcome, MemberRequest};

/// One for the election, and one in case it splits the vote.
const ELECTION_TIMEOUTS_AWAITED: u64 = 2;

const RETRY_PAUSE: Duration = Duration::from_millis(50);

pub fn execute(node: &Node, name: &[u8]) -> Reply {
    if name != node.config.redis.sentinel_name.as_bytes() {
        return unknown_master();
    }
    let wait_ms = ELECTION_TIMEOUTS_AWAITED * node.config.raft.election_ms[1];
    let deadline = Instant::now() + Duration::from_millis(wait_ms);
    loop {
        let refusal = match relay::submit(node, &MemberRequest::Transfer { to: None }) {
            Ok(MemberOutcome::Done(_)) => return Reply::Ok,
            Ok(MemberOutcome::Waiting(_)) => {
                Reply::busy("no follower is ready to take over; nothing was done")
            }
            // An unknown outcome is not repeated: the leader may have begun the transfer.
            Err(unknown) if unknown.as_refused().is_none() => return unknown,
            Ok(MemberOutcome::NotLeader) | Err(_) => relay::to_reply(Ok(MemberOutcome::NotLeader)),
            outcome => return relay::to_reply(outcome),
        };
        if Instant::now() >= deadline {
            return refusal;
        }
        thread::sleep(RETRY_PAUSE);
    }
}
