//! SLOWLOG, MEMORY, and CLIENT LIST, KILL and UNBLOCK. The errors have the texts of Redis.

use std::collections::BTreeSet;

use super::arguments::{Arguments, is};
use super::server::{admin, introspect};
use super::{Invocation, calls, help};
use crate::kv::command::{Database, parse_integer};
use crate::protocol::types::{
    AdminCommand, Arity, ClientFilter, ClientKind, ClientRequest, Introspection, InvalidRequest,
    excerpt,
};

/// The default count of SLOWLOG GET.
const SLOW_ENTRIES_SHOWN: usize = 10;

/// SLOWLOG GET [count] | LEN | RESET | HELP
pub fn slow_log(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let word = arguments.word();
    if is(&word, "GET") {
        check_arity(&arguments, "SLOWLOG GET", Arity::between(0, 1))?;
        let count = match arguments.next().map(|word| parse_integer(&word)) {
            None => SLOW_ENTRIES_SHOWN,
            Some(Some(count @ -1..)) => usize::try_from(count).unwrap_or(usize::MAX),
            Some(_) => return Err(error("count should be greater than or equal to -1")),
        };
        introspect(Introspection::SlowLog { count })
    } else if is(&word, "LEN") {
        check_arity(&arguments, "SLOWLOG LEN", Arity::exactly(0))?;
        introspect(Introspection::SlowLogLength)
    } else if is(&word, "RESET") {
        check_arity(&arguments, "SLOWLOG RESET", Arity::exactly(0))?;
        admin(AdminCommand::ResetSlowLog)
    } else {
        check_arity(&arguments, "SLOWLOG HELP", Arity::exactly(0))?;
        Ok(Invocation::Reply(help::subcommands("SLOWLOG")))
    }
}

/// MEMORY USAGE key [SAMPLES count] | STATS | HELP
pub fn memory(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let word = arguments.word();
    if is(&word, "USAGE") {
        check_arity(&arguments, "MEMORY USAGE", Arity::at_least(1))?;
        let key = arguments.sampled_key()?;
        if arguments.has_calls() {
            return calls::form(&arguments, vec![word, key]);
        }
        Ok(Invocation::Request(ClientRequest::MemoryUsage { database: Database::FIRST, key }))
    } else if is(&word, "STATS") {
        check_arity(&arguments, "MEMORY STATS", Arity::exactly(0))?;
        introspect(Introspection::MemoryStats)
    } else {
        check_arity(&arguments, "MEMORY HELP", Arity::exactly(0))?;
        Ok(Invocation::Reply(help::subcommands("MEMORY")))
    }
}

/// CONFIG RESETSTAT
pub fn reset_statistics(arguments: &Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    check_arity(arguments, "CONFIG RESETSTAT", Arity::exactly(0))?;
    admin(AdminCommand::ResetStatistics)
}

/// CLIENT LIST [TYPE type] [ID id…]
pub fn client_list(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    if arguments.count() == 0 {
        return introspect(Introspection::ClientList);
    }
    let mut filter = ClientFilter::default();
    while let Some(option) = arguments.next() {
        if is(&option, "TYPE") {
            filter.kind = Some(client_kind(&arguments.argument_of("TYPE")?)?);
        } else if is(&option, "ID") && arguments.count() > 0 {
            let ids = filter.ids.insert(BTreeSet::new());
            while let Some(word) = arguments.next() {
                let id = parse_integer(&word).ok_or_else(|| error("Invalid client ID"))?;
                ids.extend(u64::try_from(id).ok());
            }
        } else {
            return Err(arguments.unexpected("TYPE type or ID id", &option));
        }
    }
    introspect(Introspection::SelectedClients(Box::new(filter)))
}

/// CLIENT KILL address, or CLIENT KILL with at least one pair of a filter and its value.
pub fn client_kill(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    check_arity(&arguments, "CLIENT KILL", Arity::at_least(1))?;
    let returns_count = arguments.count() > 1;
    let mut filter = ClientFilter { skips_caller: returns_count, ..ClientFilter::default() };
    if !returns_count {
        filter.address = arguments.next();
    }
    while let Some(option) = arguments.next() {
        let value = arguments.argument_of(&excerpt(&option))?;
        let positive = |name: &str| {
            let number = parse_integer(&value).filter(|number| *number > 0);
            let invalid = || error(format!("{name} should be greater than 0"));
            number.map(i64::unsigned_abs).ok_or_else(invalid)
        };
        match option.to_ascii_uppercase().as_slice() {
            b"ID" => filter.ids = Some(BTreeSet::from([positive("client-id")?])),
            b"MAXAGE" => filter.age_s_min = positive("maxage")?,
            b"TYPE" => filter.kind = Some(client_kind(&value)?),
            b"ADDR" => filter.address = Some(value),
            b"LADDR" => filter.local_address = Some(value),
            b"USER" => filter.user = Some(value),
            b"SKIPME" if is(&value, "YES") => filter.skips_caller = true,
            b"SKIPME" if is(&value, "NO") => filter.skips_caller = false,
            b"SKIPME" => return Err(arguments.unexpected("YES or NO", &value)),
            _ => {
                let expected = "ID, ADDR, LADDR, USER, TYPE, MAXAGE or SKIPME";
                return Err(arguments.unexpected(expected, &option));
            }
        }
    }
    admin(AdminCommand::KillClients { filter: Box::new(filter), returns_count })
}

/// CLIENT UNBLOCK id [TIMEOUT|ERROR]
pub fn client_unblock(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    check_arity(&arguments, "CLIENT UNBLOCK", Arity::between(1, 2))?;
    let id = parse_integer(&arguments.word());
    let with_error = match arguments.next() {
        Some(reason) if is(&reason, "ERROR") => true,
        Some(reason) if !is(&reason, "TIMEOUT") => {
            return Err(error("CLIENT UNBLOCK reason should be TIMEOUT or ERROR"));
        }
        _ => false,
    };
    let id = id.ok_or_else(|| error("value is not an integer or out of range"))?;
    // No client has the id 0.
    admin(AdminCommand::UnblockClient { id: u64::try_from(id).unwrap_or(0), with_error })
}

fn client_kind(word: &[u8]) -> Result<ClientKind, InvalidRequest> {
    match word.to_ascii_lowercase().as_slice() {
        b"normal" => Ok(ClientKind::Normal),
        b"pubsub" => Ok(ClientKind::Subscriber),
        b"master" | b"replica" | b"slave" => Ok(ClientKind::Replication),
        _ => Err(error(format!("Unknown client type '{}'", excerpt(word)))),
    }
}

pub(super) fn check_arity(
    arguments: &Arguments<'_>,
    command: &'static str,
    arity: Arity,
) -> Result<(), InvalidRequest> {
    let got = arguments.count();
    if arity.allows(got) { Ok(()) } else { Err(InvalidRequest::Arity { command, arity, got }) }
}

fn error(text: impl Into<String>) -> InvalidRequest {
    InvalidRequest::Other(text.into())
}
