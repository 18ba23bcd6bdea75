//! The second half of a pass: the keys that only the target has.
//!
//! Such a key is listed. It is deleted only with `--delete`, or if this run has created it, no
//! other client has changed it, and the source has lost it since. Nothing is deleted while there is
//! any doubt that the scan has shown all of the source.

use super::contents::{Found, Key, unix_ms};
use super::passes::Migration;
use super::report::Remark;
use super::source::{Caveats, Source, batches};
use crate::cli::exit::Failure;

impl Migration<'_> {
    pub fn handle_extra_keys(
        &mut self,
        source: &mut dyn Source,
        caveats: &mut Caveats,
    ) -> Result<(), Failure> {
        let is_source_complete = caveats.doubts.is_empty();
        let candidates = self.candidates(caveats)?;
        for run in candidates.chunk_by(|one, other| one.0 == other.0) {
            let (database, keys) = (run[0].0, Vec::from_iter(run.iter().map(|it| it.1.clone())));
            for keys in batches(&keys) {
                let present = self.target.read(database, keys)?;
                let (gained, now_ms) = (source.has_gained(database, keys)?, unix_ms());
                caveats.has_changed |= gained.contains(&true);
                let mut deletions = Vec::new();
                for ((key, present), is_gained) in keys.iter().zip(present).zip(gained) {
                    let is_gone = match &present {
                        Found::Absent => true,
                        // The target's clock may be behind.
                        Found::Key(contents) => contents.has_expired(now_ms),
                        Found::Unreadable(_) => false,
                    };
                    if is_gone || is_gained {
                        continue;
                    }
                    let name = (database, key.clone());
                    if self.claims.get(&name).is_some_and(|it| !it.is_intact(&present)) {
                        self.claims.remove(&name);
                        if self.policy.merge {
                            continue;
                        }
                    }
                    match self.reason_to_keep(&name, is_source_complete) {
                        Some(why) => self.pass.extra.push(Remark::on_key(database, key, &why)),
                        None => deletions.push(key),
                    }
                }
                self.delete(database, &deletions)?;
            }
        }
        Ok(())
    }

    /// The keys that the target may have and that the scan has not found, in order.
    fn candidates(&mut self, caveats: &mut Caveats) -> Result<Vec<(u64, Key)>, Failure> {
        let is_candidate = |name: &(u64, Key)| {
            let is_unread = caveats.unread.iter().any(|it| it.database == Some(name.0));
            !is_unread && !self.pass.outcomes.contains_key(name)
        };
        if self.policy.merge {
            let created = self.claims.iter().filter(|(_, claim)| claim.is_created);
            let created = created.map(|(name, _)| name).filter(|name| is_candidate(name));
            let mut created = Vec::from_iter(created.cloned());
            created.sort_unstable();
            return Ok(created);
        }
        let (keys, of_target) = self.target.list(self.scope, &is_candidate)?;
        caveats.doubts.extend(of_target.doubts.into_iter().chain(of_target.unread));
        Ok(keys)
    }

    fn reason_to_keep(&self, name: &(u64, Key), is_source_complete: bool) -> Option<String> {
        let may_delete =
            self.policy.delete || self.claims.get(name).is_some_and(|it| it.is_created);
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
                let is_created = self.claims.remove(&name).is_some_and(|it| it.is_created);
                self.report.deleted += u64::from(!is_created);
            }
        }
        Ok(())
    }
}
