//! Clients that the server pushes messages to: feeds, subscribers, monitors and caches.

use std::iter;

use super::client::{Background, Outcome, request};
use super::servers::Servers;

pub const CHANNEL: &str = "news";

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Listener {
    Feed,
    /// Receives every published message and every keyspace notification.
    Subscriber,
    Monitor,
    Tracking,
}

impl Listener {
    pub const ALL: [Listener; 4] =
        [Listener::Feed, Listener::Subscriber, Listener::Monitor, Listener::Tracking];

    /// Connects one listener that reads and one that does not. The server may refuse them, and may
    /// disconnect them later.
    pub fn connect(self, servers: &Servers, id: usize) -> [Background; 2] {
        let requests: &[&str] = match self {
            Listener::Feed => &["HELLO 3", "FEED "], // the empty prefix
            Listener::Subscriber => &["PSUBSCRIBE *"],
            Listener::Monitor => &["MONITOR"],
            Listener::Tracking => &["HELLO 3", "CLIENT TRACKING ON BCAST"],
        };
        let [reading, stalled] = [(); 2].map(|()| {
            let mut client = servers.connect(id);
            for text in requests {
                match servers.answered(id, client.call(&request(text))).outcome() {
                    Outcome::Done => {}
                    Outcome::Refused(_) => break,
                    Outcome::Invalid(error) => panic!("{text}: {error}"),
                }
            }
            client
        });
        [reading.drain(), stalled.stall(iter::empty())]
    }
}
