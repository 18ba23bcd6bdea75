//! SUBSCRIBE, UNSUBSCRIBE, and their forms for patterns and shard channels.

use super::arguments::Arguments;
use super::{Invocation, SessionCommand};
use crate::kv::command::Bytes;
pub(crate) use crate::kv::types::SubscriptionKind;
use crate::limits::{CHANNEL_BYTES_MAX, SUBSCRIPTIONS_MAX};
use crate::protocol::types::InvalidRequest;

/// SUBSCRIBE channel… | PSUBSCRIBE pattern… | SSUBSCRIBE channel…
pub fn subscribe(
    arguments: Arguments<'_>,
    kind: SubscriptionKind,
) -> Result<Invocation, InvalidRequest> {
    Ok(Invocation::Session(SessionCommand::Subscribe(kind, names(arguments)?)))
}

/// UNSUBSCRIBE [channel…] | PUNSUBSCRIBE [pattern…] | SUNSUBSCRIBE [channel…]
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
