//! How a check reports a failure.

/// A property that does not hold.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Violation {
    /// The property's name. Those of Figure 3 have the paper's names.
    pub property: &'static str,
    /// What the checker observed.
    pub detail: String,
}

/// The result of a check.
pub type CheckResult = Result<(), Violation>;

/// The property reported for a panic in the code under test.
pub(crate) const ASSERTION: &str = "Server assertion";

/// Fails unless `holds`. The detail is formatted only on failure, which keeps checks cheap.
pub fn ensure(holds: bool, property: &'static str, detail: impl FnOnce() -> String) -> CheckResult {
    if holds { Ok(()) } else { Err(Violation { property, detail: detail() }) }
}
