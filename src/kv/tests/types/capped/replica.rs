//! A state machine in a process of its own, which measures each entry.

use std::hash::{BuildHasher, BuildHasherDefault, DefaultHasher};
use std::time::Duration;

use peak_alloc::PeakAlloc;
use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};
use rustix::time::{ClockId, clock_gettime};

use super::{TOO_LARGE, TOO_SLOW, commands, number};
use crate::kv::StateMachine;
use crate::kv::budget::{EntryBudget, MemberBudget};
use crate::kv::cluster::Control;
use crate::kv::reply::Reply;
use crate::kv::request::{Proposal, RequestId, encoding};
use crate::kv::tests::snapshot::{items, restore};
use crate::kv::tests::types::Client;

/// It counts for the whole process, in which a replica is the only test.
#[global_allocator]
static ALLOCATOR: PeakAlloc = PeakAlloc;

/// How many times its nominal time an entry may take. The budget is meant for a release build on an
/// idle machine. `RAFT_TEST_SLOWDOWN` overrides this.
const SLOWDOWN_MAX: u64 = 20;

/// What the kernel allows besides twice the first state: the stacks, the entries since the last
/// reset, and what the allocator keeps.
const SPARE_BYTES: u64 = 128 << 20;

pub(super) struct Replica {
    first_state: StateMachine,
    machine: StateMachine,
    slowdown_max: u64,
}

fn processor_time() -> Duration {
    clock_gettime(ClockId::ProcessCPUTime).try_into().expect("it is not negative")
}

fn limit(resource: Resource, value: u64) {
    let maximum = getrlimit(resource).maximum;
    setrlimit(resource, Rlimit { current: Some(value), maximum }).expect("a lower limit");
}

impl Replica {
    /// The long collections have `len` elements.
    pub(super) fn new(len: usize, starts_from_snapshot: bool) -> Replica {
        limit(Resource::Core, 0);
        let mut client = Client::new();
        commands::populate(&mut client, len);
        let mut machine = std::mem::take(&mut client.server.machine);
        drop(client);
        let index = machine.applied_index() + 1;
        let now_ms = machine.clock_ms();
        let time_of_day = Control::SetTimeOffset(1 << 40);
        machine.apply_leader_entry(index, now_ms, Some(&time_of_day), &mut Vec::new());
        if starts_from_snapshot {
            machine = restore(&items(&machine)).expect("a valid snapshot");
        }
        // Other systems accept this limit, but do not apply it to mapped memory.
        if cfg!(target_os = "linux") {
            limit(Resource::Data, 2 * ALLOCATOR.current_usage() as u64 + SPARE_BYTES);
        }
        let slowdown_max = number("RAFT_TEST_SLOWDOWN").unwrap_or(SLOWDOWN_MAX);
        Replica { first_state: machine.clone(), machine, slowdown_max }
    }

    pub(super) fn next_index(&self) -> u64 {
        self.machine.applied_index() + 1
    }

    /// Returns to the first state, whose large values a command may have deleted. The two states
    /// share their memory, as a server's does with a snapshot that is being written.
    pub(super) fn reset(&mut self, budget: EntryBudget) {
        self.machine = self.first_state.clone();
        let budgets = [(1, MemberBudget::new(1, budget))];
        let control = Control::RecordBudgets(budgets.into_iter().collect());
        let index = self.next_index();
        let now_ms = self.machine.clock_ms();
        self.machine.apply_leader_entry(index, now_ms, Some(&control), &mut Vec::new());
        assert_eq!(self.machine.cluster().entry_budget(), budget);
    }

    /// Applies an entry, and prints its result and whether it has exceeded the budget.
    pub(super) fn apply(&mut self, text: &str, proposal: &Proposal) -> Outcome {
        let index = self.next_index();
        let now_ms = self.machine.clock_ms() + 1;
        let mut bytes = encoding::encode(proposal, 0);
        encoding::tag(&mut bytes, RequestId { server: 1, incarnation: 1, sequence: index }, index);
        let body = encoding::decode_committed(index, &bytes);
        let mut events = Vec::new();
        let budget = self.machine.cluster().entry_budget();
        let time_max = Duration::from_millis(self.slowdown_max * u64::from(budget.time_ms));
        println!("\nentry: {text}");

        // The kernel ends an entry that would not end by itself.
        limit(Resource::Cpu, (processor_time() + 2 * time_max).as_secs() + 5);
        ALLOCATOR.reset_peak_usage();
        let bytes_before = ALLOCATOR.current_usage();
        let time_before = processor_time();
        let applied = self.machine.apply_body(index, now_ms, body, &mut events);
        let time = processor_time() - time_before;
        let peak_bytes = ALLOCATOR.peak_usage().saturating_sub(bytes_before) as u64;
        drop(self.machine.take_garbage());

        let reply = applied.and_then(|it| it.reply).expect("each request is new");
        let outcome = Outcome::of(&reply);
        let state_hash = self.machine.state_hash();
        let kind = format!("{outcome:?}").to_lowercase();
        let hash = BuildHasherDefault::<DefaultHasher>::default().hash_one(&reply);
        println!("result: {kind}, reply {hash:x}, {} events, state {state_hash:x}", events.len());
        println!("used: {} of {} ms, {peak_bytes} bytes", time.as_millis(), budget.time_ms);
        if peak_bytes > budget.memory_bytes {
            println!("{TOO_LARGE}{peak_bytes} bytes with {budget:?}: {text}");
        }
        if time > time_max {
            println!("{TOO_SLOW}{time:?} with {budget:?}: {text}");
        }
        outcome
    }
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) enum Outcome {
    Done,
    /// It has reached a limit.
    Stopped,
    Failed,
}

impl Outcome {
    fn of(reply: &Reply) -> Outcome {
        let text = reply.as_coded_error().map_or(&[][..], |text| text);
        assert!(!text.starts_with(b"ERR Error compiling"), "{}", text.escape_ascii());
        match reply.as_error() {
            None => Outcome::Done,
            Some(_) if text.starts_with(b"TOOBIG") => Outcome::Stopped,
            Some(_) => Outcome::Failed,
        }
    }
}
