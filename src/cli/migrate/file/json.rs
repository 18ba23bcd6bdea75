//! One key as one line of JSON. The manual's page on importing and exporting defines the format.
//!
//! A byte string is a JSON string if it is UTF-8, and `{"base64": "…"}` otherwise. A score is a
//! string too, because JSON has no infinity and its readers round numbers. An unknown field is an
//! error, since a misspelled `expires_at_ms` would otherwise make a key permanent.

use std::fmt;
use std::io::{self, Write};

use crate::kv::rdb::{
    Consumer, Field, Group, Item, Pending, Record, Stream, StreamEntry, StreamId, Value,
};
use base64::prelude::{BASE64_STANDARD, Engine};
use serde::de::value::MapAccessDeserializer;
use serde::de::{self, DeserializeOwned, IgnoredAny, MapAccess, Visitor};
use serde::{Deserialize, Deserializer, Serialize, Serializer};

/// How much of an error is shown. It may quote a value.
const ERROR_CHARS_MAX: usize = 300;

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Line<V> {
    #[serde(default)]
    database: u64,
    key: Bytes,
    #[serde(rename = "type")]
    kind: String,
    #[serde(skip_serializing_if = "Option::is_none")]
    expires_at_ms: Option<i64>,
    value: V,
}

/// A line that is not a key.
#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct LibraryLine {
    library: Bytes,
}

/// The name, the value and the deadline.
#[derive(Serialize, Deserialize)]
struct JsonField(
    Bytes,
    Bytes,
    #[serde(default, skip_serializing_if = "Option::is_none")] Option<i64>,
);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonStream {
    entries: Vec<JsonEntry>,
    last_id: Id,
    entries_added: u64,
    max_deleted_id: Id,
    groups: Vec<JsonGroup>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonEntry {
    id: Id,
    fields: Vec<(Bytes, Bytes)>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonGroup {
    name: Bytes,
    last_id: Id,
    entries_read: Option<u64>,
    consumers: Vec<JsonConsumer>,
    pending: Vec<JsonPending>,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonConsumer {
    name: Bytes,
    seen_ms: u64,
}

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct JsonPending {
    id: Id,
    consumer: Bytes,
    delivered_ms: u64,
    deliveries: u64,
}

pub fn write(record: Record, output: &mut impl Write) -> io::Result<()> {
    fn line<V: Serialize>(head: Line<()>, value: V, output: &mut impl Write) -> io::Result<()> {
        let Line { database, key, kind, expires_at_ms, value: () } = head;
        serde_json::to_writer(&mut *output, &Line { database, key, kind, expires_at_ms, value })?;
        output.write_all(b"\n")
    }
    let Record { database, key, expires_at_ms, value } = record;
    let key = Bytes(key);
    let kind = value.type_name().to_owned();
    let head = Line { database, key, kind, expires_at_ms, value: () };
    match value {
        Value::String(string) => line(head, Bytes(string), output),
        Value::List(items) | Value::Set(items) => line(head, map(items, Bytes), output),
        Value::Hash(fields) => line(head, map(fields, wrap_pair), output),
        Value::ExpiringHash(fields) => {
            let field = |it: Field| JsonField(Bytes(it.name), Bytes(it.value), it.expires_at_ms);
            line(head, map(fields, field), output)
        }
        Value::SortedSet(members) => {
            line(head, map(members, |(it, score)| (Bytes(it), Score(score))), output)
        }
        Value::Stream(stream) => line(head, JsonStream::from(stream), output),
    }
}

pub fn write_library(code: Vec<u8>, output: &mut impl Write) -> io::Result<()> {
    serde_json::to_writer(&mut *output, &LibraryLine { library: Bytes(code) })?;
    output.write_all(b"\n")
}

/// The type may follow the value, so the line is parsed once for each.
pub fn parse(text: &[u8]) -> Result<Item, String> {
    let Line { database, key: Bytes(key), kind, expires_at_ms, value: IgnoredAny } =
        match line(text) {
            Ok(line) => line,
            Err(error) if error.starts_with("unknown field `library`") => {
                let LibraryLine { library } = from_slice(text)?;
                return Ok(Item::Library(library.0));
            }
            Err(error) => return Err(error),
        };
    let strings = || Ok::<_, String>(map(line::<Vec<Bytes>>(text)?.value, |it| it.0));
    let mut value = match kind.as_str() {
        "string" => Value::String(line::<Bytes>(text)?.value.0),
        "list" => Value::List(strings()?),
        "set" => Value::Set(strings()?),
        "hash" => Value::of_fields(map(line(text)?.value, unwrap_field)),
        "zset" => Value::SortedSet(map(line(text)?.value, |(Bytes(it), Score(score))| (it, score))),
        "stream" => Value::Stream(line::<JsonStream>(text)?.value.into()),
        _ => {
            let what = format!("type {}", excerpt(&kind).escape_default());
            return Ok(Item::Unsupported { database, key: Some(key), what });
        }
    };
    value.sort();
    value.validate()?;
    Ok(Item::Record(Record { database, key, expires_at_ms, value }))
}

fn line<V: DeserializeOwned>(text: &[u8]) -> Result<Line<V>, String> {
    from_slice(text)
}

fn from_slice<T: DeserializeOwned>(text: &[u8]) -> Result<T, String> {
    serde_json::from_slice(text).map_err(|error| {
        let text = error.to_string();
        let line = error.line();
        let column = error.column();
        let what = text.rsplit_once(" at line ").map_or(&text[..], |(what, _)| what);
        format!("{} (its line {line}, column {column})", excerpt(what))
    })
}

fn excerpt(text: &str) -> String {
    text.chars().take(ERROR_CHARS_MAX).collect()
}

fn map<T, U>(items: Vec<T>, convert: impl FnMut(T) -> U) -> Vec<U> {
    items.into_iter().map(convert).collect()
}

fn wrap_pair((name, value): (Vec<u8>, Vec<u8>)) -> (Bytes, Bytes) {
    (Bytes(name), Bytes(value))
}

fn unwrap_pair((name, value): (Bytes, Bytes)) -> (Vec<u8>, Vec<u8>) {
    (name.0, value.0)
}

fn unwrap_field(JsonField(name, value, expires_at_ms): JsonField) -> Field {
    Field { name: name.0, value: value.0, expires_at_ms }
}

impl From<Stream> for JsonStream {
    fn from(stream: Stream) -> JsonStream {
        let entry =
            |it: StreamEntry| JsonEntry { id: Id(it.id), fields: map(it.fields, wrap_pair) };
        let consumer = |it: Consumer| JsonConsumer { name: Bytes(it.name), seen_ms: it.seen_ms };
        let pending = |Pending { id, consumer, delivered_ms, deliveries }| JsonPending {
            id: Id(id),
            consumer: Bytes(consumer),
            delivered_ms,
            deliveries,
        };
        let group = |group: Group| JsonGroup {
            name: Bytes(group.name),
            last_id: Id(group.last_id),
            entries_read: group.entries_read,
            consumers: map(group.consumers, consumer),
            pending: map(group.pending, pending),
        };
        JsonStream {
            entries: map(stream.entries, entry),
            last_id: Id(stream.last_id),
            entries_added: stream.entries_added,
            max_deleted_id: Id(stream.max_deleted_id),
            groups: map(stream.groups, group),
        }
    }
}

impl From<JsonStream> for Stream {
    fn from(stream: JsonStream) -> Stream {
        let entry =
            |it: JsonEntry| StreamEntry { id: it.id.0, fields: map(it.fields, unwrap_pair) };
        let consumer = |consumer: JsonConsumer| Consumer {
            name: consumer.name.0,
            seen_ms: consumer.seen_ms,
            active_ms: Some(consumer.seen_ms),
        };
        let pending = |JsonPending { id, consumer, delivered_ms, deliveries }| Pending {
            id: id.0,
            consumer: consumer.0,
            delivered_ms,
            deliveries,
        };
        let group = |group: JsonGroup| Group {
            name: group.name.0,
            last_id: group.last_id.0,
            entries_read: group.entries_read,
            consumers: map(group.consumers, consumer),
            pending: map(group.pending, pending),
        };
        Stream {
            entries: map(stream.entries, entry),
            last_id: stream.last_id.0,
            entries_added: stream.entries_added,
            max_deleted_id: stream.max_deleted_id.0,
            groups: map(stream.groups, group),
        }
    }
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
struct Id(StreamId);

impl From<Id> for String {
    fn from(id: Id) -> String {
        id.0.to_string()
    }
}

impl TryFrom<String> for Id {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Id, &'static str> {
        text.parse().map(Id).map_err(|()| "a stream id is not two numbers, as in \"5-0\"")
    }
}

#[derive(Clone, Copy, Serialize, Deserialize)]
#[serde(into = "String", try_from = "String")]
struct Score(f64);

impl From<Score> for String {
    /// The shortest text that parses as the same number.
    fn from(score: Score) -> String {
        crate::cli::output::score_text(score.0)
    }
}

impl TryFrom<String> for Score {
    type Error = &'static str;

    fn try_from(text: String) -> Result<Score, &'static str> {
        text.parse().map(Score).map_err(|_| "a score is not a number")
    }
}

struct Bytes(Vec<u8>);

#[derive(Serialize, Deserialize)]
#[serde(deny_unknown_fields)]
struct Encoded {
    base64: String,
}

impl Serialize for Bytes {
    fn serialize<S: Serializer>(&self, serializer: S) -> Result<S::Ok, S::Error> {
        match str::from_utf8(&self.0) {
            Ok(text) => serializer.serialize_str(text),
            Err(_) => Encoded { base64: BASE64_STANDARD.encode(&self.0) }.serialize(serializer),
        }
    }
}

impl<'de> Deserialize<'de> for Bytes {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Bytes, D::Error> {
        deserializer.deserialize_any(BytesVisitor)
    }
}

struct BytesVisitor;

impl<'de> Visitor<'de> for BytesVisitor {
    type Value = Bytes;

    fn expecting(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        out.write_str(r#"a string, or {"base64": "..."}"#)
    }

    fn visit_str<E: de::Error>(self, text: &str) -> Result<Bytes, E> {
        Ok(Bytes(text.into()))
    }

    fn visit_map<A: MapAccess<'de>>(self, fields: A) -> Result<Bytes, A::Error> {
        let Encoded { base64 } = Encoded::deserialize(MapAccessDeserializer::new(fields))?;
        let invalid = |error| de::Error::custom(format!("invalid base64: {error}"));
        BASE64_STANDARD.decode(base64).map(Bytes).map_err(invalid)
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::cli::migrate::contents::tests::stream;

    fn written(record: &Record) -> Vec<u8> {
        let mut text = Vec::new();
        write(record.clone(), &mut text).expect("memory");
        text
    }

    fn records() -> [Record; 7] {
        let strings = || vec![Vec::new(), b"\0\r\n\"".to_vec(), "é".into(), b"\xff".to_vec()];
        let scores = [f64::NEG_INFINITY, 0.1 + 0.2, 5e-324, 1e300];
        let field = |(name, expires_at_ms)| Field { name, value: vec![255], expires_at_ms };
        let values = [
            Value::String(b"\xc3".to_vec()),
            Value::List(strings()),
            Value::Set(strings()),
            Value::Hash(strings().into_iter().zip(strings()).collect()),
            Value::of_fields(strings().into_iter().zip([None, Some(7)]).map(field)),
            Value::SortedSet(strings().into_iter().zip(scores).collect()),
            Value::Stream(stream()),
        ];
        values.map(|value| Record { database: 3, key: vec![255], expires_at_ms: Some(7), value })
    }

    #[test]
    fn every_value_survives_as_one_line() {
        for record in records() {
            let text = written(&record);
            assert_eq!(text.iter().position(|byte| *byte == b'\n'), Some(text.len() - 1));
            assert_eq!(parse(&text), Ok(Item::Record(record)));
        }
    }

    #[test]
    fn the_examples_of_the_manual_are_written_as_they_are_read() {
        let page = include_str!("../../../docs/use/importing.md");
        let examples = Vec::from_iter(page.lines().filter(|it| it.starts_with(r#"{"database""#)));
        assert_eq!(examples.len(), records().len());
        for example in examples {
            let Ok(Item::Record(record)) = parse(example.as_bytes()) else { panic!("{example}") };
            assert_eq!(String::from_utf8(written(&record)), Ok(format!("{example}\n")));
        }
    }

    #[test]
    fn a_line_that_would_lose_something_is_refused() {
        let lines = [
            (r#""type":"string","value":"v","expires_at":5"#, "unknown field `expires_at`"),
            (r#""type":"string","value":"v","value":"w""#, "duplicate field"),
            (r#""type":"string","value":{"base64":"?"}"#, "invalid base64"),
            (r#""type":"string","value":1"#, "expected a string"),
            (r#""type":"list","value":[]"#, "empty"),
            (r#""type":"hash","value":[["a","1"],["a","2"]]"#, "twice"),
            (r#""type":"hash","value":[["a","1","5"]]"#, "expected i64"),
            (r#""type":"hash","value":[["a","1",5,6]]"#, "trailing"),
            (r#""type":"zset","value":[["a","nan"]]"#, "not a number"),
        ];
        for (fields, expected) in lines {
            let error = parse(format!(r#"{{"key":"k",{fields}}}"#).as_bytes()).expect_err(fields);
            assert!(error.contains(expected), "{fields}: {error}");
        }
    }

    #[test]
    fn the_error_for_a_library_names_its_cause() {
        for (line, expected) in [
            (r#"{"library":"code",}"#, "trailing comma"),
            (r#"{"library":"code","name":"mine"}"#, "unknown field `name`"),
            (r#"{"library":7}"#, "expected a string"),
        ] {
            let error = parse(line.as_bytes()).expect_err(line);
            assert!(error.contains(expected), "{line}: {error}");
        }
    }

    #[test]
    fn a_mutated_line_is_refused_or_survives_another_round() {
        let seed = fastrand::u64(..);
        let lines = records().map(|it| written(&it));
        println!("seed {seed}");
        let mut rng = fastrand::Rng::with_seed(seed);
        for _ in 0..20_000 {
            let [mut text, other] = [(); 2].map(|()| lines[rng.usize(..lines.len())].clone());
            let at = rng.usize(..text.len());
            let from = rng.usize(..other.len());
            let inserted = other[from..].iter().copied().take(rng.usize(..12));
            text.splice(at..text.len().min(at + rng.usize(..12)), inserted);
            if let Ok(Item::Record(record)) = parse(&text) {
                assert_eq!(parse(&written(&record)), Ok(Item::Record(record)));
            }
        }
    }
}
