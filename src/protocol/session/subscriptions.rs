//! The channels and patterns that a session has subscribed to.
//!
//! Confirmations and messages are *pushes*. RESP3 has a type for them, so a subscriber may send any
//! command. In the other protocols a push looks like a reply, so it may send only a few.
//!
//! The session keeps the subscriptions as the client has requested them, and computes each
//! confirmation at once. If the change must go through the log, the caller finds it in
//! `take_subscription_request`, and holds the confirmation back until then. The channels of
//! Sentinel are local to each server, and never go through the log.

use std::collections::BTreeSet;

use super::sentinel::Mode;
use super::{Session, Step};
use crate::config::limits::{SENTINEL_PATTERN_BYTES_MAX, SENTINEL_PATTERNS_MAX};
use crate::kv::bytes::Bytes;
use crate::kv::commands::{SENTINEL_CHANNELS, SubscriptionEdit, is_sentinel_channel};
use crate::kv::glob::Pattern;
use crate::kv::reply::integer;
use crate::protocol::commands::{
    CommandId, Invocation, SessionCommand, SubscriptionKind, check_subscription_count,
};
use crate::protocol::types::{ClientRequest, InvalidRequest, Reply};
use crate::protocol::wire::{Framing, Protocol};

/// The memory of a name in a set, apart from its bytes.
const NAME_OVERHEAD_BYTES: usize = 64;

/// The subscriptions of one session.
#[derive(Clone, Debug, Default)]
pub(super) struct Subscriptions {
    /// The names of each kind.
    names: [BTreeSet<Bytes>; 3],
    /// The patterns that receive the events of Sentinel.
    sentinel_patterns: Vec<Bytes>,
    bytes: usize,
    /// That of the last subscription. Messages are encoded like a reply to it.
    framing: Option<Framing>,
    request: Option<SubscriptionRequest>,
}

/// A change that the cluster must record before it is confirmed.
#[derive(Clone, Debug)]
pub(crate) struct SubscriptionRequest {
    pub(crate) edit: SubscriptionEdit,
    /// It concerns only patterns that a client of Sentinel may use, such as `*`.
    pub(crate) is_for_sentinel: bool,
}

/// Whether a subscription receives events of Sentinel.
pub(super) fn is_for_sentinel(kind: SubscriptionKind, name: &[u8]) -> bool {
    if kind != SubscriptionKind::Pattern || name.len() > SENTINEL_PATTERN_BYTES_MAX {
        return is_local(kind, name);
    }
    let pattern = Pattern::new(name);
    SENTINEL_CHANNELS.split(' ').any(|channel| pattern.matches(channel.as_bytes()))
}

/// Whether a subscription receives nothing else.
fn is_local(kind: SubscriptionKind, name: &[u8]) -> bool {
    kind == SubscriptionKind::Channel && is_sentinel_channel(name)
}

impl Subscriptions {
    fn of(&self, kind: SubscriptionKind) -> &BTreeSet<Bytes> {
        &self.names[kind as usize]
    }

    fn len(&self) -> usize {
        self.names.iter().map(BTreeSet::len).sum()
    }

    fn iter(&self) -> impl Iterator<Item = (SubscriptionKind, &Bytes)> {
        use SubscriptionKind::{Channel, Pattern, Shard};
        let of = |kind| self.of(kind).iter().map(move |name| (kind, name));
        [Channel, Pattern, Shard].into_iter().flat_map(of)
    }

    fn has_replicated(&self) -> bool {
        self.iter().any(|(kind, name)| !is_local(kind, name))
    }

    /// Returns whether the subscription is new.
    fn add(&mut self, kind: SubscriptionKind, name: &[u8]) -> bool {
        let is_new = self.names[kind as usize].insert(name.into());
        self.bytes += if is_new { NAME_OVERHEAD_BYTES + name.len() } else { 0 };
        let has_capacity = self.sentinel_patterns.len() < SENTINEL_PATTERNS_MAX;
        if is_new
            && kind == SubscriptionKind::Pattern
            && has_capacity
            && is_for_sentinel(kind, name)
        {
            self.sentinel_patterns.push(name.into());
        }
        is_new
    }

    /// Returns whether the subscription existed.
    fn remove(&mut self, kind: SubscriptionKind, name: &Bytes) -> bool {
        let existed = self.names[kind as usize].remove(name);
        self.bytes -= if existed { NAME_OVERHEAD_BYTES + name.len() } else { 0 };
        self.sentinel_patterns.retain(|it| kind != SubscriptionKind::Pattern || it != name);
        existed
    }

    /// The action, the name, and how many subscriptions remain. Shard channels count apart.
    fn confirmation(&self, kind: SubscriptionKind, action: &str, name: Option<Bytes>) -> Reply {
        let shards = self.of(SubscriptionKind::Shard).len();
        let (prefix, count) = match kind {
            SubscriptionKind::Channel => ("", self.len() - shards),
            SubscriptionKind::Pattern => ("p", self.len() - shards),
            SubscriptionKind::Shard => ("s", shards),
        };
        Reply::List(vec![
            Reply::Value(format!("{prefix}{action}").into()),
            name.map_or(Reply::Nothing, Reply::Value),
            integer(count),
        ])
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.bytes
    }
}

impl Session {
    /// The numbers of channels and of patterns that the connection has subscribed to.
    pub fn subscription_counts(&self) -> (usize, usize) {
        let count = |kind| self.subscriptions.of(kind).len();
        (count(SubscriptionKind::Channel), count(SubscriptionKind::Pattern))
    }

    pub(crate) fn shard_subscription_count(&self) -> usize {
        self.subscriptions.of(SubscriptionKind::Shard).len()
    }

    /// Whether it has subscribed to more than the channels of Sentinel.
    pub(crate) fn has_replicated_subscriptions(&self) -> bool {
        self.subscriptions.has_replicated()
    }

    /// The protocol of messages. `None` before the first subscription, and after RESET.
    pub(crate) fn message_protocol(&self) -> Option<Protocol> {
        self.subscriptions.framing.map(|framing| self.protocol(framing))
    }

    /// The pushes that an event of Sentinel causes here, one for each matching subscription, and
    /// their protocol. `None` if there are none.
    pub(crate) fn sentinel_pushes(
        &self,
        channel: &[u8],
        message: &[u8],
    ) -> Option<(Vec<Reply>, Protocol)> {
        let protocol = self.message_protocol()?;
        let push = |parts: &[&[u8]]| {
            Reply::List(parts.iter().map(|part| Reply::Value(Bytes::from(*part))).collect())
        };
        let is_direct = self.subscriptions.of(SubscriptionKind::Channel).contains(channel);
        let direct = is_direct.then(|| push(&[b"message", channel, message]));
        let by_pattern = (self.subscriptions.sentinel_patterns.iter())
            .filter(|pattern| Pattern::new(pattern).matches(channel))
            .map(|pattern| push(&[b"pmessage", pattern, channel, message]));
        let pushes: Vec<Reply> = direct.into_iter().chain(by_pattern).collect();
        (!pushes.is_empty()).then_some((pushes, protocol))
    }

    /// Whether it has subscribed to one of the two events that announce a new master.
    pub(crate) fn hears_of_new_master(&self) -> bool {
        let channels: [&[u8]; 2] = [b"+switch-master", b"+slave"];
        channels.iter().any(|channel| self.sentinel_pushes(channel, b"").is_some())
    }

    /// Whether the current user has the right to all subscriptions. If not, close the connection.
    pub fn may_keep_subscriptions(&self) -> bool {
        self.subscriptions.iter().all(|(kind, name)| {
            self.rights().is_some_and(|rights| rights.check_channels(kind, [name]).is_ok())
        })
    }

    /// What the cluster must record of the request that `next` has just returned.
    pub(crate) fn take_subscription_request(&mut self) -> Option<SubscriptionRequest> {
        self.subscriptions.request.take().filter(|_| self.mode != Mode::Sentinel)
    }

    /// Subscribes to all of `names`, or to none.
    pub(super) fn subscribe(
        &mut self,
        kind: SubscriptionKind,
        names: Vec<Bytes>,
        framing: Framing,
    ) -> Result<Step, InvalidRequest> {
        // Parsing checks nothing for a user who has all commands and keys.
        let rights = self.rights().cloned().ok_or_else(InvalidRequest::not_authenticated)?;
        if let Err(forbidden) = rights.check_channels(kind, &names) {
            self.record_denial(Some(&forbidden), rights.name(), framing);
            return Err(forbidden.error(rights.name()));
        }
        let subscriptions = &mut self.subscriptions;
        let new = names.iter().filter(|name| !subscriptions.of(kind).contains(*name));
        check_subscription_count(subscriptions.len() + new.count())?;
        let mut added = Vec::new();
        let mut confirmations = Vec::new();
        for name in names {
            if subscriptions.add(kind, &name) && !is_local(kind, &name) {
                added.push(name.clone());
            }
            confirmations.push(subscriptions.confirmation(kind, "subscribe", Some(name)));
        }
        subscriptions.framing = Some(framing);
        subscriptions.request = (!added.is_empty()).then(|| SubscriptionRequest {
            is_for_sentinel: added.iter().all(|name| is_for_sentinel(kind, name)),
            edit: SubscriptionEdit::Add(kind, added),
        });
        Ok(Step::Push(confirmations))
    }

    /// Without `names`, ends all subscriptions of this kind.
    pub(super) fn unsubscribe(&mut self, kind: SubscriptionKind, mut names: Vec<Bytes>) -> Step {
        let is_named = |channel: &mut Bytes| names.is_empty() || names.contains(channel);
        if kind == SubscriptionKind::Channel
            && let Some(channel) = self.feed_channel.take_if(is_named)
        {
            self.cancel_feed();
            names.extend(names.is_empty().then_some(channel));
        }
        let subscriptions = &mut self.subscriptions;
        let is_all = names.is_empty();
        if is_all {
            names = subscriptions.of(kind).iter().cloned().collect();
        }
        let mut removed = Vec::new();
        let mut confirmations = Vec::new();
        for name in names {
            if subscriptions.remove(kind, &name) && !is_local(kind, &name) {
                removed.push(name.clone());
            }
            confirmations.push(subscriptions.confirmation(kind, "unsubscribe", Some(name)));
        }
        if confirmations.is_empty() {
            confirmations.push(subscriptions.confirmation(kind, "unsubscribe", None));
        }
        subscriptions.request = (!removed.is_empty()).then(|| SubscriptionRequest {
            is_for_sentinel: removed.iter().all(|name| is_for_sentinel(kind, name)),
            edit: SubscriptionEdit::Remove(kind, if is_all { Vec::new() } else { removed }),
        });
        Step::Push(confirmations)
    }

    pub(crate) fn clear_subscriptions(&mut self) {
        let old = std::mem::take(&mut self.subscriptions);
        if old.has_replicated() {
            let is_for_sentinel = old.iter().all(|(kind, name)| is_for_sentinel(kind, name));
            self.subscriptions.request =
                Some(SubscriptionRequest { edit: SubscriptionEdit::Clear, is_for_sentinel });
        }
    }

    /// Whether the client takes every array for a push.
    fn is_in_subscribed_mode(&self, framing: Framing) -> bool {
        (self.subscriptions.len() > 0 || self.feed_channel.is_some())
            && self.protocol(framing) != Protocol::Resp3
    }

    /// Refuses a command whose reply a subscriber could take for a message.
    pub(super) fn check_subscribed_mode(
        &self,
        id: CommandId,
        invocation: &Invocation,
        framing: Framing,
    ) -> Result<(), InvalidRequest> {
        use SessionCommand::{Ping, Reset, Subscribe, Unsubscribe};
        match invocation {
            _ if !self.is_in_subscribed_mode(framing) => Ok(()),
            Invocation::Session(Subscribe(..) | Unsubscribe(..) | Ping { .. } | Reset)
            | Invocation::Request(ClientRequest::Quit) => Ok(()),
            _ => Err(InvalidRequest::Other(format!(
                "Can't execute '{}': only (P|S)SUBSCRIBE / (P|S)UNSUBSCRIBE / PING / QUIT / RESET \
                 are allowed in this context",
                id.name()
            ))),
        }
    }

    /// The reply to PING. In subscribed mode it has the form of a message.
    pub(super) fn pong(&self, message: Option<Bytes>, framing: Framing) -> Reply {
        if self.is_in_subscribed_mode(framing) {
            let parts = ["pong".into(), message.unwrap_or_default()];
            return Reply::List(parts.map(Reply::Value).into());
        }
        message.map_or(Reply::Text("PONG"), Reply::Value)
    }
}
