//! What the passes need from a source: its keys in batches, and how far they can be relied on.

use super::contents::{Found, Key};
use super::libraries::Libraries;
use super::report::Remark;
use super::scope::Scope;
use crate::cli::exit::Failure;

/// The keys that are read in one round trip, and their total length.
pub const BATCH_KEYS: usize = 500;
const BATCH_KEY_BYTES: usize = 32 * 1024;

pub trait Source {
    /// Visits every key within the scope once.
    fn scan(&mut self, scope: &Scope, visit: Visit<'_>) -> Result<Caveats, Failure>;

    /// The function libraries, after a scan.
    fn libraries(&mut self) -> Result<Libraries, Failure>;

    /// For each of these keys, which the last scan did not find, whether it exists now. Only a
    /// running server can gain keys.
    fn has_gained(&mut self, _database: u64, keys: &[Key]) -> Result<Vec<bool>, Failure> {
        Ok(vec![false; keys.len()])
    }
}

pub type Visit<'a> = &'a mut dyn FnMut(Batch<'_>) -> Result<(), Failure>;

/// A batch ends early once its values have about this size, but it has at least one key.
pub const BATCH_VALUE_BYTES: usize = 2 << 20;

pub type ReadKeys<'a> = &'a mut dyn FnMut(&[Key]) -> Result<Vec<Found>, Failure>;

/// Some keys of one database.
pub struct Batch<'a> {
    pub database: u64,
    /// About how many keys the database has. A server that has not counted them says 0.
    pub keys_expected: u64,
    pub keys: &'a [Key],
    /// They are from a file, which keeps a key after its deadline.
    pub is_stored: bool,
    /// Takes the next unread keys, and returns what one or more of the first hold at that moment.
    pub read: ReadKeys<'a>,
}

/// Why a scan may not have shown all that a server or a file holds.
#[derive(Default)]
pub struct Caveats {
    /// What could not be checked. A key may be missing from the scan although it should exist.
    pub doubts: Vec<Remark>,
    /// What is known to exist and was left out, such as a database or the data of a module.
    pub unread: Vec<Remark>,
    /// The source was written to during the scan.
    pub has_changed: bool,
    /// It cannot tell whether a key within the scope was written to during the scan.
    pub may_have_changed: bool,
}

impl Caveats {
    pub fn doubt(&mut self, text: &str) {
        let doubt = Remark::new(text);
        if !self.doubts.contains(&doubt) {
            self.doubts.push(doubt);
        }
    }
}

/// Splits the keys so that the requests for one batch fit into a socket's buffers.
pub fn batches(mut keys: &[Key]) -> impl Iterator<Item = &[Key]> {
    std::iter::from_fn(move || {
        let sizes = keys.iter().take(BATCH_KEYS).map(Vec::len);
        keys.split_off(..run_length(sizes, BATCH_KEY_BYTES))
    })
}

/// How many of the first items fit into `bytes_max`. It is at least 1, for a larger item.
pub fn run_length(sizes: impl Iterator<Item = usize>, bytes_max: usize) -> usize {
    let mut bytes = 0;
    let fitting = sizes.take_while(|size| {
        bytes += size;
        bytes <= bytes_max
    });
    fitting.count().max(1)
}
