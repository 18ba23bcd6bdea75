//! The RDB codec against the files and payloads of real servers, in `tests/data/formats/rdb`.

mod fixtures;

use std::assert_matches;
use std::collections::BTreeSet;
use std::fs;
use std::io::Cursor;
use std::process::Command;

use fixtures::{Fixture, NAMES, RECENT_NAMES};
use raft_server::internals::kv::rdb::{
    self, Allowance, Dialect, Error, Item, Reader, Record, Value, Writer, decode_dump, encode_dump,
};

const MEMORY_BYTES_MAX: usize = 1 << 20;

/// A string as `tests/external/redis/rdb_files.py` shows it.
fn show(word: &[u8]) -> String {
    match (1..=20).contains(&word.len()) && word.iter().all(u8::is_ascii_graphic) {
        true => String::from_utf8_lossy(word).into(),
        false => format!("<{}:{:08x}>", word.len(), crc32fast::hash(word)),
    }
}

fn show_pairs(pairs: &[(Vec<u8>, Vec<u8>)]) -> String {
    pairs.iter().map(|(name, value)| format!(" {} {}", show(name), show(value))).collect()
}

fn show_field(field: &rdb::Field) -> String {
    format!(" {} {} {}", show(&field.name), show(&field.value), field.expires_at_ms.unwrap_or(-1))
}

fn show_stream(stream: &rdb::Stream) -> String {
    let id = |id: rdb::StreamId| show(id.to_string().as_bytes());
    let mut text = format!(" {}", id(stream.last_id));
    for entry in &stream.entries {
        text += &format!(" entry {}{}", id(entry.id), show_pairs(&entry.fields));
    }
    for group in &stream.groups {
        text += &format!(" group {} {}", show(&group.name), id(group.last_id));
        for consumer in &group.consumers {
            text += &format!(" consumer {} {}", show(&consumer.name), consumer.seen_ms);
        }
        for it in &group.pending {
            let id = id(it.id);
            let consumer = show(&it.consumer);
            text += &format!(" pending {id} {consumer} {} {}", it.delivered_ms, it.deliveries);
        }
    }
    text
}

/// The lines that the script writes for a key.
fn describe(mut record: Record, has_counters: bool) -> Vec<String> {
    record.value.sort();
    let words = match &record.value {
        Value::String(string) => format!(" {}", show(string)),
        Value::List(all) | Value::Set(all) => {
            all.iter().map(|it| format!(" {}", show(it))).collect()
        }
        Value::SortedSet(members) => {
            members.iter().map(|it| format!(" {} {:016x}", show(&it.0), it.1.to_bits())).collect()
        }
        Value::Hash(fields) => show_pairs(fields),
        Value::ExpiringHash(fields) => fields.iter().map(show_field).collect(),
        Value::Stream(stream) => show_stream(stream),
    };
    let key = format!("{} {}", record.database, show(&record.key));
    let expiry = record.expires_at_ms.map_or(-1, |ms| ms / 60_000);
    let mut lines = vec![format!("{key} {} {expiry}{words}", record.value.type_name())];
    if let (Value::Stream(it), true) = (&record.value, has_counters) {
        let read = |it: &rdb::Group| it.entries_read.map_or(" None".into(), |n| format!(" {n}"));
        let read: String = it.groups.iter().map(read).collect();
        lines.push(format!("{key} counters {} {}{read}", it.entries_added, it.max_deleted_id));
    }
    lines
}

fn read_all(file: &[u8], memory_bytes_max: usize) -> Result<Vec<Item>, Error> {
    let mut reader = Reader::new(file, memory_bytes_max)?;
    std::iter::from_fn(|| reader.next_item().transpose()).collect()
}

fn records(file: &[u8]) -> Vec<Record> {
    let items = read_all(file, MEMORY_BYTES_MAX).expect("a valid file").into_iter();
    items.filter_map(|item| if let Item::Record(it) = item { Some(it) } else { None }).collect()
}

fn written(records: &[Record], dialect: Dialect) -> Vec<u8> {
    let mut writer = Writer::new(Cursor::new(Vec::new()), dialect).expect("memory");
    records.iter().for_each(|record| writer.write(record).expect("memory"));
    writer.finish().expect("memory").into_inner()
}

#[test]
fn a_file_holds_what_its_server_has_shown() {
    for Fixture { name, file, lines } in NAMES.into_iter().chain(RECENT_NAMES).map(Fixture::named) {
        let mut found = BTreeSet::new();
        for item in read_all(&file, MEMORY_BYTES_MAX).expect(name) {
            match item {
                Item::Record(record) => found.extend(describe(record, name != "redis-6.2")),
                Item::Unsupported { database, key: Some(key), .. } => {
                    found.insert(format!("{database} {} unsupported", show(&key)));
                }
                _ => {}
            }
        }
        let expected: BTreeSet<_> = lines.into_iter().map(|(line, _)| line).collect();
        let differences: Vec<_> = found.symmetric_difference(&expected).collect();
        assert!(differences.is_empty() && found.len() > 40, "{name}: {differences:#?}");
    }
}

#[test]
fn a_payload_holds_what_its_server_has_shown() {
    let mut kinds = BTreeSet::new();
    for Fixture { name, lines, .. } in NAMES.map(Fixture::named) {
        for (line, payload) in lines.iter().filter(|(_, payload)| !payload.is_empty()) {
            kinds.insert(payload[0]);
            match decode_dump(payload, &mut Allowance::new(MEMORY_BYTES_MAX)) {
                Ok(value) => {
                    let record =
                        Record { database: 0, key: Vec::new(), expires_at_ms: None, value };
                    let contents = |line: &str| line.splitn(5, ' ').last().map(String::from);
                    assert_eq!(contents(&describe(record, false)[0]), contents(line), "{name}");
                }
                Err(Error::Unsupported(_)) => assert!(line.ends_with(" unsupported"), "{line}"),
                Err(error) => panic!("{name}: {line}: {error}"),
            }
        }
    }
    let expected = [0, 2, 4, 5, 7, 11, 12, 13, 14, 15, 16, 17, 18, 19, 20, 21, 22, 24, 25, 27, 28];
    assert_eq!(Vec::from_iter(kinds), expected, "the types that the fixtures have");
}

#[test]
fn what_cannot_be_stored_is_named() {
    let items = read_all(&Fixture::named("redis-8.8").file, MEMORY_BYTES_MAX).expect("valid");
    let code = b"#!lua name=mine\nredis.register_function('f', function() end)";
    assert!(items.contains(&Item::Library(code.into())));
    let what = |item| if let Item::Unsupported { what, .. } = item { Some(what) } else { None };
    let expected = [
        "a stream with entries that XNACK has released",
        "a stream with ids that XADD IDMP has recorded",
        "a value of module type vectorset",
        "an array",
    ];
    assert_eq!(Vec::from_iter(BTreeSet::from_iter(items.into_iter().filter_map(what))), expected);
}

#[test]
fn what_is_written_reads_back_in_the_oldest_version_that_holds_it() {
    for (name, dialect, has_field_deadlines, header) in [
        ("redis-6.2", Dialect::Redis, false, b"REDIS0009"),
        ("redis-7.0", Dialect::Redis, false, b"REDIS0010"),
        ("valkey-9.1", Dialect::Redis, false, b"REDIS0011"),
        ("valkey-9.1", Dialect::Valkey, false, b"REDIS0011"),
        ("valkey-9.1", Dialect::Redis, true, b"REDIS0012"),
        ("redis-8.8", Dialect::Valkey, true, b"VALKEY080"),
    ] {
        let mut original = records(&Fixture::named(name).file);
        original.retain(|it| has_field_deadlines || !matches!(it.value, Value::ExpiringHash(_)));
        let file = written(&original, dialect);
        assert!(file.starts_with(header), "{name}");
        assert_eq!(records(&file), original);
        for Record { value, .. } in original {
            let decoded = decode_dump(&encode_dump(&value), &mut Allowance::new(MEMORY_BYTES_MAX));
            assert_eq!(decoded.expect("a valid payload"), value);
        }
    }
}

#[test]
fn a_cut_or_damaged_file_is_refused() {
    let file = Fixture::named("redis-7.0").file;
    for at in (9..file.len()).step_by(7) {
        let cut = read_all(&file[..at], MEMORY_BYTES_MAX);
        assert_matches!(cut, Err(Error::Truncated), "cut at {at}");
        let mut damaged = file.clone();
        damaged[at] ^= 1 << (at % 8);
        assert!(read_all(&damaged, MEMORY_BYTES_MAX).is_err(), "damaged at {at}");
    }
    assert_matches!(read_all(b"REDIS0042", 0), Err(Error::Version(42)));
    assert_matches!(read_all(b"*1\r\n$4\r\nPING\r\n", 0), Err(Error::NotRdb));
    assert_matches!(read_all(&file, 10_000), Err(Error::TooLarge { .. }));
    let unchecked = [&file[..file.len() - 8], &[0; 8]].concat();
    assert_eq!(records(&unchecked), records(&file), "with `rdbchecksum no`");
}

/// Writes the keys of a fixture again, and has the server that `REDIS_SERVER` names load them.
fn check_loading(name: &'static str) {
    let directory = tempfile::tempdir().expect("a directory");
    let path = directory.path().join("written.rdb");
    let mut records = records(&Fixture::named(name).file);
    // No form of it suits every server.
    records.retain(|record| !record.value.suits_only_older_servers());
    fs::write(&path, written(&records, Dialect::Redis)).expect("a file");
    let script = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/external/redis/rdb_files.py");
    let status = Command::new("python3").args(["-B", script, "load", name]).arg(path).status();
    assert!(status.expect("python3").success());
}

#[test]
#[ignore = "tools: needs redis-server"]
fn redis_loads_a_file_of_version_9() {
    check_loading("redis-6.2");
}

#[test]
#[ignore = "tools: needs redis-server 7.0 or later"]
fn redis_loads_a_file_of_version_10() {
    check_loading("redis-7.0");
}
