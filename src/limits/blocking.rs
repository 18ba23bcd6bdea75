//! Limits of the commands that wait: BLPOP and its kin, and XREAD and XREADGROUP with BLOCK.

/// The keys that one command may wait for. The applier looks at each when the wait begins.
pub(crate) const WAITED_KEYS_MAX: usize = 10_000;

/// What a waiting client is charged for each of its keys, apart from the name.
pub(crate) const WAITED_KEY_BYTES: usize = 512;
