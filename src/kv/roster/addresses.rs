//! The addresses of one server.

use std::fmt;

use serde::{Deserialize, Serialize};

use crate::config::limits::ADDRESS_BYTES_MAX;

/// Where a server is reached, each as `host:port`. The fields, in order, are part of the formats of
/// the log and of snapshots.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct Addresses {
    /// For clients.
    pub client: String,
    /// For the other servers.
    pub peer: String,
    /// For probes and metrics, if the server has them.
    pub http: Option<String>,
}

impl Addresses {
    /// The two or three addresses.
    pub fn iter(&self) -> impl Iterator<Item = &str> {
        [Some(&self.client), Some(&self.peer), self.http.as_ref()]
            .into_iter()
            .flatten()
            .map(String::as_str)
    }

    /// Checks that the addresses are bounded, and can be printed in a line without escaping.
    /// Whether each is a valid `host:port` is for the caller to check. The result is part of
    /// applying an entry, so it must never change.
    pub fn check(&self) -> Result<(), String> {
        let is_valid = |address: &str| {
            (1..=ADDRESS_BYTES_MAX).contains(&address.len())
                && address.bytes().all(|byte| byte.is_ascii_graphic())
        };
        match self.iter().all(is_valid) {
            true => Ok(()),
            false => Err(format!(
                "an address must be 1 to {ADDRESS_BYTES_MAX} ASCII characters without spaces"
            )),
        }
    }
}

impl fmt::Display for Addresses {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(out, "client={} peer={}", self.client.escape_debug(), self.peer.escape_debug())?;
        self.http.iter().try_for_each(|http| write!(out, " http={}", http.escape_debug()))
    }
}
