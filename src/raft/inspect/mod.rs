//! Observing the core: events, status and invariant checks. Nothing here affects the protocol.

pub mod event;
pub(super) mod invariants;
pub(super) mod status;
