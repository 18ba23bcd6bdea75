//! The names of one place's files in the backup directory.
//!
//! ```text
//! blue-2-20260314T092653Z-18342.snap    cluster, place, UTC time at the start, last log index
//! blue-2-20260315T080000Z.founded       the cluster was found to have lost its history
//! .blue-2-1002.partial                  server 1002 is writing a backup
//! ```

use std::time::{Duration, UNIX_EPOCH};

/// A finished file. The order is chronological.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct Entry {
    /// The time in its name.
    pub unix_s: u64,
    pub kind: Kind,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub enum Kind {
    /// A backup up to this log index.
    Backup(u64),
    /// An empty file. The backups before it are of an earlier cluster with the same id.
    Founded,
}

impl Kind {
    /// The last log index of a backup.
    pub fn index(self) -> Option<u64> {
        match self {
            Kind::Backup(index) => Some(index),
            Kind::Founded => None,
        }
    }
}

#[derive(Debug)]
pub struct Names {
    prefix: String,
}

impl Names {
    pub fn new(cluster: &str, place: u32) -> Names {
        Names { prefix: format!("{cluster}-{place}-") }
    }

    pub fn of(&self, entry: Entry) -> String {
        let time =
            humantime::format_rfc3339_seconds(UNIX_EPOCH + Duration::from_secs(entry.unix_s));
        let time = time.to_string().replace(['-', ':'], "");
        match entry.kind {
            Kind::Backup(index) => format!("{}{time}-{index}.snap", self.prefix),
            Kind::Founded => format!("{}{time}.founded", self.prefix),
        }
    }

    /// Accepts only what [`of`](Self::of) returns. Any other file is somebody else's.
    pub fn parse(&self, name: &str) -> Option<Entry> {
        let (time, rest) = name.strip_prefix(&self.prefix)?.split_once('Z')?;
        let [year, month, day_and_hour, minute, second] =
            [0..4, 4..6, 6..11, 11..13, 13..15].map(|range| time.get(range).unwrap_or_default());
        let time = format!("{year}-{month}-{day_and_hour}:{minute}:{second}Z");
        let unix_s = humantime::parse_rfc3339(&time).ok()?.duration_since(UNIX_EPOCH).ok()?;
        let kind = match rest {
            ".founded" => Kind::Founded,
            _ => Kind::Backup(rest.strip_prefix('-')?.strip_suffix(".snap")?.parse().ok()?),
        };
        let entry = Entry { unix_s: unix_s.as_secs(), kind };
        (self.of(entry) == name).then_some(entry)
    }

    pub fn partial(&self, server: u32) -> String {
        format!(".{}{server}.partial", self.prefix)
    }

    pub fn is_partial(&self, name: &str) -> bool {
        let server = name.strip_suffix(".partial").and_then(|it| it.rsplit('-').next());
        server.and_then(|it| it.parse().ok()).is_some_and(|server| self.partial(server) == name)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_the_exact_names_of_this_cluster_and_place_are_recognized() {
        let names = Names::new("blue", 2);
        let entry = Entry { unix_s: 1_773_480_413, kind: Kind::Backup(18342) };
        assert_eq!(names.of(entry), "blue-2-20260314T092653Z-18342.snap");
        for entry in [entry, Entry { kind: Kind::Founded, ..entry }] {
            assert_eq!(names.parse(&names.of(entry)), Some(entry));
        }
        assert!(names.is_partial(&names.partial(1002)));
        for (cluster, place) in [("blue", 20), ("blue-2", 2), ("blue~5f3a9c01", 2), ("blu", 2)] {
            let other = Names::new(cluster, place);
            assert_eq!(names.parse(&other.of(entry)), None, "{other:?}");
            assert!(!names.is_partial(&other.partial(2)), "{other:?}");
        }
        for end in ["Z-18342.snap.gz", "Z-018342.snap", "Z-+1.snap", "0Z-1.snap", "éZ-1.snap", ""]
        {
            assert_eq!(names.parse(&format!("blue-2-20260314T092653{end}")), None, "{end}");
        }
    }
}
