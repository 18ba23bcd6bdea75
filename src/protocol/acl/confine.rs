//! The requests that are adapted to their user instead of refused.
//!
//! SCAN and KEYS run on all keys, because the state machine does not know who is asking. The names
//! that the user cannot read are then removed from the reply. ONCE gets a client name that no other
//! user can produce, or one user could read another's cached replies and use up its sequence
//! numbers.

use std::sync::Arc;

use super::patterns::after_literal_prefix;
use super::rights::Rights;
use crate::kv::command::{Bytes, Operation, Query, Write};
use crate::kv::glob;
use crate::kv::users::DEFAULT_USER;
use crate::protocol::commands::permission::READ;
use crate::protocol::types::{ClientRequest, Reply};

/// The start of a ONCE client name that belongs to one user. It is not valid in any text.
const SCOPE_MARK: &[u8] = b"\xffuser:";

/// Removes the keys that a user cannot read from the reply to SCAN, KEYS, or an EXEC with them.
#[derive(Clone, Debug)]
pub struct KeyFilter(Arc<Filter>);

#[derive(Debug)]
struct Filter {
    rights: Arc<Rights>,
    /// For an EXEC, which of its replies list keys.
    positions: Option<Vec<usize>>,
}

/// Adapts a request that has passed its checks. Its reply must go through the filter, if any.
pub(in crate::protocol) fn confine(
    rights: &Arc<Rights>,
    request: &mut ClientRequest,
) -> Option<KeyFilter> {
    let positions = match request {
        ClientRequest::Write(Write::Once { client, .. }) => {
            scope(client, rights);
            return None;
        }
        _ if rights.is_unrestricted() || rights.keys.allows_all(READ) => return None,
        ClientRequest::Read(query) | ClientRequest::StaleRead(query) => {
            prepare_listing(query, rights).then_some(None)?
        }
        ClientRequest::Write(Write::Transaction { operations, .. }) => {
            let listings = operations.iter_mut().enumerate().filter_map(|(position, operation)| {
                let Operation::Query(query) = operation else { return None };
                prepare_listing(query, rights).then_some(position)
            });
            let positions: Vec<usize> = listings.collect();
            (!positions.is_empty()).then_some(Some(positions))?
        }
        _ => return None,
    };
    Some(KeyFilter(Arc::new(Filter { rights: Arc::clone(rights), positions })))
}

/// The names of `default` stay as they are, so that a retry is recognized by a server of any
/// version. The exception is a name that imitates another user's.
fn scope(client: &mut Bytes, rights: &Rights) {
    if **rights.name() != *DEFAULT_USER || client.starts_with(SCOPE_MARK) {
        *client = [SCOPE_MARK, format!("{}:", rights.id()).as_bytes(), client].concat().into();
    }
}

/// Returns whether the query lists keys. Narrows `KEYS prefix*` to what the user's keys have in
/// common, so that the keys of others do not count against the limit on its reply.
fn prepare_listing(query: &mut Query, rights: &Rights) -> bool {
    if let Query::Keys { pattern } = query {
        let common = rights.keys.common_prefix(READ);
        if after_literal_prefix(pattern) == b"*"
            && common.starts_with(&glob::literal_prefix(pattern))
        {
            let escaped = common.iter().flat_map(|byte| {
                b"*?[\\".contains(byte).then_some(b'\\').into_iter().chain([*byte])
            });
            *pattern = escaped.chain([b'*']).collect::<Vec<u8>>().into();
        }
    }
    matches!(query, Query::Keys { .. } | Query::Scan { .. })
}

impl KeyFilter {
    /// The reply without the forbidden keys.
    pub fn apply(&self, mut reply: Reply) -> Reply {
        match (&self.0.positions, &mut reply) {
            (None, listing) => self.filter(listing),
            (Some(positions), Reply::List(replies)) => {
                for position in positions {
                    replies.get_mut(*position).into_iter().for_each(|listing| self.filter(listing));
                }
            }
            (Some(_), _) => {}
        }
        reply
    }

    /// KEYS returns a list of keys, and SCAN a cursor and such a list.
    fn filter(&self, listing: &mut Reply) {
        let Reply::List(items) = listing else { return };
        let keys = match &mut items[..] {
            [_cursor, Reply::List(keys)] => keys,
            _ => items,
        };
        let patterns = &self.0.rights.keys;
        keys.retain(|key| matches!(key, Reply::Value(key) if patterns.allows(key, READ)));
    }
}

impl PartialEq for KeyFilter {
    fn eq(&self, other: &KeyFilter) -> bool {
        Arc::ptr_eq(&self.0.rights, &other.0.rights) && self.0.positions == other.0.positions
    }
}

impl Eq for KeyFilter {}
