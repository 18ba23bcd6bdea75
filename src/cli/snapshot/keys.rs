//! The output of `snapshot dump --state`: every key with its value or its elements.
//!
//! As text, each element of a collection has an indented line. As JSON, a key is one line with all
//! of its elements. They are written as they arrive, so a collection is never in memory as a whole.

use std::io::{self, Write};

use crate::kv::snapshot::{
    CollectionKey, Content, Delivery, Element, Pair, StreamEntry, StreamId, StreamPart,
};
use serde_json::Value;

use crate::cli::output::score_text;

pub struct KeyPrinter {
    json: bool,
    database: u8,
    /// In JSON, the number of elements so far in the array that is open.
    elements: Option<u64>,
}

impl KeyPrinter {
    pub fn new(json: bool) -> KeyPrinter {
        KeyPrinter { json, database: 0, elements: None }
    }

    pub fn print(&mut self, content: Content<'_>, output: &mut dyn Write) -> io::Result<()> {
        match content {
            Content::Element(Element::Stream(part)) => return self.print_part(part, output),
            Content::Element(element) => return self.print_element(element, output),
            _ => {}
        }
        self.end_collection(output)?;
        match content {
            Content::Database(database) => self.database = database.number(),
            Content::Pair(pair) => self.print_pair(pair, output)?,
            Content::Collection(collection) => self.print_collection(collection, output)?,
            _ => {}
        }
        Ok(())
    }

    /// Completes the line of the last collection, if it is open.
    pub fn end_collection(&mut self, output: &mut dyn Write) -> io::Result<()> {
        self.elements.take().map_or(Ok(()), |_| writeln!(output, "]}}"))
    }

    fn print_pair(&self, pair: Pair<'_>, output: &mut dyn Write) -> io::Result<()> {
        let Pair { key, value, version, deadline_ms } = pair;
        let facts = self.facts(version, deadline_ms);
        if self.json {
            return writeln!(output, "{{{},{},{facts}}}", field("key", key), field("value", value));
        }
        writeln!(output, "\"{}\" = \"{}\" {facts}", key.escape_ascii(), value.escape_ascii())
    }

    fn print_collection(
        &mut self,
        it: CollectionKey<'_>,
        output: &mut dyn Write,
    ) -> io::Result<()> {
        let CollectionKey { key, type_name, len, version, deadline_ms, .. } = it;
        let facts = self.facts(version, deadline_ms);
        if !self.json {
            return writeln!(
                output,
                "\"{}\" = {type_name} length={len} {facts}",
                key.escape_ascii()
            );
        }
        self.elements = Some(0);
        let key = field("key", key);
        write!(output, r#"{{{key},"type":"{type_name}","length":{len},{facts},"elements":["#)
    }

    fn print_element(&mut self, element: Element<'_>, output: &mut dyn Write) -> io::Result<()> {
        if !self.json {
            return match element {
                Element::Plain(it) => writeln!(output, "  \"{}\"", it.escape_ascii()),
                Element::Field(name, value) => {
                    writeln!(output, "  \"{}\" = \"{}\"", name.escape_ascii(), value.escape_ascii())
                }
                Element::ExpiringField(name, value, ms) => {
                    let name = name.escape_ascii();
                    let value = value.escape_ascii();
                    writeln!(output, "  \"{name}\" = \"{value}\" deadline_ms={ms}")
                }
                Element::Scored(member, score) => {
                    writeln!(output, "  \"{}\" score={}", member.escape_ascii(), score_text(score))
                }
                _ => Ok(()),
            };
        }
        let fields = match element {
            Element::Plain(it) => field("value", it),
            Element::Field(name, value) => [field("field", name), field("value", value)].join(","),
            Element::ExpiringField(name, value, ms) => {
                format!(r#"{},{},"deadline_ms":{ms}"#, field("field", name), field("value", value))
            }
            Element::Scored(member, score) => {
                // A string, because JSON has no number for infinity.
                format!(r#"{},"score":"{}""#, field("value", member), score_text(score))
            }
            _ => String::new(),
        };
        self.print_object(&fields, output)
    }

    fn print_entry(&mut self, entry: StreamEntry<'_>, output: &mut dyn Write) -> io::Result<()> {
        let pair = |(name, value): (&[u8], &[u8])| match self.json {
            true => format!("{{{},{}}}", field("field", name), field("value", value)),
            false => format!("\"{}\" = \"{}\"", name.escape_ascii(), value.escape_ascii()),
        };
        let id = entry.id;
        let pairs = entry.fields().map(pair).collect::<Vec<_>>();
        match self.json {
            true => {
                self.print_object(&format!(r#""id":"{id}","fields":[{}]"#, pairs.join(",")), output)
            }
            false => writeln!(output, "  {id} {}", pairs.join(", ")),
        }
    }

    /// Each entry of a stream is an element, and so is each other part.
    fn print_part(&mut self, part: StreamPart<'_>, output: &mut dyn Write) -> io::Result<()> {
        let id = |id: StreamId| Value::from(id.to_string());
        let (name, facts): (_, Vec<(_, Value)>) = match part {
            StreamPart::Block(block) => {
                return block.entries().try_for_each(|entry| self.print_entry(entry, output));
            }
            StreamPart::Group { name, last_id, entries_read } => (
                Some(("group", name)),
                vec![("last_id", id(last_id)), ("entries_read", entries_read.into())],
            ),
            StreamPart::Consumer { name, seen_ms } => {
                (Some(("consumer", name)), vec![("seen_ms", seen_ms.into())])
            }
            StreamPart::Activity { active_ms } => (None, vec![("active_ms", active_ms.into())]),
            StreamPart::Pending(entry, Delivery { at_ms, count, .. }) => {
                let delivery = [("delivered_ms", at_ms.into()), ("deliveries", count.into())];
                (None, [("pending", id(entry))].into_iter().chain(delivery).collect())
            }
            StreamPart::Counters(it) => {
                let ids = [("last_id", id(it.last_id)), ("max_deleted_id", id(it.max_deleted_id))];
                (
                    None,
                    ids.into_iter().chain([("entries_added", it.entries_added.into())]).collect(),
                )
            }
        };
        if self.json {
            let facts = facts.iter().map(|(fact, value)| format!(r#""{fact}":{value}"#));
            let name = name.map(|(what, name)| field(what, name));
            return self
                .print_object(&Vec::from_iter(name.into_iter().chain(facts)).join(","), output);
        }
        let facts = facts.iter().map(|(fact, value)| format!("{fact}={value}").replace('"', ""));
        let name = name.map(|(what, name)| format!("{what}=\"{}\"", name.escape_ascii()));
        writeln!(output, "  {}", Vec::from_iter(name.into_iter().chain(facts)).join(" "))
    }

    /// Adds an object with these fields to the JSON array of elements.
    fn print_object(&mut self, fields: &str, output: &mut dyn Write) -> io::Result<()> {
        // Only in a damaged snapshot does an element belong to no collection.
        let Some(count) = &mut self.elements else { return Ok(()) };
        *count += 1;
        write!(output, "{}{{{fields}}}", if *count == 1 { "" } else { "," })
    }

    /// What every key has. Database 0 is not mentioned.
    fn facts(&self, version: u64, deadline_ms: Option<u64>) -> String {
        let database = self.database;
        let (facts, database_fact) = if self.json {
            let deadline = deadline_ms.map_or("null".to_owned(), |ms| ms.to_string());
            let facts = format!(r#""version":{version},"deadline_ms":{deadline}"#);
            (facts, format!(r#","database":{database}"#))
        } else {
            let deadline = deadline_ms.map_or(String::new(), |ms| format!(" deadline_ms={ms}"));
            (format!("version={version}{deadline}"), format!(" database={database}"))
        };
        if database == 0 { facts } else { facts + &database_fact }
    }
}

/// A field of a JSON object. Bytes that are not UTF-8 are in hex, and `_hex` ends the name.
fn field(name: &str, bytes: &[u8]) -> String {
    match std::str::from_utf8(bytes) {
        Ok(text) => format!(r#""{name}":{}"#, Value::from(text)),
        Err(_) => {
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            format!(r#""{name}_hex":"{hex}""#)
        }
    }
}
