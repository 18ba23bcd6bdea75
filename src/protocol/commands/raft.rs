//! RAFT: leadership, membership and snapshots.

use super::fault::server_id;
use super::server::admin;
use super::{Context, Invocation, Parsed, Server};
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Arguments, CommandRow, commands, is};
use crate::kv::roster::Addresses;
use crate::protocol::types::{AdminCommand, Arity, InvalidRequest, MemberRequest};

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Server;
    "RAFT" "TRANSFER [server]|STEPDOWN|ADD server|REMOVE server|SNAPSHOT|MEMBERS|\
        ADMIT ...|ADDRESS ...|PROMOTE server", at_least(1), Server(raft),
        [Admin Slow Dangerous] [Keyless] + ForOperators,
        "transfers leadership, changes membership or takes a snapshot",
        "TRANSFER" at_least(0) [Admin Slow Dangerous],
        "STEPDOWN" exactly(0) [Admin Slow Dangerous],
        "ADD" exactly(1) [Admin Slow Dangerous],
        "REMOVE" at_least(0) [Admin Slow Dangerous],
        "SNAPSHOT" exactly(0) [Admin Slow Dangerous],
        "MEMBERS" at_least(0) [Admin Slow Dangerous],
        "ADMIT" at_least(1) [Admin Slow Dangerous],
        "ADDRESS" at_least(1) [Admin Slow Dangerous],
        "PROMOTE" exactly(1) [Admin Slow Dangerous],
        help: &[
            "RAFT TRANSFER makes the given server the leader, or the nearest up-to-date voter.",
            "RAFT STEPDOWN makes this leader step down as if it had crashed: there is no leader",
            "until the others time out and hold an election. Observe it with STATUS and WHY.",
            "RAFT ADD adds a server listed in cluster.toml. It votes once it has caught up.",
            "RAFT REMOVE removes another server. Send ADD and REMOVE to the leader.",
            "RAFT SNAPSHOT takes a snapshot now. The log before it can then be compacted, except",
            "for the last log_tail_bytes (cluster.toml). If that is 0, a server that was down",
            "receives the snapshot.",
            "Each command starts an operation and returns immediately; STATUS shows its progress.",
            "RAFT MEMBERS returns the members and their addresses as JSON.",
            "RAFT ADMIT, RAFT ADDRESS and RAFT PROMOTE are for `raft-server member`, which is the",
            "easier way to add, replace, move and remove servers, and to promote read replicas.",
        ];
};

/// RAFT subcommand [argument…]
fn raft(_: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let name = arguments.subcommand()?;
    let all = arguments.rest();
    // RELAY asks a follower to pass the command on to the leader.
    let (words, is_relayed) = match all {
        [words @ .., last] if is(last, "RELAY") => (words, true),
        _ => (all, false),
    };
    admin(match name {
        "MEMBERS" => {
            Arity::exactly(0).check("RAFT MEMBERS", words.len())?;
            if is_relayed {
                AdminCommand::Member(MemberRequest::List)
            } else {
                AdminCommand::Members
            }
        }
        "TRANSFER" => {
            let to = optional("RAFT TRANSFER", words)?;
            match is_relayed {
                true => AdminCommand::Member(MemberRequest::Transfer { to }),
                false => AdminCommand::Transfer { to },
            }
        }
        "REMOVE" => {
            let server = one("RAFT REMOVE", words)?;
            match is_relayed {
                true => AdminCommand::Member(MemberRequest::Remove { server }),
                false => AdminCommand::Remove { server },
            }
        }
        "ADD" => AdminCommand::Add { server: one("RAFT ADD", all)? },
        "PROMOTE" => {
            AdminCommand::Member(MemberRequest::Promote { server: one("RAFT PROMOTE", all)? })
        }
        "STEPDOWN" => AdminCommand::StepDown,
        "SNAPSHOT" => AdminCommand::Snapshot,
        "ADMIT" => AdminCommand::Member(place_request("RAFT ADMIT", true, arguments)?),
        _ => AdminCommand::Member(place_request("RAFT ADDRESS", false, arguments)?),
    })
}

fn one(command: &'static str, words: &[Bytes]) -> Parsed<u32> {
    Arity::exactly(1).check(command, words.len())?;
    server_id(&words[0]).ok_or(InvalidRequest::NotInteger)
}

fn optional(command: &'static str, words: &[Bytes]) -> Parsed<Option<u32>> {
    Arity::between(0, 1).check(command, words.len())?;
    (!words.is_empty()).then(|| one(command, words)).transpose()
}

/// place [REPLACES server | LEARNER] [CLIENT address PEER address [HTTP address]]
fn place_request(
    command: &'static str,
    is_admission: bool,
    mut arguments: Arguments<'_>,
) -> Parsed<MemberRequest> {
    let id = |word: &Bytes| server_id(word).ok_or(InvalidRequest::NotInteger);
    let place = id(arguments.word()?)?;
    let mut values = [("CLIENT", None), ("PEER", None), ("HTTP", None), ("REPLACES", None)];
    let options = &mut values[..3 + usize::from(is_admission)];
    let mut is_learner = false;
    while let Some(word) = arguments.optional() {
        if is_admission && !is_learner && is(word, "LEARNER") {
            is_learner = true;
            continue;
        }
        let option = options.iter_mut().find(|(name, value)| is(word, name) && value.is_none());
        let Some((name, value)) = option else {
            let expected = if is_admission {
                "REPLACES, LEARNER, CLIENT, PEER or HTTP"
            } else {
                "CLIENT, PEER or HTTP"
            };
            return Err(arguments.unexpected(expected, word));
        };
        *value = Some(arguments.argument_of(name)?);
    }
    let [client, peer, http, replaces] = values.map(|(_, value)| value);
    let text = |word: &Bytes| String::from_utf8_lossy(word).into_owned();
    let addresses = match (client.map(text), peer.map(text), http.map(text)) {
        (Some(client), Some(peer), http) => Some(Addresses { client, peer, http }),
        (None, None, None) if is_admission => None,
        _ => return Err(InvalidRequest::Syntax(format!("{command}: give both CLIENT and PEER"))),
    };
    addresses.iter().try_for_each(Addresses::check).map_err(InvalidRequest::Other)?;
    Ok(match addresses {
        Some(addresses) if !is_admission => MemberRequest::Address { place, addresses },
        _ if is_learner && replaces.is_some() => {
            let text = "give REPLACES without LEARNER: a read replica's successor is one too";
            return Err(InvalidRequest::Syntax(format!("{command}: {text}")));
        }
        _ if is_learner => MemberRequest::AdmitReadReplica { place, addresses },
        _ => MemberRequest::Admit { place, replaces: replaces.map(id).transpose()?, addresses },
    })
}
