//! Applies the fault injector's decisions to hosts, disks and the network.

use std::cmp::Reverse;

use super::queue::Event;
use super::{World, progress};
use crate::raft::types::ServerId;
use crate::sim::base::{CheckResult, HostId};
use crate::sim::nemesis::{AdminRequest, Fault, FaultKind, Trigger};

impl World {
    /// A respite skips planned faults, but not the later parts of a strike or an interruption.
    pub(super) fn may_start(&self, number: u16) -> bool {
        let is_planned = usize::from(number) < self.planned_faults;
        !(self.nemesis.stopped || is_planned && self.nemesis.respite.is_granted())
    }

    /// The start time of a fault has come: injects it, or arms it if it has a trigger.
    pub(super) fn start_fault(&mut self, number: u16) {
        match self.plan.faults[usize::from(number)].kind {
            FaultKind::Leader(Trigger::Now, fault) => {
                let kind = fault.at(self.newest_leader(), self.plan.servers);
                self.plan.faults[usize::from(number)].kind = kind;
                self.inject(number);
            }
            FaultKind::Leader(trigger, _) => self.nemesis.arm(trigger, number),
            _ => self.inject(number),
        }
    }

    /// Adds a fault that was drawn during the run.
    pub(super) fn add_to_schedule(&mut self, fault: Fault) {
        let number = self.plan.faults.len() as u16;
        self.plan.faults.push(fault);
        if fault.at == self.now {
            self.start_fault(number);
        } else {
            self.queue.push(fault.at, Event::Fault(number));
        }
    }

    /// `leader` has reached `trigger` in the step that just ended.
    pub(super) fn on_trigger(&mut self, leader: HostId, trigger: Trigger) {
        if trigger == Trigger::Elected {
            let deliver = |packet| self.queue.push(self.now + 1, Event::Deliver(packet));
            self.network.release_duplicates(leader, deliver);
        }
        if let Some(number) = self.nemesis.fire(trigger) {
            let fault = &mut self.plan.faults[usize::from(number)];
            if let FaultKind::Leader(_, effect) = fault.kind {
                fault.kind = effect.at(leader, self.plan.servers);
                fault.at = self.now;
            }
            self.inject(number);
        }
    }

    fn inject(&mut self, number: u16) {
        let fault = self.plan.faults[usize::from(number)];
        self.trace(|| format!("FAULT: {}", fault.kind));
        self.stats.faults += 1;
        progress::update(|copy| copy.faults.push(fault));
        let until = self.now + fault.lasts;
        self.queue.push(until, Event::FaultEnds(number));
        match fault.kind {
            FaultKind::Crash(hosts, kind) => {
                for host in self.host_ids().filter(|host| hosts & (1 << host) != 0) {
                    self.host_mut(host).crash_faults += 1;
                    self.crash(host, kind);
                }
            }
            FaultKind::Partition(blocked) => self.network.partition(number, blocked),
            FaultKind::Break(a, b) => {
                self.break_connection(a, b);
                self.break_connection(b, a);
            }
            FaultKind::Freeze(host) => {
                let host = self.host_mut(host);
                host.frozen_until = host.frozen_until.max(until);
            }
            FaultKind::Clock(host, percent) => self.host_mut(host).tick_percent = percent.into(),
            FaultKind::SlowDisk(host, times) => self.host_mut(host).disk.slower = times.into(),
            FaultKind::HungDisk(host) => {
                let disk = &mut self.host_mut(host).disk;
                disk.hangs_until = disk.hangs_until.max(until);
            }
            FaultKind::BadDisk(host) => self.host_mut(host).disk.fails_next = true,
            FaultKind::FullDisk(host) => self.host_mut(host).disk.set_full(true),
            FaultKind::Leader(..) => unreachable!("a leader fault is resolved before injection"),
        }
        self.record_fault(&fault);
    }

    pub(super) fn end_fault(&mut self, number: u16) -> CheckResult {
        let fault = self.plan.faults[usize::from(number)];
        self.trace(|| format!("END: {}", fault.kind));
        self.record_fault_end(fault.kind);
        match fault.kind {
            FaultKind::Crash(hosts, _) => {
                for host in self.host_ids().filter(|host| hosts & (1 << host) != 0) {
                    let faults = &mut self.host_mut(host).crash_faults;
                    *faults = faults.saturating_sub(1);
                    self.start(host)?;
                }
            }
            FaultKind::Partition(_) => self.network.heal(number),
            FaultKind::Clock(host, _) => {
                self.host_mut(host).tick_percent = self.plan.tick_percent[usize::from(host)];
            }
            FaultKind::SlowDisk(host, _) => self.host_mut(host).disk.slower = 1,
            FaultKind::FullDisk(host) => {
                self.host_mut(host).disk.set_full(false);
                self.start(host)?;
            }
            FaultKind::Break(..)
            | FaultKind::Freeze(_)
            | FaultKind::HungDisk(_)
            | FaultKind::BadDisk(_)
            | FaultKind::Leader(..) => {}
        }
        Ok(())
    }

    /// Clears the faults of every host and starts the servers that are down. Freezes and hung
    /// disks are left to expire.
    pub(super) fn heal_hosts(&mut self) -> CheckResult {
        for id in self.host_ids() {
            let host = self.host_mut(id);
            host.tick_percent = 100;
            host.disk.slower = 1;
            host.disk.fails_next = false;
            host.disk.set_full(false);
            host.crash_faults = 0;
            self.start(id)?;
        }
        Ok(())
    }

    /// Gives the operator a chance to send admin commands to a server that has just ticked.
    pub(super) fn run_operator(&mut self, host: HostId) {
        let members = &self.plan.members;
        let servers = self.plan.servers;
        let server = &mut self.hosts[usize::from(host)].running().server;
        let changes_members = members.may_change() && server.raft().is_leader();
        if self.nemesis.stopped {
            if changes_members {
                members.add_missing(server, servers);
            }
            return;
        }
        if changes_members {
            members.change_at_random(server, servers, &mut self.random);
        }
        self.interrupt_after_tick(host);
        let Some(request) = AdminRequest::draw(&mut self.random, self.plan.operator, servers)
        else {
            return;
        };
        if request.step_down && self.step_down(host) {
            return;
        }
        if self.server(host).raft().is_leader() {
            self.transfer(host, request.transfer_to);
        } else {
            self.server(host).request_snapshot();
        }
    }

    /// Asks `host` to step down. Returns whether it has.
    pub(super) fn step_down(&mut self, host: HostId) -> bool {
        let process = self.process(host);
        let is_accepted = process.server.request_step_down().is_ok();
        if is_accepted {
            process.checker.step_down.on_admin_request();
        }
        is_accepted
    }

    pub(super) fn transfer(&mut self, host: HostId, to: Option<ServerId>) {
        let has_started = self.server(host).transfer_leadership(to).is_ok();
        self.stats.handovers += u64::from(has_started);
    }

    /// The leader with the highest term, or the first host if there is no leader.
    pub(super) fn newest_leader(&self) -> HostId {
        let view = self.view();
        let leaders = view.running().filter(|(_, server)| server.raft().is_leader());
        let newest = leaders.max_by_key(|(host, it)| (it.raft().current_term(), Reverse(*host)));
        newest.map_or(0, |(host, _)| host)
    }
}
