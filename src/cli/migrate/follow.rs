//! `import --follow`: copies everything, and then the keys that change, until a signal arrives.
//!
//! Both servers report the names of the keys that change (`server/changes.rs`), from before the
//! start of a full pass. So a key that the pass has found equal stays equal until one of them names
//! it. A *round* is a pass over only those keys. What a round writes is named by the target in
//! turn, so the next round verifies it. A gap in the names calls for another full pass.
//!
//! After the signal, rounds follow each other until one writes nothing. That one is the report.

use std::collections::{BTreeMap, BTreeSet, HashSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::thread;
use std::time::{Duration, Instant};

use signal_hook::consts::{SIGINT, SIGTERM};

use super::contents::Key;
use super::ledger::Ledger;
use super::passes::{Migration, PASSES_MAX, Pass};
use super::report::Report;
use super::server::{CommandCounts, ServerSource, is_temporary};
use super::source::{Batch, Caveats, batches};
use super::spooled::List;
use crate::cli::exit::{FAILED, Failure};
use crate::cli::output;

const ROUND_INTERVAL: Duration = Duration::from_millis(100);
const SIGNAL_CHECK_INTERVAL: Duration = Duration::from_millis(5);
const PROGRESS_INTERVAL: Duration = Duration::from_secs(2);

/// For how long the source may be unreachable.
const RECONNECT_FOR: Duration = Duration::from_secs(60);
const RECONNECT_PAUSE: Duration = Duration::from_millis(300);

const READY: &str = "all keys are copied. To finish, stop the writers, and then press Ctrl-C or \
                     send SIGINT or SIGTERM";

struct Follower<'a> {
    migration: Migration<'a>,
    source: &'a mut ServerSource,
    is_stopping: Arc<AtomicBool>,
    has_copied: bool,
    /// The full passes that have begun after the signal.
    late_full_passes: u32,
    /// What the last full pass could not check or read, and the databases that it has skipped.
    caveats: Caveats,
    skipped: BTreeMap<u64, (usize, String)>,
    /// As of the start of the last full pass.
    counts: CommandCounts,
    /// Since then, the source has executed a command that changes a stream without naming it.
    has_unnamed_stream_changes: bool,
    /// The source could not be relied on at the start or the end of the last full pass.
    was_in_doubt: bool,
}

/// Why following has ended.
enum Ending {
    Finished(Caveats),
    /// Any key may have changed, for this reason.
    Gap(String),
}

pub fn run(source: &mut ServerSource, migration: Migration<'_>) -> Result<Report, Failure> {
    let mut follower = Follower {
        migration,
        source,
        is_stopping: watch_signals()?,
        has_copied: false,
        late_full_passes: 0,
        caveats: Caveats::default(),
        skipped: BTreeMap::new(),
        counts: CommandCounts::default(),
        has_unnamed_stream_changes: false,
        was_in_doubt: false,
    };
    // Nothing is written unless both sides can report their changes.
    follower.watch_both().map_err(|failure| {
        let text = format!(
            "{failure}; --follow needs the names of the keys that change, from Redis 6 or later. \
             Import without --follow, stop the writers, and import again with --replace --delete"
        );
        Failure::new(failure.code, text)
    })?;
    let caveats = loop {
        match follower.copy_and_follow() {
            Ok(Ending::Finished(caveats)) => break caveats,
            Ok(Ending::Gap(why)) => output::note(&format!("{why}, so all keys are compared again")),
            Err(failure) if follower.source.has_failed() => {
                output::note(&format!("{failure}; all keys are compared again once it answers"));
            }
            Err(failure) => return Err(failure),
        }
        if follower.late_full_passes == PASSES_MAX {
            let text = "the changes of the source cannot be followed: stop the writers, and import \
                        again with --replace --delete";
            return Err(Failure::new(FAILED, text));
        }
        follower.reconnect()?;
    };
    let Follower { mut migration, source, skipped, .. } = follower;
    migration.pass.equal = migration.ledger.take().unwrap_or_default().equal;
    migration.pass.equal.retain(|_, keys| *keys > 0);
    migration.pass.skipped = skipped;
    migration.finish(source, caveats)
}

/// The first signal sets the flag, and the second ends the process.
fn watch_signals() -> Result<Arc<AtomicBool>, Failure> {
    let is_stopping = Arc::new(AtomicBool::new(false));
    for signal in [SIGINT, SIGTERM] {
        signal_hook::flag::register_conditional_shutdown(signal, FAILED, Arc::clone(&is_stopping))?;
        signal_hook::flag::register(signal, Arc::clone(&is_stopping))?;
    }
    Ok(is_stopping)
}

impl Follower<'_> {
    fn is_stopping(&self) -> bool {
        self.is_stopping.load(Ordering::Relaxed)
    }

    fn watch_both(&mut self) -> Result<(), Failure> {
        self.source.watch(self.migration.scope)?;
        self.counts = self.source.command_counts()?;
        self.migration.target.watch(self.migration.scope)
    }

    fn reconnect(&mut self) -> Result<(), Failure> {
        let start = Instant::now();
        loop {
            match self.source.reconnect() {
                Err(failure) if failure.code == FAILED && start.elapsed() < RECONNECT_FOR => {
                    thread::sleep(RECONNECT_PAUSE);
                }
                result => return result,
            }
        }
    }

    fn copy_and_follow(&mut self) -> Result<Ending, Failure> {
        if !self.has_copied {
            // The next pass verifies all that this one writes.
            self.migration.target.stop_watching();
            self.migration.run_pass(self.source, Pass::numbered(1))?;
            self.has_copied = true;
        }
        self.full_pass()?;
        let mut progress = Progress::start();
        while !self.is_stopping() {
            let start = Instant::now();
            let names = match self.changed_names()? {
                Ok(names) => names,
                Err(why) => return Ok(Ending::Gap(why)),
            };
            self.migration.pass = Pass::default();
            self.compare_names(&names)?;
            progress.round_ended(start, names.len());
            while start.elapsed() < ROUND_INTERVAL && !self.is_stopping() {
                thread::sleep(SIGNAL_CHECK_INTERVAL);
            }
        }
        self.last_rounds()
    }

    fn full_pass(&mut self) -> Result<(), Failure> {
        self.late_full_passes += u32::from(self.is_stopping());
        self.watch_both()?;
        self.migration.ledger = Some(Ledger::default());
        self.migration.refused.clear();
        self.has_unnamed_stream_changes = false;
        self.was_in_doubt = self.is_in_doubt()?;
        self.caveats = self.migration.run_pass(self.source, Pass::numbered(2))?;
        self.was_in_doubt |= self.is_in_doubt()?;
        self.skipped = std::mem::take(&mut self.migration.pass.skipped);
        let pass = &self.migration.pass;
        let remarks = pass.not_copied.len() + pass.extra.len() + self.skipped.len() as u64;
        let remarks = remarks + (self.caveats.doubts.len() + self.caveats.unread.len()) as u64;
        if remarks > 0 {
            output::warn(&format!(
                "{remarks} keys or databases differ or cannot be checked, so the exit code may be \
                 12. `import --dry-run` lists them"
            ));
        }
        Ok(())
    }

    fn last_rounds(&mut self) -> Result<Ending, Failure> {
        for number in 1.. {
            let names = match self.changed_names()? {
                Ok(names) => names,
                Err(why) => return Ok(Ending::Gap(why)),
            };
            let doubtful = self.doubtful_keys()?;
            self.migration.pass = Pass { is_last: number == PASSES_MAX, ..Pass::default() };
            let mut caveats = self.compare_names(&names)?;
            for chunk in doubtful.chunks() {
                let mut chunk = chunk?;
                chunk.retain(|(_, key)| !names.contains(key));
                for run in chunk.chunk_by(|one, other| one.0 == other.0) {
                    let keys = Vec::from_iter(run.iter().map(|(_, key)| key.clone()));
                    self.compare_keys(run[0].0, &keys, &mut caveats)?;
                }
            }
            if self.migration.pass.writes == 0 {
                return Ok(Ending::Finished(caveats));
            }
        }
        unreachable!("the last round writes nothing")
    }

    /// The keys that either side has named since the last call. The inner error is a gap.
    fn changed_names(&mut self) -> Result<Result<HashSet<Key>, String>, Failure> {
        let counts = self.source.command_counts()?;
        if counts.swaps != self.counts.swaps {
            return Ok(Err("the source has swapped two databases".to_owned()));
        }
        self.has_unnamed_stream_changes |= counts.of_streams != self.counts.of_streams;
        if self.was_in_doubt && !self.is_in_doubt()? {
            return Ok(Err("the source can now be relied on".to_owned()));
        }
        Ok(self.source.take_changes().and_then(|mut names| {
            names.extend(self.migration.target.take_changes()?);
            names.retain(|name| !is_temporary(name));
            Ok(names)
        }))
    }

    /// Whether the source is, for example, a replica that is not in sync.
    fn is_in_doubt(&mut self) -> Result<bool, Failure> {
        let mut caveats = Caveats::default();
        self.source.examine(&mut caveats)?;
        Ok(!caveats.doubts.is_empty())
    }

    /// The keys that the report must list unless they have become equal, and the streams that have
    /// changed without being named.
    fn doubtful_keys(&mut self) -> Result<List<(u64, Key)>, Failure> {
        let Migration { ledger, target, .. } = &mut self.migration;
        let ledger = ledger.as_ref().expect("a full pass has created it");
        ledger.select(|database, key, standing| {
            if standing.is_listed {
                return Ok(true);
            }
            if !standing.is_stream() || !self.has_unnamed_stream_changes {
                return Ok(false);
            }
            let wanted = self.source.stream_outline(database, key)?;
            let present = target.stream_outline(database, key)?;
            Ok(wanted.zip(present).is_none_or(|(one, other)| one.difference(&other).is_some()))
        })
    }

    /// Compares the keys with these names in every database that either side uses.
    fn compare_names(&mut self, names: &HashSet<Key>) -> Result<Caveats, Failure> {
        let mut caveats = Caveats {
            doubts: self.caveats.doubts.clone(),
            unread: self.caveats.unread.clone(),
            ..Caveats::default()
        };
        let info = self.source.examine(&mut caveats)?;
        if names.is_empty() {
            return Ok(caveats);
        }
        let scope = self.migration.scope;
        let mut databases =
            BTreeSet::from_iter(self.source.databases(&info, scope, &mut caveats)?);
        self.skipped.retain(|database, _| databases.contains(database));
        databases.extend(self.migration.target.databases(scope)?);
        // The last key of a database may be gone from both sides.
        databases.extend(self.migration.ledger.iter().flat_map(|it| it.databases.clone()));
        // A key that the target has refused may have another value by now.
        self.migration.refused.retain(|(_, key), _| !names.contains(key));
        for database in databases {
            let keys = names.iter().filter(|key| scope.contains(database, key));
            self.compare_keys(database, &Vec::from_iter(keys.cloned()), &mut caveats)?;
        }
        self.migration.target.clean_up()?;
        Ok(caveats)
    }

    fn compare_keys(
        &mut self,
        database: u64,
        keys: &[Key],
        caveats: &mut Caveats,
    ) -> Result<(), Failure> {
        if caveats.unread.iter().any(|remark| remark.database == Some(database)) {
            return Ok(());
        }
        let is_held = self.migration.target.refuses_database(database)?.is_none();
        for batch in batches(keys) {
            let mut present = Vec::new();
            let mut absent = Vec::new();
            for (key, exists) in batch.iter().zip(self.source.may_have(database, batch)?) {
                if exists { present.push(key.clone()) } else { absent.push(key.clone()) }
            }
            if !present.is_empty() {
                let read = &mut |keys: &[Key]| self.source.read(database, keys);
                let keys = &present;
                let batch = Batch { database, keys_expected: 0, keys, is_stored: false, read };
                self.migration.synchronize(batch)?;
            }
            if is_held {
                self.migration.handle_lost_keys(database, &absent, caveats.doubts.is_empty())?;
            }
        }
        for (database, skipped) in std::mem::take(&mut self.migration.pass.skipped) {
            self.skipped.entry(database).or_insert(skipped);
        }
        Ok(())
    }
}

/// The line that shows how far behind the source the target is.
struct Progress {
    shown_at: Instant,
    keys: usize,
    /// The start of the round before the last. A change has waited at most since then.
    previous_start: Instant,
    lag_max: Duration,
    /// The keys of the last two rounds, while they still work off the changes that were made during
    /// the full pass. Stopping the writers then would mean a long pause.
    backlog: Option<[usize; 2]>,
}

impl Progress {
    fn start() -> Progress {
        let now = Instant::now();
        let backlog = Some([usize::MAX; 2]);
        Progress { shown_at: now, keys: 0, previous_start: now, lag_max: Duration::ZERO, backlog }
    }

    fn round_ended(&mut self, start: Instant, keys: usize) {
        if let Some([older, previous]) = self.backlog.take() {
            // A round verifies what the previous one has written, so it need not have fewer keys.
            if start.elapsed() < ROUND_INTERVAL || keys >= older {
                output::note(READY);
            } else {
                self.backlog = Some([previous, keys]);
            }
        }
        self.keys += keys;
        self.lag_max = self.lag_max.max(self.previous_start.elapsed());
        self.previous_start = start;
        if self.shown_at.elapsed() >= PROGRESS_INTERVAL {
            let lag_s = self.lag_max.as_secs_f64();
            output::note(&format!("following: {} keys compared, {lag_s:.1} s behind", self.keys));
            *self = Progress { previous_start: start, backlog: self.backlog, ..Progress::start() };
        }
    }
}
