//! Strikes: faults that wait for an event, and then hit the server that has caused it.
//!
//! Many bugs need a fault between two steps of the protocol, such as after a write is resent and
//! before it commits. That window lasts a round trip, and the event may occur once in a run, so a
//! fault at a random time almost never hits it. A strike is instead drawn for a kind of event
//! ([`Moment`]), is armed at some step, and fires at the next event of its kind. The kind is drawn
//! first, so a rare kind gets as many strikes as a common one.
//!
//! Strikes are armed by steps and not by time, because a run has a fixed number of steps, and a
//! busy cluster takes them in a fraction of the time.

use std::collections::{BTreeMap, VecDeque};

use super::Kinds;
use super::moment::{Act, Moment, Stage, Subject, USUAL};
use crate::sim::base::{PerTenThousand, Random, stream};

/// No strike is armed after this step.
const STEPS_MAX: u64 = 100_000;

/// The mean number of steps between two strikes for one usual kind of event. A seed picks one.
const INTERVALS: [u64; 3] = [15_000, 30_000, 60_000];

/// The strikes for an early kind of event that fall into these steps are armed from the start.
const EARLY_STEPS: u64 = 10_000;

/// The probability that the next event of the same kind is struck too.
const REPEATS: PerTenThousand = 2_500;

/// Otherwise, the probability that the recovery from a strike is struck, at one of these events.
const FOLLOWS: PerTenThousand = 2_000;
const RECOVERY: [Moment; 6] = [
    Moment::Act(Act::Started),
    Moment::Act(Act::Voted),
    Moment::Act(Act::Elected),
    Moment::Act(Act::Resent),
    Moment::Entry(Stage::Acknowledged, Subject::Noop),
    Moment::Entry(Stage::Committed, Subject::Noop),
];

/// A fault that waits for an event.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Strike {
    moment: Moment,
    from_step: u64,
    /// Decides the effects, so that removing one strike does not change the others.
    pub(super) seed: u64,
    /// The kinds of fault that it may use.
    pub(super) kinds: Kinds,
    /// Its event is too rare to let pass, so it fires even during a respite.
    is_urgent: bool,
}

/// Draws the strikes of a run, ordered by the step at which they are armed.
pub(crate) fn draw_strikes(seed: u64, kinds: Kinds) -> Vec<Strike> {
    if kinds == (Kinds { clients: kinds.clients, ..Kinds::NONE }) {
        return Vec::new();
    }
    let interval = Random::stream(seed, stream::STRIKES).pick(&INTERVALS);
    let mut strikes = Vec::new();
    for (moment, weight) in Moment::weighted() {
        // Each kind has a stream of its own, so that a new kind moves no other strike.
        let name = u64::from(crc32fast::hash(moment.to_string().as_bytes()));
        let mut random = Random::stream(seed, name << 32 | stream::STRIKES);
        let mean = interval * USUAL / weight;
        // One strike in each span of the mean length.
        for start in (0..STEPS_MAX).step_by(usize::try_from(mean).expect("a small number")) {
            let step = start + random.below(mean);
            let from_step = if moment.is_early() && step < EARLY_STEPS { 0 } else { step };
            let strike =
                Strike { moment, from_step, seed: random.bits(), kinds, is_urgent: weight > USUAL };
            strikes.extend((step < STEPS_MAX).then_some(strike));
        }
    }
    strikes.sort_by_key(|strike| strike.from_step);
    strikes
}

/// The strikes that have not fired, by the kind of event that they wait for.
#[derive(Debug)]
pub(crate) struct Strikes {
    waiting: BTreeMap<Moment, VecDeque<Strike>>,
}

impl Strikes {
    pub(crate) fn new(strikes: &[Strike]) -> Strikes {
        let mut waiting: BTreeMap<_, VecDeque<_>> = BTreeMap::new();
        strikes.iter().for_each(|it| waiting.entry(it.moment).or_default().push_back(*it));
        Strikes { waiting }
    }

    /// Removes the oldest strike that is armed for `moment`, and perhaps arms a second one.
    pub(crate) fn fire(&mut self, moment: Moment, step: u64, is_respite: bool) -> Option<Strike> {
        let is_ready = |it: &mut Strike| it.from_step <= step && (it.is_urgent || !is_respite);
        let strike = self.waiting.get_mut(&moment)?.pop_front_if(is_ready)?;
        let mut random = Random::stream(strike.seed, stream::STRIKES);
        let next = match random.chance(REPEATS) {
            true => Some(moment),
            false => random.chance(FOLLOWS).then(|| random.pick(&RECOVERY)),
        };
        if let Some(moment) = next {
            let from_step = step + 1;
            let seed = random.bits();
            let second = Strike { moment, from_step, seed, is_urgent: true, ..strike };
            self.waiting.entry(moment).or_default().push_front(second);
        }
        Some(strike)
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_rare_kind_of_event_is_struck_as_often_as_a_common_one() {
        let common = Moment::Act(Act::SentEntries);
        let rare = Moment::Act(Act::Campaigned);
        let mut counts = [0u32; 2];
        for seed in 0..100 {
            let mut strikes = Strikes::new(&draw_strikes(seed, Kinds::ALL));
            for step in (0..STEPS_MAX).step_by(20) {
                counts[0] += u32::from(strikes.fire(common, step, false).is_some());
                counts[1] +=
                    u32::from(step % 4_000 == 0 && strikes.fire(rare, step, false).is_some());
            }
        }
        assert!(counts[0] > 300 && counts[0].abs_diff(counts[1]) < counts[0] / 5, "{counts:?}");
    }

    #[test]
    fn some_strikes_are_repeated_at_the_next_event_of_their_kind() {
        let moment = Moment::Act(Act::Forwarded);
        let is_repeated = |seed: &u64| {
            let strike =
                Strike { moment, from_step: 5, seed: *seed, kinds: Kinds::ALL, is_urgent: false };
            let mut strikes = Strikes::new(&[strike]);
            assert_eq!(strikes.fire(moment, 4, false), None);
            assert_eq!(strikes.fire(moment, 5, true), None);
            assert_eq!(strikes.fire(moment, 5, false), Some(strike));
            strikes.fire(moment, 6, true).is_some()
        };
        assert!((10..50).contains(&(0..100).filter(is_repeated).count()));
    }
}
