//! The exercise `scratch`: a student's own Raft, as a program in any language.
//!
//! The program reads events and prints actions, as `handout/EXERCISE.md` specifies. It has no
//! clock, socket or file, so the same program runs in the small simulator and in a real cluster.
//! The grader may assume only what that specification states.
//!
//! | file | job |
//! |---|---|
//! | `handout/` | the specification and the skeletons |
//! | `protocol.rs`, `program.rs` | the events and answers, and the process that exchanges them |
//! | `cluster.rs` | simulated servers, disks and the network |
//! | `clients.rs` | the requests, and their retries |
//! | `schedule.rs` | which steps are likely |
//! | `scenarios/` | faults in an order that chance would seldom find, and deviations from it |
//! | `recovery.rs` | the periods without faults; Liveness |
//! | `properties.rs` | the safety properties that can be seen from outside |
//! | `state.rs`, `rules.rs` | the state that a program reports, and its first mistake |
//! | `replay.rs` | a step in words and as a picture |
//! | `search.rs`, `grade.rs` | finds and shrinks a failing run; reports on the stages |
//! | `limits.rs` | the limits that a program must keep |
//! | `live/` | the real cluster |

mod clients;
mod cluster;
mod grade;
mod handout;
mod limits;
mod live;
mod program;
mod properties;
mod protocol;
mod recovery;
mod replay;
mod rules;
mod scenarios;
mod schedule;
mod search;
mod state;

pub(crate) use self::grade::{Grading, grade};
pub(crate) use self::handout::{Language, NAME, SUMMARY, write};
pub(crate) use self::live::run_cluster;
pub(crate) use self::program::Program;
pub(crate) use self::schedule::Stage;
