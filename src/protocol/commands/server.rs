//! Introspection and admin commands, and FEED.

use crate::kv::command::{Database, parse_integer};
use crate::limits::{BACKUP_READ_BYTES_MAX, LOG_ENTRIES_SHOWN_MAX, WAIT_INDEX_MS_MAX};
use crate::protocol::types::{
    AclCommand, AdminCommand, Arity, ClientRequest, Introspection, InvalidRequest, Reply, Route,
    ServerCommand, excerpt,
};

use super::arguments::{Arguments, is};
use super::{
    Invocation, SessionCommand, build, docs, help, inspection, key_positions, settings,
    take_command,
};

/// The intervals that FEED's PROGRESS option accepts.
const FEED_PROGRESS_MS: std::ops::RangeInclusive<u64> = 100..=3_600_000;

/// The default count of LOG.
const LOG_ENTRIES_SHOWN: usize = 10;

pub fn introspect(introspection: Introspection) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Request(ClientRequest::Server(ServerCommand::Introspect(introspection))))
}

pub fn admin(command: AdminCommand) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Request(ClientRequest::Server(ServerCommand::Admin(command))))
}

/// STATUS
pub fn status(_: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    introspect(Introspection::Status)
}

/// WHY
pub fn why(_: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    introspect(Introspection::Why)
}

/// EXPLAIN command…: parses the command without executing it.
pub fn explain(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let id = take_command(&mut arguments)?;
    let spec = id.spec();
    // Checked before parsing the inner command, so that nested EXPLAINs cannot recurse deeply.
    let route = match spec.name {
        "EXPLAIN" => Route::Local,
        _ => {
            let has_users = arguments.has_users;
            let (_, invocation) = build(id, arguments)?;
            if !has_users {
                invocation.check_without_users()?;
            }
            route_of(&invocation)
        }
    };
    introspect(Introspection::Explain { command: spec.name, route })
}

fn route_of(invocation: &Invocation) -> Route {
    match invocation {
        Invocation::Request(request) => match request {
            ClientRequest::Write(_) => Route::Write,
            ClientRequest::Read(_)
            | ClientRequest::Watch { .. }
            | ClientRequest::MemoryUsage { .. } => Route::Read,
            ClientRequest::StaleRead(_) => Route::StaleRead,
            ClientRequest::WaitIndex { .. } => Route::AppliedLog,
            ClientRequest::Server(command) => match command {
                ServerCommand::Feed { .. } => Route::AppliedLog,
                ServerCommand::Admin(_) => Route::Admin,
                ServerCommand::Acl(AclCommand::SetUser { .. } | AclCommand::DeleteUsers { .. }) => {
                    Route::Write
                }
                command if command.is_admin() => Route::Admin,
                _ => Route::Local,
            },
            ClientRequest::Authenticate { .. } | ClientRequest::Select(_) | ClientRequest::Quit => {
                Route::Local
            }
        },
        Invocation::Session(SessionCommand::Exec) => Route::Write,
        Invocation::Session(_) | Invocation::Reply(_) => Route::Local,
    }
}

/// INFO [section…]
pub fn info(arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    introspect(Introspection::Info { sections: arguments.into_words().collect() })
}

/// LOG from [count]
pub fn log(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let from = arguments.position(1)?;
    let max = LOG_ENTRIES_SHOWN_MAX;
    let count = match arguments.next() {
        None => LOG_ENTRIES_SHOWN,
        Some(word) => {
            let number = parse_integer(&word).ok_or(InvalidRequest::NotInteger)?;
            let count = usize::try_from(number).ok().filter(|count| (1..=max).contains(count));
            let text =
                || InvalidRequest::Other(format!("LOG shows from 1 to {max} entries at once"));
            count.ok_or_else(text)?
        }
    };
    introspect(Introspection::Log { from, count })
}

/// WAITINDEX index ms
pub fn wait_index(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let (index, wait_ms) = (arguments.position(0)?, arguments.position(0)?);
    if wait_ms > WAIT_INDEX_MS_MAX {
        let text = format!("WAITINDEX waits for at most {WAIT_INDEX_MS_MAX} ms");
        return Err(InvalidRequest::Other(text));
    }
    Ok(Invocation::Request(ClientRequest::WaitIndex { index, wait_ms }))
}

/// WAIT replicas timeout | WAITAOF local replicas timeout
pub fn wait(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let error = |text: &str| InvalidRequest::Other(text.to_owned());
    let local = (arguments.count() == 3).then(|| arguments.position(0)).transpose()?;
    if local > Some(1) {
        return Err(error("value is out of range, value must between 0 and 1"));
    }
    let replicas = usize::try_from(arguments.number()?).unwrap_or(0);
    let timeout = arguments.number().or(Err(error("timeout is not an integer or out of range")))?;
    let wait_ms = match u64::try_from(timeout).or(Err(error("timeout is negative")))? {
        0 => u64::MAX,
        wait_ms => wait_ms,
    };
    introspect(Introspection::Replicas { replicas, on_disk: local.map(|it| it == 1), wait_ms })
}

/// FUNCTION FLUSH [ASYNC|SYNC] | LIST [LIBRARYNAME glob] [WITHCODE] | HELP. There are no functions.
pub fn function(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let word = arguments.word();
    let reply = if is(&word, "FLUSH") {
        inspection::check_arity(&arguments, "FUNCTION FLUSH", Arity::between(0, 1))?;
        if arguments.next().is_some_and(|mode| !is(&mode, "ASYNC") && !is(&mode, "SYNC")) {
            let text = "FUNCTION FLUSH only supports SYNC|ASYNC option";
            return Err(InvalidRequest::Other(text.to_owned()));
        }
        Reply::Ok
    } else if is(&word, "LIST") {
        while let Some(option) = arguments.next() {
            if is(&option, "LIBRARYNAME") {
                arguments.argument_of("LIBRARYNAME")?;
            } else if !is(&option, "WITHCODE") {
                return Err(InvalidRequest::Other(format!(
                    "Unknown argument {}",
                    excerpt(&option)
                )));
            }
        }
        Reply::List(Vec::new())
    } else {
        help::subcommands("FUNCTION")
    };
    Ok(Invocation::Reply(reply))
}

/// CONFIG GET pattern… | CONFIG SET name value… | CONFIG RESETSTAT
pub fn config(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let word = arguments.word();
    if is(&word, "RESETSTAT") {
        return inspection::reset_statistics(&arguments);
    }
    if is(&word, "SET") {
        return settings::set(&arguments);
    }
    if arguments.count() == 0 {
        return Err(InvalidRequest::Arity {
            command: "CONFIG GET",
            arity: Arity::at_least(1),
            got: 0,
        });
    }
    let patterns = arguments.patterns()?;
    introspect(Introspection::ConfigGet { patterns })
}

/// BACKUP BEGIN index | BACKUP READ index offset count
pub fn backup(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let word = arguments.word();
    let got = arguments.count();
    let exactly = |command, count| match got == count {
        true => Ok(()),
        false => Err(InvalidRequest::Arity { command, arity: Arity::exactly(count), got }),
    };
    let command = if is(&word, "BEGIN") {
        exactly("BACKUP BEGIN", 1)?;
        AdminCommand::BackupBegin { index: arguments.position(0)? }
    } else if is(&word, "READ") {
        exactly("BACKUP READ", 3)?;
        let (index, offset_bytes) = (arguments.position(1)?, arguments.position(0)?);
        let max = BACKUP_READ_BYTES_MAX;
        let count = usize::try_from(arguments.position(0)?).ok();
        let count_bytes = count.filter(|count| (1..=max).contains(count)).ok_or_else(|| {
            InvalidRequest::Other(format!("BACKUP READ returns from 1 to {max} bytes at once"))
        })?;
        AdminCommand::BackupRead { index, offset_bytes, count_bytes }
    } else {
        return Err(InvalidRequest::UnknownSubcommand { command: "BACKUP", word: excerpt(&word) });
    };
    admin(command)
}

/// FEED prefix [FROM index] [PROGRESS ms]
pub fn feed(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let prefix = arguments.key()?;
    let (mut from, mut progress_ms) = (None, None);
    while let Some(word) = arguments.next() {
        let has_argument = arguments.count() > 0;
        if is(&word, "FROM") && has_argument && from.is_none() {
            from = Some(arguments.position(1)?);
        } else if is(&word, "PROGRESS") && has_argument && progress_ms.is_none() {
            progress_ms = Some(arguments.position(0)?);
        } else {
            let expected =
                if is(&word, "FROM") { "FROM index" } else { "FROM index or PROGRESS ms" };
            return Err(arguments.unexpected(expected, &word));
        }
    }
    if progress_ms.is_some_and(|ms| !FEED_PROGRESS_MS.contains(&ms)) {
        let (min, max) = FEED_PROGRESS_MS.into_inner();
        return Err(InvalidRequest::Other(format!("FEED: PROGRESS takes from {min} to {max} ms")));
    }
    Ok(Invocation::Request(ClientRequest::Server(ServerCommand::Feed {
        database: Database::FIRST,
        prefix,
        from,
        progress_ms,
    })))
}

/// COMMAND [COUNT|LIST|INFO [name…]|DOCS [name…]|GETKEYS command…]
pub fn command(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let word = arguments.next();
    let names: Vec<_> = arguments.into_words().collect();
    let reply = match &word {
        None => docs::info(&[]),
        Some(word) if is(word, "INFO") => docs::info(&names),
        Some(word) if is(word, "DOCS") => docs::docs(&names),
        Some(word) if is(word, "GETKEYS") => key_positions::keys_of(&names)?,
        Some(word) if is(word, "COUNT") && names.is_empty() => docs::count(),
        Some(word) if is(word, "LIST") && names.is_empty() => docs::list(),
        Some(word) => {
            return Err(InvalidRequest::UnknownSubcommand {
                command: "COMMAND",
                word: excerpt(word),
            });
        }
    };
    Ok(Invocation::Reply(reply))
}
