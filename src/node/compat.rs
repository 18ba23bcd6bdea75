//! Names from release 0.1.0 that programs may still import.

pub use super::error::ShutdownReason as Ending;

/// Moved into the manual.
#[deprecated(note = "the page is `docs::performance`")]
pub mod performance {}
