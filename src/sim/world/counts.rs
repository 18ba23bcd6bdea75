//! How often each kind of event has occurred, and how often it was struck.

use std::collections::BTreeMap;
use std::fmt;

use crate::sim::nemesis::Moment;

/// The counts of one run, or of many. `sim --coverage` prints them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage {
    counts: BTreeMap<Moment, Count>,
}

#[derive(Clone, Copy, Debug, Default)]
struct Count {
    reached: u64,
    struck: u64,
}

impl Coverage {
    pub(super) fn count(&mut self, moment: Moment, is_struck: bool) {
        self.add_count(moment, Count { reached: 1, struck: is_struck.into() });
    }

    pub(crate) fn add(&mut self, other: &Coverage) {
        other.counts.iter().for_each(|(moment, count)| self.add_count(*moment, *count));
    }

    fn add_count(&mut self, moment: Moment, count: Count) {
        let total = self.counts.entry(moment).or_default();
        total.reached += count.reached;
        total.struck += count.struck;
    }

    /// Whether every kind of event, and so every rare branch, has occurred.
    pub(crate) fn is_complete(&self) -> bool {
        Moment::weighted().all(|(moment, _)| self.counts.contains_key(&moment))
    }
}

impl fmt::Display for Coverage {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        writeln!(out, "{:>9} {:>7}  event or branch", "reached", "struck")?;
        for (moment, _) in Moment::weighted() {
            let Count { reached, struck } = self.counts.get(&moment).copied().unwrap_or_default();
            let verdict = if reached == 0 { " (NEVER REACHED)" } else { "" };
            writeln!(out, "{reached:>9} {struck:>7}  {moment}{verdict}")?;
        }
        Ok(())
    }
}
