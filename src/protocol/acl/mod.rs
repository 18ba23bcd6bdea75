//! Access control: what a user may do, and the replies that describe users.
//!
//! The state machine stores each user's [rules](crate::kv::users). [`Rights`] evaluates them
//! against the command table, whose rows state the categories of each command and the access that
//! it needs to keys. A [`Session`](super::Session) checks every command against its rights while it
//! parses the command, so nothing forbidden is queued, merged with other requests or returned.
//!
//! | file | content |
//! |---|---|
//! | `rights.rs` | the commands that a user's permissions (`kv::rights`) allow |
//! | `check.rs` | whether a parsed command is within the user's rights |
//! | `confine.rs` | SCAN, KEYS and ONCE, which are adapted to the user instead of refused |
//! | `denial.rs` | why a request was denied, and ACL LOG |
//! | `render.rs` | ACL GETUSER, LIST, USERS and GENPASS |

mod check;
mod confine;
mod denial;
pub(crate) mod render;
mod rights;

pub(super) use self::check::Checker;
pub use self::confine::KeyFilter;
pub(super) use self::confine::confine;
pub(super) use self::denial::Forbidden;
pub use self::denial::{Denial, DenialLog};
pub use self::rights::Rights;
pub use super::types::{AclCommand, Credential, ParsedRule, Secret};
