//! A browser's position in each server's report. The servers keep nothing for a viewer, so any of
//! them can answer its next request.

use std::collections::BTreeMap;

use super::records::report::Position;

/// By server id.
pub type Cursor = BTreeMap<u32, Position>;

/// `1.77.5.20.0_2.…`: it needs no escaping in a URL.
pub fn format(cursor: &Cursor) -> String {
    let part = |(id, Position { run, event, message, sample }): (&u32, &Position)| {
        format!("{id}.{run}.{event}.{message}.{sample}")
    };
    cursor.iter().map(part).collect::<Vec<_>>().join("_")
}

pub fn parse(text: &str) -> Option<Cursor> {
    let part = |part: &str| {
        let numbers: Option<Vec<u64>> = part.split('.').map(|it| it.parse().ok()).collect();
        let [id, run, event, message, sample] = numbers?.try_into().ok()?;
        Some((id.try_into().ok()?, Position { run: run.try_into().ok()?, event, message, sample }))
    };
    text.split_terminator('_').map(part).collect()
}
