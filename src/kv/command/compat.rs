//! Released names that have been replaced.

use super::{Query, Write};

pub use super::SetReply as SetAnswer;
pub use crate::kv::reply::compat::{DeferredQuery, Outcome, Shape};

impl Write {
    #[deprecated(note = "use `needs_space`")]
    #[doc(hidden)]
    pub fn needs_room(&self) -> bool {
        self.needs_space()
    }

    #[deprecated(note = "use `allocation_bytes`")]
    #[doc(hidden)]
    pub fn made_bytes(&self) -> usize {
        self.allocation_bytes()
    }

    #[deprecated(note = "use `coalesce`")]
    #[doc(hidden)]
    pub fn join(&mut self, next: &Write) -> bool {
        self.coalesce(next)
    }
}

impl Query {
    #[deprecated(note = "use `reply_bytes_max`")]
    #[doc(hidden)]
    pub fn answer_bytes_max(&self) -> usize {
        self.reply_bytes_max()
    }

    #[deprecated(note = "use `coalesce`")]
    #[doc(hidden)]
    pub fn join(&mut self, next: &Query) -> bool {
        self.coalesce(next)
    }
}
