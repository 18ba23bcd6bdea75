//! The slow log: the latest requests that took long, from their arrival to their reply.

pub(crate) mod commands;

use std::collections::VecDeque;
use std::net::SocketAddr;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::sync::atomic::{AtomicI64, AtomicUsize};
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::config;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Secrets, is};
use crate::locks::Mutex;
use crate::protocol::commands::CommandId;

/// Stands for an argument that may be a password.
const REDACTED: &str = "(redacted)";

/// The slow log of one server. It is off until it is configured.
#[derive(Default)]
pub struct SlowLog {
    /// Negative if nothing is logged.
    pub threshold_us: AtomicI64,
    pub entries_max: AtomicUsize,
    /// Locked after a connection, never before one.
    entries: Mutex<Entries>,
}

#[derive(Default)]
struct Entries {
    /// The newest first, each with its id.
    kept: VecDeque<(u64, Arc<SlowEntry>)>,
    next_id: u64,
}

pub struct SlowEntry {
    /// When it was answered, in seconds since the Unix epoch.
    pub unix_s: u64,
    pub latency: Duration,
    /// Truncated, and without passwords.
    pub arguments: Vec<Bytes>,
    pub client_address: SocketAddr,
    pub client_name: Bytes,
}

impl SlowLog {
    pub fn configure(&self, settings: &config::Log) {
        let threshold_us = settings.slow_ms.saturating_mul(1000).try_into().unwrap_or(i64::MAX);
        self.threshold_us.store(threshold_us, Relaxed);
        self.set_entries_max(settings.slow_entries);
    }

    pub fn set_entries_max(&self, entries_max: usize) {
        let mut entries = self.entries.lock();
        self.entries_max.store(entries_max, Relaxed);
        entries.kept.truncate(entries_max);
    }

    /// Adds a request that has just been answered.
    pub fn push(&self, latency: Duration, arguments: Vec<Bytes>, client: (SocketAddr, &[u8])) {
        let unix_s = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default().as_secs();
        let client_address = client.0;
        let client_name = client.1.into();
        let entry = SlowEntry { unix_s, latency, arguments, client_address, client_name };
        let Entries { kept, next_id } = &mut *self.entries.lock();
        kept.push_front((*next_id, Arc::new(entry)));
        kept.truncate(self.entries_max.load(Relaxed));
        *next_id += 1;
    }
}

/// An argument of `length` bytes, of which only `start` is kept.
pub fn shown_argument(start: &[u8], length: usize) -> Bytes {
    match length - start.len() {
        0 => start.into(),
        more => [start, format!("... ({more} more bytes)").as_bytes()].concat().into(),
    }
}

/// A request with `count` arguments, of which only the first are `kept`, without its passwords.
pub fn shown_request(mut kept: Vec<Bytes>, count: usize) -> Vec<Bytes> {
    redact(&mut kept);
    if kept.len() < count {
        kept.push(format!("... ({} more arguments)", count - kept.len()).into());
    }
    kept
}

/// Hides whatever may be a password. Except for AUTH, the request is known to be valid.
fn redact(arguments: &mut [Bytes]) {
    let Some(command) = arguments.first().and_then(|name| CommandId::find(name)) else { return };
    let public = match command.spec().secrets {
        Secrets::None => return,
        Secrets::All => 1,
        Secrets::AfterFirst => 2,
        Secrets::After(keyword) => {
            arguments.iter().position(|it| is(it, keyword)).map_or(arguments.len(), |at| at + 1)
        }
    };
    arguments.iter_mut().skip(public).for_each(|argument| *argument = REDACTED.into());
}
