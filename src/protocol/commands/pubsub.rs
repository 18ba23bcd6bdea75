//! SUBSCRIBE, PSUBSCRIBE, UNSUBSCRIBE and PUNSUBSCRIBE.
//!
//! There is no PUBLISH, so only the events of Sentinel are ever sent. A subscription to anything
//! else is refused, because its client would wait forever.

use crate::kv::command::Bytes;
use crate::kv::glob::Pattern;
use crate::limits::{CHANNEL_BYTES_MAX, SUBSCRIPTIONS_MAX};
use crate::protocol::types::{InvalidRequest, excerpt};

use super::arguments::Arguments;
use super::{Invocation, SessionCommand};

/// The channels that Sentinel clients subscribe to. Most of these events never occur here. go-redis
/// asks for `+replica-reconf-done` and node-redis for `switch-master`, which Redis does not have.
const SENTINEL_CHANNELS: &str = "\
    +switch-master switch-master +sdown -sdown +odown -odown +slave +sentinel -dup-sentinel \
    +reset-master +reboot +role-change -role-change +convert-to-slave +fix-slave-config \
    +new-epoch +try-failover +vote-for-leader +elected-leader +selected-slave +promoted-slave \
    +failover-detected +failover-state-select-slave +failover-state-reconf-slaves +failover-end \
    +failover-end-for-timeout +slave-reconf-sent +slave-reconf-inprog +slave-reconf-done \
    +replica-reconf-done +config-update-from +monitor -monitor +set +tilt -tilt";

/// What a subscription names.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum SubscriptionKind {
    /// One channel.
    Channel,
    /// All channels that match a glob.
    Pattern,
}

impl SubscriptionKind {
    /// Whether a subscription to `name` receives the messages of `channel`.
    pub fn covers(self, name: &[u8], channel: &[u8]) -> bool {
        match self {
            SubscriptionKind::Channel => name == channel,
            SubscriptionKind::Pattern => Pattern::new(name).matches(channel),
        }
    }
}

/// SUBSCRIBE channel… | PSUBSCRIBE pattern…
pub fn subscribe(
    arguments: Arguments<'_>,
    kind: SubscriptionKind,
) -> Result<Invocation, InvalidRequest> {
    let names = names(arguments)?;
    let has_events =
        |name: &Bytes| SENTINEL_CHANNELS.split(' ').any(|it| kind.covers(name, it.as_bytes()));
    if let Some(name) = names.iter().find(|name| !has_events(name)) {
        return Err(InvalidRequest::Other(format!(
            "cannot subscribe to '{}': there is no PUBLISH, and the only channels are Sentinel's, \
             such as +switch-master. FEED reports changes to keys",
            excerpt(name)
        )));
    }
    Ok(Invocation::Session(SessionCommand::Subscribe(kind, names)))
}

/// UNSUBSCRIBE [channel…] | PUNSUBSCRIBE [pattern…]
pub fn unsubscribe(
    arguments: Arguments<'_>,
    kind: SubscriptionKind,
) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Session(SessionCommand::Unsubscribe(kind, names(arguments)?)))
}

fn names(arguments: Arguments<'_>) -> Result<Vec<Bytes>, InvalidRequest> {
    check_subscription_count(arguments.count())?;
    let (bytes, max) = (arguments.words().iter().map(|it| it.len()).max(), CHANNEL_BYTES_MAX);
    if let Some(bytes) = bytes.filter(|bytes| *bytes > max) {
        let text = format!("bytes of a channel or pattern: {bytes}, the limit is {max}");
        return Err(InvalidRequest::TooBig(text));
    }
    Ok(arguments.into_words().collect())
}

/// Fails if one connection may not have this many subscriptions.
pub fn check_subscription_count(count: usize) -> Result<(), InvalidRequest> {
    if count > SUBSCRIPTIONS_MAX {
        let text = format!("channels and patterns: {count}, the limit is {SUBSCRIPTIONS_MAX}");
        return Err(InvalidRequest::TooBig(text));
    }
    Ok(())
}
