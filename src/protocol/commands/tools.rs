//! Commands that exporters, graphical clients and scripts for Redis expect a server to answer.

use super::server::{admin, introspect};
use super::{Context, Invocation, Parsed, Server, help, unknown};
use crate::kv::commands::{Arguments, CommandRow, commands, is};
use crate::protocol::types::{AdminCommand, Introspection, Reply, excerpt};

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Server;
    "LATENCY" "HISTOGRAM|LATEST|HISTORY|GRAPH|RESET|DOCTOR|HELP [name ...]", at_least(1),
        Server(latency),
        [Slow] [Keyless],
        "shows how long each command has taken on this server",
        "HISTOGRAM" at_least(0) [Admin Slow Dangerous],
        "LATEST" exactly(0) [Admin Slow Dangerous],
        "HISTORY" exactly(1) [Admin Slow Dangerous],
        "GRAPH" exactly(1) [Admin Slow Dangerous],
        "RESET" at_least(0) [Admin Slow Dangerous],
        "DOCTOR" exactly(0) [Admin Slow Dangerous],
        "HELP" exactly(0) [Slow],
        help: &[
            "LATENCY HISTOGRAM [command ...]  the number of calls by duration, in microseconds",
            "The other subcommands reply as Redis does while its latency monitor is off.",
        ];
    "MODULE" "LIST|HELP", at_least(1), Server(module),
        [Slow] [Keyless],
        "answers as a server without modules; none can be loaded",
        "LIST" exactly(0) [Admin Slow Dangerous],
        "HELP" exactly(0) [Slow],
        unknown_subcommand: Some(|_, word, users| unknown::of_feature("modules", word, users)),
        help: &["MODULE LIST  returns an empty list, because modules are left out of this server"];
    "SAVE" "", exactly(0), Server(|_, _| admin(AdminCommand::Save { waits: true })),
        [Admin Slow Dangerous] [Keyless],
        "takes a snapshot on this server, and waits for it",
        help: SAVE_HELP;
    "BGSAVE" "[SCHEDULE]", between(0, 1), Server(background_save),
        [Admin Slow Dangerous] [Keyless],
        "starts a snapshot on this server",
        help: SAVE_HELP;
    "LASTSAVE" "", exactly(0), Server(|_, _| introspect(Introspection::LastSave)),
        [Admin Fast Dangerous] [Keyless],
        "returns the Unix time of this server's last snapshot, or of its start";
    "LOLWUT" "[argument ...]", at_least(0), Server(versions),
        [Read Fast] [Keyless],
        "returns the version of this server, and the Redis version that it follows";
};

const SAVE_HELP: &[&str] = &[
    "Every acknowledged write is already on disk, so this is never needed for safety.",
    "It writes no dump.rdb: see raft-server backup and raft-server export.",
];

/// No latency events are recorded, as in Redis with `latency-monitor-threshold 0`.
fn latency(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    Ok(Invocation::Reply(match arguments.subcommand()? {
        "HISTOGRAM" => {
            let commands = arguments.rest().to_vec();
            return introspect(Introspection::LatencyHistogram { commands });
        }
        "LATEST" | "HISTORY" => Reply::List(Vec::new()),
        "RESET" => Reply::Integer(0),
        "GRAPH" => {
            Reply::err(format!("No samples available for event '{}'", excerpt(arguments.word()?)))
        }
        "DOCTOR" => Reply::Lines(vec![
            "This server records no latency events. See LATENCY HISTOGRAM and SLOWLOG GET.".into(),
        ]),
        _ => help::subcommands(arguments.spec),
    }))
}

/// MODULE LIST | HELP
fn module(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    Ok(Invocation::Reply(match arguments.subcommand()? {
        "LIST" => Reply::List(Vec::new()),
        _ => help::subcommands(arguments.spec),
    }))
}

/// A snapshot always waits for the one in progress, so SCHEDULE changes nothing.
fn background_save(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    match arguments.optional() {
        Some(option) if !is(option, "SCHEDULE") => Err(arguments.unexpected("SCHEDULE", option)),
        _ => admin(AdminCommand::Save { waits: false }),
    }
}

/// LOLWUT. In Redis the arguments shape a picture above this line.
fn versions(context: &Context<'_>, _: Arguments<'_>) -> Parsed<Invocation> {
    let own = env!("CARGO_PKG_VERSION");
    let redis = context.cluster_version.redis_version().text;
    let line = format!("Raft Server {own}, compatible with Redis ver. {redis}");
    Ok(Invocation::Reply(Reply::Lines(vec![line])))
}
