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

pub use self::discovery::Discovery;
use crate::node::context::Setup;
use crate::node::error::ServeError;
use crate::node::notifier::notifier;
use crate::node::peers::Peers;

/// Also starts a sender for each peer.
pub fn start(setup: &Setup, peers: &Arc<Peers>) -> Result<Discovery, ServeError> {
    let (read_again, wakeups) = notifier();
    setup.threads.spawn("discovery", move |node| discovery::thread::run(node, &wakeups))?;
    let discovery = Discovery::new(setup, peers, read_again);
    discovery.refresh().map(|()| discovery)
}
