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

#[doc(hidden)]
pub mod absence {
    pub use crate::sim::nemesis::Outage as Absence;
}

#[doc(hidden)]
pub mod checks {
    pub use crate::sim::base::{CheckResult as Checked, Violation, ensure};
    pub use crate::sim::check::SafetyChecker as Checks;
}

#[doc(hidden)]
pub mod chronicle {
    pub use crate::sim::check::ReferenceModel as Chronicle;
}

#[doc(hidden)]
pub mod clients;

#[doc(hidden)]
pub mod disk {
    pub use crate::sim::check::DurableState as Image;
    pub use crate::sim::nemesis::CrashKind as Ending;
    pub use crate::sim::world::{Disk, Startup as Start, WriteOutcome as Outcome};
}

#[doc(hidden)]
pub mod faults {
    pub use crate::sim::base::TICK;
    pub use crate::sim::nemesis::{Fault, FaultKind, Kinds, LeaderFault, Trigger as Moment};
}

#[doc(hidden)]
pub mod files {
    pub use crate::sim::world::{Directory, OpenFile, OpenFile as ReadFile};
}

#[doc(hidden)]
pub mod network {
    pub use crate::sim::world::{Network, Packet, Sent};
}

pub(crate) mod plan {
    pub use crate::sim::plan::{
        ClientProfile as ClientHabits, DiskProfile as DiskHabits, NetworkProfile as NetworkHabits,
    };
}

#[doc(hidden)]
pub mod queue {
    pub use crate::sim::base::{HostId as Place, Micros};
    pub use crate::sim::world::{Event, Queue, Worker};
}

#[doc(hidden)]
pub mod random {
    pub use crate::sim::base::{PerTenThousand, Random};
}

#[doc(hidden)]
pub mod report {
    pub use crate::sim::base::{Stats, Trace};
}

#[deprecated(note = "use `run_with_progress`")]
#[doc(hidden)]
pub fn run_telling(options: &Options, progress: impl FnMut(&Report)) -> Report {
    crate::sim::run_with_progress(options, progress)
}

impl Random {
    #[deprecated(note = "use `stream`")]
    #[doc(hidden)]
    pub fn part(seed: u64, part: u64) -> Random {
        Self::stream(seed, part)
    }
}

impl Trace {
    #[deprecated(note = "use `printed`")]
    #[doc(hidden)]
    pub fn aloud(step: u64) -> Trace {
        Self::printed(step)
    }

    #[deprecated(note = "use `record`")]
    #[doc(hidden)]
    pub fn tell(&mut self, now: Micros, step: u64, line: String) {
        self.record(now, step, line);
    }
}

impl Plan {
    #[deprecated(note = "use `stabilize`")]
    #[doc(hidden)]
    pub fn make_peace(&mut self) {
        self.stabilize();
    }

    #[deprecated(note = "use `entry_latency_max`")]
    #[doc(hidden)]
    pub fn entry_takes_max(&self) -> Micros {
        self.entry_latency_max()
    }

    #[deprecated(note = "use `chunk_latency_max`")]
    #[doc(hidden)]
    pub fn chunk_takes_max(&self) -> Micros {
        self.chunk_latency_max()
    }
}

impl DurableState {
    #[deprecated(note = "use `recovered_from`")]
    #[doc(hidden)]
    pub fn of(recovered: &Recovered) -> DurableState {
        Self::recovered_from(recovered)
    }

    #[deprecated(note = "use `contains`")]
    #[doc(hidden)]
    pub fn holds(&self, id: EntryId) -> bool {
        self.contains(id)
    }
}

impl SafetyChecker {
    #[deprecated(note = "use `after_recovery`")]
    #[doc(hidden)]
    pub fn recovered(
        &mut self,
        place: HostId,
        image: &DurableState,
        found: &Recovered,
    ) -> CheckResult {
        self.after_recovery(place, image, found)
    }

    #[deprecated(note = "use `before_send`")]
    #[doc(hidden)]
    pub fn promise(
        &self,
        raft: &Raft,
        to: HostId,
        message: &Message,
        image: &DurableState,
    ) -> CheckResult {
        self.before_send(raft, to, message, image)
    }

    #[deprecated(note = "use `after_apply`")]
    #[doc(hidden)]
    pub fn applied(
        &mut self,
        place: HostId,
        index: u64,
        request: RequestId,
        new: bool,
    ) -> CheckResult {
        self.after_apply(place, index, request, new)
    }

    #[deprecated(note = "use `check_state`")]
    #[doc(hidden)]
    pub fn state(&mut self, place: HostId, machine: &StateMachine) -> CheckResult {
        self.check_state(place, machine)
    }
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

    #[deprecated(note = "use `append`")]
    #[doc(hidden)]
    pub fn entry(&mut self, stamp_ms: u64) {
        self.append(stamp_ms);
    }
}

impl World {
    #[deprecated(note = "use `check_history`")]
    #[doc(hidden)]
    pub fn judge(&mut self) -> CheckResult {
        self.check_history()
    }
}

impl Directory {
    #[deprecated(note = "use `set_full`")]
    #[doc(hidden)]
    pub fn fill(&self, full: bool) {
        self.set_full(full);
    }

    #[deprecated(note = "use `flip_bit`")]
    #[doc(hidden)]
    pub fn rot(&self, random: &mut Random) {
        self.flip_bit(random);
    }
}

impl Disk {
    #[deprecated(note = "use `durable`")]
    #[doc(hidden)]
    pub fn image(&self) -> &DurableState {
        self.durable()
    }

    #[deprecated(note = "use `preallocate`")]
    #[doc(hidden)]
    pub fn tend(&mut self, wanted_bytes: u64) -> Result<u64, JournalError> {
        self.preallocate(wanted_bytes)
    }

    #[deprecated(note = "use `available_bytes`")]
    #[doc(hidden)]
    pub fn room_bytes(&self) -> u64 {
        self.available_bytes()
    }

    #[deprecated(note = "use `set_full`")]
    #[doc(hidden)]
    pub fn fill(&mut self, full: bool) {
        self.set_full(full);
    }

    #[deprecated(note = "use `check_corruption_is_detected`")]
    #[doc(hidden)]
    pub fn audit(&mut self, journal_id: u64) -> CheckResult {
        self.check_corruption_is_detected(journal_id)
    }

    #[deprecated(note = "use `reset_durable`")]
    #[doc(hidden)]
    pub fn found(&mut self, recovered: &Recovered) {
        self.reset_durable(recovered);
    }
}

impl Network {
    #[deprecated(note = "use `set_pending_dial`")]
    #[doc(hidden)]
    pub fn dials(&mut self, from: HostId, to: HostId) -> bool {
        self.set_pending_dial(from, to)
    }

    #[deprecated(note = "use `clear_pending_dial`")]
    #[doc(hidden)]
    pub fn dialled(&mut self, from: HostId, to: HostId) {
        self.clear_pending_dial(from, to);
    }

    #[deprecated(note = "use `partition`")]
    #[doc(hidden)]
    pub fn part(&mut self, name: u16, blocked: [u8; 8]) {
        self.partition(name, blocked);
    }

    #[deprecated(note = "use `on_crash`")]
    #[doc(hidden)]
    pub fn life_ends(&mut self, place: HostId) {
        self.on_crash(place);
    }

    #[deprecated(note = "use `release_duplicates`")]
    #[doc(hidden)]
    pub fn stragglers_arrive(&mut self, to: HostId, arrives: impl FnMut(u32)) {
        self.release_duplicates(to, arrives);
    }

    #[deprecated(note = "use `has_timeout_now_for`")]
    #[doc(hidden)]
    pub fn hands_over_to(&self, place: HostId) -> bool {
        self.has_timeout_now_for(place)
    }
}
