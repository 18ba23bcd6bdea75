//! The log archive: committed entries that servers copy to the backup directory, so that a restore
//! can reach any point after a backup.
//!
//! A backup is a *base*. To restore a point, load the last base before it, and apply the archived
//! entries from there on.
//!
//! ```text
//! blue-2-20260314T092653Z-18342.snap                           a base
//! blue-2-log/00000000000000018343-1773480413123-5f3a9c01.log   entries from index 18343 on
//! ```
//!
//! Every server archives the entries that it has executed, whether it leads or not. Their files
//! overlap, and a reader takes each entry from any file that has it.
//!
//! Invariant: an entry is applied only directly after the entry that preceded it in its server's
//! log, as identified by index, term and timestamp. Within a cluster, index and term would do (Log
//! Matching). But a cluster that is founded again, or restored twice, has the same id and repeats
//! both. So a missing file stops a reader, and two histories are never joined.
//!
//! | file | contents |
//! |---|---|
//! | `position` | a place in the log with its time of day, and how users name one |
//! | `time_of_day` | finds the entry for a time, although clocks are set |
//! | `file` | the format of a file of entries, and its name |
//! | `names` | the names of scheduled backups and of the other files of a server |
//! | `listing` | reads the headers of the files, which may be coming and going |
//! | `place` | the listed files of one server, and which of them retention keeps |
//! | `catalog` | sorts the listed files into histories |
//! | `history` | finds a point in one history, and reads its entries in order |
//! | `reach` | compares the directories of several hosts |
//! | `verify` | finds the files of a history that cannot be used |
//!
//! `node/ext/backups` writes and removes the files, and `cli/restore` and `cli/journal` read them.

mod catalog;
pub(crate) mod file;
mod history;
mod listing;
pub(crate) mod names;
pub(crate) mod place;
mod position;
mod reach;
#[cfg(test)]
mod tests;
mod time_of_day;
mod verify;

pub(crate) use self::catalog::Catalog;
pub(crate) use self::history::{History, Range};
pub(crate) use self::listing::unusable;
pub(crate) use self::position::{Point, Position};
pub(crate) use self::reach::Reach;
pub(crate) use self::time_of_day::{AmbiguousTime, index_at};
pub(crate) use self::verify::contradicts;
