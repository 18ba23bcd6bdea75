//! The limits of cluster version 1. They never change: its entries must replay with the same
//! outcomes.

/// The default of `limits.key_bytes` at version 1.
pub(crate) const V1_KEY_BYTES_MAX: usize = 1024;

/// The default of `limits.value_bytes` at version 1.
pub(crate) const V1_VALUE_BYTES_MAX: usize = 1024 * 1024;

/// Maximum size of the reply of a transaction at version 1.
pub(crate) const V1_REPLY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum size of an entry, and of a value that APPEND or SETRANGE creates, at version 1. With any
/// key it fits in a frame and in a snapshot item of 16 MiB.
pub(crate) const V1_ENTRY_BYTES_MAX: usize = 15 * 1024 * 1024;
