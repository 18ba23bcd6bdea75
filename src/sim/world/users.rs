//! The users' links, and the administrator who changes their rights.

use super::links::{Leaving, Purpose, Role};
use super::{World, describe};
use crate::kv::bytes::Bytes;
use crate::server::gateway::{ClientId, Slot};
use crate::sim::base::{CheckResult, Feature, HostId, id_of};

/// The administrator's connection. Its requests are checked in the log.
const ADMINISTRATOR: ClientId = ClientId(u64::MAX - 1);

/// The most users who are connected to one server.
const CONNECTED_MAX: usize = 2;

impl World {
    /// Call at each tick of `host`, so that servers which are cut off receive requests too.
    pub(super) fn run_users(&mut self, host: HostId) -> CheckResult {
        if self.nemesis.stopped || !self.user_requests.random.chance(self.user_requests.rate) {
            return Ok(());
        }
        let open = self.links.open_at(host, |role| matches!(role, Role::User(_)));
        let random = &mut self.user_requests.random;
        match random.below(10) {
            0..3 => self.change_users(host),
            _ if open.len() < CONNECTED_MAX && (open.is_empty() || random.chance(3_000)) => {
                let claim = self.user_requests.login(self.safety.committed_count() as u64);
                let line = format!("AUTH {} {}", claim.user.escape_ascii(), claim.password);
                let number = self.open_link(host, Role::User(claim));
                self.link(number).send(&line, Purpose::Login);
                self.flush_link(number)?;
            }
            3 => {
                let number = random.pick(&open);
                self.leave_link(number, Leaving::Closes)?;
            }
            _ => {
                let number = random.pick(&open);
                self.send_as_user(host, number)?;
            }
        }
        Ok(())
    }

    fn change_users(&mut self, host: HostId) {
        let process = self.hosts[usize::from(host)].running();
        let request = self.user_requests.next_change(&process.state);
        let text = describe::change(&request);
        self.trace(|| format!("a user sends to {}: {text}", id_of(host)));
        self.record_requests("A user", host, &text);
        let slot = Slot(self.stats.steps);
        self.server(host).end_pipeline(ADMINISTRATOR);
        self.server(host).submit_requests([(ADMINISTRATOR, slot, request)]);
    }

    fn send_as_user(&mut self, host: HostId, number: u32) -> CheckResult {
        let applied = self.process(host).state.applied_index();
        let link = self.links.all.get_mut(&number).expect("the link exists");
        let Role::User(claim) = &mut link.role else { unreachable!("the link is a user's") };
        // After a failed AUTH, the request would be one of `default`.
        if link.awaited.iter().any(|it| matches!(it.purpose, Purpose::Login)) {
            return Ok(());
        }
        claim.allowed_at = applied;
        let (line, key) = self.user_requests.next_line(claim);
        let since = self.safety.committed_count() as u64;
        link.send(&line, key.map_or(Purpose::UserWrite, |key| Purpose::UserRead(key, since)));
        self.trace(|| format!("a user sends to {}: {line}", id_of(host)));
        self.record_requests("A user", host, &line);
        self.flush_link(number)
    }

    pub(super) fn finish_user_read(&mut self, number: u32, key: Bytes, since: u64) {
        let Role::User(claim) = &self.links.all[&number].role else { return };
        self.users.reads.push((claim.clone(), key, since..=self.safety.committed_count() as u64));
    }

    pub(super) fn finish_user_write(&mut self, is_success: bool) {
        self.user_writes[usize::from(is_success)] = true;
        if self.user_writes == [true; 2] {
            self.coverage.exercise(Feature::Users);
        }
    }
}
