//! The steps that a real server's ticker, peer receivers and applier would perform.

use super::moments::notice_incoming;
use super::queue::Event;
use super::{World, describe};
use crate::kv::request::encoding;
use crate::raft::types::{Entry, Payload};
use crate::server::ApplyLimits;
use crate::server::apply::{Task, run_tasks};
use crate::server::coverage::{self, Branch};
use crate::server::executed::Finished;
use crate::sim::base::{CheckResult, HostId, TICK, id_of};
use crate::sim::check::budget::check_store_limit;
use crate::sim::check::{
    check_forwarded, check_no_divergence, check_read, check_well_formed, forwarded_requests,
};

/// State machines are compared at indexes that are multiples of this, and after recovery. Hashing a
/// state takes longer than most steps.
const STATE_CHECK_INTERVAL: u64 = 4;

impl World {
    pub(super) fn tick(&mut self, host: HostId) -> CheckResult {
        let interval = TICK * self.host(host).tick_percent / 100 + self.random.below(200);
        self.queue.push(self.now + interval, Event::Tick(host, self.host(host).incarnation));
        if self.upgrade_if_left_behind(host) || !self.maintain_journal(host)? {
            return Ok(());
        }
        let now_ms = self.advance_clock(host);
        let process = self.hosts[usize::from(host)].running();
        process.ticks += 1;
        let before = process.checker.before_tick(&process.server)?;
        process.server.tick(now_ms);
        process.checker.after_tick(before, &process.server)?;
        check_store_limit(self.plan.seed, &process.server)?;
        process.server.check_invariants();
        process.waiters.check_invariants();
        let committed = process.server.last_durable_commit().index;
        self.host_mut(host).committed = self.host(host).committed.max(committed);
        self.send_removal_notices(host)?;
        self.run_operator(host);
        self.admit_joiners(host);
        self.run_read_replicas(host)?;
        self.run_users(host);
        self.run_consumers(host, now_ms)?;
        self.run_redelivery(host)?;
        self.finish_step(host)
    }

    pub(super) fn deliver(&mut self, number: u32) -> CheckResult {
        let packet = self.network.take(number);
        let (from, to, batch) = (packet.from, packet.to, packet.content);
        let is_stale = self.network.connection(from, to) != Some(packet.connection);
        let is_dropped =
            is_stale && (self.plan.network.ordered || !self.rollout.can_decode(to, &batch));
        let is_lost = !self.is_up(to) || batch.is_empty() || is_dropped;
        self.record_delivery(number, is_lost);
        if is_lost {
            return Ok(());
        }
        self.stats.messages += 1;
        self.trace(|| format!("{} → {}  {}", id_of(from), id_of(to), describe::messages(&batch)));
        let sender = self.id(from);
        check_well_formed(sender, &batch)?;
        self.advance_clock(to);
        let forwarded = forwarded_requests(&batch.gateway);
        let process = self.hosts[usize::from(to)].running();
        let expected = process.checker.before_receive(process.server.raft(), sender, &batch);
        notice_incoming(&process.server, &batch);
        process.server.receive(sender, batch);
        // First, because a server that has found a loss does not reply.
        check_no_divergence(&process.server)?;
        expected.check(process.server.raft())?;
        self.finish_step(to)?;
        let (Some(sender), Some(receiver)) = (&self.host(from).process, &self.host(to).process)
        else {
            return Ok(());
        };
        check_forwarded(&sender.server, &receiver.server, &forwarded, &self.safety)
    }

    /// Executes the batch that the applier took earlier, and reports the results to the server.
    pub(super) fn execute_tasks(&mut self, host: HostId) -> CheckResult {
        self.advance_clock(host);
        let tasks = std::mem::take(&mut self.process(host).tasks);
        self.check_reads(host, &tasks);
        let process = self.hosts[usize::from(host)].running();
        let mut indexes = tasks.iter().filter_map(command_index).collect::<Vec<_>>().into_iter();
        let applied_before = process.state.applied_index();
        let clock = process.server.read_clock();
        let (state, handoff) = (&mut process.state, &mut process.handoff);
        let (executed, events) =
            run_tasks(state, &mut tasks.into(), clock, ApplyLimits::whole_batch(), handoff, ());
        if !process.waiters.is_empty() {
            process.waiters.observe(&process.state, &events, executed.restored_at.is_some());
        }
        self.users.on_state(host, &process.state);
        for finished in &executed.finished {
            if let Finished::Applied { request, reply, .. } = finished {
                let index = indexes.next().expect("each command has one result");
                self.safety.after_apply(host, index, *request, reply.is_some())?;
                if let Some(outcome) = reply {
                    self.users.on_outcome(index, outcome);
                    self.outcomes.on_outcome(host, index, outcome)?;
                } else {
                    coverage::reached(Branch::DuplicateApplied);
                }
                self.outcomes.on_events(host, index, &events)?;
            }
        }
        let applied = process.state.applied_index();
        if applied > applied_before && applied.is_multiple_of(STATE_CHECK_INTERVAL) {
            self.safety.check_state(host, &process.state)?;
        }
        let is_restored = executed.restored_at.is_some();
        process.server.report_executed(executed);
        if is_restored {
            self.safety.after_restore(host, process.server.gateway(), applied)?;
        }
        self.report_scripts(host);
        self.follow_orders(host)?;
        self.finish_step(host)
    }

    /// Checks the state on which each read among `tasks` is about to execute.
    fn check_reads(&mut self, host: HostId, tasks: &[Task]) {
        let mut applied = self.process(host).state.applied_index();
        for task in tasks {
            match task {
                Task::Restore(snapshot) => applied = snapshot.last.index.0,
                Task::Apply(it) => applied = it.entry.id.index.0,
                Task::Freeze(_) => {}
                Task::Query(read) => {
                    let Some(op_id) = self.clients.op_id_of(host, read.client, read.slot) else {
                        continue;
                    };
                    let result = check_read(&self.clients.history[op_id], applied, &self.safety);
                    self.report_at_end(result);
                }
            }
        }
    }
}

/// The log index of the client command that `task` applies, if it applies one.
fn command_index(task: &Task) -> Option<u64> {
    match task {
        Task::Apply(it) if let Entry { id, payload: Payload::Command(command), .. } = &it.entry => {
            encoding::decode_control(&command.0).is_none().then_some(id.index.0)
        }
        _ => None,
    }
}
