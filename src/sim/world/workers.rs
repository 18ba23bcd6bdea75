//! A server's worker threads, as events: which are notified after a step, and what each one takes.
//!
//! A worker is notified exactly when the step after an unlock, which is that of a real
//! server, reports work for it. It must then find that
//! work. A missing notification would leave a real server asleep with work to do, and a spurious
//! one would make it spin. So every take is compared with the report.
//!
//! A worker may wake up late (`Plan::wake_max`) and find its work gone, for example because the
//! term has changed. A socket may be busy, and the messages that queue behind it leave as a batch.

use super::World;

use super::network::Sent;
use super::queue::{Event, Worker};
use crate::raft::message::Message;

use crate::server::gateway::message::MessageBatch;
use crate::sim::base::{CheckResult, HostId, Violation, ensure, host_of, id_of};
use crate::sim::check::bounds;

/// Passes over the workers that one step may cause: far more than there is work to take.
const PASSES_MAX: u32 = 10_000;

const WORK_IS_ACCURATE: &str = "Reported work matches available work";

impl World {
    /// Notifies workers until none can take anything immediately.
    pub(super) fn run_workers(&mut self, host: HostId) -> CheckResult {
        let mut passes = 0;
        while self.notify_workers(host)? {
            passes += 1;
            ensure(passes < PASSES_MAX, "Workers become idle", || {
                let work = self.server(host).work();
                format!("{} still reports {work:?} after {passes} passes", id_of(host))
            })?;
        }
        Ok(())
    }

    /// A worker wakes up some time after it was notified.
    pub(super) fn wake(&mut self, host: HostId, worker: Worker) -> CheckResult {
        self.process(host).notified &= !bit(worker);
        let server = &self.hosts[usize::from(host)].process.as_ref().expect("it is running").server;
        let reported = match worker {
            Worker::Write => server.raft().has_write(),
            Worker::Apply | Worker::Answer => true,
            Worker::Send(to) => server.peers_with_messages().contains(&self.id(to)),
        };
        self.take_work(host, worker, reported)?;
        self.run_workers(host)?;
        self.check_server(host)
    }

    /// Notifies each idle worker that has work. Returns whether one took its work immediately,
    /// which may have created more.
    fn notify_workers(&mut self, host: HostId) -> Result<bool, Violation> {
        if !self.is_up(host) {
            return Ok(false);
        }
        let (node, loan) = self.lend(host);
        let work = node.collect_work(loan);
        self.follow_node(host)?;
        let mut took = false;
        // The log writer is also woken to reserve space, which it does at each tick here.
        if work.write && self.server(host).raft().has_write() && !self.host(host).disk.is_busy() {
            took |= self.notify(host, Worker::Write)?;
        }
        if let Some(batch) = work.apply {
            self.rules(host).on_tasks(&batch.tasks);
            self.process(host).batch = Some(batch);
            took |= self.notify(host, Worker::Apply)?;
        }
        let process = self.process(host);
        if process.node.has_poll_work(process.elapsed()) {
            took |= self.notify(host, Worker::Answer)?;
        }
        took |= self.start_snapshot_job(host);
        for peer in work.send {
            let to = host_of(peer);
            if self.id(to) == peer && self.network.connection(host, to).is_some() {
                took |= self.notify(host, Worker::Send(to))?;
            }
        }
        Ok(took)
    }

    /// Runs a worker now, or schedules its wake-up. Returns whether it ran.
    fn notify(&mut self, host: HostId, worker: Worker) -> Result<bool, Violation> {
        if self.process(host).notified & bit(worker) != 0 {
            return Ok(false);
        }
        let mut at = self.now;
        if let Worker::Send(to) = worker {
            at = at.max(self.process(host).socket_free_at[usize::from(to)]);
        }
        if self.plan.wake_max > 0 {
            at += self.random.between(0, self.plan.wake_max);
        }
        if at > self.now {
            self.process(host).notified |= bit(worker);
            self.queue.push(at, Event::Wake(host, self.host(host).incarnation, worker));
            return Ok(false);
        }
        self.take_work(host, worker, true)?;
        Ok(true)
    }

    /// Lets a worker take its work, and checks that there was some exactly if it was `reported`.
    fn take_work(&mut self, host: HostId, worker: Worker, reported: bool) -> CheckResult {
        // An earlier worker of the same step may have made the leader raise the version.
        self.check_version_rise(host)?;
        let took = match worker {
            Worker::Write => self.take_write(host)?,
            Worker::Apply => return self.begin_batch(host),
            Worker::Answer => return self.poll_clients(host),
            Worker::Send(to) if self.network.connection(host, to).is_none() => return Ok(()),
            Worker::Send(to) => self.take_messages(host, to)?,
        };
        ensure(took == reported, WORK_IS_ACCURATE, || {
            format!("{}: {worker:?} reported={reported} but took={took}", id_of(host))
        })
    }

    fn take_write(&mut self, host: HostId) -> Result<bool, Violation> {
        let bytes_max = self.plan.disk.write_bytes_max;
        let server = self.server(host);
        let free_bytes = server.raft().free_bytes();
        let Some(write) = server.take_write(bytes_max) else { return Ok(false) };
        bounds::check_batch(&write.entries, bytes_max)?;
        bounds::check_write_fits(&write, free_bytes, server.raft().log())?;
        self.check_appended(host, &write.entries)?;
        self.stats.writes += 1;
        self.record_clock_offset(host);
        let machine = &mut self.hosts[usize::from(host)];
        let synced_at = machine.disk.begin(self.now, &self.plan.disk, write);
        self.queue.push(synced_at, Event::Synced(host, machine.incarnation));
        Ok(true)
    }

    fn take_messages(&mut self, host: HostId, to: HostId) -> Result<bool, Violation> {
        let socket_free_at = self.now + self.random.between(0, self.plan.socket_max);
        let peer = self.id(to);
        let process = self.process(host);
        process.socket_free_at[usize::from(to)] = socket_free_at;
        let mut batch = process.server.take_outgoing(peer);
        if batch.is_empty() {
            return Ok(false);
        }
        process.snapshotter.read_chunks(&mut batch);
        self.check_outgoing(host, to, &batch)?;
        self.network.check_encoding(&batch)?;
        self.check_supported((host, to), &batch)?;
        self.notice_outgoing(host, to, &batch);
        let summaries = self.summarize(&batch);
        let mut arrival = self.now;
        let deliver = |at, packet| {
            arrival = at;
            self.queue.push(at, Event::Deliver(packet));
        };
        let sent = self.network.send(self.now, &self.plan.network, (host, to), batch, deliver);
        self.record_send((host, to), summaries);
        if sent == Sent::ConnectionBreaks {
            self.break_connection(host, to);
        } else if self.plan.network.ordered {
            self.schedule_parts(host, to, arrival);
        }
        Ok(true)
    }

    /// Shows a batch to the checkers just before it is sent.
    fn check_outgoing(&mut self, host: HostId, to: HostId, batch: &MessageBatch) -> CheckResult {
        let peer = self.id(to);
        self.rules(host).before_send(peer, batch);
        let machine = &mut self.hosts[usize::from(host)];
        let process = machine.process.as_mut().expect("the server is running");
        let raft = process.server.raft();
        let checker = &mut process.checker;
        let has_entries =
            |it: &Message| matches!(it, Message::AppendEntries(it) if !it.entries.is_empty());
        if batch.raft.iter().any(has_entries) {
            bounds::check_window(raft, peer, self.plan.raft.window_bytes_max)?;
        }
        for message in &batch.raft {
            self.safety.before_send(raft, to, message, machine.disk.durable())?;
            checker.replication.on_send(to, message, raft)?;
            if let Message::AppendEntries(append) = message {
                bounds::check_batch(&append.entries, self.plan.raft.append_bytes_max)?;
            }
        }
        for message in &batch.gateway {
            checker.forwarding.on_send(to, message, raft.current_term())?;
            self.read_indexes.on_send((host, to), message, self.safety.committed_count())?;
            checker.replication.on_gateway_send(to, message, raft)?;
        }
        Ok(())
    }
}

/// A worker's bit in `Process::notified`. The senders have bits 0 to 7.
pub(super) fn bit(worker: Worker) -> u32 {
    match worker {
        Worker::Send(to) => 1 << to,
        Worker::Write => 1 << 8,
        Worker::Apply => 1 << 9,
        Worker::Answer => 1 << 10,
    }
}
