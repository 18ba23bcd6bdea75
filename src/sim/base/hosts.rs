//! How simulated machines are numbered. Host 0 runs server `n1` or a replacement for it, host 1
//! runs `n2`, and so on.

use crate::config::naming;
use crate::raft::types::ServerId;

/// A simulated machine, numbered from 0 so that it can index an array or a bit set.
pub type HostId = u8;

/// A set of hosts, one bit each.
pub(crate) type HostSet = u8;

/// The number of hosts that a [`HostSet`] can hold.
pub(crate) const HOSTS_MAX: usize = 8;

/// The first server of this host.
pub(crate) fn id_of(host: HostId) -> ServerId {
    ServerId(u32::from(host) + 1)
}

pub(crate) fn host_of(server: ServerId) -> HostId {
    (naming::place(server.0) - 1) as HostId
}

/// Every host of a cluster of this size.
pub(crate) fn all_hosts(servers: usize) -> HostSet {
    ((1u16 << servers) - 1) as HostSet
}

/// The members of `set`, in ascending order.
pub(crate) fn hosts_in(set: HostSet) -> impl Iterator<Item = HostId> {
    (0..HOSTS_MAX as HostId).filter(move |host| set & (1 << host) != 0)
}
