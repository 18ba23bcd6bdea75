//! Validation of state that is loaded from a snapshot. Each table checks its own invariants.

/// The result of a check. The error says what is wrong.
pub(super) type Validation = Result<(), &'static str>;

/// Fails with `error` unless the condition holds.
pub(super) fn ensure(holds: bool, error: &'static str) -> Validation {
    if holds { Ok(()) } else { Err(error) }
}
