//! Faults, entries and replies in the words of a replay. A host is called by its current id.

use crate::kv::reply::Reply;
use crate::kv::request::encoding;
use crate::raft::types::ServerId;

use crate::sim::base::{HostId, HostSet, hosts_in};
use crate::sim::nemesis::{CrashKind, FaultKind, Outage};
use crate::sim::workload::{HistoryEntry, Outcome};
use crate::sim::world::World;

/// A sentence, and the host that it is about if there is just one.
type Line = (Option<HostId>, String);

impl World {
    pub(super) fn describe_fault(&self, kind: FaultKind) -> Line {
        let disk = |host, what: &str| (Some(host), format!("{}'s disk {what}.", self.id(host)));
        match kind {
            FaultKind::Crash(hosts, crash) => {
                let only = hosts_in(hosts).next().filter(|_| hosts.count_ones() == 1);
                let predicate = match (crash, only) {
                    (CrashKind::Killed, Some(_)) => "is killed",
                    (CrashKind::Killed, None) => "are killed",
                    (CrashKind::PowerLost, Some(_)) => "loses power",
                    (CrashKind::PowerLost, None) => "lose power",
                };
                (only, format!("{} {predicate}.", self.names(hosts)))
            }
            FaultKind::Partition(blocked) => (None, self.describe_partition(&blocked)),
            FaultKind::Break(a, b) => {
                (None, format!("The connections between {} and {} break.", self.id(a), self.id(b)))
            }
            FaultKind::Freeze(host) => (Some(host), format!("{} is paused.", self.id(host))),
            FaultKind::Clock(host, percent) => {
                let speed = 100 * 100 / percent.max(1);
                (Some(host), format!("{}'s clock runs at {speed}% of its speed.", self.id(host)))
            }
            FaultKind::SlowDisk(host, times) => disk(host, &format!("is {times} times slower")),
            FaultKind::HungDisk(host) => disk(host, "hangs"),
            FaultKind::BadDisk(host) => disk(host, "will fail once"),
            FaultKind::FullDisk(host) => disk(host, "is full"),
            FaultKind::Leader(..) => (None, kind.to_string()),
        }
    }

    /// `None` if the end has no effect, or a sentence of its own, as a restart does.
    pub(super) fn describe_fault_end(&self, kind: FaultKind) -> Option<Line> {
        let (host, predicate) = match kind {
            FaultKind::Partition(_) => return Some((None, "A partition heals.".to_owned())),
            FaultKind::Freeze(host) if self.is_up(host) && self.frozen_until(host).is_none() => {
                (host, " resumes")
            }
            FaultKind::HungDisk(host) if self.host(host).disk.hangs_until <= self.now => {
                (host, "'s disk responds again")
            }
            FaultKind::Clock(host, _) => (host, "'s clock runs normally again"),
            FaultKind::SlowDisk(host, _) => (host, "'s disk is fast again"),
            FaultKind::FullDisk(host) => (host, "'s disk has free space again"),
            _ => return None,
        };
        Some((Some(host), format!("{}{predicate}.", self.id(host))))
    }

    pub(super) fn describe_outage(&self, outage: Outage) -> String {
        match outage {
            Outage::Down(hosts, crash) => self.describe_fault(FaultKind::Crash(hosts, crash)).1,
            Outage::CutOff(blocked) => self.describe_partition(&blocked),
            Outage::Frozen(hosts) => format!("A pause stops {}.", self.names(hosts)),
        }
    }

    /// Senders that are cut off from the same hosts share a clause.
    fn describe_partition(&self, blocked: &[HostSet]) -> String {
        let mut groups: Vec<(HostSet, HostSet)> = Vec::new();
        for (host, &to) in blocked.iter().enumerate().filter(|(_, to)| **to != 0) {
            match groups.iter_mut().find(|group| group.1 == to) {
                Some(group) => group.0 |= 1 << host,
                None => groups.push((1 << host, to)),
            }
        }
        let clause = |&(from, to): &_| format!("from {} to {}", self.names(from), self.names(to));
        match groups[..] {
            [] => "A partition cuts no link.".to_owned(),
            [(a, b), other] if other == (b, a) => {
                format!("A partition separates {} from {}.", self.names(a), self.names(b))
            }
            _ => {
                let clauses: Vec<String> = groups.iter().map(clause).collect();
                format!("A partition drops messages {}.", clauses.join("; "))
            }
        }
    }

    fn names(&self, hosts: HostSet) -> String {
        hosts_in(hosts).map(|host| self.id(host).to_string()).collect::<Vec<_>>().join(", ")
    }
}

/// The command of a log entry.
pub(super) fn command(bytes: &[u8]) -> String {
    match encoding::decode_control(bytes) {
        Some(control) => format!("({control})"),
        None => encoding::describe(bytes).unwrap_or_else(|error| error.to_string()),
    }
}

pub(super) fn reply(server: ServerId, entry: &HistoryEntry, answer: &Outcome) -> String {
    let result = match answer {
        Outcome::Done(result) => outcome(result),
        Outcome::Refused => "refused, try again".to_owned(),
        Outcome::Rejected => "refused".to_owned(),
        Outcome::Unknown => "outcome unknown".to_owned(),
    };
    format!("{server} answers client {}: {} → {result}", entry.client, entry.asked)
}

fn outcome(result: &Reply) -> String {
    const SHOWN_BYTES_MAX: usize = 40;
    const SHOWN_ITEMS_MAX: usize = 12;
    let list = |items: &[Reply]| {
        let mut shown: Vec<String> = items.iter().take(SHOWN_ITEMS_MAX).map(outcome).collect();
        let hidden = items.len() - shown.len();
        shown.extend((hidden > 0).then(|| format!("…(+{hidden})")));
        format!("[{}]", shown.join(", "))
    };
    match result {
        Reply::Ok => "OK".to_owned(),
        Reply::Watched { seen_at, .. } => format!("OK, at index {seen_at}"),
        Reply::Nothing => "nil".to_owned(),
        Reply::Integer(number) => number.to_string(),
        Reply::Value(value) if value.len() > SHOWN_BYTES_MAX => {
            format!("\"{}\"…({} bytes)", value[..SHOWN_BYTES_MAX].escape_ascii(), value.len())
        }
        Reply::Value(value) => format!("\"{}\"", value.escape_ascii()),
        Reply::Text(text) => (*text).to_owned(),
        Reply::List(_)
        | Reply::Set(_)
        | Reply::Map(_)
        | Reply::Pairs(_)
        | Reply::Scored(_)
        | Reply::Keyed(_) => list(result.children()),
        Reply::Double(text) => text.escape_ascii().to_string(),
        Reply::Error(error) => error.resp_message().as_bytes().escape_ascii().to_string(),
        other => format!("{other:?}"),
    }
}
