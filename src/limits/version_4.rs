//! The limits of cluster version 4 and below. They never change: entries of those versions must
//! replay with the same outcomes, and a member of such a version must be able to receive, store and
//! snapshot all that it is sent.

/// The default of `limits.key_bytes` up to version 4.
pub(crate) const V4_KEY_BYTES_MAX: usize = 1024;

/// The default of `limits.value_bytes` up to version 4.
pub(crate) const V4_VALUE_BYTES_MAX: usize = 1024 * 1024;

/// Maximum size of the reply of a transaction in an entry of version 4 or below.
pub(crate) const V4_REPLY_BYTES_MAX: usize = 4 * 1024 * 1024;

/// Maximum size of an entry, and of a value that APPEND or SETRANGE creates, in a cluster of
/// version 4 or below. With any key it fits in a frame and in a snapshot item of 16 MiB.
pub(crate) const V4_ENTRY_BYTES_MAX: usize = 15 * 1024 * 1024;
