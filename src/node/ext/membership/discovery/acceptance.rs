//! Decides which servers may connect to this one.
//!
//! A server that was down may know none of the current members, and can learn of them only by
//! accepting one. The first matching row applies:
//!
//! | The dialler | Accepted |
//! |---|---|
//! | has been replaced | no, and it is told so |
//! | is in `cluster.toml`, the roster or the address cache | yes |
//! | is a voter in this server's log | yes |
//! | has joined a cluster and votes in it, and this server waits for its first entry | yes |
//! | has a newer roster, with this server's directory, and this server has no leader | yes |
//! | is any other | no |
//!
//! The record of the directory shows that both share one history. A former member of a cluster that
//! has since been founded again, or restored, under the same id does not have it.

use std::sync::Arc;
use std::time::Instant;

use super::Discovery;
use crate::config::Addresses;
use crate::config::naming::{is_server_id, place};
use crate::node::error::ServeError;
use crate::node::links::Link;
use crate::node::logging::sampler::level_if_persistent;
use crate::raft::types::ServerId;
use crate::transport::handshake::{
    ClusterVersions, Identity, Introduction, PeerHistory, Run, Standing, Verdict,
};

/// What this server and an unknown dialler know about each other.
#[derive(Clone, Copy, Debug, Default)]
struct Evidence {
    is_our_voter: bool,
    /// It has joined a running cluster, and is a voter in its own log.
    has_joined_and_votes: bool,
    we_have_no_log: bool,
    has_newer_roster: bool,
    knows_our_directory: bool,
    we_have_a_leader: bool,
}

impl Evidence {
    fn suffices(self) -> bool {
        self.is_our_voter
            || self.has_joined_and_votes && self.we_have_no_log
            || self.has_newer_roster && self.knows_our_directory && !self.we_have_a_leader
    }
}

impl Discovery {
    /// Takes an accepted connection, and returns the link to its peer; `None` if that has just been
    /// replaced. Call `disconnected` at the connection's end in any case.
    pub fn connected(
        &self,
        peer: ServerId,
        introduction: Option<&Introduction>,
    ) -> Result<Option<Arc<Link>>, ServeError> {
        let mut state = self.state.lock();
        *state.incoming.entry(peer).or_default() += 1;
        if let Some(introduction) = introduction
            && let Some(addresses) = addresses_of(introduction)
        {
            self.peers.set_announced_address(peer, addresses.peer.clone());
            self.peers.book.write().hear(peer.0, addresses, introduction.pinned_at);
        }
        self.read_again.notify(); // it may have moved
        self.adapt(&mut state).map(|()| self.links.get(peer))
    }

    /// Takes the end of a connection.
    pub fn disconnected(&self, peer: ServerId) -> Result<(), ServeError> {
        let mut state = self.state.lock();
        state.incoming.entry(peer).and_modify(|count| *count -= 1);
        state.incoming.retain(|_, count| *count > 0);
        self.adapt(&mut state)
    }

    fn evidence(&self, theirs: &Identity, standing: &Standing, it: &Introduction) -> Evidence {
        let ours = self.peers.identity();
        let revision = self.peers.book.read().revision();
        self.server.read(|server| {
            let raft = server.raft();
            let is_live = |leader| leader == ours.server || raft.is_connected(leader);
            Evidence {
                is_our_voter: raft.membership().contains(theirs.server),
                has_joined_and_votes: theirs.has_joined && standing.voters.contains(&theirs.server),
                we_have_no_log: raft.membership().is_unknown(),
                has_newer_roster: it.roster_revision > revision,
                knows_our_directory: it.acceptor_directory.is_some()
                    && it.acceptor_directory == ours.directory,
                we_have_a_leader: raft.leader().is_some_and(is_live),
            }
        })
    }
}

/// `None` if they are invalid, because they will be dialled, logged and sent to clients.
fn addresses_of(introduction: &Introduction) -> Option<Addresses> {
    let Introduction { client, peer, http, .. } = introduction.clone();
    Some(Addresses::new(client, peer, http)).filter(|addresses| addresses.check().is_ok())
}

/// For incoming handshakes.
impl PeerHistory for Discovery {
    fn last_met(&self, peer: ServerId) -> Option<Run> {
        self.peers.last_met(peer)
    }

    fn recognise(&self, theirs: &Identity, our_run: Option<Run>) -> Result<(), String> {
        self.peers.recognise(theirs, our_run)
    }

    fn cluster_versions(&self) -> ClusterVersions {
        self.peers.cluster_versions()
    }

    fn standing(&self, peer: ServerId) -> Option<Standing> {
        self.peers.standing(peer)
    }

    fn observe(&self, peer: ServerId, verdict: Verdict, theirs: Option<Standing>) {
        self.peers.observe(peer, verdict, theirs);
    }

    fn note_cluster_version(&self, peer: ServerId, supported: u32) {
        self.peers.note_cluster_version(peer, supported);
    }

    fn replacement_of(&self, server: ServerId) -> Option<ServerId> {
        let current = self.peers.book.read().current(server.0);
        current.filter(|current| *current > server.0).map(ServerId)
    }

    fn accepts_introduction(&self, theirs: &Identity, log: &Standing, it: &Introduction) -> bool {
        let id = theirs.server.0;
        is_server_id(id)
            && place(id) != place(self.config.id)
            && addresses_of(it).is_some()
            && self.evidence(theirs, log, it).suffices()
    }

    fn has_become_a_peer(&self, server: ServerId) -> bool {
        let found = self.look_up(server);
        if let Err(reason) = &found
            && let Some(times) = self.warnings.count(reason, Instant::now())
        {
            // This server may be about to apply the entry that admits it.
            let level = level_if_persistent(times);
            log::log!(level, "unknown server {server} tried to connect times={times}: {reason}");
        }
        found.is_ok()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_unknown_server_needs_all_of_one_kind_of_evidence() {
        let none = Evidence::default();
        assert!(!none.suffices());
        assert!(Evidence { is_our_voter: true, we_have_a_leader: true, ..none }.suffices());

        let first_contact = Evidence { has_joined_and_votes: true, we_have_no_log: true, ..none };
        assert!(first_contact.suffices());
        assert!(!Evidence { has_joined_and_votes: false, ..first_contact }.suffices());
        assert!(!Evidence { we_have_no_log: false, ..first_contact }.suffices());

        let we_lag = Evidence { has_newer_roster: true, knows_our_directory: true, ..none };
        assert!(we_lag.suffices());
        assert!(!Evidence { has_newer_roster: false, ..we_lag }.suffices());
        assert!(!Evidence { knows_our_directory: false, ..we_lag }.suffices());
        assert!(!Evidence { we_have_a_leader: true, ..we_lag }.suffices());
    }
}
