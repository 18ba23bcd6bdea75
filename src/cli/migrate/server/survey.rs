//! What a server says about itself: its health, databases, hash slots and key names.
//!
//! Its user may not be allowed to ask. Each question therefore has a fallback, and what cannot be
//! found out becomes a *doubt*: a remark that keeps the migration from counting as verified.
//!
//! Only SCAN decides which keys there are. Servers that keep their keys on disk count them late or
//! not at all, so DBSIZE and INFO can only show that a scan has missed some.

use std::collections::BTreeMap;

use crate::cli::client::resp::Received;
use crate::config::limits::DATABASES;

use super::link::{Interruption, Link, code, items, page, pairs, strings};
use crate::cli::migrate::contents::Key;
use crate::cli::migrate::libraries::Libraries;
use crate::cli::migrate::report::Remark;
use crate::cli::migrate::scope::{Scope, Slots};
use crate::cli::migrate::source::{BATCH_KEYS, Caveats};

/// How many databases are tried if INFO does not list them.
const PROBED_DATABASES_MAX: u64 = 1024;

/// A primary pings its replicas every 10 s by default.
const SILENT_SECONDS_MAX: u64 = 30;

/// The field of INFO that has a product's version, and the newest release whose data is known. A
/// Valkey or a raft-server also has a `redis_version`, so that comes last.
const KNOWN_RELEASES: [(&str, &str, &str); 3] = [
    ("raft_server_version", "raft-server", env!("CARGO_PKG_VERSION")),
    ("valkey_version", "Valkey", "9.2"),
    ("redis_version", "Redis", "8.12"),
];

/// The fields of INFO. If that is refused, the few that HELLO has too.
pub struct Info {
    fields: BTreeMap<String, String>,
    has_keyspace: bool,
}

impl Info {
    pub fn read(link: &mut Link) -> Result<Info, Interruption> {
        let text = link.call(&[b"INFO"])?.into_strings().concat();
        let text = String::from_utf8_lossy(&text);
        let fields = text.lines().filter_map(|line| line.split_once(':'));
        let fields = fields.map(|(name, value)| (name.to_owned(), value.to_owned())).collect();
        let mut info = Info { fields, has_keyspace: text.contains("# Keyspace") };
        if info.get("role").is_none() {
            let mut version_field = "redis_version";
            for (name, value) in pairs(strings(link.call(&[b"HELLO", b"2"])?)) {
                if name == b"server" && value == b"valkey" {
                    version_field = "valkey_version";
                }
                let (name, value) = match &name[..] {
                    b"role" => ("role", String::from_utf8_lossy(&value).into_owned()),
                    b"version" => (version_field, String::from_utf8_lossy(&value).into_owned()),
                    b"mode" => ("cluster_enabled", u8::from(value == b"cluster").to_string()),
                    _ => continue,
                };
                info.fields.entry(name.to_owned()).or_insert(value);
            }
        }
        Ok(info)
    }

    pub fn get(&self, name: &str) -> Option<&str> {
        self.fields.get(name).map(String::as_str)
    }

    pub fn number(&self, name: &str) -> Option<u64> {
        self.get(name)?.parse().ok()
    }

    /// A newer release may have added to a known type what its usual commands do not show, as Redis
    /// has done twice with deadlines. Returns a remark on such a server.
    pub fn unknown_release(&self) -> Option<String> {
        let (version, product, known) = KNOWN_RELEASES
            .iter()
            .find_map(|(field, product, known)| Some((self.get(field)?, product, known)))?;
        let release = |text: &str| -> Vec<u64> {
            text.split('.').take(2).map(|number| number.parse().unwrap_or(0)).collect()
        };
        (release(version) > release(known)).then(|| {
            format!(
                "whether the keys have properties that this command does not know: the source is \
                 {product} {version}, and the newest known release is {known}. All else is compared"
            )
        })
    }

    pub fn is_replica(&self) -> bool {
        self.get("role").is_some_and(|role| role != "master")
    }

    /// Why the server may not hold the current data.
    pub fn doubt(&self) -> Option<&'static str> {
        let is_set = |name| self.number(name).is_some_and(|number| number > 0);
        let silent_seconds = self.number("master_last_io_seconds_ago").unwrap_or(0);
        Some(match self.get("master_link_status") {
            _ if self.get("role").is_none() => {
                "whether the source is a replica that is out of date: allow its user INFO"
            }
            _ if is_set("loading") || is_set("async_loading") => {
                "the source is still loading its data: run again when it has finished"
            }
            _ if !self.is_replica() => return None,
            None => "whether the source, a replica, is in sync: allow its user INFO",
            Some("up") if silent_seconds <= SILENT_SECONDS_MAX => return None,
            Some(_) => {
                "the source is a replica that is not in sync with its primary, so keys may be \
                 missing or out of date: run again when it is, or use the primary"
            }
        })
    }

    /// Differs between two readings if the server was written to, restarted or saved in between.
    pub fn change_marker(&self) -> Option<[Option<&str>; 3]> {
        if let Some(index) = self.get("raft_last_change_index") {
            return Some([self.get("run_id"), Some(index), None]);
        }
        let changes = self.get("rdb_changes_since_last_save")?;
        Some([self.get("run_id"), Some(changes), self.get("rdb_last_save_time")])
    }

    /// Whether the scope covers all keys of the server, so that any write to it concerns the scope.
    /// A shard has no keys outside its hash slots.
    pub fn is_within(&self, scope: &Scope) -> bool {
        let is_only = |only| self.has_keyspace && self.databases().all(|it| it == only);
        !scope.has_pattern() && scope.database.is_none_or(is_only)
    }

    /// The databases that have keys.
    fn databases(&self) -> impl Iterator<Item = u64> {
        self.fields.keys().filter_map(|name| name.strip_prefix("db")?.parse().ok())
    }

    /// Whether it counts any key. If it does not, it may also omit databases that have keys.
    fn has_counted_keys(&self) -> bool {
        let has_keys = |database| self.database_field(database, "keys=") > 0;
        self.has_keyspace && self.databases().any(has_keys)
    }

    fn database_field(&self, database: u64, name: &str) -> u64 {
        let mut fields = self.get(&format!("db{database}")).unwrap_or_default().split(',');
        fields.find_map(|it| it.strip_prefix(name)?.parse().ok()).unwrap_or(0)
    }

    /// How many keys DBSIZE may count that SCAN rightly omits: a replica keeps an expired key until
    /// its primary deletes it.
    fn expired_keys_max(&self, database: u64) -> u64 {
        if self.is_replica() { self.database_field(database, "expires=") } else { 0 }
    }
}

/// A server's part in a Redis Cluster.
#[derive(PartialEq)]
pub enum Sharding {
    /// It is not in one.
    Standalone,
    Shard(Slots),
    /// With the reason.
    Unknown(&'static str),
}

impl Sharding {
    pub fn read(link: &mut Link, info: &Info) -> Result<Sharding, Interruption> {
        if info.get("cluster_enabled") != Some("1") {
            return Ok(Sharding::Standalone);
        }
        let text = link.call(&[b"CLUSTER", b"NODES"])?.into_strings().concat();
        Ok(Sharding::parse(&String::from_utf8_lossy(&text)))
    }

    /// A line is: id, address, flags, the id of its primary, four more words, and the slots.
    fn parse(nodes: &str) -> Sharding {
        let lines = nodes.lines().map(|line| line.split(' ').collect::<Vec<_>>());
        let lines: Vec<_> = lines.filter(|words| words.len() >= 8).collect();
        let own = lines.iter().find(|words| words[2].split(',').any(|flag| flag == "myself"));
        let primary = own.and_then(|own| lines.iter().find(|it| it[0] == own[3])).or(own);
        let Some(primary) = primary else {
            return Sharding::Unknown(
                "which hash slots the shard has: allow its user CLUSTER NODES",
            );
        };
        match Slots::parse(&primary[8..]) {
            Some(slots) => Sharding::Shard(slots),
            None => Sharding::Unknown(MOVING_SLOTS),
        }
    }
}

pub const MOVING_SLOTS: &str =
    "hash slots are moving between the shards: run again when the resharding has ended";

const MAY_IGNORE_SELECT: &str = "the databases that INFO does not list, and that look like \
    database 0: the server may ignore SELECT, so choose one database with --database";

/// Whether an error from SELECT means that there is no such database.
pub fn is_missing_database(error: &str) -> bool {
    error.contains("out of range") || error.contains("cluster mode")
}

/// The databases within the scope, each with the number of keys that the server claims for it.
pub fn databases(
    link: &mut Link,
    info: &Info,
    scope: &Scope,
    caveats: &mut Caveats,
) -> Result<Vec<(u64, u64)>, Interruption> {
    let probed = if info.has_counted_keys() { DATABASES as u64 } else { PROBED_DATABASES_MAX + 1 };
    let numbers: Vec<u64> = match scope.database {
        Some(only) => vec![only],
        None => (0..probed).chain(info.databases().filter(|number| *number >= probed)).collect(),
    };
    let mut databases = Vec::new();
    for number in numbers {
        match link.try_select(number)? {
            None if number == PROBED_DATABASES_MAX && !info.has_keyspace => {
                caveats.doubt(&format!("the databases from {number} on: INFO is refused"));
            }
            None => match size(link)? {
                keys if databases.first() == Some(&(0, keys))
                    && is_unlisted(link, number, keys)? =>
                {
                    caveats.doubt(MAY_IGNORE_SELECT)
                }
                keys => databases.push((number, keys)),
            },
            Some(error)
                if scope.database.is_some() || !["ERR", "NOPERM"].contains(&code(&error)) =>
            {
                return Err(link.refusal("SELECT", &error));
            }
            Some(error) if info.databases().any(|it| it == number) => {
                caveats
                    .unread
                    .push(Remark::on_database(number, &format!("SELECT is refused: {error}")));
            }
            Some(_)
                if info.has_counted_keys() || info.has_keyspace && number < DATABASES as u64 => {}
            Some(_) if info.has_keyspace => break,
            Some(error) if is_missing_database(&error) => break,
            Some(_) => {
                caveats.doubt(&format!(
                    "the databases from {number} on, because {} refuses both SELECT and INFO: \
                     allow one of them, or choose one database with --database",
                    link.address
                ));
                break;
            }
        }
    }
    Ok(databases)
}

/// Whether INFO lists database 0, but not this one, although DBSIZE counts `keys` in it.
fn is_unlisted(link: &mut Link, database: u64, keys: u64) -> Result<bool, Interruption> {
    if keys == 0 {
        return Ok(false);
    }
    let listed = Vec::from_iter(Info::read(link)?.databases());
    Ok(listed.contains(&0) && !listed.contains(&database) && size(link)? > 0)
}

/// Those of the [`databases`] that have keys.
pub fn databases_in_use(
    link: &mut Link,
    info: &Info,
    scope: &Scope,
    caveats: &mut Caveats,
) -> Result<Vec<u64>, Interruption> {
    let sizes = databases(link, info, scope, caveats)?.into_iter();
    Ok(sizes.filter(|(_, keys)| *keys > 0).map(|(database, _)| database).collect())
}

fn size(link: &mut Link) -> Result<u64, Interruption> {
    match link.require(&[b"DBSIZE"])? {
        Received::Integer(keys @ 0..) => Ok(keys.unsigned_abs()),
        _ => Err(link.refusal("DBSIZE", "its reply is not a number")),
    }
}

/// Lists the keys of a database, a page at a time. It may return a key twice.
pub struct Scan {
    database: u64,
    /// `None` after the last page.
    cursor: Option<Vec<u8>>,
}

impl Scan {
    pub fn new(database: u64) -> Scan {
        Scan { database, cursor: Some(b"0".to_vec()) }
    }

    pub fn next_page(&mut self, link: &mut Link) -> Result<Option<Vec<Key>>, Interruption> {
        let Some(cursor) = self.cursor.take() else { return Ok(None) };
        link.select(self.database)?;
        let count = BATCH_KEYS.to_string();
        let reply = link.require(&[b"SCAN", &cursor, b"COUNT", count.as_bytes()])?;
        let (cursor, keys) =
            page(reply).ok_or_else(|| link.refusal("SCAN", "its reply is malformed"))?;
        self.cursor = Some(cursor).filter(|cursor| cursor != b"0");
        Ok(Some(keys))
    }
}

/// After a scan has found `listed` different keys: a doubt if the database has more. A raft-server
/// hides those that the user may not read. `keys_before` is the size before the scan.
pub fn hidden_keys(
    link: &mut Link,
    info: &Info,
    scope: &Scope,
    (database, keys_before): (u64, u64),
    listed: u64,
) -> Result<Option<Remark>, Interruption> {
    link.select(database)?;
    let keys = keys_before.min(size(link)?);
    if listed + info.expired_keys_max(database) >= keys {
        return Ok(None);
    }
    // PREFIX needs the right to read every key that could have the prefix.
    if let Some(prefix) = scope.prefix()
        && link.call(&[b"PREFIX", prefix, b"LIMIT", b"1"])?.error().is_none()
    {
        return Ok(None);
    }
    let text = format!(
        "{} lists only {listed} of its {keys} keys: let its user read all keys, or choose \
         readable ones with --match",
        link.address
    );
    Ok(Some(Remark::on_database(database, &text)))
}

/// A raft-server neither lists the keys that the user may not read, nor names them when they
/// change. While keys change, no count shows whether there are any. Returns a doubt if there
/// may be.
pub fn unnamed_keys(
    link: &mut Link,
    scope: &Scope,
    database: u64,
) -> Result<Option<Remark>, Interruption> {
    link.select(database)?;
    let reply = link.call(&[b"PREFIX", scope.prefix().unwrap_or_default(), b"LIMIT", b"1"])?;
    let is_denied = reply.error().is_some_and(|error| error.starts_with("NOPERM"));
    let text = format!(
        "{} may hide keys: let its user read all keys, or choose readable ones with --match",
        link.address
    );
    Ok(is_denied.then(|| Remark::on_database(database, &text)))
}

pub fn libraries(link: &mut Link) -> Result<Libraries, Interruption> {
    let reply = link.call(&[b"FUNCTION", b"LIST", b"WITHCODE"])?;
    if let Some(error) = reply.error() {
        return Ok(Err(format!("FUNCTION LIST fails: {error}")));
    }
    let code = |library| {
        let fields = items(library);
        let mut pairs = fields.as_chunks().0.iter();
        pairs.find_map(|pair| match pair {
            [Received::Bulk(name), Received::Bulk(code)] if name == b"library_code" => {
                Some(code.clone())
            }
            _ => None,
        })
    };
    let libraries: Option<_> = items(reply).into_iter().map(code).collect();
    Ok(libraries.ok_or_else(|| "FUNCTION LIST does not show their code".to_owned()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_a_release_after_the_known_ones_gets_a_remark() {
        for (fields, is_unknown) in [
            (&[("redis_version", "8.12.7")][..], false),
            (&[("redis_version", "8.9.0")], false),
            (&[("redis_version", "8.14.0")], true),
            (&[("redis_version", "7.2.4"), ("valkey_version", "9.2.2")], false),
            (&[("redis_version", "7.2.4"), ("valkey_version", "10.0.0")], true),
            (&[("redis_version", "7.4.0"), ("raft_server_version", "99.0.0")], true),
        ] {
            let owned = fields.iter().map(|(name, value)| (name.to_string(), value.to_string()));
            let info = Info { fields: owned.collect(), has_keyspace: true };
            assert_eq!(info.unknown_release().is_some(), is_unknown, "{fields:?}");
        }
    }

    #[test]
    fn a_shard_has_the_slots_of_its_primary_unless_some_are_moving() {
        let nodes = |own: [&str; 2], slots: &str| {
            let [primary, replica] = own;
            Sharding::parse(&format!(
                "a h:1@2 {primary}master - 0 0 1 connected {slots}\n\
                 b h:3@4 {replica}slave a 0 0 1 connected\n\
                 c h:5@6 master - 0 0 2 connected 100-16383\n"
            ))
        };
        let shard = Sharding::Shard(Slots::parse(&["0-7", "8", "9"]).expect("they are valid"));
        assert!(nodes(["myself,", ""], "0-8 9") == shard);
        assert!(nodes(["", "myself,"], "0-9") == shard);
        assert!(nodes(["myself,", ""], "0-9 [9->-c]") == Sharding::Unknown(MOVING_SLOTS));
        assert!(matches!(Sharding::parse(""), Sharding::Unknown(_)));
    }
}
