//! The leases of a source that is a cluster.
//!
//! The target has no lease to end a copied lock. So, as in an export, a key under a lease gets the
//! deadline at which that lease would run out.

use crate::cli::client::resp::Received;

use super::link::{Interruption, Link, Pipeline, code, items};
use super::read::time_ms;
use crate::cli::exit::Failure;
use crate::cli::migrate::contents::{Found, Key, unix_ms};
use crate::cli::migrate::report::{Remark, Report};

const UNKNOWN_LEASES: &str = "which keys are under a lease, so a copied lock may never expire: \
    allow the source's user LEASE OF, or import a backup of the source";

#[derive(Clone, Copy)]
pub struct Leases {
    /// The source answers LEASE OF.
    pub are_reported: bool,
}

/// If the source may have leases and does not report them, the report says so.
pub fn detect(link: &mut Link, report: &mut Report) -> Result<Leases, Failure> {
    let reply = link.call(&[b"LEASE", b"OF"])?;
    let error = reply.error().unwrap_or_default();
    let are_reported = error.contains("wrong number of arguments");
    if !are_reported && code(error) != "NOPERM" {
        return Ok(Leases { are_reported });
    }
    let ids = link.call(&[b"LEASE", b"LIST", b"LIMIT", b"1"])?;
    let is_refused = is_refusal(&ids);
    let may_exist = is_refused || !items(ids).is_empty();
    if may_exist && !are_reported {
        report.not_checked.push(&Remark::new(UNKNOWN_LEASES))?;
    }
    Ok(Leases { are_reported })
}

/// A cluster whose version is too low for the command has no leases.
pub fn is_refusal(reply: &Received) -> bool {
    reply.error().is_some_and(|error| !error.contains("needs cluster version"))
}

pub fn add_deadlines(link: &mut Link, keys: &[Key], all: &mut [Found]) -> Result<(), Interruption> {
    let mut pipeline = Pipeline::default();
    keys.iter().for_each(|key| pipeline.push(&[b"LEASE", b"OF", key]));
    let replies = link.exchange(&pipeline)?;
    // The source's clock is preferred, but its user may lack the right to TIME.
    let has_lease = replies.iter().any(|it| matches!(it, Received::Array(_)));
    let source_ms = if has_lease { time_ms(link.call(&[b"TIME"])?) } else { None };
    let now_ms = source_ms.unwrap_or(unix_ms().cast_signed());
    for (found, reply) in all.iter_mut().zip(replies) {
        let Found::Key(contents) = found else { continue };
        if is_refusal(&reply) {
            *found = Found::Unreadable(reply.error().unwrap_or_default().to_owned());
        } else if let [_, Received::Integer(left_ms)] = items(reply)[..] {
            let end_ms = now_ms.saturating_add(left_ms);
            contents.expires_at_ms = Some(contents.expires_at_ms.unwrap_or(end_ms).min(end_ms));
            contents.ends_with_lease = true;
        }
    }
    Ok(())
}
