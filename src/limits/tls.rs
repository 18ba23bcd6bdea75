//! Limits on certificates and TLS handshakes.
