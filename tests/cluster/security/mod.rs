//! TLS, users and their rights.

mod authentication;
mod client_tls;
mod files;
mod open_ports;
mod peer_secret;
mod peer_tls;
mod rights;
mod tools;
