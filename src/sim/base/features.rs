//! The features that runs must exercise, and the ones that each seed turns up high.
//!
//! A bug in a feature shows only in a run that uses it a lot. So every seed draws each feature on
//! its own, and `sim --coverage` counts the runs in which the feature has really done its job.

use super::random::{PerTenThousand, Random, stream};

macro_rules! features {
    ($($name:ident $share:literal: $description:literal,)*) => {
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
        pub(crate) enum Feature {
            $(#[doc = $description] $name,)*
        }

        impl Feature {
            pub(crate) const ALL: &[Feature] = &[$(Feature::$name,)*];

            /// What must happen in a run for the feature to count as exercised.
            pub(crate) fn description(self) -> &'static str {
                match self {
                    $(Feature::$name => $description,)*
                }
            }

            fn share(self) -> PerTenThousand {
                match self {
                    $(Feature::$name => $share,)*
                }
            }
        }
    };
}

// The number is the share of the seeds that turn the feature up. With 0, the plan decides.
features! {
    Collections 2_300: "a collection outgrows its packed form",
    Streams 3_150: "a consumer group reads an entry",
    Scripts 1_500: "a script runs",
    Channels 2_000: "a subscriber gets a message",
    Feeds 2_500: "a feed sends a change",
    BlockingPops 500: "a blocked client gets an element",
    Redelivery 2_700: "a pop returns to its key",
    Users 2_800: "a user writes, and is refused",
    Tracking 3_500: "a cached key is invalidated",
    Table 2_500: "ten commands from the command table run",
    PagedStrings 3_000: "a long string is edited",
    DeferredReads 3_000: "a read is deferred",
    FullStore 2_300: "a write is refused for a full store",
    Merging 0: "pipelined requests are merged",
    SlowSockets 4_000: "a socket splits a request or a reply",
    Snapshots 0: "a server installs a snapshot",
    Membership 0: "the membership changes",
    Upgrade 0: "an upgrade raises the cluster version",
    ReadLeases 0: "a leader with a lease gets a read",
    Replacement 0: "a server replaces one that has lost its disk",
    // These two are shares of the runs that start from empty disks.
    ReadReplicas 7_000: "a read replica answers a read",
    Repair 6_000: "a damaged server joins again",
    // A feature's position selects its random stream, so add new features here.
    Locks 2_400: "a client gets a lock",
    ScarceMemory 1_200: "the applier waits for memory",
    Eviction 0: "a slow client is evicted",
    StateReplacement 0: "a snapshot is loaded in place of the old state",
}

impl Feature {
    pub(crate) fn is_high(self, seed: u64) -> bool {
        Random::stream(seed, stream::FEATURES + self as u64).chance(self.share())
    }

    /// The share of the runs that must exercise it. Runs with scarce memory are slow, and so few.
    pub(crate) fn percent_min(self) -> u64 {
        use Feature::{Eviction, ScarceMemory, StateReplacement};
        if matches!(self, ScarceMemory | Eviction | StateReplacement) { 1 } else { 10 }
    }

    /// `high` if the seed turns the feature up, and otherwise `low`.
    pub(crate) fn choose<T>(self, seed: u64, high: T, low: T) -> T {
        if self.is_high(seed) { high } else { low }
    }
}
