//! The options of CLIENT TRACKING, and the messages that it causes.

use super::{InvalidRequest, Reply, excerpt};
use crate::kv::bytes::Bytes;

/// Maximum number of prefixes of one connection.
const PREFIXES_MAX: usize = 1024;

/// The channel on which a subscriber without RESP3 receives invalidations.
const CHANNEL: &str = "__redis__:invalidate";

/// Which keys a connection receives invalidations for.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum TrackingMode {
    /// The keys that it has read.
    #[default]
    Reads,
    /// The keys that it has read right after CLIENT CACHING YES.
    OptIn,
    /// The keys that it has read, except right after CLIENT CACHING NO.
    OptOut,
    /// All keys that start with one of its prefixes.
    Broadcast,
}

/// The arguments of CLIENT TRACKING ON.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct TrackingOptions {
    pub mode: TrackingMode,
    /// No prefix starts with another, so a key matches at most one.
    pub prefixes: Vec<Bytes>,
    /// The id of the connection that receives the invalidations instead.
    pub redirect: Option<u64>,
    /// NOLOOP
    pub skips_own_writes: bool,
}

impl TrackingOptions {
    /// Adds a prefix, unless the options already have it.
    pub(in crate::protocol) fn add_prefix(&mut self, prefix: &[u8]) -> Result<(), InvalidRequest> {
        match self.prefixes.iter().find(|it| it.starts_with(prefix) || prefix.starts_with(it)) {
            Some(other) if **other == *prefix => Ok(()),
            Some(other) => Err(InvalidRequest::Other(format!(
                "Prefix '{}' overlaps with the prefix '{}'. Prefixes for a single client must not \
                 overlap.",
                excerpt(other),
                excerpt(prefix)
            ))),
            None if self.prefixes.len() == PREFIXES_MAX => Err(InvalidRequest::TooBig(format!(
                "a connection can track at most {PREFIXES_MAX} prefixes; use shorter ones"
            ))),
            None => {
                self.prefixes.push(prefix.into());
                Ok(())
            }
        }
    }
}

/// What a client must drop from its cache.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) enum Invalidation {
    Keys(Vec<Bytes>),
    All,
}

impl Invalidation {
    /// The push of RESP3.
    pub(crate) fn into_push(self) -> Reply {
        Reply::List(vec![Reply::Value("invalidate".into()), self.into_payload()])
    }

    /// The form for a subscriber in the other protocols.
    pub(crate) fn into_channel_message(self) -> Reply {
        let [kind, channel] = ["message", CHANNEL].map(|it| Reply::Value(it.into()));
        Reply::List(vec![kind, channel, self.into_payload()])
    }

    fn into_payload(self) -> Reply {
        match self {
            Invalidation::Keys(keys) => Reply::List(keys.into_iter().map(Reply::Value).collect()),
            Invalidation::All => Reply::Nothing,
        }
    }
}
