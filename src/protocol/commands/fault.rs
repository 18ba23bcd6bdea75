//! FAULT: fault injection for teaching.

use std::collections::BTreeSet;
use std::ops::RangeInclusive;

use super::server::admin;
use super::{Context, Invocation, Parsed, Server};
use crate::config::limits::{FAULT_MS_MAX, SLOW_FACTOR_MAX};
use crate::config::times;
use crate::kv::bytes::parse_integer;
use crate::kv::commands::{Arguments, CommandRow, commands, is};
use crate::protocol::types::{
    AdminCommand, Arity, Fault, FaultAction, FaultScope, InvalidRequest, excerpt,
};

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Server;
    "FAULT" "[ON id] PARTITION a,b | c|CUT a b|PAUSE [ms]|CRASH [id]|SLOW factor|HEAL|…",
        at_least(1), Server(fault),
        [Admin Slow Dangerous] [Keyless] + ForOperators,
        "injects faults, if cluster.toml allows it",
        help: &[
            "For teaching. Needs an admin, and ./run_cluster.sh --teaching or [teaching] faults =",
            "true in cluster.toml. A time is in milliseconds, unless it has a unit as in 2s.",
            "On all servers:",
            "  FAULT PARTITION 1,2 | 3  partitions the network into these groups; unlisted",
            "                           servers form one more group",
            "  FAULT CUT 1 2            cuts one link; FAULT CONNECT 1 2 restores it",
            "  FAULT ISOLATE 1          cuts all links of 1; FAULT RECONNECT 1 restores them",
            "  FAULT SLOW 20            slow motion, up to 100; FAULT SLOW 1 ends it",
            "  FAULT HEAL               ends all other faults; resumes and restarts servers",
            "On this server, or on another as in FAULT ON 2 DISK 100:",
            "  FAULT PAUSE [2s]         stalls for this long, or until FAULT RESUME [id]",
            "  FAULT CRASH [id]         loses its memory and connections, until FAULT RESTART id",
            "  FAULT CRASH FOR 2s       the same, and restarts after this long",
            "  FAULT DISK 100ms         delays each disk write",
            "  FAULT DELAY 100ms        delays each incoming peer message",
            "  FAULT DROP 20%           drops this share of incoming peer messages",
            "FAULT HERE does not forward the fault. On server 1, FAULT HERE PARTITION 1,2 | 3",
            "drops messages from 3, while 3 still receives from 1. If the servers run on several",
            "hosts without TLS between them, send the command to each.",
            "Observe the effects with STATUS and WHY.",
        ];
};

/// FAULT [HERE | ON id] action
fn fault(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let mut word = arguments.word()?;
    let mut scope = None;
    if is(word, "HERE") {
        scope = Some(FaultScope::Here);
        Arity::at_least(1).check("FAULT HERE", arguments.len())?;
        word = arguments.word()?;
    } else if is(word, "ON") {
        Arity::at_least(2).check("FAULT ON", arguments.len())?;
        scope = Some(FaultScope::Server(server(arguments.word()?, "FAULT ON")?));
        word = arguments.word()?;
    }
    let action = action(word, arguments, &mut scope)?;
    admin(match (action, scope) {
        (FaultAction::Basic(fault), None | Some(FaultScope::Here)) => {
            AdminCommand::Fault { fault, local_only: scope.is_some() }
        }
        (action, None) if action.is_cluster_wide() => {
            AdminCommand::FaultAction { action, scope: FaultScope::Cluster }
        }
        (action, _) => {
            AdminCommand::FaultAction { action, scope: scope.unwrap_or(FaultScope::Here) }
        }
    })
}

/// RESUME, CRASH and RESTART may name their server, which sets the `scope`.
fn action(
    name: &[u8],
    mut arguments: Arguments<'_>,
    scope: &mut Option<FaultScope>,
) -> Parsed<FaultAction> {
    use FaultAction::*;
    let ms = |arguments, command| number(arguments, command, 0..=FAULT_MS_MAX, milliseconds);
    Ok(match &name.to_ascii_uppercase()[..] {
        b"PARTITION" => Basic(Fault::Partition { groups: groups(arguments)? }),
        b"HEAL" => servers(arguments, "FAULT HEAL").map(|[]| Basic(Fault::Heal))?,
        b"CUT" => Cut { link: servers(arguments, "FAULT CUT")? },
        b"CONNECT" => Connect { link: servers(arguments, "FAULT CONNECT")? },
        b"ISOLATE" => servers(arguments, "FAULT ISOLATE").map(|[server]| Isolate { server })?,
        b"RECONNECT" => {
            servers(arguments, "FAULT RECONNECT").map(|[server]| Reconnect { server })?
        }
        b"SLOW" => Slow { factor: number(arguments, "FAULT SLOW", 1..=SLOW_FACTOR_MAX, factor)? },
        b"DISK" => Basic(Fault::Disk { ms: ms(arguments, "FAULT DISK")? }),
        b"DROP" => {
            Basic(Fault::Drop { percent: number(arguments, "FAULT DROP", 0..=100, percentage)? })
        }
        b"DELAY" => Delay { ms: ms(arguments, "FAULT DELAY")? },
        b"PAUSE" if arguments.is_empty() => Pause,
        b"PAUSE" => Basic(Fault::Pause { ms: ms(arguments, "FAULT PAUSE")? }),
        b"RESUME" if arguments.is_empty() => Resume,
        b"RESUME" => target(arguments, "FAULT RESUME", scope).map(|()| Resume)?,
        b"RESTART" if arguments.is_empty() && scope.is_some() => Restart,
        b"RESTART" => target(arguments, "FAULT RESTART", scope).map(|()| Restart)?,
        b"CRASH" => {
            if arguments.rest().first().is_some_and(|word| !is(word, "FOR")) {
                set_target(server(arguments.word()?, "FAULT CRASH")?, scope)?;
            }
            match arguments.optional() {
                None => Crash { ms: None },
                Some(word) if is(word, "FOR") => {
                    Crash { ms: Some(ms(arguments, "FAULT CRASH FOR")?) }
                }
                Some(word) => return Err(arguments.unexpected("FOR", word)),
            }
        }
        _ => {
            return Err(InvalidRequest::UnknownSubcommand {
                command: "FAULT",
                word: excerpt(name),
            });
        }
    })
}

/// One server, on which the action is applied.
fn target(
    arguments: Arguments<'_>,
    command: &'static str,
    scope: &mut Option<FaultScope>,
) -> Parsed<()> {
    servers(arguments, command).and_then(|[id]| set_target(id, scope))
}

fn set_target(id: u32, scope: &mut Option<FaultScope>) -> Parsed<()> {
    match scope.replace(FaultScope::Server(id)) {
        None => Ok(()),
        Some(_) => {
            Err(InvalidRequest::Syntax("FAULT: HERE or ON has already named the server".to_owned()))
        }
    }
}

fn server(word: &[u8], command: &str) -> Parsed<u32> {
    server_id(word).ok_or_else(|| {
        let word = excerpt(word);
        InvalidRequest::Syntax(format!("{command}: expected a server as in 2 or n2, got {word}"))
    })
}

/// Parses `2`, or `n2` as logs and replies print it.
pub fn server_id(word: &[u8]) -> Option<u32> {
    let digits = if let [b'n' | b'N', digits @ ..] = word { digits } else { word };
    u32::try_from(parse_integer(digits)?).ok()
}

/// Parses `1,2 | 3`, with or without the spaces.
fn groups(arguments: Arguments<'_>) -> Result<Vec<BTreeSet<u32>>, InvalidRequest> {
    let text = arguments.rest().join(&b' ');
    let invalid = || {
        let text = excerpt(&text);
        InvalidRequest::Syntax(format!(
            "FAULT PARTITION: expected servers as in 1,2 | 3, got {text}"
        ))
    };
    let mut groups = Vec::new();
    let mut known = BTreeSet::new();
    for part in text.split(|byte| *byte == b'|') {
        let numbers = part.split(|byte| matches!(byte, b',' | b' ')).filter(|it| !it.is_empty());
        let numbers = numbers.map(server_id);
        let group = numbers.collect::<Option<BTreeSet<u32>>>().ok_or_else(invalid)?;
        if group.is_empty() || group.iter().any(|server| !known.insert(*server)) {
            return Err(invalid());
        }
        groups.push(group);
    }
    Ok(groups)
}

/// Exactly `N` servers.
fn servers<const N: usize>(
    mut arguments: Arguments<'_>,
    command: &'static str,
) -> Parsed<[u32; N]> {
    Arity::exactly(N).check(command, arguments.len())?;
    let mut servers = [0; N];
    for id in &mut servers {
        *id = server(arguments.word()?, command)?;
    }
    Ok(servers)
}

/// One number within `range`. `parse` reads it, with or without its unit.
fn number(
    mut arguments: Arguments<'_>,
    command: &'static str,
    range: RangeInclusive<u64>,
    parse: fn(&[u8]) -> Option<u64>,
) -> Parsed<u64> {
    Arity::exactly(1).check(command, arguments.len())?;
    let number = parse(arguments.word()?).ok_or(InvalidRequest::NotInteger)?;
    if !range.contains(&number) {
        let (min, max) = range.into_inner();
        return Err(InvalidRequest::Other(format!("{command} takes a number from {min} to {max}")));
    }
    Ok(number)
}

/// `2000`, `2000ms` or `2s`.
fn milliseconds(word: &[u8]) -> Option<u64> {
    let duration_ns = || times::parse_duration_ns(str::from_utf8(word).ok()?);
    unsigned(word).or_else(|| u64::try_from(duration_ns()? / 1_000_000).ok())
}

/// `50` or `50%`.
fn percentage(word: &[u8]) -> Option<u64> {
    unsigned(word.strip_suffix(b"%").unwrap_or(word))
}

/// `20` or `20x`.
fn factor(word: &[u8]) -> Option<u64> {
    unsigned(word.strip_suffix(b"x").unwrap_or(word))
}

fn unsigned(word: &[u8]) -> Option<u64> {
    u64::try_from(parse_integer(word)?).ok()
}
