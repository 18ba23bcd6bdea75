//! The commands of streams: append-only logs of entries, and the consumer groups that read them.
//!
//! | file | content |
//! |---|---|
//! | `entries` | adding, listing and removing entries |
//! | `deletion` | XDELEX and XACKDEL |
//! | `read` | XREAD and XREADGROUP, and what a server needs to make their clients wait |
//! | `groups` | XGROUP |
//! | `pending` | the entries that were delivered and not acknowledged |
//! | `info` | XINFO |
//! | `lag` | how many entries a group has read, and has yet to read |
//! | `words` | ids, names and subcommands in arguments and replies |

mod deletion;
mod entries;
mod groups;
mod info;
mod lag;
mod pending;
mod read;
pub(super) mod words;

pub(super) use entries::kept_by_trim;
pub(super) use lag::undelivered;
pub(in crate::kv) use read::StreamRead;

use super::support::{CommandRow, commands, length};
use crate::kv::collections::Stream;

pub(super) const COMMANDS: &[CommandRow] = commands! {
    since V6 in Stream;
    // Trimming is not charged: it removes only blocks that earlier calls have paid for.
    "XADD" "key [NOMKSTREAM] [MAXLEN|MINID] [=|~] [threshold] [LIMIT n] id field value \
        [field value ...]", at_least(4), Grow(entries::add),
        [Write Stream Fast] [At(0): Write] Arguments + CreatesStream + AddsEntry + WritesAtEnd
        + TrimsStream,
        "appends an entry and returns its id; the id * is chosen from the time";
    "XLEN" "key", exactly(1), Read(length::<Stream>),
        [Read Stream Fast] [At(0): ReadOrWrite] Arguments,
        "returns the number of entries";
    "XRANGE" "key first last [COUNT n]", at_least(3),
        Read(|reader, arguments| entries::range(reader, arguments, false)),
        [Read Stream Slow] [At(0): Read],
        "returns the entries between two ids; - and + are the ends, ( excludes an id";
    "XREVRANGE" "key last first [COUNT n]", at_least(3),
        Read(|reader, arguments| entries::range(reader, arguments, true)),
        [Read Stream Slow] [At(0): Read],
        "like XRANGE, but newest first";
    "XDEL" "key id [id ...]", at_least(2), Shrink(entries::delete),
        [Write Stream Fast] [At(0): Write] Arguments + DeletesEntries + RemovesNamed,
        "deletes the entries and returns how many existed";
    "XTRIM" "key MAXLEN|MINID [=|~] threshold [LIMIT n]", at_least(3), Shrink(entries::trim),
        [Write Stream Slow] [At(0): Write] Linear + WritesAtEnd + TrimsStream,
        "deletes the oldest entries and returns how many; with ~ only whole blocks";
    "XSETID" "key id [ENTRIESADDED n] [MAXDELETEDID id]", at_least(2), Grow(entries::set_id),
        [Write Stream Fast] [At(0): Write] Arguments,
        "sets the id that the next entry must exceed";
    "XREAD" "[COUNT n] [BLOCK milliseconds] STREAMS key [key ...] id [id ...]", at_least(3),
        Read(read::read),
        [Read Stream Slow Blocking] [Found(|words| read::keys(words, false)): Read]
        + HasKeysInOptions,
        "returns the entries after each id, or _ if there are none; $ is the last id",
        help: &["The id + returns the last entry."];
    "XREADGROUP" "GROUP group consumer [COUNT n] [BLOCK milliseconds] [NOACK] STREAMS key \
        [key ...] id [id ...]", at_least(6), Shrink(read::read_group),
        [Write Stream Slow Blocking] [Found(|words| read::keys(words, true)): ReadAndWrite]
        + MovesData + HasKeysInOptions + WritesAtEnd,
        "delivers new entries for the id >, otherwise the consumer's pending entries";
    "XGROUP" "CREATE|SETID|DESTROY|CREATECONSUMER|DELCONSUMER|HELP [key group] [argument ...]",
        at_least(1), Grow(groups::manage),
        [Write Stream Slow] [At(1): Write] Linear + CreatesStream,
        "manages consumer groups and their consumers",
        "CREATE" at_least(3) [Write Stream Slow] [At(1): Write] + MayGrow,
        "SETID" at_least(3) [Write Stream Slow] [At(1): Write],
        "DESTROY" exactly(2) [Write Stream Slow] [At(1): Write],
        "CREATECONSUMER" exactly(3) [Write Stream Slow] [At(1): Write] + MayGrow,
        "DELCONSUMER" exactly(3) [Write Stream Slow] [At(1): Write],
        "HELP" exactly(0) [Stream Slow];
    "XACK" "key group id [id ...]", at_least(3), Shrink(pending::acknowledge),
        [Write Stream Fast] [At(0): Write] Arguments,
        "acknowledges the entries and returns how many were pending";
    "XPENDING" "key group [IDLE milliseconds] [first last count] [consumer]", at_least(2),
        Read(pending::list),
        [Read Stream Slow] [At(0): Read],
        "summarizes or lists the entries that are delivered and not acknowledged";
    "XCLAIM" "key group consumer min-idle-time id [id ...] [IDLE milliseconds] \
        [TIME milliseconds] [RETRYCOUNT n] [FORCE] [JUSTID] [LASTID id]", at_least(5),
        Shrink(pending::claim),
        [Write Stream Fast] [At(0): ReadAndWrite] + MovesData,
        "gives the consumer those of the pending entries that are idle long enough";
    "XAUTOCLAIM" "key group consumer min-idle-time first [COUNT n] [JUSTID]", at_least(5),
        Shrink(pending::claim_from),
        [Write Stream Fast] [At(0): ReadAndWrite] + MovesData,
        "like XCLAIM from an id on; returns the next id, the entries and deleted ids";
    "XINFO" "STREAM|GROUPS|CONSUMERS|HELP [key] [argument ...]", at_least(1), Read(info::describe),
        [Read Stream Slow] [At(1): Read],
        "describes a stream, its groups, or the consumers of a group",
        "STREAM" at_least(1) [Read Stream Slow] [At(1): Read],
        "GROUPS" exactly(1) [Read Stream Slow] [At(1): Read],
        "CONSUMERS" exactly(2) [Read Stream Slow] [At(1): Read],
        "HELP" exactly(0) [Stream Slow];

    since V10 in Stream;
    "XDELEX" "key [KEEPREF|DELREF|ACKED] IDS numids id [id ...]", at_least(4),
        Shrink(deletion::delete),
        [Write Stream Fast] [At(0): Write] + DeletesEntries + RemovesNamed,
        "deletes the entries; for each, 1 if deleted, 2 if still needed, -1 if absent",
        help: &[
            "KEEPREF, the default, leaves a deleted entry pending. DELREF acknowledges it in all",
            "groups. ACKED deletes only an entry that every group has read and acknowledged.",
        ];
    "XACKDEL" "key group [KEEPREF|DELREF|ACKED] IDS numids id [id ...]", at_least(5),
        Shrink(deletion::acknowledge_and_delete),
        [Write Stream Fast] [At(0): Write] + DeletesEntries + RemovesNamed,
        "acknowledges the group's pending entries, and deletes them like XDELEX";

    // A server sends these on behalf of a client that waits in XREAD or XREADGROUP.
    since V6 in Log;
    "XLASTIDS" "key [key ...]", at_least(1), Read(read::last_ids),
        [Read Stream Fast] [From(0): Read] Arguments,
        "returns what $ stands for in each key";
};
