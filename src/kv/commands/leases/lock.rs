//! LOCK and UNLOCK.
//!
//! In the state machine LOCK never waits, which is also what it does in a transaction or a script.
//! For a client that does wait, its server proposes LOCKQUEUE instead, and LOCKLEAVE at the
//! timeout.

use super::{no_lease, require, reserve_key, too_big};
use crate::kv::bytes::Bytes;
use crate::kv::commands::support::{Arguments, Executed, Failure, Flag, Writer, flag, integer};
use crate::kv::reply::Reply;
use crate::kv::request::Call;
use crate::kv::store::leases::{LeaseId, LockName, LockOutcome, Place};

/// The waiters of all locks together. One FLUSHALL may have to serve them all. Part of the log
/// format.
const LOCK_WAITERS_MAX: usize = 100_000;

/// The arguments of LOCK.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct LockRequest {
    pub(crate) key: Bytes,
    value: Bytes,
    pub(crate) lease: LeaseId,
    /// The argument of WAIT, where 0 means no limit.
    pub(crate) wait_ms: Option<u64>,
}

/// What the reply to LOCKQUEUE means.
pub(crate) enum LockAttempt {
    /// The lease has a place, which was requested at this index.
    Queued(u64),
    /// The reply is for the client.
    Finished(Reply),
}

impl From<Reply> for LockAttempt {
    fn from(reply: Reply) -> LockAttempt {
        match reply.children() {
            [Reply::Integer(index)] => LockAttempt::Queued(index.unsigned_abs()),
            _ => LockAttempt::Finished(reply),
        }
    }
}

impl LockRequest {
    /// `None` for another command, and for a syntax error, which the execution reports.
    pub(crate) fn of(call: &Call) -> Option<LockRequest> {
        let arguments = Arguments::new(call.spec(), call.arguments());
        call.spec().has(Flag::TakesLock).then(|| LockRequest::parse(arguments).ok())?
    }

    fn parse(mut arguments: Arguments<'_>) -> Result<LockRequest, Failure> {
        let key = arguments.word()?.clone();
        let value = arguments.word()?.clone();
        let mut lease = None;
        let mut wait_ms = None;
        let usage = || Failure::new("syntax error; send LOCK key value LEASE id [WAIT ms]");
        while !arguments.is_empty() {
            if lease.is_none() && arguments.keyword("LEASE") {
                lease = Some(LeaseId(arguments.position(0)?));
            } else if arguments.keyword("WAIT") {
                wait_ms = Some(arguments.position(0)?);
            } else {
                return Err(usage());
            }
        }
        Ok(LockRequest { key, value, lease: lease.ok_or_else(usage)?, wait_ms })
    }

    /// The call that takes the lock or a place in its queue. Its reply is a [`LockAttempt`].
    pub(crate) fn queueing_call(&self) -> Call {
        let key = self.key.clone();
        let value = self.value.clone();
        let [lease, wait_ms] = [self.lease.0, self.wait_ms.unwrap_or(0)].map(word);
        let words = vec![key, value, "LEASE".into(), lease, "WAIT".into(), wait_ms];
        Call::new(b"LOCKQUEUE", words, 0).expect("the call is in the table")
    }

    /// The call that gives up the place. Its reply is for the client.
    pub(crate) fn leaving_call(&self, requested_index: u64) -> Call {
        let words = vec![self.key.clone(), word(self.lease.0), word(requested_index)];
        Call::new(b"LOCKLEAVE", words, 0).expect("the call is in the table")
    }

    pub(crate) fn reply(&self, outcome: LockOutcome) -> Reply {
        match outcome {
            LockOutcome::Granted { token } => integer(token),
            LockOutcome::TimedOut => Reply::Nothing,
            LockOutcome::LeaseEnded => no_lease(self.lease),
            LockOutcome::RightsLost => {
                Reply::error("NOPERM the user of this lease has lost the right to this lock")
            }
        }
    }
}

fn word(number: u64) -> Bytes {
    number.to_string().into()
}

pub(super) fn try_lock(writer: &mut Writer<'_, '_>, arguments: Arguments<'_>) -> Executed {
    Ok(acquire(writer, &LockRequest::parse(arguments)?)?.map_or(Reply::Nothing, integer))
}

/// The token, if the lease holds the lock or can have it at once.
fn acquire(writer: &mut Writer<'_, '_>, request: &LockRequest) -> Result<Option<u64>, Failure> {
    let lock = LockName::new(writer.database, &request.key);
    let lease = request.lease;
    require(writer, lease)?;
    writer.reader().string(&lock.key)?;
    if let Some(token) = writer.databases.token_of(&lock, lease) {
        // If this entry has written the key itself, it may have given the same token to another
        // lease, or may yet give it to a waiter.
        let leases = &writer.databases.leases;
        let is_taken = leases.recipient_of(&lock, token).is_some_and(|other| other != lease);
        if token == writer.entry.index && (is_taken || leases.has_queue(&lock)) {
            return Ok(None);
        }
        writer.databases.leases.conclude(&lock, lease, LockOutcome::Granted { token });
        return Ok(Some(token));
    }
    if !writer.databases.may_grant(writer.entry.index, &lock, lease) {
        return Ok(None);
    }
    reserve_key(writer, lease, &lock.key)?;
    writer.databases.grant_lock(writer.entry, &lock, lease, request.value.clone());
    Ok(Some(writer.entry.index))
}

pub(super) fn lock_or_queue(writer: &mut Writer<'_, '_>, arguments: Arguments<'_>) -> Executed {
    let request = LockRequest::parse(arguments)?;
    if let Some(token) = acquire(writer, &request)? {
        return Ok(integer(token));
    }
    let lock = LockName::new(writer.database, &request.key);
    let lease = request.lease;
    if writer.databases.leases.place(&lock, lease).is_none() {
        if writer.databases.leases.waiters() >= LOCK_WAITERS_MAX {
            return Err(too_big(format!("{LOCK_WAITERS_MAX} clients wait for locks; try later")));
        }
        reserve_key(writer, lease, &lock.key)?;
    }
    let requested_index = writer.entry.index;
    let now_ms = writer.reader().now_ms;
    let until_ms = request.wait_ms.filter(|ms| *ms > 0).map(|ms| now_ms.saturating_add(ms));
    let place = Place { lease, value: request.value[..].into(), requested_index, until_ms };
    writer.databases.leases.join_queue(&lock, place);
    Ok(Reply::List(vec![integer(requested_index)]))
}

/// The client may have left this server and asked again at another. The place then belongs to that
/// later request, and the timeout of the earlier one must not remove it.
pub(super) fn leave_queue(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let lock = LockName::new(writer.database, arguments.word()?);
    let lease = LeaseId(arguments.position(0)?);
    let index = arguments.position(0)?;
    require(writer, lease)?;
    let leases = &mut writer.databases.leases;
    if leases.place(&lock, lease).is_some_and(|place| place.requested_index == index) {
        leases.conclude(&lock, lease, LockOutcome::TimedOut);
    }
    Ok(writer.databases.token_of(&lock, lease).map_or(Reply::Nothing, integer))
}

pub(super) fn unlock(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let key = arguments.word()?;
    let token = arguments.position(0)?;
    let store = writer.reader().store;
    let has_token = store.find(key).is_some_and(|found| found.version == token);
    Ok(flag(has_token && store.lease_of(key).is_some() && writer.delete(key)))
}
