//! What the binary of the last release, 0.2.0, can decode.
//!
//! An old server in the simulator is today's code, which decodes everything. These tables say what
//! the real binary would reject. They are taken from its sources. They do not use `since` or
//! `version_needed`, so that they catch a mistake in those.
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

/// The highest cluster version that it supports.
pub(super) const VERSION: ClusterVersion = ClusterVersion::OLDEST_SERVED;

// How many variants of each enum it knows.
const RAFT_MESSAGES: u8 = 11;
const GATEWAY_MESSAGES: u8 = 10;
const PAYLOADS: u8 = 3;
const CONTROLS: u8 = 10;
const ROSTER_CHANGES: u8 = 7;
const USER_CHANGES: u8 = 6;
const PROPOSALS: u8 = 3;
const COMMANDS: u8 = 15;
const QUERIES: u8 = 17;
const SCRIPT_ACTIONS: u8 = 5;
const SNAPSHOT_RECORDS: u8 = 38;
const CACHED_REPLIES: u8 = 13;
const STREAM_PARTS: u8 = 6;

/// The bytes that may follow the header of a command.
const TAGS: [u8; 9] = [0, 1, 2, 0x7a, 0x7b, 0x7c, 0x7d, REVISION_TAG, 0x7f];
const REVISION_TAG: u8 = 0x7e;

const CALLS: &str = "\
    BITCOUNT BITFIELD BITFIELD_RO BITOP BITPOS BLMOVE BLMPOP BLPOP BRPOP BRPOPLPUSH BZMPOP \
    BZPOPMAX BZPOPMIN CONFIG COPY DELEX DELIFEQ DUMP FLUSHALL FLUSHDB GEOADD GEODIST GEOHASH \
    GEOPOS GEORADIUS GEORADIUSBYMEMBER GEORADIUSBYMEMBER_RO GEORADIUS_RO GEOSEARCH \
    GEOSEARCHSTORE GETBIT HDEL HEXISTS HEXPIRE HEXPIREAT HEXPIRETIME HGET HGETALL HGETDEL HGETEX \
    HINCRBY HINCRBYFLOAT HKEYS HLEN HMGET HMSET HPERSIST HPEXPIRE HPEXPIREAT HPEXPIRETIME HPTTL \
    HRANDFIELD HSCAN HSET HSETEX HSETNX HSTRLEN HTTL HVALS INCRBYFLOAT LCS LEASE LINDEX LINSERT \
    LLEN LMOVE LMPOP LOCK LOCKLEAVE LOCKQUEUE LPOP LPOS LPUSH LPUSHX LRANGE LREM LSET LTRIM \
    MEMORY MOVE MSETEX OBJECT PFADD PFCOUNT PFMERGE PUBLISH PUBSUB RANDOMKEY RESTORE RPOP \
    RPOPLPUSH RPUSH RPUSHX SADD SCAN SCARD SDIFF SDIFFSTORE SET SETBIT SETLEASED SETTLEPOPS \
    SINTER SINTERCARD SINTERSTORE SISMEMBER SMEMBERS SMISMEMBER SMOVE SORT SORT_RO SPOP SPUBLISH \
    SRANDMEMBER SREM SSCAN SUBSCRIPTIONS SUNION SUNIONSTORE SWAPDB UNLOCK XACK XADD XAUTOCLAIM \
    XCLAIM XDEL XGROUP XINFO XLASTIDS XLEN XPENDING XRANGE XREAD XREADGROUP XREVRANGE XSETID \
    XTRIM ZADD ZCARD ZCOUNT ZDIFF ZDIFFSTORE ZINCRBY ZINTER ZINTERCARD ZINTERSTORE ZLEXCOUNT \
    ZMPOP ZMSCORE ZPOPMAX ZPOPMIN ZRANDMEMBER ZRANGE ZRANGEBYLEX ZRANGEBYSCORE ZRANGESTORE ZRANK \
    ZREM ZREMRANGEBYLEX ZREMRANGEBYRANK ZREMRANGEBYSCORE ZREVRANGE ZREVRANGEBYLEX \
    ZREVRANGEBYSCORE ZREVRANK ZSCAN ZSCORE ZUNION ZUNIONSTORE";

/// The positions of the snapshot records that begin with a version or with another enum.
const ENCODING_RECORD: u8 = 0;
const REPLY_RECORD: u8 = 7;
const STREAM_RECORD: u8 = 24;

/// Does not examine the entries and commands in the messages.
pub(super) fn knows_messages(batch: &MessageBatch) -> bool {
    batch.raft.iter().all(|it| knows(RAFT_MESSAGES, it))
        && batch.gateway.iter().all(|it| knows(GATEWAY_MESSAGES, it))
}

pub(super) fn knows_entry(entry: &Entry) -> bool {
    match &entry.payload {
        Payload::Command(command) => knows_command(&command.0),
        other => knows(PAYLOADS, other),
    }
}

pub(super) fn knows_command(command: &ByteView) -> bool {
    encoding::decode(command).is_ok_and(|body| {
        knows_tags(&command[HEADER_BYTES..])
            && match body {
                EntryBody::Control(control) => knows_control(&control),
                EntryBody::UserChange(_, change) => knows(USER_CHANGES, &change),
                EntryBody::Proposal(_, proposal) => knows_proposal(&proposal),
                EntryBody::Annotated(_, it) => knows_proposal(&it.proposal),
            }
    })
}

fn knows_tags(body: &[u8]) -> bool {
    let [REVISION_TAG, revision @ ..] = body else { return TAGS.contains(&body[0]) };
    postcard::take_from_bytes::<u64>(revision).is_ok_and(|(_, rest)| knows_tags(rest))
}

fn knows_control(control: &Control) -> bool {
    match control {
        Control::RaiseVersion(version) => *version <= VERSION,
        Control::Roster(changes) => changes.iter().all(|it| knows(ROSTER_CHANGES, it)),
        other => knows(CONTROLS, other),
    }
}

fn knows_proposal(proposal: &Proposal) -> bool {
    knows(PROPOSALS, proposal) && proposal.statements().iter().all(|it| knows_action(&it.action))
}

fn knows_action(action: &Action) -> bool {
    match action {
        Action::Command(command) => knows(COMMANDS, command),
        // An action may write its query in the form of cluster version 1.
        Action::Query(_) => to_bytes(action)[1] < QUERIES,
        Action::Script(script) => knows(SCRIPT_ACTIONS, script),
        Action::Call(call) => CALLS.split(' ').any(|name| name == call.name()),
    }
}

/// Equal states have equal snapshots, so this also judges the file that `state` came from.
pub(super) fn knows_snapshot(state: &StateMachine) -> bool {
    let knows_record = |record: &[u8]| match record[0] {
        ENCODING_RECORD => u32::from(record[1]) <= VERSION.0,
        REPLY_RECORD => record[1] < CACHED_REPLIES,
        STREAM_RECORD => record[1] < STREAM_PARTS,
        variant => variant < SNAPSHOT_RECORDS,
    };
    let mut check =
        |item: &[u8]| snapshot::split_records(item).all(knows_record).then_some(()).ok_or(());
    snapshot::write(state, &mut check).is_ok()
}

fn knows(variants: u8, value: &impl Serialize) -> bool {
    to_bytes(value)[0] < variants
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::kv::request::{Annotations, Command, RequestId, Statement};
    use crate::raft::types::{self, EntryId, Index, Term, Timestamp};
    use crate::storage::state_file;

    #[test]
    fn the_release_knows_only_its_own_writes() {
        let knows = |revision, annotations| {
            let proposal = Proposal::Single(Statement::in_first(Action::Command(Command::Flush)));
            let mut command = encoding::encode_annotated(&proposal, revision, &annotations);
            encoding::tag(&mut command, RequestId { server: 1, incarnation: 1, sequence: 1 }, 1);
            knows_command(&command)
        };
        for revision in [0, 300] {
            let confirming = || Annotations { confirmed: vec![1], ..Annotations::default() };
            assert!(knows(revision, Annotations::default()));
            assert!(knows(revision, Annotations { hold: Some(2), ..confirming() }));
            assert!(!knows(revision, confirming()));
        }
    }

    #[test]
    fn the_release_knows_only_the_entries_and_snapshots_of_its_own_version() {
        for (version, is_known) in [(VERSION, true), (ClusterVersion::LATEST, false)] {
            let command = encoding::encode_control(&Control::RaiseVersion(version));
            let raise = Entry {
                id: EntryId::new(Term(1), Index(1)),
                timestamp: Timestamp(1),
                payload: Payload::Command(types::Command(command)),
            };
            let mut state = StateMachine::default();
            state_file::replay(&mut state, &raise);
            assert_eq!([knows_entry(&raise), knows_snapshot(&state)], [is_known; 2]);
        }
    }
}
