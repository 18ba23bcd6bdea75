//! Plain data that every part of the simulator shares. Depends on no other part.

mod features;
mod hosts;
mod random;
mod stats;
mod time;
mod trace;
mod violation;

pub(super) use features::Feature;
pub use hosts::HostId;
pub(super) use hosts::{HOSTS_MAX, HostSet, all_hosts, host_of, hosts_in, id_of};
pub(super) use random::stream;
pub use random::{PerTenThousand, Random};
pub use stats::Stats;
pub(crate) use time::START_UNIX_MS;
pub use time::{Micros, TICK};
pub use trace::Trace;
pub(super) use violation::ASSERTION;
pub use violation::{CheckResult, Violation, ensure};
