//! Limits on the id of a cluster that is restored with `restore --replace`.

use super::transport::CLUSTER_ID_BYTES_MAX;

/// Maximum length of `--name`.
pub const RESTORE_NAME_BYTES_MAX: usize = 48;

/// Maximum length of the id with its suffix. In a handshake, it shares
/// [`CLUSTER_NAME_BYTES_MAX`](super::CLUSTER_NAME_BYTES_MAX) with an index of up to 16 digits, a
/// term of up to 12, a hash of 16, and three separators.
pub const RESTORED_CLUSTER_ID_BYTES_MAX: usize = CLUSTER_ID_BYTES_MAX + 17;
