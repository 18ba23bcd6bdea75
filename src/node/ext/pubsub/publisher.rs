//! The publisher: passes applied messages to this server's subscribers, and confirms their
//! subscriptions. See [`pubsub`](crate::node::ext::pubsub) for the whole path.
//!
//! It writes to the sockets itself, as far as they accept it without blocking. A message for
//! thousands of subscribers thus delays neither the applier nor the polling thread, and a
//! connection keeps only what its client is too slow to read.
//!
//! A subscriber never misses a message silently. Whenever it might, it is disconnected.

use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, Instant};
use std::{iter, mem};

use super::connection::Subscriber;
use super::index::Listener;
use super::{Item, SubscriberIndex};
use crate::config::limits::PATTERN_STEPS_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::glob;
use crate::kv::reply::Reply;
use crate::kv::store::{Effect, Event, SubscriptionChange, SubscriptionKind};
use crate::node::client::connection::View;
use crate::node::client::reply_queue::BacklogLimit;
use crate::node::client::{Client, Connection};
use crate::node::context::Node;
use crate::node::ext::blocking;
use crate::node::notifier::Wakeups;
use crate::node::{clock, events};
use crate::protocol::Session;
use crate::server::Unhealthy;
use crate::server::gateway::ClientId;

const CHECK_INTERVAL: Duration = Duration::from_millis(100);

/// For how long the cluster must have been available before provisional subscribers are
/// disconnected. By then they have received the event that names the new master.
const SETTLING_TIME: Duration = Duration::from_secs(1);

/// A round ends once its messages have this size, or once it has this many deliveries.
const ROUND_BYTES_MAX: usize = 256 * 1024;
const ROUND_DELIVERIES_MAX: usize = 256 * 1024;

pub struct Publisher {
    node: Arc<Node>,
    index: SubscriberIndex,
    round: Round,
    write_buffer: Vec<u8>,
    /// When the health was last checked, and when the server last lacked a leader.
    checked_at: Instant,
    leaderless_at: Instant,
}

/// Deliveries that are collected so that each connection is locked and written to once.
#[derive(Default)]
struct Round {
    /// Each message with the index of its entry.
    pushes: Vec<(u64, Reply)>,
    /// With a fixed hash, so that a simulated run repeats.
    deliveries: HashMap<ClientId, Vec<Delivery>, foldhash::fast::FixedState>,
    count: usize,
    bytes: usize,
}

enum Delivery {
    /// The message at this position in `Round::pushes`, for the request with this number.
    Message(usize, u64),
    /// The confirmation of the connection's request with this number.
    Confirmation(u64),
}

impl Round {
    fn add(&mut self, index: u64, parts: &[&Bytes], listeners: &BTreeSet<Listener>) {
        let push = Reply::List(parts.iter().map(|part| Reply::Value((*part).clone())).collect());
        let mut last = None;
        for &(client, number) in listeners.iter().filter(|it| last.replace(it.0) != Some(it.0)) {
            let delivery = Delivery::Message(self.pushes.len(), number);
            self.deliveries.entry(client).or_default().push(delivery);
        }
        self.count += listeners.len();
        self.bytes += push.heap_bytes();
        self.pushes.push((index, push));
    }
}

pub fn run(node: &Arc<Node>, wakeups: &Wakeups) {
    let mut publisher = Publisher::new(node);
    loop {
        wakeups.wait_timeout(CHECK_INTERVAL);
        publisher.pass_on_queue();
    }
}

impl Publisher {
    pub fn new(node: &Arc<Node>) -> Publisher {
        let index = Default::default();
        let round = Default::default();
        let write_buffer = Default::default();
        let now = clock::now();
        let node = Arc::clone(node);
        Publisher { node, index, round, write_buffer, checked_at: now, leaderless_at: now }
    }

    pub fn pass_on_queue(&mut self) {
        let (items, bytes) = self.node.pubsub.queue.lock().take();
        // After the items, so that each request is known before its entry.
        let requested = mem::take(&mut *self.node.pubsub.status.requested.lock());
        requested.into_iter().for_each(|(listener, names)| self.index.listen(listener, names));
        let unrecorded = self.index.unrecorded().len();
        for item in items {
            self.take(item);
            let Round { bytes, count, .. } = self.round;
            if bytes >= ROUND_BYTES_MAX || count >= ROUND_DELIVERIES_MAX {
                self.finish_round();
            }
        }
        self.finish_round();
        self.node.pubsub.undelivered_bytes.fetch_sub(bytes, Relaxed);
        if clock::since(self.checked_at) >= CHECK_INTERVAL {
            self.check_health();
            self.withdraw_closed();
        }
        let ended = unrecorded - self.index.unrecorded().len();
        self.node.pubsub.status.unrecorded.fetch_sub(ended, Relaxed);
    }

    fn take(&mut self, item: Item) {
        match item {
            Item::Event(Event { index, key, effect, .. }) => match effect {
                Effect::Message(message) => self.publish(index, &key, &message),
                Effect::ShardMessage(message) => {
                    if let Some(listeners) = self.index.of(SubscriptionKind::Shard).get(&key) {
                        let parts = [&"smessage".into(), &copy(&key), &copy(&message)];
                        self.round.add(index, &parts, listeners);
                    }
                }
                Effect::Subscriptions(change) => self.change(&change),
                _ => self.skip("this server could not keep up with the messages"),
            },
            Item::Restored => {
                self.skip("this server has skipped entries to catch up");
                self.index.clear_recorded();
            }
            // The entries of these subscriptions were skipped, so they were never confirmed.
            Item::Recorded(clients) => {
                let known = self.index.clients();
                let unknown = clients.into_iter().map(ClientId).filter(|it| !known.contains(it));
                unknown.for_each(|client| self.node.pubsub.report_closed(client));
            }
        }
    }

    /// Messages have been lost.
    fn skip(&mut self, reason: &str) {
        self.finish_round();
        self.end(self.index.clients(), reason);
        for client in self.index.unrecorded().filter_map(|(id, _)| self.node.clients.get(id)) {
            client.with_connection(|it| it.with_subscriber(|it, view| it.restart_collecting(view)));
        }
    }

    /// The entry of a request may never be applied, but then its connection is closed.
    fn withdraw_closed(&mut self) {
        let is_closed = |(id, _): &Listener| self.node.clients.get(*id).is_none();
        let closed: Vec<Listener> = self.index.unrecorded().filter(is_closed).collect();
        closed.into_iter().for_each(|listener| self.index.withdraw(listener));
    }

    fn publish(&mut self, index: u64, channel: &Bytes, message: &Bytes) {
        let mut copies = None;
        let mut add = |head: &[&Bytes], clients| {
            let (channel, message) = copies.get_or_insert_with(|| (copy(channel), copy(message)));
            self.round.add(index, &[head, &[channel, message]].concat(), clients);
        };
        if let Some(clients) = self.index.of(SubscriptionKind::Channel).get(channel) {
            add(&[&"message".into()], clients);
        }
        let mut undecided = BTreeSet::new();
        for (pattern, clients) in self.index.of(SubscriptionKind::Pattern) {
            match glob::match_within(pattern, channel, PATTERN_STEPS_MAX).0 {
                Some(true) => add(&[&"pmessage".into(), pattern], clients),
                Some(false) => {}
                None => undecided.extend(clients.iter().map(|it| it.0)),
            }
        }
        self.end(undecided, "one of its patterns takes too long to match");
    }

    fn change(&mut self, change: &SubscriptionChange) {
        self.index.apply(change);
        match change.request {
            Some((client, number)) => {
                let deliveries = self.round.deliveries.entry(ClientId(client)).or_default();
                deliveries.push(Delivery::Confirmation(number));
                self.round.count += 1;
            }
            None => {
                let clients = change.removed.iter().map(|it| ClientId(it.client)).collect();
                self.end(clients, "the cluster has dropped it");
            }
        }
    }

    fn finish_round(&mut self) {
        let Round { pushes, deliveries, .. } = mem::take(&mut self.round);
        let node = Arc::clone(&self.node);
        let clients = &node.clients;
        let pubsub = &node.pubsub;
        iter::zip(&pubsub.names, self.index.counts())
            .for_each(|(it, n)| it.store(n as u64, Relaxed));
        let limit = BacklogLimit::Share(node.memory.share_bytes(clients));
        for (id, deliveries) in deliveries {
            let client = clients.get(id);
            let mut messages = 0;
            let mut is_abandoned = false;
            let mut deliver = |subscriber: &mut Subscriber, mut view: View| {
                view.replies.meter.set_time(clock::now());
                let is_too_slow = !pushes.is_empty() && view.replies.is_too_slow(limit);
                for delivery in &deliveries {
                    match *delivery {
                        _ if is_too_slow => is_abandoned = true,
                        Delivery::Message(at, number) => {
                            let (index, push) = &pushes[at];
                            let origin = (number, *index);
                            messages += u64::from(subscriber.push_message(origin, push, &mut view))
                        }
                        Delivery::Confirmation(number) => {
                            is_abandoned |= !subscriber.confirm(number, &mut view)
                        }
                    }
                }
                is_too_slow
            };
            match client {
                Some(client) if client.with_connection(|it| it.with_subscriber(&mut deliver)) => {
                    self.evict(&client)
                }
                Some(client) => self.send(&client),
                None => {
                    is_abandoned = deliveries.iter().any(|it| !matches!(it, Delivery::Message(..)))
                }
            }
            pubsub.delivered.fetch_add(messages, Relaxed);
            if is_abandoned {
                pubsub.report_closed(id);
            }
        }
    }

    fn send(&mut self, client: &Client) {
        client.send_what_fits(&mut self.write_buffer);
    }

    fn evict(&self, client: &Client) {
        client.abort();
        self.log_disconnection(client, "it does not read the messages of its channels");
    }

    /// Disconnects these subscribers, after the messages so far.
    fn end(&mut self, clients: BTreeSet<ClientId>, reason: &str) {
        let node = Arc::clone(&self.node);
        for client in clients.into_iter().filter_map(|id| node.clients.get(id)) {
            if !self.round.deliveries.is_empty() {
                self.finish_round();
            }
            if client.with_connection(|connection| end_subscriptions(connection, reason)) {
                self.log_disconnection(&client, reason);
                // In RESP3 it may be in a BLPOP, which would keep the connection open.
                if client.with_connection(|connection| connection.waiting_slot().is_some()) {
                    blocking::unblock(&node, client.id, false);
                }
                self.send(&client);
                // A driver that is blocked in a read would not notice.
                if client.with_connection(|connection| connection.is_drained()) {
                    client.abort();
                }
            }
        }
    }

    fn log_disconnection(&self, client: &Client, reason: &str) {
        self.node.pubsub.disconnected.fetch_add(1, Relaxed);
        if let Some(times) = self.node.client_warnings.count(reason, clock::now()) {
            log::warn!("disconnecting subscriber {} times={times}: {reason}", client.address);
        }
    }

    /// A client that waits for messages cannot tell a quiet cluster from a server that is cut off.
    fn check_health(&mut self) {
        let node = Arc::clone(&self.node);
        let status = &node.pubsub.status;
        self.checked_at = clock::now();
        let health = node.health();
        let has_master = status.has_master.load(Relaxed);
        if let Err(trouble) = health {
            let listeners = events::health_lost(&node, |client| self.send(client));
            self.end(listeners, &trouble.to_string());
            self.end(node.clients.ids_where(|it| it.is_subscribed()), &trouble.to_string());
        }
        // This server will never announce another master to the subscribers of Sentinel's events.
        if let Err(removal @ Unhealthy::Excluded(_)) = health {
            let clients = node.clients.ids_where(|it| awaits_messages(it.session()));
            self.end(clients, &removal.to_string());
        }
        if health.is_err() || !has_master {
            self.leaderless_at = self.checked_at;
        } else if clock::since(self.leaderless_at) >= SETTLING_TIME
            && status.has_provisional.swap(false, Relaxed)
        {
            let reason = "it began while the cluster could not record it";
            let clients =
                node.clients.ids_where(|it| it.with_subscriber(|it, _| it.is_provisional));
            self.end(clients, reason);
        }
    }
}

/// Closes the connection after its pending replies. Returns whether it was open.
fn end_subscriptions(connection: &mut Connection, why: &str) -> bool {
    let was_open = connection.is_open();
    let reason = connection.with_subscriber(|subscriber, _| subscriber.end(Some(why)));
    connection.close(reason);
    was_open
}

/// Whether a Redis client has any subscription, including those that are not replicated.
fn awaits_messages(session: &Session) -> bool {
    session.is_redis_client() && session.subscription_counts() != (0, 0)
}

/// A slow subscriber must not keep the whole entry alive. All subscribers share the copy.
fn copy(bytes: &[u8]) -> Bytes {
    Bytes::from(bytes)
}
