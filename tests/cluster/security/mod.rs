//! TLS, users and their rights.

mod authentication;
mod client_tls;
mod files;
mod peer_tls;
mod rights;
mod tools;
