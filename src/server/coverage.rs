//! The rare branches of the core, the gateway and the server, which the simulator counts.
//!
//! A check proves nothing about code that no run reaches. So a rare branch calls [`reached`], and
//! `sim --coverage` fails if one is never called. The call only sets a bit of its thread, which
//! nothing but the simulator reads, and a plain SET or GET makes none. Where an event, a message or
//! an answer shows the branch, as it does for all of the core, the simulator makes the call itself.

use std::cell::Cell;

macro_rules! branches {
    ($($name:ident: $description:literal,)*) => {
        /// A branch that only a fault, or an unusual order of events, leads to.
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Branch {
            $(#[doc = $description] $name,)*
        }

        impl Branch {
            pub(crate) const ALL: &[Branch] = &[$(Branch::$name,)*];

            pub(crate) fn description(self) -> &'static str {
                match self {
                    $(Branch::$name => $description,)*
                }
            }
        }
    };
}

branches! {
    LeaderLost: "core: the leader's connection closes",
    StepDownNoMajority: "core: a leader steps down without a majority",
    StepDownHungDisk: "core: a leader steps down with a hung disk",
    StepDownAsked: "core: a leader steps down on request",
    VoteLeaderHeard: "core: a vote is refused, as the leader is live",
    VoteLogBehind: "core: a vote is refused for an old log",
    VoteGiven: "core: a vote is refused, as another candidate has it",
    VoteTermHasLeader: "core: a vote is refused, as the term has a leader",
    OldTermRequest: "core: entries arrive from an old term",
    OldTermVote: "core: a candidate gets a vote from an old term",
    OldTermAck: "core: a leader gets an acknowledgement from an old term",
    Truncation: "core: a log is truncated",
    MembershipTruncated: "core: a membership is truncated or replaced by a snapshot",
    Mismatch: "core: a leader backs up after a mismatch",
    LacksAcknowledged: "core: a follower seems to lack entries that it acknowledged",
    SnapshotStarted: "core: a follower needs a snapshot",
    SnapshotGap: "core: a chunk of a snapshot is missing",
    SuffixKept: "core: a snapshot is installed, and the log kept",
    SuffixDiscarded: "core: a snapshot is installed, and the log discarded",
    TransferVote: "core: a successor campaigns",
    TransferTimeout: "core: a leadership transfer times out",

    WritesStalled: "gateway: writes are resent after a timeout",
    ForwardOutOfOrder: "gateway: a forward is out of order",
    ForwardOfOldIncarnation: "gateway: a forward comes from an old incarnation",
    ForwardRefused: "gateway: a refused forward is retried later",
    RefusalOutdated: "gateway: the refusal of an old forward is ignored",
    WriteThrottled: "gateway: a write that may be slow waits for its turn",
    WriteAbandoned: "gateway: a write times out after it was sent",
    AbandonedWriteKept: "gateway: an abandoned write is kept behind an older one",
    LowWaterMarkRaised: "gateway: the low-water mark passes an abandoned write",
    DuplicateApplied: "gateway: a second copy of a write is applied",
    WriteInSnapshot: "gateway: a snapshot hides the outcome of a write",
    ReadsStalled: "gateway: a ReadIndex request is repeated after a timeout",
    ReadRefused: "gateway: a refused ReadIndex request is retried later",
    OwnReadFailed: "gateway: a deposed leader retries its own reads",
    ReadIndexReplyToOldIncarnation: "gateway: a read index is for an old incarnation",
    WaitExpired: "gateway: WAITINDEX times out",
    ReadRetried: "gateway: a read waits for a newer state",
    ReadSuperseded: "gateway: a read is repeated behind an earlier one",
    PipelineUnknown: "gateway: a read cannot be refused, as a later write was sent",
    NoLeader: "gateway: a request is refused without a leader",
    TooMuchPending: "gateway: a request is refused with too much pending",
    NotInTime: "gateway: a request is refused at its deadline",
    Behind: "gateway: a request is refused by a server that lags",
    NoSpace: "gateway: a write is refused for a full disk",

    AlreadyAppended: "server: a resent write is in the log already",
    PeerTooOld: "server: a peer is too old for the cluster version",
    LeaseRecovered: "server: a restarted server waits for a lease",
    LeaseEnded: "server: a leader gives up its lease",
    LeaseEntryOutdated: "server: a delayed lease entry is ignored",
    TimeCorrectionSent: "server: a read index precedes a correction of the time",
    RemovalBelieved: "server: a server learns of its removal",
    RemovalDoubted: "server: a removal notice is ignored",
    FormerResponds: "server: an admission finds the former server running",
    FormerRemoved: "server: an admission removes the former server",
    AdmissionClaimed: "server: a directory claims an admitted id",
    FoundersBound: "server: the founders' ids are bound before an admission",
    LearnerDropped: "server: a stuck learner is dropped",
    ReplicaReplaced: "server: a read replica is replaced",
    ReplicaPromoted: "server: the promotion of a read replica begins",
    MajorityInDoubt: "server: an empty server suspects that the majority is lost",
    MajorityLost: "server: an empty server reports that the majority is lost",
    FoundingPrevented: "server: a connection keeps empty servers from founding",
    DamageWaits: "server: a damaged server waits for a majority of the others",
    DamageSetAside: "server: a damaged server sets its files aside and joins",
    PopFoundNothing: "server: a blocking pop loses a race",
    PopFailed: "server: a blocking pop is refused, or its outcome unknown",
}

const _: () = assert!(Branch::ALL.len() <= u128::BITS as usize, "a branch is one bit");

thread_local! {
    static REACHED: Cell<u128> = const { Cell::new(0) };
}

/// Notes that this thread has taken `branch`.
#[cold]
pub(crate) fn reached(branch: Branch) {
    REACHED.set(REACHED.get() | 1 << branch as u32);
}

/// The branches that this thread has taken since the last call.
pub(crate) fn take_reached() -> impl Iterator<Item = Branch> {
    let mut bits = REACHED.take();
    std::iter::from_fn(move || {
        let branch = *Branch::ALL.get(bits.trailing_zeros() as usize)?;
        bits &= bits - 1;
        Some(branch)
    })
}
