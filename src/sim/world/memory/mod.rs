//! The seeds whose servers have only 64 MiB, and what their memory service must achieve.
//!
//! A server must stay within that limit, evict or refuse nobody while memory is spare, end every
//! wait, and lose no reply at a graceful stop.
//!
//! The connections' memory is real, and [`bulk`] clients use it up. The rest is a model, because
//! the simulated store is tiny: it stands for a store of a seeded size, and each batch of entries
//! leaves some fragmentation, and some old values under the view of a snapshot.

mod bulk;

use std::mem;
use std::sync::Arc;

use parking_lot::Mutex;

use self::bulk::BulkClient;
use super::World;
use super::host::Process;
use super::queue::Event;
use crate::kv::cluster::ClusterVersion;
use crate::node::simulated::{MemoryUse, SMALL_MEMORY_BYTES, SimulatedNode, SimulatedSocket};
use crate::server::gateway::ClientId;
use crate::sim::base::{
    CheckResult, Feature, HostId, Micros, Random, TICK, Violation, ensure, id_of, stream,
};
use crate::sim::nemesis::CrashKind;

const MIB: u64 = 1 << 20;
const SECOND: Micros = 1_000_000;

/// Below this use, an entry and the server's margins fit with some to spare.
const SPARE_BELOW_BYTES: u64 = 30 * MIB;

const BYTES_PER_TICK: usize = 256 * 1024;

/// A simulated batch can take no time at all, and a real one cannot. This much fragmentation stands
/// for overwriting more than 3 GB in a second.
const FRAGMENTED_BYTES_PER_TICK_MAX: u64 = 4 * MIB;

type Bulk = Arc<Mutex<BulkClient>>;

#[derive(Debug, Default)]
pub(super) struct MemoryModel {
    /// `None` if the seed has plenty of memory.
    random: Option<Random>,
    store_bytes: u64,
    /// A state that was loaded beside the old one, and is not restored yet.
    pub(super) has_second_state: bool,
    view_bytes: u64,
    fragmented_bytes: u64,
    fragmented_at_tick_bytes: u64,
    clients: Vec<(ClientId, Bulk)>,
    /// What the last check has seen, and when memory was last not spare.
    applied_index: u64,
    evictions: u64,
    checked_at: Micros,
    scarce_at: Option<Micros>,
}

impl MemoryModel {
    pub(super) fn new(seed: u64, process_seed: u64) -> MemoryModel {
        let random = Feature::ScarceMemory.choose(
            seed,
            Some(Random::stream(process_seed, stream::MEMORY)),
            None,
        );
        let store_bytes = Random::stream(seed, stream::MEMORY).pick(&[0, 10, 21]) * MIB;
        MemoryModel { random, store_bytes, ..MemoryModel::default() }
    }

    pub(super) fn is_scarce(&self) -> bool {
        self.random.is_some()
    }

    fn bytes(&self) -> u64 {
        let states = 1 + u64::from(self.has_second_state);
        states * self.store_bytes + self.view_bytes + self.fragmented_bytes
    }

    fn socket_bytes(&self) -> u64 {
        self.clients.iter().map(|(_, it)| it.lock().unread_bytes as u64).sum()
    }
}

impl World {
    /// Call at each tick of `host`.
    pub(super) fn run_memory(&mut self, host: HostId) -> CheckResult {
        let now = self.now;
        let is_loading = !self.nemesis.stopped && host < 2;
        let model = &mut self.process(host).memory;
        let Some(random) = &mut model.random else { return Ok(()) };
        let uncounted_bytes = model.fragmented_bytes;
        let store_bytes = model.store_bytes;
        if is_loading && model.clients.is_empty() && random.chance(300) {
            draw_clients(random, now).into_iter().for_each(|it| drop(self.connect_bulk(host, it)));
        }
        if self.with_node(host, |node| node.is_defragmentation_due(uncounted_bytes, store_bytes)) {
            self.process(host).memory.fragmented_bytes = 0;
        }
        let model = &mut self.process(host).memory;
        model.fragmented_at_tick_bytes = model.fragmented_bytes;
        for (id, client) in self.process(host).memory.clients.clone() {
            if client.lock().run(now, BYTES_PER_TICK) {
                self.report_socket(host, id);
            }
            if client.lock().has_error_reply {
                self.check_refusal(host)?;
            }
        }
        self.process(host).memory.clients.retain(|(_, it)| !it.lock().is_closed);
        self.check_memory(host, 0)
    }

    fn connect_bulk(&mut self, host: HostId, client: BulkClient) -> Bulk {
        let client = Arc::new(Mutex::new(client));
        let id = self.with_node(host, |node| node.accept(client.clone()));
        self.process(host).scripted.push(id);
        self.process(host).memory.clients.push((id, client.clone()));
        client
    }

    /// Whether the applier may execute its next part now. If so, the model grows by that part.
    pub(super) fn take_memory_for_part(&mut self, host: HostId) -> Result<bool, Violation> {
        if !self.process(host).memory.is_scarce() {
            return Ok(true);
        }
        let must_wait = self.with_node(host, SimulatedNode::must_applier_wait);
        let MemoryUse { entry_bytes, has_view, replaces_state, .. } =
            self.process(host).node.memory_use();
        if replaces_state {
            self.crash_during_replacement(host);
        }
        if must_wait {
            self.coverage.exercise(Feature::ScarceMemory);
            self.queue
                .push(self.now + TICK / 2, Event::Executed(host, self.host(host).incarnation));
            return self.check_memory(host, 0).map(|()| false);
        }
        self.check_memory(host, entry_bytes)?;
        let model = &mut self.process(host).memory;
        let fragmented_bytes_max = model.fragmented_at_tick_bytes + FRAGMENTED_BYTES_PER_TICK_MAX;
        let MemoryModel { random, store_bytes, view_bytes, fragmented_bytes, .. } = model;
        let overwritten_bytes = random.as_mut().map_or(0, |it| it.below(2 * MIB)).min(*store_bytes);
        *view_bytes = (*view_bytes + u64::from(has_view) * overwritten_bytes).min(*store_bytes);
        *fragmented_bytes = (*fragmented_bytes + overwritten_bytes / 8).min(fragmented_bytes_max);
        Ok(true)
    }

    /// Whether the leader's snapshot is loaded beside the old state. If not, it will replace it.
    pub(super) fn loads_beside(&mut self, host: HostId) -> bool {
        let process = self.process(host);
        let fits = process.node.has_memory_for_state(process.memory.store_bytes);
        if !fits {
            self.coverage.exercise(Feature::StateReplacement);
            self.crash_during_replacement(host);
        }
        fits
    }

    /// The server may crash right after this step: the installation, the wait for the views, or the
    /// load. Freeing the old state changes no file, so a crash after it equals a crash before it.
    fn crash_during_replacement(&mut self, host: HostId) {
        let is_due = self.process(host).memory.random.as_mut().is_some_and(|it| it.chance(1_500));
        if is_due && !self.nemesis.stopped && self.stats.crashes > 0 {
            self.crashing = Some(host);
        }
    }

    pub(super) fn crash_if_due(&mut self) {
        if let Some(host) = self.crashing.take() {
            self.trace(|| format!("{} crashes while it replaces its state", id_of(host)));
            self.crash(host, CrashKind::PowerLost);
            self.narrate(host, "fault", "crashes while it replaces its state");
            self.queue.push(self.now + TICK, Event::Restart(host));
        }
    }

    /// Shows the model to the server, and checks the limit and the evictions since the last call.
    pub(super) fn check_memory(&mut self, host: HostId, entry_bytes: u64) -> CheckResult {
        let Process { memory: model, node, clock, state, .. } = self.process(host);
        if !model.is_scarce() {
            return Ok(());
        }
        let index = state.applied_index();
        ensure(
            mem::replace(&mut model.applied_index, index) <= index,
            "State Machine Safety",
            || format!("the state of {} has gone back to index {index}", id_of(host)),
        )?;
        model.view_bytes *= u64::from(node.memory_use().has_view);
        node.model_memory(model.bytes());
        let MemoryUse { resident_bytes, client_bytes, evictions, .. } = node.memory_use();
        let bytes = resident_bytes + model.socket_bytes() + entry_bytes;
        ensure(bytes <= SMALL_MEMORY_BYTES, "A server stays within its memory", || {
            format!(
                "{} takes {bytes} bytes: {client_bytes} for clients, {entry_bytes} for an entry",
                id_of(host)
            )
        })?;
        // The timeouts of a frozen process run out whatever its memory.
        let was_frozen = *clock - mem::replace(&mut model.checked_at, *clock) > SECOND / 2;
        if was_frozen || model.bytes() + model.socket_bytes() + client_bytes >= SPARE_BELOW_BYTES {
            model.scarce_at = Some(*clock);
        }
        if mem::replace(&mut model.evictions, evictions) == evictions {
            return Ok(());
        }
        self.coverage.exercise(Feature::Eviction);
        self.check_was_scarce(host, SECOND, "evicts a client")
    }

    /// A request has waited for memory until its deadline.
    pub(super) fn check_refusal(&mut self, host: HostId) -> CheckResult {
        self.check_was_scarce(host, 5 * SECOND, "refuses a request")
    }

    fn check_was_scarce(&mut self, host: HostId, within: Micros, action: &str) -> CheckResult {
        let Process { memory, clock, .. } = self.process(host);
        let was_scarce = memory.scarce_at.is_some_and(|at| *clock <= at + within);
        ensure(was_scarce, "Nobody is evicted or refused while memory is spare", || {
            format!("{} {action}, with less than {SPARE_BELOW_BYTES} bytes in use", id_of(host))
        })
    }

    /// Call when the faults have stopped. The recovery that follows checks that writes succeed.
    pub(super) fn run_until_bulk_clients_finish(&mut self) -> CheckResult {
        let deadline = self.last_fault_effect() + 20 * SECOND;
        // A fast cluster would serve many thousands of requests while the bulk clients pause.
        let quiet_from_step = self.stats.steps + 3_000;
        while self.hosts.iter().flat_map(|it| &it.process).any(|it| !it.memory.clients.is_empty()) {
            ensure(self.now < deadline, "Every wait for memory ends", || {
                "a client reads its replies, and is neither served nor closed".to_owned()
            })?;
            self.clients.quiet = self.stats.steps > quiet_from_step;
            self.step()?;
        }
        Ok(())
    }

    /// Ends a run: a worker pops jobs and does not read them, and its server stops gracefully.
    pub(super) fn run_graceful_stop(&mut self) -> CheckResult {
        let host = self.newest_leader();
        let jobs = 4;
        if self.has_lost_majority() || self.hosts_at(ClusterVersion::LATEST) & 1 << host == 0 {
            return Ok(());
        }
        let request =
            "*3\r\n$5\r\nRPUSH\r\n$1\r\nq\r\n$3\r\njob\r\n*2\r\n$4\r\nLPOP\r\n$1\r\nq\r\n";
        let mut worker = BulkClient::new(request.to_owned(), "job".len(), jobs);
        worker.missing_bytes += jobs * ":1\r\n".len();
        worker.paused_until = Micros::MAX;
        let worker = self.connect_bulk(host, worker);
        worker.limit_unsent_bytes(0); // as if earlier replies had filled the socket
        self.process(host).has_failed_request = false;
        self.run_until(self.now + 5 * TICK)?;
        while self.server(host).gateway().pending_requests() > 0 {
            self.run_until(self.now + 5 * TICK)?;
        }
        self.with_node(host, SimulatedNode::pass_on_last_output);
        let BulkClient { missing_bytes, has_error_reply, .. } = *worker.lock();
        let was_refused = has_error_reply || self.process(host).has_failed_request;
        ensure(missing_bytes == 0 || was_refused, "A graceful stop loses no reply", || {
            format!("{} exits with {missing_bytes} bytes of popped jobs unsent", id_of(host))
        })
    }
}

/// Clients that pause in the middle of their pipelines.
fn draw_clients(random: &mut Random, now: Micros) -> Vec<BulkClient> {
    let value_bytes = random.pick(&[30_000, 200_000, 1_500_000]);
    let late_bytes = random.pick(&[0, 0, 9]);
    let request = format!("*2\r\n$4\r\nECHO\r\n${value_bytes}\r\n{}\r\n", "x".repeat(value_bytes));
    let clients = (0..random.between(8, 30)).map(|_| {
        let mut client = BulkClient::new(request.clone(), value_bytes, 1_500_000 / value_bytes);
        client.paused_until = now + random.between(SECOND, 3 * SECOND);
        client.late_bytes = late_bytes;
        client
    });
    clients.collect()
}
