//! Keeps [log time](crate::server::clock) close to real time, and replicates the time of day.
//!
//! | file | job |
//! |---|---|
//! | `timestamps` | decides when an idle leader appends an entry with only a timestamp |
//! | `late_entries` | makes up for an entry that arrived late, if this server is elected |
//! | `downtime` | makes up for the time for which servers were down |
//! | `clock_offset` | keeps on disk what it takes to measure that time |
//! | `time_of_day` | keeps the replicated time of day equal to the leader's wall clock |

mod clock_offset;
mod downtime;
mod late_entries;
mod time_of_day;
mod timestamps;

use std::collections::BTreeSet;

pub(crate) use self::clock_offset::CLOCK_OFFSET_EXCESS_MS_MAX;
use self::clock_offset::RecordedOffset;
use self::downtime::Restart;
pub(crate) use self::late_entries::may_set_deadline;
use self::time_of_day::LoggedOffset;
use self::timestamps::LastEntry;
use crate::raft::types::{EntryId, Index, ServerId, Term, Timestamp};
use crate::server::Server;
use crate::server::clock::LogClock;

/// What a server knows about time, other than its log clock.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(in crate::server) struct Time {
    /// `restart` is present or `late_ms` is not 0, so the log clock may have missed some time.
    pub(in crate::server) may_be_behind: bool,
    /// Present until the log changes for the first time.
    restart: Option<Restart>,
    /// How late the last entry in the log is known to have arrived.
    late_ms: u64,
    recorded_offset: Option<RecordedOffset>,
    /// The clocks may have moved apart since `recorded_offset` was last checked.
    pub(in crate::server) may_need_clock_offset: bool,

    /// Peers that have connected and not sent a message yet.
    pub(in crate::server) newly_connected: BTreeSet<ServerId>,
    /// A peer has rejoined and may know only an old timestamp.
    pub(in crate::server) is_timestamp_due: bool,
    /// Until this monotonic time, a read may be waiting for a timestamp entry.
    pub(in crate::server) has_readers_until_ms: u64,
    last_entry: Option<LastEntry>,

    /// The wall clock minus the monotonic clock. It changes only when the wall clock steps.
    wall_minus_monotonic_ms: Option<i64>,
    /// The term in which this server last led, and the last offset in its log in that term.
    logged: Option<(Term, Option<LoggedOffset>)>,
    /// `Server::cluster` reflects at least the entries up to this index.
    pub(in crate::server) reported_index: Index,
    /// The latest log time that came with a read index, and its sender's term.
    leader_time: Option<(Term, Timestamp)>,
    /// The index of the latest known correction of the time of day, and the term of the leader that
    /// has it in its log.
    pub(in crate::server) correction: Option<(Term, Index)>,
}

/// A server's three clocks at one moment.
#[derive(Clone, Copy)]
pub(in crate::server) struct Clocks {
    pub(in crate::server) log: Timestamp,
    pub(in crate::server) monotonic_ms: u64,
    /// `None` if it has not been reported, or the cluster version is too low to use it.
    pub(in crate::server) wall_ms: Option<u64>,
}

impl Time {
    pub(in crate::server) fn at_start() -> Time {
        Time { may_be_behind: true, restart: Some(Restart::default()), ..Time::default() }
    }
}

impl Server {
    /// Reports the wall clock, in milliseconds since the Unix epoch, as of the last `set_time`.
    /// Call it at least at every tick. Without it, absolute deadlines are in log time, and log time
    /// stops while the servers are down.
    pub fn set_time_of_day(&mut self, unix_ms: u64) {
        let difference_ms = unix_ms.checked_signed_diff(self.clock.monotonic_ms());
        if difference_ms != self.time.wall_minus_monotonic_ms {
            self.time.wall_minus_monotonic_ms = difference_ms;
            self.is_upkeep_due = true;
            self.time.may_need_clock_offset = true;
        }
        self.publish_log_time();
    }

    /// Reports the last result of `take_clock_offset` before this start. Without it, the time for
    /// which the server was down does not count.
    pub fn restore_clock_offset(&mut self, offset_ms: i64) {
        self.time.recorded_offset = Some(RecordedOffset { offset_ms, recorded_at_ms: 0 });
        self.publish_log_time();
    }

    pub(in crate::server) fn next_clock_offset(&mut self) -> Option<i64> {
        self.time.next_clock_offset(self.read_clocks(), &self.raft)
    }

    pub(in crate::server) fn read_clocks(&self) -> Clocks {
        let monotonic_ms = self.clock.monotonic_ms();
        let wall_ms = (self.time.wall_minus_monotonic_ms)
            .map(|difference_ms| monotonic_ms.saturating_add_signed(difference_ms));
        Clocks { log: self.clock.now(), monotonic_ms, wall_ms }
    }

    /// The log has changed, and has set the log clock forward or back. `previous` was its last
    /// entry, and `before` the clock.
    pub(in crate::server) fn observe_clock_jump(&mut self, previous: EntryId, before: &LogClock) {
        let time = &mut self.time;
        time.observe_lateness(&self.raft, previous, before, self.clock.now());
        time.restart = None;
        time.may_be_behind = time.late_ms > 0;
        time.may_need_clock_offset = true;
        self.is_upkeep_due |= self.raft.is_leader(); // the time of day has jumped too
        self.publish_log_time();
    }
}
