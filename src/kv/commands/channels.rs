//! PUBLISH and PUBSUB, and the call that keeps the table of subscriptions up to date.
//!
//! A message is not stored. The entry reports it as an event, and every server passes it to its own
//! subscribers. The state machine only counts them.

pub(super) mod subscriptions;

use std::collections::BTreeSet;

pub(crate) use self::subscriptions::{SubscriptionEdit, SubscriptionUpdate};
use super::support::{
    Arguments, Budget, CommandRow, Executed, Failure, Step, Writer, commands, integer, is,
};
use crate::config::limits::MESSAGE_OVERHEAD_BYTES;
use crate::kv::bytes::Bytes;
use crate::kv::database::Database;
use crate::kv::glob;
use crate::kv::reply::Reply;
use crate::kv::store::{Databases, Effect, SubscriptionKind};

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V6 in Data;
    "PUBLISH" "channel message", exactly(2), Shrink(publish),
        [PubSub Fast] [Channel],
        "sends the message to the subscribers on all servers, and returns their number";
    "SPUBLISH" "channel message", exactly(2), Shrink(publish_to_shard),
        [PubSub Fast] [Channel],
        "like PUBLISH, for the subscribers of SSUBSCRIBE";
    "PUBSUB" "CHANNELS|NUMSUB|NUMPAT|SHARDCHANNELS|SHARDNUMSUB|HELP [argument ...]",
        at_least(1), Inspect(pubsub),
        [PubSub Slow] [Keyless] + CountsSubscribers,
        "describes the subscriptions on all servers",
        "CHANNELS" at_least(0) [PubSub Slow],
        "NUMSUB" at_least(0) [PubSub Slow],
        "NUMPAT" at_least(0) [PubSub Slow],
        "SHARDCHANNELS" at_least(0) [PubSub Slow],
        "SHARDNUMSUB" at_least(0) [PubSub Slow],
        "HELP" at_least(0) [Slow];

    // What a server proposes when its subscriptions change.
    since V6 in Log;
    "SUBSCRIPTIONS" "server incarnation ADD|REMOVE|CLEAR|CLOSE|ABSENT|PRESENT|FORGET \
        [client number CHANNEL|PATTERN|SHARD name ...]", at_least(3), Shrink(subscriptions::update),
        [PubSub Slow] [Keyless] + EditsSubscriptions,
        "records a change to the subscriptions of a server";
};

/// The channels that Sentinel clients subscribe to. Most of these events never occur here. go-redis
/// asks for `+replica-reconf-done` and node-redis for `switch-master`, which Redis does not have.
pub(crate) const SENTINEL_CHANNELS: &str = "\
    +switch-master switch-master +sdown -sdown +odown -odown +slave +sentinel -dup-sentinel \
    +reset-master +reboot +role-change -role-change +convert-to-slave +fix-slave-config \
    +new-epoch +try-failover +vote-for-leader +elected-leader +selected-slave +promoted-slave \
    +failover-detected +failover-state-select-slave +failover-state-reconf-slaves +failover-end \
    +failover-end-for-timeout +slave-reconf-sent +slave-reconf-inprog +slave-reconf-done \
    +replica-reconf-done +config-update-from +monitor -monitor +set +tilt -tilt";

/// How many steps of matching a pattern count as visiting one element.
const STEPS_PER_VISIT: usize = 16;

const HELP: &str = "\
PUBSUB <subcommand> [<arg> ...]. The subcommands describe the whole cluster:
CHANNELS [<glob>]: the channels that have subscribers
NUMSUB [<channel> ...]: the number of subscribers of each channel, without those of patterns
NUMPAT: the number of different patterns
SHARDCHANNELS [<glob>]: like CHANNELS, for SSUBSCRIBE
SHARDNUMSUB [<channel> ...]: like NUMSUB, for SSUBSCRIBE
HELP: this text";

/// Whether each server publishes its own view of the cluster on this channel.
pub(crate) fn is_sentinel_channel(channel: &[u8]) -> bool {
    matches!(channel, [b'+' | b'-', ..] | b"switch-master")
        && SENTINEL_CHANNELS.split(' ').any(|it| it.as_bytes() == channel)
}

fn publish(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let channel = arguments.word()?;
    let message = arguments.word()?;
    // A forged event would send the clients of Sentinel to another address.
    if is_sentinel_channel(channel) {
        return Err(Failure::new("this channel is reserved for the events of Sentinel"));
    }
    let channels = &writer.databases.channels;
    let mut receivers = channels.count(SubscriptionKind::Channel, channel);
    for (pattern, count) in channels.names(SubscriptionKind::Pattern) {
        receivers += if matches(writer.budget, pattern, channel)? { count } else { 0 };
    }
    charge(writer.budget, channel, message)?;
    writer.entry.publish(channel.clone(), message.clone());
    Ok(integer(receivers))
}

fn publish_to_shard(writer: &mut Writer<'_, '_>, mut arguments: Arguments<'_>) -> Executed {
    let channel = arguments.word()?;
    let message = arguments.word()?;
    charge(writer.budget, channel, message)?;
    writer.entry.record_message(channel.clone(), Effect::ShardMessage(message.clone()));
    Ok(integer(writer.databases.channels.count(SubscriptionKind::Shard, channel)))
}

/// Charges for a message, because a script can publish far more than its entry contains.
fn charge(budget: &Budget, channel: &[u8], message: &[u8]) -> Result<(), Failure> {
    budget.create(MESSAGE_OVERHEAD_BYTES + channel.len() + message.len())
}

fn matches(budget: &Budget, pattern: &[u8], channel: &[u8]) -> Result<bool, Failure> {
    let steps_max = budget.work_left().saturating_mul(STEPS_PER_VISIT);
    let (is_match, steps) = glob::match_within(pattern, channel, steps_max);
    budget.visit(1 + steps / STEPS_PER_VISIT)?;
    Ok(is_match == Some(true))
}

fn pubsub(
    databases: &Databases,
    _: Database,
    budget: &Budget,
    mut arguments: Arguments<'_>,
) -> Executed {
    use SubscriptionKind::{Channel, Pattern, Shard};
    let subcommand = arguments.word()?;
    let rest = arguments.rest();
    let known = ["channels", "shardchannels", "numsub", "shardnumsub", "numpat", "help"];
    let Some(name) = known.into_iter().find(|name| is(subcommand, name)) else {
        return Err(Failure::new("unknown subcommand. Try PUBSUB HELP."));
    };
    let kind = if name.starts_with("shard") { Shard } else { Channel };
    match (name, rest) {
        ("channels" | "shardchannels", [] | [_]) => {
            let names = distinct(databases, budget, kind, rest.first())?;
            let values = names.into_iter().map(|name| value(budget, name));
            Ok(Reply::List(values.collect::<Result<_, _>>()?))
        }
        ("numsub" | "shardnumsub", channels) => {
            let mut items = Vec::new();
            for channel in channels {
                let count = databases.channels.count(kind, channel);
                items.extend([value(budget, channel)?, integer(count)]);
            }
            Ok(Reply::List(items))
        }
        ("numpat", []) => Ok(integer(distinct(databases, budget, Pattern, None)?.len())),
        ("help", []) => Ok(Reply::List(HELP.lines().map(|it| Reply::Value(it.into())).collect())),
        _ => Err(Failure::arity(&format!("pubsub|{name}"))),
    }
}

/// The names of one kind that have subscribers and match `pattern`, if there is one.
fn distinct<'a>(
    databases: &'a Databases,
    budget: &Budget,
    kind: SubscriptionKind,
    pattern: Option<&Bytes>,
) -> Result<BTreeSet<&'a Bytes>, Failure> {
    let mut names = BTreeSet::new();
    for (name, _) in databases.channels.names(kind) {
        budget.visit(1 + name.len() / 256)?;
        if pattern.map_or(Ok(true), |pattern| matches(budget, pattern, name))? {
            budget.charge(Step::LookUp, 1)?;
            budget.charge(Step::Collect, 1)?;
            names.insert(name);
        }
    }
    Ok(names)
}

fn value(budget: &Budget, name: &Bytes) -> Executed {
    budget.visit(1)?;
    budget.reply(1, name.len())?;
    Ok(Reply::Value(name.clone()))
}
