//! Queues, batches and disk usage stay within their bounds.
//!
//! An unbounded queue fails under enough load, and no other check would notice, because a simulated
//! host never runs out of memory.

use crate::raft::Raft;
use crate::raft::durability::{WRITE_OVERHEAD_BYTES, Write};
use crate::raft::log::Log;
use crate::raft::types::{Entry, EntryId, Payload, ServerId};
use crate::server::Server;
use crate::sim::base::{CheckResult, ensure};

/// Checks the size of a leader's unapplied entries. A single entry may exceed the limit. The no-op
/// and the entries of earlier terms do not pass admission control, so they are exempt.
pub(crate) fn check_uncommitted(leader: &Raft, bytes_max: usize) -> CheckResult {
    let log = leader.log();
    let term = leader.current_term();
    let last = log.last();
    if !leader.is_leader() || last == EntryId::ZERO {
        return Ok(());
    }
    let accepted = last.term == term && log.term_at(last.index.previous()) == Some(term);
    let done = leader.last_applied().min(leader.durable().index());
    let bytes = log.bytes_between(done, last.index);
    let bytes_max = bytes_max + Entry::OVERHEAD_BYTES; // the last was admitted without it
    let bounded = bytes <= bytes_max as u64 || done.next() == last.index;
    ensure(!accepted || bounded, "Queues are bounded", || {
        format!("{} has {bytes} bytes unapplied; the limit is {bytes_max}", leader.id())
    })
}

/// Checks the size of a gateway's pending requests.
pub(crate) fn check_pending(server: &Server, pending_max: usize) -> CheckResult {
    let pending = server.gateway().pending_bytes();
    ensure(pending <= pending_max, "Queues are bounded", || {
        format!("{} has {pending} bytes pending; the limit is {pending_max}", server.raft().id())
    })
}

/// Checks the size of a batch. A single entry may exceed the limit.
pub(crate) fn check_batch(entries: &[Entry], bytes_max: usize) -> CheckResult {
    let bytes: usize = entries.iter().map(Entry::bytes).sum();
    ensure(entries.len() <= 1 || bytes <= bytes_max, "Queues are bounded", || {
        format!(
            "{} entries of {bytes} bytes were taken at once; the limit is {bytes_max}",
            entries.len()
        )
    })
}

/// Whether `entries` is exactly the no-op that starts a leader's term. Entries that only carry a
/// timestamp are no-ops too, and a term may have many of those.
fn is_leaders_noop(entries: &[Entry], log: &Log) -> bool {
    let [Entry { id, payload: Payload::Noop, .. }] = entries else { return false };
    log.term_at(id.index.previous()).is_none_or(|before| before != id.term)
}

/// Checks that a write fits into the free space reported to the server. Only a new leader's no-op
/// may use the reserve that is kept for terms and votes.
pub(crate) fn check_write_fits(write: &Write, free_bytes: u64, log: &Log) -> CheckResult {
    let entries = write.entries.iter().map(|entry| entry.bytes() as u64 + WRITE_OVERHEAD_BYTES);
    let bytes: u64 = entries.sum();
    let fits = bytes <= free_bytes || is_leaders_noop(&write.entries, log);
    ensure(fits, "Writes fit into the free space", || {
        format!("{} entries take {bytes} bytes; only {free_bytes} are free", write.entries.len())
    })
}

/// Checks the size of the entries in flight to a follower. A single entry may exceed the limit.
pub(crate) fn check_window(leader: &Raft, to: ServerId, bytes_max: usize) -> CheckResult {
    let status = leader.status();
    let Some(peer) = status.peers.iter().find(|peer| peer.id == to) else { return Ok(()) };
    let matched = peer.match_index;
    let sent = peer.next_index.previous();
    let bytes = leader.log().bytes_between(matched, sent);
    let bounded = bytes <= bytes_max as u64 || sent == matched.next();
    ensure(bounded, "Queues are bounded", || {
        format!("{} has {bytes} bytes in flight to {to}; the limit is {bytes_max}", leader.id())
    })
}

/// Checks a write that found the disk full. Only a term, a vote or a new leader's no-op may, once
/// the reserve is used up; other entries are admitted only if there is space for them.
pub(crate) fn check_may_wait_for_space(entries: &[Entry], raft: &Raft) -> CheckResult {
    let may_wait = entries.is_empty() || is_leaders_noop(entries, raft.log());
    ensure(may_wait, "A server survives a full disk", || {
        format!("{} has no space for {} entries that it accepted", raft.id(), entries.len())
    })
}
