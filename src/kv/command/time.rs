//! TIME, expressed in the existing variants of [`Query`] and [`Outcome`].
//!
//! Those enums cannot grow, and a transaction must remain one that a server of cluster version 1
//! can execute. So TIME is a range that is empty in two ways, which no client can send.

use super::{Bytes, Outcome, Query};

const MARK: &str = "TIME";

impl Query {
    /// TIME → `List` of two decimal `Value`s: the cluster's time of day in seconds since the Unix
    /// epoch, and the microseconds in that second. Or [`Outcome::NO_TIME_OF_DAY`].
    pub fn time() -> Query {
        Query::Range { from: Bytes::from(MARK), to: Some(Bytes::default()), pairs_max: 0 }
    }

    /// Whether this is [`Query::time`].
    pub fn is_time(&self) -> bool {
        let Query::Range { from, to: Some(to), pairs_max: 0 } = self else { return false };
        to.is_empty() && from[..] == *MARK.as_bytes()
    }
}

impl Outcome {
    /// The error of TIME in a cluster whose leader has never set the time of day.
    pub const NO_TIME_OF_DAY: Outcome = Outcome::Text(
        "TIME needs cluster version 6, and the cluster is at version 1: upgrade every server; \
         STATUS shows which are left",
    );

    pub(in crate::kv) fn time(unix_ms: u64) -> Outcome {
        Outcome::time_of([unix_ms / 1000, unix_ms % 1000 * 1000])
    }

    fn time_of(parts: [u64; 2]) -> Outcome {
        Outcome::List(parts.map(|part| Outcome::Value(part.to_string().into())).into())
    }

    /// Adds to a reply of TIME a microsecond for each earlier one in its millisecond, up to 999.
    /// Scripts such as rate limiters use the time as an id, and many entries share a timestamp.
    pub(in crate::kv) fn make_time_unique(&mut self, last_us: &mut u64) {
        let number = |part: &Outcome| match part {
            Outcome::Value(digits) => str::from_utf8(digits).ok()?.parse::<u64>().ok(),
            _ => None,
        };
        let Outcome::List(parts) = self else { return };
        let parts: Vec<u64> = parts.iter().filter_map(number).collect();
        let [seconds, micros] = parts[..] else { return };
        let Some(now_us) = seconds.checked_mul(1_000_000).and_then(|it| it.checked_add(micros))
        else {
            return;
        };
        let earlier = last_us.checked_sub(now_us).filter(|earlier| *earlier < 1000);
        let added = earlier.map_or(0, |earlier| (earlier + 1).min(999));
        *last_us = now_us.saturating_add(added);
        *self = Outcome::time_of([seconds, micros + added]);
    }
}
