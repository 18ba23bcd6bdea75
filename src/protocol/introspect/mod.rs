//! The replies to STATUS, WHY and EXPLAIN.
//!
//! The server fills in a [`StatusReport`]. STATUS prints it, and [`why()`] and [`explain()`] are
//! pure functions of it. In their output, `§` refers to the Raft paper (extended version) and
//! `diss.` to Ongaro's dissertation.

mod explain;
mod members;
mod problem;
mod status;
mod why;

pub use explain::explain;
pub use members::{MemberReport, MemberState, MembersReport};
pub(crate) use problem::{DAMAGE_KINDS, Problem, Severity};
pub(crate) use status::ServerStatus;
pub use status::{PeerReport, PeerState, RoleName, StatusDetails, StatusReport};
pub use why::{voters_and_quorum, why};
