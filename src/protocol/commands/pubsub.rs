//! SUBSCRIBE, UNSUBSCRIBE, and their forms for patterns and shard channels.

use super::parse::parse_arguments;
use super::{CommandId, Context, Invocation, Parsed, Server, SessionCommand};
use crate::config::limits::{CHANNEL_BYTES_MAX, SUBSCRIPTIONS_MAX};
use crate::kv::bytes::Bytes;
pub(crate) use crate::kv::commands::SubscriptionKind;
use crate::kv::commands::{Arguments, CommandRow, commands};
use crate::protocol::types::{ClientRequest, InvalidRequest, ServerCommand};

pub(super) const COMMANDS: &[CommandRow<Server>] = commands! {
    since V1 in Connection;
    "SUBSCRIBE" "channel [channel ...]", at_least(1),
        Server(subscribe_to_channels),
        [PubSub Slow] [Keyless] + ChangesSubscriptions + OnSentinelPort,
        "receives the messages that are published on these channels, at any server",
        help: SUBSCRIBE_HELP;
    "PSUBSCRIBE" "glob [glob ...]", at_least(1),
        Server(|_, a| subscribe(a, SubscriptionKind::Pattern)),
        [PubSub Slow] [Keyless] + ChangesSubscriptions + OnSentinelPort,
        "like SUBSCRIBE, for all channels that match",
        help: SUBSCRIBE_HELP;
    "UNSUBSCRIBE" "[channel ...]", at_least(0),
        Server(|_, a| unsubscribe(a, SubscriptionKind::Channel)),
        [PubSub Slow] [Keyless] + ChangesSubscriptions + OnSentinelPort,
        "ends these subscriptions of SUBSCRIBE, or all";
    "PUNSUBSCRIBE" "[glob ...]", at_least(0),
        Server(|_, a| unsubscribe(a, SubscriptionKind::Pattern)),
        [PubSub Slow] [Keyless] + ChangesSubscriptions + OnSentinelPort,
        "ends these subscriptions of PSUBSCRIBE, or all";
    "SSUBSCRIBE" "channel [channel ...]", at_least(1),
        Server(|_, a| subscribe(a, SubscriptionKind::Shard)),
        [PubSub Slow] [Keyless] + ChangesSubscriptions,
        "like SUBSCRIBE, for the messages of SPUBLISH";
    "SUNSUBSCRIBE" "[channel ...]", at_least(0),
        Server(|_, a| unsubscribe(a, SubscriptionKind::Shard)),
        [PubSub Slow] [Keyless] + ChangesSubscriptions,
        "ends these subscriptions of SSUBSCRIBE, or all";
};

const SUBSCRIBE_HELP: &[&str] = &[
    "There is no PUBLISH. A new leader causes +switch-master and +slave, and the lack of",
    "one +sdown. Except in RESP3, only subscriptions, PING, RESET and QUIT may follow.",
];

const FEED_CHANNEL: &[u8] = b"__feed__:";

/// The channel `__feed__:options:prefix` stands for `FEED prefix options`, and needs its rights.
/// The prefix comes last, so that it can have any bytes.
fn subscribe_to_channels(context: &Context<'_>, arguments: Arguments<'_>) -> Parsed<Invocation> {
    let Some(channel) = arguments.rest().iter().find(|it| it.starts_with(FEED_CHANNEL)) else {
        return subscribe(arguments, SubscriptionKind::Channel);
    };
    let mut parts = channel[FEED_CHANNEL.len()..].splitn(2, |byte| *byte == b':');
    let (Some(options), Some(prefix), 1) = (parts.next(), parts.next(), names(arguments)?.len())
    else {
        let text = "a feed needs a SUBSCRIBE with the single channel __feed__:options:prefix";
        return Err(InvalidRequest::other(text));
    };
    // Every message repeats the channel, so padding with spaces is an error.
    let options = options.split(|byte| *byte == b' ').filter(|_| !options.is_empty());
    let words: Vec<Bytes> = [prefix].into_iter().chain(options).map(Bytes::from).collect();
    let feed = CommandId::find(b"FEED").expect("FEED is in the table");
    let (_, mut invocation) = parse_arguments(feed, &words, context)?;
    if let Invocation::Request(ClientRequest::Server(ServerCommand::Feed(feed))) = &mut invocation {
        feed.channel = Some(channel.clone());
    }
    Ok(invocation)
}

/// SUBSCRIBE channel… | PSUBSCRIBE pattern… | SSUBSCRIBE channel…
fn subscribe(arguments: Arguments<'_>, kind: SubscriptionKind) -> Parsed<Invocation> {
    Ok(Invocation::Session(SessionCommand::Subscribe(kind, names(arguments)?)))
}

/// UNSUBSCRIBE [channel…] | PUNSUBSCRIBE [pattern…] | SUNSUBSCRIBE [channel…]
fn unsubscribe(arguments: Arguments<'_>, kind: SubscriptionKind) -> Parsed<Invocation> {
    Ok(Invocation::Session(SessionCommand::Unsubscribe(kind, names(arguments)?)))
}

fn names(arguments: Arguments<'_>) -> Parsed<Vec<Bytes>> {
    check_subscription_count(arguments.len())?;
    let bytes = arguments.rest().iter().map(|it| it.len()).max();
    let max = CHANNEL_BYTES_MAX;
    if let Some(bytes) = bytes.filter(|bytes| *bytes > max) {
        let text =
            format!("bytes of a channel or pattern: {bytes}, the limit is {max}; shorten it");
        return Err(InvalidRequest::TooBig(text));
    }
    Ok(arguments.rest().to_vec())
}

/// Fails if one connection may not have this many subscriptions.
pub fn check_subscription_count(count: usize) -> Parsed<()> {
    if count > SUBSCRIPTIONS_MAX {
        let text = format!(
            "channels and patterns: {count}, the limit is {SUBSCRIPTIONS_MAX}; unsubscribe from \
             some, or use another connection"
        );
        return Err(InvalidRequest::TooBig(text));
    }
    Ok(())
}
