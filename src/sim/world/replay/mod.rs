//! Records a part of a run for a replay. Each event of the queue becomes at most one step.
//!
//! Recording only reads the world, so a run is the same with and without it. The [`Capture`] lives
//! in the thread's [`Progress`](super::Progress), where it outlasts a panic.

mod messages;
mod sentences;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::ops::Range;

use super::World;
use super::progress::update;
use crate::dashboard::{Condition, LinkView, MessageId, Narration, Recorder, ServerState};
use crate::raft::event::Event;

use crate::sim::base::{HostId, Micros};
use crate::sim::nemesis::{Fault, FaultKind, Outage};
use crate::sim::workload::Outcome;

/// The part of a run to record.
#[derive(Clone, Debug, Default)]
pub(in crate::sim) struct Window {
    pub(in crate::sim) steps: Range<u64>,
    /// The reply to the request with this operation id ends the recording early.
    pub(in crate::sim) last_reply: Option<usize>,
}

/// What has been recorded. Its last step has not ended, so that a violation can be added to it.
#[derive(Debug, Default)]
pub(in crate::sim) struct Capture {
    pub(in crate::sim) recorder: Recorder,
    /// The time of the last step.
    pub(in crate::sim) now: Micros,
    /// The faults of the whole run.
    pub(in crate::sim) faults: Vec<String>,
    /// The messages of each packet in flight, by its number.
    packets: BTreeMap<u32, Vec<MessageId>>,
}

/// Changes the capture outside the borrow of `Progress`, which the panic hook needs.
fn capture(change: impl FnOnce(&mut Capture)) {
    let mut capture = Box::default();
    update(|copy| capture = copy.capture.take().unwrap_or_default());
    change(&mut capture);
    update(|copy| copy.capture = Some(capture));
}

impl World {
    /// Call before the first step.
    pub(in crate::sim) fn record(&mut self, window: Option<Window>) {
        self.window = window;
    }

    /// Call when the clock has advanced to the next event.
    pub(super) fn begin_recorded_step(&mut self) {
        let Some(window) = &self.window else { return };
        self.is_recording = window.steps.contains(&self.stats.steps);
        // All servers start at time 0, which makes one step.
        if self.is_recording && self.now > 0 {
            capture(|it| it.recorder.end_step(std::mem::replace(&mut it.now, self.now)));
            capture(|it| it.recorder.number_step(self.stats.steps));
        }
    }

    /// Records what a failed check has kept the last step from recording.
    pub(in crate::sim) fn record_end(&mut self) {
        if !self.is_recording {
            return;
        }
        for host in self.host_ids() {
            let process = self.host_mut(host).process.as_mut();
            let events = process
                .map(|it| [std::mem::take(&mut it.events), it.server.take_events()].concat());
            self.record_events(host, &events.unwrap_or_default());
        }
        self.record_cluster();
    }

    /// Records the servers, the links and the messages in flight.
    pub(super) fn record_cluster(&self) {
        if !self.is_recording {
            return;
        }
        self.host_ids().for_each(|host| self.record_server(host));
        let pairs = self.host_ids().flat_map(|from| self.host_ids().map(move |to| (from, to)));
        let cut = pairs.filter(|&(from, to)| from != to && !self.network.reaches(from, to));
        let links = cut.map(|(from, to)| LinkView::cut(self.id(from).0, self.id(to).0)).collect();
        capture(|it| it.recorder.links(links));
        self.record_packets(None);
    }

    fn record_server(&self, host: HostId) {
        let id = self.id(host).0;
        let notes = self.notes(host);
        let unless_frozen = |it| self.frozen_until(host).map_or(it, |_| Condition::Paused);
        if let Some(process) = &self.host(host).process {
            let raft = process.server.raft();
            let condition = unless_frozen(Condition::Up);
            let state = (ServerState::of(raft), raft.log());
            capture(|it| it.recorder.server(state, condition, notes, &sentences::command));
        } else if self.runs_empty(host) {
            capture(|it| it.recorder.empty(id, unless_frozen(Condition::Starting), notes));
        } else if self.is_empty(host) {
            capture(|it| it.recorder.empty(id, Condition::Crashed, notes));
        } else {
            capture(|it| it.recorder.crashed(id, notes));
        }
    }

    /// Labels for the faults of a host.
    fn notes(&self, host: HostId) -> Vec<String> {
        let machine = self.host(host);
        let disk = &self.host(host).disk;
        let percent = machine.tick_percent;
        let drifts = percent != 100 && percent != self.plan.tick_percent[usize::from(host)];
        let notes = [
            self.is_empty(host).then(|| {
                if self.is_damaged(host) { "damaged disk" } else { "empty disk" }.to_owned()
            }),
            disk.is_full().then(|| "disk full".to_owned()),
            (disk.hangs_until > self.now).then(|| "disk hangs".to_owned()),
            (disk.slower > 1).then(|| format!("disk {}× slower", disk.slower)),
            drifts.then(|| if percent > 100 { "slow clock" } else { "fast clock" }.to_owned()),
        ];
        notes.into_iter().flatten().collect()
    }

    pub(super) fn record_events(&self, host: HostId, events: &[Event]) {
        if self.is_recording
            && let Some(process) = &self.host(host).process
        {
            for event in events {
                let narration = Narration::at(process.server.raft(), event);
                capture(|it| it.recorder.event(narration));
            }
        }
    }

    /// Adds a sentence about `host` to the timeline. Call it once the world has changed.
    pub(super) fn narrate(&self, host: HostId, topic: &'static str, predicate: &str) {
        if self.is_recording {
            let id = self.id(host);
            self.add_line(Some(host), topic, format!("{id} {predicate}."));
        }
    }

    /// Like [`narrate`](Self::narrate), for a change of the whole cluster's faults.
    pub(super) fn narrate_phase(&self, sentence: &str) {
        if self.is_recording {
            self.add_line(None, "fault", sentence.to_owned());
        }
    }

    fn add_line(&self, host: Option<HostId>, topic: &'static str, sentence: String) {
        let narration = Narration::new(host.map(|host| self.id(host).0), topic, sentence);
        capture(|it| it.recorder.event(narration));
        if topic != "client" {
            self.record_cluster(); // the change may have come between two events
        }
    }

    pub(super) fn record_fault(&self, fault: &Fault) {
        if self.window.is_some() && !matches!(fault.kind, FaultKind::Break(a, b) if a == b) {
            let (host, sentence) = self.describe_fault(fault.kind);
            let is_instant = matches!(fault.kind, FaultKind::Break(..) | FaultKind::BadDisk(_));
            self.add_fault(host, (!is_instant).then_some(fault.lasts), sentence);
        }
    }

    pub(super) fn record_wipe(&self, host: HostId, what: &str) {
        if self.window.is_some() {
            self.add_fault(Some(host), None, format!("{} {what}.", self.id(host)));
        }
    }

    fn add_fault(&self, host: Option<HostId>, lasts: Option<Micros>, sentence: String) {
        let seconds = |time: Micros| format!("{:.3} s", time as f64 / 1e6);
        let duration = lasts.map(|it| format!(", for {}", seconds(it))).unwrap_or_default();
        capture(|it| it.faults.push(format!("At {}{duration}: {sentence}", seconds(self.now))));
        if self.is_recording {
            self.add_line(host, "fault", sentence);
        }
    }

    pub(super) fn record_fault_end(&self, kind: FaultKind) {
        if self.is_recording
            && !self.nemesis.stopped
            && let Some((host, sentence)) = self.describe_fault_end(kind)
        {
            self.add_line(host, "fault", sentence);
        }
    }

    pub(super) fn record_outage(&self, outage: Outage) {
        if self.is_recording {
            let sentence = self.describe_outage(outage);
            self.add_line(None, "fault", format!("The majority must recover alone. {sentence}"));
        }
    }

    pub(super) fn record_requests(&self, sender: &str, host: HostId, requests: &str) {
        if self.is_recording {
            let id = self.id(host);
            self.add_line(Some(host), "client", format!("{sender} sends {id}: {requests}"));
        }
    }

    pub(super) fn record_reply(&mut self, host: HostId, op_id: usize, outcome: &Outcome) {
        let Some(window) = self.window.as_mut().filter(|_| self.is_recording) else { return };
        if window.last_reply == Some(op_id) {
            window.steps.end = 0;
        }
        let sentence = sentences::reply(self.id(host), &self.clients.history[op_id], outcome);
        self.add_line(Some(host), "client", sentence);
    }
}
