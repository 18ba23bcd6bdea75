//! A client that counts with ONCE, and a FEED reader that follows the count.

use std::io::BufRead;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering};
use std::time::Duration;

use crate::support::{Client, Connection, Protocol};

/// How long the reader waits for a change before it tries the next server.
const FEED_TIMEOUT: Duration = Duration::from_secs(2);

/// What the two clients have seen so far.
#[derive(Default)]
pub struct Counter {
    pub stop: AtomicBool,
    /// The last acknowledged count.
    pub acknowledged: AtomicU64,
    /// The last count that FEED has pushed.
    pub pushed: AtomicU64,
    /// How often FEED has continued on another server without a gap.
    pub resumed: AtomicU64,
}

impl Counter {
    /// The request that raises the count to `count`.
    pub fn request(count: u64) -> String {
        format!("ONCE counting {count} INCR count")
    }

    /// Sends each increment to two servers. It must be executed once, and none may be lost.
    pub fn count(&self, addresses: Vec<String>) {
        let mut client = Client::new(addresses);
        for count in (1..).take_while(|_| !self.stop.load(Ordering::Relaxed)) {
            assert_eq!(client.retry(&Counter::request(count)), format!(":{count}"));
            client.next_server();
            assert_eq!(client.retry(&Counter::request(count)), format!(":{count}"), "repeated");
            self.acknowledged.store(count, Ordering::Relaxed);
        }
    }

    /// Follows the count on one server after another. It may skip a change only after a server has
    /// refused to resume.
    pub fn follow(&self, addresses: &[String]) {
        let mut last = None;
        for address in addresses.iter().cycle().take_while(|_| !self.stop.load(Ordering::Relaxed)) {
            match Connection::try_open(address, Protocol::Line, FEED_TIMEOUT) {
                Ok(connection) => self.follow_on(connection, &mut last),
                Err(_) => std::thread::sleep(Duration::from_millis(10)),
            }
        }
    }

    /// Reads some changes. `last` is the index and the count of the last one.
    fn follow_on(&self, mut connection: Connection, last: &mut Option<(u64, u64)>) {
        const CHANGES_PER_CONNECTION: usize = 20;
        let from = last.map_or(String::new(), |(index, _)| format!(" FROM {index}"));
        if connection.try_send(&format!("FEED count{from}\n")).is_err() {
            return;
        }
        let mut is_resuming = last.is_some();
        for _ in 0..=CHANGES_PER_CONNECTION {
            let mut line = String::new();
            if connection.stream.read_line(&mut line).is_err() || !line.ends_with('\n') {
                return;
            }
            if line.starts_with('-') {
                *last = None;
                return;
            }
            let Some(push) = line.trim_end().strip_prefix('>') else { continue };
            let (index, count) = push.split_once(" SET count ").expect("only SETs are pushed");
            let change = (index.parse().expect("an index"), count.parse().expect("a count"));
            if let Some(last) = last.filter(|last| *last != change) {
                assert!(change.0 > last.0 && change.1 == last.1 + 1, "{change:?} after {last:?}");
                self.resumed.fetch_add(std::mem::take(&mut is_resuming).into(), Ordering::Relaxed);
            }
            *last = Some(change);
            self.pushed.fetch_max(change.1, Ordering::Relaxed);
        }
    }
}
