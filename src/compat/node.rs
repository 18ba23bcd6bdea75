//! The released functions that run a server. They take the released form of its configuration.

pub use self::ShutdownReason as Ending;
use crate::config::Effective;
use crate::node::error::Diverged;
use crate::node::{ServeError, WhenEmpty};
use crate::storage::directory::ExpectedIdentity;
use crate::storage::journal::JournalError;
use crate::transport::tls::{TlsCredentials, TlsError};

#[derive(Debug)]
pub enum ShutdownReason {
    Signal(i32),
    Disk(JournalError),
    Diverged(Diverged),
}

pub fn serve(config: &Effective) -> Result<(), ServeError> {
    serve_with(config, WhenEmpty::Refuse)
}

pub fn serve_with(config: &Effective, when_empty: WhenEmpty) -> Result<(), ServeError> {
    crate::node::run_server(&config.current(), when_empty)
}

pub fn adopt(config: &Effective) -> Effective {
    Effective::of(crate::node::peers::addresses::adopt(&config.current()))
}

pub fn expected(config: &Effective) -> ExpectedIdentity {
    crate::node::lifecycle::options::expected(&config.current())
}

pub fn credentials(config: &Effective) -> Result<Option<TlsCredentials>, TlsError> {
    crate::node::ext::tls::credentials(&config.current())
}

/// Moved into the manual.
#[deprecated(note = "the page is `docs::performance`")]
pub mod performance {}
