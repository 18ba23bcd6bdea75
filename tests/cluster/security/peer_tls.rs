//! Mutual TLS between servers.
