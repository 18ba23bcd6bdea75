//! Divides the process's file descriptors among their uses (S65).
//!
//! A server that cannot open its next segment must stop, and one that cannot accept its peers is
//! useless. Clients therefore get only the descriptors that all other uses leave.

use rustix::process::{Resource, Rlimit, getrlimit, setrlimit};

use crate::config::limits::{BACKUPS_MAX, CLIENT_HANDSHAKES_MAX, RECYCLED_SEGMENTS_MAX};
use crate::config::memory::{MemoryPlan, Pool};
use crate::config::{ServerConfig, TlsMode};

/// Maximum number of HTTP connections. Each has a thread. A low `ulimit -n` lowers it.
const HTTP_CONNECTIONS_MAX: usize = 256;

/// The server's own needs. 20 are always open: the standard streams, the directory lock, four
/// directories, two listeners with their spares, the newest segment and its successor, the newest
/// snapshot, two pairs for polling and for signals, and the gauge of the memory. The rest are
/// temporary: snapshots in progress, replacement files, directory listings, connections about to be
/// refused.
const FOR_SERVER: usize = 28;

/// With TLS on the client port: a pair for polling, and the handshake that exceeds the limit.
const FOR_CLIENT_TLS: usize = 3;

/// With an HTTP port: its listener and spare, and the connection that waits for a place.
const FOR_HTTP: usize = 3;

/// With a Sentinel port: its listener and spare, and a connection beyond the limit.
const FOR_SENTINEL: u64 = 3;

/// For each polling thread after the first.
const FOR_POLLER: u64 = 2;

/// With more polling threads than this, the work that stays serial is the limit.
const DEFAULT_POLLERS_MAX: u64 = 8;

/// By default, each polling thread needs this much of the clients' memory. The allocator keeps
/// several MiB of pages for every thread that has handled requests, and no pool counts them.
const CLIENT_BYTES_PER_POLLER: u64 = 16 << 20;

/// By default, each polling thread needs this many descriptors, so that it has clients to serve.
const DESCRIPTORS_PER_POLLER: u64 = 128;

/// However low the limit, a scrape must leave connections for the probes.
const HTTP_CONNECTIONS_MIN: usize = 4;

/// Per peer: two connections, and two more while they are being replaced.
const FOR_PEER: usize = 4;

/// Descriptors are set aside for this many servers that join before the next restart.
const NEW_PEERS_MAX: usize = 2;

/// Connections to the peer port that have not finished their handshake.
const PEER_HANDSHAKES_MAX: usize = 64;

/// Under a low limit, each optional use gets at most one in this many descriptors.
const OPTIONAL_SHARE: usize = 16;

/// How many descriptors each use may hold.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct DescriptorLimits {
    pub clients: usize,
    /// Pending handshakes on the client port, even while all client connections are open.
    pub client_handshakes: usize,
    /// Pending handshakes on the peer port.
    pub peer_handshakes: usize,
    /// Obsolete segments kept for reuse.
    pub recycled_segments: usize,
    pub http_connections: usize,
    /// The number of polling threads.
    pub pollers: usize,
}

impl DescriptorLimits {
    /// Raises the soft limit to the hard limit, and divides it.
    pub fn new(config: &ServerConfig, plan: &MemoryPlan) -> DescriptorLimits {
        let clients_wanted = config.limits.connections;
        let peers = config.members.len() - 1;
        let has_client_tls = config.client_tls() != TlsMode::Off;
        let hard = getrlimit(Resource::Nofile).maximum;
        let _may_stay_lower = setrlimit(Resource::Nofile, Rlimit { current: hard, maximum: hard });
        let limit = getrlimit(Resource::Nofile).current;
        let (http_connections, rest) =
            if config.http_listen.is_some() { set_aside_for_http(limit) } else { (0, limit) };
        let for_sentinel = if config.sentinel_listen.is_some() { FOR_SENTINEL } else { 0 };
        let cores = std::thread::available_parallelism().map_or(1, usize::from);
        let pollers = match config.tuning.client_threads {
            _ if !config.tuning.fast_paths => 0,
            0 => default_pollers(cores as u64, plan.bytes(Pool::Clients), limit),
            threads => threads,
        };
        let for_pollers = FOR_POLLER * pollers.saturating_sub(1) as u64;
        let rest = rest.map(|rest| rest.saturating_sub(for_sentinel + for_pollers));
        let budget =
            DescriptorLimits::divide(clients_wanted, peers + NEW_PEERS_MAX, has_client_tls, rest);
        DescriptorLimits { http_connections, pollers, ..budget }
    }

    fn divide(
        clients_wanted: usize,
        peers: usize,
        has_client_tls: bool,
        limit: Option<u64>,
    ) -> DescriptorLimits {
        let limit = limit.and_then(|limit| usize::try_from(limit).ok()).unwrap_or(usize::MAX);
        let peer_handshakes = PEER_HANDSHAKES_MAX.min(limit / OPTIONAL_SHARE);
        let recycled_segments = RECYCLED_SEGMENTS_MAX.min(limit / OPTIONAL_SHARE);
        let others =
            FOR_SERVER + peers * FOR_PEER + BACKUPS_MAX + peer_handshakes + recycled_segments;
        let (for_tls, client_handshakes) = match has_client_tls {
            true => (FOR_CLIENT_TLS, CLIENT_HANDSHAKES_MAX.min(limit / OPTIONAL_SHARE)),
            false => (0, 0),
        };
        let clients =
            clients_wanted.min(limit.saturating_sub(others + for_tls + client_handshakes));
        DescriptorLimits {
            clients,
            client_handshakes,
            peer_handshakes,
            recycled_segments,
            ..DescriptorLimits::default()
        }
    }
}

/// Half of the cores, unless the server is too small for that many threads.
fn default_pollers(cores: u64, client_bytes: u64, limit: Option<u64>) -> usize {
    let by_descriptors = limit.unwrap_or(u64::MAX) / DESCRIPTORS_PER_POLLER;
    let pollers = (cores / 2).min(client_bytes / CLIENT_BYTES_PER_POLLER).min(by_descriptors);
    pollers.clamp(1, DEFAULT_POLLERS_MAX) as usize
}

/// Returns the limit on HTTP connections, and the descriptors that are left.
fn set_aside_for_http(limit: Option<u64>) -> (usize, Option<u64>) {
    let share =
        limit.and_then(|it| usize::try_from(it).ok()).unwrap_or(usize::MAX) / OPTIONAL_SHARE;
    let connections = share.clamp(HTTP_CONNECTIONS_MIN, HTTP_CONNECTIONS_MAX);
    (connections, limit.map(|limit| limit.saturating_sub((connections + FOR_HTTP) as u64)))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn the_scarcest_resource_decides_the_default_number_of_pollers() {
        assert_eq!([1, 8, 64].map(|cores| default_pollers(cores, 256 << 20, None)), [1, 4, 8]);
        assert_eq!([4, 32, 128].map(|mib| default_pollers(16, mib << 20, None)), [1, 2, 8]);
        assert_eq!([64, 256, 1024].map(|it| default_pollers(16, 256 << 20, Some(it))), [1, 2, 8]);
    }

    /// S65
    #[test]
    fn clients_leave_the_journal_and_the_peers_their_descriptors() {
        let plenty = DescriptorLimits {
            clients: 4096,
            client_handshakes: 0,
            peer_handshakes: 64,
            recycled_segments: 10,
            ..DescriptorLimits::default()
        };
        assert_eq!(DescriptorLimits::divide(4096, 2, false, None), plenty);
        assert_eq!(DescriptorLimits::divide(4096, 2, false, Some(1 << 20)), plenty);
        let some = DescriptorLimits { clients: 1024 - 28 - 8 - 4 - 64 - 10, ..plenty };
        assert_eq!(DescriptorLimits::divide(4096, 2, false, Some(1024)), some);
        let with_tls =
            DescriptorLimits { clients: some.clients - 3 - 64, client_handshakes: 64, ..some };
        assert_eq!(DescriptorLimits::divide(4096, 2, true, Some(1024)), with_tls);
        let clients = 64 - 28 - 8 - 4 - 4 - 4;
        let few = DescriptorLimits { clients, peer_handshakes: 4, recycled_segments: 4, ..plenty };
        assert_eq!(DescriptorLimits::divide(4096, 2, false, Some(64)), few);
        assert_eq!(DescriptorLimits::divide(4096, 8, false, Some(10)).clients, 0);
        assert_eq!(set_aside_for_http(Some(1024)), (64, Some(1024 - 64 - 3)));
        assert_eq!(set_aside_for_http(None), (256, None));
    }
}
