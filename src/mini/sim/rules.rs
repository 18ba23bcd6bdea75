//! The rules of Figures 2 and 13, checked against each step of each server.
//!
//! A property breaks long after the mistake that causes it, and often at another server. A rule
//! breaks in the very step that makes the mistake, so it can name the function. The run continues
//! afterwards, to show what the mistake leads to.

use std::collections::{BTreeMap, BTreeSet};

use raft_mini::raft::message::{AppendEntries, AppendEntriesReply, Message, RequestVote};
use raft_mini::raft::types::{Entry, HardState, Index, Payload, ServerId};
use raft_mini::raft::{PeerStatus, ReadOutcome, RoleName};

use crate::cluster::{self, Action, BATCH_BYTES_MAX, Packet, Server, Step, View};
use crate::cluster::{ELECTION_MAX_TICKS, ELECTION_MIN_TICKS};
use crate::properties::{BOUNDED, Check, ensure, is_majority};

const TERMS: &str = "A server adopts a higher term";
const WAITS: &str = "An election waits for its timeout";
const CAMPAIGNS: &str = "A server without a leader campaigns";
const VOTES: &str = "A vote goes to the first candidate that is up-to-date";
const WINS: &str = "A leader has a majority of votes";
const APPENDS: &str = "A leader appends a no-op, and then each command";
const SENDS: &str = "A follower is sent the log from its next index on";
const ACCEPTS: &str = "A follower accepts entries exactly where the logs match";
const ACKS: &str = "Heartbeats are acknowledged immediately";
const TRACKS: &str = "A leader tracks what its followers report";
const COMMITS: &str = "The commit index follows the commit rules";
const DURABLE_VOTE: &str = "A vote is durable before it is sent";
const DURABLE_ACK: &str = "An entry is durable before it is acknowledged";
const READS: &str = "A read index covers all earlier commits";
const READS_END: &str = "A confirmed read is answered, and a deposed leader's read fails";
const INSTALLS: &str = "A snapshot replaces the log as far as it covers it";
const COMPACTS: &str = "Compaction keeps what a follower needs";

/// One input to a server, with the state before and after it.
pub struct Input<'a> {
    pub step: Step,
    pub packet: Option<&'a Packet>,
    pub before: &'a View,
    pub after: &'a View,
}

/// What a server has been sent in its current term, noted independently of the core.
#[derive(Default)]
pub struct Observer {
    votes: BTreeSet<ServerId>,
    /// The log matches the leader's up to here.
    verified: Index,
    /// The step in which each follower sent the newest of the replies that have arrived.
    replied_in: BTreeMap<ServerId, u32>,
    /// The highest heartbeat sequence number sent.
    round_sent: u64,
    /// The requester of each unfinished read, by the number of its step.
    reads: BTreeMap<u32, ServerId>,
    ticket: u64,
    /// If the log has changed under the write with that ticket, the functions that must notice.
    overtaken_by: Option<&'static str>,
}

impl Input<'_> {
    /// The message that was received, unless the server is now in another term.
    fn current(&self) -> Option<(ServerId, &Message)> {
        let packet = self.packet.filter(|it| it.message.term() == self.after.status.term)?;
        Some((packet.from, &packet.message))
    }

    /// A fast retry restarts the timer too, but with a timeout below the minimum.
    fn has_restarted_timer(&self) -> bool {
        self.after.timer.0 == 0 && self.after.timer.1 >= ELECTION_MIN_TICKS
    }

    fn had_live_leader(&self) -> bool {
        let heard_ago_ticks = self.before.status.leader_heard_ago_ticks;
        self.before.is_leader() || heard_ago_ticks.is_some_and(|it| it < ELECTION_MIN_TICKS)
    }
}

/// Checks how an input has changed a server's state.
pub fn check_input(server: &mut Server, input: &Input) -> Check {
    let Input { step, before, after, .. } = *input;
    if after.status.term != before.status.term {
        let Observer { reads, ticket, overtaken_by, .. } = std::mem::take(&mut server.observer);
        server.observer = Observer { reads, ticket, overtaken_by, ..Observer::default() };
    }
    check_term(input)?;
    match step.action {
        Action::Restart => return Ok(()),
        Action::Tick | Action::Timeout => check_ticks(server, input)?,
        Action::Read { requester } => drop(server.observer.reads.insert(step.number, requester)),
        Action::Install => check_install(server, input)?,
        _ => {}
    }
    match input.current() {
        Some((from, Message::RequestVote(request))) => check_vote(input, from, request)?,
        Some((from, Message::RequestVoteReply(reply))) if reply.granted => {
            server.observer.votes.insert(from);
        }
        Some((from, Message::AppendEntries(request))) => {
            check_append(server, input, from, request)?
        }
        Some((from, Message::AppendEntriesReply(reply))) => check_ack(server, input, from, reply)?,
        Some((from, Message::InstallSnapshot(_))) => {
            check_follows(input, from, "handle_install_snapshot")?;
        }
        _ => {}
    }
    check_disk(server, input)?;
    check_election(server, input)?;
    if after.is_leader() { check_leader(server, input) } else { Ok(()) }
}

/// [ALL2], and that nothing but the leader and a vote can put off an election [F2].
fn check_term(input: &Input) -> Check {
    let (Some(packet), old, new) = (input.packet, &input.before.status, &input.after.status) else {
        return Ok(());
    };
    let (id, term) = (new.id, packet.message.term());
    let is_exempt = match &packet.message {
        Message::PreVote(_) => true,
        Message::PreVoteReply(reply) => reply.granted,
        Message::RequestVote(_) => input.had_live_leader(),
        _ => false,
    };
    let has_voted =
        new.voted_for.is_some() && (new.term, new.voted_for) != (old.term, old.voted_for);
    let is_higher = term > old.term && !is_exempt;
    if is_higher {
        let is_request = matches!(packet.message, Message::RequestVote(_));
        ensure!(new.term == term && new.role == RoleName::Follower, TERMS, blame "become_follower",
            "{id} sees the higher term {term}, but does not become a follower in it");
        ensure!(is_request || !has_voted, TERMS, blame "become_follower enter_term",
            "{id} enters {term} with a vote that no candidate has requested");
        ensure!(!input.before.is_leader() || input.has_restarted_timer(), WAITS,
            blame "become_follower", "{id} stops leading, but does not restart its election timer");
    }
    let is_from_leader = matches!(
        input.current(),
        Some((_, Message::AppendEntries(_) | Message::InstallSnapshot(_)))
    );
    let may_restart = is_from_leader
        || has_voted
        || input.before.is_leader()
        || new.leader == Some(id)
        || input.before.timer.0 == 0
        || matches!(packet.message, Message::RequestVote(_))
            && new.voted_for == Some(packet.from)
            && term == new.term;
    ensure!(may_restart || !input.has_restarted_timer(), CAMPAIGNS,
        blame if is_higher { "become_follower" } else { "handle_request_vote step" },
        "{id} restarts its election timer, but has neither heard from its leader nor voted");
    Ok(())
}

/// [F2] [C4]
fn check_ticks(server: &Server, input: &Input) -> Check {
    let Input { step, before, after, .. } = *input;
    if before.is_leader() {
        return Ok(());
    }
    let (id, (elapsed, timeout)) = (step.server, before.timer);
    let own_vote = HardState { current_term: before.status.term, voted_for: Some(id) };
    let is_unchanged = |timer| after.timer == timer && after.status.role == before.status.role;
    let elapsed_now = elapsed + cluster::ticks(step.action, false, before.timer);
    if before.status.role == RoleName::Candidate && server.disk.hard_state != own_vote {
        ensure!(is_unchanged(before.timer), WAITS, blame "tick_election hard_state_is_durable",
            "the timer of the candidate {id} runs before its own vote is on disk");
    } else if elapsed_now < timeout {
        ensure!(is_unchanged((elapsed_now, timeout)), WAITS, blame "tick_election",
            "the election timer of {id} should be at {elapsed_now} of {timeout} ticks");
    } else if server.raft.membership().contains(id) {
        let is_alone = server.raft.membership().servers().count() == 1;
        let role = if is_alone { RoleName::Candidate } else { RoleName::PreCandidate };
        ensure!(after.status.role == role && after.timer.0 == 0, CAMPAIGNS, blame "tick_election",
            "the election timeout of {id} elapses, but it does not start a pre-vote");
    }
    Ok(())
}

/// [RV2]
fn check_vote(input: &Input, candidate: ServerId, request: &RequestVote) -> Check {
    let (old, new, last) = (&input.before.status, &input.after.status, input.before.last());
    let (id, is_granted) = (new.id, new.voted_for == Some(candidate));
    if old.term == new.term && (old.voted_for.is_some() || old.leader.is_some()) {
        return Ok(());
    }
    if request.last < last {
        ensure!(!is_granted, VOTES, blame "check_candidate is_up_to_date", at last,
            "{id}, whose log ends at {last}, votes for a log that ends at {}", request.last);
        return Ok(());
    }
    // Only `grant_vote` restarts the timer, so a restart shows that the request got that far.
    let was_accepted = input.has_restarted_timer() && input.before.timer != input.after.timer;
    ensure!(is_granted, VOTES,
        blame if was_accepted { "grant_vote" } else { "check_candidate is_up_to_date grant_vote" },
        "{id} is free to vote and {candidate} is up-to-date, but no vote is recorded");
    ensure!(input.has_restarted_timer() && new.role == RoleName::Follower, WAITS,
        blame "grant_vote", "{id} votes, but does not wait as a follower with a new timeout");
    Ok(())
}

/// [C1] [C2]
fn check_election(server: &Server, input: &Input) -> Check {
    let (old, new) = (&input.before.status, &input.after.status);
    let (id, term) = (new.id, new.term);
    if new.role == RoleName::Candidate && old.role != RoleName::Candidate {
        ensure!(term == old.term.next() && new.voted_for == Some(id), VOTES,
            blame "become_candidate", "{id} campaigns without a new term and its own vote");
        ensure!(input.has_restarted_timer(), WAITS, blame "become_candidate",
            "{id} campaigns without restarting its election timer");
    }
    if old.role != RoleName::Candidate || old.term != term || new.role == RoleName::Follower {
        return Ok(());
    }
    let is_durable =
        server.disk.hard_state == HardState { current_term: term, voted_for: Some(id) };
    let (members, votes) = (server.raft.membership(), &server.observer.votes);
    let has_won = is_durable
        && members.contains(id)
        && is_majority(members, |voter| voter == id || votes.contains(&voter));
    let suspects = match input.step.action {
        Action::Sync => "count_votes count_own_vote persisted",
        _ if server.observer.votes.len() < server.raft.membership().servers().count() / 2 => {
            "handle_request_vote_reply count_votes"
        }
        _ => "count_votes handle_request_vote_reply count_own_vote",
    };
    let outcome = if has_won { "does not become" } else { "becomes" };
    ensure!(has_won == input.after.is_leader() || input.step.action == Action::Install, WINS,
        blame suspects, "{id} {outcome} the leader of {term} with the votes of {} of the other {} \
        servers", votes.len(), members.peers_of(id).count());
    Ok(())
}

/// [C3] [F2]
fn check_follows(input: &Input, leader: ServerId, handler: &str) -> Check {
    let id = input.step.server;
    ensure!(input.after.status.leader == Some(leader), ACKS, blame format!("{handler} follow"),
        "{id} does not follow {leader}, the leader of its term");
    ensure!(input.has_restarted_timer(), WAITS, blame format!("follow {handler}"),
        "{id} hears from its leader, but does not restart its election timer");
    Ok(())
}

/// [AE2]–[AE5]
fn check_append(server: &mut Server, input: &Input, from: ServerId, it: &AppendEntries) -> Check {
    let Input { before, after, .. } = *input;
    let (id, prev, last_new) = (after.status.id, it.prev, it.last_new_index());
    let (old_commit, commit) = (before.status.commit_index, after.status.commit_index);
    check_follows(input, from, "handle_append_entries")?;
    if !before.has(prev) {
        ensure!(after.log == before.log && commit == old_commit, ACCEPTS,
            blame "handle_append_entries", at prev,
            "{id} accepts a request although its log lacks the previous entry {prev}");
        return Ok(());
    }
    let mut log = before.log.clone();
    for entry in it.entries.iter().skip_while(|entry| before.has(entry.id)) {
        log.truncate(entry.id.index.0 as usize);
        log.push(entry.id.term);
    }
    ensure!(after.log == log, ACCEPTS, blame "merge_entries handle_append_entries", at after.last(),
        "the log of {id} ends at {}, but should now end at {}@{}",
        after.last(), log.len() - 1, log[log.len() - 1]);
    let expected = old_commit.max(it.leader_commit.min(last_new));
    ensure!(commit == expected, COMMITS, blame "handle_append_entries commit_to",
        at after.id_at(commit), "{id} has the commit index {commit} instead of {expected}, after a \
        request that ends at index {last_new} and has the commit index {}", it.leader_commit);
    server.observer.verified = server.observer.verified.max(last_new);
    Ok(())
}

fn progress(view: &View, follower: ServerId) -> Option<&PeerStatus> {
    view.status.peers.iter().find(|peer| peer.id == follower)
}

/// [L3]
fn check_ack(server: &mut Server, input: &Input, from: ServerId, it: &AppendEntriesReply) -> Check {
    let (Some(old), Some(new)) = (progress(input.before, from), progress(input.after, from)) else {
        return Ok(());
    };
    let replied_in = server.observer.replied_in.entry(from).or_default();
    *replied_in = input.packet.map_or(0, |packet| packet.serial.0).max(*replied_in);
    let (id, expected) = (input.step.server, old.match_index.max(it.match_index));
    // See `ext::lost_log`.
    let is_reset = it.mismatch.is_some_and(|it| it.prev_index == expected);
    ensure!(new.match_index == expected || is_reset, TRACKS, blame "handle_append_entries_reply",
        at input.after.id_at(new.match_index), "{id} takes {} as the match index of {from}, which \
        has acknowledged index {expected}", new.match_index);
    ensure!(new.heard_ago_ticks == 0, TRACKS, blame "handle_append_entries_reply",
        "{id} does not count the reply as contact with {from}");
    if let Some(rejected) = it.mismatch.map(|it| it.prev_index)
        && (!is_reset && old.snapshot.is_none() && new.snapshot.is_none())
    {
        let (next, unchanged) = (new.next_index, old.next_index.max(expected.next()));
        let is_stale = rejected <= expected || rejected >= old.next_index;
        ensure!(if is_stale { next == unchanged } else { next <= rejected }, TRACKS,
            blame "back_up handle_append_entries_reply", "{from} had the next index {unchanged}, \
            and has {next} after a {} rejection of index {rejected}",
            if is_stale { "stale" } else { "current" });
    }
    Ok(())
}

/// [L1] [L2] [L4]
fn check_leader(server: &Server, input: &Input) -> Check {
    let Input { step, before, after, .. } = *input;
    let (id, term, last) = (step.server, after.status.term, after.last());
    if !before.is_leader() || step.action == Action::Propose {
        let is_noop = || server.raft.log().payload_at(last.index) == &Payload::Noop;
        let has_grown = last.index == before.last().index.next();
        ensure!(has_grown && last.term == term && is_noop() != before.is_leader(), APPENDS,
            blame if before.is_leader() { "append_as_leader" } else { "become_leader" },
            at last, "the leader {id} should append one entry of {term} after {}", before.last());
    }
    let (members, commit) = (server.raft.membership(), after.status.commit_index);
    if commit == last.index && commit == before.status.commit_index
        || step.action == Action::Install
    {
        return Ok(());
    }
    let stored = |it| progress(after, it).map_or(after.status.durable_index, |it| it.match_index);
    let is_on_majority = |index: &Index| is_majority(members, |it| stored(it) >= *index);
    let index = members.servers().map(stored).filter(is_on_majority).max().unwrap_or_default();
    let is_own = after.id_at(index).term == term;
    let expected = before.status.commit_index.max(if is_own { index } else { Index::ZERO });
    if commit != expected {
        let suspects = match step.action {
            _ if members.majority_value(stored) != index => "majority_value",
            _ if commit > index => "quorum_match_index advance_commit_index",
            _ if commit > expected => "advance_commit_index",
            Action::Sync => "persisted advance_commit_index quorum_match_index commit_to",
            _ => "advance_commit_index handle_append_entries_reply quorum_match_index commit_to",
        };
        ensure!(false, COMMITS, blame suspects, at after.id_at(commit.max(expected)),
            "the leader {id} of {term} has the commit index {commit} instead of {expected}: the \
            last entry that a majority has stored is {}", after.id_at(index));
    }
    Ok(())
}

/// [IS6]–[IS8]
fn check_install(server: &mut Server, input: &Input) -> Check {
    let Input { before, after, .. } = *input;
    let (id, last) = (after.status.id, server.disk.snapshot.last);
    if last.index > before.status.last_applied {
        let end = if before.has(last) { before.last() } else { last };
        ensure!(after.last() == end, INSTALLS, blame "restore_from", at end,
            "after the snapshot {last}, the log of {id} ends at {} instead of {end}", after.last());
    }
    Ok(())
}

/// The core must not believe that more is on disk than there is.
fn check_disk(server: &Server, input: &Input) -> Check {
    let (id, durable) = (input.step.server, input.after.id_at(input.after.status.durable_index));
    let suspects = match input.step.action {
        Action::Install => "begin_after restore_from",
        Action::Sync => server.observer.overtaken_by.unwrap_or("persisted take_write"),
        _ => "clamp merge_entries",
    };
    ensure!(server.disk.has(durable), DURABLE_ACK, blame suspects, at durable,
        "{id} takes entry {durable} to be on its disk, but it is not");
    ensure!(server.raft.durable().hard_state() == server.disk.hard_state, DURABLE_VOTE,
        blame "persisted take_write", "{id} is wrong about the term and vote on its disk");
    Ok(())
}

/// §8: checks a read that has finished.
pub fn check_read(server: &mut Server, view: &View, outcome: &ReadOutcome) -> Check {
    let (ReadOutcome::Ready { read, .. } | ReadOutcome::Failed { read }) = *outcome;
    let (id, began_in) = (view.status.id, read.0 as u32);
    let requester = server.observer.reads.remove(&began_in);
    let ReadOutcome::Ready { index, .. } = *outcome else { return Ok(()) };
    ensure!(view.is_leader(), READS, blame "fail_reads", "the deposed {id} confirms a read");
    ensure!(view.id_at(index).term == view.status.term, READS, blame "request_read_for",
        at view.id_at(index), "{id} chooses the read index {index}, which precedes its no-op");
    let has_replied = |it| server.observer.replied_in.get(&it).is_some_and(|&at| at > began_in);
    let confirms = |it| it == id || Some(it) == requester || has_replied(it);
    ensure!(is_majority(server.raft.membership(), confirms), READS,
        blame "is_confirmed request_read_for confirm_reads",
        "{id} confirms a read although no majority has replied since the read began");
    ensure!(index <= view.status.commit_index, READS, blame "is_confirmed", at view.id_at(index),
        "{id} confirms a read before its read index {index} is committed");
    ensure!(requester != Some(id) || index <= server.applied, READS, blame "has_local_read",
        at view.id_at(index), "{id} answers a read before it has applied the read index {index}");
    Ok(())
}

/// Checks the write, the messages and the other work that an input has caused.
pub fn check_output(server: &mut Server, input: &Input, sent: &[Packet]) -> Check {
    let (id, view) = (input.step.server, input.after);
    check_write(server, input)?;
    ensure!(server.applied == view.status.commit_index, COMMITS,
        blame "take_committed_entries restore_from",
        "{id} applies its committed entries only up to index {}", server.applied);
    ensure!(view.is_leader() || server.observer.reads.is_empty(), READS_END,
        blame "fail_reads become_follower has_local_read", "a read waits at the deposed {id}");
    if server.observer.reads.keys().next() == Some(&input.step.number)
        && let Some(round) = server.raft.awaited_heartbeat_seq()
    {
        ensure!(round.0 > server.observer.round_sent, READS, blame "request_read_for",
            "a read at {id} waits for the acks of a heartbeat that was sent before the read began");
    }
    for peer in view.status.peers.iter().filter(|it| it.snapshot.is_some()) {
        let is_kept = server.raft.log().base().index < peer.next_index.max(view.status.first_index);
        ensure!(is_kept || peer.heard_ago_ticks > ELECTION_MAX_TICKS, COMPACTS,
            blame "plan_compaction", "{id} compacts entry {}, which {} needs after the snapshot \
            that it is being sent", peer.next_index, peer.id);
    }
    check_reply(input, sent)?;
    sent.iter().try_for_each(|packet| check_message(server, input, packet))?;
    let is_last = |packet: &Packet| packet.to;
    let last_requests: BTreeMap<_, _> = (sent.iter())
        .filter_map(|packet| match &packet.message {
            Message::AppendEntries(request) => Some((is_last(packet), request)),
            _ => None,
        })
        .collect();
    if !last_requests.is_empty() {
        for peer in server.raft.status().peers.iter().filter(|it| it.snapshot.is_none()) {
            let Some(request) = last_requests.get(&peer.id) else { continue };
            ensure!(request.last_new_index().next() == peer.next_index, SENDS,
                blame "take_append_entries", at request.prev,
                "{id} sends {} a request that does not end before its next index", peer.id);
        }
    }
    Ok(())
}

fn is_bounded(entries: &[Entry]) -> bool {
    entries.iter().map(Entry::bytes).sum::<usize>() <= BATCH_BYTES_MAX
}

fn check_write(server: &mut Server, input: &Input) -> Check {
    let (id, hard_state, on_disk) =
        (input.step.server, server.raft.hard_state(), server.disk.hard_state);
    let Some(write) = &server.write else {
        ensure!(hard_state == on_disk, DURABLE_VOTE, blame "hard_state_is_durable take_write",
            "{id} does not write its new term or vote to disk");
        ensure!(server.disk.has(input.after.last()), DURABLE_ACK, blame "take_write",
            at input.after.last(), "{id} does not write entry {} to disk", input.after.last());
        return Ok(());
    };
    if std::mem::replace(&mut server.observer.ticket, write.ticket.0) != write.ticket.0 {
        server.observer.overtaken_by = None;
    }
    if input.after.status.snapshot != input.before.status.snapshot {
        server.observer.overtaken_by = Some("begin_after persisted");
    } else if !input.after.has(input.before.last()) {
        server.observer.overtaken_by = Some("clamp persisted");
    }
    ensure!(is_bounded(&write.entries), BOUNDED, blame "take_write",
        "{id} writes {} entries at once, which exceeds the limit", write.entries.len());
    Ok(())
}

/// [F1] An AppendEntries is rejected if, and only if, the logs do not match.
fn check_reply(input: &Input, sent: &[Packet]) -> Check {
    let Some((_, Message::AppendEntries(request))) = input.current() else { return Ok(()) };
    let reply = sent.iter().find_map(|packet| match &packet.message {
        Message::AppendEntriesReply(reply) => Some(reply),
        _ => None,
    });
    let (id, prev, is_match) = (input.step.server, request.prev, input.before.has(request.prev));
    ensure!(reply.map_or(0, |it| it.round.0) == request.round.0, ACKS,
        blame "handle_append_entries", "{id} does not acknowledge the heartbeat");
    ensure!(is_match == reply.is_none_or(|it| it.mismatch.is_none()), ACCEPTS,
        blame "handle_append_entries reject_append", at prev, "{id} {} a request whose previous \
        entry {prev} it {}", if is_match { "rejects" } else { "does not reject" },
        if is_match { "has" } else { "lacks" });
    Ok(())
}

fn check_message(server: &mut Server, input: &Input, packet: &Packet) -> Check {
    let (Packet { from: id, to, message, .. }, view) = (packet, input.after);
    let (term, on_disk) = (message.term(), server.disk.hard_state);
    let has_vote =
        |candidate| on_disk == HardState { current_term: term, voted_for: Some(candidate) };
    match (message, input.packet.map(|it| &it.message)) {
        (Message::PreVoteReply(reply), Some(Message::PreVote(request))) => {
            let is_free = request.term > view.status.term && !input.had_live_leader();
            ensure!(!is_free || reply.granted == (request.last >= view.last()), VOTES,
                blame "is_up_to_date", at view.last(), "{id}, whose log ends at {}, takes a log \
                that ends at {} to be {}", view.last(), request.last,
                if reply.granted { "up-to-date" } else { "behind" });
        }
        (Message::RequestVote(_), _) => ensure!(has_vote(*id), DURABLE_VOTE,
            blame "has_vote_request hard_state_is_durable",
            "{id} requests votes before its own vote is on disk"),
        (Message::RequestVoteReply(reply), _) => ensure!(!reply.granted || has_vote(*to),
            DURABLE_VOTE, blame "can_send_vote_reply hard_state_is_durable",
            "{id} sends {to} its vote before the vote is on disk"),
        (Message::AppendEntriesReply(reply), _) if reply.match_index > Index::ZERO => {
            let entry = view.id_at(reply.match_index);
            ensure!(server.disk.has(entry) && on_disk.current_term == term, DURABLE_ACK,
                blame "durable_match_index", at entry,
                "{id} acknowledges entry {entry} before both it and the term {term} are on disk");
            ensure!(entry.index <= server.observer.verified.max(view.status.commit_index), ACCEPTS,
                blame "handle_append_entries durable_match_index", at entry,
                "{id} acknowledges entry {entry}, which it has not compared with its leader's");
        }
        (Message::AppendEntries(request), _) => {
            server.observer.round_sent = server.observer.round_sent.max(request.round.0);
            let is_own =
                view.has(request.prev) && request.leader_commit == view.status.commit_index;
            ensure!(is_own && message.check_shape().is_ok(), SENDS, blame "take_append_entries",
                at request.prev, "{id} sends {to} a request that disagrees with its own state");
            ensure!(is_bounded(&request.entries), BOUNDED, blame "take_append_entries",
                "{id} sends {} entries at once, which exceeds the limit", request.entries.len());
        }
        _ => {}
    }
    Ok(())
}
