//! This server's subscribers, by channel and by pattern.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use crate::kv::bytes::Bytes;
use crate::kv::store::{Subscription, SubscriptionChange, SubscriptionKind};
use crate::server::gateway::ClientId;

/// A connection, and the number of its request that has subscribed.
pub type Listener = (ClientId, u64);

/// What one request subscribes to.
pub type Requested = (SubscriptionKind, Vec<Bytes>);

type Names = HashMap<Bytes, BTreeSet<Listener>>;

/// The subscriptions of this server's connections. The state machine holds the subscriptions of all
/// servers, and `apply` copies each change that concerns this server.
#[derive(Default)]
pub struct SubscriberIndex {
    /// One map for each [`SubscriptionKind`].
    names: [Names; 3],
    /// The requests in `names` whose entries have not been applied yet.
    unrecorded: BTreeMap<Listener, Requested>,
}

impl SubscriberIndex {
    /// Adds subscriptions ahead of their entry.
    pub fn listen(&mut self, listener: Listener, (kind, names): Requested) {
        names.iter().for_each(|name| self.add(kind, name, listener));
        self.unrecorded.insert(listener, (kind, names));
    }

    /// Undoes `listen`.
    pub fn withdraw(&mut self, listener: Listener) {
        let Some((kind, names)) = self.unrecorded.remove(&listener) else { return };
        names.iter().for_each(|name| self.remove(kind, name, listener));
    }

    pub fn apply(&mut self, change: &SubscriptionChange) {
        if let Some(listener) = change.request.map(|(client, number)| (ClientId(client), number)) {
            self.withdraw(listener);
            change.added.iter().for_each(|it| self.add(it.kind, &it.name, listener));
        }
        for Subscription { client, kind, name } in &change.removed {
            self.remove(*kind, name, (ClientId(*client), 0));
        }
    }

    fn add(&mut self, kind: SubscriptionKind, name: &Bytes, listener: Listener) {
        self.names[kind as usize].entry(name.clone()).or_default().insert(listener);
    }

    /// Removes the connection's first subscription to `name` from the given request on. It has a
    /// second one if it has unsubscribed and subscribed again, and both requests are pending.
    fn remove(&mut self, kind: SubscriptionKind, name: &Bytes, from: Listener) {
        let names = &mut self.names[kind as usize];
        let Some(listeners) = names.get_mut(name) else { return };
        if let Some(&first) = listeners.range(from..).next().filter(|it| it.0 == from.0) {
            listeners.remove(&first);
        }
        if listeners.is_empty() {
            names.remove(name);
        }
        // Each published message is matched against all patterns. Iterating over a map takes time
        // in proportion to its capacity, so a mostly empty map is shrunk.
        if names.capacity() > 8 * names.len().max(8) {
            names.shrink_to(2 * names.len());
        }
    }

    /// Keeps only the subscriptions whose entries have not been applied yet.
    pub fn clear_recorded(&mut self) {
        let unrecorded = std::mem::take(self).unrecorded;
        unrecorded.into_iter().for_each(|(listener, requested)| self.listen(listener, requested));
    }

    pub fn of(&self, kind: SubscriptionKind) -> &Names {
        &self.names[kind as usize]
    }

    /// The number of names of each kind.
    pub fn counts(&self) -> [usize; 3] {
        self.names.each_ref().map(HashMap::len)
    }

    /// Every connection that has a subscription in the state machine.
    pub fn clients(&self) -> BTreeSet<ClientId> {
        let listeners = self.names.iter().flat_map(HashMap::values).flatten();
        listeners.filter(|it| !self.unrecorded.contains_key(it)).map(|it| it.0).collect()
    }

    pub fn unrecorded(&self) -> impl ExactSizeIterator<Item = Listener> {
        self.unrecorded.keys().copied()
    }
}
