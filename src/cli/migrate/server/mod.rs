//! A running Redis, or the cluster, as the source or the target of a migration.
//!
//! Both are reached as an ordinary client would reach them. Neither replication nor DUMP and
//! RESTORE are used, because hosted services forbid them.
//!
//! | file | content |
//! |---|---|
//! | `source`, `target` | the two roles |
//! | `survey` | what a server says about itself: its health, databases, hash slots and key names |
//! | `read`, `stream`, `field_deadlines`, `leases` | reads keys |
//! | `changes` | the names of the keys that change |
//! | `write`, `commands` | writes keys |
//! | `endpoint`, `url` | the options for a Redis, and the login |
//! | `link` | pipelined RESP |

mod changes;
mod commands;
mod endpoint;
mod field_deadlines;
mod leases;
mod link;
mod read;
mod source;
mod stream;
mod survey;
mod target;
mod url;
mod write;

pub use changes::CommandCounts;
pub use endpoint::{SourceArguments, TargetArguments};
pub use source::ServerSource;
pub use target::Target;
pub use url::Url;
pub use write::{Change, is_temporary};
