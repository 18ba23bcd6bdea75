//! The number of a database.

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
}

impl TryFrom<u8> for Database {
    type Error = &'static str;

    fn try_from(number: u8) -> Result<Database, &'static str> {
        (usize::from(number) < DATABASES).then_some(Database(number)).ok_or("no such database")
    }
}
