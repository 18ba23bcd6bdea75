//! Sessions: deduplicates retries by a gateway (§8; diss. §6.3).
//!
//! A gateway that does not learn whether its command reached the log sends it again, possibly to
//! another leader. The command may then be in the log twice, and every server must ignore the
//! second copy. The sessions of diss. §6.3 also cache replies. These need not, because the gateway
//! takes the outcome from its own state machine when the first copy is applied.
//!
//! Remembering every request would take unbounded memory, so each command carries its gateway's
//! *low-water mark*: the lowest sequence number that the gateway is still waiting for. Requests
//! below the mark were answered or abandoned and will not be resent, so one number covers them all.
//! Above the mark, the table keeps ranges. In steady state requests are applied in order, ranges
//! merge into the mark, and a session is a few numbers. For example, with the mark at 4 and
//! requests 6 and 7 applied, the session is `4, [6..=7]`. After 4 and 5 it is `8, []`.
//!
//! A restarted server loses its pending requests and starts a new *incarnation*, which counts from
//! 1 again. Its first command replaces its session. From then on, delayed commands of the old
//! incarnation are ignored: no gateway is waiting for them, and executing them late would surprise
//! clients that have read in the meantime.
//!
//! The table depends only on the commands applied, and is part of every snapshot.

use std::collections::BTreeMap;

use crate::kv::digest::{Digest, Kind, Sum};
use crate::kv::request::RequestId;
use crate::kv::validate::{Validation, ensure};

/// The requests seen from each server's gateway, so that each executes at most once (diss. §6.3).
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub struct Sessions {
    /// One session for each server that ever had a command applied, by server number.
    servers: BTreeMap<u32, GatewaySession>,
}

/// The requests seen from one server, in its newest incarnation.
#[derive(Clone, Debug, PartialEq, Eq, Hash)]
pub(in crate::kv) struct GatewaySession {
    /// The newest incarnation from which a command was applied.
    pub(in crate::kv) incarnation: u64,
    /// Every lower sequence number was seen or abandoned, and is ignored. Never decreases.
    pub(in crate::kv) low_water_mark: u64,
    /// Sequence numbers seen above the mark, as inclusive ranges (first → last). Ranges are
    /// adjacent neither to each other nor to the mark, so equal sets have equal representations.
    pub(in crate::kv) ranges: BTreeMap<u64, u64>,
    /// Sum of the hashes of the ranges.
    sum: Sum,
}

impl Sessions {
    /// Records an entry's request and returns whether to execute it. Returns true at most once per
    /// request id, and never for an old incarnation or a request that its gateway has abandoned.
    pub fn admit(&mut self, request: RequestId, low_water_mark: u64) -> bool {
        assert!(
            low_water_mark <= request.sequence,
            "a gateway waits for the request that it sends"
        );
        let newest = GatewaySession::new(request.incarnation, low_water_mark);
        let session = self.servers.entry(request.server).or_insert_with(|| newest.clone());
        if request.incarnation < session.incarnation {
            return false;
        }
        if request.incarnation > session.incarnation {
            *session = newest;
        }
        session.raise_low_water_mark(low_water_mark);
        session.insert(request.sequence)
    }

    /// Whether an entry with this id would be ignored. After installing a snapshot, a gateway
    /// checks each pending request: true means that its outcome is permanently unknown, false that
    /// it must keep waiting.
    pub fn contains(&self, request: RequestId) -> bool {
        self.servers.get(&request.server).is_some_and(|session| {
            request.incarnation < session.incarnation
                || request.incarnation == session.incarnation && session.contains(request.sequence)
        })
    }

    /// Number of ranges above the low-water marks, the only part of the table that can grow.
    #[cfg(test)]
    fn ranges(&self) -> usize {
        self.servers.values().map(|session| session.ranges.len()).sum()
    }

    /// There are few servers, so only the hashes of the ranges are summed incrementally.
    pub(in crate::kv) fn hash(&self) -> u64 {
        self.servers
            .iter()
            .fold(Digest::of(Kind::Table), |digest, (server, session)| {
                let digest = digest.number(u64::from(*server)).number(session.incarnation);
                digest
                    .number(session.low_water_mark)
                    .number(session.ranges.len() as u64)
                    .number(session.sum.value())
            })
            .value()
    }

    /// Every session in server order, for a snapshot.
    pub(in crate::kv) fn iter(&self) -> impl Iterator<Item = (u32, &GatewaySession)> {
        self.servers.iter().map(|(server, session)| (*server, session))
    }

    /// Validates and adds the next session of a snapshot.
    pub(in crate::kv) fn load_server(
        &mut self,
        server: u32,
        incarnation: u64,
        low_water_mark: u64,
    ) -> Validation {
        let last = self.servers.last_key_value();
        ensure(last.is_none_or(|(last, _)| *last < server), "servers are not in order")?;
        self.servers.insert(server, GatewaySession::new(incarnation, low_water_mark));
        Ok(())
    }

    /// Validates and adds the next range of the last session loaded.
    pub(in crate::kv) fn load_range(&mut self, first: u64, last: u64) -> Validation {
        let session = self.servers.last_entry().ok_or("a sequence range belongs to no server")?;
        let session = session.into_mut();
        // Sequence numbers are below `u64::MAX`, so adding one cannot overflow.
        ensure(first <= last && last < u64::MAX, "a sequence range is invalid")?;
        let before =
            session.ranges.last_key_value().map_or(session.low_water_mark, |(_, last)| last + 1);
        ensure(before < first, "sequence ranges overlap or are adjacent")?;
        session.sum.add(range_hash(first, last));
        session.ranges.insert(first, last);
        Ok(())
    }

    /// Recomputes the hash sums from the ranges.
    pub(in crate::kv) fn recompute_sums(&mut self) {
        for session in self.servers.values_mut() {
            session.sum =
                session.ranges.iter().map(|(first, last)| range_hash(*first, *last)).collect();
        }
    }
}

fn range_hash(first: u64, last: u64) -> u64 {
    Digest::of(Kind::Range).number(first).number(last).value()
}

impl GatewaySession {
    fn new(incarnation: u64, low_water_mark: u64) -> GatewaySession {
        GatewaySession { incarnation, low_water_mark, ranges: BTreeMap::new(), sum: Sum::default() }
    }

    fn contains(&self, sequence: u64) -> bool {
        let range_before = self.ranges.range(..=sequence).next_back();
        sequence < self.low_water_mark || range_before.is_some_and(|(_, last)| sequence <= *last)
    }

    /// Records a sequence number. Returns false if it was already seen.
    fn insert(&mut self, sequence: u64) -> bool {
        if self.contains(sequence) {
            return false;
        }
        // The common case: requests arrive in order, and no range is needed.
        if sequence == self.low_water_mark {
            self.raise_low_water_mark(sequence + 1);
            return true;
        }
        let mut first = sequence;
        let mut last = sequence;
        // Merge with adjacent ranges.
        if let Some((before_first, before_last)) = self.ranges.range(..sequence).next_back()
            && before_last + 1 == sequence
        {
            first = *before_first;
            self.sum.subtract(range_hash(first, *before_last));
        }
        if let Some(after_last) = self.ranges.remove(&(sequence + 1)) {
            last = after_last;
            self.sum.subtract(range_hash(sequence + 1, last));
        }
        self.ranges.insert(first, last);
        self.sum.add(range_hash(first, last));
        true
    }

    /// Raises the mark to at least `low_water_mark`, and then past every range that it reaches.
    fn raise_low_water_mark(&mut self, low_water_mark: u64) {
        self.low_water_mark = self.low_water_mark.max(low_water_mark);
        while let Some(range) = self.ranges.first_entry()
            && *range.key() <= self.low_water_mark
        {
            let (first, last) = range.remove_entry();
            self.sum.subtract(range_hash(first, last));
            self.low_water_mark = self.low_water_mark.max(last + 1);
        }
        assert!(
            self.ranges.first_key_value().is_none_or(|(first, _)| *first > self.low_water_mark),
            "the representation is canonical: no range is adjacent to the low-water mark"
        );
    }
}

#[cfg(test)]
mod tests {
    use std::collections::BTreeSet;

    use proptest::prelude::*;

    use super::*;

    fn request(server: u32, incarnation: u64, sequence: u64) -> RequestId {
        RequestId { server, incarnation, sequence }
    }

    /// S71: a resent INCR must not count twice, however late the duplicate arrives.
    #[test]
    fn a_request_is_admitted_once() {
        let mut sessions = Sessions::default();
        assert!(sessions.admit(request(1, 1, 5), 3));
        assert!(!sessions.admit(request(1, 1, 5), 3));
        assert!(sessions.admit(request(2, 1, 5), 3), "each server has its own sequence");
        assert!(sessions.contains(request(1, 1, 5)));
        assert!(!sessions.contains(request(1, 1, 4)));
        assert!(sessions.contains(request(1, 1, 2)), "below the mark, so it never executes");
    }

    /// The gateway has abandoned the requests below its mark, and may have told its clients so.
    #[test]
    fn a_request_below_the_low_water_mark_is_ignored() {
        let mut sessions = Sessions::default();
        assert!(sessions.admit(request(1, 1, 9), 8));
        assert!(!sessions.admit(request(1, 1, 7), 7));
        assert!(sessions.admit(request(1, 1, 8), 5), "the mark never decreases");
        assert!(!sessions.admit(request(1, 1, 6), 5));
    }

    /// A restarted server counts from 1 again, and its earlier requests must no longer execute.
    #[test]
    fn a_new_incarnation_replaces_the_old_one() {
        let mut sessions = Sessions::default();
        assert!(sessions.admit(request(1, 1, 100), 100));
        assert!(sessions.admit(request(1, 2, 1), 1));
        assert!(!sessions.admit(request(1, 1, 101), 101));
        assert!(sessions.contains(request(1, 1, 101)));
        assert!(sessions.admit(request(1, 2, 2), 1));
    }

    /// The table is always in memory and in every snapshot, so it must not grow with each request.
    #[test]
    fn in_order_requests_need_no_ranges() {
        let mut sessions = Sessions::default();
        for sequence in 1..1000 {
            assert!(sessions.admit(request(1, 1, sequence), 1));
            assert_eq!(sessions.ranges(), 0);
        }
        assert!(sessions.admit(request(1, 1, 1001), 1));
        assert_eq!(sessions.ranges(), 1);
        assert!(sessions.admit(request(1, 1, 1000), 1));
        assert_eq!(sessions.ranges(), 0);
    }

    proptest! {
        #[test]
        fn ranges_behave_like_a_set(
            requests in proptest::collection::vec((1..3_u64, 1..40_u64, 0..40_u64), 0..120)
        ) {
            let mut sessions = Sessions::default();
            let (mut incarnation, mut low_water_mark, mut seen) = (0, 0, BTreeSet::new());
            for (its_incarnation, sequence, its_mark) in requests {
                let its_mark = its_mark.min(sequence);
                let admitted = sessions.admit(request(1, its_incarnation, sequence), its_mark);
                if its_incarnation > incarnation {
                    (incarnation, low_water_mark, seen) = (its_incarnation, 0, BTreeSet::new());
                }
                let expected = if its_incarnation < incarnation {
                    false
                } else {
                    low_water_mark = low_water_mark.max(its_mark);
                    sequence >= low_water_mark && seen.insert(sequence)
                };
                prop_assert_eq!(admitted, expected);
                let mut recomputed = sessions.clone();
                recomputed.recompute_sums();
                prop_assert_eq!(&sessions, &recomputed);
                for sequence in 0..42 {
                    let expected = sequence < low_water_mark || seen.contains(&sequence);
                    prop_assert_eq!(sessions.contains(request(1, incarnation, sequence)), expected);
                }
            }
        }
    }
}
