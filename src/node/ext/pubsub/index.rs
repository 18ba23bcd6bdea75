//! This server's subscribers, by channel and by pattern.

use std::collections::{BTreeSet, HashMap};

use crate::kv::bytes::Bytes;
use crate::kv::store::{Subscription, SubscriptionChange, SubscriptionKind};
use crate::server::gateway::ClientId;

/// The connections that have subscribed to each name.
type Names = HashMap<Bytes, BTreeSet<ClientId>>;

/// The subscriptions of this server's connections, in one map for each [`SubscriptionKind`]. The
/// state machine holds the subscriptions of all servers, and `apply` copies each change that
/// concerns this server.
#[derive(Default)]
pub struct SubscriberIndex([Names; 3]);

impl SubscriberIndex {
    pub fn apply(&mut self, change: &SubscriptionChange) {
        for Subscription { client, kind, name } in &change.added {
            self.0[*kind as usize].entry(name.clone()).or_default().insert(ClientId(*client));
        }
        for Subscription { client, kind, name } in &change.removed {
            let names = &mut self.0[*kind as usize];
            let Some(clients) = names.get_mut(name) else { continue };
            clients.remove(&ClientId(*client));
            if clients.is_empty() {
                names.remove(name);
            }
            // Each published message is matched against all patterns. Iterating over a map takes
            // time in proportion to its capacity, so a mostly empty map is shrunk.
            if names.capacity() > 8 * names.len().max(8) {
                names.shrink_to(2 * names.len());
            }
        }
    }

    pub fn of(&self, kind: SubscriptionKind) -> &Names {
        &self.0[kind as usize]
    }

    /// The number of names of each kind.
    pub fn counts(&self) -> [usize; 3] {
        self.0.each_ref().map(HashMap::len)
    }

    /// Every connection that has a subscription.
    pub fn clients(&self) -> BTreeSet<ClientId> {
        self.0.iter().flat_map(HashMap::values).flatten().copied().collect()
    }
}
