//! How often each kind of event has occurred and was struck, and how many runs exercise a feature.

use std::collections::BTreeMap;
use std::fmt;

use crate::sim::base::Feature;
use crate::sim::nemesis::Moment;

/// The counts of one run, or of many. `sim --coverage` prints them.
#[derive(Clone, Debug, Default)]
pub(crate) struct Coverage {
    counts: BTreeMap<Moment, Count>,
    /// How many runs have been added up, and how many of them have exercised each feature.
    runs: u64,
    exercised: BTreeMap<Feature, u64>,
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

    pub(super) fn exercise(&mut self, feature: Feature) {
        self.exercised.insert(feature, 1);
    }

    /// Adds the counts of one run.
    pub(crate) fn add(&mut self, other: &Coverage) {
        self.runs += 1;
        other.exercised.keys().for_each(|it| *self.exercised.entry(*it).or_default() += 1);
        other.counts.iter().for_each(|(moment, count)| self.add_count(*moment, *count));
    }

    fn add_count(&mut self, moment: Moment, count: Count) {
        let total = self.counts.entry(moment).or_default();
        total.reached += count.reached;
        total.struck += count.struck;
    }

    /// Whether every kind of event, and so every rare branch, has occurred, and no feature is
    /// too rare.
    pub(crate) fn is_complete(&self) -> bool {
        Moment::weighted().all(|(moment, _)| self.counts.contains_key(&moment))
            && Feature::ALL.iter().all(|it| self.percent(*it) >= it.percent_min())
    }

    fn percent(&self, feature: Feature) -> u64 {
        self.exercised.get(&feature).map_or(0, |runs| 100 * runs / self.runs.max(1))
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
        writeln!(out, "\n{:>17}  feature", "share of runs")?;
        for &feature in Feature::ALL {
            let percent = self.percent(feature);
            let verdict = if percent < feature.percent_min() { " (TOO RARE)" } else { "" };
            writeln!(out, "{percent:>16}%  {}{verdict}", feature.description())?;
        }
        Ok(())
    }
}
