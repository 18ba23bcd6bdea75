//! Checks log time and the time of day against the world's true time.
//!
//! The reference model takes the timestamps in the log on trust, so it cannot notice that they run
//! ahead, which expires locks early, or fall behind, which gives keys their time back. This checker
//! notes the true time at which each entry was appended. Its only allowance is for the fastest and
//! the slowest monotonic clock of the run; a wrong wall clock excuses nothing while the cluster
//! keeps running.

use std::collections::BTreeMap;

use super::ClusterView;
use crate::config::limits::TIME_OF_DAY_TOLERANCE_MS;
use crate::kv::cluster::Control;
use crate::kv::request::encoding;
use crate::raft::Raft;
use crate::raft::types::{Entry, EntryId, Payload, Term};
use crate::server::{CLOCK_OFFSET_EXCESS_MS_MAX, may_set_deadline};
use crate::sim::base::{CheckResult, HOSTS_MAX, HostId, Micros, ensure, host_of, id_of};
use crate::sim::nemesis::{FaultKind, LeaderFault};
use crate::sim::plan::Plan;

/// What rounding to milliseconds can add or lose on one server.
const ROUNDING_MS: i64 = 2;

const TOLERANCE_MS: i64 = TIME_OF_DAY_TOLERANCE_MS.cast_signed() + ROUNDING_MS;

#[derive(Debug, Default)]
pub(crate) struct TrueTimeChecker {
    /// The tick intervals of the fastest and the slowest clock, in percent.
    tick_percents: (u64, u64),
    records: [Option<Record>; HOSTS_MAX],
    /// The same as of each server's last start.
    recovered: [Option<Record>; HOSTS_MAX],
    /// An unordered network separates a vote or a read index from the log time that accompanies it,
    /// which no real frame does. Time may then be late, though still never early.
    keeps_frames_whole: bool,
    appended: BTreeMap<EntryId, Appended>,
    /// The last entry of the highest term.
    newest: Option<(Term, Appended)>,
    /// When each server last started, and the last entry that it recovered.
    starts: [Option<(Micros, EntryId)>; HOSTS_MAX],
    /// When each term began.
    terms: BTreeMap<Term, Micros>,
    /// After each step: the newest leader's term, and the least that its log time can be.
    floors: Vec<Option<(Term, i64)>>,
}

/// A server's last opportunity to record its clock offset.
#[derive(Clone, Copy, Debug)]
struct Record {
    at: Micros,
    /// Its last entry, and the time of the first such opportunity with that entry.
    last: (EntryId, Micros),
    is_durable: bool,
    /// The error of its wall clock.
    error_ms: i64,
    has_stepped_forward: bool,
    has_stepped_back: bool,
}

#[derive(Clone, Copy, Debug)]
struct Appended {
    at: Micros,
    timestamp_ms: i64,
    /// When the first entry with this timestamp was appended. A follower counts from that entry.
    first_at: Micros,
    /// How far later timestamps may be ahead of the fastest clock, if no key that was written up to
    /// this entry is to expire early.
    ahead_ms_max: i64,
    /// The same for only the writes that may set a deadline. A new leader must respect no others.
    deadlines_ahead_ms_max: i64,
    /// The last offset of the time of day up to this entry.
    offset_ms: Option<i64>,
}

impl TrueTimeChecker {
    pub(crate) fn new(plan: &Plan) -> TrueTimeChecker {
        let of_faults = plan.faults.iter().filter_map(|fault| match fault.kind {
            FaultKind::Clock(_, percent) | FaultKind::Leader(_, LeaderFault::Clock(percent)) => {
                Some(percent.into())
            }
            _ => None,
        });
        let all = plan.tick_percent[..plan.servers].iter().copied().chain(of_faults);
        let tick_percents = all.fold((100, 100), |(low, high), it| (it.min(low), it.max(high)));
        let keeps_frames_whole = plan.network.ordered;
        TrueTimeChecker { tick_percents, keeps_frames_whole, ..TrueTimeChecker::default() }
    }

    /// Call whenever `host` has been asked for its clock offset.
    pub(crate) fn on_record(&mut self, host: HostId, now: Micros, error_ms: i64, raft: &Raft) {
        let id = raft.log().last();
        if self.restarted_at(host, id).is_some() {
            return;
        }
        self.on_wall_clock(host, error_ms); // the clock may have jumped since the last call
        // A step that misled this start misleads the next one too, until a new entry is durable.
        let durable = raft.durable().index();
        let is_disk_unchanged =
            self.starts[usize::from(host)].is_some_and(|(_, last)| durable <= last.index);
        let was_misled = self.recovered[usize::from(host)].is_some_and(|it| it.has_stepped_forward);
        let record = &mut self.records[usize::from(host)];
        *record = Some(Record {
            at: now,
            last: record.map(|it| it.last).filter(|(it, _)| *it == id).unwrap_or((id, now)),
            is_durable: raft.durable().index() == id.index,
            error_ms,
            has_stepped_forward: was_misled && is_disk_unchanged,
            has_stepped_back: false,
        });
    }

    /// Call after every step of `host`, with its wall clock minus the true time.
    pub(crate) fn on_wall_clock(&mut self, host: HostId, error_ms: i64) {
        let host = usize::from(host);
        for record in self.records[host].iter_mut().chain(&mut self.recovered[host]) {
            record.has_stepped_forward |= error_ms > record.error_ms;
            record.has_stepped_back |= error_ms < record.error_ms;
        }
    }

    /// The shortest and the longest tick interval that this checker allows for.
    pub(crate) fn tick_percents(&self) -> (u64, u64) {
        self.tick_percents
    }

    pub(super) fn appended_at(&self, id: EntryId) -> Micros {
        self.appended[&id].at
    }

    pub(crate) fn on_wipe(&mut self, host: HostId) {
        let host = usize::from(host);
        self.records[host] = None;
        self.recovered[host] = None;
        self.starts[host] = None;
    }

    pub(crate) fn on_start(&mut self, host: HostId, now: Micros, raft: &Raft) {
        self.starts[usize::from(host)] = Some((now, raft.log().last()));
        self.recovered[usize::from(host)] = self.records[usize::from(host)];
    }

    /// Call after every step of `host`, with the last reading of its wall clock.
    pub(crate) fn after_step(
        &mut self,
        (now, step): (Micros, u64),
        (host, unix_ms): (HostId, u64),
        view: &ClusterView,
    ) -> CheckResult {
        let Some(server) = view.server(host) else { return Ok(()) };
        let log = server.raft().log();
        let term = server.raft().current_term();
        self.terms.entry(term).or_insert(now);
        let mut previous = log.last();
        while previous != log.base() && !self.appended.contains_key(&previous) {
            previous = log.id_at(previous.index.previous());
        }
        if previous != log.last() {
            for entry in log.slice(previous.index.next(), usize::MAX) {
                self.on_append(now, (host, unix_ms), previous, &entry, view)?;
                previous = entry.id;
            }
        }
        let floor = self.newest.map(|(term, newest)| {
            (term, newest.timestamp_ms + ms_at(now - newest.at, self.tick_percents.1) - ROUNDING_MS)
        });
        self.floors.resize(usize::try_from(step + 1).expect("the run is in memory"), floor);
        Ok(())
    }

    /// The least that log time can have been at step `call`, if no leader was elected until `ret`.
    pub(crate) fn log_time_floor_ms(&self, call: u64, ret: u64) -> Option<i64> {
        let at = |step| *self.floors.get(usize::try_from(step).ok()?)?;
        let (term, floor_ms) = at(call)?;
        let (later_term, _) = at(ret)?;
        (term == later_term && self.keeps_frames_whole).then_some(floor_ms)
    }

    fn on_append(
        &mut self,
        now: Micros,
        (host, unix_ms): (HostId, u64),
        previous_id: EntryId,
        entry: &Entry,
        view: &ClusterView,
    ) -> CheckResult {
        let id = entry.id;
        let timestamp_ms = entry.timestamp.0.cast_signed();
        let previous = self.appended.get(&previous_id).copied();
        let mut ahead_ms_max = previous.map_or(i64::MAX, |it| it.ahead_ms_max);
        let mut deadlines_ahead_ms_max = previous.map_or(i64::MAX, |it| it.deadlines_ahead_ms_max);
        if let Some(previous) = previous.filter(|_| id.term > previous_id.term) {
            self.check_downtime_counts((previous_id, previous), entry, view)?;
            ahead_ms_max = match self.may_trust_wrong_clocks(host, previous_id, view) {
                true => i64::MAX,
                false => deadlines_ahead_ms_max.saturating_add(ROUNDING_MS),
            };
            deadlines_ahead_ms_max = ahead_ms_max;
        }
        let ahead_ms = timestamp_ms - ms_at(now, self.tick_percents.0);
        ensure(ahead_ms <= ahead_ms_max, "No key expires early", || {
            format!("{} stamped {id} {} ms too far ahead", id_of(host), ahead_ms - ahead_ms_max)
        })?;

        let mut offset_ms = previous.and_then(|it| it.offset_ms);
        let mut is_write = false;
        if let Payload::Command(command) = &entry.payload {
            match encoding::decode_control(&command.0) {
                Some(Control::SetTimeOffset(ms)) => offset_ms = Some(ms),
                control => is_write = control.is_none(),
            }
        }
        let first_at =
            previous.filter(|it| it.timestamp_ms == timestamp_ms).map_or(now, |it| it.first_at);
        let ahead_ms = timestamp_ms - ms_at(first_at, self.tick_percents.0);
        if may_set_deadline(&entry.payload) {
            deadlines_ahead_ms_max = deadlines_ahead_ms_max.min(ahead_ms + ROUNDING_MS);
        }
        if is_write {
            ahead_ms_max = ahead_ms_max.min(ahead_ms + ROUNDING_MS);
            let has_space =
                view.server(host).is_some_and(|it| it.server.gateway().all_have_space());
            let error_ms = offset_ms.map_or(0, |ms| timestamp_ms + ms - unix_ms.cast_signed());
            let is_right = error_ms.abs() <= TOLERANCE_MS || !has_space;
            ensure(is_right, "A write sees the leader's time of day", || {
                format!("at {id} it is {error_ms:+} ms from the wall clock of {}", id_of(host))
            })?;
        }
        let appended = Appended {
            at: now,
            timestamp_ms,
            first_at,
            ahead_ms_max,
            deadlines_ahead_ms_max,
            offset_ms,
        };
        self.appended.insert(id, appended);
        if self.newest.is_none_or(|(term, _)| term <= id.term) {
            self.newest = Some((id.term, appended));
        }
        Ok(())
    }

    /// Whether `leader` may have been elected without any server that has measured the age of its
    /// last entry, on a monotonic clock or on a wall clock that has not stepped forward.
    fn may_trust_wrong_clocks(&self, leader: HostId, last: EntryId, view: &ClusterView) -> bool {
        let is_misled = |host| {
            self.restarted_at(host, last).is_some()
                && self.recovered[usize::from(host)].is_some_and(|it| it.has_stepped_forward)
        };
        let has_measured = |host| {
            view.server(host).is_some_and(|it| it.raft().log().last() == last) && !is_misled(host)
        };
        let is_majority = view.server(leader).is_some_and(|leader_server| {
            leader_server
                .raft()
                .log()
                .membership_at(last.index)
                .has_majority(|id| !has_measured(host_of(id)))
        });
        is_misled(leader) && is_majority
    }

    /// If all servers have restarted after the same entry, and no wall clock has stepped back, the
    /// next leader's first entry accounts for all the time from that entry's arrival until the
    /// election began. The time that a vote takes to arrive may be lost.
    fn check_downtime_counts(
        &self,
        (last_id, last): (EntryId, Appended),
        entry: &Entry,
        view: &ClusterView,
    ) -> CheckResult {
        let elected_from = self.terms[&entry.id.term];
        let has_restarted = |host| {
            let is_unchanged = |raft: &Raft| raft.is_leader() || raft.log().last() == last_id;
            view.server(host).is_some_and(|it| is_unchanged(it.raft()))
                && self.restarted_at(host, last_id).is_some_and(|at| at < elected_from)
        };
        let all_restarted = (0..view.plan.servers as HostId).all(has_restarted);
        let measured_ms = |host: HostId| {
            let record = self.recovered[usize::from(host)]?;
            let (id, stored_at) = record.last;
            let is_usable = id == last_id && record.is_durable && !record.has_stepped_back;
            let running_ms = ms_at(record.at - stored_at, self.tick_percents.1);
            is_usable.then(|| running_ms + ms_at(elected_from.saturating_sub(record.at), 100))
        };
        // Without a time of day, the cluster is at version 1.
        let applies = all_restarted && self.keeps_frames_whole && last.offset_ms.is_some();
        // `None` is the minimum.
        let passed_ms = (0..view.plan.servers as HostId).map(measured_ms).min().flatten();
        let Some(passed_ms) = passed_ms.filter(|_| applies) else {
            return Ok(());
        };
        let lost_ms = last.timestamp_ms + passed_ms - entry.timestamp.0.cast_signed();
        let is_kept = lost_ms <= CLOCK_OFFSET_EXCESS_MS_MAX + 2 * TOLERANCE_MS;
        ensure(is_kept, "A restart gives no key its time back", || {
            format!("log time lost {lost_ms} ms between {last_id} and {}", entry.id)
        })
    }

    /// When `host` last started, if its log then ended with `last`.
    fn restarted_at(&self, host: HostId, last: EntryId) -> Option<Micros> {
        self.starts[usize::from(host)].filter(|(_, id)| *id == last).map(|(at, _)| at)
    }
}

/// A true duration as measured by a clock with this tick interval.
fn ms_at(duration: Micros, tick_percent: u64) -> i64 {
    (duration * 100 / tick_percent / 1000).cast_signed()
}
