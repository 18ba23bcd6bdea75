//! Runs one slow read, and charges it for memory as it grows.
//!
//! A read may use the pool's share, and whatever is spare. One read at a time may also use the
//! memory that is kept free for an entry (the overdraft), until the applier recalls it. A read that
//! gets no more memory frees all that it has and starts again, so reads never deadlock. After its
//! last restart, a read ignores recalls for a while and the applier waits. Otherwise a stream of
//! small scripts would keep the read from ever finishing.

use std::cell::Cell;
use std::rc::Rc;
use std::sync::Arc;
use std::sync::atomic::Ordering::{Relaxed, SeqCst};
use std::thread;
use std::time::{Duration, Instant};

use rustix::time::{ClockId, clock_gettime};

use super::{LEVEL_VISITS_MAX, LEVELS, Read, unexplained_bytes};
use crate::config::memory::Pool;
use crate::kv::reply::{Reply, Supervisor};
use crate::node::client::Client;
use crate::node::clock;
use crate::node::context::Node;
use crate::node::services::memory::gauge::touched_bytes;
use crate::node::services::memory::pressure;
use crate::server::gateway::answer::Answer;

const VISITS_PER_CHECK: usize = 4096;

/// A read's charge grows in steps of at least this fraction of the charge, and this many bytes.
const STEP_DIVISOR: u64 = 16;
const STEP_BYTES_MIN: u64 = 32 * 1024;

/// For a step of at least this size, the reservation shrinks as the memory is allocated. Otherwise
/// the step would count twice, as reserved and as resident, and make memory look short.
const LARGE_STEP_BYTES: u64 = 4 << 20;

/// For the choice of a level, this much memory counts as one visit.
const BYTES_PER_VISIT: usize = 256;

const RESTARTS_MAX: u32 = 3;

/// After its last restart, a read ignores recalls for this fraction of the request deadline.
const LAST_START_DEADLINE_DIVISOR: u64 = 2;

/// Time for the applier to go on, and for the other pools to give back what they have borrowed.
const RESTART_PAUSE: Duration = Duration::from_millis(50);

/// A read that has waited longer for a thread is listed as a problem. After this time, a Redis
/// client that has closed its sending side may be gone, so its read gives way to the reads of other
/// clients.
const LONG_WAIT: Duration = Duration::from_secs(1);

/// This error is not TRYAGAIN, because later requests of the pipeline may have been executed.
const NO_MEMORY: &str = "OOM this read needs more memory than the server has free; read again \
    later, or in smaller parts";

#[derive(Clone, Copy, PartialEq, Eq)]
enum Stop {
    /// The read must wait for this level.
    Level(usize),
    /// Its client may be gone, and the read of another client waits.
    GivesWay,
    Memory,
    ViewIsTooOld,
    ClientIsGone,
}

struct Attempt {
    node: Arc<Node>,
    client: Arc<Client>,
    queued_at: Instant,
    level: Cell<usize>,
    has_overdraft: Cell<bool>,
    /// In processor time, so that a busy host does not change the result.
    ignores_recalls_until: Cell<Option<Duration>>,
    /// Giving way loses the progress, so it happens only so often.
    may_give_way: bool,
    progress: Progress,
}

#[derive(Default)]
struct Progress {
    next_check: Cell<usize>,
    charged_bytes: Cell<u64>,
    /// The part of `charged_bytes` that is not resident yet.
    reserved_bytes: Cell<u64>,
    /// Set if the last step had at least [`LARGE_STEP_BYTES`].
    large_step: Cell<Option<LargeStep>>,
    /// The count of recalls at the last check.
    recalls: Cell<u64>,
    stop: Cell<Option<Stop>>,
}

#[derive(Clone, Copy)]
struct LargeStep {
    /// The value of [`touched_bytes`] at which the whole step has been allocated.
    end_bytes: u64,
    /// What stays reserved after that.
    later_bytes: u64,
}

/// Runs a read that has been taken from this level, until it is answered or queued again.
pub(super) fn run(node: &Arc<Node>, level: usize, read: Read) {
    let reads = &node.memory.slow_reads;
    let client = &Arc::clone(&read.client);
    reads.start_bytes.lock().get_or_insert_with(|| unexplained_bytes(node, &reads.gauge.measure()));
    if clock::since(read.queued_at) > LONG_WAIT {
        reads.limit.report_full();
    }
    let attempt = Rc::new(Attempt {
        node: Arc::clone(node),
        client: Arc::clone(client),
        queued_at: read.queued_at,
        level: Cell::new(level),
        has_overdraft: Cell::new(false),
        ignores_recalls_until: Cell::new(None),
        may_give_way: read.times_given_way < RESTARTS_MAX,
        progress: Progress::default(),
    });
    let reply = match attempt.run_with_restarts(&read) {
        Ok(reply) => reply,
        Err(Stop::Level(level)) => return reads.queue(level, read),
        Err(Stop::GivesWay) => {
            let times_given_way = read.times_given_way + 1;
            return reads.queue(LEVELS - 1, Read { times_given_way, ..read });
        }
        Err(Stop::ClientIsGone) => {
            Reply::err("this long read was stopped, because its client has left")
        }
        Err(Stop::Memory | Stop::ViewIsTooOld) => {
            reads.limit.report_full();
            Reply::error(NO_MEMORY)
        }
    };
    client.deliver_answers([(read.query.slot, Answer::Done(reply))], clock::now());
    drop((read, attempt)); // the charge has also covered the encoding of the reply
    reads.queue_next_read(client);
    client.wake();
}

fn processor_time() -> Duration {
    clock_gettime(ClockId::ThreadCPUTime).try_into().unwrap_or_default()
}

impl Attempt {
    fn run_with_restarts(self: &Rc<Self>, read: &Read) -> Result<Reply, Stop> {
        let node = &self.node;
        let gauge = &self.node.memory.gauge;
        for restarts in 0..=RESTARTS_MAX {
            // A read that keeps failing may need much more than it has got so far.
            let wanted_bytes = match restarts {
                0 => gauge.plan.bytes(Pool::Process),
                _ => self.prepare_restart() << restarts,
            };
            pressure::wait_while(node, || pressure::recall_from_clients(node, wanted_bytes));
            if restarts == RESTARTS_MAX {
                let ms = node.config.limits.request_deadline_ms / LAST_START_DEADLINE_DIVISOR;
                self.ignores_recalls_until.set(Some(processor_time() + Duration::from_millis(ms)));
            }
            self.check(0)?;
            let reply = read.query.run(Rc::clone(self) as Rc<dyn Supervisor>);
            match self.progress.stop.take() {
                // It must not keep the short reads from their threads while it waits.
                Some(Stop::Memory) if self.level.get() == 0 => return Err(Stop::Level(1)),
                Some(Stop::Memory) => {}
                stop => return stop.map_or(Ok(reply), Err),
            }
        }
        Err(Stop::Memory)
    }

    /// Waits until this read is the only large one. Returns what it had been charged.
    fn prepare_restart(&self) -> u64 {
        let memory = &self.node.memory;
        let wanted_bytes = self.release();
        let has_others = || memory.slow_reads.charged_bytes() > self.floor_bytes();
        memory.slow_reads.limit.report_full();
        pressure::wait_while(&self.node, || !self.take_overdraft() || has_others());
        memory.gauge.demand(wanted_bytes.saturating_add(memory.gauge.plan.bytes(Pool::Entry)));
        thread::sleep(RESTART_PAUSE);
        wanted_bytes
    }

    fn check(&self, visits: usize) -> Result<(), Stop> {
        let reads = &self.node.memory.slow_reads;
        let progress = &self.progress;
        progress.next_check.set(visits + VISITS_PER_CHECK);
        if let Some(LargeStep { end_bytes, later_bytes }) = progress.large_step.get() {
            self.reserve(later_bytes + end_bytes.saturating_sub(touched_bytes()));
        }
        let recalls = reads.recalls.load(Relaxed);
        let level = LEVEL_VISITS_MAX.partition_point(|max| *max < visits).max(self.level.get());
        let may_be_gone = self.may_client_be_gone();
        if may_be_gone {
            self.client.check_whether_closed();
        }
        if self.client.with_connection(|it| it.is_closed() || it.disconnect.is_client_gone) {
            Err(Stop::ClientIsGone)
        } else if reads.must_drop_views.load(Relaxed) {
            Err(Stop::ViewIsTooOld)
        } else if may_be_gone && self.may_give_way && reads.is_wanted(self.level.get()) {
            Err(Stop::GivesWay)
        } else if progress.recalls.replace(recalls) != recalls
            && self.is_large()
            && self.ignores_recalls_until.get().is_none_or(|until| until < processor_time())
        {
            Err(Stop::Memory)
        } else if level == self.level.get() || reads.try_move(self.level.get(), level) {
            self.level.set(level);
            Ok(())
        } else {
            Err(Stop::Level(level))
        }
    }

    fn may_client_be_gone(&self) -> bool {
        clock::since(self.queued_at) > LONG_WAIT
            && self.client.with_connection(|it| it.session().is_redis_client())
            && self.client.socket.is_read_closed()
    }

    fn grow(&self, bytes: usize, later_bytes: usize) -> Result<(), Stop> {
        let reads = &self.node.memory.slow_reads;
        let gauge = &self.node.memory.gauge;
        let Progress { charged_bytes, large_step, next_check, .. } = &self.progress;
        self.check(bytes / BYTES_PER_VISIT)?;
        next_check.set(0);
        let old_bytes = charged_bytes.get();
        let step_bytes =
            (bytes as u64 - old_bytes).max(old_bytes / STEP_DIVISOR).max(STEP_BYTES_MIN);
        charged_bytes.set(old_bytes + step_bytes);
        let all_bytes = reads.charged_bytes.fetch_add(step_bytes, SeqCst) + step_bytes;
        self.reserve(later_bytes as u64 + step_bytes);
        let is_large = step_bytes >= LARGE_STEP_BYTES;
        large_step.set(is_large.then(|| LargeStep {
            end_bytes: touched_bytes() + step_bytes,
            later_bytes: later_bytes as u64,
        }));

        let is_spare =
            || !reads.is_overdrawn.load(SeqCst) && !gauge.measure().is_short_for(Pool::Entry);
        if !self.is_large() || all_bytes <= self.floor_bytes() || is_spare() {
            return Ok(());
        }
        if !self.take_overdraft() {
            return Err(Stop::Memory);
        }
        // The applier sees the charge before its next entry, and holds this lock during the current
        // one.
        drop(self.node.state_machine.lock());
        mimalloc::collect(true);
        if gauge.measure().free_bytes() > 0 { Ok(()) } else { Err(Stop::Memory) }
    }

    fn reserve(&self, bytes: u64) {
        let change = bytes.wrapping_sub(self.progress.reserved_bytes.replace(bytes));
        self.node.memory.gauge.reserved_bytes.fetch_add(change, SeqCst); // wraps to subtract
    }

    fn take_overdraft(&self) -> bool {
        let is_overdrawn = &self.node.memory.slow_reads.is_overdrawn;
        self.has_overdraft.update(|has_it| has_it || !is_overdrawn.swap(true, SeqCst));
        self.has_overdraft.get()
    }

    fn floor_bytes(&self) -> u64 {
        self.node.memory.slow_reads.floor_bytes
    }

    /// Whether the read has more than its thread's part of the floor.
    fn is_large(&self) -> bool {
        let threads = self.node.memory.slow_reads.threads.len() as u64;
        self.progress.charged_bytes.get() > self.floor_bytes() / threads
    }

    /// Returns what was charged.
    fn release(&self) -> u64 {
        let memory = &self.node.memory;
        let bytes = self.progress.charged_bytes.take();
        if bytes > self.floor_bytes() {
            mimalloc::collect(true);
        }
        self.progress.large_step.set(None);
        self.reserve(0);
        memory.slow_reads.charged_bytes.fetch_sub(bytes, SeqCst);
        bytes
    }

    fn allows(&self, check: impl FnOnce() -> Result<(), Stop>) -> bool {
        self.progress.stop.update(|stop| stop.or_else(|| check().err()));
        self.progress.stop.get().is_none()
    }
}

impl Supervisor for Attempt {
    fn allows_work(&self, visits: usize) -> bool {
        // Work on short elements can round down to no visits at all.
        self.progress.next_check.update(|it| it.saturating_sub(1));
        visits < self.progress.next_check.get() || self.allows(|| self.check(visits))
    }

    fn allows_memory(&self, bytes: usize, later_bytes: usize) -> bool {
        bytes as u64 <= self.progress.charged_bytes.get()
            || self.allows(|| self.grow(bytes, later_bytes))
    }

    fn will_not_use(&self, bytes: usize) {
        let lower = |step: LargeStep| LargeStep {
            end_bytes: step.end_bytes.saturating_sub(bytes as u64),
            ..step
        };
        self.progress.large_step.update(|step| step.map(lower));
    }
}

impl Drop for Attempt {
    fn drop(&mut self) {
        self.release();
        self.node.memory.slow_reads.is_overdrawn.fetch_and(!self.has_overdraft.get(), SeqCst);
        self.node.memory.slow_reads.leave(self.level.get());
    }
}
