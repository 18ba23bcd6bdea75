//! The forms that cluster version 1 has fixed, and that every server must still be able to decode.
//!
//! Up to 0.2.0, a transaction or ONCE that version 1 can execute had a layout without databases:
//!
//! ```text
//! 0x01 watches actions
//! 0x02 client sequence Command
//! ```
//!
//! That version has no TIME and no paged RANGE, so in a transaction both are written as ranges.

use super::{Decoder, ONCE, TRANSACTION};
use crate::config::limits::{RANGE_PAIRS_MAX, UNPAGED_RANGE_PAIRS_MAX};
use crate::kv::database::Database;
use crate::kv::request::{Action, Proposal, Query, RangeLimit, Statement, Watch};

/// Whether version 1 has a layout for the proposal.
pub(crate) fn can_express(proposal: &Proposal) -> bool {
    match proposal {
        Proposal::Single(it) | Proposal::Once { statement: it, .. } => {
            it.database == Database::FIRST && matches!(it.action, Action::Command(_))
        }
        Proposal::Transaction { watches, statements } => {
            watches.iter().all(|(database, _)| *database == Database::FIRST)
                && statements.iter().all(is_step)
        }
    }
}

fn is_step(statement: &Statement) -> bool {
    statement.database == Database::FIRST
        && matches!(statement.action, Action::Command(_) | Action::Query(_))
}

pub(super) fn decode(body: &[u8]) -> Option<Proposal> {
    Decoder::decode_all(body, |decoder| match decoder.take()? {
        TRANSACTION => {
            let watches = decoder.take::<Vec<Watch>>()?.into_iter();
            let watches = watches.map(|watch| (Database::FIRST, watch)).collect();
            let statements =
                decoder.steps(|it| it.take().map(Statement::in_first).filter(is_step))?;
            Some(Proposal::Transaction { watches, statements })
        }
        ONCE => {
            let (client, sequence, command) = decoder.take()?;
            let statement = Statement::in_first(Action::Command(command));
            Some(Proposal::Once { client, sequence, statement })
        }
        _ => None,
    })
}

/// TIME is a range that is empty in two ways, which no client can send.
pub(crate) mod query {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{Query, RangeLimit};

    pub(crate) fn time() -> Query {
        Query::Range { from: "TIME".into(), to: Some("".into()), limit: RangeLimit::First(0) }
    }

    /// Recognizes the range that stands for TIME.
    pub(crate) fn recognize(query: Query) -> Query {
        if matches!(query, Query::Range { .. }) && query == time() { Query::Time } else { query }
    }

    pub(in crate::kv) fn serialize<S: Serializer>(it: &Query, out: S) -> Result<S::Ok, S::Error> {
        if matches!(it, Query::Time) { time().serialize(out) } else { it.serialize(out) }
    }

    pub(in crate::kv) fn deserialize<'de, D: Deserializer<'de>>(it: D) -> Result<Query, D::Error> {
        Query::deserialize(it).map(recognize)
    }
}

/// A limit is one number. That of a page is 2^30 plus its size.
pub(crate) mod range_limit {
    use serde::{Deserialize, Deserializer, Serialize, Serializer};

    use super::{RANGE_PAIRS_MAX, RangeLimit, UNPAGED_RANGE_PAIRS_MAX};

    const PAGE_BASE: usize = 1 << 30;

    pub(crate) fn from_number(number: usize) -> RangeLimit {
        match number.checked_sub(PAGE_BASE) {
            Some(pairs @ 1..=RANGE_PAIRS_MAX) => RangeLimit::Page(pairs),
            _ if number <= UNPAGED_RANGE_PAIRS_MAX => RangeLimit::First(number),
            _ => RangeLimit::All,
        }
    }

    pub(crate) fn to_number(limit: RangeLimit) -> usize {
        match limit {
            RangeLimit::First(pairs) if pairs <= UNPAGED_RANGE_PAIRS_MAX => pairs,
            RangeLimit::First(_) | RangeLimit::All => usize::MAX,
            RangeLimit::Page(pairs) => PAGE_BASE + pairs.clamp(1, RANGE_PAIRS_MAX),
        }
    }

    pub(in crate::kv) fn serialize<S: Serializer>(
        limit: &RangeLimit,
        out: S,
    ) -> Result<S::Ok, S::Error> {
        to_number(*limit).serialize(out)
    }

    pub(in crate::kv) fn deserialize<'de, D: Deserializer<'de>>(
        input: D,
    ) -> Result<RangeLimit, D::Error> {
        usize::deserialize(input).map(from_number)
    }
}
