//! SLOWLOG, MONITOR, MEMORY, and CLIENT LIST, KILL and UNBLOCK. The errors have the texts of Redis.

use std::collections::BTreeSet;

use super::parse::request;
use super::server::{admin, introspect};
use super::{Context, Invocation, Parsed, Server, help};
use crate::kv::bytes::parse_integer;
use crate::kv::commands::{Arguments, CommandRow, commands, form, is, sampled_key};
use crate::protocol::types::{
    AdminCommand, ClientFilter, ClientKind, Introspection, InvalidRequest, Reply, excerpt,
};

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Server;
    "SLOWLOG" "GET|LEN|RESET|HELP [count]", at_least(1), Server(slow_log),
        [Slow] [Keyless],
        "shows or forgets the latest slow requests to this server",
        "GET" between(0, 1) [Admin Slow Dangerous] + ReachesAllDatabases,
        "LEN" exactly(0) [Admin Slow Dangerous],
        "RESET" exactly(0) [Admin Slow Dangerous],
        "HELP" exactly(0) [Slow],
        help: &[
            "SLOWLOG GET [count]  the newest entries: 10 by default, all with -1",
            "SLOWLOG LEN          the number of entries",
            "SLOWLOG RESET        removes all entries",
            "An entry has an id, the Unix time, the microseconds from arrival to reply, the",
            "arguments, and the client's address and name. CONFIG GET slowlog-* has the settings.",
        ];
    "MONITOR" "", exactly(0), Server(|_, _| introspect(Introspection::Monitor)),
        [Admin Slow Dangerous] [Keyless] + ReachesAllDatabases,
        "streams the requests that this server receives",
        help: &[
            "Each line has the time, the database, the client's address and the arguments.",
            "Passwords, admin commands and invalid requests are not shown. RESET ends it.",
        ];
    "MEMORY" "USAGE key|STATS|DOCTOR|MALLOC-STATS|PURGE|HELP [SAMPLES n]", at_least(1),
        Server(memory),
        [Slow] [Keyless] + ReportsMemory,
        "returns the bytes of memory that a key takes, or those of this server",
        "USAGE" at_least(1) [Read Slow] [At(1): Read],
        "STATS" exactly(0) [Slow],
        "DOCTOR" exactly(0) [Slow],
        "MALLOC-STATS" exactly(0) [Slow],
        "PURGE" exactly(0) [Slow],
        "HELP" exactly(0) [Slow],
        help: &[
            "MEMORY USAGE key [SAMPLES n]  the bytes that the key counts against the memory limit",
            "MEMORY STATS                  the memory of this server",
            "MEMORY PURGE                  starts to defragment the memory of this server",
            "DOCTOR and MALLOC-STATS have nothing to report.",
        ];
};

/// The default count of SLOWLOG GET.
const SLOW_ENTRIES_SHOWN: usize = 10;

/// SLOWLOG GET [count] | LEN | RESET | HELP
fn slow_log(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    match arguments.subcommand()? {
        "GET" => {
            let count = match arguments.optional().map(|word| parse_integer(word)) {
                None => SLOW_ENTRIES_SHOWN,
                Some(Some(count @ -1..)) => usize::try_from(count).unwrap_or(usize::MAX),
                Some(_) => {
                    return Err(InvalidRequest::other(
                        "count should be greater than or equal to -1",
                    ));
                }
            };
            introspect(Introspection::SlowLog { count })
        }
        "LEN" => introspect(Introspection::SlowLogLength),
        "RESET" => admin(AdminCommand::ResetSlowLog),
        _ => Ok(Invocation::Reply(help::subcommands(arguments.spec))),
    }
}

/// MEMORY USAGE key [SAMPLES count] | STATS | DOCTOR | MALLOC-STATS | PURGE | HELP
fn memory(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let text = |line: &str| Ok(Invocation::Reply(Reply::Lines(vec![line.to_owned()])));
    let limits = context.parse_limits();
    let words = arguments.rest();
    match arguments.subcommand()? {
        "USAGE" => {
            let key = sampled_key(limits, arguments)?;
            Ok(request(form(limits, arguments, vec![words[0].clone(), key])?))
        }
        "STATS" => introspect(Introspection::MemoryStats),
        "DOCTOR" => text("This server makes no diagnosis. See MEMORY STATS and INFO memory."),
        // This is the reply of a Redis that uses the C library's allocator.
        "MALLOC-STATS" => text("Stats not supported for the current allocator"),
        "PURGE" => introspect(Introspection::MemoryPurge),
        _ => Ok(Invocation::Reply(help::subcommands(arguments.spec))),
    }
}

/// CLIENT LIST [TYPE type] [ID id…]
pub fn client_list(mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    if arguments.is_empty() {
        return introspect(Introspection::ClientList);
    }
    let mut filter = ClientFilter::default();
    while let Some(option) = arguments.optional() {
        if is(option, "TYPE") {
            filter.kind = Some(client_kind(arguments.argument_of("TYPE")?)?);
        } else if is(option, "ID") && !arguments.is_empty() {
            let ids = filter.ids.insert(BTreeSet::new());
            while let Some(word) = arguments.optional() {
                let id = parse_integer(word)
                    .ok_or_else(|| InvalidRequest::other("Invalid client ID"))?;
                ids.extend(u64::try_from(id).ok());
            }
        } else {
            return Err(arguments.unexpected("TYPE type or ID id", option));
        }
    }
    introspect(Introspection::SelectedClients(Box::new(filter)))
}

/// CLIENT KILL address, or CLIENT KILL with at least one pair of a filter and its value.
pub fn client_kill(mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let returns_count = arguments.len() > 1;
    let mut filter = ClientFilter { skips_caller: returns_count, ..ClientFilter::default() };
    if !returns_count {
        filter.address = arguments.optional().cloned();
    }
    while let Some(option) = arguments.optional() {
        let value = arguments.argument_of(&excerpt(option))?;
        let positive = |name: &str| {
            let number = parse_integer(value).filter(|number| *number > 0);
            let invalid = || InvalidRequest::other(format!("{name} should be greater than 0"));
            number.map(i64::unsigned_abs).ok_or_else(invalid)
        };
        match option.to_ascii_uppercase().as_slice() {
            b"ID" => filter.ids = Some(BTreeSet::from([positive("client-id")?])),
            b"MAXAGE" => filter.age_s_min = positive("maxage")?,
            b"TYPE" => filter.kind = Some(client_kind(value)?),
            b"ADDR" => filter.address = Some(value.clone()),
            b"LADDR" => filter.local_address = Some(value.clone()),
            b"USER" => filter.user = Some(value.clone()),
            b"SKIPME" if is(value, "YES") => filter.skips_caller = true,
            b"SKIPME" if is(value, "NO") => filter.skips_caller = false,
            b"SKIPME" => return Err(arguments.unexpected("YES or NO", value)),
            _ => {
                let expected = "ID, ADDR, LADDR, USER, TYPE, MAXAGE or SKIPME";
                return Err(arguments.unexpected(expected, option));
            }
        }
    }
    admin(AdminCommand::KillClients { filter: Box::new(filter), returns_count })
}

/// CLIENT UNBLOCK id [TIMEOUT|ERROR]
pub fn client_unblock(mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let id = parse_integer(arguments.word()?);
    let with_error = match arguments.optional() {
        Some(reason) if is(reason, "ERROR") => true,
        Some(reason) if !is(reason, "TIMEOUT") => {
            return Err(InvalidRequest::other("CLIENT UNBLOCK reason should be TIMEOUT or ERROR"));
        }
        _ => false,
    };
    let id = id.ok_or_else(|| InvalidRequest::other("value is not an integer or out of range"))?;
    // No client has the id 0.
    admin(AdminCommand::UnblockClient { id: u64::try_from(id).unwrap_or(0), with_error })
}

fn client_kind(word: &[u8]) -> Parsed<ClientKind> {
    match word.to_ascii_lowercase().as_slice() {
        b"normal" => Ok(ClientKind::Normal),
        b"pubsub" => Ok(ClientKind::Subscriber),
        b"master" | b"replica" | b"slave" => Ok(ClientKind::Replication),
        _ => Err(InvalidRequest::other(format!("Unknown client type '{}'", excerpt(word)))),
    }
}
