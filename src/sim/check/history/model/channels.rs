//! The model's channels: who counts as a subscriber, and what the last entry has published.

use std::collections::{BTreeMap, BTreeSet};

use super::calls::number;
use super::choice::error_like;
use super::count;
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::sim::check::outcomes::Messages;

#[derive(Clone, Debug, Default)]
pub(super) struct Channels {
    /// The servers that have subscribers.
    servers: BTreeMap<Bytes, Subscribers>,
    pub(super) published: Messages,
}

#[derive(Clone, Debug, Default)]
struct Subscribers {
    incarnation: i64,
    is_absent: bool,
    /// Each is a connection and a channel.
    subscriptions: BTreeSet<(Bytes, Bytes)>,
}

impl Channels {
    /// Returns the number of subscribers on the servers that are not absent.
    pub(super) fn publish(&mut self, channel: &Bytes, message: &Bytes) -> Reply {
        self.published.push((channel.clone(), message.clone()));
        let present = self.servers.values().filter(|it| !it.is_absent);
        count(present.flat_map(|it| &it.subscriptions).filter(|(_, it)| it == channel).count())
    }

    /// SUBSCRIPTIONS. A server's restart ends its subscriptions.
    pub(super) fn update(&mut self, words: &[Bytes], seen: &Reply) -> Reply {
        let incarnation = number(&words[1]);
        let server = self.servers.entry(words[0].clone());
        let server = server.or_default();
        if incarnation < server.incarnation {
            return error_like("ERR the server has restarted", seen);
        } else if incarnation > server.incarnation {
            *server = Subscribers { incarnation, ..Subscribers::default() };
        }
        match (&*words[2], &words[3..]) {
            (b"ADD", [client, .., channel]) => {
                server.subscriptions.insert((client.clone(), channel.clone()));
                server.is_absent = false;
            }
            (b"CLOSE", clients) => server.subscriptions.retain(|(it, _)| !clients.contains(it)),
            (b"FORGET", _) => server.subscriptions.clear(),
            (verb, _) => server.is_absent = verb == b"ABSENT",
        }
        self.servers.retain(|_, it| !it.subscriptions.is_empty());
        Reply::Ok
    }
}
