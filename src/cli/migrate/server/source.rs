//! A running Redis as a source. It is only read.

use crate::cli::client::resp::Received;

use super::endpoint::Endpoint;
use super::link::{Link, Pipeline};
use super::survey::{self, Info, MOVING_SLOTS, Scan, Sharding};
use super::{leases, read};
use crate::cli::exit::Failure;
use crate::cli::migrate::contents::Key;
use crate::cli::migrate::libraries::Libraries;
use crate::cli::migrate::report::Report;
use crate::cli::migrate::scope::Scope;
use crate::cli::migrate::source::{Batch, Caveats, Source, Visit, batches};
use crate::cli::migrate::spooled::KeyTable;
use crate::cli::output;

pub struct ServerSource {
    link: Link,
    sharding: Sharding,
    leases: leases::Leases,
}

impl ServerSource {
    /// Narrows the scope if the server is one shard.
    pub fn open(
        endpoint: &Endpoint,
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
        Ok(ServerSource { link, sharding, leases })
    }

    /// Reads INFO, and notes any reason not to rely on the server.
    fn examine(&mut self, caveats: &mut Caveats) -> Result<Info, Failure> {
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
        let link = &mut self.link;
        for (database, keys_expected) in survey::databases(link, &before, scope, &mut caveats)? {
            let (mut scan, mut listed) = (Scan::new(database), KeyTable::<0>::default());
            while let Some(page) = scan.next_page(link)? {
                let mut new = Vec::new();
                for key in page {
                    if listed.put(database, &key, [])? && scope.contains(database, &key) {
                        new.push(key);
                    }
                }
                for keys in batches(&new) {
                    let read = &mut |keys: &[Key]| {
                        let mut found = read::keys(link, keys)?;
                        if self.leases.are_reported {
                            leases::add_deadlines(link, &keys[..found.len()], &mut found)?;
                        }
                        Ok(found)
                    };
                    visit(Batch { database, keys_expected, keys, is_stored: false, read })?;
                }
            }
            let size = (database, keys_expected);
            caveats.doubts.extend(survey::hidden_keys(link, &before, scope, size, listed.len())?);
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
        if self.link.try_select(database)?.is_some() {
            // The scan has found this database missing.
            return Ok(vec![false; keys.len()]);
        }
        let mut pipeline = Pipeline::default();
        keys.iter().for_each(|key| pipeline.push(&[b"TYPE", key]));
        let replies = self.link.exchange(&pipeline)?;
        let is_absent = |it: &Received| matches!(it, Received::Text(name) if name == "none");
        // The scan has listed even the keys that the user may not read.
        let is_denied = |it: &Received| it.error().is_some_and(|it| it.starts_with("NOPERM"));
        Ok(replies.iter().map(|reply| !is_absent(reply) && !is_denied(reply)).collect())
    }
}
