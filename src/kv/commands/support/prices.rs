//! What the slower steps of commands count in the budget of an entry, from cluster version 7 on.
//!
//! A *visit* stands for 50 ns in a release build, which is enough to step to the next element of a
//! collection. Version 6 counts little more than those visits, although inserting a member into a
//! sorted set takes 30 times as long. The prices here are added to them. They suit collections that
//! are too large for the processor's caches, and they are part of the log format.
//!
//! A command pays for each phase before it starts that phase, and before it changes anything. The
//! old nodes that a transaction keeps in order to be undone are not counted as its memory. They
//! take at most as much as the collections that it writes to.

/// The number of visits in a millisecond of `limits.entry_time_ms`.
pub(in crate::kv) const VISITS_PER_MS: usize = 20_000;

/// The number of bytes of a string that count as one visit.
pub(in crate::kv) const BLOCK_BYTES: usize = 256;

/// Something that a command does for each of many elements, or for each block of their bytes.
#[derive(Clone, Copy, Debug)]
pub(in crate::kv) enum Step {
    /// Copying a block into new memory, and hashing it.
    CopyBlock,
    /// Comparing a block with others during a sort, or parsing it as a number.
    SortBlock,
    /// Stepping to the next key of the database.
    NextKey,
    /// Compiling one byte of a glob.
    CompileGlob,
    /// Matching a glob, for each 1,024 pairs of one of its bytes and a byte of the text.
    MatchGlob,
    /// Finding a key, a member or a stream's entry.
    LookUp,
    /// Choosing a random element and finding it.
    Sample,
    /// Keeping a reference to an element until the command ends.
    Collect,
    /// Putting a member in its place among those of a union or a difference.
    Merge,
    /// Keeping a member and its score in a temporary map, and then in a list.
    CollectScored,
    /// Sorting an element for SORT.
    Sort,
    FormatScore,
    /// Decoding a position, and computing its distance from another.
    MeasureDistance,
    /// Parsing a vertex of a polygon, and adding it to the polygon's center.
    ReadVertex,
    /// Comparing 64 pairs of bytes for LCS.
    CompareSubsequences,
    EditBitField,
    /// Replacing a page of a patched string, with its share of joining the pages.
    EditPage,
    /// Encoding or counting all registers of a HyperLogLog.
    ScanRegisters,
    PushToList,
    /// Removing adjacent elements from a list.
    RemoveFromList,
    AddToSet,
    RemoveFromSet,
    AddToSortedSet,
    RemoveFromSortedSet,
    /// Appending an entry to a stream, which copies its last block.
    AddToStream,
    /// Copying a consumer group and noting that one of its consumers was seen.
    VisitGroup,
    /// Recording a stream's entry as pending.
    AddPending,
    /// Recording another delivery of a pending entry.
    UpdatePending,
    RemovePending,
    /// Creating a stream or a consumer group, whose first node is large.
    CreateStream,
}

/// What one step counts.
pub(super) struct Price {
    pub(super) visits: usize,
    /// Memory that is freed when the command ends.
    pub(super) temporary_bytes: usize,
    /// Memory that stays, beyond what [`Budget::create`](super::Budget::create) counts.
    pub(super) kept_bytes: usize,
}

impl Step {
    pub(super) const fn price(self) -> Price {
        let (visits, temporary_bytes, kept_bytes) = match self {
            Step::CopyBlock => (3, 0, 0),
            Step::SortBlock => (8, 0, 0),
            Step::NextKey => (5, 0, 0),
            Step::CompileGlob => (2, 0, 0),
            Step::MatchGlob => (8, 0, 0),
            Step::LookUp => (10, 0, 0),
            Step::Sample => (12, 32, 0),
            Step::Collect => (0, 32, 0),
            Step::Merge => (20, 0, 0),
            Step::CollectScored => (0, 96, 0),
            Step::Sort => (12, 112, 0),
            Step::FormatScore => (10, 0, 0),
            Step::MeasureDistance => (2, 0, 0),
            Step::ReadVertex => (8, 32, 0),
            Step::CompareSubsequences => (1, 8, 0),
            Step::EditBitField => (30, 160, 0),
            Step::EditPage => (60, 0, 0),
            Step::ScanRegisters => (400, 0, 0),
            Step::PushToList => (3, 0, 0),
            Step::RemoveFromList => (9, 0, 0),
            Step::AddToSet => (16, 0, 0),
            Step::RemoveFromSet => (26, 0, 0),
            Step::AddToSortedSet => (34, 48, 32),
            Step::RemoveFromSortedSet => (28, 0, 0),
            Step::AddToStream => (30, 0, 0),
            Step::VisitGroup => (30, 0, 400),
            Step::AddPending => (8, 0, 56),
            Step::UpdatePending => (22, 0, 136),
            Step::RemovePending => (4, 0, 0),
            Step::CreateStream => (0, 0, 1_900),
        };
        Price { visits, temporary_bytes, kept_bytes }
    }
}
