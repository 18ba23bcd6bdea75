//! Mutants: deliberate bugs that show what each rule of the protocol is for.
//!
//! A mutant breaks one rule, such as "persist the vote before replying". The simulator then finds a
//! schedule of faults under which a property fails. This teaches why the rule exists, and proves
//! that the simulator's checkers can detect its absence.
//!
//! The server's source contains no trace of the mutants. Each is a small diff in `mutants/`, in the
//! format described in `record.rs`. With `--features lab`, the build script (`build.rs`) compiles a
//! copy of the source into which `weave.rs` has inserted every mutant behind a run-time check. At
//! most one mutant is active on a thread, and none by default.
//!
//! ```text
//! cargo run --profile lab --features lab -- lab run commit-old-term
//! ```
//!
//! # Rules without a mutant
//!
//! Some rules are redundant, or only save work:
//!
//! - *A candidate counts its own vote only once it is durable.* It sends no RequestVote before
//!   then, and a single-server cluster counts votes only when its write completes.
//! - *Probes are repeated.* The next heartbeat is an empty AppendEntries at the same index.
//! - *A leader that steps down fails its pending reads.* The gateway retries with the next leader
//!   anyway.
//! - *A command carries its gateway's lowest pending sequence number.* Forwarded writes are
//!   accepted in order, so the command's own number would do as the low-water mark.
//! - *A snapshot of entries that are already committed is ignored; a duplicate snapshot is loaded
//!   once; a follower that cannot store a snapshot pauses.* These only save work.
//! - *A snapshot from another leader starts a new file; chunks are resent after a reconnect.* Equal
//!   states give equal files, and the next heartbeat would reveal the missing chunks.
//! - *A server that receives no committed entries refuses requests.* This saves clients a wait.
//! - *A server that rejects a candidate's shorter log campaigns early.* This only shortens the
//!   election.
//!
//! Some cannot be broken by a small edit: *one disk write at a time* (there is one log writer), *a
//! write is forwarded one hop* (`propose_all` cannot forward), and *an ignored duplicate has no
//! outcome* (there is none to reply with).
//!
//! The rest need a fault that the simulator never or rarely produces, and have other tests:
//!
//! - *A snapshot is verified before its predecessor is deleted, and loaded before it is renamed; a
//!   follower whose transfer restarts gets the newest one.* Unit tests corrupt files and memory.
//! - *A follower that has lost the end of its log is sent the entries again, or a snapshot.* No
//!   simulated disk loses synced data.
//! - *An abandoned write is not executed after later writes of its connection.* Only about one seed
//!   in a thousand shows it.
//! - *A follower that applies too slowly stops acknowledging; a server that lags far behind delays
//!   its candidacy.* Simulated state machines never lag that far.
//! - *A leader changes the membership only after it commits an entry of its term* (S78). This needs
//!   two leaders, two changes and five servers in one exact order, which a golden script provides.
//! - *Founding waits until all places have seen the same tokens; a delayed request for admission
//!   displaces nobody; the founders' ids are bound before any server joins.* Each needs two lost
//!   disks, or a lost disk and a late message, in one exact order. `server/bootstrap` scripts them.
//! - *A full server discards what it cannot store before it campaigns; a failed snapshot is retried
//!   when space is free.* Simulated disks regain their space, and there is no disk monitor.
//! - *No lock is held while sending* (M15), and *a cloned data directory is rejected* by the
//!   handshake. Both are tested with real processes.

// Public for the binary.
pub mod course;
mod mutants;
mod record;
#[cfg(test)]
mod tests;
#[cfg_attr(not(test), allow(dead_code))] // the weaver needs more of it than the course
mod tokens;
#[cfg(test)]
mod weave;

use std::fmt;
use std::sync::LazyLock;

use record::Mutant;

static MUTANTS: LazyLock<Vec<Mutant>> = LazyLock::new(mutants::all);

/// A rule that one mutant breaks, as that mutant's position in the list of records.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub struct Rule(usize);

/// The description of a mutant and of the rule it breaks.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Lesson {
    /// The mutant's name on the command line.
    pub name: &'static str,
    /// The rule that the mutant breaks.
    pub rule: &'static str,
    /// Where the rule comes from: the paper (§), the dissertation (diss.), or the failure that it
    /// prevents.
    pub source: &'static str,
    /// The mutant violates at least one of these properties.
    pub properties: &'static [&'static str],
}

impl Rule {
    /// All rules, in the order of their records.
    pub fn all() -> impl ExactSizeIterator<Item = Rule> {
        (0..MUTANTS.len()).map(Rule)
    }

    /// The rule that the mutant with this name breaks.
    pub fn named(name: &str) -> Option<Rule> {
        Rule::all().find(|rule| rule.mutant().name == name)
    }

    /// Describes the rule and its mutant.
    pub fn lesson(self) -> Lesson {
        let Mutant { name, rule, source, properties, .. } = self.mutant();
        Lesson { name, rule, source, properties }
    }

    /// The mutant as a diff against the correct code.
    pub fn diff(self) -> String {
        let hunk = |edit: &record::Edit| format!("@@ {}\n{}\n", edit.file, edit.lines.join("\n"));
        self.mutant().edits.iter().map(hunk).collect()
    }

    /// Whether only the runs that start from empty disks reach the mutant.
    #[cfg(feature = "lab")]
    pub(crate) fn needs_bootstrap(self) -> bool {
        let is_bootstrap = |file: &str| file.contains("/bootstrap/") || file.contains("/roster/");
        self.mutant().edits.iter().all(|edit| is_bootstrap(edit.file))
    }

    /// Whether only the runs with lease reads reach the mutant.
    #[cfg(feature = "lab")]
    pub(crate) fn needs_read_leases(self) -> bool {
        self.mutant().edits.iter().all(|edit| edit.file.ends_with("/read_lease.rs"))
    }

    fn mutant(self) -> &'static Mutant {
        &MUTANTS[self.0]
    }
}

impl fmt::Debug for Rule {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        formatter.write_str(&self.mutant().name)
    }
}

#[cfg(feature = "lab")]
thread_local! {
    /// Per thread, so that simulations of different mutants can run in parallel.
    static REMOVED: std::cell::Cell<Option<Rule>> = const { std::cell::Cell::new(None) };
}

/// Whether the mutant at this position is active on this thread. Only woven code calls it.
#[cfg(feature = "lab")]
pub(crate) fn is_active(position: usize) -> bool {
    REMOVED.get() == Some(Rule(position))
}

/// The rule whose mutant is active on this thread, if any.
#[cfg(feature = "lab")]
pub fn switched_off() -> Option<Rule> {
    REMOVED.get()
}

/// Runs `work` with this rule's mutant active on this thread.
#[cfg(feature = "lab")]
pub fn without<T>(rule: Rule, work: impl FnOnce() -> T) -> T {
    let before = REMOVED.replace(Some(rule));
    let result = work();
    REMOVED.set(before);
    result
}
