//! The rules of Figures 2 and 13, checked against each step of each server.
//!
//! A property breaks long after the mistake that causes it, and often at another server. A rule
//! breaks in the very step that makes the mistake, so it can name the function. The run continues
//! afterwards, to show what the mistake leads to.

use std::collections::{BTreeMap, BTreeSet};

use raft_mini::raft::message::{AppendEntries, AppendEntriesReply, Message};
use raft_mini::raft::message::{RequestVote, RequestVoteReply};
use raft_mini::raft::types::{Entry, EntryId, Index, Payload, ServerId};
use raft_mini::raft::{Raft, ReadOutcome, RoleName};

use crate::cluster::{self, Action, BATCH_BYTES_MAX, ELECTION_TICKS, Packet, Server, Step, View};
use crate::properties::{BOUNDED, Check, ensure, is_majority};

const TERMS: &str = "A server adopts a higher term";
const RESETS: &str = "A new term resets what was valid only in the old term";
const WAITS: &str = "An election waits for its timeout";
const CAMPAIGNS: &str = "A server without a leader campaigns";
const VOTES: &str = "A vote goes to the first candidate that is up-to-date";
const WINS: &str = "A leader has a majority of votes";
const APPENDS: &str = "A leader appends a no-op, and then each command";
const SENDS: &str = "A follower is sent the log from its next index on";
const ACCEPTS: &str = "A follower accepts entries exactly where the logs match";
const ACKS: &str = "Heartbeats are acknowledged immediately";
const TRACKS: &str = "A leader tracks what its followers report";
const COMMITS: &str = "Entries are committed and applied as soon as it is safe, and no sooner";
const DURABLE_VOTE: &str = "A vote is durable before it is sent";
const DURABLE_ACK: &str = "An entry is durable before it is acknowledged";
const READS: &str = "A read index covers all earlier commits";
const READS_END: &str = "A deposed leader fails its reads";
const INSTALLS: &str = "A snapshot replaces only the entries that it covers or contradicts";
const COMPACTS: &str = "Compaction keeps what a follower needs";

/// One input to a server, with the state before and after it.
pub struct Input<'a> {
    pub step: Step,
    pub packet: Option<&'a Packet>,
    pub old: &'a View,
    pub new: &'a View,
}

/// What the rules remember of a server, independently of the core.
#[derive(Default)]
pub struct Observer {
    /// The requester of each unfinished read, by the number of its step.
    reads: BTreeMap<u32, ServerId>,
    /// The ticket of the newest write, and the last entry that is on disk after that write.
    written: (u64, EntryId),
    // The rest is reset in each term.
    votes: BTreeSet<ServerId>,
    /// The log matches the leader's up to here.
    verified: Index,
    /// The step in which each follower sent the newest of the replies that have arrived.
    replied_in: BTreeMap<ServerId, u32>,
    /// The highest heartbeat sequence number sent.
    sent_seq: u64,
}

/// Checks how an input has changed a server's state.
pub fn check_input(server: &mut Server, input: &Input) -> Check {
    let Input { step, packet, old, new } = *input;
    if new.term != old.term {
        let Observer { reads, written, .. } = std::mem::take(&mut server.observer);
        server.observer = Observer { reads, written, ..Observer::default() };
    }
    match step.action {
        Action::Restart => return Ok(()),
        Action::Tick | Action::Timeout if !old.is_leader() => check_ticks(server, input)?,
        Action::Read(requester) => drop(server.observer.reads.insert(step.number, requester)),
        Action::Install if server.disk.snapshot.last.index > old.last_applied => {
            let last = server.disk.snapshot.last;
            let end = if old.has(last) { old.last() } else { last };
            ensure!(new.last() == end, INSTALLS, blame "restore_from", at end,
                "the log of {} ends at {} instead of {end} after the snapshot", new.id, new.last());
        }
        _ => {}
    }
    packet.map_or(Ok(()), |packet| check_receipt(server, input, packet))?;
    check_disk(server, input)?;
    check_election(server, input)?;
    if new.is_leader() { check_leader(server, input) } else { Ok(()) }
}

/// [ALL2] [C3], and that only the leader or a vote can put off an election [F2].
fn check_receipt(server: &mut Server, input: &Input, packet: &Packet) -> Check {
    let Input { old, new, .. } = input;
    let Packet { from, to: id, message, .. } = packet;
    let term = message.term();
    let is_request = matches!(message, Message::RequestVote(_));
    let is_pre_vote = matches!(message, Message::PreVote(_))
        || matches!(message, Message::PreVoteReply(reply) if reply.granted);
    let is_higher = term > old.term && !is_pre_vote && !(is_request && old.has_live_leader());
    if is_higher {
        ensure!(new.term == term && new.role == RoleName::Follower, TERMS, blame "become_follower",
            "{id} sees the higher term {term}, but does not become a follower in it");
        ensure!(new.voted_for.is_none_or(|it| is_request && it == *from), TERMS,
            blame "become_follower enter_term", "{id} takes its old vote along into {term}");
        ensure!(!old.is_leader() || new.has_new_timeout(), WAITS, blame "become_follower",
            "{id} stops leading, but does not restart its election timer");
        // The same message may have reset `verified_index` and then raised it again. To check the
        // reset alone, a clone of the server gets a higher term in a message that verifies nothing.
        if server.raft.verified_index() > Index::ZERO {
            let mut copy = server.raft.clone();
            let refusal = RequestVoteReply { term: term.next(), granted: false };
            copy.step(*from, Message::RequestVoteReply(refusal));
            check_reset(&copy, "become_follower")?;
        }
    }
    let handler = match message {
        Message::AppendEntries(_) => Some("handle_append_entries"),
        Message::InstallSnapshot(_) => Some("handle_install_snapshot"),
        _ => None,
    };
    if let Some(handler) = handler.filter(|_| term == new.term) {
        ensure!(new.leader == Some(*from), ACKS, blame format!("{handler} follow"),
            "{id} does not follow {from}, the leader of its term");
        ensure!(new.has_new_timeout(), WAITS, blame format!("follow {handler}"),
            "{id} hears from its leader, but does not restart its election timer");
    } else if new.role == RoleName::Follower && !old.is_leader() && old.timer.0 > 0 {
        let has_voted = is_request && term == new.term && new.voted_for == Some(*from);
        ensure!(has_voted || !new.has_new_timeout(), CAMPAIGNS,
            blame if is_higher { "become_follower" } else { "handle_request_vote step" },
            "{id} restarts its election timer, but has neither heard from its leader nor voted");
    }
    match message {
        _ if term != new.term => {}
        Message::RequestVote(request) => check_vote(input, *from, request)?,
        Message::RequestVoteReply(it) if it.granted => drop(server.observer.votes.insert(*from)),
        Message::AppendEntries(request) => check_append(server, input, request)?,
        Message::AppendEntriesReply(reply) => {
            let replied_in = server.observer.replied_in.entry(*from).or_default();
            *replied_in = packet.serial.0.max(*replied_in);
            check_ack(input, *from, reply)?;
        }
        _ => {}
    }
    Ok(())
}

/// Checks that a new term has reset `verified_index`. Figure 2 has no such rule, because its
/// servers reply at once and need no such state.
fn check_reset(raft: &Raft, function: &str) -> Check {
    ensure!(raft.verified_index() == Index::ZERO, RESETS, blame format!("{function} enter_term"),
        "{} keeps its `verified_index` in a new term; `enter_term` resets it", raft.id());
    Ok(())
}

/// [F2] [C4]
fn check_ticks(server: &Server, &Input { step, old, new, .. }: &Input) -> Check {
    let id = step.server;
    let members = server.raft.membership();
    let timeout = old.timer.1;
    let elapsed = old.timer.0 + cluster::ticks(step.action, old);
    if old.role == RoleName::Candidate && !server.disk.has_vote(old.term, id) {
        ensure!((new.role, new.timer) == (old.role, old.timer), WAITS, blame "tick_election",
            "the timer of the candidate {id} runs before its own vote is on disk");
    } else if elapsed < timeout {
        ensure!((new.role, new.timer) == (old.role, (elapsed, timeout)), WAITS,
            blame "tick_election", "the timer of {id} should be at {elapsed} of {timeout} ticks");
    } else if members.contains(id) && members.servers().count() > 1 {
        ensure!(new.role == RoleName::PreCandidate && new.timer.0 == 0, CAMPAIGNS,
            blame "tick_election", "{id} times out, but does not start a pre-vote");
    }
    Ok(())
}

/// [RV2]
fn check_vote(&Input { old, new, .. }: &Input, from: ServerId, request: &RequestVote) -> Check {
    let id = new.id;
    let last = old.last();
    let is_granted = new.voted_for == Some(from);
    let is_free = old.term != new.term || (old.voted_for.is_none() && old.leader.is_none());
    if is_free && request.last < last {
        ensure!(!is_granted, VOTES, blame "check_candidate is_up_to_date", at last,
            "{id}, whose log ends at {last}, votes for a log that ends at {}", request.last);
    } else if is_free {
        // A restarted timer shows that the request got as far as `grant_vote`.
        ensure!(is_granted, VOTES,
            blame if old.timer == new.timer { "check_candidate grant_vote" } else { "grant_vote" },
            "{id} is free to vote and {from} is up-to-date, but no vote is recorded");
        ensure!(new.has_new_timeout() && new.role == RoleName::Follower, WAITS, blame "grant_vote",
            "{id} votes, but does not wait as a follower with a new timeout");
    }
    Ok(())
}

/// [C1] [C2]
fn check_election(server: &Server, &Input { step, old, new, .. }: &Input) -> Check {
    let id = new.id;
    let term = new.term;
    let votes = &server.observer.votes;
    if new.role == RoleName::Candidate && old.role != RoleName::Candidate {
        ensure!(term == old.term.next() && new.voted_for == Some(id), VOTES,
            blame "become_candidate", "{id} campaigns without a new term and its own vote");
        ensure!(new.has_new_timeout(), WAITS, blame "become_candidate",
            "{id} campaigns without restarting its election timer");
        check_reset(&server.raft, "become_candidate")?;
    } else if old.role == RoleName::Candidate && old.term == term && step.action != Action::Install
    {
        let members = server.raft.membership();
        let has_votes = is_majority(members, |it| it == id || votes.contains(&it));
        let has_won = has_votes && members.contains(id) && server.disk.has_vote(term, id);
        let suspects = match step.action {
            Action::Sync => "count_votes count_own_vote persisted",
            _ if has_won => "count_votes handle_request_vote_reply count_own_vote",
            _ => "handle_request_vote_reply count_votes",
        };
        ensure!(has_won == new.is_leader() || new.role == RoleName::Follower, WINS, blame suspects,
            "{id} {} {term} with the votes of {} of the {} other servers",
            if has_won { "fails to win" } else { "wins" }, votes.len(),
            members.peers_of(id).count());
    }
    Ok(())
}

/// [AE2]–[AE5]
fn check_append(server: &mut Server, input: &Input, request: &AppendEntries) -> Check {
    let Input { old, new, .. } = *input;
    let id = new.id;
    let prev = request.prev;
    let last_new = request.last_new_index();
    if !old.has(prev) {
        ensure!(new.log == old.log && new.commit_index == old.commit_index, ACCEPTS,
            blame "handle_append_entries", at prev,
            "{id} accepts a request although its log lacks the previous entry {prev}");
        return Ok(());
    }
    let conflicts = request.entries.iter().any(|entry| !old.has(entry.id));
    let end = request.entries.last().filter(|_| conflicts).map_or(old.last(), |entry| entry.id);
    ensure!(new.last() == end, ACCEPTS, blame "merge_entries handle_append_entries", at new.last(),
        "the log of {id} should now end at {end}, but ends at {}", new.last());
    let expected = old.commit_index.max(request.leader_commit.min(last_new));
    ensure!(new.commit_index == expected, COMMITS, blame "handle_append_entries commit_to",
        at new.id_at(new.commit_index), "{id} has the commit index {} instead of {expected} after \
        a request that ends at index {last_new}", new.commit_index);
    server.observer.verified = server.observer.verified.max(last_new);
    Ok(())
}

/// [L3]
fn check_ack(input: &Input, from: ServerId, reply: &AppendEntriesReply) -> Check {
    let (Some(old), Some(new)) = (input.old.peer(from), input.new.peer(from)) else {
        return Ok(());
    };
    let id = input.new.id;
    let acked = old.match_index.max(reply.match_index);
    ensure!(new.heard_ago_ticks == 0, TRACKS, blame "handle_append_entries_reply",
        "{id} does not count a reply as contact with {from}");
    let rejected = reply.mismatch.map(|it| it.prev_index);
    if rejected == Some(acked) {
        return Ok(()); // See `ext::lost_log`.
    }
    ensure!(new.match_index == acked, TRACKS, blame "handle_append_entries_reply",
        at input.new.id_at(new.match_index), "{id} takes {} as the match index of {from}, which \
        has acknowledged index {acked}", new.match_index);
    if let (Some(rejected), None, None) = (rejected, old.snapshot, new.snapshot) {
        let next = new.next_index;
        let unchanged = old.next_index.max(acked.next());
        let is_stale = rejected <= acked || rejected >= old.next_index;
        ensure!(if is_stale { next == unchanged } else { next <= rejected }, TRACKS,
            blame "back_up handle_append_entries_reply", "{from} had the next index {unchanged}, \
            and has {next} after a {} rejection of index {rejected}",
            if is_stale { "stale" } else { "current" });
    }
    Ok(())
}

/// [L1] [L2] [L4]
fn check_leader(server: &Server, &Input { step, old, new, .. }: &Input) -> Check {
    let id = new.id;
    let term = new.term;
    let commit = new.commit_index;
    let members = server.raft.membership();
    if !old.is_leader() || step.action == Action::Propose {
        let next = EntryId::new(term, old.last_index.next());
        let is_noop = || server.raft.log().payload_at(next.index) == &Payload::Noop;
        ensure!(new.last() == next && is_noop() != old.is_leader(), APPENDS,
            blame if new.last() == old.last() { "become_leader" } else { "append_as_leader" },
            at new.last(), "the leader {id} does not append the right entry as {next}");
    }
    if old.commit_index == new.last_index || step.action == Action::Install {
        return Ok(());
    }
    let stored = |server| new.peer(server).map_or(new.durable_index, |it| it.match_index);
    let is_on_majority = |index: &Index| is_majority(members, |it| stored(it) >= *index);
    let entry =
        new.id_at(members.servers().map(stored).filter(is_on_majority).max().unwrap_or(commit));
    let expected = old.commit_index.max(if entry.term == term { entry.index } else { Index::ZERO });
    let suspects = || match step.action {
        _ if members.majority_value(stored) != entry.index => "majority_value",
        _ if commit > entry.index => "quorum_match_index advance_commit_index",
        _ if commit > expected => "advance_commit_index",
        Action::Sync => "persisted advance_commit_index quorum_match_index commit_to",
        _ => "advance_commit_index handle_append_entries_reply quorum_match_index commit_to",
    };
    ensure!(commit == expected, COMMITS, blame suspects(), at new.id_at(commit.max(expected)),
        "the leader {id} of {term} has the commit index {commit} instead of {expected}: the last \
        entry that a majority has stored is {entry}");
    Ok(())
}

/// The core must not believe that more is on disk than there is.
fn check_disk(server: &Server, &Input { step, new, .. }: &Input) -> Check {
    let id = new.id;
    let durable = new.id_at(new.durable_index);
    let suspects = match step.action {
        Action::Install => "begin_after restore_from",
        Action::Sync if new.has(server.observer.written.1) => "persisted take_write begin_after",
        _ => "clamp begin_after merge_entries",
    };
    ensure!(server.disk.has(durable), DURABLE_ACK, blame suspects, at durable,
        "{id} takes entry {durable} to be on its disk, but it is not");
    ensure!(server.raft.durable().hard_state() == server.disk.hard_state, DURABLE_VOTE,
        blame "take_write persisted", "{id} is wrong about the term and vote on its disk");
    Ok(())
}

/// §8: checks a read that has finished.
pub fn check_read(server: &mut Server, view: &View, outcome: &ReadOutcome) -> Check {
    let (ReadOutcome::Ready { read, .. } | ReadOutcome::Failed { read }) = *outcome;
    let id = view.id;
    let began_in = read.0 as u32;
    let requester = server.observer.reads.remove(&began_in);
    let ReadOutcome::Ready { index, .. } = *outcome else { return Ok(()) };
    ensure!(view.is_leader(), READS_END, blame "fail_reads", "the deposed {id} confirms a read");
    ensure!(view.id_at(index).term == view.term, READS, blame "request_read_for",
        at view.id_at(index), "{id} chooses the read index {index}, which precedes its no-op");
    let has_replied = |it| server.observer.replied_in.get(&it).is_some_and(|&at| at > began_in);
    let confirms = |it| it == id || Some(it) == requester || has_replied(it);
    ensure!(is_majority(server.raft.membership(), confirms), READS,
        blame "is_confirmed request_read_for confirm_reads",
        "{id} confirms a read although no majority has replied since the read began");
    ensure!(index <= view.commit_index, READS, blame "is_confirmed", at view.id_at(index),
        "{id} confirms a read before its read index {index} is committed");
    ensure!(requester != Some(id) || index <= server.applied, READS, blame "has_local_read",
        at view.id_at(index), "{id} answers a read before it has applied the read index {index}");
    Ok(())
}

/// Checks the write, the messages and the other work that an input has caused.
pub fn check_output(server: &mut Server, input: &Input, sent: &[Packet]) -> Check {
    let Server { raft, disk, write, applied, observer, .. } = server;
    let id = input.new.id;
    let new = input.new;
    if let Some(write) = write {
        if observer.written.0 != write.ticket.0 {
            let last = write.entries.last().map_or(new.id_at(new.durable_index), |it| it.id);
            observer.written = (write.ticket.0, last);
        }
        check_size(&write.entries, "take_write")?;
    } else {
        ensure!(raft.hard_state() == disk.hard_state, DURABLE_VOTE,
            blame "hard_state_is_durable take_write", "{id} does not write its term or vote");
    }
    ensure!(*applied == new.commit_index, COMMITS, blame "take_committed_entries restore_from",
        "{id} applies its committed entries only up to index {applied}");
    ensure!(new.is_leader() || observer.reads.is_empty(), READS_END,
        blame "fail_reads become_follower has_local_read", "a read waits at the deposed {id}");
    if observer.reads.keys().next() == Some(&input.step.number) {
        ensure!(raft.awaited_heartbeat_seq().is_none_or(|it| it.0 > observer.sent_seq), READS,
            blame "request_read_for", "a read at {id} waits for a heartbeat that preceded it");
    }
    for peer in new.peers.iter().filter(|it| it.snapshot.is_some()) {
        let is_kept = raft.log().base().index < peer.next_index.max(new.first_index);
        ensure!(is_kept || peer.heard_ago_ticks > ELECTION_TICKS.1, COMPACTS,
            blame "plan_compaction", "{id} compacts entry {}, which {} needs after the snapshot \
            that it is being sent", peer.next_index, peer.id);
    }
    if let Some(Message::AppendEntries(request)) = input.packet.map(|it| &it.message) {
        let prev = request.prev;
        let is_match = input.old.has(request.prev);
        let is_answer = |packet: &Packet| {
            matches!(&packet.message, Message::AppendEntriesReply(reply)
            if reply.heartbeat_seq == request.heartbeat_seq && reply.mismatch.is_none() == is_match)
        };
        let needs_answer = request.term == new.term && (request.heartbeat_seq.0 > 0 || !is_match);
        ensure!(!needs_answer || sent.iter().any(is_answer), ACKS,
            blame "handle_append_entries reject_append", at prev, "{id} does not {} a request \
            whose previous entry is {prev}", if is_match { "acknowledge" } else { "reject" });
    }
    (0..sent.len()).try_for_each(|at| check_message(server, input, &sent[at], &sent[at + 1..]))
}

fn check_size(entries: &[Entry], function: &str) -> Check {
    let bytes: usize = entries.iter().map(Entry::bytes).sum();
    ensure!(bytes <= BATCH_BYTES_MAX, BOUNDED, blame function,
        "a message or write has {bytes} bytes of entries, but the limit is {BATCH_BYTES_MAX}");
    Ok(())
}

/// [F1] [C1] [L3]
fn check_message(server: &mut Server, input: &Input, packet: &Packet, later: &[Packet]) -> Check {
    let Packet { from: id, to, message, .. } = packet;
    let view = input.new;
    let term = message.term();
    let disk = &server.disk;
    match (message, input.packet.map(|it| &it.message)) {
        (Message::PreVoteReply(reply), Some(Message::PreVote(request))) => {
            let is_free = request.term > view.term && !input.old.has_live_leader();
            ensure!(!is_free || reply.granted == (request.last >= view.last()), VOTES,
                blame "is_up_to_date", at view.last(), "{id}, whose log ends at {}, takes a log \
                that ends at {} to be {}", view.last(), request.last,
                if reply.granted { "up-to-date" } else { "behind" });
        }
        (Message::RequestVote(_), _) => ensure!(disk.has_vote(term, *id), DURABLE_VOTE,
            blame "has_vote_request", "{id} requests votes before its own vote is on disk"),
        (Message::RequestVoteReply(reply), _) => {
            ensure!(!reply.granted || disk.has_vote(term, *to),
            DURABLE_VOTE, blame "can_send_vote_reply", "{id} sends its vote before it is on disk")
        }
        (Message::AppendEntriesReply(reply), _) if reply.match_index > Index::ZERO => {
            let entry = view.id_at(reply.match_index);
            ensure!(disk.has(entry) && disk.hard_state.current_term == term, DURABLE_ACK,
                blame "durable_match_index", at entry,
                "{id} acknowledges entry {entry} before both it and the term {term} are on disk");
            ensure!(entry.index <= server.observer.verified.max(view.commit_index), ACCEPTS,
                blame "handle_append_entries durable_match_index", at entry,
                "{id} acknowledges entry {entry}, which it has not compared with its leader's");
        }
        (Message::AppendEntries(request), _) => {
            server.observer.sent_seq = server.observer.sent_seq.max(request.heartbeat_seq.0);
            let is_own = view.has(request.prev) && request.leader_commit == view.commit_index;
            let peers = server.raft.status().peers;
            let peer = peers.iter().find(|it| it.id == *to && it.snapshot.is_none());
            let is_next = later.iter().any(|it| it.to == *to)
                || peer.is_none_or(|it| it.next_index == request.last_new_index().next());
            ensure!(is_own && is_next && message.check_shape().is_ok(), SENDS,
                blame "take_append_entries", at request.prev, "{id} sends {to} a request that \
                disagrees with its log, its commit index or the next index");
            check_size(&request.entries, "take_append_entries")?;
        }
        _ => {}
    }
    Ok(())
}
