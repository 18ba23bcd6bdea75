//! The picture of a cluster, for the dashboard, for replays of the simulator and for the lessons.
//!
//! All three describe the real core with the same types, and draw it with the same JavaScript. The
//! files below `web/` are compiled into the binary as they are. Nothing here does any I/O.
//!
//! | file | contents |
//! |---|---|
//! | `state.rs` | what is shown of a server |
//! | `message.rs`, `gateway_message.rs` | what is shown of a message |
//! | `narration.rs` | a sentence for each event, with its rule and its section of the paper |
//! | `recording.rs` | a run as a list of steps |
//! | `page.rs` | a recording, or all lessons, as one self-contained page |
//! | `assets.rs` | the files of `web/` |
//! | `web/` | the pages. `web/shared/types.js` describes the JSON |

pub mod assets;
mod gateway_message;
mod message;
mod narration;
mod page;
mod recording;
mod state;
#[cfg(test)]
mod tests;

pub use self::message::MessageSummary;
pub use self::narration::Narration;
pub use self::page::lessons_page;
pub use self::recording::{Condition, LinkView, MessageId, RecordedViolation, Recorder, Recording};
pub(crate) use self::state::is_clock_entry;
pub use self::state::{EntrySummary, ServerState};
