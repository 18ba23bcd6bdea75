//! Makes a target equal to a source.
//!
//! A pass scans the source, reads each key from both sides, and writes those that differ. It then
//! looks for keys that only the target has. So the first pass copies, the second verifies and
//! catches up with what has changed meanwhile, and a run that was interrupted can simply be
//! repeated. The report is that of a pass which has written nothing.

use std::collections::{BTreeMap, HashMap};

use clap::Args;

use super::claim::{Claim, Claims};
use super::contents::{Contents, Found, Key, unix_ms};
use super::fields;
use super::key_set::KeySet;
use super::ledger::{Ledger, Standing};
use super::libraries;
use super::report::{Progress, Remark, Report};
use super::scope::Scope;
use super::server::{Change, Target};
use super::source::{Batch, Caveats, Source};
use super::spooled::List;
use crate::cli::exit::Failure;
use crate::kv::rdb::Value;

pub const PASSES_MAX: u32 = 4;

const CHANGED_IN_TARGET: &str = "another client has changed it during this run";
const EVICTED: &str = "keys were evicted during this run: raise maxmemory, and run again";
const STILL_WRITTEN: &str = "the source was written to during the last comparison: stop the \
                             writers, and run again with --replace --delete";

/// What may be done to the keys that the target already has.
#[derive(Args, Clone, Copy, Default, PartialEq)]
#[command(next_help_heading = "Keys that the target already has")]
pub struct Policy {
    /// Overwrite a key that the target has with other contents, instead of listing it
    #[arg(long)]
    pub replace: bool,
    /// Delete the keys that only the target has, instead of listing them
    #[arg(long)]
    pub delete: bool,
    /// Accept the keys that only the target has: neither list nor delete them
    #[arg(long, conflicts_with = "delete")]
    pub merge: bool,
    /// Change nothing; only compare, and list what differs
    #[arg(long)]
    pub dry_run: bool,
}

/// What a pass has made of a key of the source.
enum Outcome {
    /// With the type, and with what the target cannot make use of.
    Equal(&'static str, Option<&'static str>),
    Written,
    /// With the reason.
    Listed(String),
}

pub struct Migration<'a> {
    pub target: &'a mut Target,
    pub scope: &'a Scope,
    pub policy: Policy,
    pub report: Report,
    pub claims: Claims,
    /// With `--merge`, the keys that this run has created.
    pub created: KeySet,
    /// The keys that the target has refused, with its errors.
    pub refused: HashMap<(u64, Key), String>,
    pub pass: Pass,
    /// With `--follow`.
    pub ledger: Option<Ledger>,
}

#[derive(Default)]
pub struct Pass {
    pub is_first: bool,
    /// It writes nothing, and lists what still differs.
    pub is_last: bool,
    pub writes: usize,
    /// The target has evicted keys since the run began.
    pub follows_eviction: bool,
    /// Every key that the source has.
    pub keys: KeySet,
    pub extra: List<Remark>,
    pub not_copied: List<Remark>,
    /// The keys that are equal, by type.
    pub equal: BTreeMap<&'static str, u64>,
    pub expired: u64,
    /// The databases that the target cannot hold: how many keys each has, and why.
    pub skipped: BTreeMap<u64, (usize, String)>,
}

impl Pass {
    /// Passes count from 1.
    pub fn numbered(number: u32) -> Pass {
        Pass { is_first: number == 1, is_last: number == PASSES_MAX, ..Pass::default() }
    }
}

/// Copies, verifies, and adds the result to the migration's report.
pub fn run(source: &mut dyn Source, mut migration: Migration<'_>) -> Result<Report, Failure> {
    let mut number = 1;
    let mut follows_clean_pass = false;
    loop {
        let mut caveats = migration.run_pass(source, Pass::numbered(number))?;
        let is_clean = migration.pass.writes == 0 && !caveats.has_changed;
        // A key that changed after its comparison shows only in the next pass.
        let needs_confirmation = caveats.may_have_changed && !follows_clean_pass;
        let is_done = if is_clean { !needs_confirmation } else { migration.policy.dry_run };
        if is_done || number == PASSES_MAX {
            caveats.has_changed |= needs_confirmation;
            return migration.finish(source, caveats);
        }
        number += 1;
        follows_clean_pass = is_clean;
    }
}

/// A file keeps a field after its deadline. The target may have shown a field that expired before
/// the source was read.
fn ignore_expired_fields(wanted: &mut Found, present: &mut Found, is_stored: bool, now_ms: u64) {
    let Found::Key(wanted) = wanted else { return };
    if is_stored {
        fields::remove_expired(&mut wanted.value, now_ms, None);
    }
    if let Found::Key(copy) = present {
        fields::remove_expired(&mut copy.value, now_ms, Some(&wanted.value));
        if matches!(&copy.value, Value::Hash(it) if it.is_empty()) {
            *present = Found::Absent;
        }
    }
}

impl<'a> Migration<'a> {
    pub fn new(
        target: &'a mut Target,
        scope: &'a Scope,
        policy: Policy,
        report: Report,
    ) -> Migration<'a> {
        Migration {
            target,
            scope,
            policy,
            report,
            claims: Claims::default(),
            created: KeySet::default(),
            refused: HashMap::new(),
            pass: Pass::default(),
            ledger: None,
        }
    }

    /// Runs `pass` over all keys.
    pub fn run_pass(&mut self, source: &mut dyn Source, pass: Pass) -> Result<Caveats, Failure> {
        let is_last = pass.is_last || self.policy.dry_run;
        let follows_eviction = self.target.has_evicted()?;
        self.pass = Pass { is_last, follows_eviction, ..pass };
        let mut progress =
            Progress::start(if self.pass.is_first && !is_last { "copying" } else { "verifying" });
        let mut caveats = source.scan(self.scope, &mut |batch| {
            progress.advance(&batch);
            self.synchronize(batch)
        })?;
        self.target.clean_up()?;
        self.handle_extra_keys(source, &mut caveats)?;
        progress.finish();
        Ok(caveats)
    }

    pub fn synchronize(&mut self, batch: Batch<'_>) -> Result<(), Failure> {
        let Batch { database, mut keys, read, is_stored, .. } = batch;
        if let Some(reason) = self.target.refuses_database(database)? {
            self.pass.skipped.entry(database).or_insert((0, reason)).0 += keys.len();
            return Ok(());
        }
        while !keys.is_empty() {
            // The target first: a key that expires in between is then absent from the source.
            let mut present = self.target.read(database, keys)?;
            let mut wanted = read(&keys[..present.len()])?;
            let mut changes = Vec::new();
            let now_ms = unix_ms();
            for (wanted, present) in wanted.iter_mut().zip(&mut present) {
                ignore_expired_fields(wanted, present, is_stored, now_ms);
            }
            for ((key, wanted), present) in keys.iter().zip(&wanted).zip(present) {
                let outcome = match wanted {
                    Found::Absent => continue,
                    Found::Unreadable(reason) => Outcome::Listed(reason.clone()),
                    Found::Key(wanted) if is_stored && wanted.has_expired(now_ms) => {
                        self.pass.expired += 1;
                        continue;
                    }
                    Found::Key(wanted) => {
                        let name = (database, key.clone());
                        let outcome = self.compare(&name, wanted, &present, is_stored)?;
                        if matches!(outcome, Outcome::Written) {
                            changes.push((&key[..], Some(wanted)));
                        }
                        outcome
                    }
                };
                self.record(database, key, &outcome)?;
            }
            self.write(database, &changes)?;
            keys = &keys[wanted.len()..];
        }
        Ok(())
    }

    fn record(&mut self, database: u64, key: &[u8], outcome: &Outcome) -> Result<(), Failure> {
        self.pass.keys.insert(database, key)?;
        let (equal_type, reason) = match outcome {
            Outcome::Equal(kind, shortcoming) => (Some(*kind), *shortcoming),
            Outcome::Listed(reason) => (None, Some(reason.as_str())),
            Outcome::Written => (None, None),
        };
        if let Some(kind) = equal_type {
            *self.pass.equal.entry(kind).or_default() += 1;
        }
        self.note_standing(database, key, Standing { equal_type, is_listed: reason.is_some() })?;
        self.pass.not_copied.extend(reason.map(|it| Remark::on_key(database, key, it)))
    }

    pub fn note_standing(
        &mut self,
        database: u64,
        key: &[u8],
        standing: Standing,
    ) -> Result<(), Failure> {
        self.ledger.iter_mut().try_for_each(|ledger| ledger.record(database, key, standing))
    }

    /// Decides on a key, and stores its new claim.
    fn compare(
        &mut self,
        name: &(u64, Key),
        wanted: &Contents,
        present: &Found,
        is_stored: bool,
    ) -> Result<Outcome, Failure> {
        // The next pass finds the same in a file, unless fields expire meanwhile.
        let is_constant = is_stored && !matches!(wanted.value, Value::ExpiringHash(_));
        let implied = is_constant.then(|| Claim::new(wanted, false));
        let stored = self.claims.stored(name.0, &name.1)?;
        let before = stored.unwrap_or(implied.filter(|_| !self.pass.is_first));
        let mut claim = before;
        let is_intact = self.claims.is_intact(before, present)?;
        let outcome = self.decide(name, wanted, present, &mut claim, is_intact);
        if let Some(claim) = &mut claim {
            claim.is_created &= !is_stored; // it matters only if the source can lose the key
        }
        if claim != stored.unwrap_or(implied) && !(is_stored && self.pass.is_last) {
            self.claims.add_remainders(&wanted.value)?;
            self.claims.set(name.0, &name.1, claim)?;
        }
        let is_created = |claim: Option<Claim>| claim.is_some_and(|it| it.is_created);
        if self.policy.merge && is_created(claim) && !is_created(before) {
            self.created.insert(name.0, &name.1)?;
        }
        Ok(outcome)
    }

    fn decide(
        &self,
        name: &(u64, Key),
        wanted: &Contents,
        present: &Found,
        claim: &mut Option<Claim>,
        is_intact: bool,
    ) -> Outcome {
        let target = self.target.name();
        let intact = claim.filter(|_| is_intact);
        let is_absent = matches!(present, Found::Absent);
        let is_created = is_absent || intact.is_some_and(|it| it.is_created);
        let difference = match present {
            Found::Absent => format!("{target} lacks this key"),
            Found::Unreadable(why) => return Outcome::Listed(format!("in {target}: {why}")),
            Found::Key(present) => match wanted.difference(present) {
                Some(what) => format!("{target} has this key with other contents ({what})"),
                None => {
                    *claim = Some(Claim::new(present, is_created));
                    return Outcome::Equal(wanted.value.type_name(), wanted.shortcoming());
                }
            },
        };
        // Even `--replace` writes a key only once over what other clients have done. A second time
        // would bring back the jobs that workers have just taken from the copy.
        let may_write = intact.is_some() || claim.is_none() && (is_absent || self.policy.replace);
        Outcome::Listed(match self.refused.get(name) {
            Some(error) => error.clone(),
            None if !may_write && is_absent && self.pass.follows_eviction => {
                format!("{difference}: {EVICTED}")
            }
            None if !may_write && claim.is_some() => {
                format!("{difference}: {CHANGED_IN_TARGET}; a new run with --replace overwrites it")
            }
            None if !may_write => format!("{difference}; --replace overwrites it"),
            None if self.policy.dry_run => difference,
            None if self.pass.is_last => format!(
                "it keeps changing; stop the writers, and run again with --replace: {difference}"
            ),
            None => {
                *claim = Some(Claim::new(wanted, is_created));
                return Outcome::Written;
            }
        })
    }

    pub fn write(&mut self, database: u64, changes: &[Change<'_>]) -> Result<(), Failure> {
        self.pass.writes += changes.len();
        for (key, error) in self.target.write(database, changes)? {
            self.refused.insert((database, key.to_vec()), error);
            self.note_standing(database, key, Standing::LISTED)?;
            self.claim_what_remains(database, key)?;
        }
        Ok(())
    }

    /// After a refused write the target has what it had before, and no other client is to blame.
    fn claim_what_remains(&mut self, database: u64, key: &[u8]) -> Result<(), Failure> {
        let Some(Claim { is_created, .. }) = self.claims.get(database, key)? else { return Ok(()) };
        let claim = match self.target.read(database, &[key.to_vec()])?.pop() {
            Some(Found::Key(present)) => Some(Claim::new(&present, is_created)),
            _ => None,
        };
        self.claims.set(database, key, claim)
    }

    /// Copies the libraries, and reports the last pass.
    pub fn finish(self, source: &mut dyn Source, mut caveats: Caveats) -> Result<Report, Failure> {
        let Migration { target, scope, policy, mut report, pass, .. } = self;
        if !scope.has_pattern() {
            libraries::copy(source.libraries()?, target, policy, &mut report)?;
        }
        assert_eq!(pass.writes, 0, "the reported pass has written nothing");
        if caveats.has_changed {
            caveats.doubt(STILL_WRITTEN);
        }
        report.not_copied.extend(caveats.unread)?;
        for (database, (keys, reason)) in pass.skipped {
            let text = format!("{keys} keys: {reason}");
            report.not_copied.push(&Remark::on_database(database, &text))?;
        }
        pass.not_copied.chunks().try_for_each(|chunk| report.not_copied.extend(chunk?))?;
        pass.equal.into_iter().for_each(|(kind, keys)| report.count(kind, keys));
        report.not_checked.extend(caveats.doubts)?;
        report.extra = pass.extra;
        report.expired = pass.expired;
        Ok(report)
    }
}
