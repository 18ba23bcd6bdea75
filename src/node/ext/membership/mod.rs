//! Who the other servers are, and how a server becomes one of them.
//!
//! | folder | contents |
//! |---|---|
//! | [`bootstrap`] | how a server with an empty or damaged directory founds or joins the cluster |
//! | [`founding`] | keeps new servers from founding a cluster that exists already |
//! | [`discovery`] | a link for each peer that this server must reach, and who may connect |
//! | [`commands`] | RAFT ADD, REMOVE, TRANSFER and MEMBERS, and `raft-server member` |

pub(crate) mod bootstrap;
pub(crate) mod commands;
pub mod discovery;
pub mod founding;

use std::sync::Arc;
use std::time::Duration;

pub use self::discovery::Discovery;
use crate::config;
use crate::kv::roster;
use crate::node::context::{Node, Setup};
use crate::node::error::ServeError;
use crate::node::notifier::{Wakeups, notifier};
use crate::node::peers::Peers;
use crate::node::services::problems::Problem;

/// Also starts a sender for each peer.
pub fn start(setup: &Setup, peers: &Arc<Peers>) -> Result<Discovery, ServeError> {
    let (read_again, wakeups) = notifier();
    setup.threads.spawn("discovery", move |node| run_discovery(node, &wakeups))?;
    let discovery = Discovery::new(setup, peers, read_again);
    discovery.refresh().map(|()| discovery)
}

/// Polling keeps the roster off the path of a request. A server that connects does not wait for it.
const POLL_INTERVAL: Duration = Duration::from_millis(50);

/// Follows the roster, writes the address cache, and reads `cluster.toml` when a peer has
/// connected, in case that peer has moved. The peer receiver does not read the file itself: if the
/// file's disk hung, this server would stop receiving messages although its data disk works.
fn run_discovery(node: &Node, wakeups: &Wakeups) {
    let mut has_failed = false;
    loop {
        let must_read = wakeups.wait_timeout(POLL_INTERVAL) || has_failed;
        let result = node.membership.poll(must_read);
        if let Err(error) = &result
            && !has_failed
        {
            log::warn!("cannot add a peer, and will keep trying: {error}");
        }
        has_failed = result.is_err();
        node.membership.store();
    }
}

/// The replicated form of a server's addresses.
fn for_roster(config::Addresses { client, peer, http }: config::Addresses) -> roster::Addresses {
    roster::Addresses { client, peer, http }
}

pub fn problems(node: &Node, out: &mut Vec<Problem>) {
    if let Some(new) = node.membership.pending_addresses() {
        let what =
            format!("this server has new addresses, client={} peer={}", new.client, new.peer);
        out.push(Problem::warning("new-addresses", what, "restart it to listen there"));
    }
}
