//! The number of a database, and sets of them.

use std::fmt;
use std::ops::{BitAnd, BitOr};

use serde::{Deserialize, Serialize};

use crate::config::limits::DATABASES;

/// The number of a database, below `DATABASES`.
#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, Hash, Serialize, Deserialize,
)]
#[serde(try_from = "u8")]
pub struct Database(u8);

impl Database {
    /// Database 0, which a connection starts in.
    pub const FIRST: Database = Database(0);

    /// The database with this number, if there is one.
    pub fn new(number: i64) -> Option<Database> {
        Database::try_from(u8::try_from(number).ok()?).ok()
    }

    /// Its number.
    pub fn number(self) -> u8 {
        self.0
    }

    /// Its position in an array with an element for each database.
    pub(crate) fn position(self) -> usize {
        usize::from(self.0)
    }
}

impl fmt::Display for Database {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        self.0.fmt(out)
    }
}

impl TryFrom<u8> for Database {
    type Error = &'static str;

    fn try_from(number: u8) -> Result<Database, &'static str> {
        (usize::from(number) < DATABASES).then_some(Database(number)).ok_or("no such database")
    }
}

/// Some databases. Its bits, one for each, are part of the formats of the log and of snapshots.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct DatabaseSet(u16);

const _: () = assert!(DATABASES == u16::BITS as usize);

impl DatabaseSet {
    /// No database.
    pub const NONE: DatabaseSet = DatabaseSet(0);
    /// Every database.
    pub const ALL: DatabaseSet = DatabaseSet(u16::MAX);

    pub(crate) fn only(database: Database) -> DatabaseSet {
        DatabaseSet(1 << database.0)
    }

    pub(crate) fn is_empty(self) -> bool {
        self == DatabaseSet::NONE
    }

    pub(crate) fn contains(self, database: Database) -> bool {
        self.includes(DatabaseSet::only(database))
    }

    pub(crate) fn includes(self, other: DatabaseSet) -> bool {
        other.without(self).is_empty()
    }

    pub(crate) fn without(self, other: DatabaseSet) -> DatabaseSet {
        DatabaseSet(self.0 & !other.0)
    }

    /// In ascending order.
    pub(crate) fn iter(self) -> impl Iterator<Item = Database> {
        let mut left = self.0;
        std::iter::from_fn(move || {
            let lowest = (left != 0).then(|| Database(left.trailing_zeros() as u8))?;
            left &= left - 1;
            Some(lowest)
        })
    }
}

/// The numbers, as in `1,2`.
impl fmt::Display for DatabaseSet {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(&Vec::from_iter(self.iter().map(|database| database.to_string())).join(","))
    }
}

impl FromIterator<Database> for DatabaseSet {
    fn from_iter<I: IntoIterator<Item = Database>>(databases: I) -> DatabaseSet {
        databases.into_iter().map(DatabaseSet::only).fold(DatabaseSet::NONE, BitOr::bitor)
    }
}

impl BitOr for DatabaseSet {
    type Output = DatabaseSet;

    fn bitor(self, other: DatabaseSet) -> DatabaseSet {
        DatabaseSet(self.0 | other.0)
    }
}

impl BitAnd for DatabaseSet {
    type Output = DatabaseSet;

    fn bitand(self, other: DatabaseSet) -> DatabaseSet {
        DatabaseSet(self.0 & other.0)
    }
}
