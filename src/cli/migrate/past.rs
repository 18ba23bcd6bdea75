//! `import --until`: the keys that a cluster had at a point in its log, as a source.
//!
//! The state is built in memory as for `restore`. A scan serializes it and decodes the result as it
//! would a backup, so both sources give the same keys and deadlines.

use std::mem;
use std::path::Path;

use clap::Args;

use super::contents::{Contents, Found, Key};
use super::libraries::Libraries;
use super::passes::Policy;
use super::scope::Scope;
use super::source::{BATCH_VALUE_BYTES, Batch, Caveats, Source, Visit, batches};
use crate::cli::exit::{DAMAGED, FALSE, Failure};
use crate::cli::memory_watch::MemoryWatch;
use crate::cli::output;
use crate::cli::restore::source::{self as restore, Request};
use crate::config::ClusterConfig;
use crate::kv::StateMachine;
use crate::kv::rdb::Record;
use crate::kv::snapshot::{self, Verifier};
use crate::storage::archive::{Catalog, Point};

#[derive(Args)]
#[command(next_help_heading = "Keys from an earlier moment")]
pub struct PastArguments {
    /// Import the keys as they were at this index, version or time: 1234, 1234@T7 or
    /// 2026-03-14T09:26:53Z. SOURCE is the backup directory, or a stopped server's directory. Keys
    /// that exist now are kept, unless you add --replace or --delete
    #[arg(long, value_name = "INDEX|TIME")]
    pub until: Option<Point>,
    /// Let --until reach entries that the stopped server did not know to be committed
    #[arg(long, requires = "until")]
    assume_committed: bool,
}

impl PastArguments {
    /// Checks that there is a point if, and only if, the source can have a log.
    pub fn check(&self, source: &Path, is_url: bool) -> Result<(), Failure> {
        match self.until {
            Some(_) if is_url => {
                Err(Failure::usage("--until needs a log: give a backup directory"))
            }
            None if !is_url && Catalog::is_backup_directory(source) => Err(Failure::usage(
                "the source is a backup directory: name a backup in it, or add --until with an \
                 index or a time that `raft-server log dump` shows",
            )),
            _ => Ok(()),
        }
    }

    /// Keys that were created after the point are expected.
    pub fn adjust(&self, policy: Policy) -> Policy {
        Policy { merge: policy.merge || self.until.is_some() && !policy.delete, ..policy }
    }
}

pub struct PastSource {
    state: StateMachine,
    _watch: MemoryWatch,
}

impl PastSource {
    /// If clusters share the directory, `file` selects one of them.
    pub fn open(
        path: &Path,
        arguments: &PastArguments,
        file: Option<&ClusterConfig>,
    ) -> Result<PastSource, Failure> {
        let _watch = MemoryWatch::beside_server()?;
        let PastArguments { until, assume_committed } = *arguments;
        let cluster = file.map_or("", |file| &file.cluster.id);
        let request =
            Request { path, until, assume_committed, cluster, is_replacing: false, options: "" };
        let source = restore::read(request, &|_| Ok(()))?;
        let cluster = &source.header.cluster_id;
        let position = source.position();
        let summary = format!("cluster {cluster} had {} keys at {position}", source.header.keys);
        if source.header.keys == 0 {
            let text = format!("{summary}: give a point before the entry that deleted them");
            return Err(Failure::new(FALSE, text));
        }
        output::note(&summary);
        Ok(PastSource { state: source.state, _watch })
    }

    fn visit_all(&self, records: Vec<Record>, visit: Visit<'_>) -> Result<(), Failure> {
        let keys_expected = self.state.key_count() as u64;
        let mut records = records.into_iter().peekable();
        while let Some(database) = records.peek().map(|it| it.database) {
            let mut keys = Vec::new();
            let mut values = Vec::new();
            while let Some(record) = records.next_if(|it| it.database == database) {
                keys.push(record.key);
                values.push(Found::Key(Contents::new(record.value, record.expires_at_ms)));
            }
            let mut values = values.into_iter();
            for keys in batches(&keys) {
                let read = &mut |keys: &[Key]| Ok(values.by_ref().take(keys.len()).collect());
                visit(Batch { database, keys_expected, keys, is_stored: true, read })?;
            }
        }
        Ok(())
    }
}

impl Source for PastSource {
    fn libraries(&mut self) -> Result<Libraries, Failure> {
        Ok(Ok(self.state.libraries()))
    }

    fn scan(&mut self, scope: &Scope, visit: Visit<'_>) -> Result<Caveats, Failure> {
        let mut verifier = Verifier::new(true);
        let mut pending = Vec::new();
        let mut pending_bytes = 0;
        snapshot::write(&self.state, &mut |item: &[u8]| {
            let records =
                verifier.item(item).map_err(|it| Failure::new(DAMAGED, it.to_string()))?;
            pending.extend(records.into_iter().filter(|it| scope.contains(it.database, &it.key)));
            // A short key takes many times its size in an item.
            pending_bytes += item.len();
            if pending_bytes + pending.len() * size_of::<Record>() < BATCH_VALUE_BYTES {
                return Ok(());
            }
            pending_bytes = 0;
            self.visit_all(mem::take(&mut pending), visit)
        })?;
        self.visit_all(pending, visit).map(|()| Caveats::default())
    }
}
