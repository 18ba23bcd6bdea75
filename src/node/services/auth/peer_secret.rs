//! Gives the cluster the secret that its servers [prove](crate::transport::handshake::proof) to
//! each other, and gives the peer port this server's keys.
//!
//! Every cluster gets a secret, so that a server which is down when the first password is set can
//! return. The leader demands it in a second entry, once every member has stored the first.

use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::Duration;

use super::passwords::{self, Digest, Parameters};
use super::{Accounts, Auth, users};
use crate::config::Password;
use crate::config::limits::PASSWORD_HASH_ITERATIONS;
use crate::kv::users::{DEFAULT_USER, PeerSecret, Secret, UserChange};
use crate::node::context::{Node, Setup};
use crate::node::error::ServeError;
use crate::node::peers::Peers;
use crate::raft::Raft;
use crate::raft::types::Index;
use crate::transport::handshake::proof::{ClusterKeys, Hasher, Passwords, PeerKeys};

/// A new cluster gets its secret at once. One that waits for an upgrade is checked less often.
const EARLY_INTERVAL: Duration = Duration::from_millis(20);
const EARLY_PERIOD: Duration = Duration::from_secs(30);
const LATER_INTERVAL: Duration = Duration::from_millis(250);

/// The keys of a server that has not recovered its log yet.
pub fn initial_keys(place: u32, password: Option<&Password>) -> PeerKeys {
    let hasher = password.map(|password| -> Hasher {
        let password = Digest::of(password.as_bytes());
        // A stranger chooses these. Fewer iterations would help it guess, and more waste time.
        Box::new(move |(iterations, salt)| {
            let is_usual = iterations == PASSWORD_HASH_ITERATIONS;
            is_usual.then(|| Parameters { iterations, salt }.hash(&password).hash)
        })
    });
    PeerKeys::new(place, hasher)
}

pub fn cluster_keys(accounts: &Arc<Accounts>) -> Option<ClusterKeys> {
    let PeerSecret { secret: Secret(secret), is_demanded } = *accounts.users.peer_secret()?;
    let is_required = is_demanded && accounts.anonymous_rights().is_none();
    let accounts = Arc::clone(accounts);
    let passwords = LazyLock::new(Box::new(move || admitting_passwords(&accounts)) as _);
    Some(ClusterKeys { secret, passwords, is_required })
}

/// A peer gets all keys, so only the password of a user who may take a backup admits one.
fn admitting_passwords(accounts: &Accounts) -> Passwords {
    let may_back_up = |name: &[u8]| accounts.rights(name).is_some_and(|it| it.may_back_up());
    let mut users = Vec::from_iter(accounts.users.iter());
    users.retain(|(name, user)| user.is_enabled() && may_back_up(name));
    users.sort_by_key(|(name, _)| ***name != *DEFAULT_USER);
    let hashes = users.iter().flat_map(|(_, user)| user.passwords());
    hashes.map(|it| ((it.iterations, it.salt), it.hash)).collect()
}

pub fn start(setup: &Setup, auth: &Auth, peers: &Peers) -> Result<(), ServeError> {
    peers.security().keys.set(cluster_keys(&auth.directory.current()));
    setup.threads.spawn("peer-secret", |node| run(node))
}

/// Ends once the secret is demanded.
fn run(node: &Node) {
    // An index at or after the entry with the secret.
    let mut stored_by: Option<Index> = None;
    loop {
        let is_early = node.started.elapsed() < EARLY_PERIOD;
        thread::sleep(if is_early { EARLY_INTERVAL } else { LATER_INTERVAL });
        let accounts = node.auth.directory.current();
        let is_committed = !node.auth.has_recovered_users();
        let may_propose = node.server.read(|it| it.raft().is_leader());
        let change = match accounts.users.peer_secret() {
            _ if !is_committed || accounts.is_provisional => continue,
            Some(PeerSecret { is_demanded: true, .. }) => {
                return log::info!("every voter has the cluster's secret");
            }
            _ if !may_propose => continue,
            None => UserChange::PeerSecret(Secret(passwords::random())),
            Some(_) => {
                let index = *stored_by
                    .get_or_insert_with(|| node.server.read(|it| it.raft().commit_index()));
                let is_everywhere = |raft: &Raft| {
                    raft.is_leader() && raft.match_indexes().all(|(_, at)| at >= index)
                };
                if !node.server.read(|it| is_everywhere(it.raft())) {
                    continue;
                }
                UserChange::DemandPeerSecret
            }
        };
        let _repeated_if_lost = users::submit(node, &change, 0);
    }
}
