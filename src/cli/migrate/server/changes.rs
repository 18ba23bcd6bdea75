//! The names of the keys that change in a server, from `CLIENT TRACKING … BCAST`.
//!
//! That setting belongs to this one connection, so the server's configuration stays as it is. The
//! connection speaks RESP3, in which the names need no subscription and no right to a channel.
//!
//! A name comes without its database. Redis does not report SWAPDB, nor most changes to a stream
//! that leave its entries alone. [`CommandCounts`] shows whether there were any.

use std::collections::HashSet;
use std::time::{Duration, Instant};

use super::link::{Interruption, Link, items};
use crate::cli::client::resp::Received;
use crate::cli::migrate::contents::Key;
use crate::cli::migrate::scope::Scope;

/// The memory for names that wait. Beyond it, they are dropped, and every key may have changed.
const WAITING_BYTES_MAX: usize = 64 << 20;

/// What a name takes besides its bytes.
const NAME_OVERHEAD_BYTES: usize = 64;

/// The server keeps the names in its memory until they are read.
const READ_INTERVAL: Duration = Duration::from_millis(100);

pub struct Changes {
    link: Link,
    scope: Scope,
    names: HashSet<Key>,
    waiting_bytes: usize,
    /// Why the names are incomplete, if they are.
    gap: Option<String>,
    received: u64,
    read_at: Instant,
}

impl Changes {
    /// It keeps only the names that match the scope's pattern, but counts all.
    pub fn start(mut link: Link, scope: &Scope) -> Result<Changes, Interruption> {
        // `read` relies on DBSIZE, and the user may lack database 0.
        if let Some(database) = scope.database {
            link.try_select(database)?;
        }
        link.require(&[b"DBSIZE"])?;
        link.require(&[b"HELLO", b"3"])?;
        link.require(&[b"CLIENT", b"TRACKING", b"ON", b"BCAST"])?;
        Ok(Changes {
            link,
            scope: scope.clone(),
            names: HashSet::new(),
            waiting_bytes: 0,
            gap: None,
            received: 0,
            read_at: Instant::now(),
        })
    }

    /// Call it often during other work.
    pub fn read_if_due(&mut self) {
        if self.read_at.elapsed() >= READ_INTERVAL {
            self.read();
        }
    }

    /// Takes the names of all keys that have changed before this call. The error says why any key
    /// may have changed. After it, this value is of no more use.
    pub fn take(&mut self) -> Result<HashSet<Key>, String> {
        // Redis sends the names after the replies of the same turn of its event loop.
        self.read();
        self.read();
        self.waiting_bytes = 0;
        self.gap.clone().map_or_else(|| Ok(std::mem::take(&mut self.names)), Err)
    }

    /// How many names have arrived, with repetitions.
    pub fn count(&mut self) -> u64 {
        self.read();
        self.received
    }

    fn read(&mut self) {
        self.read_at = Instant::now();
        if self.link.has_failed {
            return;
        }
        // In the cluster this read is linearizable, so it follows every acknowledged write.
        let mut result = self.link.call(&[b"DBSIZE"]);
        while let Ok(push @ Received::Array(_)) = result {
            self.accept(push);
            result = self.link.next_reply();
        }
        if result.is_err() || self.link.has_failed {
            self.drop_names("the connection has been lost");
        }
    }

    fn accept(&mut self, push: Received) {
        match items(push).pop() {
            Some(Received::Array(names)) => {
                self.received += names.len() as u64;
                if self.gap.is_some() {
                    return;
                }
                for name in Received::Array(names).into_strings() {
                    let bytes = NAME_OVERHEAD_BYTES + name.len();
                    if self.scope.contains_name(&name) && self.names.insert(name) {
                        self.waiting_bytes += bytes;
                    }
                }
                if self.waiting_bytes > WAITING_BYTES_MAX {
                    self.drop_names("too many keys have changed at once");
                }
            }
            _ => self.drop_names("a database has been flushed or replaced"),
        }
    }

    fn drop_names(&mut self, why: &str) {
        self.names = HashSet::new();
        self.gap.get_or_insert_with(|| format!("{}: {why}", self.link.address));
    }
}

/// The lines of `INFO commandstats` for the commands whose changes Redis does not report.
#[derive(Clone, Default, PartialEq)]
pub struct CommandCounts {
    pub swaps: Vec<String>,
    pub of_streams: Vec<String>,
}

/// Those commands of streams that only read, or whose changes are always reported.
const HARMLESS_STREAM_COMMANDS: [&str; 9] =
    ["xadd", "xdel", "xinfo", "xlen", "xpending", "xrange", "xread", "xrevrange", "xtrim"];

impl CommandCounts {
    pub fn read(link: &mut Link) -> Result<CommandCounts, Interruption> {
        let text = link.require(&[b"INFO", b"commandstats"])?.into_strings().concat();
        let text = String::from_utf8_lossy(&text);
        let lines = Vec::from_iter(text.lines().filter_map(|it| it.strip_prefix("cmdstat_")));
        if lines.is_empty() {
            return Err(link.refusal("INFO commandstats", "it counts no commands"));
        }
        let mut counts = CommandCounts::default();
        for line in lines {
            let name = line.split([':', '|']).next().unwrap_or_default();
            if name == "swapdb" {
                counts.swaps.push(line.to_owned());
            } else if name.starts_with('x') && !HARMLESS_STREAM_COMMANDS.contains(&name) {
                counts.of_streams.push(line.to_owned());
            }
        }
        counts.of_streams.sort_unstable();
        Ok(counts)
    }
}
