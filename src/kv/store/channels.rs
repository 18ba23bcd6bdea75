//! Who has subscribed to what, on every server.
//!
//! The table is replicated so that PUBLISH and PUBSUB count the subscribers of the whole cluster,
//! with the same result everywhere. A subscription belongs to a connection of one incarnation of a
//! server, and a later incarnation replaces the earlier one's. While the leader has no contact with
//! a server, that server is *absent*: its subscriptions are kept, but not counted.

use std::collections::BTreeMap;
use std::sync::Arc;

use imbl::{OrdMap, OrdSet};
use serde::{Deserialize, Serialize};

use crate::config::limits::SUBSCRIPTION_OVERHEAD_BYTES;
use crate::kv::bytes::Bytes;
use crate::kv::digest::{Digest, Kind, Sum};
use crate::kv::validate::{Validation, ensure};

/// What a subscription names. Postcard encodes by position: add variants at the end.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) enum SubscriptionKind {
    /// One channel of PUBLISH.
    Channel,
    /// All such channels that match a glob.
    Pattern,
    /// One channel of SPUBLISH.
    Shard,
}

/// One subscription of one connection.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize)]
pub(crate) struct Subscription {
    /// The id of the connection at its server.
    pub(crate) client: u64,
    pub(crate) kind: SubscriptionKind,
    pub(crate) name: Bytes,
}

/// One incarnation of a server.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
pub(crate) struct Host {
    pub(crate) server: u32,
    pub(crate) incarnation: u64,
}

/// What an entry has done to the subscriptions of one server.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct SubscriptionChange {
    pub(crate) host: Host,
    /// The connection that has asked for it, and the number of its request.
    pub(crate) request: Option<(u64, u64)>,
    pub(crate) added: Vec<Subscription>,
    pub(crate) removed: Vec<Subscription>,
}

/// The subscriptions of all servers that have any.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct Channels(pub(super) Arc<BTreeMap<u32, Subscribers>>);

/// The subscriptions of one server.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(in crate::kv) struct Subscribers {
    incarnation: u64,
    pub(in crate::kv) is_absent: bool,
    subscriptions: OrdSet<Subscription>,
    /// The number of subscriptions with each kind and name.
    counts: OrdMap<(SubscriptionKind, Bytes), usize>,
    bytes: usize,
    sum: Sum,
}

impl Subscription {
    fn bytes(&self) -> usize {
        SUBSCRIPTION_OVERHEAD_BYTES + self.name.len()
    }

    fn hash(&self) -> u64 {
        let digest = Digest::of(Kind::Element).number(self.client).number(self.kind as u64);
        digest.bytes(&self.name).value()
    }
}

impl Subscribers {
    pub(in crate::kv) fn bytes(&self) -> usize {
        self.bytes
    }

    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = &Subscription> {
        self.subscriptions.iter()
    }

    pub(in crate::kv) fn of_client(&self, client: u64) -> impl Iterator<Item = &Subscription> {
        let first =
            Subscription { client, kind: SubscriptionKind::Channel, name: Bytes::default() };
        self.subscriptions.range(first..).take_while(move |it| it.client == client)
    }

    /// Returns whether the subscription is new.
    pub(in crate::kv) fn add(&mut self, subscription: &Subscription) -> bool {
        let is_new = self.subscriptions.insert(subscription.clone()).is_none();
        if is_new {
            *self.counts.entry((subscription.kind, subscription.name.clone())).or_default() += 1;
            self.bytes += subscription.bytes();
            self.sum.add(subscription.hash());
        }
        is_new
    }

    /// Returns whether the subscription existed.
    pub(in crate::kv) fn remove(&mut self, subscription: &Subscription) -> bool {
        let existed = self.subscriptions.remove(subscription).is_some();
        if existed {
            let key = (subscription.kind, subscription.name.clone());
            match self.counts.get_mut(&key) {
                Some(count @ 2..) => *count -= 1,
                _ => drop(self.counts.remove(&key)),
            }
            self.bytes -= subscription.bytes();
            self.sum.subtract(subscription.hash());
        }
        existed
    }
}

impl Channels {
    /// Modifies the subscriptions of `host`, unless a later incarnation has replaced it.
    pub(in crate::kv) fn update<T>(
        &mut self,
        Host { server, incarnation }: Host,
        modify: impl FnOnce(&mut Subscribers) -> T,
    ) -> Option<T> {
        let servers = Arc::make_mut(&mut self.0);
        let subscribers = servers.entry(server).or_default();
        if subscribers.incarnation < incarnation {
            *subscribers = Subscribers { incarnation, ..Subscribers::default() };
        }
        let result = (subscribers.incarnation == incarnation).then(|| modify(subscribers));
        if subscribers.subscriptions.is_empty() {
            servers.remove(&server);
        }
        result
    }

    /// The number of subscriptions with this kind and name.
    pub(in crate::kv) fn count(&self, kind: SubscriptionKind, name: &Bytes) -> usize {
        let key = (kind, name.clone());
        self.present().filter_map(|it| it.counts.get(&key)).sum()
    }

    /// The names of one kind with their numbers of subscriptions, one server after another.
    pub(in crate::kv) fn names(
        &self,
        kind: SubscriptionKind,
    ) -> impl Iterator<Item = (&Bytes, usize)> {
        self.present().flat_map(move |subscribers| {
            let counts = subscribers.counts.range((kind, Bytes::default())..);
            counts.take_while(move |(key, _)| key.0 == kind).map(|(key, count)| (&key.1, *count))
        })
    }

    fn present(&self) -> impl Iterator<Item = &Subscribers> {
        self.0.values().filter(|subscribers| !subscribers.is_absent)
    }

    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = (Host, &Subscribers)> {
        self.0.iter().map(|(&server, it)| (Host { server, incarnation: it.incarnation }, it))
    }

    /// The servers that have subscriptions, and whether each is absent.
    pub(crate) fn hosts(&self) -> Vec<(Host, bool)> {
        self.iter().map(|(host, subscribers)| (host, subscribers.is_absent)).collect()
    }

    /// The connection of each subscription of `host`, in ascending order.
    pub(crate) fn clients(&self, host: Host) -> impl Iterator<Item = u64> {
        let own = self.iter().filter(move |(it, _)| *it == host);
        own.flat_map(|(_, subscribers)| subscribers.iter().map(|it| it.client))
    }

    pub(in crate::kv) fn memory_bytes(&self) -> u64 {
        self.0.values().map(|subscribers| subscribers.bytes as u64).sum()
    }

    /// Adds the table to the hash of the rest of the state. An empty table leaves that unchanged.
    pub(in crate::kv) fn add_to_hash(&self, hash: u64) -> u64 {
        self.iter().fold(hash, |hash, (host, subscribers)| {
            let digest = Digest::of(Kind::Table).number(hash).number(host.server.into());
            let digest = digest.number(host.incarnation).number(subscribers.is_absent.into());
            digest.number(subscribers.sum.value()).value()
        })
    }

    /// Recomputes the incrementally maintained hashes.
    pub(in crate::kv) fn recompute_sums(&mut self) {
        for Subscribers { subscriptions, sum, .. } in Arc::make_mut(&mut self.0).values_mut() {
            *sum = Sum::default();
            subscriptions.iter().for_each(|subscription| sum.add(subscription.hash()));
        }
    }

    /// Validates and adds a subscription of a snapshot.
    pub(in crate::kv) fn load(
        &mut self,
        host: Host,
        is_absent: bool,
        subscription: &Subscription,
    ) -> Validation {
        let is_new = self.update(host, |subscribers| {
            subscribers.is_absent = is_absent;
            subscribers.add(subscription)
        });
        ensure(is_new == Some(true), "a subscription is repeated or outdated")
    }
}
