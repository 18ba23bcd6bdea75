//! Released names and module paths that have since been replaced.

use crate::compat::kv::command::{Command, Outcome, Query, Write};
use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::kv::request::RequestId;
use crate::raft::message::Message;
use crate::raft::types::EntryId;
use crate::raft::{Raft, Recovered};
use crate::sim::base::{CheckResult, HostId, Micros, Random, Trace};
use crate::sim::check::{DurableState, ReferenceModel, SafetyChecker};
use crate::sim::linearizability::{Action, Operation};
use crate::sim::plan::Plan;
use crate::sim::world::{Directory, Disk, Network, World};
use crate::sim::{Options, Report};
use crate::storage::journal::JournalError;

pub mod absence {
    pub use crate::sim::nemesis::Outage as Absence;
}

pub mod checks {
    pub use crate::sim::base::{CheckResult as Checked, Violation, ensure};
    pub use crate::sim::check::SafetyChecker as Checks;
}

#[deprecated(note = "only the simulator needs its reference model")]
pub mod chronicle {
    pub use crate::sim::check::ReferenceModel as Chronicle;
}

pub mod clients;

pub mod disk {
    pub use crate::sim::check::DurableState as Image;
    pub use crate::sim::nemesis::CrashKind as Ending;
    pub use crate::sim::world::{Disk, Startup as Start, WriteOutcome as Outcome};
}

pub mod faults {
    pub use crate::sim::base::TICK;
    pub use crate::sim::nemesis::{Fault, FaultKind, Kinds, LeaderFault, Trigger as Moment};
}

pub mod files {
    pub use crate::sim::world::{Directory, OpenFile, OpenFile as ReadFile};
}

pub mod network {
    pub use crate::sim::world::{Network, Packet, Sent};
}

pub(crate) mod plan {
    pub use crate::sim::plan::{
        ClientProfile as ClientHabits, DiskProfile as DiskHabits, NetworkProfile as NetworkHabits,
    };
}

pub mod queue {
    pub use crate::sim::base::{HostId as Place, Micros};
    pub use crate::sim::world::{Event, Queue, Worker};
}

pub mod random {
    pub use crate::sim::base::{PerTenThousand, Random};
}

pub mod report {
    pub use crate::sim::base::{Stats, Trace};
}

#[deprecated(note = "use `run_with_progress`")]
pub fn run_telling(options: &Options, progress: impl FnMut(&Report)) -> Report {
    crate::sim::run_with_progress(options, progress)
}

impl Random {
    deprecated!(pub fn part(seed: u64, part: u64) -> Random => Self::stream);
}

impl Trace {
    deprecated!(pub fn aloud(step: u64) -> Trace => Self::printed);
    deprecated!(fn tell(&mut self, now: Micros, step: u64, line: String) => record);
}

impl Plan {
    deprecated!(fn make_peace(&mut self) => stabilize);
    deprecated!(fn entry_takes_max(&self) -> Micros => entry_latency_max);
    deprecated!(fn chunk_takes_max(&self) -> Micros => chunk_latency_max);
}

impl DurableState {
    deprecated!(pub fn of(recovered: &Recovered) -> DurableState => Self::recovered_from);
    deprecated!(fn holds(&self, id: EntryId) -> bool => contains);
}

impl SafetyChecker {
    deprecated!(
        fn recovered(&mut self, place: HostId, image: &DurableState, found: &Recovered)
            -> CheckResult => after_recovery
    );
    deprecated!(
        fn promise(&self, raft: &Raft, to: HostId, message: &Message, image: &DurableState)
            -> CheckResult => before_send
    );
    deprecated!(
        fn applied(&mut self, place: HostId, index: u64, request: RequestId, new: bool)
            -> CheckResult => after_apply
    );
    deprecated!(
        fn state(&mut self, place: HostId, machine: &StateMachine) -> CheckResult => check_state
    );
}

impl Action {
    #[doc(hidden)]
    pub fn of_command(command: &Command) -> Vec<(Bytes, Action)> {
        Action::per_key(&command.clone().into())
    }
}

impl Operation {
    #[doc(hidden)]
    pub fn of_command(
        client: u64,
        command: &Command,
        interval: (u64, Option<u64>),
        outcome: Option<&Outcome>,
    ) -> Vec<Operation> {
        Operation::per_key(client, &command.clone().into(), interval, outcome)
    }
}

impl ReferenceModel {
    #[doc(hidden)]
    pub fn execute(&mut self, write: &Write) -> Outcome {
        self.execute_like(&write.clone().into(), &Reply::Nothing).into()
    }

    #[doc(hidden)]
    pub fn answer(&self, query: &Query, index: u64) -> Outcome {
        self.answer_like(&query.clone().into(), index, &Reply::Nothing).into()
    }

    deprecated!(fn entry(&mut self, stamp_ms: u64) => append);
}

impl World {
    deprecated!(fn judge(&mut self) -> CheckResult => check_history);
}

impl Directory {
    deprecated!(fn fill(&self, full: bool) => set_full);
    deprecated!(fn rot(&self, random: &mut Random) => flip_bit);
}

impl Disk {
    deprecated!(fn image(&self) -> &DurableState => durable);
    deprecated!(fn tend(&mut self, wanted_bytes: u64) -> Result<u64, JournalError> => preallocate);
    deprecated!(fn room_bytes(&self) -> u64 => available_bytes);
    deprecated!(fn fill(&mut self, full: bool) => set_full);
    deprecated!(
        fn audit(&mut self, journal_id: u64) -> CheckResult => check_corruption_is_detected
    );
    deprecated!(fn found(&mut self, recovered: &Recovered) => reset_durable);
}

impl Network {
    deprecated!(fn dials(&mut self, from: HostId, to: HostId) -> bool => set_pending_dial);
    deprecated!(fn dialled(&mut self, from: HostId, to: HostId) => clear_pending_dial);
    deprecated!(fn part(&mut self, name: u16, blocked: [u8; 8]) => partition);
    deprecated!(fn life_ends(&mut self, place: HostId) => on_crash);
    deprecated!(
        fn stragglers_arrive(&mut self, to: HostId, arrives: impl FnMut(u32)) => release_duplicates
    );
    deprecated!(fn hands_over_to(&self, place: HostId) -> bool => has_timeout_now_for);
}
