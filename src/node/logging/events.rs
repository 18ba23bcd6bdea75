//! Turns the core's events into log lines.

use log::Level;

use super::logger;
use crate::raft::event::{Event, StepDownReason};
use crate::raft::types::ServerId;

/// Logs an event of server `id`. If the event changes the term or role, later lines show the new
/// one.
/// What follows from stopping servers on purpose is not a warning.
pub(crate) fn log_event(id: ServerId, event: &Event, is_anyone_stopping: &dyn Fn() -> bool) {
    if let Some((term, role)) = new_role(event) {
        logger::set_context(id.0, term, role);
    }
    let level = match event {
        Event::SteppedDown { reason: StepDownReason::NoMajority, .. }
        | Event::TransferFailed { .. }
            if is_anyone_stopping() =>
        {
            Level::Info
        }
        _ => level(event),
    };
    log::log!(target: "raft", level, "{event}");
}

/// The new term and role letter, if the event changes them.
fn new_role(event: &Event) -> Option<(u64, u8)> {
    match event {
        Event::BecameFollower { term }
        | Event::FollowsLeader { term, .. }
        | Event::SteppedDown { term, .. } => Some((term.0, b'F')),
        Event::BecamePreCandidate { term } => Some((term.0.saturating_sub(1), b'P')),
        Event::BecameCandidate { term, .. } => Some((term.0, b'C')),
        Event::BecameLeader { term, .. } => Some((term.0, b'L')),
        _ => None,
    }
}

/// `info` covers role changes and what an operator looks for after an incident. Per-write events
/// are at `trace`.
fn level(event: &Event) -> Level {
    match event {
        Event::BecameFollower { .. }
        | Event::FollowsLeader { .. }
        | Event::LostLeader { .. }
        | Event::BecameCandidate { .. }
        | Event::BecameLeader { .. }
        | Event::Truncated { .. }
        | Event::SnapshotSaved { .. }
        | Event::SendsSnapshot { .. }
        | Event::SnapshotInstalled { .. }
        | Event::TransferStarted { .. }
        | Event::Joins { .. }
        | Event::MembershipChanged { .. } => Level::Info,
        Event::SteppedDown { .. }
        | Event::TransferFailed { .. }
        | Event::LacksAcknowledged { .. }
        | Event::LacksFullyReplicated { .. }
        | Event::IgnoredStranger { .. } => Level::Warn,
        Event::BecamePreCandidate { .. }
        | Event::Voted { .. }
        | Event::RefusedVote { .. }
        | Event::Mismatched { .. } => Level::Debug,
        Event::Committed { .. } => Level::Trace,
    }
}
