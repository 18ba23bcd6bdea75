//! The server that a migration writes to: the cluster, or a Redis.
//!
//! If a server of the cluster fails, the work continues on another. A Redis has no other.

use std::collections::{BTreeMap, HashSet};
use std::thread;
use std::time::{Duration, Instant};

use crate::cli::client::{Connector, Rejection};
use crate::config::limits::DATABASES;

use super::changes::Changes;
use super::endpoint::Endpoint;
use super::link::{Interruption, Link};
use super::read;
use super::survey::{self, Info, Scan, Sharding};
use super::write::{Change, Writer, is_temporary};
use crate::cli::exit::{DENIED, FAILED, Failure};
use crate::cli::migrate::contents::{Contents, Found, Key};
use crate::cli::migrate::key_set::{KeySet, Occurrence};
use crate::cli::migrate::libraries::Libraries;
use crate::cli::migrate::report::Report;
use crate::cli::migrate::scope::Scope;
use crate::cli::migrate::source::Caveats;
use crate::cli::migrate::spooled::List;

/// How long the cluster may be unavailable.
const RETRY_FOR: Duration = Duration::from_secs(60);

const RETRY_PAUSE: Duration = Duration::from_millis(300);

pub struct Target {
    connection: Connection,
    writer: Writer,
    /// How many keys a Redis had evicted before this run.
    evicted_keys: Option<u64>,
    /// Present from [`watch`](Self::watch) on.
    changes: Option<Changes>,
}

enum Connection {
    Redis(Link),
    Cluster { addresses: Vec<String>, connector: Connector, link: Option<Link> },
}

impl Target {
    pub fn cluster(mut addresses: Vec<String>, connector: Connector) -> Result<Target, Failure> {
        let link = Some(open_any(&mut addresses, &connector)?);
        let connection = Connection::Cluster { addresses, connector, link };
        Ok(Target { connection, writer: Writer::new(false), evicted_keys: None, changes: None })
    }

    /// Narrows the scope if the Redis is one shard.
    pub fn redis(
        endpoint: &Endpoint,
        scope: &mut Scope,
        report: &mut Report,
    ) -> Result<Target, Failure> {
        let mut link = endpoint.connect()?;
        let info = Info::read(&mut link)?;
        if info.is_replica() {
            let text = format!("{} is a replica: export to its primary", link.address);
            return Err(Failure::new(FAILED, text));
        }
        let sharding = Sharding::read(&mut link, &info)?;
        match &sharding {
            Sharding::Standalone => {}
            Sharding::Shard(slots) => {
                report.not_copied.extend(scope.limit_to_shard(slots, "export to"))?
            }
            Sharding::Unknown(why) => {
                return Err(Failure::new(FAILED, format!("{}: cannot check {why}", link.address)));
            }
        }
        if scope.database.is_none() {
            link.detect_ignored_select()?;
        }
        let writer = Writer::new(sharding != Sharding::Standalone);
        let evicted_keys = info.number("evicted_keys");
        Ok(Target { connection: Connection::Redis(link), writer, evicted_keys, changes: None })
    }

    pub fn has_evicted(&mut self) -> Result<bool, Failure> {
        let Connection::Redis(link) = &mut self.connection else { return Ok(false) };
        Ok(Info::read(link)?.number("evicted_keys") > self.evicted_keys)
    }

    /// From now on, a key that exists at the moment of its write is refused.
    pub fn never_overwrite(&mut self) {
        self.writer.never_overwrites = true;
    }

    fn is_cluster(&self) -> bool {
        matches!(self.connection, Connection::Cluster { .. })
    }

    /// What messages call it.
    pub fn name(&self) -> &'static str {
        if self.is_cluster() { "the cluster" } else { "Redis" }
    }

    /// Why the target cannot hold this database, if it cannot.
    pub fn refuses_database(&mut self, database: u64) -> Result<Option<String>, Failure> {
        if self.is_cluster() {
            let text = format!("the cluster has only {DATABASES} databases");
            return Ok((database >= DATABASES as u64).then_some(text));
        }
        let error = self.connection.retrying(|link| link.try_select(database))?;
        Ok(error.map(|error| format!("Redis refuses SELECT: {error}")))
    }

    /// Reads one or more of the first keys.
    pub fn read(&mut self, database: u64, keys: &[Key]) -> Result<Vec<Found>, Failure> {
        self.changes.iter_mut().for_each(Changes::read_if_due);
        self.connection.retrying(|link| link.select(database).and_then(|()| read::keys(link, keys)))
    }

    pub fn stream_outline(
        &mut self,
        database: u64,
        key: &[u8],
    ) -> Result<Option<Contents>, Failure> {
        self.connection.retrying(|link| {
            link.select(database)?;
            read::stream_outline(link, key)
        })
    }

    /// Those within the scope that have keys.
    pub fn databases(&mut self, scope: &Scope) -> Result<Vec<u64>, Failure> {
        if let Some(only) = scope.database
            && self.refuses_database(only)?.is_some()
        {
            return Ok(Vec::new());
        }
        self.connection.retrying(|link| {
            let info = Info::read(link)?;
            survey::databases_in_use(link, &info, scope, &mut Caveats::default())
        })
    }

    /// Collects the names of the cluster's keys that change from now on, whoever changes them.
    pub fn watch(&mut self, scope: &Scope) -> Result<(), Failure> {
        self.changes = None;
        // The link that has just worked becomes the one for the changes.
        self.connection.retrying(|link| link.require(&[b"DBSIZE"]))?;
        let Connection::Cluster { link, .. } = &mut self.connection else {
            unreachable!("only an import follows its source")
        };
        self.changes = Some(Changes::start(link.take().expect("it has just been used"), scope)?);
        Ok(())
    }

    pub fn stop_watching(&mut self) {
        self.changes = None;
    }

    /// See [`Changes::take`].
    pub fn take_changes(&mut self) -> Result<HashSet<Key>, String> {
        self.changes.as_mut().expect("it is being watched").take()
    }

    /// Returns the keys that the target has refused, with its errors.
    pub fn write<'a>(
        &mut self,
        database: u64,
        changes: &[Change<'a>],
    ) -> Result<Vec<(&'a [u8], String)>, Failure> {
        self.connection.retrying(|link| self.writer.write(link, database, changes))
    }

    pub fn libraries(&mut self) -> Result<Libraries, Failure> {
        self.connection.retrying(survey::libraries)
    }

    /// Returns the target's error, if any.
    pub fn load_library(&mut self, code: &[u8], replaces: bool) -> Result<Option<String>, Failure> {
        let words: &[&[u8]] = match replaces {
            true => &[b"FUNCTION", b"LOAD", b"REPLACE", code],
            false => &[b"FUNCTION", b"LOAD", code],
        };
        self.connection.retrying(|link| Ok(link.call(words)?.error().map(str::to_owned)))
    }

    /// Removes the temporary keys that failed attempts have left behind.
    pub fn clean_up(&mut self) -> Result<(), Failure> {
        self.connection.retrying(|link| self.writer.remove_abandoned(link))
    }

    /// The keys within the scope other than `known`, and what could not be listed.
    pub fn list(
        &mut self,
        scope: &Scope,
        known: &KeySet,
    ) -> Result<(List<(u64, Key)>, Caveats), Failure> {
        self.connection.retrying(|link| {
            let mut keys = List::default();
            let mut caveats = Caveats::default();
            match list(link, scope, known, &mut keys, &mut caveats) {
                Err(Interruption::Denied(text) | Interruption::Refused(text)) => {
                    caveats.doubt(&text)
                }
                result => result?,
            }
            Ok((keys, caveats))
        })
    }
}

fn list(
    link: &mut Link,
    scope: &Scope,
    known: &KeySet,
    keys: &mut List<(u64, Key)>,
    caveats: &mut Caveats,
) -> Result<(), Interruption> {
    if let Some(only) = scope.database
        && link.try_select(only)?.is_some_and(|error| survey::is_missing_database(&error))
    {
        return Ok(());
    }
    let info = Info::read(link)?;
    let sizes = survey::databases(link, &info, scope, caveats)?;
    let mut listed = KeySet::default();
    for &(database, _) in &sizes {
        let mut scan = Scan::new(database);
        while let Some(page) = scan.next_page(link)? {
            page.iter().try_for_each(|key| listed.insert(database, key))?;
        }
    }
    let mut counts = BTreeMap::new();
    listed.compare(known, |database, key, occurrence| {
        *counts.entry(database).or_default() += u64::from(occurrence != Occurrence::Repeated);
        let is_extra = occurrence == Occurrence::OnlyHere
            && scope.contains(database, key)
            && !is_temporary(key);
        if is_extra { keys.push(&(database, key.to_vec())) } else { Ok(()) }
    })?;
    for size in sizes {
        let count = counts.get(&size.0).copied().unwrap_or(0);
        caveats.doubts.extend(survey::hidden_keys(link, &info, scope, size, count)?);
    }
    Ok(())
}

impl Connection {
    /// Runs `work`, and again from its start while the cluster is unavailable.
    fn retrying<T>(
        &mut self,
        mut work: impl FnMut(&mut Link) -> Result<T, Interruption>,
    ) -> Result<T, Failure> {
        let (addresses, connector, link) = match self {
            Connection::Redis(link) => return Ok(work(link)?),
            Connection::Cluster { addresses, connector, link } => (addresses, connector, link),
        };
        let mut failing_since = None;
        loop {
            let failure = match link.take().map_or_else(|| open_any(addresses, connector), Ok) {
                Ok(mut open) => match work(&mut open) {
                    Err(it @ (Interruption::Closed(_) | Interruption::Unavailable(_))) => it.into(),
                    result => {
                        *link = Some(open);
                        return Ok(result?);
                    }
                },
                Err(failure) => failure,
            };
            if failing_since.get_or_insert_with(Instant::now).elapsed() >= RETRY_FOR {
                return Err(failure);
            }
            thread::sleep(RETRY_PAUSE);
        }
    }
}

/// Without this check, a missing password would be reported once for each key.
fn open(address: &str, connector: &Connector) -> Result<Link, Failure> {
    let mut link = Link::open(address, connector)?;
    let error = match link.call(&[b"PING"]) {
        Ok(reply) => reply.error().filter(|it| !it.starts_with("NOPERM")).map(str::to_owned),
        // The server is starting, and the work will be retried.
        Err(Interruption::Unavailable(text)) if text.contains("LOADING") => {
            // If this is wrong, hashes are listed with the server's error.
            link.features.has_field_deadlines = true;
            return Ok(link);
        }
        Err(interruption) => return Err(interruption.into()),
    };
    match error.and_then(|error| Rejection::in_reply(error.as_bytes())) {
        Some(denial) => Err(Failure::new(DENIED, format!("{address} {denial}"))),
        None => Ok(link.detect_field_deadlines().map(|()| link)?),
    }
}

/// Starts after the address that was used last.
fn open_any(addresses: &mut [String], connector: &Connector) -> Result<Link, Failure> {
    let mut failure = Failure::usage("no server's address is known");
    for _ in 0..addresses.len() {
        let link = open(&addresses[0], connector);
        addresses.rotate_left(1);
        match link {
            Ok(link) => return Ok(link),
            Err(last) => failure = last,
        }
    }
    Err(failure)
}
