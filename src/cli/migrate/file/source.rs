//! A file as a source. All of it is checked when it is opened, so a damaged file writes nothing.

use std::collections::{BTreeMap, BTreeSet};
use std::io::{self, IsTerminal};
use std::ops::Range;
use std::os::unix::fs::FileTypeExt;
use std::path::Path;

use crate::config::is_standard_stream;
use crate::kv::rdb::{FIELD_DEADLINE_MS_MAX, Item, Record, Value};

use super::append_only::{self, HAS_COMMANDS, LACKS_MANIFEST};
use super::auxiliary::Meaning;
use super::reader::Reader;
use super::{Format, items};
use crate::cli::backup::file_kind::FileKind;
use crate::cli::backup::spool::Spool;
use crate::cli::exit::Failure;
use crate::cli::migrate::contents::{Contents, Found, Key};
use crate::cli::migrate::fields;
use crate::cli::migrate::key_set::{KeySet, Occurrence};
use crate::cli::migrate::libraries::Libraries;
use crate::cli::migrate::passes::Policy;
use crate::cli::migrate::report::Remark;
use crate::cli::migrate::scope::Scope;
use crate::cli::migrate::source::{
    BATCH_KEYS, BATCH_VALUE_BYTES, Batch, Caveats, Source, Visit, batches,
};
use crate::cli::output;

const MORE_FOLLOWS: &str = "what follows the RDB data in the file: if it is an append-only file, \
                            load it into Redis and import from there";

const UNKNOWN_FORMAT: &str = "it is not an RDB file, JSON lines or a backup; convert other data, \
                              such as CSV, to lines like \
                              {\"key\":\"k\",\"type\":\"string\",\"value\":\"v\"}";

/// The years 2001 to 9999. Other numbers are in another unit, or are a time to live, or the -1 with
/// which Redis reports that a key does not expire.
const PLAUSIBLE_DEADLINES_MS: Range<i64> = 1_000_000_000_000..253_402_300_800_000;

const IMPLAUSIBLE_FIELD: &str = "a field expires before 2001 or after 4199: give a Unix time in \
                                 milliseconds, or leave it out if the field does not expire";

/// How many unknown auxiliary fields the report names, and how much of each name.
const UNKNOWN_FIELDS_MAX: usize = 20;
const FIELD_NAME_BYTES_MAX: usize = 100;

pub struct FileSource {
    stored: Stored,
    keys_by_database: BTreeMap<u64, u64>,
    /// Why the file may lack some data, or have data that is not copied.
    doubts: Vec<String>,
    libraries: Vec<Vec<u8>>,
}

enum Stored {
    File(Spool, Format),
    Backup(Spool),
}

impl FileSource {
    /// The contents decide the format. `-` is standard input.
    pub fn open(path: &Path) -> Result<FileSource, Failure> {
        let base = if is_standard_stream(path) { None } else { append_only::complete_base(path)? };
        let path = base.as_deref().unwrap_or(path);
        check_path(path)?;
        let file = Spool::open_as(path, |start| {
            matches!(FileKind::of(start), FileKind::Backup | FileKind::Rdb | FileKind::Json)
        })?;
        let format = match FileKind::of(&file) {
            FileKind::Backup => return FileSource::of_backup(file),
            FileKind::Rdb => Format::Rdb,
            FileKind::Json => Format::Json,
            FileKind::Commands => return Err(append_only::refusal(file.name(), HAS_COMMANDS)),
            FileKind::Wrapped(advice) => return Err(file.unusable(&advice)),
            FileKind::Unknown => return Err(file.unusable(UNKNOWN_FORMAT)),
        };
        let mut doubts = Vec::new();
        let mut libraries = Vec::new();
        let (keys_by_database, saved_unix_s) =
            check_contents(&file, format, base.is_some(), &mut doubts, &mut libraries)?;
        if keys_by_database.is_empty() && libraries.is_empty() {
            let text = format!("{} has no keys: check what has written it", file.name().display());
            match format {
                // Only an RDB file has an end, which shows that it is complete.
                Format::Rdb | Format::Valkey => output::warn(&text),
                Format::Json => return Err(Failure::usage(format!("the empty file {text}"))),
            }
        }
        if format == Format::Rdb {
            doubts.extend(append_only::doubt_about(path, saved_unix_s));
        }
        Ok(FileSource { stored: Stored::File(file, format), keys_by_database, doubts, libraries })
    }

    pub fn of_backup(backup: Spool) -> Result<FileSource, Failure> {
        let mut keys_by_database = BTreeMap::new();
        let mut libraries = Vec::new();
        for item in items(&backup)? {
            match item? {
                Item::Record(record) => *keys_by_database.entry(record.database).or_default() += 1,
                Item::Library(code) => libraries.push(code),
                _ => {}
            }
        }
        let stored = Stored::Backup(backup);
        Ok(FileSource { stored, keys_by_database, doubts: Vec::new(), libraries })
    }

    /// Refuses `--delete` if there are no keys, as when the command that writes a file has failed,
    /// or the wrong cluster was named. `name` is what the message calls the source.
    pub fn check_deletion(&self, policy: Policy, name: &str) -> Result<(), Failure> {
        if policy.delete && self.keys_by_database.is_empty() {
            return Err(Failure::usage(format!(
                "{name} has no keys, so --delete is refused; check that it is the right source, \
                 or use FLUSHALL to delete all keys of the target"
            )));
        }
        Ok(())
    }

    /// Returns whether the file has more than these items.
    fn for_each(
        &self,
        mut visit: impl FnMut(Item) -> Result<(), Failure>,
    ) -> Result<bool, Failure> {
        match &self.stored {
            Stored::Backup(backup) => items(backup)?.try_for_each(|it| visit(it?)).map(|()| false),
            Stored::File(file, format) => {
                let mut reader = Reader::new(file, *format)?;
                while let Some(item) = reader.next_item()? {
                    visit(item)?;
                }
                reader.has_more()
            }
        }
    }

    fn visit_all(&self, pending: Pending, visit: Visit<'_>) -> Result<(), Failure> {
        for (database, (keys, found)) in pending.by_database {
            let keys_expected = self.keys_by_database.get(&database).copied().unwrap_or(0);
            let mut found = found.into_iter();
            for keys in batches(&keys) {
                let mut values = Vec::from_iter(found.by_ref().take(keys.len()));
                let read = &mut |keys: &[Key]| Ok(values.drain(..keys.len()).collect());
                visit(Batch { database, keys_expected, keys, is_stored: true, read })?;
            }
        }
        Ok(())
    }
}

/// The keys that have been read and not yet visited. A file may mix its databases.
#[derive(Default)]
struct Pending {
    by_database: BTreeMap<u64, (Vec<Key>, Vec<Found>)>,
    keys: usize,
    value_bytes: usize,
}

impl Pending {
    fn push(&mut self, database: u64, key: Key, found: Found) {
        self.keys += 1;
        self.value_bytes += key.len();
        if let Found::Key(contents) = &found {
            self.value_bytes += value_bytes(&contents.value);
        }
        let (keys, all_found) = self.by_database.entry(database).or_default();
        keys.push(key);
        all_found.push(found);
    }

    fn is_full(&self) -> bool {
        self.keys == BATCH_KEYS || self.value_bytes >= BATCH_VALUE_BYTES
    }

    fn last_mut(&mut self, database: u64) -> Option<&mut Found> {
        self.by_database.get_mut(&database)?.1.last_mut()
    }
}

fn value_bytes(value: &Value) -> usize {
    let of_string = |string: &Vec<u8>| size_of_val(string) + string.len();
    let of_pair = |(name, value): &(Vec<u8>, Vec<u8>)| of_string(name) + of_string(value);
    match value {
        Value::String(string) => of_string(string),
        Value::List(items) | Value::Set(items) => items.iter().map(of_string).sum(),
        Value::SortedSet(members) => members.iter().map(|(member, _)| of_string(member)).sum(),
        Value::Hash(fields) => fields.iter().map(of_pair).sum(),
        Value::ExpiringHash(it) => {
            it.iter().map(|it| of_string(&it.name) + of_string(&it.value)).sum()
        }
        Value::Stream(stream) => stream.entries.iter().flat_map(|it| &it.fields).map(of_pair).sum(),
    }
}

fn has_plausible_fields(value: &Value) -> bool {
    let plausible_ms = PLAUSIBLE_DEADLINES_MS.start..=FIELD_DEADLINE_MS_MAX.cast_signed();
    fields::of(value).filter_map(|(_, _, at_ms)| at_ms).all(|at_ms| plausible_ms.contains(&at_ms))
}

impl Source for FileSource {
    fn libraries(&mut self) -> Result<Libraries, Failure> {
        Ok(Ok(self.libraries.clone()))
    }

    fn scan(&mut self, scope: &Scope, visit: Visit<'_>) -> Result<Caveats, Failure> {
        let mut caveats = Caveats::default();
        let mut pending = Pending::default();
        self.doubts.iter().for_each(|doubt| caveats.doubt(doubt));
        let is_json = matches!(self.stored, Stored::File(_, Format::Json));
        // The database of the previous key, if that key is within the scope.
        let mut previous = None;
        let has_more = self.for_each(|item| {
            let (database, key, found) = match item {
                Item::Record(Record { database, key, expires_at_ms: Some(at_ms), .. })
                    if is_json && at_ms < PLAUSIBLE_DEADLINES_MS.start =>
                {
                    let why = format!(
                        "expires_at_ms is {at_ms}, which is before 2001: give a Unix time in \
                         milliseconds, or leave it out if the key does not expire"
                    );
                    (database, key, Found::Unreadable(why))
                }
                Item::Record(Record { database, key, value, .. })
                    if is_json && !has_plausible_fields(&value) =>
                {
                    (database, key, Found::Unreadable(IMPLAUSIBLE_FIELD.to_owned()))
                }
                Item::Record(Record { database, key, expires_at_ms, value }) => {
                    (database, key, Found::Key(Contents::new(value, expires_at_ms)))
                }
                Item::Unsupported { database, key: Some(key), what } => {
                    (database, key, Found::Unreadable(format!("{what} is not supported")))
                }
                Item::Unsupported { what, .. } => {
                    caveats.unread.push(Remark::new(&format!("{what} is not supported")));
                    return Ok(());
                }
                Item::Library(_) => return Ok(()),
                Item::Aux { name, .. } => {
                    match (Meaning::of(&name), previous.and_then(|it| pending.last_mut(it))) {
                        (Meaning::MemberDeadline, Some(Found::Key(contents))) => {
                            contents.has_member_deadlines = true;
                        }
                        (Meaning::Unsupported(what), _) => {
                            caveats.unread.push(Remark::new(&format!("{what} is not supported")));
                        }
                        _ => {}
                    }
                    return Ok(());
                }
            };
            // A batch waits for the next key, because auxiliary fields may still add to its last.
            if pending.is_full() {
                self.visit_all(std::mem::take(&mut pending), visit)?;
            }
            previous = scope.contains(database, &key).then_some(database);
            if previous.is_some() {
                pending.push(database, key, found);
            }
            Ok(())
        })?;
        self.visit_all(pending, visit)?;
        if has_more {
            caveats.doubt(MORE_FOLLOWS);
        }
        Ok(caveats)
    }
}

/// The user may have meant a Redis.
fn check_path(path: &Path) -> Result<(), Failure> {
    let is_stdin = is_standard_stream(path);
    let problem = match path.metadata().map(|it| it.file_type()) {
        _ if is_stdin && io::stdin().is_terminal() => "is a terminal: use < FILE or a pipe",
        _ if is_stdin => return Ok(()),
        Err(error) if error.kind() == io::ErrorKind::NotFound => {
            "does not exist; a Redis is given as a URL, such as redis://HOST:PORT"
        }
        Ok(kind) if kind.is_socket() => "is a socket: give it as a URL, unix:///PATH",
        Ok(_) if path.join("appendonlydir").is_dir() => {
            "is a directory: name its appendonlydir, which Redis loads instead of dump.rdb"
        }
        Ok(kind) if kind.is_dir() => "is a directory: name a file in it, such as dump.rdb",
        _ => return Ok(()),
    };
    // A URL without its scheme may contain a password.
    let name = path.to_string_lossy();
    let name = if name.contains('@') { String::new() } else { format!(" {name}") };
    Err(Failure::usage(format!("the source{name} {problem}")))
}

/// Reads the whole file, and returns how many keys each database has, and when Redis has saved
/// them. `has_manifest` means that a manifest lists the file as a base that no commands follow.
fn check_contents(
    file: &Spool,
    format: Format,
    has_manifest: bool,
    doubts: &mut Vec<String>,
    libraries: &mut Vec<Vec<u8>>,
) -> Result<(BTreeMap<u64, u64>, Option<i64>), Failure> {
    let mut reader = Reader::new(file, format)?;
    let mut databases = BTreeMap::new();
    let mut keys = KeySet::default();
    let mut is_append_only = false;
    let mut far_deadlines = 0u64;
    let mut saved_unix_s = None;
    let mut unknown_fields = BTreeSet::new();
    while let Some(item) = reader.next_item()? {
        let (database, key) = match item {
            Item::Record(Record { database, key, expires_at_ms, .. }) => {
                far_deadlines += u64::from(expires_at_ms >= Some(PLAUSIBLE_DEADLINES_MS.end));
                (database, key)
            }
            Item::Unsupported { database, key: Some(key), .. } => (database, key),
            Item::Aux { name, value } if name.starts_with(b"aof-") && value == b"1" => {
                // Before Redis 7.0, the name is aof-preamble.
                if name == b"aof-base" && !has_manifest {
                    return Err(append_only::refusal(file.name(), LACKS_MANIFEST));
                }
                is_append_only = true;
                continue;
            }
            Item::Aux { name, value } if name == b"ctime" => {
                saved_unix_s = String::from_utf8_lossy(&value).parse().ok();
                continue;
            }
            // A shard of Redis names the slots that it is importing. Usually there are none.
            Item::Aux { name, value } if name == b"cluster-asm-task" && value.is_empty() => {
                continue;
            }
            Item::Aux { mut name, .. } if Meaning::of(&name) == Meaning::Unknown => {
                name.truncate(FIELD_NAME_BYTES_MAX);
                if unknown_fields.len() < UNKNOWN_FIELDS_MAX {
                    unknown_fields.insert(name);
                }
                continue;
            }
            Item::Library(code) => {
                libraries.push(code);
                continue;
            }
            Item::Unsupported { .. } | Item::Aux { .. } => continue,
        };
        *databases.entry(database).or_default() += 1;
        keys.insert(database, &key)?;
    }
    keys.compare(&KeySet::default(), |database, key, occurrence| match occurrence {
        Occurrence::Repeated => {
            Err(file.unusable(&format!("database {database} has \"{}\" twice", key.escape_ascii())))
        }
        Occurrence::OnlyHere | Occurrence::InBoth => Ok(()),
    })?;
    if is_append_only && reader.has_more()? {
        return Err(append_only::refusal(file.name(), HAS_COMMANDS));
    }
    for name in unknown_fields {
        doubts.push(format!("the auxiliary field \"{}\" is not copied", name.escape_ascii()));
    }
    // A server accepts such deadlines, so an export can have them.
    if format == Format::Json && far_deadlines > 0 {
        output::warn(&format!(
            "{far_deadlines} keys expire after the year 9999: expires_at_ms must be in milliseconds"
        ));
    }
    Ok((databases, saved_unix_s))
}
