//! Parses CLIENT TRACKING. Its row is that of CLIENT.

use crate::kv::commands::{Arguments, check_length, is};
use crate::protocol::types::{InvalidRequest, Limits, TrackingMode, TrackingOptions};

const MODES: [(&str, TrackingMode); 3] = [
    ("BCAST", TrackingMode::Broadcast),
    ("OPTIN", TrackingMode::OptIn),
    ("OPTOUT", TrackingMode::OptOut),
];

/// `[REDIRECT id] [PREFIX prefix]… [BCAST|OPTIN|OPTOUT] [NOLOOP]`, in any order. As in Redis, OFF
/// accepts options too, even contradictory ones, and results in `None`.
pub(super) fn options(
    is_on: bool,
    mut arguments: Arguments<'_>,
    limits: &Limits,
) -> Result<Option<TrackingOptions>, InvalidRequest> {
    let mut options = TrackingOptions::default();
    let mut modes = vec![];
    let mut prefixes = vec![];
    while let Some(word) = arguments.optional() {
        if let Some((_, mode)) = MODES.into_iter().find(|(name, _)| is(word, name)) {
            modes.push(mode);
        } else if is(word, "PREFIX") {
            prefixes.push(arguments.argument_of("PREFIX")?);
        } else if is(word, "NOLOOP") {
            options.skips_own_writes = true;
        } else if is(word, "REDIRECT") {
            let id = u64::try_from(arguments.integer_of("REDIRECT")?).map_err(|_| {
                InvalidRequest::other("The client ID you want redirect to does not exist")
            })?;
            if options.redirect.replace(id).is_some() {
                return Err(InvalidRequest::other(
                    "A client can only redirect to a single other client",
                ));
            }
        } else {
            let expected = "REDIRECT, PREFIX, BCAST, OPTIN, OPTOUT or NOLOOP";
            return Err(arguments.unexpected(expected, word));
        }
    }
    if !is_on {
        return Ok(None);
    }
    options.mode = single_mode(&modes)?;
    match (options.mode == TrackingMode::Broadcast, prefixes.is_empty()) {
        (true, true) => options.add_prefix(b"")?,
        (false, false) => {
            return Err(InvalidRequest::other("PREFIX option requires BCAST mode to be enabled"));
        }
        _ => {}
    }
    for prefix in prefixes {
        check_length(prefix.len(), limits.key_bytes, "a prefix", "key_bytes")?;
        options.add_prefix(prefix)?;
    }
    Ok(Some(options))
}

fn single_mode(modes: &[TrackingMode]) -> Result<TrackingMode, InvalidRequest> {
    let first = modes.first().copied().unwrap_or_default();
    if modes.iter().all(|mode| *mode == first) {
        Ok(first)
    } else if modes.contains(&TrackingMode::Broadcast) {
        Err(InvalidRequest::other("OPTIN and OPTOUT are not compatible with BCAST"))
    } else {
        Err(InvalidRequest::other("You can't use both OPTIN and OPTOUT"))
    }
}
