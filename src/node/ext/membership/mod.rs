//! Who the other servers are, and how a server joins them.

pub(crate) mod bootstrap;
pub(crate) mod commands;
pub mod discovery;
pub mod founding;
