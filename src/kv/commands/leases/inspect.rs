//! LEASE OF, LEASE KEYS and LEASE WAITERS: who holds what.
//!
//! No entry executes these reads, so their replies are not part of the log format. They need the
//! right to read keys, and no right to the lease: knowing an id does not let anyone use the lease.
//! The limits on a lease's keys and on waiters also bound the replies.

use std::ops::Range;

use crate::kv::bytes::Bytes;
use crate::kv::commands::support::{Arguments, Budget, Executed, integer, is};
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::store::Databases;
use crate::kv::store::leases::{LeaseId, LockName};

pub(super) fn key_position(arguments: &[Bytes]) -> Range<usize> {
    if matches!(arguments, [name, _] if !is(name, "KEYS")) { 1..2 } else { 0..0 }
}

pub(super) fn inspect(
    databases: &Databases,
    database: Database,
    budget: &Budget,
    mut arguments: Arguments<'_>,
) -> Executed {
    let store = databases.get(database);
    let leases = &databases.leases;
    if arguments.keyword("KEYS") {
        let keys = store.leased.keys_of(LeaseId(arguments.position(0)?));
        return list(budget, keys.filter(|key| store.find(key).is_some()).map(Reply::Value));
    }
    if arguments.keyword("WAITERS") {
        let lock = LockName::new(database, arguments.word()?);
        return list(budget, leases.queue(lock).map(|id| integer(id.0)));
    }
    arguments.require("OF")?;
    let id = store.lease_of(arguments.word()?);
    let Some((id, lease)) = id.zip(id.and_then(|id| leases.get(id))) else {
        return Ok(Reply::Nothing);
    };
    // The time is as of the last entry, so it may be too long by the interval between two ticks.
    let remaining_ms = leases.remaining_ms(lease, databases.first().clock_ms());
    Ok(Reply::List(vec![integer(id.0), integer(remaining_ms)]))
}

fn list(budget: &Budget, items: impl Iterator<Item = Reply>) -> Executed {
    let mut listed = Vec::new();
    for item in items {
        budget.visit(1)?;
        budget.reply(1, item.bytes())?;
        listed.push(item);
    }
    Ok(Reply::List(listed))
}
