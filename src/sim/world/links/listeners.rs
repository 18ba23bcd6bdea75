//! The clients that get messages without asking, and what they may rely on.
//!
//! - A caching client is told about every change to a key that it has read. So whenever nothing is
//!   on its way, its cache agrees with its server.
//! - A subscriber gets the messages, and a feed the changes, that its server applies from their
//!   start on: all of them and in order, until the connection ends. A subscription starts after its
//!   read index, or at its entry if that is earlier.

use std::collections::{BTreeMap, VecDeque};

use super::{Leaving, Link, Purpose, Role};
use crate::kv::StateMachine;
use crate::kv::bytes::Bytes;
use crate::kv::cluster::ClusterVersion;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Query, Statement};
use crate::kv::store::{Change, Effect, Event};
use crate::server::gateway::Answer;
use crate::sim::base::{CheckResult, Feature, HostId, Violation, ensure};
use crate::sim::workload::{ClientRequest, Outcome};
use crate::sim::world::World;

const CHANNEL: &str = "jobs";

/// The plain keys, which hold only strings.
const PREFIX: &str = "k";

/// The most listeners at one server.
const LISTENERS_MAX: usize = 2;

const MISSES_NOTHING: &str = "A listener misses nothing";

/// The results of GET, by key.
pub(super) type Cache = BTreeMap<(Database, Bytes), Reply>;

#[derive(Debug)]
pub(in crate::sim::world) struct Listener {
    /// [`Feature::Channels`] or [`Feature::Feeds`].
    feature: Feature,
    /// The first index that it listens to, once that is known.
    from: Option<u64>,
    /// The answer to the request that a subscription has made for its start.
    read_index: Option<u64>,
    /// What clients see added to every index.
    index_offset: u64,
    /// Its server has skipped entries since then, so nothing later may arrive.
    skipped_to: Option<u64>,
    /// What its server has applied and it has yet to receive, with the index of each.
    expected: VecDeque<(u64, Reply)>,
}

impl World {
    /// Call at each tick of `host`. Listeners come and go while there are faults.
    pub(in crate::sim::world) fn run_listeners(&mut self, host: HostId) -> CheckResult {
        let feature = self.links.random.pick(&[Feature::Channels, Feature::Feeds]);
        let is_due = self.links.random.chance(feature.choose(self.plan.seed, 600, 20));
        if !is_due
            || self.nemesis.stopped
            || self.server(host).cluster().version() < ClusterVersion::OLDEST_SERVED
        {
            return Ok(());
        }
        let open = self.links.open_at(host, |role| matches!(role, Role::Listener(_)));
        if open.len() >= LISTENERS_MAX {
            let number = self.links.random.pick(&open);
            let leaves = self.links.random.chance(2_000);
            return if leaves { self.leave_link(number, Leaving::Closes) } else { Ok(()) };
        }
        let from = Default::default();
        let read_index = Default::default();
        let skipped_to = Default::default();
        let expected = Default::default();
        let listener =
            Listener { feature, from, read_index, index_offset: 0, skipped_to, expected };
        let number = self.open_link(host, Role::Listener(listener));
        let line = match feature {
            Feature::Channels => format!("SUBSCRIBE {CHANNEL}"),
            _ => format!("FEED {PREFIX}"),
        };
        self.link(number).send(&line, Purpose::Listening);
        self.flush_link(number)
    }

    /// `host` has applied entries with these events, perhaps after a snapshot.
    pub(in crate::sim::world) fn expect_pushes(
        &mut self,
        host: HostId,
        restored_at: Option<u64>,
        events: &[Event],
    ) {
        let index_offset = self.process(host).state.cluster().index_offset();
        for link in self.links.all.values_mut().filter(|link| link.host == host) {
            let Role::Listener(listener) = &mut link.role else { continue };
            listener.index_offset = index_offset;
            let mut restored_at = restored_at;
            for event in events {
                listener.skip(restored_at.take_if(|at| *at < event.index));
                listener.expect(link.id.0, event);
            }
            listener.skip(restored_at);
        }
    }
}

impl Listener {
    fn skip(&mut self, to: Option<u64>) {
        if to.is_some() && self.feature == Feature::Channels && self.from.is_none() {
            self.expected.clear();
        }
        let is_subscribed = |to: &u64| self.from.is_some_and(|from| from <= *to);
        self.skipped_to = self.skipped_to.or(to.filter(is_subscribed));
    }

    fn expect(&mut self, client: u64, Event { index, key, effect, .. }: &Event) {
        let is_feed = self.feature == Feature::Feeds;
        let change =
            |value| Reply::Change(Change { index: *index, key: key.clone(), value }.into());
        let push = match effect {
            _ if self.skipped_to.is_some() => return,
            Effect::Subscriptions(it) if it.request.is_some_and(|it| it.0 == client) => {
                return self.from = Some(*index);
            }
            Effect::Message(text) if !is_feed && **key == *CHANNEL.as_bytes() => {
                Reply::List(["message".into(), key.clone(), text.clone()].map(Reply::Value).into())
            }
            _ if !is_feed || !key.starts_with(PREFIX.as_bytes()) || self.from > Some(*index) => {
                return;
            }
            Effect::String(value) => change(Some(value.clone())),
            Effect::Deleted => change(None),
            _ => return,
        };
        self.expected.push_back((*index, push));
    }
}

impl Link {
    /// Takes the reply to SUBSCRIBE, or that to FEED, which is its first index.
    pub(super) fn begin_listening(&mut self, reply: &[u8]) {
        let digits = str::from_utf8(reply).ok().and_then(|it| it.strip_prefix(':'));
        let from = digits.and_then(|it| it.trim_end().parse().ok());
        let Role::Listener(listener) = &mut self.role else { return };
        let after_read_index = listener.read_index.map(|it| it + listener.index_offset + 1);
        listener.from = from.or(listener.from.into_iter().chain(after_read_index).min());
        listener.expected.retain(|(index, _)| Some(*index) >= listener.from);
    }

    pub(super) fn take_read_index(&mut self, answer: &Answer) {
        if let (Role::Listener(listener), Answer::Done(Reply::Integer(index))) =
            (&mut self.role, answer)
        {
            listener.read_index = Some(index.cast_unsigned());
        }
    }

    pub(super) fn cache_result(&mut self, request: &ClientRequest, outcome: &Outcome) {
        if let (Some(cache), Outcome::Done(reply)) = (&mut self.cache, outcome)
            && let ClientRequest::Read(read) | ClientRequest::Stale(read) = request
            && let Action::Query(Query::Get { key }) = &read.action
        {
            cache.insert((read.database, key.clone()), reply.clone());
        }
    }

    /// Returns the feature that the push has exercised, if any.
    pub(super) fn take_push(&mut self, bytes: &[u8]) -> Result<Option<Feature>, Violation> {
        if let Some(cache) = &mut self.cache {
            let is_named = |key: &[u8]| bytes.split(|it| b"\r\n".contains(it)).any(|it| it == key);
            let cached = cache.len();
            cache.retain(|(_, key), _| !is_named(key) && !bytes.ends_with(b"\n_\r\n"));
            return Ok((cache.len() < cached).then_some(Feature::Tracking));
        }
        let mut encoded = Vec::new();
        let mut feature = None;
        if let Role::Listener(listener) = &mut self.role
            && let Some((_, push)) = listener.expected.pop_front()
        {
            feature = Some(listener.feature);
            match push {
                Reply::Change(_) => self.protocol.encode_into(&push, &mut encoded),
                _ => self.protocol.encode_push_into(&push, &mut encoded),
            }
        }
        ensure(bytes == encoded, MISSES_NOTHING, || {
            format!("it gets {}\n    expected {}", bytes.escape_ascii(), encoded.escape_ascii())
        })?;
        Ok(feature)
    }

    /// Call while the server has nothing more to send on this link.
    pub(super) fn check_nothing_is_missed(&mut self, state: &StateMachine) -> CheckResult {
        if let Role::Listener(listener) = &self.role {
            let has_all = listener.expected.is_empty() && listener.skipped_to.is_none();
            ensure(has_all, MISSES_NOTHING, || format!("its server has gone on: {listener:?}"))?;
        }
        let Some(cache) = self.cache.as_ref().filter(|it| !it.is_empty()) else { return Ok(()) };
        let mut state = state.clone();
        cache.iter().try_for_each(|((database, key), cached)| {
            let action = Action::Query(Query::Get { key: key.clone() });
            let read = Statement { database: *database, action };
            let current = state.read_as_is(&read, 0, usize::MAX).into_reply();
            ensure(current == *cached, "A changed key is invalidated", || {
                format!("{read} is cached as {cached:?}, and is {current:?} at its server")
            })
        })
    }
}
