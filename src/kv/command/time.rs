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
        "TIME needs cluster version 2, and the cluster is at version 1: upgrade every server; \
         STATUS shows which are left",
    );

    pub(in crate::kv) fn time(unix_ms: u64) -> Outcome {
        let parts = [unix_ms / 1000, unix_ms % 1000 * 1000];
        Outcome::List(parts.map(|part| Outcome::Value(part.to_string().into())).into())
    }
}
