//! Compares the servers of the old cluster with `cluster.toml`, before `--replace` moves anything.
//!
//! The `member` commands change a cluster without editing the file. But a restored cluster starts
//! with an empty roster: its voters and their addresses are those of the file. A difference is
//! refused if the result would not work, and is reported otherwise.

use std::collections::BTreeMap;

use crate::config::naming::place;
use crate::config::{Addresses, ServerConfig};
use crate::kv::roster::{Record, State};
use crate::node;

use super::source::Source;
use crate::cli::exit::{CONFIG, Failure};
use crate::cli::output;

/// A server that has a block or has been a member, and what the restore does with it.
struct Difference {
    text: String,
    is_refused: bool,
}

/// `is_accepted` turns the refusals into warnings, except for a server that could not start.
pub fn check(
    config: &ServerConfig,
    source: &Source,
    is_alone: bool,
    is_accepted: bool,
) -> Result<(), Failure> {
    let file = config.file.display();
    let own = place(config.id);
    let mut blocks = config.blocks();
    if !blocks.contains_key(&own) {
        let text = format!(
            "server {own} has no [[server]] block in {file}, so it is not in the restored cluster; \
             nothing was changed. Either add its block ({}) on every host, and restore all servers \
             with that file. Or restore only the others, then start this server with an empty \
             directory and `serve --join`, and run `member add {own}`",
            describe(&config.addresses())
        );
        return Err(Failure::new(CONFIG, text));
    }
    let records: Vec<&Record> = source.state.cluster().roster().iter().collect();
    let mut differences = Vec::new();
    if is_alone {
        blocks.retain(|at, _| *at == own);
    } else {
        differences.extend(unlisted(source, &records, &blocks));
        differences.extend(new_voters(&records, &blocks));
    }
    differences.extend(moved(config, &records, &blocks));
    if !is_accepted && differences.iter().any(|it| it.is_refused) {
        let lines: Vec<String> = differences.into_iter().map(|it| it.text).collect();
        let text = format!(
            "{file} does not describe the cluster that is being restored; nothing was changed. \
             Correct the file on every host, or add --new-members if it is what you want:\n  {}",
            lines.join("\n  ")
        );
        return Err(Failure::new(CONFIG, text));
    }
    for Difference { text, .. } in differences {
        output::warn(&format!("{file}: {text}"));
    }
    Ok(())
}

/// Whether the server was removed, and not to be replaced.
fn is_gone(record: &Record) -> bool {
    matches!(record.state, State::Removed | State::RemovedReplica)
}

/// The members without a block. The cluster works without them, and they can be added again.
fn unlisted(
    source: &Source,
    records: &[&Record],
    blocks: &BTreeMap<u32, Addresses>,
) -> Vec<Difference> {
    // There is no roster at cluster version 1.
    let voters = source.header.membership.iter().map(|it| (place(it.0), String::new()));
    let present = records.iter().filter(|it| !is_gone(it));
    let described =
        present.map(|it| (it.place(), format!(" ({}, {})", it.state.name(), it.addresses)));
    let members: BTreeMap<u32, String> = voters.chain(described).collect();
    let difference = |(at, about)| {
        let is_replica =
            records.iter().any(|it| it.place() == at && it.state == State::ReadReplica);
        let flag = if is_replica { " --learner" } else { "" };
        let text = format!(
            "server {at}{about} has no [[server]] block, and is left out. Stop it, and add it \
             again with an empty directory and `member add {at}{flag}`"
        );
        Difference { text, is_refused: false }
    };
    members.into_iter().filter(|(at, _)| !blocks.contains_key(at)).map(difference).collect()
}

/// The servers that have a block, although they had been removed or were never meant to vote.
fn new_voters(records: &[&Record], blocks: &BTreeMap<u32, Addresses>) -> Vec<Difference> {
    let listed = records.iter().filter(|it| blocks.contains_key(&it.place()));
    let others: Vec<_> = listed
        .filter(|it| !matches!(it.state, State::Member | State::Admitted | State::Vacated))
        .collect();
    let has_majority = 2 * others.len() < blocks.len();
    let difference = |record: &&&Record| Difference {
        text: format!(
            "server {} was no voter ({}), but its [[server]] block makes it one of {} voters",
            record.place(),
            record.state.name(),
            blocks.len()
        ),
        is_refused: !has_majority || !is_gone(record),
    };
    others.iter().map(difference).collect()
}

/// The servers whose blocks have other addresses than `member` has given them.
///
/// This host's data directory knows whether the block has been edited since. Without it, the block
/// may well be meant for a new host.
fn moved(
    config: &ServerConfig,
    records: &[&Record],
    blocks: &BTreeMap<u32, Addresses>,
) -> Vec<Difference> {
    let in_use = node::peers::addresses::adopt(config).members;
    let difference = |(&at, block): (&u32, &Addresses)| {
        let differs =
            |client: &String, peer: &String| (client, peer) != (&block.client, &block.peer);
        let here = in_use.iter().find(|it| place(it.id) == at && differs(&it.client, &it.peer));
        let pinned = records.iter().filter(|it| it.place() == at && it.is_pinned);
        let recorded = pinned.map(|it| &it.addresses).find(|it| differs(&it.client, &it.peer));
        let (client, peer) =
            here.map(|it| (&it.client, &it.peer)).or(recorded.map(|it| (&it.client, &it.peer)))?;
        let text = format!(
            "server {at} was at client={client} peer={peer}, but will be at {}",
            describe(block)
        );
        Some(Difference { text, is_refused: here.is_some() })
    };
    blocks.iter().filter_map(difference).collect()
}

fn describe(addresses: &Addresses) -> String {
    format!("client={} peer={}", addresses.client, addresses.peer)
}
