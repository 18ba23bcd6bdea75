//! What each released binary can decode.
//!
//! An old server in the simulator is today's code, which decodes everything. These tables say what
//! the real binary would reject. They are taken from the sources of the releases and never change.
//! They do not use `since` or `version_needed`, so that they catch a mistake in those.
//!
//! Postcard writes a variant as its position, and variants are added only at the end. So a release
//! knows a prefix of the variants of each enum. The fields of each variant are fixed by
//! `tests/data/golden`.

use byteview::ByteView;
use serde::Serialize;

use crate::kv::cluster::{ClusterVersion, Control};
use crate::kv::request::encoding::{self, EntryBody, HEADER_BYTES};
use crate::kv::request::{Action, Proposal};
use crate::kv::{StateMachine, snapshot};
use crate::raft::types::{Entry, Payload};
use crate::server::gateway::message::MessageBatch;
use crate::transport::frame::to_bytes;

/// The versions that commits cca7477, 634a16ca, 89a98741, 1a60eddc and 516d5e11 support. Each
/// table has a column for each of them.
const RELEASED: [u32; 5] = [1, 6, 7, 8, 9];

/// How many variants of an enum each release knows.
type Variants = [u8; 5];

const RAFT_MESSAGES: Variants = [11, 11, 11, 11, 11];
const GATEWAY_MESSAGES: Variants = [7, 7, 9, 10, 10];
const PAYLOADS: Variants = [3, 3, 3, 3, 3];
const CONTROLS: Variants = [0, 6, 8, 10, 10];
const ROSTER_CHANGES: Variants = [0, 5, 7, 7, 7];
const USER_CHANGES: Variants = [0, 4, 4, 4, 6];
const PROPOSALS: Variants = [3, 3, 3, 3, 3];
const COMMANDS: Variants = [15, 15, 15, 15, 15];
const QUERIES: Variants = [17, 17, 17, 17, 17];
const SCRIPT_ACTIONS: Variants = [0, 4, 4, 4, 5];
const SNAPSHOT_RECORDS: Variants = [9, 27, 33, 35, 38];
const CACHED_REPLIES: Variants = [10, 13, 13, 13, 13];
const STREAM_PARTS: Variants = [0, 5, 6, 6, 6];

const HAS_REMOVAL_NOTICES: [bool; 5] = [false, true, true, true, true];

/// The bytes that each release has added to those that may follow the header of a command.
const ADDED_TAGS: [&[u8]; 5] =
    [&[0, 1, 2], &[0x7c, 0x7d, REVISION_TAG, 0x7f], &[0x7a, 0x7b], &[], &[]];
const REVISION_TAG: u8 = 0x7e;

/// The names of the calls that each release has added.
const ADDED_CALLS: [&str; 5] = [
    "",
    FIRST_CALLS,
    "DUMP PFADD PFCOUNT PFMERGE RESTORE SETTLEPOPS",
    "LEASE LOCK LOCKLEAVE LOCKQUEUE SETLEASED UNLOCK",
    "DELIFEQ GEOADD GEODIST GEOHASH GEOPOS GEORADIUS GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO \
     GEORADIUS_RO GEOSEARCH GEOSEARCHSTORE HEXPIRE HEXPIREAT HEXPIRETIME HGETDEL HGETEX HPERSIST \
     HPEXPIRE HPEXPIREAT HPEXPIRETIME HPTTL HSETEX HTTL MSETEX",
];
const FIRST_CALLS: &str = "\
    BITCOUNT BITFIELD BITFIELD_RO BITOP BITPOS BLMOVE BLMPOP BLPOP BRPOP BRPOPLPUSH BZMPOP \
    BZPOPMAX BZPOPMIN CONFIG COPY DELEX FLUSHALL FLUSHDB GETBIT HDEL HEXISTS HGET HGETALL \
    HINCRBY HINCRBYFLOAT HKEYS HLEN HMGET HMSET HRANDFIELD HSCAN HSET HSETNX HSTRLEN HVALS \
    INCRBYFLOAT LCS LINDEX LINSERT LLEN LMOVE LMPOP LPOP LPOS LPUSH LPUSHX LRANGE LREM LSET \
    LTRIM MEMORY MOVE OBJECT PUBLISH PUBSUB RANDOMKEY RPOP RPOPLPUSH RPUSH RPUSHX SADD SCAN \
    SCARD SDIFF SDIFFSTORE SET SETBIT SINTER SINTERCARD SINTERSTORE SISMEMBER SMEMBERS \
    SMISMEMBER SMOVE SORT SORT_RO SPOP SPUBLISH SRANDMEMBER SREM SSCAN SUBSCRIPTIONS SUNION \
    SUNIONSTORE SWAPDB XACK XADD XAUTOCLAIM XCLAIM XDEL XGROUP XINFO XLASTIDS XLEN XPENDING \
    XRANGE XREAD XREADGROUP XREVRANGE XSETID XTRIM ZADD ZCARD ZCOUNT ZDIFF ZDIFFSTORE ZINCRBY \
    ZINTER ZINTERCARD ZINTERSTORE ZLEXCOUNT ZMPOP ZMSCORE ZPOPMAX ZPOPMIN ZRANDMEMBER ZRANGE \
    ZRANGEBYLEX ZRANGEBYSCORE ZRANGESTORE ZRANK ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK \
    ZREMRANGEBYSCORE ZREVRANGE ZREVRANGEBYLEX ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE ZUNION \
    ZUNIONSTORE";

/// The positions of the snapshot records that begin with a version or with another enum.
const ENCODING_RECORD: u8 = 0;
const REPLY_RECORD: u8 = 7;
const STREAM_RECORD: u8 = 24;

/// A released binary, as its column in the tables.
#[derive(Clone, Copy, Debug)]
pub(super) struct Release(usize);

impl Release {
    pub(super) const ALL: [Release; 5] =
        [Release(0), Release(1), Release(2), Release(3), Release(4)];

    /// The release that supports this version and no higher one. `None` for the new binary.
    pub(super) fn of(version: ClusterVersion) -> Option<Release> {
        Release::ALL.into_iter().find(|it| it.version() == version)
    }

    pub(super) fn version(self) -> ClusterVersion {
        ClusterVersion(RELEASED[self.0])
    }

    pub(super) fn has_removal_notices(self) -> bool {
        HAS_REMOVAL_NOTICES[self.0]
    }

    /// Does not examine the entries and commands in the messages.
    pub(super) fn knows_messages(self, batch: &MessageBatch) -> bool {
        batch.raft.iter().all(|it| self.knows(RAFT_MESSAGES, it))
            && batch.gateway.iter().all(|it| self.knows(GATEWAY_MESSAGES, it))
    }

    pub(super) fn knows_entry(self, entry: &Entry) -> bool {
        match &entry.payload {
            Payload::Command(command) => self.knows_command(&command.0),
            other => self.knows(PAYLOADS, other),
        }
    }

    pub(super) fn knows_command(self, command: &ByteView) -> bool {
        encoding::decode(command).is_ok_and(|body| {
            self.knows_tags(&command[HEADER_BYTES..])
                && match body {
                    EntryBody::Control(control) => self.knows_control(&control),
                    EntryBody::UserChange(_, change) => self.knows(USER_CHANGES, &change),
                    EntryBody::Proposal(_, proposal) => self.knows_proposal(&proposal),
                    EntryBody::Annotated(_, it) => self.knows_proposal(&it.proposal),
                }
        })
    }

    fn knows_tags(self, body: &[u8]) -> bool {
        let is_known = ADDED_TAGS[..=self.0].iter().any(|tags| tags.contains(&body[0]));
        let [REVISION_TAG, revision @ ..] = body else { return is_known };
        let after = postcard::take_from_bytes::<u64>(revision);
        is_known && after.is_ok_and(|(_, rest)| self.knows_tags(rest))
    }

    fn knows_control(self, control: &Control) -> bool {
        match control {
            Control::RaiseVersion(version) => *version <= self.version(),
            Control::Roster(changes) => changes.iter().all(|it| self.knows(ROSTER_CHANGES, it)),
            other => self.knows(CONTROLS, other),
        }
    }

    fn knows_proposal(self, proposal: &Proposal) -> bool {
        self.knows(PROPOSALS, proposal)
            && proposal.statements().iter().all(|it| self.knows_action(&it.action))
    }

    fn knows_action(self, action: &Action) -> bool {
        match action {
            Action::Command(command) => self.knows(COMMANDS, command),
            // An action may write its query in the form of cluster version 1.
            Action::Query(_) => to_bytes(action)[1] < QUERIES[self.0],
            Action::Script(script) => self.knows(SCRIPT_ACTIONS, script),
            Action::Call(call) => {
                let mut names = ADDED_CALLS[..=self.0].iter().flat_map(|it| it.split(' '));
                names.any(|name| name == call.name())
            }
        }
    }

    /// Equal states have equal snapshots, so this also judges the file that `state` came from.
    pub(super) fn knows_snapshot(self, state: &StateMachine) -> bool {
        let knows_record = |record: &[u8]| match record[0] {
            ENCODING_RECORD => u32::from(record[1]) <= self.version().0,
            REPLY_RECORD => record[1] < CACHED_REPLIES[self.0],
            STREAM_RECORD => record[1] < STREAM_PARTS[self.0],
            variant => variant < SNAPSHOT_RECORDS[self.0],
        };
        let mut check =
            |item: &[u8]| snapshot::split_records(item).all(knows_record).then_some(()).ok_or(());
        snapshot::write(state, &mut check).is_ok()
    }

    fn knows(self, variants: Variants, value: &impl Serialize) -> bool {
        to_bytes(value)[0] < variants[self.0]
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::budget::{EntryBudget, MemberBudget, StateLimits};
    use crate::kv::request::{Annotations, Call, Command, RequestId, Statement, StoreLimit};
    use crate::kv::roster::RosterChange;
    use crate::raft::types::{self, EntryId, Index, Term, Timestamp};
    use crate::server::gateway::message::PeerMessage;
    use crate::storage::state_file;

    /// The first release that knows something. All later ones must know it too.
    fn first_to(knows: impl Fn(Release) -> bool) -> Option<u32> {
        let answers = Release::ALL.map(&knows);
        assert!(answers.is_sorted(), "{answers:?}");
        Release::ALL.into_iter().find(|it| knows(*it)).map(|it| it.version().0)
    }

    fn entry(command: ByteView) -> Entry {
        let payload = Payload::Command(types::Command(command));
        Entry { id: EntryId::new(Term(1), Index(1)), timestamp: Timestamp(1), payload }
    }

    #[test]
    fn a_release_knows_only_its_own_messages() {
        let since = |message| {
            let batch = MessageBatch { raft: Vec::new(), gateway: vec![message] };
            first_to(|it| it.knows_messages(&batch))
        };
        let budget = MemberBudget::new(1, EntryBudget::default());
        let limits = Some(StateLimits { store_bytes: 1, once_bytes: 1, tombstone_bytes: 1 });
        assert_eq!(since(PeerMessage::LogTime { term: Term(1), time: Timestamp(1) }), Some(1));
        assert_eq!(since(PeerMessage::Budget(budget)), Some(7));
        assert_eq!(since(PeerMessage::Budget(MemberBudget { limits, ..budget })), Some(8));
    }

    #[test]
    fn a_release_knows_only_its_own_writes() {
        let since = |action, revision, limit| {
            let proposal = Proposal::Single(Statement::in_first(action));
            let annotations = Annotations { limit, ..Annotations::default() };
            let mut command = encoding::encode_annotated(&proposal, revision, &annotations);
            encoding::tag(&mut command, RequestId { server: 1, incarnation: 1, sequence: 1 }, 1);
            first_to(|it| it.knows_command(&command))
        };
        let call = |name: &str| {
            Action::Call(Call::new(name.as_bytes(), vec!["key".into()], 9).expect("a call"))
        };
        let limit = Some(StoreLimit { bytes_max: 1, reserve_bytes: 1 });
        assert_eq!(since(Action::Command(Command::Flush), 0, None), Some(1));
        assert_eq!(since(Action::Command(Command::Flush), 300, None), Some(6));
        assert_eq!(since(call("LPOP"), 0, None), Some(6));
        assert_eq!(since(call("LPOP"), 300, limit), Some(7));
        assert_eq!(since(call("PFADD"), 0, None), Some(7));
    }

    #[test]
    fn a_release_knows_only_its_own_control_entries() {
        let since = |control| {
            let entry = entry(encoding::encode_control(&control));
            first_to(|it| it.knows_entry(&entry))
        };
        assert_eq!(since(Control::EndLease), Some(6));
        assert_eq!(since(Control::Roster(vec![RosterChange::Remove(1)])), Some(6));
        assert_eq!(since(Control::Roster(vec![RosterChange::Vacate(1)])), Some(7));
        assert_eq!(since(Control::SetIndexOffset(1)), Some(7));
        assert_eq!(since(Control::RaiseVersion(ClusterVersion::LATEST)), None);
    }

    #[test]
    fn a_release_knows_only_its_own_snapshots() {
        assert_eq!(first_to(|it| it.knows_snapshot(&StateMachine::default())), Some(1));
        for (version, since) in [(6, Some(6)), (7, Some(7)), (8, Some(8)), (9, Some(9)), (10, None)]
        {
            let raise = encoding::encode_control(&Control::RaiseVersion(ClusterVersion(version)));
            let mut state = StateMachine::default();
            state_file::replay(&mut state, &entry(raise));
            assert_eq!(first_to(|it| it.knows_snapshot(&state)), since);
        }
    }
}
