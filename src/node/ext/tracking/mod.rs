//! Client-side caching: CLIENT TRACKING, and the delivery of invalidations.
//!
//! Every server applies every write, so tracking is local and nothing about it is replicated. The
//! applier records reads and invalidates keys in the order in which it executes them (`observer`).
//! A change therefore either precedes a read, or finds that read in the table. The connection then
//! keeps this order in its output.
//!
//! An unnecessary invalidation is harmless. So whenever the server cannot name the keys, it
//! invalidates all of them, and if it cannot deliver that either, it closes the connection.

pub(crate) mod connection;
mod observer;
pub mod table;

use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;

use self::connection::{Notice, Tracker};
pub use self::observer::TrackingObserver;
pub use self::table::SharedTracking;
use crate::config::memory::Pool;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::node::client::Client;
use crate::node::client::answer::refuse_listener;
use crate::node::client::connection::View;
use crate::node::client::reply_queue::BacklogLimit;
use crate::node::context::{Node, Setup};
use crate::protocol::types::{Invalidation, TrackingOptions};
use crate::server::gateway::ClientId;

pub fn start(setup: &Setup) -> SharedTracking {
    SharedTracking::new(setup.limit(Pool::Tracking))
}

/// CLIENT TRACKING: on with these options, or else off.
pub fn set(node: &Node, client: &Client, options: Option<&TrackingOptions>) -> Reply {
    let Some(options) = options else {
        with_tracker(client, |tracker, view| tracker.set_tracking(None, view));
        leave_if_off(node, client);
        return Reply::Ok;
    };
    if let Err(unhealthy) = node.health() {
        return refuse_listener(unhealthy);
    }
    if options.redirect.is_some_and(|id| redirect_target(node, client, id).is_none()) {
        return Reply::err(
            "The client ID you want redirect to does not exist on this server, or belongs to \
             another user",
        );
    }
    leave_if_off(node, client);
    if let Err(too_many) = node.tracking.update(|table| table.join(client.id, &options.prefixes)) {
        return too_many.into();
    }
    with_tracker(client, |tracker, view| tracker.set_tracking(Some(options.clone()), view));
    Reply::Ok
}

/// RESET turns tracking off in the session alone. The client stays in the table, and gets nothing,
/// until its next CLIENT TRACKING or the end of its connection.
fn leave_if_off(node: &Node, client: &Client) {
    if client.with_connection(|connection| connection.session().tracking().is_none()) {
        node.tracking.update(|table| table.leave(client.id));
    }
}

/// The connection with this id, if it is open on the client port and has the same user as `client`.
fn redirect_target(node: &Node, client: &Client, id: u64) -> Option<Arc<Client>> {
    let user = listening_user(client)?;
    node.clients
        .get(ClientId(id))
        .filter(|target| !target.socket.is_sentinel && listening_user(target) == Some(user))
}

/// The id of the user, unless the connection has not authenticated or is closing.
fn listening_user(client: &Client) -> Option<u64> {
    with_tracker(client, |_, view| view.takes_messages().then_some(view.session.rights()?.id()))
}

fn with_tracker<R>(client: &Client, access: impl FnOnce(&mut Tracker, View) -> R) -> R {
    client.with_connection(|connection| connection.with_tracker(access))
}

/// Empties the caches of all tracking clients. Returns the clients whose drivers must be woken.
pub fn empty_caches(node: &Node) -> Vec<Arc<Client>> {
    let mut invalidator = Invalidator::new(node);
    invalidator.invalidate_all();
    invalidator.into_receivers()
}

/// A caching client cannot tell a quiet cluster from a server that is cut off. So its cache is
/// emptied, and it must be disconnected. Returns those clients.
pub fn health_lost(node: &Node, send: impl FnMut(&Arc<Client>)) -> BTreeSet<ClientId> {
    empty_caches(node).iter().for_each(send);
    node.clients.ids_where(|connection| connection.session().tracking().is_some())
}

/// Passes invalidations to their connections, and collects the clients that must then be woken.
pub struct Invalidator<'a> {
    node: &'a Node,
    receivers: BTreeMap<ClientId, Arc<Client>>,
}

impl<'a> Invalidator<'a> {
    pub fn new(node: &'a Node) -> Invalidator<'a> {
        Invalidator { node, receivers: BTreeMap::new() }
    }

    /// Makes a tracking client drop keys from its cache.
    pub(crate) fn invalidate(&mut self, id: ClientId, invalidation: Invalidation) {
        self.invalidate_in(id, None, invalidation);
    }

    /// The same for keys that have changed in `database`. Returns whether the client is told.
    fn invalidate_in(
        &mut self,
        id: ClientId,
        database: Option<Database>,
        invalidation: Invalidation,
    ) -> bool {
        let Some(client) = self.node.clients.get(id) else { return false };
        let Some((redirect, invalidation)) = with_tracker(&client, |tracker, view| {
            let redirect = view.session.tracking()?.redirect;
            Some((redirect, tracker.restrict(database, invalidation, view)?))
        }) else {
            return false;
        };
        match redirect.map(|id| redirect_target(self.node, &client, id)) {
            None => self.deliver(client, Notice::Invalidation(invalidation)),
            Some(Some(target)) => self.deliver(target, Notice::Invalidation(invalidation)),
            Some(None) => {
                // If one of the two has changed its user, the target may no longer see the key.
                if let Some(target) = redirect.and_then(|id| self.node.clients.get(ClientId(id))) {
                    self.deliver(target, Notice::Invalidation(Invalidation::All));
                }
                self.deliver(client, Notice::BrokenRedirect);
            }
        }
        true
    }

    /// Makes every tracking client drop its whole cache.
    pub fn invalidate_all(&mut self) {
        let clients = self.node.tracking.update(|table| {
            table.clear_reads();
            table.clients()
        });
        clients.into_iter().for_each(|client| self.invalidate(client, Invalidation::All));
    }

    fn deliver(&mut self, client: Arc<Client>, notice: Notice) {
        let limit = BacklogLimit::Share(self.node.memory.share_bytes(&self.node.clients));
        let has_overflowed = client.with_connection(|connection| {
            let was_closed = connection.is_closed();
            let decision = connection.with_tracker(|it, view| it.push(notice, limit, view));
            connection.close_if(decision);
            connection.is_closed() && !was_closed
        });
        if has_overflowed {
            client.abort();
        }
        self.receivers.insert(client.id, client);
    }

    /// The clients whose drivers must be woken.
    pub fn into_receivers(self) -> Vec<Arc<Client>> {
        self.receivers.into_values().collect()
    }
}
