//! Removal notices. Like a real peer sender, a server looks for one periodically.
//!
//! A notice is held until the next round, so that some arrive after the membership has changed
//! again.

use super::World;
use crate::server::coverage::{self, Branch};
use crate::sim::base::{CheckResult, HostId};
use crate::sim::check::identity::check_removal;

const ROUND_TICKS: u64 = 8;

impl World {
    /// Call after each tick of `host`.
    pub(super) fn send_removal_notices(&mut self, host: HostId) -> CheckResult {
        let is_due = self.host(host).process.as_ref().is_some_and(|it| it.ticks % ROUND_TICKS == 0);
        if !is_due || self.plan.members.is_fixed() {
            return Ok(());
        }
        for peer in self.host_ids().filter(|peer| *peer != host) {
            let from = self.id(host);
            let to = self.id(peer);
            let process = self.process(host);
            let next = process.server.removal_notice(to);
            let held = std::mem::replace(&mut process.held_notices[usize::from(peer)], next);
            let arrives = self.network.connection(host, peer).is_some()
                && self.network.reaches(host, peer)
                && self.frozen_until(peer).is_none();
            let receiver = self.hosts[usize::from(peer)].process.as_mut().filter(|_| arrives);
            let (Some(notice), Some(receiver)) = (held, receiver) else { continue };
            let server = &mut receiver.server;
            let was_removed = server.is_removed();
            server.step_removal_notice(from, notice);
            if server.is_removed() && !was_removed {
                check_removal(server, self.plan.members.initial(), &self.safety)?;
                self.trace(|| format!("{from} tells {to} that it is no member"));
                coverage::reached(Branch::RemovalBelieved);
            } else if !server.is_removed() {
                coverage::reached(Branch::RemovalDoubted);
            }
            self.notice_branches(peer);
        }
        Ok(())
    }
}
