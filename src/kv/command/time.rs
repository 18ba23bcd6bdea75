//! TIME, expressed in the existing variants of [`Query`].
//!
//! That enum cannot grow, and a transaction must remain one that a server of cluster version 1
//! can execute. So TIME is a range that is empty in two ways, which no client can send.

use super::{Bytes, Query};

const MARK: &str = "TIME";

impl Query {
    /// TIME → `List` of two decimal `Value`s: the cluster's time of day in seconds since the Unix
    /// epoch, and the microseconds in that second. Or an error, if it was never set.
    pub fn time() -> Query {
        Query::Range { from: Bytes::from(MARK), to: Some(Bytes::default()), pairs_max: 0 }
    }

    /// Whether this is [`Query::time`].
    pub fn is_time(&self) -> bool {
        let Query::Range { from, to: Some(to), pairs_max: 0 } = self else { return false };
        to.is_empty() && from[..] == *MARK.as_bytes()
    }
}
