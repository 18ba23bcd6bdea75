//! TLS on the client port.
