//! Shows the world to the checkers: after each step, and at the end of the run.

use super::{World, progress};
use crate::raft::event::Event;
use crate::sim::base::{CheckResult, Feature, HostId, host_of, id_of};
use crate::sim::check::budget::check_budgets;
use crate::sim::check::{
    ClusterView, HistoryChecker, Rules, ServerView, bounds, check_no_divergence,
};

impl World {
    /// Checks the clients' history against the committed log. Call at the end of a run.
    pub fn check_history(&mut self) -> CheckResult {
        self.stats.simulated = self.now;
        self.stats.committed = self.safety.committed_count() as u64;
        self.stats.operations = self.clients.history.len() as u64;
        self.stats.done = self.clients.counts.done;
        self.stats.refused = self.clients.counts.refused;
        self.users.check(&self.safety)?;
        check_budgets(self.plan.seed, self.plan.members.initial(), self.safety.committed())?;
        let checker = HistoryChecker::new(&self.safety, &self.clients.history, &self.origins);
        let running = (0..).zip(&self.hosts);
        let states = running.filter_map(|(id, host)| Some((id, &host.process.as_ref()?.state)));
        let states: Vec<_> = states.collect();
        let redeliver_pops = self.redeliver_pops();
        let mut check = || {
            checker.check_finality(redeliver_pops)?;
            checker.check_outcomes()?;
            checker.check_refused_pipelines()?;
            let is_decided = checker.check_linearizable()?;
            self.stats.undecided += u64::from(!is_decided);
            checker.check_replay(
                &self.true_time,
                &self.users,
                &self.outcomes,
                &self.waits,
                &states,
            )?;
            checker.check_sent_writes(&self.sent_writes)
        };
        let result = check();
        if let (Err(violation), Some(_)) = (&result, &self.window) {
            let offender = checker.offender(violation);
            progress::update(|copy| copy.offender = offender);
        }
        result.and(self.latent.take().map_or(Ok(()), Err)).and(self.rules.verdict())
    }

    /// Panics if the server is down.
    pub(super) fn rules(&mut self, host: HostId) -> Rules<'_> {
        let process = self.hosts[usize::from(host)].running();
        process.checker.rules(&mut self.rules, &process.server, &self.safety)
    }

    /// Lets the run continue after a violation, so that the history can show its consequences.
    pub(super) fn report_at_end(&mut self, result: CheckResult) {
        if let Err(mut violation) = result {
            violation.detail = format!("at step {}, {}", self.stats.steps, violation.detail);
            self.latent.get_or_insert(violation);
        }
    }

    pub(super) fn view(&self) -> ClusterView<'_> {
        let servers = std::array::from_fn(|host| {
            let process = self.hosts.get(host)?.process.as_ref()?;
            Some(ServerView { server: &process.server, state: &process.state })
        });
        ClusterView {
            plan: &self.plan,
            servers,
            directories: std::array::from_fn(|host| {
                self.hosts.get(host).map_or(0, |it| it.directory)
            }),
            clients: &self.clients,
            outage: self.nemesis.outage,
        }
    }

    /// Ends a step of `host`: its workers run, and then the checkers.
    pub(super) fn finish_step(&mut self, host: HostId) -> CheckResult {
        self.stats.steps += 1;
        self.copy_stats();
        self.check_version_rise(host)?;
        self.run_workers(host)?;
        self.check_server(host)?;
        self.check_version_in_log(host)
    }

    pub(super) fn check_server(&mut self, host: HostId) -> CheckResult {
        let Some(process) = &mut self.host_mut(host).process else { return Ok(()) };
        process.checker.timestamps.check(process.server.raft(), process.clock / 1000)?;
        let mut events = std::mem::take(&mut process.events);
        events.extend(process.server.take_events());
        if !events.is_empty() {
            self.record_events(host, &events);
            for event in events {
                self.observe(host, &event)?;
            }
        }
        self.notice_log(host);
        self.notice_branches(host);
        self.check_read_lease_wait(host);
        self.check_true_time(host)?;
        let machine = &self.hosts[usize::from(host)];
        let Some(process) = &machine.process else { return Ok(()) };
        let raft = process.server.raft();
        check_no_divergence(&process.server)?;
        self.safety.after_step(host, machine.incarnation, raft)?;
        if self.safety.has_committed(host, raft) {
            let is_on_disk = |server, id| {
                let lost = self.bootstrap.as_ref().and_then(|run| run.checker.lost_disk(server));
                lost.unwrap_or(self.hosts[usize::from(host_of(server))].disk.durable()).contains(id)
            };
            self.safety.after_commit((host, self.stats.steps), raft, is_on_disk)?;
            if let Some(run) = &mut self.locks {
                run.checker.after_commit(self.now, &self.safety, &self.true_time)?;
            }
        }
        self.memberships.after_step(host, machine.incarnation, raft)?;
        self.stats.mix(raft.commit_index().0 ^ raft.current_term().0 << 32);
        bounds::check_uncommitted(raft, self.plan.raft.backlog_bytes_max)?;
        bounds::check_pending(&process.server, self.plan.gateway.pending_bytes_max)?;
        let now_ms = process.clock / 1000;
        self.rules(host).after_step(now_ms);
        Ok(())
    }

    fn check_true_time(&mut self, host: HostId) -> CheckResult {
        let mut checker = std::mem::take(&mut self.true_time); // the view borrows the whole world
        let unix_ms = self.host(host).wall_clock.last_reading_ms();
        checker.on_wall_clock(host, self.host(host).wall_clock.error_ms());
        let result =
            checker.after_step((self.now, self.stats.steps), (host, unix_ms), &self.view());
        self.true_time = checker;
        result
    }

    /// Counts, checks and traces an event of the Raft core.
    fn observe(&mut self, host: HostId, event: &Event) -> CheckResult {
        let process = self.hosts[usize::from(host)].running();
        let raft = process.server.raft();
        match event {
            Event::BecameCandidate { .. } => self.stats.elections += 1,
            Event::BecameLeader { .. } => self.stats.leaders += 1,
            Event::Truncated { .. } => self.stats.truncations += 1,
            Event::MembershipChanged { .. } => {
                self.stats.memberships += 1;
                self.coverage.exercise(Feature::Membership);
            }
            _ => {}
        }
        process.checker.on_event(event, raft)?;
        if matches!(event, Event::MembershipChanged { .. }) && raft.is_leader() {
            self.aim_wipe_at_change(host);
        }
        self.check_read_leases(host, event);
        self.rules(host).on_event(event);
        self.notice_event(host, event);
        self.trace(|| format!("        {} {event}", id_of(host)));
        Ok(())
    }
}
