//! Checks that an entry has the same outcome on every server, and each time that it is replayed.
//!
//! Some commands may choose: SPOP picks members, and HGETALL an order. The reference model cannot
//! predict a choice, so it follows the one recorded here, even if no client received the reply.
//!
//! The messages that an entry publishes are checked in the same way.

use std::collections::BTreeMap;

use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::kv::store::{Effect, Event};
use crate::sim::base::{CheckResult, HostId, ensure, id_of};

/// The channel and the text of each message of an entry, in order.
pub(super) type Messages = Vec<(Bytes, Bytes)>;

const MESSAGES: &str = "An entry publishes its messages once";

/// The outcomes of the entries that were executed, in runs with typed statements.
#[derive(Debug, Default)]
pub(crate) struct OutcomeChecker {
    /// By log index: the first server that applied the entry, and its outcome.
    first: BTreeMap<u64, (HostId, Reply)>,
    /// By log index: the messages on that server.
    messages: BTreeMap<u64, Messages>,
}

impl OutcomeChecker {
    pub(crate) fn on_outcome(&mut self, host: HostId, index: u64, outcome: &Reply) -> CheckResult {
        let (other, first) = self.first.entry(index).or_insert_with(|| (host, outcome.clone()));
        ensure(first == outcome, "An entry has the same outcome everywhere", || {
            let id = id_of(host);
            let other = id_of(*other);
            format!("entry {index} returns {outcome:?} on {id}\n    and {first:?} on {other}")
        })
    }

    /// `events` are those of the batch in which `host` has applied the entry.
    pub(crate) fn on_events(&mut self, host: HostId, index: u64, events: &[Event]) -> CheckResult {
        let message = |event: &Event| match &event.effect {
            Effect::Message(text) if event.index == index => {
                Some((event.key.clone(), text.clone()))
            }
            _ => None,
        };
        let found: Messages = events.iter().filter_map(message).collect();
        let first = self.messages.entry(index).or_insert_with(|| found.clone());
        ensure(*first == found, MESSAGES, || {
            format!("entry {index} publishes {found:?} on {}, and {first:?} elsewhere", id_of(host))
        })
    }

    pub(super) fn check_messages(&self, index: u64, expected: &Messages) -> CheckResult {
        let Some(found) = self.messages.get(&index) else { return Ok(()) };
        ensure(found == expected, MESSAGES, || {
            format!("entry {index} publishes {found:?}\n    expected {expected:?}")
        })
    }

    pub(crate) fn at(&self, index: u64) -> Option<&Reply> {
        self.first.get(&index).map(|(_, outcome)| outcome)
    }
}
