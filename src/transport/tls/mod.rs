//! TLS for clients and between servers, on `rustls`.
//!
//! Each server has one certificate, which it shows to clients and to peers. Clients check the host
//! name in it, as usual. Peers ignore host names and check its [`PeerName`], which says which
//! server of which cluster holds the key. The [security](crate::docs::security) page has the
//! set-up.
//!
//! | file | contents |
//! |---|---|
//! | `certificate.rs` | the names and dates in a certificate |
//! | `pem.rs` | reads certificates and keys from files |
//! | `verify.rs` | whether a certificate may speak for a peer |
//! | `credentials.rs` | a server's TLS configurations, which can be reloaded |
//! | `foreign.rs` | a client's configuration for a Redis, whose certificates others have made |
//! | `handshake.rs` | a blocking handshake with a deadline |
//! | `renewal.rs` | notices that a server's files have changed |
//! | `encryption.rs` | an established connection, for a reading and a writing thread |
//! | `explain.rs` | TLS errors in plain words |
//! | `issue.rs` | a small certificate authority |
//!
//! Sessions are never resumed, so every connection is checked against the current CAs and date.

mod certificate;
mod credentials;
mod encryption;
mod explain;
pub(crate) mod foreign;
mod handshake;
pub mod issue;
pub mod pem;
mod renewal;
#[cfg(test)]
mod tests;
mod verify;

pub use certificate::{CertificateInfo, PeerName, peer_name};
pub use credentials::{Settings, TlsCredentials, client_config, provider};
pub use encryption::Encryption;
pub use explain::{TlsError, explain};
pub use handshake::{handshake, is_handshake};
pub(crate) use renewal::RenewalWatch;
