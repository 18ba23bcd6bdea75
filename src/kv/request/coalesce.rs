//! Merges consecutive pipelined SETs, or GETs, into one operation.
//!
//! The SETs become one MSET and the GETs one query, so the fixed cost of a request (a request id, a
//! log entry on every server, a pending reply) is paid once. The client still gets one reply per
//! request. The only visible difference is that other clients never see half of a batch.

use std::slice;

use super::{Action, Command, Condition, Expiry, Query, SetReply, Statement};
use crate::kv::bytes::Bytes;

/// Maximum number of keys in a coalesced batch.
pub const COALESCED_KEYS_MAX: usize = 32;

/// Maximum size of the keys and values in a batch, which keeps entries small. Coalescing large
/// values would save nothing, because their cost is dominated by their length.
const BYTES_MAX: usize = 16 * 1024;

impl Statement {
    /// Merges the client's next statement into this one. Returns `false`, and changes nothing, if
    /// the two cannot be merged.
    pub(crate) fn coalesce(&mut self, next: &Statement) -> bool {
        match (&mut self.action, &next.action) {
            _ if self.database != next.database => false,
            (Action::Command(batch), Action::Command(next)) => batch.coalesce(next),
            (Action::Query(batch), Action::Query(next)) => batch.coalesce(next),
            _ => false,
        }
    }
}

impl Command {
    /// A batch writes each key at most once, because FEED reports one change per key and entry.
    fn coalesce(&mut self, next: &Command) -> bool {
        let Some(next) = plain_pair(next) else { return false };
        if let Some(first) = plain_pair(self)
            && fits(slice::from_ref(&first), &next)
        {
            *self = Command::SetMany { pairs: vec![first, next], if_absent: false };
            return true;
        }
        match self {
            Command::SetMany { pairs, if_absent: false } if fits(pairs, &next) => {
                pairs.push(next);
                true
            }
            _ => false,
        }
    }
}

impl Query {
    fn coalesce(&mut self, next: &Query) -> bool {
        let Query::Get { key: next } = next else { return false };
        match self {
            Query::Get { key } => {
                *self = Query::GetEach { keys: vec![key.clone(), next.clone()] };
                true
            }
            Query::GetEach { keys } if keys.len() < COALESCED_KEYS_MAX => {
                keys.push(next.clone());
                true
            }
            _ => false,
        }
    }
}

/// The key and value of a SET without options, which is equivalent to an MSET of one pair.
fn plain_pair(command: &Command) -> Option<(Bytes, Bytes)> {
    match command {
        Command::Set {
            key,
            value,
            condition: Condition::Always,
            expiry: Expiry::Never,
            answer: SetReply::Done,
        } => Some((key.clone(), value.clone())),
        _ => None,
    }
}

fn fits(pairs: &[(Bytes, Bytes)], next: &(Bytes, Bytes)) -> bool {
    let bytes = |(key, value): &(Bytes, Bytes)| key.len() + value.len();
    pairs.len() < COALESCED_KEYS_MAX
        && pairs.iter().map(bytes).sum::<usize>() + bytes(next) <= BYTES_MAX
        && pairs.iter().all(|(key, _)| *key != next.0)
}
