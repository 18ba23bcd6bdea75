//! The names of the files in the journal's directory.

use super::error::{JournalError, io_error};
use crate::storage::disk::Disk;

/// The name of the inline spare, which the journal preallocates itself between two writes.
pub const SPARE_NAME: &str = "spare.seg";

/// Appended to a segment's name while recovery rewrites it.
pub const TEMPORARY_SUFFIX: &str = ".new";

/// The name of a segment's file.
pub fn segment_name(segment: u64) -> String {
    format!("{segment:08}.seg")
}

/// The inverse of [`segment_name`]; `None` for any other name.
pub fn segment_number(name: &str) -> Option<u64> {
    let number = name.strip_suffix(".seg")?.parse().ok()?;
    (number > 0 && segment_name(number) == name).then_some(number)
}

/// The name of a spare that is made in the background.
pub(super) fn spare_name(number: u64) -> String {
    format!("spare-{number}.seg")
}

/// Whether this is the name of a spare. Recovery ignores a spare's content.
pub fn is_spare(name: &str) -> bool {
    let number = name.strip_prefix("spare-").and_then(|rest| rest.strip_suffix(".seg"));
    let number = number.and_then(|number| number.parse().ok());
    name == SPARE_NAME || number.is_some_and(|number| spare_name(number) == name)
}

/// The files of the journal's directory, classified by name.
pub(super) struct Listing {
    /// Segments before a gap in the numbering. Either they are obsolete or the journal is corrupt;
    /// the head of the first of `segments` decides which.
    pub(super) leftovers: Vec<u64>,
    /// The newest segments, consecutive and in order.
    pub(super) segments: Vec<u64>,
    /// Files that the journal did not create.
    pub(super) unrecognised: Vec<String>,
}

pub(super) fn list_segments<D: Disk>(disk: &D) -> Result<Listing, JournalError> {
    let names = disk.list().map_err(io_error(disk, "listing", ""))?;
    let mut leftovers: Vec<u64> = names.iter().filter_map(|name| segment_number(name)).collect();
    leftovers.sort_unstable();
    let before_gap = leftovers.windows(2).rposition(|pair| pair[0] + 1 != pair[1]);
    let segments = leftovers.split_off(before_gap.map_or(0, |at| at + 1));
    let is_ours = |name: &String| {
        is_spare(name) || segment_number(name.trim_end_matches(TEMPORARY_SUFFIX)).is_some()
    };
    let mut unrecognised: Vec<String> = names.into_iter().filter(|name| !is_ours(name)).collect();
    unrecognised.sort();
    Ok(Listing { leftovers, segments, unrecognised })
}
