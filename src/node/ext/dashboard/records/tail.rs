//! The end of a log, as a report shows it.
//!
//! While a key has a deadline or a client has a lease, an idle leader keeps appending entries that
//! only advance the time. A run of them counts as one item, so that it displaces no client's write.

use crate::dashboard::is_clock_entry;
use crate::kv::cluster::Control;
use crate::kv::request::encoding;
use crate::raft::log::Log;
use crate::raft::types::{Entry, Index, Payload};

/// The entries and runs whose contents a report shows.
const REPORT_ITEMS_MAX: usize = 48;

/// The entries that a report examines under the server mutex: over an hour of time entries.
const REPORT_SCANNED_ENTRIES_MAX: usize = 16_000;

#[derive(Debug, PartialEq)]
pub enum Item {
    Entry(Entry),
    TimeRun { first: Index, last: Index, name: &'static str },
}

pub fn newest_first(log: &Log) -> Vec<Item> {
    let indexes = (1..=log.last_index().0).rev().take(REPORT_SCANNED_ENTRIES_MAX);
    let mut items = Vec::new();
    for entry in indexes.map_while(|index| log.entry_at(Index(index))) {
        let index = entry.id.index;
        let is_full = items.len() == REPORT_ITEMS_MAX;
        match (time_entry_name(log, entry), items.last_mut()) {
            (Some(added), Some(Item::TimeRun { first, name, .. })) => {
                *first = index;
                if added != *name {
                    *name = "clock and lease time";
                }
            }
            _ if is_full => break,
            (Some(name), _) => items.push(Item::TimeRun { first: index, last: index, name }),
            (None, _) => items.push(Item::Entry(entry.clone())),
        }
    }
    items
}

fn time_entry_name(log: &Log, entry: &Entry) -> Option<&'static str> {
    match &entry.payload {
        Payload::Command(command) => {
            let control = encoding::decode_control(&command.0)?;
            matches!(control, Control::LeaseTick { .. }).then_some("lease time")
        }
        _ => is_clock_entry(log, entry).then_some("clock"),
    }
}

#[cfg(test)]
mod tests {
    use std::iter::repeat_n;

    use super::*;
    use crate::raft::quorum::Membership;
    use crate::raft::types::{Command, EntryId, ServerId, SnapshotId, Term, Timestamp};

    /// The items of a log whose entries have these terms and payloads.
    fn items(entries: impl IntoIterator<Item = (u64, Payload)>) -> Vec<String> {
        let entries = (1..).zip(entries).map(|(index, (term, payload))| Entry {
            id: EntryId::new(Term(term), Index(index)),
            timestamp: Timestamp(0),
            payload,
        });
        let log =
            Log::new(SnapshotId::default(), Membership::new([ServerId(1)]), entries.collect());
        let describe = |item| match item {
            Item::Entry(entry) => entry.id.index.to_string(),
            Item::TimeRun { first, last, name } => format!("{first}-{last} {name}"),
        };
        newest_first(&log).into_iter().map(describe).collect()
    }

    fn write() -> Payload {
        Payload::Command(b"a write".as_slice().into())
    }

    #[test]
    fn a_run_of_clock_entries_hides_neither_a_write_nor_a_new_leaders_no_op() {
        let idle = |term| repeat_n((term, Payload::Noop), 100);
        let log = idle(1).chain([(1, write())]).chain(idle(1)).chain(idle(2));
        assert_eq!(
            items(log),
            ["203-301 clock", "202", "102-201 clock", "101", "2-100 clock", "1"]
        );
    }

    #[test]
    fn lease_ticks_and_clock_entries_form_one_run() {
        let control = |it| Payload::Command(Command(encoding::encode_control(&it)));
        let tick = || control(Control::LeaseTick { elected_at_ms: 0 });
        let log = [tick(), tick(), control(Control::EndLease), tick(), Payload::Noop, tick()];
        assert_eq!(
            items(log.map(|it| (1, it))),
            ["4-6 clock and lease time", "3", "1-2 lease time"]
        );
    }

    #[test]
    fn the_items_and_the_scan_are_bounded() {
        assert_eq!(items(repeat_n((1, write()), 100)).len(), REPORT_ITEMS_MAX);
        let count = REPORT_SCANNED_ENTRIES_MAX + 10;
        assert_eq!(items(repeat_n((1, Payload::Noop), count)), [format!("11-{count} clock")]);
    }
}
