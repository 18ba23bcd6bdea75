//! The steps that a real server's ticker, peer receivers and applier would perform.

use super::moments::notice_incoming;
use super::queue::Event;
use super::{World, describe};
use crate::kv::reply::Reply;
use crate::kv::request::{RequestId, encoding};
use crate::kv::{StateMachine, store};
use crate::node::simulated::SimulatedNode;
use crate::raft::types::{Entry, Index, Payload};
use crate::server::apply::Task;
use crate::server::coverage::{self, Branch};
use crate::server::executed::{Executed, Finished};
use crate::sim::base::{CheckResult, Feature, HostId, Micros, TICK, id_of};
use crate::sim::check::budget::check_store_limit;
use crate::sim::check::{
    check_forwarded, check_no_divergence, check_read, check_well_formed, forwarded_requests,
};
use crate::storage::state_file;

/// State machines are compared at indexes that are multiples of this, and after recovery. Hashing a
/// state takes longer than most steps.
const STATE_CHECK_INTERVAL: u64 = 4;

/// The work beyond which a read is deferred, in the runs that defer many.
const SMALL_QUERY_WORK: usize = 6;

impl World {
    pub(super) fn tick(&mut self, host: HostId) -> CheckResult {
        self.rules(host).check_guards();
        _ = coverage::take_reached(); // only copies of the server have reached these branches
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

        let committed = process.server.last_durable_commit().index;
        let compacted = process.server.last_compacted();
        self.host_mut(host).compacted = compacted.or(self.host(host).compacted);
        self.host_mut(host).committed = self.host(host).committed.max(committed);
        let durable_term = self.host(host).disk.durable().hard_state.current_term;
        self.rules(host).check_recorded_commit(durable_term);
        self.rules(host).after_tick();
        self.run_memory(host)?;
        self.tick_node(host)?;
        self.send_removal_notices(host)?;
        self.run_operator(host);
        self.admit_joiners(host);
        self.run_read_replicas(host)?;
        self.run_users(host)?;
        self.run_listeners(host)?;
        self.run_consumers(host, now_ms)?;
        self.run_lock_clients(host)?;
        self.run_redelivery(host)?;
        self.finish_step(host)
    }

    pub(super) fn deliver(&mut self, number: u32) -> CheckResult {
        let packet = self.network.take(number);
        let from = packet.from;
        let to = packet.to;
        let batch = packet.content;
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
        self.rules(to).before_receive(sender, &batch);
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

    /// The applier wakes up with its batch. The answers in it need no time, but its tasks do.
    pub(super) fn begin_batch(&mut self, host: HostId) -> CheckResult {
        self.advance_clock(host);
        let batch = self.process(host).batch.take().expect("the applier was sent a batch");
        let has_tasks = !batch.tasks.is_empty();
        let pause = self.process(host).node.pause_before(&batch);
        self.check_reads(host, &batch.tasks);
        self.process(host).commands = batch.tasks.iter().filter_map(command_index).collect();
        self.with_node(host, |node| {
            node.begin_batch(batch);
            has_tasks || node.run_part()
        });
        if has_tasks {
            self.schedule_execution(host, pause.as_micros() as Micros);
        }
        self.follow_node(host)
    }

    fn schedule_execution(&mut self, host: HostId, pause: Micros) {
        let duration_max = self.plan.wake_max.max(self.plan.apply_max[usize::from(host)]);
        let at = self.now + pause + self.random.between(0, duration_max);
        self.queue.push(at, Event::Executed(host, self.host(host).incarnation));
    }

    /// Executes the next part of the applier's batch, and reports the results to the server.
    pub(super) fn execute_tasks(&mut self, host: HostId) -> CheckResult {
        self.advance_clock(host);
        if !self.take_memory_for_part(host)? {
            return self.finish_step(host);
        }
        let work_max = Feature::DeferredReads.choose(self.plan.seed, Some(SMALL_QUERY_WORK), None);
        self.process(host).state.query_work_max = work_max;
        if !self.with_node(host, SimulatedNode::run_part) {
            self.queue.push(self.now + 1, Event::Executed(host, self.host(host).incarnation));
        }
        self.process(host).state.query_work_max = None;
        self.follow_node(host)?;
        self.check_memory(host, 0)?;
        self.follow_orders(host, Vec::new())?;
        self.finish_step(host)
    }

    /// Checks what the applier has just executed and reported.
    pub(super) fn check_executed(
        &mut self,
        host: HostId,
        executed: &Executed,
        events: &[store::Event],
    ) -> CheckResult {
        for finished in &executed.finished {
            if let Finished::Answered { client, slot, result } = finished {
                self.rules(host).on_read_result((*client, *slot), result);
            }
        }
        self.users.on_state(host, &self.hosts[usize::from(host)].running().state);
        for finished in &executed.finished {
            if let Finished::Applied { request, reply, .. } = finished {
                let commands = &mut self.process(host).commands;
                let index = commands.pop_front().expect("each command has one result");
                match reply {
                    Some(outcome) => self.check_outcome(host, index, *request, outcome)?,
                    None => coverage::reached(Branch::DuplicateApplied),
                }
                self.outcomes.on_events(host, index, events)?;
            }
        }
        let process = self.hosts[usize::from(host)].running();
        let applied = process.state.applied_index();
        if executed.applied.is_some() && applied.is_multiple_of(STATE_CHECK_INTERVAL) {
            self.safety.check_state(host, &process.state)?;
        }
        if executed.restored_at.is_some() {
            process.memory.has_second_state = false;
            self.safety.after_restore(host, process.server.gateway(), applied)?;
        }
        Ok(())
    }

    /// A restart applies the entries up to `last`, and may be the first to execute some of them.
    pub(super) fn check_replayed(
        &mut self,
        host: HostId,
        mut state: StateMachine,
        entries: &[Entry],
        last: Index,
    ) -> CheckResult {
        for entry in entries.iter().take_while(|it| it.id.index <= last) {
            if let Some(outcome) = state_file::replay(&mut state, entry)
                && let Payload::Command(command) = &entry.payload
            {
                let request = encoding::request_id(&command.0).expect("it was just executed");
                self.first_replayed += u64::from(self.safety.executed_at(&request).is_none());
                self.check_outcome(host, entry.id.index.0, request, &outcome)?;
            }
        }
        Ok(())
    }

    fn check_outcome(
        &mut self,
        host: HostId,
        index: u64,
        request: RequestId,
        outcome: &Reply,
    ) -> CheckResult {
        self.safety.after_apply(host, index, request, true)?;
        self.users.on_outcome(index, outcome);
        self.outcomes.on_outcome(host, index, outcome)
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
                    let origin = self.process(host).origins.get(&(read.client, read.slot)).copied();
                    let op_id = origin.and_then(|(id, slot)| self.clients.op_id_of(host, id, slot));
                    let Some(op_id) = op_id else { continue };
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
