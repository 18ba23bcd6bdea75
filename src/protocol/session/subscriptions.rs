//! The channels and patterns that a session has subscribed to, and the messages that they select.
//!
//! Confirmations and messages are *pushes*. RESP3 has a type for them, so a subscriber may send any
//! command. In the other protocols a push looks like a reply, so it may send only a few.

use super::{Session, Step};
use crate::kv::command::Bytes;
use crate::protocol::commands::{
    CommandId, Invocation, SessionCommand, SubscriptionKind, check_subscription_count,
};
use crate::protocol::types::{ClientRequest, InvalidRequest, Reply};
use crate::protocol::wire::{Framing, Protocol};

/// The subscriptions of one session.
#[derive(Clone, Debug, Default)]
pub(super) struct Subscriptions {
    /// Each once, oldest first.
    list: Vec<(SubscriptionKind, Bytes)>,
    /// That of the last SUBSCRIBE or PSUBSCRIBE. Messages are encoded like a reply to it.
    framing: Option<Framing>,
}

impl Subscriptions {
    fn names(&self, kind: SubscriptionKind) -> impl Iterator<Item = &Bytes> {
        self.list.iter().filter(move |(it, _)| *it == kind).map(|(_, name)| name)
    }

    /// The action, the name, and how many subscriptions remain.
    fn confirmation(&self, kind: SubscriptionKind, action: &str, name: Option<Bytes>) -> Reply {
        let prefix = if kind == SubscriptionKind::Pattern { "p" } else { "" };
        Reply::List(vec![
            Reply::Value(format!("{prefix}{action}").into()),
            name.map_or(Reply::Nothing, Reply::Value),
            Reply::Integer(i64::try_from(self.list.len()).unwrap_or(i64::MAX)),
        ])
    }

    pub(super) fn held_bytes(&self) -> usize {
        self.list.iter().map(|entry| size_of_val(entry) + entry.1.len()).sum()
    }
}

impl Session {
    /// The numbers of channels and of patterns that the connection has subscribed to.
    pub fn subscription_counts(&self) -> (usize, usize) {
        let count = |kind| self.subscriptions.names(kind).count();
        (count(SubscriptionKind::Channel), count(SubscriptionKind::Pattern))
    }

    /// The pushes that a message on `channel` causes here, one for each matching subscription, and
    /// their protocol. `None` if there are none.
    pub fn pushes_for(&self, channel: &[u8], message: &[u8]) -> Option<(Vec<Reply>, Protocol)> {
        let push = |parts: &[&[u8]]| {
            Reply::List(parts.iter().map(|part| Reply::Value(Bytes::from(*part))).collect())
        };
        let matching = |kind: SubscriptionKind| {
            self.subscriptions.names(kind).filter(move |name| kind.covers(name, channel))
        };
        let direct =
            matching(SubscriptionKind::Channel).map(|_| push(&[b"message", channel, message]));
        let by_pattern = matching(SubscriptionKind::Pattern)
            .map(|pattern| push(&[b"pmessage", pattern, channel, message]));
        let pushes: Vec<Reply> = direct.chain(by_pattern).collect();
        let framing = self.subscriptions.framing.filter(|_| !pushes.is_empty())?;
        Some((pushes, self.protocol(framing)))
    }

    /// Whether the current user has the right to all subscriptions. If not, close the connection.
    pub fn may_keep_subscriptions(&self) -> bool {
        let is_allowed = |(kind, name): &(SubscriptionKind, Bytes)| {
            self.rights().is_some_and(|rights| rights.check_channels(*kind, [name]).is_ok())
        };
        self.subscriptions.list.iter().all(is_allowed)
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
        let mut new = Subscriptions { framing: Some(framing), ..self.subscriptions.clone() };
        let mut confirmations = Vec::new();
        for name in names {
            if !new.names(kind).any(|it| *it == name) {
                new.list.push((kind, name.clone()));
            }
            confirmations.push(new.confirmation(kind, "subscribe", Some(name)));
        }
        check_subscription_count(new.list.len())?;
        self.subscriptions = new;
        Ok(Step::Push(confirmations))
    }

    /// Without `names`, ends all subscriptions of this kind.
    pub(super) fn unsubscribe(&mut self, kind: SubscriptionKind, mut names: Vec<Bytes>) -> Step {
        let subscriptions = &mut self.subscriptions;
        if names.is_empty() {
            names = subscriptions.names(kind).cloned().collect();
        }
        let mut confirmations = Vec::new();
        for name in names {
            subscriptions.list.retain(|it| (it.0, &it.1) != (kind, &name));
            confirmations.push(subscriptions.confirmation(kind, "unsubscribe", Some(name)));
        }
        if confirmations.is_empty() {
            confirmations.push(subscriptions.confirmation(kind, "unsubscribe", None));
        }
        Step::Push(confirmations)
    }

    pub(in crate::protocol) fn clear_subscriptions(&mut self) {
        self.subscriptions = Subscriptions::default();
    }

    /// Whether the client takes every array for a push.
    fn is_in_subscribed_mode(&self, framing: Framing) -> bool {
        !self.subscriptions.list.is_empty() && self.protocol(framing) != Protocol::Resp3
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
