//! LEASE, the option LEASE of SET, and the rows of the commands of locks.
//!
//! `kv/store/leases` has the state and explains it. Apart from the reads in `inspect.rs`, every
//! subcommand of LEASE goes through the log, because lease time is exact only at an entry.

mod inspect;
mod lock;

pub(crate) use self::lock::{LockAttempt, LockRequest};
use super::string::{SetOptions, set_with_options};
use super::support::{
    Arguments, Class, CommandRow, Executed, Failure, ParseLimits, Step, Writer, commands, flag,
    integer,
};
use crate::kv::reply::Reply;
use crate::kv::store::leases::{LEASE_RECORD_BYTES, Lease, LeaseId};

// These limits are part of the log format.

/// A year.
const LEASE_TTL_MS_MAX: u64 = 365 * 24 * 60 * 60 * 1000;
const LEASES_MAX: usize = 1_000_000;
/// The keys under one lease and the locks that it waits for. One entry removes them all.
const LEASE_KEYS_MAX: usize = 100_000;

/// The visits that it takes to add or remove a lease, a key under a lease, or a waiter.
const RECORD_WORK: usize = 60;

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V8 in Expiry;
    "LEASE" "GRANT|RENEW|REVOKE|TTL|LIST|OF|KEYS|WAITERS [argument ...]", at_least(1), Grow(lease),
        [Write Slow] [Keyless] + AddsLittle,
        "manages leases, which keep keys and locks alive while a client renews them",
        "GRANT" exactly(1) [Write Fast] + MayGrow,
        "RENEW" exactly(1) [Write Fast] + IsQuick + IsRenewal,
        "REVOKE" exactly(1) [Write Slow],
        "TTL" exactly(1) [Write Fast] + IsQuick,
        "LIST" at_least(0) [Write Slow],
        "OF" exactly(1) [Read Fast] [At(1): Read] + IsLocalRead,
        "KEYS" exactly(1) [Read Slow] [All(Read)] + IsLocalRead,
        "WAITERS" exactly(1) [Read Slow] [At(1): Read] + IsLocalRead,
        help: &[
            "  GRANT milliseconds  returns the id of a new lease with this time to live",
            "  RENEW id  starts that time again, and returns it; NOLEASE if the lease has ended",
            "  REVOKE id  ends the lease now: 1, or 0 if it has ended already",
            "  TTL id  returns the milliseconds that are left, or -2 if the lease has ended",
            "  LIST [FROM id] [LIMIT n]  returns the ids of the leases, in ascending order",
            "  OF key  returns the id of the key's lease and about how many ms are left, or _",
            "  KEYS id  returns the lease's keys in this database",
            "  WAITERS key  returns the ids of the leases that wait for this lock, in order",
            "OF, KEYS and WAITERS do not work in a transaction or a script.",
            "When a lease ends, all its keys are deleted at once. An outage does not count.",
            "Example: LEASE GRANT 10000, then SET services/api/host-1 10.0.0.7 LEASE 41",
            "See HELP LOCK, and Coordination in the manual (src/docs/use/coordination.md).",
        ];

    // For a client that waits, its server proposes LOCKQUEUE instead: see `lock.rs`.
    since V8 in Transactions;
    "LOCK" "key value LEASE id [WAIT milliseconds]", between(4, 6), Grow(lock::try_lock),
        [Write String Slow Blocking] [At(0): ReadAndWrite] Arguments + MovesData + TakesLock,
        "takes the lock under a lease, and returns its fencing token, or _",
        help: &[
            "The lock is a key with this value, and the token is its version (see GETV).",
            "With WAIT, clients get the lock in the order of their requests. WAIT 0 has no limit.",
            "Sending it again with the same lease keeps the place, or returns the same token.",
            "A paused holder can outlive its lock. Only the token protects an outside resource.",
            "Example: LEASE GRANT 10000, then LOCK jobs/nightly host-1 LEASE 41 WAIT 60000",
            "See HELP LEASE, and Coordination in the manual (src/docs/use/coordination.md).",
        ];
    "UNLOCK" "key token", exactly(2), Shrink(lock::unlock),
        [Write String Fast] [At(0): ReadAndWrite] Arguments,
        "releases the lock if it has this token: 1 if released, otherwise 0";

    since V8 in Log;
    "LEASE" "OF|KEYS|WAITERS argument", exactly(2), Inspect(inspect::inspect),
        [Read Slow] [Found(inspect::key_position): Read] + IsLocalRead,
        "reports who holds a key, and who waits for it";
    "SETLEASED" "key value LEASE id [NX|XX|IFEQ old|IFNE old|IFVER version] [GET]", at_least(4),
        Grow(set_leased),
        [Write String Slow] [At(0): ReadAndWrite] Element,
        "sets the key, and puts it under a lease";
    "LOCKQUEUE" "key value LEASE id WAIT milliseconds", exactly(6), Grow(lock::lock_or_queue),
        [Write String Slow] [At(0): ReadAndWrite] Arguments + MovesData + TakesLock,
        "takes the lock, or a place in its queue";
    "LOCKLEAVE" "key id index", exactly(3), Shrink(lock::leave_queue),
        [Write String Fast] [At(0): ReadAndWrite] Arguments,
        "gives up the place that was last requested at this index";
};

fn lease(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let subcommand = arguments.subcommand()?;
    if subcommand == "LIST" {
        return list(writer, arguments);
    }
    let number = arguments.position(0)?;
    arguments.finish()?;
    writer.budget.visit(RECORD_WORK)?;
    match subcommand {
        "GRANT" => grant(writer, number),
        "RENEW" => renew(writer, LeaseId(number)),
        "REVOKE" => revoke(writer, LeaseId(number)),
        _ => time_to_live(writer, LeaseId(number)),
    }
}

fn grant(writer: &mut Writer<'_, '_>, ttl_ms: u64) -> Executed {
    if !(1..=LEASE_TTL_MS_MAX).contains(&ttl_ms) {
        return Err(Failure::new(&format!("a lease lasts from 1 to {LEASE_TTL_MS_MAX} ms")));
    }
    if writer.databases.leases.len() >= LEASES_MAX {
        return Err(too_big(format!("there are {LEASES_MAX} leases; revoke some, or share them")));
    }
    writer.budget.keep(LEASE_RECORD_BYTES)?;
    Ok(integer(writer.databases.grant_lease(writer.entry, ttl_ms).0))
}

fn renew(writer: &mut Writer<'_, '_>, id: LeaseId) -> Executed {
    let lease = require(writer, id)?;
    writer.databases.renew_lease(writer.entry, id);
    Ok(integer(lease.ttl_ms))
}

fn revoke(writer: &mut Writer<'_, '_>, id: LeaseId) -> Executed {
    let exists = find(writer, id)?.is_some();
    if exists {
        writer.budget.visit_to_remove(writer.databases.lease_size(id) * RECORD_WORK)?;
        writer.databases.end_lease(writer.entry, id, (Class::Generic, "del"));
    }
    Ok(flag(exists))
}

fn time_to_live(writer: &Writer<'_, '_>, id: LeaseId) -> Executed {
    let remaining = |lease| writer.databases.leases.remaining_ms(lease, writer.reader().now_ms);
    Ok(find(writer, id)?.map_or(Reply::Integer(-2), |lease| integer(remaining(lease))))
}

fn list(writer: &Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let from = if arguments.keyword("FROM") { arguments.position(0)? } else { 0 };
    let limit = if arguments.keyword("LIMIT") { arguments.position(1)? } else { u64::MAX };
    arguments.finish()?;
    let mut ids = Vec::new();
    for (id, lease) in writer.databases.leases.iter_from(LeaseId(from)) {
        if ids.len() as u64 == limit {
            break;
        }
        writer.budget.charge(Step::NextKey, 1)?;
        if lease.is_open_to(writer.entry.author) {
            writer.budget.reply(1, size_of::<LeaseId>())?;
            ids.push(integer(id.0));
        }
    }
    Ok(Reply::List(ids))
}

/// SET with the option LEASE. The arguments are those that the client has sent.
fn set_leased(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let value = arguments.word()?;
    // The server that accepted the command has checked the lengths.
    let cluster_version = writer.entry.version;
    let limits = ParseLimits { key_bytes: usize::MAX, value_bytes: usize::MAX, cluster_version };
    let options = SetOptions::parse(limits, arguments)?;
    let id = options.lease.ok_or_else(Failure::syntax)?;
    require(writer, id)?;
    if writer.reader().store.lease_of(key) != Some(id) {
        reserve_key(writer, id, key)?;
    }
    let (reply, is_written) = set_with_options(writer, key, value, options)?;
    if is_written {
        writer.select(writer.database).0.leased.attach(key, id);
    }
    Ok(reply)
}

/// The lease, unless it has ended. Fails if the user may not use it.
fn find(writer: &Writer<'_, '_>, id: LeaseId) -> Result<Option<Lease>, Failure> {
    match writer.databases.leases.get(id) {
        Some(lease) if !lease.is_open_to(writer.entry.author) => {
            Err(Failure::with_code(&format!("NOPERM lease {} belongs to another user", id.0)))
        }
        Some(_) if writer.databases.has_forbidden_key(id, writer.entry.author) => {
            let text = format!("NOPERM lease {} has a key in a database that the user lacks", id.0);
            Err(Failure::with_code(&text))
        }
        lease => Ok(lease),
    }
}

fn require(writer: &Writer<'_, '_>, id: LeaseId) -> Result<Lease, Failure> {
    find(writer, id)?.ok_or_else(|| Failure::Error(no_lease(id)))
}

/// Checks that the lease can have one more key, and charges for that.
fn reserve_key(writer: &Writer<'_, '_>, id: LeaseId, key: &[u8]) -> Result<(), Failure> {
    if writer.databases.lease_size(id) >= LEASE_KEYS_MAX {
        return Err(too_big(format!("lease {} has {LEASE_KEYS_MAX} keys; use another", id.0)));
    }
    writer.budget.visit(RECORD_WORK)?;
    writer.budget.keep(LEASE_RECORD_BYTES + key.len())
}

fn no_lease(LeaseId(id): LeaseId) -> Reply {
    Reply::error(&format!(
        "NOLEASE lease {id} has ended or was never granted, so it has no keys or locks; get a new \
         lease"
    ))
}

fn too_big(text: String) -> Failure {
    Failure::with_code(&format!("TOOBIG the limit is reached: {text}"))
}
