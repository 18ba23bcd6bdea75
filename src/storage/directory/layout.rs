//! The names in a data directory, and the version of its layout.

/// The format of new data directories.
pub const DIRECTORY_FORMAT: u32 = 2;
/// The format of a directory whose log may have entries of cluster version 6. The formats 3 to 6
/// stand for the cluster versions 2 to 5 in the same way, and are refused.
pub(crate) const DIRECTORY_FORMAT_OF_VERSION_6: u32 = 7;
/// The format of a directory whose log may have entries of the latest cluster version.
pub const DIRECTORY_FORMAT_MAX: u32 = 11;
/// The earlier format, without `snapshots/`. Startup adds that directory.
pub const DIRECTORY_FORMAT_WITHOUT_SNAPSHOTS: u32 = 1;

/// The subdirectory of the journal.
pub const JOURNAL: &str = "journal";
/// The subdirectory of the snapshots.
pub const SNAPSHOTS: &str = "snapshots";
/// The file of the known peers.
pub const KNOWN_PEERS: &str = "met.json";

pub(crate) const ADDRESSES: &str = "addresses.json";
pub(crate) const ADDRESSES_NEW: &str = "addresses.json.new";
pub(crate) const LAST_BACKUPS: &str = "backups.json";
pub(crate) const LAST_BACKUPS_NEW: &str = "backups.json.new";
pub(super) const KNOWN_PEERS_NEW: &str = "met.json.new";
pub(super) const APPLYING: &str = "applying.json";
pub(super) const SKIPPED: &str = "skipped.json";
pub(super) const SKIPPED_NEW: &str = "skipped.json.new";
pub(super) const CLOCK: &str = "clock.json";
pub(super) const COMMITTED: &str = "committed.json";
pub(super) const COMPACTED: &str = "compacted.json";
pub(super) const ROLLBACK: &str = "rollback.txt";
pub(super) const ROLLBACK_NEW: &str = "rollback.txt.new";
pub(super) const CONFLICTS: &str = "conflicts.json";
pub(super) const CONFLICTS_NEW: &str = "conflicts.json.new";
pub(super) const FOUNDERS: &str = "founders.json";
pub(super) const FOUNDERS_NEW: &str = "founders.json.new";
pub(super) const TOKEN: &str = "token.json";
pub(super) const TOKEN_NEW: &str = "token.json.new";
pub(super) const IDENTITY: &str = "identity.json";
pub(super) const IDENTITY_NEW: &str = "identity.json.new";
pub(super) const README: &str = "README";
pub(super) const README_NEW: &str = "README.new";
pub(super) const LOCK: &str = "LOCK";
pub(super) const TMP: &str = "tmp";

/// The server's own entries, apart from the lock. Each file may have a `.new` beside it.
pub(super) const OWN_NAMES: [&str; 17] = [
    IDENTITY,
    JOURNAL,
    SNAPSHOTS,
    TMP,
    README,
    KNOWN_PEERS,
    ADDRESSES,
    LAST_BACKUPS,
    APPLYING,
    SKIPPED,
    CLOCK,
    COMMITTED,
    COMPACTED,
    ROLLBACK,
    CONFLICTS,
    FOUNDERS,
    TOKEN,
];

pub(super) const README_TEXT: &str = "\
The data directory of one server of a Raft cluster. Never copy it to another
server, restore an old copy of it, or edit its files: the cluster could lose
acknowledged writes.

LOCK           held by the running server
identity.json  the cluster and server that own this directory
met.json       the latest incarnation seen of each peer (met.json.new: a copy)
addresses.json the servers' ids and addresses, as the cluster last had them
clock.json     the wall clock minus log time, for measuring downtime
founders.json  the directories that founded the cluster with `serve --bootstrap`
journal/       term, vote and log; see `raft-server log dump`
snapshots/     the state at some log index; see `raft-server snapshot dump`
tmp/           cleared at each start
";
