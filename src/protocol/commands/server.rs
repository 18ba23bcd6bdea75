//! FEED, and the commands that show or change the state of one server.

use super::parse::{parse_arguments, request, take_command};
use super::{Context, Invocation, Parsed, Server, SessionCommand, help, settings};
use crate::config::limits::{LOG_ENTRIES_SHOWN_MAX, WAIT_INDEX_MS_MAX};
use crate::kv::bytes::parse_integer;
use crate::kv::commands::{Arguments, CommandRow, Flag, Secrets, commands, is};
use crate::kv::request::{Action, Query};
use crate::protocol::types::request::{FeedRequest, FeedStart};
use crate::protocol::types::{
    AclCommand, AdminCommand, ClientRequest, Introspection, InvalidRequest, Route, ServerCommand,
};

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Scan;
    "FEED" "prefix [FROM index|INITIAL] [PROGRESS ms] [MARKS]", between(1, 6), Server(feed),
        [Keyspace Read Slow] [Range],
        "streams every change to keys that start with the prefix",
        help: &[
            "Replies, then sends one line per change: >15 SET color blue, >16 DEL color. The",
            "number is the log index. For a transaction it sends the final state of each key.",
            "INITIAL first sends every current key with its version, and then >14 READY. If the",
            "connection breaks before READY, start again with INITIAL.",
            "After a disconnect, resume with FEED prefix FROM 16, using the last index you saw,",
            "because several changes can share an index. LASTINDEX during a feed returns a newer",
            "index to resume from, and PROGRESS 1000 sends one every second: >17 PROGRESS.",
            "Otherwise only PING and QUIT are accepted. An error ends the feed if the client reads",
            "too slowly, or if the server is cut off, falls behind or stops.",
            "MARKS sends >15 END after the last change of each write or transaction.",
            "Redis clients send HELLO 3 first, or use SUBSCRIBE __feed__:options:prefix.",
        ];

    since V1 in Server;
    "STATUS" "", exactly(0), Server(|_, _| introspect(Introspection::Status)),
        [Slow Dangerous] [Keyless] + ForOperators,
        "shows this server's view of the cluster";
    "WHY" "", exactly(0), Server(|_, _| introspect(Introspection::Why)),
        [Slow Dangerous] [Keyless] + ForOperators,
        "explains what this server is doing and what it is waiting for",
        help: &[
            "Try it on a server that does not serve requests, or that was just elected. The",
            "numbers in parentheses are sections of the Raft paper and of Ongaro's dissertation",
            "(diss.).",
        ];
    "EXPLAIN" "command [argument ...]", at_least(1), Server(explain),
        [Slow] [Inner] + QuotesCommand + ForOperators,
        "shows the path that the command would take through the cluster",
        secrets: Secrets::AfterFirst,
        help: &["The command is not executed.", "Example: EXPLAIN SET color blue"];
    "INFO" "[section ...]", at_least(0), Server(info),
        [Slow Dangerous] [Keyless] + OnSentinelPort,
        "shows STATUS and more, in the format of Redis",
        help: &[
            "The sections are server, clients, memory, persistence, stats, replication, cpu,",
            "errorstats, cluster, raft and keyspace. INFO all adds commandstats.",
        ];
    "LOG" "index [count]", between(1, 2), Server(log),
        [Admin Slow Dangerous] [All(Read)] + ReachesAllDatabases + ForOperators,
        "shows entries of the replicated log, starting at this index",
        help: &[
            "Returns one line per entry (10 by default, at most 100): index, term, log time and",
            "command. A (no-op) starts a leader's term. A (clock) only advances the log time.",
        ];
    "LASTINDEX" "", exactly(0), Server(|_, _| Ok(request(Action::Query(Query::AppliedIndex)))),
        [Read Fast] [Keyless],
        "returns the index of the last log entry that reads reflect";
    "WAITINDEX" "index milliseconds", exactly(2), Server(wait_index),
        [Read Slow Blocking] [Keyless] + Waits,
        "waits until this server has applied the index; returns its applied index",
        help: &[
            "To read your writes on another server: LASTINDEX there, WAITINDEX here, then GET key",
            "STALE. On a timeout the result is smaller than the index. The wait is capped at half",
            "the request deadline (CONFIG GET limits.request_deadline_ms).",
        ];
    "WAIT" "replicas milliseconds", exactly(2), Server(wait),
        [Slow Connection] [Keyless] + Waits,
        "returns how many other servers hold this connection's writes",
        help: WAIT_HELP;
    "WAITAOF" "local replicas milliseconds", exactly(3), Server(wait),
        [Slow Connection] [Keyless] + Waits,
        "like WAIT, but also returns 1 if the writes are on this server's disk",
        help: WAIT_HELP;
    "CONFIG" "GET glob|SET name value|RESETSTAT|HELP", at_least(1), Server(config),
        [Slow] [Keyless],
        "shows the settings of this server, or changes those of its slow log",
        "GET" at_least(1) [Admin Slow Dangerous],
        "SET" at_least(1) [Admin Slow Dangerous],
        "RESETSTAT" exactly(0) [Admin Slow Dangerous],
        "HELP" exactly(0) [Slow],
        help: &[
            "SET changes slowlog-log-slower-than (microseconds; -1 logs nothing) or",
            "slowlog-max-len, on this server and until it restarts. It accepts and ignores the",
            "encoding thresholds of Redis. The settings of this server are in cluster.toml.",
            "SET maxmemory n makes this server refuse growing writes at n bytes; 0 ends that.",
            "RESETSTAT starts the counters of INFO at zero again.",
            "Example: CONFIG GET *",
        ];
};

const WAIT_HELP: &[&str] = &[
    "Every acknowledged write is on the disks of a majority, so this is never needed for",
    "safety. It waits for more servers than that until the timeout, or the request",
    "deadline if that is shorter or the timeout is 0.",
    "Example: WAIT 2 1000",
];

/// The intervals that FEED's PROGRESS option accepts.
const FEED_PROGRESS_MS: std::ops::RangeInclusive<u64> = 100..=3_600_000;

/// The default count of LOG.
const LOG_ENTRIES_SHOWN: usize = 10;

pub fn introspect(introspection: Introspection) -> Parsed<Invocation> {
    Ok(Invocation::Request(ClientRequest::Server(ServerCommand::Introspect(introspection))))
}

pub fn admin(command: AdminCommand) -> Parsed<Invocation> {
    Ok(Invocation::Request(ClientRequest::Server(ServerCommand::Admin(command))))
}

/// EXPLAIN command…: parses the command without executing it.
fn explain(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let id = take_command(context, &mut arguments)?;
    let spec = id.spec();
    // Checked before parsing the inner command, so that nested EXPLAINs cannot recurse deeply.
    let route = match spec.has(Flag::QuotesCommand) {
        true => Route::Local,
        false => {
            let (_, invocation) = parse_arguments(id, arguments.rest(), context)?;
            if !context.has_users {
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
            ClientRequest::Read(_) | ClientRequest::Watch { .. } => Route::Read,
            ClientRequest::StaleRead(_) => Route::StaleRead,
            ClientRequest::WaitIndex { .. } => Route::AppliedLog,
            ClientRequest::Server(command) => match command {
                ServerCommand::Feed(_) => Route::AppliedLog,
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
fn info(_: &Context<'_>, arguments: Arguments<'_>) -> Parsed<Invocation> {
    introspect(Introspection::Info { sections: arguments.rest().to_vec() })
}

/// LOG from [count]
fn log(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let from = arguments.position(1)?;
    let max = LOG_ENTRIES_SHOWN_MAX;
    let count = match arguments.optional() {
        None => LOG_ENTRIES_SHOWN,
        Some(word) => {
            let number = parse_integer(word).ok_or(InvalidRequest::NotInteger)?;
            let count = usize::try_from(number).ok().filter(|count| (1..=max).contains(count));
            let text =
                || InvalidRequest::Other(format!("LOG shows from 1 to {max} entries at once"));
            count.ok_or_else(text)?
        }
    };
    introspect(Introspection::Log { from, count })
}

/// WAITINDEX index ms
fn wait_index(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let index = arguments.position(0)?;
    let wait_ms = arguments.position(0)?;
    if wait_ms > WAIT_INDEX_MS_MAX {
        let text = format!("WAITINDEX waits for at most {WAIT_INDEX_MS_MAX} ms");
        return Err(InvalidRequest::Other(text));
    }
    Ok(Invocation::Request(ClientRequest::WaitIndex { index, wait_ms }))
}

/// WAIT replicas timeout | WAITAOF local replicas timeout
fn wait(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let error = InvalidRequest::other;
    let local = (arguments.len() == 3).then(|| arguments.position(0)).transpose()?;
    if local > Some(1) {
        return Err(error("value is out of range, value must between 0 and 1"));
    }
    let replicas = usize::try_from(arguments.integer()?).unwrap_or(0);
    let timeout =
        arguments.integer().or(Err(error("timeout is not an integer or out of range")))?;
    let wait_ms = match u64::try_from(timeout).or(Err(error("timeout is negative")))? {
        0 => u64::MAX,
        wait_ms => wait_ms,
    };
    introspect(Introspection::Replicas { replicas, on_disk: local.map(|it| it == 1), wait_ms })
}

/// CONFIG GET pattern… | CONFIG SET name value… | CONFIG RESETSTAT
fn config(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    match arguments.subcommand()? {
        "SET" => settings::set(context, arguments.rest()),
        "RESETSTAT" => admin(AdminCommand::ResetStatistics),
        "HELP" => Ok(Invocation::Reply(help::subcommands(arguments.spec))),
        _ => {
            context.parse_limits().check_patterns(arguments.rest())?;
            introspect(Introspection::ConfigGet { patterns: arguments.rest().to_vec() })
        }
    }
}

fn feed(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let prefix = arguments.key(context.parse_limits())?;
    let mut from = None;
    let mut is_initial = false;
    let mut progress_ms = None;
    let mut has_marks = false;
    while let Some(word) = arguments.optional() {
        let has_argument = !arguments.is_empty();
        if is(word, "FROM") && has_argument && from.is_none() {
            from = Some(arguments.position(1)?);
        } else if is(word, "INITIAL") && !is_initial {
            is_initial = true;
        } else if is(word, "MARKS") && !has_marks {
            has_marks = true;
        } else if is(word, "PROGRESS") && has_argument && progress_ms.is_none() {
            progress_ms = Some(arguments.position(0)?);
        } else {
            let expected = if is(word, "FROM") {
                "FROM index"
            } else {
                "FROM index, INITIAL, PROGRESS ms or MARKS"
            };
            return Err(arguments.unexpected(expected, word));
        }
    }
    let from = match (from, is_initial) {
        (None, false) => FeedStart::Now,
        (None, true) => FeedStart::Initial,
        (Some(index), false) => FeedStart::Index(index),
        (Some(_), true) => {
            return Err(InvalidRequest::Other("FEED: use either FROM or INITIAL".to_owned()));
        }
    };
    if progress_ms.is_some_and(|ms| !FEED_PROGRESS_MS.contains(&ms)) {
        let (min, max) = FEED_PROGRESS_MS.into_inner();
        return Err(InvalidRequest::Other(format!("FEED: PROGRESS takes from {min} to {max} ms")));
    }
    let feed = FeedRequest { prefix, from, progress_ms, has_marks, ..FeedRequest::default() };
    Ok(Invocation::Request(ClientRequest::Server(ServerCommand::Feed(Box::new(feed)))))
}
