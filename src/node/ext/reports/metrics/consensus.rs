//! The metrics of Raft: role, elections, log, peers and snapshots.

use std::sync::atomic::Ordering::Relaxed;

use crate::node::commands::status;
use crate::node::context::Node;
use crate::node::services::stats::measurements::Measurements;
use crate::node::services::stats::scrape::{Scrape, Value};
use crate::protocol::introspect::{PeerReport, PeerState, RoleName, StatusReport};
use crate::raft::types::ServerId;
use crate::server::Server;

pub fn collect(node: &Node, out: &mut Scrape) {
    let status = status(node);
    let measured = &node.server.measurements;
    role(&status, out);
    let replicas: Vec<u32> = node.server.read(|it| it.read_replicas().map(|id| id.0).collect());
    let is_replica = replicas.contains(&status.server);
    out.gauge("is_read_replica", "Whether this server is a read replica.", is_replica.into());
    out.gauge("read_replicas", "The read replicas of the cluster.", replicas.len() as u64);
    out.gauge("ready", "Whether /readyz succeeds.", node.readiness.check_ready().is_ok().into());
    let version = node.server.read(|server| server.cluster().version().0);
    out.gauge("cluster_version", "The cluster version in force.", version.into());
    let elections = &measured.elections;
    let changes = &measured.leader_changes;
    out.counter("elections", "Elections in which this server campaigned.", elections.load(Relaxed));
    out.counter("leader_changes", "Terms whose leader this server saw.", changes.load(Relaxed));
    let help = "Times that this server has replaced a leader without a leadership transfer.";
    let unplanned = node.server.read(Server::unplanned_leader_changes);
    out.counter("unplanned_leader_changes", help, unplanned);
    let help = "Batches of reads that this server has confirmed by its lease.";
    out.counter("lease_confirmations", help, node.server.read(Server::lease_confirmations));
    log(&status, measured, out);
    peers(&status, &replicas, node, out);
    snapshots(&status, measured, out);
}

fn role(status: &StatusReport, out: &mut Scrape) {
    let roles = out.family("role", "1 for this server's role, 0 for the others.");
    for role in [RoleName::Leader, RoleName::Follower, RoleName::Candidate, RoleName::PreCandidate]
    {
        roles.add(&[("role", &role.to_string())], Value::Gauge((role == status.role).into()));
    }
    out.gauge("is_leader", "Whether this server leads.", (status.role == RoleName::Leader).into());
    out.gauge("has_leader", "Whether this server knows a leader.", status.leader.is_some().into());
    out.gauge("is_voter", "Whether this server is a voter.", status.votes.into());
    out.gauge("term", "The current term.", status.term);
}

fn log(status: &StatusReport, measured: &Measurements, out: &mut Scrape) {
    out.gauge("first_index", "The first entry that has not been compacted.", status.first_index);
    out.gauge("last_index", "The last entry of the log.", status.last_index);
    out.gauge("durable_index", "The last entry on disk.", status.durable_index);
    out.gauge("commit_index", "The last entry known to be committed.", status.commit);
    out.gauge("applied_index", "The last entry given to the state machine.", status.applied);
    let help = "The time of a write to the journal with its sync.";
    out.add("fsync_duration_seconds", help, Value::Histogram(measured.fsync.read()));
    let help = "The time from appending a batch of entries as leader to committing it.";
    out.add("commit_duration_seconds", help, Value::Histogram(measured.commit.read()));
}

/// A frozen peer stays connected, so its last message must also be recent. That is known only
/// between a leader and its followers, because other servers exchange no regular messages.
fn peers(status: &StatusReport, replicas: &[u32], node: &Node, out: &mut Scrape) {
    let timeout_ms = node.config.raft.election_ms[1];
    let is_up = |peer: &PeerReport| {
        peer.state != PeerState::Down && peer.last_contact_ms.is_none_or(|ms| ms <= timeout_ms)
    };
    let voters = || status.peers.iter().filter(|peer| peer.votes);
    let own = u64::from(status.votes);
    out.gauge("voters", "The voters of the cluster.", own + voters().count() as u64);
    let up = own + voters().filter(|peer| is_up(peer)).count() as u64;
    let help = "The voters whose peer_up is 1, and this server if it votes.";
    out.gauge("voters_up", help, up);

    // A removed server may still be connected. Only the leader knows the learner.
    let is_member =
        |it: &&PeerReport| it.votes || it.match_index.is_some() || replicas.contains(&it.id);
    let members = || status.peers.iter().filter(is_member);
    let mut per_peer = |name, help, value: &dyn Fn(&PeerReport) -> Option<Value>| {
        let family = out.family(name, help);
        for (id, value) in members().filter_map(|peer| Some((peer.id, value(peer)?))) {
            family.add(&[("peer", &id.to_string())], value);
        }
    };
    let help = "Whether the peer is connected and, if this server leads, responds.";
    per_peer("peer_up", help, &|peer| Some(Value::Gauge(is_up(peer).into())));
    per_peer("peer_lag_entries", "Entries of this leader that the peer has not stored.", &|peer| {
        Some(Value::Gauge(status.last_index.saturating_sub(peer.match_index?)))
    });
    per_peer("peer_match_index", "The last entry that the peer has stored.", &|peer| {
        peer.match_index.map(Value::Gauge)
    });
    per_peer("peer_last_contact_seconds", "The time since the peer's last message.", &|peer| {
        Some(Value::Seconds(peer.last_contact_ms? as f64 / 1000.0))
    });
    per_peer("peer_round_trip_seconds", "The shortest of the last five pings.", &|peer| {
        let link = node.links.get(ServerId(peer.id))?;
        let estimate = link.round_trip.lock().estimate();
        estimate.map(|it| Value::Seconds(it.as_secs_f64()))
    });
}

fn snapshots(status: &StatusReport, measured: &Measurements, out: &mut Scrape) {
    out.gauge("snapshot_index", "The last entry of the newest snapshot.", status.snapshot);
    out.gauge("snapshot_size_bytes", "The size of the newest snapshot.", status.snapshot_bytes);
    let events = out.family("snapshots", "Snapshots, by what has happened to them.");
    for (event, counter) in [
        ("saved", &measured.snapshots_saved),
        ("failed", &measured.snapshot_failures),
        ("sent", &measured.snapshots_sent),
        ("installed", &measured.snapshots_installed),
    ] {
        events.add(&[("event", event)], Value::Counter(counter.load(Relaxed)));
    }
    let help = "The time of writing a snapshot.";
    out.add("snapshot_duration_seconds", help, Value::Histogram(measured.snapshot.read()));
}
