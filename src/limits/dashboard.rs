//! The dashboard and replays.

/// The last terms of a log that the picture shows. Earlier entries are drawn without their terms.
pub const DASHBOARD_TERMS_MAX: usize = 32;
