//! The second half of a pass: the keys that only the target has.
//!
//! Such a key is listed. It is deleted only with `--delete`, or if this run has created it, no
//! other client has changed it, and the source has lost it since. Nothing is deleted while there is
//! any doubt that the scan has shown all of the source.

use super::contents::{Found, Key, unix_ms};
use super::key_set::Occurrence;
use super::ledger::Standing;
use super::passes::Migration;
use super::report::Remark;
use super::source::{Caveats, Source, batches};
use super::spooled::List;
use crate::cli::exit::Failure;

impl Migration<'_> {
    pub fn handle_extra_keys(
        &mut self,
        source: &mut dyn Source,
        caveats: &mut Caveats,
    ) -> Result<(), Failure> {
        let is_source_complete = caveats.doubts.is_empty();
        for chunk in self.candidates(caveats)?.chunks() {
            let mut chunk = chunk?;
            chunk.dedup();
            chunk.retain(|name| caveats.unread.iter().all(|it| it.database != Some(name.0)));
            for run in chunk.chunk_by(|one, other| one.0 == other.0) {
                let database = run[0].0;
                let keys = Vec::from_iter(run.iter().map(|it| it.1.clone()));
                for mut keys in batches(&keys) {
                    while !keys.is_empty() {
                        let present = self.target.read(database, keys)?;
                        let (read, rest) = keys.split_at(present.len());
                        let gained = source.has_gained(database, read)?;
                        caveats.has_changed |= gained.contains(&true);
                        let extra = read.iter().zip(present).zip(gained).filter(|it| !it.1);
                        self.keep_or_delete(database, extra.map(|it| it.0), is_source_complete)?;
                        keys = rest;
                    }
                }
            }
        }
        Ok(())
    }

    /// For keys that have changed, and that the source does not have.
    pub fn handle_lost_keys(
        &mut self,
        database: u64,
        keys: &[Key],
        is_source_complete: bool,
    ) -> Result<(), Failure> {
        let mut candidates = Vec::new();
        for key in keys {
            self.note_standing(database, key, Standing::default())?;
            let is_created = || {
                Ok::<_, Failure>(self.claims.get(database, key)?.is_some_and(|it| it.is_created))
            };
            if !self.policy.merge || is_created()? {
                candidates.push(key.clone());
            }
        }
        let mut rest = &candidates[..];
        while !rest.is_empty() {
            let present = self.target.read(database, rest)?;
            let read = rest.split_off(..present.len()).expect("it has read some of these");
            self.keep_or_delete(database, read.iter().zip(present), is_source_complete)?;
        }
        Ok(())
    }

    fn keep_or_delete<'k>(
        &mut self,
        database: u64,
        keys: impl Iterator<Item = (&'k Key, Found)>,
        is_source_complete: bool,
    ) -> Result<(), Failure> {
        let mut deletions = Vec::new();
        let now_ms = unix_ms();
        for (key, present) in keys {
            let is_gone = match &present {
                Found::Absent => true,
                // The target's clock may be behind.
                Found::Key(contents) => contents.has_expired(now_ms),
                Found::Unreadable(_) => false,
            };
            if is_gone {
                continue;
            }
            let mut claim = self.claims.get(database, key)?;
            let is_intact = self.claims.is_intact(claim, &present)?;
            if claim.take_if(|_| !is_intact).is_some() {
                self.claims.set(database, key, None)?;
                if self.policy.merge {
                    continue;
                }
            }
            let is_created = claim.is_some_and(|it| it.is_created);
            match self.reason_to_keep(&(database, key.clone()), is_created, is_source_complete) {
                Some(why) => {
                    self.pass.extra.push(&Remark::on_key(database, key, &why))?;
                    self.note_standing(database, key, Standing::LISTED)?;
                }
                None => deletions.push(key),
            }
        }
        self.delete(database, &deletions)
    }

    /// The keys that the target may have and that the scan has not found.
    fn candidates(&mut self, caveats: &mut Caveats) -> Result<List<(u64, Key)>, Failure> {
        if !self.policy.merge {
            let (keys, of_target) = self.target.list(self.scope, &self.pass.keys)?;
            caveats.doubts.extend(of_target.doubts.into_iter().chain(of_target.unread));
            return Ok(keys);
        }
        let mut lost = List::default();
        self.created.compare(&self.pass.keys, |database, key, occurrence| {
            let is_lost = occurrence == Occurrence::OnlyHere
                && self.claims.get(database, key)?.is_some_and(|it| it.is_created);
            if is_lost { lost.push(&(database, key.to_vec())) } else { Ok(()) }
        })?;
        Ok(lost)
    }

    fn reason_to_keep(
        &self,
        name: &(u64, Key),
        is_created: bool,
        is_source_complete: bool,
    ) -> Option<String> {
        let may_delete = self.policy.delete || is_created;
        let why = match self.refused.get(name) {
            _ if !is_source_complete => "it is kept, because the source may be incomplete",
            _ if !may_delete => "--delete removes it, and --merge accepts it",
            Some(error) => error,
            None if self.policy.dry_run => "it would be deleted",
            None if self.pass.is_last => "it keeps changing: stop the writers, and run again",
            None => return None,
        };
        Some(format!("only {} has this key; {why}", self.target.name()))
    }

    fn delete(&mut self, database: u64, keys: &[&Key]) -> Result<(), Failure> {
        self.write(database, &Vec::from_iter(keys.iter().map(|key| (&key[..], None))))?;
        for name in keys.iter().map(|key| (database, key.to_vec())) {
            if !self.refused.contains_key(&name) {
                let claim = self.claims.get(database, &name.1)?;
                self.report.deleted += u64::from(!claim.is_some_and(|it| it.is_created));
                if claim.is_some() {
                    self.claims.set(database, &name.1, None)?;
                }
            }
        }
        Ok(())
    }
}
