//! What a hello says for the sake of an acceptor that may not know the dialler.

use serde::{Deserialize, Serialize};

use crate::config::limits::ADDRESS_BYTES_MAX;

/// The dialler's addresses, and its evidence of belonging to the cluster, since protocol version 8.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Introduction {
    /// The client address with which the dialler was started.
    pub client: String,
    /// Likewise its peer address.
    pub peer: String,
    /// Likewise its HTTP address.
    pub http: Option<String>,
    /// A revision of the roster in which these addresses are pinned.
    pub pinned_at: Option<u64>,
    /// The newest revision of the roster that the dialler has applied.
    pub roster_revision: u64,
    /// The id of the acceptor's data directory, according to the dialler's replicated state. Only a
    /// server that has been sent the cluster's log has it there.
    pub acceptor_directory: Option<u64>,
}

impl Introduction {
    /// Whether it is short enough for a hello.
    pub(super) fn fits(&self) -> bool {
        let mut addresses = [&self.client, &self.peer].into_iter().chain(&self.http);
        addresses.all(|address| address.len() <= ADDRESS_BYTES_MAX)
    }
}
