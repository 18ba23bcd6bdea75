//! A blocking command, as seen by the server at which its client waits.

use std::ops::Range;

use super::{Demand, Pop};
use crate::kv::access::AclCategory;
use crate::kv::bytes::Bytes;
use crate::kv::commands::leases::LockRequest;
use crate::kv::commands::stream::StreamRead;
use crate::kv::commands::support::{Arguments, Flag, Positions};
use crate::kv::reply::Reply;
use crate::kv::request::{Action, Call};

/// What a waiting client is charged for each of its keys, apart from the name.
const WAITED_KEY_BYTES: usize = 512;

/// A valid call that returns null while its keys have nothing for it.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct BlockingCall {
    call: Call,
    /// The positions of the keys that it waits for.
    keys: Range<usize>,
    /// What it waits for at each of them.
    demands: Vec<Demand>,
    count: usize,
    timeout_ms: u64,
    announces_consumer: bool,
}

impl Call {
    /// An estimate of the memory that a server needs while a client waits in this call.
    pub(crate) fn waiting_bytes(&self) -> usize {
        self.keys().map(|(key, _)| WAITED_KEY_BYTES + key.len()).sum()
    }
}

impl BlockingCall {
    /// `None` if the action never waits. That includes one with a syntax error, which its execution
    /// reports.
    pub(crate) fn of(action: &Action) -> Option<BlockingCall> {
        let Action::Call(call) = action else { return None };
        if !call.may_block() {
            return None;
        }
        let (keys, demands, count, timeout_ms) = match StreamRead::of(call) {
            Some(read) => {
                let timeout_ms = read.block_ms?;
                let demands = read.demands(&call.arguments)?;
                let count = if read.is_group { read.count_max() } else { 0 };
                (read.keys, demands, count, timeout_ms)
            }
            None if call.spec().is_in(AclCategory::Stream) => return None,
            // A lock has a queue of its own, so its client is in no line at the server.
            None if call.spec().has(Flag::TakesLock) => {
                (0..0, Vec::new(), 0, LockRequest::of(call)?.wait_ms?)
            }
            None => {
                let pop = Pop::parse(Arguments::new(call.spec(), call.arguments())).ok()?;
                (pop.keys.clone(), vec![pop.demand; pop.keys.len()], pop.count, pop.timeout_ms)
            }
        };
        Some(BlockingCall {
            call: call.clone(),
            keys,
            demands,
            count,
            timeout_ms,
            announces_consumer: false,
        })
    }

    /// Makes an XREADGROUP run once even if it has nothing to read. That creates its consumer or
    /// resets the idle time, by which applications distinguish a waiting worker from a dead one.
    pub(crate) fn announcing_consumer(self) -> BlockingCall {
        let announces_consumer = matches!(self.demands[..], [Demand::Group(_), ..]);
        BlockingCall { announces_consumer, ..self }
    }

    /// Whether it must run before its client is blocked.
    pub(crate) fn announces_consumer(&self) -> bool {
        self.announces_consumer
    }

    pub(crate) fn call(&self) -> &Call {
        &self.call
    }

    /// The keys that it waits for, in the order in which it tries them.
    pub(crate) fn keys(&self) -> &[Bytes] {
        &self.call.arguments[self.keys.clone()]
    }

    /// What it waits for at each of its [`keys`](Self::keys).
    pub(crate) fn demands(&self) -> impl Iterator<Item = (&Bytes, Demand)> {
        self.keys().iter().zip(self.demands.iter().cloned())
    }

    /// The most elements that it takes from a key. XREAD takes none.
    pub(crate) fn count(&self) -> usize {
        self.count
    }

    /// `None` if it has no timeout.
    pub(crate) fn timeout_ms(&self) -> Option<u64> {
        (self.timeout_ms > 0).then_some(self.timeout_ms)
    }

    /// Whether it has a destination, whose type can make it fail.
    pub(crate) fn is_move(&self) -> bool {
        matches!(self.call.spec().keys.listed(), [_source, _destination])
    }

    /// For an XREAD with the id `$`: the read that finds the last id of each stream. Pass its reply
    /// to [`resolve`](Self::resolve).
    pub(crate) fn unresolved(&self) -> Option<Call> {
        let is_unresolved = self.call.arguments[self.ids()].iter().any(|id| **id == *b"$");
        is_unresolved.then(|| Call::new(b"XLASTIDS", self.keys().to_vec(), 0))?
    }

    /// Replaces each `$` with the last id of its stream.
    pub(crate) fn resolve(&mut self, last_ids: &[Reply]) {
        let ids = self.ids();
        for (id, last_id) in self.call.arguments[ids].iter_mut().zip(last_ids) {
            if let (b"$", Reply::Value(last_id)) = (&id[..], last_id) {
                *id = last_id.clone();
            }
        }
        let demands = StreamRead::of(&self.call).and_then(|it| it.demands(&self.call.arguments));
        self.demands = demands.expect("a last id is valid wherever `$` is");
    }

    /// The call with only some of its keys. `is_kept` has a flag for each, and at least one is set.
    pub(crate) fn narrowed(&self, is_kept: &[bool]) -> Call {
        let mut call = self.call.clone();
        let per_key = self.keys.start..self.ids().end;
        let words = self.call.arguments[per_key.clone()].iter().zip(is_kept.iter().cycle());
        let kept: Vec<Bytes> = words.filter(|(_, it)| **it).map(|(word, _)| word.clone()).collect();
        if let [(Positions::Counted(at), _)] = call.spec().keys.listed() {
            call.arguments[*at] = kept.len().to_string().as_str().into();
        }
        call.arguments.splice(per_key, kept);
        call
    }

    /// The positions of the ids that follow the keys of an XREAD. Empty for any other call.
    fn ids(&self) -> Range<usize> {
        let count =
            if matches!(self.demands[..], [Demand::After(_), ..]) { self.keys.len() } else { 0 };
        self.keys.end..self.keys.end + count
    }
}
