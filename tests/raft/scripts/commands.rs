//! The commands of a script.
//!
//! | command | what it does |
//! |---|---|
//! | `cluster 5` | begins with this many new servers (without it, three) |
//! | `members 1 2 3` | before anything happens: only these vote at the beginning |
//! | `add 1 4` | server 1 adds server 4 as a learner |
//! | `remove 1 3` | server 1 removes server 3 |
//! | `one-entry-a-message` | before anything happens: an AppendEntries has one entry at most |
//! | `log 2  1 1 4  term 5` | server 2 starts in term 5, with a log of entries of these terms |
//! | `timeout 1` | server 1's clock runs until its election timeout, the others' stand still |
//! | `tick 10 2 3` | ten ticks at servers 2 and 3 |
//! | `wait 10 2 3` | the same, without showing the messages |
//! | `deliver 1->2` | what is on this wire arrives; `deliver 1->2 first` only the first message |
//! | `deliver 1->2 1->3` | what is on these wires arrives at the same time |
//! | `round`, `round 2` | all messages in flight arrive, but not the answers; the same twice |
//! | `deliver all` | all messages arrive, and those sent in answer, until no wire is busy |
//! | `settle` | as `deliver all`, without showing the messages |
//! | `drop 1->2` | what is on this wire is lost; also several wires, or `drop all` |
//! | `copy 1->2`, `repeat 1->2` | sets aside a copy of what is on this wire; puts it there again |
//! | `elect 1` | `timeout 1` and `settle`, showing only the events of server 1 |
//! | `win 1` | server 1 is elected; its first AppendEntries are shown, and the votes are not |
//! | `campaign 1` | `timeout 1` and its pre-vote, which is not shown: server 1 is a candidate |
//! | `without-raft x=1 2 3` | in a lesson, servers 2 and 3 show this write, bypassing the log |
//! | `with-raft` | they show the result of their logs again |
//! | `propose 1 x` | a client's command arrives at server 1; clients of all servers wait for it |
//! | `read 1` | a client's read arrives at server 1 |
//! | `snapshot 1` | server 1 takes a snapshot, and compacts its log |
//! | `transfer 1 2` | server 1 transfers leadership to server 2 |
//! | `slow 2` | from now on server 2's disk works only when told to |
//! | `write 2`, `sync 2` | the slow disk takes the next write; the write is synced |
//! | `write 2 first` | the same, but the write has only one entry |
//! | `crash 1`, `restart 1` | the process dies, its connections close; it comes back |
//! | `partition 1 2 \| 3` | messages between these groups are lost; no connection ends |
//! | `heal` | messages between all servers arrive again |
//! | `state` | all servers, a line each |

use raft_server::raft::RoleName;
use raft_server::raft::types::{Command, ServerId, Term};

use super::cluster::{Cluster, Wire};
use crate::render;

/// Executes one command; returns what happened, a line each.
pub fn execute(cluster: &mut Cluster, line: &str) -> Result<Vec<String>, String> {
    let words: Vec<&str> = line.split_whitespace().collect();
    cluster.end_step();
    match words.as_slice() {
        ["cluster", servers] => *cluster = Cluster::new(number(servers)?),
        ["members", ids @ ..] => cluster.begin_with(servers(ids)?),
        ["add", id, other] => {
            let id = server(id)?;
            let other = server(other)?;
            if let Err(refused) = cluster.raft(id)?.add_server(other) {
                cluster.note(format!("{id}  does not add {other}: {refused}"));
            }
        }
        ["remove", id, other] => {
            let id = server(id)?;
            let other = server(other)?;
            if let Err(refused) = cluster.raft(id)?.remove_server(other) {
                cluster.note(format!("{id}  does not remove {other}: {refused}"));
            }
        }
        ["one-entry-a-message"] => cluster.one_entry_a_message(),
        ["log", id, terms @ .., "term", current] => {
            let terms = terms.iter().map(|term| number(term)).collect::<Result<Vec<u64>, _>>()?;
            cluster.set_past(server(id)?, &terms, Term(number(current)?));
        }
        ["timeout", id] => time_out(cluster, server(id)?)?,
        ["tick", count, ids @ ..] => tick(cluster, number(count)?, &servers(ids)?)?,
        ["wait", count, ids @ ..] => {
            cluster.events_only = true;
            tick(cluster, number(count)?, &servers(ids)?)?;
            cluster.events_only = false;
        }
        ["deliver", "all"] => deliver_all(cluster)?,
        ["settle"] => settle(cluster)?,
        ["elect", id] => {
            cluster.events_only = true;
            time_out(cluster, server(id)?)?;
            settle(cluster)?;
            let own_prefix = format!("n{id}  ");
            let output = cluster.take_output().into_iter();
            output.filter(|line| line.starts_with(&own_prefix)).for_each(|line| cluster.note(line));
        }
        ["win", id] => win(cluster, server(id)?)?,
        ["campaign", id] => campaign(cluster, server(id)?)?,
        ["without-raft", command, ids @ ..] => {
            for id in servers(ids)? {
                let executed = cluster.observer.stores.without_raft.entry(id).or_default();
                executed.push((*command).to_owned());
            }
        }
        ["with-raft"] => cluster.observer.stores.without_raft.clear(),
        ["copy", on] => cluster.copy(wire(on)?),
        ["repeat", on] => cluster.put_copies(wire(on)?)?,
        ["deliver", on, "first"] => cluster.deliver(wire(on)?, 1)?,
        ["deliver", wires @ ..] => {
            wires.iter().try_for_each(|on| cluster.deliver(wire(on)?, usize::MAX))?;
        }
        ["round"] => round(cluster)?,
        ["round", count] => (0..number::<u32>(count)?).try_for_each(|_| round(cluster))?,
        ["drop", "all"] => cluster.busy_wires().iter().try_for_each(|&on| cluster.drop_wire(on))?,
        ["drop", wires @ ..] => wires.iter().try_for_each(|on| cluster.drop_wire(wire(on)?))?,
        ["propose", id, command] => propose(cluster, server(id)?, command)?,
        ["read", id] => cluster.read(server(id)?)?,
        ["snapshot", id] => cluster.raft(server(id)?)?.request_snapshot(),
        ["transfer", id, to] => {
            let to = server(to)?;
            if let Err(refused) = cluster.raft(server(id)?)?.transfer_leadership(Some(to)) {
                cluster.note(format!("n{id}  refuses to transfer leadership to {to}: {refused}"));
            }
        }
        ["slow", id] => cluster.slow_disk(server(id)?),
        ["write", id] => cluster.begin_write(server(id)?, usize::MAX)?,
        ["write", id, "first"] => cluster.begin_write(server(id)?, 0)?,
        ["sync", id] => cluster.end_write(server(id)?)?,
        ["crash", id] => cluster.crash(server(id)?),
        ["restart", id] => {
            cluster.observer.fault(Some(server(id)?), format!("n{id} restarts from its disk."));
            cluster.start(server(id)?);
        }
        ["partition", ..] => {
            let groups = line["partition".len()..].split('|');
            let groups: Result<Vec<_>, _> = groups
                .map(|group| servers(&group.split_whitespace().collect::<Vec<_>>()))
                .collect();
            let groups = groups?;
            cluster.observer.partitioned(&groups);
            cluster.partition(&groups);
        }
        ["heal"] => {
            cluster.observer.fault(None, "The network heals.".to_owned());
            cluster.heal();
        }
        ["state"] => {
            for id in cluster.servers() {
                let state = cluster.raft(id).map(|raft| render::state(raft));
                cluster.note(state.unwrap_or(format!("{id}  down")));
            }
        }
        _ => return Err(format!("no such command: {line}")),
    }
    cluster.work();
    Ok(cluster.take_output())
}

fn time_out(cluster: &mut Cluster, id: ServerId) -> Result<(), String> {
    for _ in 0..1000 {
        cluster.raft(id)?.tick();
        if cluster.raft(id)?.has_events() {
            return Ok(()); // it requests pre-votes
        }
    }
    Err(format!("{id} does not time out"))
}

/// The core always holds a pre-vote. A lesson can leave it out, because it changes no term or vote.
fn campaign(cluster: &mut Cluster, id: ServerId) -> Result<(), String> {
    cluster.observer.is_paused = true;
    cluster.events_only = true;
    time_out(cluster, id)?;
    cluster.work();
    round(cluster)?;
    cluster.take_output();
    cluster.observer.is_paused = false;
    cluster.events_only = false;
    cluster.busy_wires().into_iter().try_for_each(|wire| cluster.deliver(wire, usize::MAX))?;
    match cluster.raft(id)?.status().role {
        RoleName::Candidate => Ok(()),
        _ => Err(format!("{id} does not win its pre-vote")),
    }
}

/// The new leader's first messages stay in flight.
fn win(cluster: &mut Cluster, id: ServerId) -> Result<(), String> {
    campaign(cluster, id)?;
    cluster.work();
    round(cluster)?; // the requests for votes arrive
    cluster.take_output();
    round(cluster)?;
    match cluster.raft(id)?.status().role {
        RoleName::Leader => Ok(()),
        _ => Err(format!("{id} does not win its election")),
    }
}

fn tick(cluster: &mut Cluster, count: u32, ids: &[ServerId]) -> Result<(), String> {
    for _ in 0..count {
        cluster.end_step();
        for &id in ids {
            cluster.raft(id)?.tick();
        }
        cluster.work();
    }
    Ok(())
}

fn round(cluster: &mut Cluster) -> Result<(), String> {
    let wires = cluster.busy_wires();
    if wires.is_empty() {
        return Err("no message is in flight".to_string());
    }
    cluster.end_step();
    // Answers leave only in `work`, so they are not among the messages that arrive.
    wires.into_iter().try_for_each(|wire| cluster.deliver(wire, usize::MAX))?;
    cluster.work();
    Ok(())
}

fn deliver_all(cluster: &mut Cluster) -> Result<(), String> {
    cluster.work();
    for _ in 0..1000 {
        let wires = cluster.busy_wires();
        if wires.is_empty() {
            return Ok(());
        }
        for wire in wires {
            cluster.deliver(wire, usize::MAX)?;
            cluster.work();
        }
    }
    Err("the cluster does not become idle".to_string())
}

fn settle(cluster: &mut Cluster) -> Result<(), String> {
    cluster.events_only = true;
    let delivered = deliver_all(cluster);
    cluster.events_only = false;
    delivered
}

fn propose(cluster: &mut Cluster, id: ServerId, command: &str) -> Result<(), String> {
    let raft = cluster.raft(id)?;
    match raft.propose(Command::from(command.as_bytes())) {
        Ok(entry) => {
            // Without a tick, only followers with waiting clients are notified of each commit.
            let peers: Vec<_> = raft.membership().peers_of(id).collect();
            peers.into_iter().for_each(|peer| raft.await_commit(peer, entry.index));
            cluster.observer.appended(id, command, entry.index);
            cluster.note(format!("{id}  appends {entry} {command}"));
        }
        Err(refused) => cluster.note(format!("{id}  refuses {command}: {refused}")),
    }
    Ok(())
}

fn number<N: std::str::FromStr>(word: &str) -> Result<N, String> {
    word.parse().map_err(|_| format!("{word} is not a number"))
}

fn server(word: &str) -> Result<ServerId, String> {
    Ok(ServerId(number(word)?))
}

fn servers(words: &[&str]) -> Result<Vec<ServerId>, String> {
    words.iter().map(|word| server(word)).collect()
}

fn wire(word: &str) -> Result<Wire, String> {
    let (from, to) = word.split_once("->").ok_or(format!("{word} is not a link like 1->2"))?;
    Ok((server(from)?, server(to)?))
}
