//! A running Redis as a source. It is only read.

use std::collections::HashSet;

use crate::cli::client::resp::Received;

use super::changes::{Changes, CommandCounts};
use super::endpoint::Endpoint;
use super::link::{Link, Pipeline};
use super::survey::{self, Info, MOVING_SLOTS, Scan, Sharding};
use super::{leases, read};
use crate::cli::exit::Failure;
use crate::cli::migrate::contents::{Contents, Found, Key};
use crate::cli::migrate::libraries::Libraries;
use crate::cli::migrate::report::{Remark, Report};
use crate::cli::migrate::scope::Scope;
use crate::cli::migrate::source::{Batch, Caveats, Source, Visit, batches};
use crate::cli::migrate::spooled::KeyTable;
use crate::cli::output;

pub struct ServerSource {
    endpoint: Endpoint,
    link: Link,
    /// Present from [`watch`](Self::watch) on.
    changes: Option<Changes>,
    sharding: Sharding,
    leases: leases::Leases,
}

#[derive(Clone, Copy, PartialEq)]
enum Presence {
    Absent,
    /// The user may not read a key of this name.
    Denied,
    Present,
}

impl ServerSource {
    /// Narrows the scope if the server is one shard.
    pub fn open(
        endpoint: Endpoint,
        scope: &mut Scope,
        report: &mut Report,
    ) -> Result<ServerSource, Failure> {
        let mut link = endpoint.connect()?;
        let info = Info::read(&mut link)?;
        let sharding = Sharding::read(&mut link, &info)?;
        // Without it, the replica of a shard redirects every read. Other servers refuse it.
        let reply = link.call(&[b"READONLY"])?;
        if let Some(error) = reply.error()
            && sharding != Sharding::Standalone
            && info.is_replica()
        {
            return Err(link.refusal("READONLY", error).into());
        }
        if let Sharding::Shard(slots) = &sharding {
            report.not_copied.extend(scope.limit_to_shard(slots, "import"))?;
        }
        if scope.database.is_none() && link.detect_ignored_select()? {
            output::warn(&format!(
                "{} ignores SELECT, so its keys go to database 0; --database chooses another",
                link.address
            ));
        }
        let leases = leases::detect(&mut link, report)?;
        report.not_checked.extend(info.unknown_release().as_deref().map(Remark::new))?;
        Ok(ServerSource { endpoint, link, changes: None, sharding, leases })
    }

    pub fn has_failed(&self) -> bool {
        self.link.has_failed
    }

    pub fn reconnect(&mut self) -> Result<(), Failure> {
        let mut link = self.endpoint.connect()?;
        link.call(&[b"READONLY"])?;
        if self.link.ignores_select {
            link.detect_ignored_select()?;
        }
        self.link = link;
        Ok(())
    }

    /// Collects the names of the keys that change from now on, and forgets the earlier ones.
    pub fn watch(&mut self, scope: &Scope) -> Result<(), Failure> {
        self.changes = None;
        self.changes = Some(Changes::start(self.endpoint.connect()?, scope)?);
        Ok(())
    }

    /// See [`Changes::take`].
    pub fn take_changes(&mut self) -> Result<HashSet<Key>, String> {
        self.changes.as_mut().expect("it is being watched").take()
    }

    pub fn command_counts(&mut self) -> Result<CommandCounts, Failure> {
        Ok(CommandCounts::read(&mut self.link)?)
    }

    /// Those within the scope that have keys.
    pub fn databases(
        &mut self,
        info: &Info,
        scope: &Scope,
        caveats: &mut Caveats,
    ) -> Result<Vec<u64>, Failure> {
        let databases = survey::databases_in_use(&mut self.link, info, scope, caveats)?;
        for remarks in [&mut caveats.doubts, &mut caveats.unread] {
            remarks.sort();
            remarks.dedup();
        }
        Ok(databases)
    }

    /// Reads one or more of the first keys.
    pub fn read(&mut self, database: u64, keys: &[Key]) -> Result<Vec<Found>, Failure> {
        self.changes.iter_mut().for_each(Changes::read_if_due);
        self.link.select(database)?;
        let mut found = read::keys(&mut self.link, keys)?;
        if self.leases.are_reported {
            leases::add_deadlines(&mut self.link, &keys[..found.len()], &mut found)?;
        }
        Ok(found)
    }

    pub fn stream_outline(
        &mut self,
        database: u64,
        key: &[u8],
    ) -> Result<Option<Contents>, Failure> {
        self.link.select(database)?;
        Ok(read::stream_outline(&mut self.link, key)?)
    }

    /// For each key, whether the server may have it. It may have any that its user cannot read.
    pub fn may_have(&mut self, database: u64, keys: &[Key]) -> Result<Vec<bool>, Failure> {
        Ok(self.presence(database, keys)?.iter().map(|it| *it != Presence::Absent).collect())
    }

    fn presence(&mut self, database: u64, keys: &[Key]) -> Result<Vec<Presence>, Failure> {
        if self.link.try_select(database)?.is_some() {
            // The scan has found this database missing.
            return Ok(vec![Presence::Absent; keys.len()]);
        }
        let mut pipeline = Pipeline::default();
        keys.iter().for_each(|key| pipeline.push(&[b"TYPE", key]));
        let presence = |reply: &Received| match reply {
            Received::Text(name) if name == "none" => Presence::Absent,
            Received::Error(error) if error.starts_with("NOPERM") => Presence::Denied,
            _ => Presence::Present,
        };
        Ok(self.link.exchange(&pipeline)?.iter().map(presence).collect())
    }

    /// An upper bound on how many keys have been created or deleted since [`watch`](Self::watch).
    fn count_changes(&mut self) -> u64 {
        self.changes.as_mut().map_or(0, Changes::count)
    }

    /// Reads INFO, and notes any reason not to rely on the server.
    pub fn examine(&mut self, caveats: &mut Caveats) -> Result<Info, Failure> {
        let info = Info::read(&mut self.link)?;
        info.doubt().into_iter().for_each(|doubt| caveats.doubt(doubt));
        match Sharding::read(&mut self.link, &info)? {
            Sharding::Unknown(why) => caveats.doubt(why),
            sharding if sharding != self.sharding => caveats.doubt(MOVING_SLOTS),
            _ => {}
        }
        Ok(info)
    }
}

impl Source for ServerSource {
    fn scan(&mut self, scope: &Scope, visit: Visit<'_>) -> Result<Caveats, Failure> {
        let mut caveats = Caveats::default();
        let before = self.examine(&mut caveats)?;
        let databases = survey::databases(&mut self.link, &before, scope, &mut caveats)?;
        for (database, keys_expected) in databases {
            let mut scan = Scan::new(database);
            let mut listed = KeyTable::<0>::default();
            while let Some(page) = scan.next_page(&mut self.link)? {
                let mut new = Vec::new();
                for key in page {
                    if listed.put(database, &key, [])? && scope.contains(database, &key) {
                        new.push(key);
                    }
                }
                for keys in batches(&new) {
                    let read = &mut |keys: &[Key]| self.read(database, keys);
                    visit(Batch { database, keys_expected, keys, is_stored: false, read })?;
                }
            }
            // A scan may miss keys that come and go meanwhile. If those are named, none is lost.
            let known = listed.len() + self.count_changes();
            let size = (database, keys_expected);
            caveats.doubts.extend(survey::hidden_keys(
                &mut self.link,
                &before,
                scope,
                size,
                known,
            )?);
            if self.changes.is_some() {
                caveats.doubts.extend(survey::unnamed_keys(&mut self.link, scope, database)?);
            }
        }
        let after = self.examine(&mut caveats)?;
        let [first, last] = [&before, &after].map(|it| it.change_marker());
        let has_moved = first != last;
        caveats.has_changed = has_moved && before.is_within(scope) && after.is_within(scope);
        caveats.may_have_changed = has_moved || last.is_none();
        Ok(caveats)
    }

    fn libraries(&mut self) -> Result<Libraries, Failure> {
        let libraries = survey::libraries(&mut self.link)?;
        // A server may lack or forbid the command. That matters only if it has functions.
        if libraries.is_err() && Info::read(&mut self.link)?.number("number_of_functions") < Some(1)
        {
            return Ok(Ok(Vec::new()));
        }
        Ok(libraries)
    }

    fn has_gained(&mut self, database: u64, keys: &[Key]) -> Result<Vec<bool>, Failure> {
        // The scan has listed even the keys that the user may not read.
        Ok(self.presence(database, keys)?.iter().map(|it| *it == Presence::Present).collect())
    }
}
