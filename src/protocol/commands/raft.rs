//! RAFT: leadership, membership and snapshots.

use crate::kv::command::Bytes;
use crate::kv::roster::Addresses;
use crate::protocol::types::{AdminCommand, Arity, InvalidRequest, MemberRequest, excerpt};

use super::Invocation;
use super::arguments::{Arguments, is};
use super::fault::server_id;
use super::server::admin;

/// RAFT subcommand [argument…]
pub fn raft(mut arguments: Arguments<'_>) -> Result<Invocation, InvalidRequest> {
    let word = arguments.word();
    let (all, name) = (arguments.words(), word.to_ascii_uppercase());
    // RELAY asks a follower to pass the command on to the leader.
    let (words, is_relayed) = match all {
        [words @ .., last] if is(last, "RELAY") => (words, true),
        _ => (all, false),
    };
    admin(match &name[..] {
        b"MEMBERS" => {
            none("RAFT MEMBERS", words)?;
            if is_relayed {
                AdminCommand::Member(MemberRequest::List)
            } else {
                AdminCommand::Members
            }
        }
        b"TRANSFER" => {
            let to = optional("RAFT TRANSFER", words)?;
            match is_relayed {
                true => AdminCommand::Member(MemberRequest::Transfer { to }),
                false => AdminCommand::Transfer { to },
            }
        }
        b"REMOVE" => {
            let server = one("RAFT REMOVE", words)?;
            match is_relayed {
                true => AdminCommand::Member(MemberRequest::Remove { server }),
                false => AdminCommand::Remove { server },
            }
        }
        b"ADD" => AdminCommand::Add { server: one("RAFT ADD", all)? },
        b"STEPDOWN" => none("RAFT STEPDOWN", all).map(|()| AdminCommand::StepDown)?,
        b"SNAPSHOT" => none("RAFT SNAPSHOT", all).map(|()| AdminCommand::Snapshot)?,
        b"ADMIT" => AdminCommand::Member(place_request("RAFT ADMIT", true, arguments)?),
        b"ADDRESS" => AdminCommand::Member(place_request("RAFT ADDRESS", false, arguments)?),
        _ => {
            return Err(InvalidRequest::UnknownSubcommand {
                command: "RAFT",
                word: excerpt(&word),
            });
        }
    })
}

fn none(command: &'static str, words: &[Bytes]) -> Result<(), InvalidRequest> {
    match words.len() {
        0 => Ok(()),
        got => Err(InvalidRequest::Arity { command, arity: Arity::exactly(0), got }),
    }
}

fn one(command: &'static str, words: &[Bytes]) -> Result<u32, InvalidRequest> {
    match words {
        [word] => server_id(word).ok_or(InvalidRequest::NotInteger),
        _ => Err(InvalidRequest::Arity { command, arity: Arity::exactly(1), got: words.len() }),
    }
}

fn optional(command: &'static str, words: &[Bytes]) -> Result<Option<u32>, InvalidRequest> {
    match words.len() {
        0 => Ok(None),
        1 => one(command, words).map(Some),
        got => Err(InvalidRequest::Arity { command, arity: Arity::between(0, 1), got }),
    }
}

/// place [REPLACES server] [CLIENT address PEER address [HTTP address]]
fn place_request(
    command: &'static str,
    is_admission: bool,
    mut arguments: Arguments<'_>,
) -> Result<MemberRequest, InvalidRequest> {
    let id = |word: Bytes| server_id(&word).ok_or(InvalidRequest::NotInteger);
    let missing = InvalidRequest::Arity { command, arity: Arity::at_least(1), got: 0 };
    let place = id(arguments.next().ok_or(missing)?)?;
    let mut values = [("CLIENT", None), ("PEER", None), ("HTTP", None), ("REPLACES", None)];
    let options = &mut values[..3 + usize::from(is_admission)];
    while let Some(word) = arguments.next() {
        let option = options.iter_mut().find(|(name, value)| is(&word, name) && value.is_none());
        let Some((name, value)) = option else {
            let expected = if is_admission {
                "REPLACES, CLIENT, PEER or HTTP"
            } else {
                "CLIENT, PEER or HTTP"
            };
            return Err(arguments.unexpected(expected, &word));
        };
        *value = Some(arguments.argument_of(name)?);
    }
    let [client, peer, http, replaces] = values.map(|(_, value)| value);
    let text = |word: Bytes| String::from_utf8_lossy(&word).into_owned();
    let addresses = match (client.map(text), peer.map(text), http.map(text)) {
        (Some(client), Some(peer), http) => Some(Addresses { client, peer, http }),
        (None, None, None) if is_admission => None,
        _ => return Err(InvalidRequest::Syntax(format!("{command}: give both CLIENT and PEER"))),
    };
    addresses.iter().try_for_each(Addresses::check).map_err(InvalidRequest::Other)?;
    Ok(match addresses {
        Some(addresses) if !is_admission => MemberRequest::Address { place, addresses },
        _ => MemberRequest::Admit { place, replaces: replaces.map(id).transpose()?, addresses },
    })
}
