//! Merges consecutive pipelined SETs, or GETs, into one operation.
//!
//! The SETs become one MSET and the GETs one query, so the fixed cost of a request (a request id, a
//! log entry on every server, a pending reply) is paid once. The client still gets one reply per
//! request. The only visible difference is that other clients never see half of a batch.

use std::mem::take;

use super::{Action, Command, Condition, Expiry, Query, SetReply, Statement};
use crate::kv::bytes::Bytes;

/// Maximum number of keys in a coalesced batch.
pub const COALESCED_KEYS_MAX: usize = 32;

/// Maximum size of the keys and values in a batch, which keeps entries small. Coalescing large
/// values would save nothing, because their cost is dominated by their length.
const BYTES_MAX: usize = 16 * 1024;

impl Statement {
    /// Merges the client's next statement into this one. Returns `false`, and changes nothing, if
    /// the two cannot be merged. Otherwise it takes the key and the value out of `next`.
    pub(crate) fn coalesce(&mut self, next: &mut Statement) -> bool {
        match (&mut self.action, &mut next.action) {
            _ if self.database != next.database => false,
            (Action::Command(batch), Action::Command(next)) => batch.coalesce(next),
            (Action::Query(batch), Action::Query(next)) => batch.coalesce(next),
            _ => false,
        }
    }
}

impl Command {
    /// A batch writes each key at most once, because FEED reports one change per key and entry.
    fn coalesce(&mut self, next: &mut Command) -> bool {
        let Some((key, value)) = plain_pair(next) else { return false };
        if let Some((first_key, first_value)) = plain_pair(self)
            && fits([(&*first_key, &*first_value)].into_iter(), key, value)
        {
            let mut pairs = Vec::with_capacity(COALESCED_KEYS_MAX / 2);
            pairs.push((take(first_key), take(first_value)));
            *self = Command::SetMany { pairs, if_absent: false };
        }
        match self {
            Command::SetMany { pairs, if_absent: false }
                if fits(pairs.iter().map(|(key, value)| (key, value)), key, value) =>
            {
                pairs.push((take(key), take(value)));
                true
            }
            _ => false,
        }
    }
}

impl Query {
    fn coalesce(&mut self, next: &mut Query) -> bool {
        let Query::Get { key: next } = next else { return false };
        match self {
            Query::Get { key } => {
                *self = Query::GetEach { keys: vec![take(key), take(next)] };
                true
            }
            Query::GetEach { keys } if keys.len() < COALESCED_KEYS_MAX => {
                keys.push(take(next));
                true
            }
            _ => false,
        }
    }
}

/// The key and value of a SET without options, which is equivalent to an MSET of one pair.
fn plain_pair(command: &mut Command) -> Option<(&mut Bytes, &mut Bytes)> {
    match command {
        Command::Set {
            key,
            value,
            condition: Condition::Always,
            expiry: Expiry::Never,
            answer: SetReply::Done,
        } => Some((key, value)),
        _ => None,
    }
}

fn fits<'a>(
    mut pairs: impl ExactSizeIterator<Item = (&'a Bytes, &'a Bytes)>,
    key: &[u8],
    value: &[u8],
) -> bool {
    let mut bytes = key.len() + value.len();
    pairs.len() < COALESCED_KEYS_MAX
        && pairs.all(|(other, value)| {
            bytes += other.len() + value.len();
            // Keys tend to share a prefix, so their last bytes are compared first.
            bytes <= BYTES_MAX && (other.last() != key.last() || **other != *key)
        })
}
