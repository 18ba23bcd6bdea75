//! The requests that are adapted to their user instead of refused.
//!
//! SCAN and KEYS must skip a forbidden key before they count it, or their limits and cursors would
//! reveal its name. The state machine does not know who is asking, so it is sent `KEYS *` instead,
//! which it always defers with a copy-on-write view. A [`KeyFilter`] then runs the real query on
//! that view. A transaction has no such step; `check.rs` restricts its listings.
//!
//! ONCE gets a client name that no other user can produce, or one user could read another's cached
//! replies and use up its sequence numbers.

use std::rc::Rc;
use std::sync::Arc;

use super::rights::Rights;
use crate::kv::bytes::Bytes;
use crate::kv::reply::{Reply, SlowQuery, Supervisor};
use crate::kv::request::{Action, KeySubset, Proposal, Query};
use crate::kv::users::DEFAULT_USER;
use crate::protocol::commands::permission::KeyAccess;
use crate::protocol::types::ClientRequest;

/// The start of a ONCE client name that belongs to one user. It is not valid in any text.
const SCOPE_MARK: &[u8] = b"\xffuser:";

/// A SCAN, KEYS or RANDOMKEY of a user who cannot read all keys.
#[derive(Clone, Debug)]
pub struct KeyFilter {
    rights: Arc<Rights>,
    listing: Arc<Action>,
}

/// Adapts a request that has passed its checks. If this returns a filter,
/// the request's outcome must be run through it.
pub(in crate::protocol) fn confine(
    rights: &Arc<Rights>,
    request: &mut ClientRequest,
) -> Option<KeyFilter> {
    match request {
        ClientRequest::Write(Proposal::Once { client, .. }) => {
            scope(client, rights);
            None
        }
        ClientRequest::Read(statement) | ClientRequest::StaleRead(statement)
            if is_listing(&statement.action)
                && !rights.permissions.keys.allows_all(KeyAccess::Read) =>
        {
            let all_keys = Action::Query(Query::Keys { pattern: "*".into() });
            let listing = std::mem::replace(&mut statement.action, all_keys);
            Some(KeyFilter { rights: Arc::clone(rights), listing: Arc::new(listing) })
        }
        _ => None,
    }
}

fn is_listing(action: &Action) -> bool {
    match action {
        Action::Query(query) => matches!(query, Query::Keys { .. } | Query::Scan { .. }),
        Action::Call(call) => call.lists_keys(),
        Action::Command(_) | Action::Script(_) => false,
    }
}

/// The names of `default` stay as they are, so that a retry is recognized by a server of any
/// version. The exception is a name that imitates another user's.
fn scope(client: &mut Bytes, rights: &Rights) {
    if **rights.name() != *DEFAULT_USER || client.starts_with(SCOPE_MARK) {
        *client = [SCOPE_MARK, format!("{}:", rights.id()).as_bytes(), client].concat().into();
    }
}

impl KeyFilter {
    /// Use this in place of [`SlowQuery::run`]. Returns the reply that the user's query would
    /// have if the view held only readable keys.
    pub(crate) fn list(
        &self,
        deferred: &SlowQuery,
        supervisor: Option<Rc<dyn Supervisor>>,
    ) -> Reply {
        let patterns = &self.rights.permissions.keys;
        let readable = KeySubset {
            prefixes: &patterns.readable_prefixes(),
            contains: &|key| patterns.allows(key, KeyAccess::Read),
        };
        deferred.execute(Some((&self.listing, &readable)), supervisor)
    }
}

impl PartialEq for KeyFilter {
    fn eq(&self, other: &KeyFilter) -> bool {
        Arc::ptr_eq(&self.rights, &other.rights) && self.listing == other.listing
    }
}

impl Eq for KeyFilter {}
