//! The output of `snapshot dump --state`: every key with its value or its elements.
//!
//! As text, each element of a collection has an indented line. As JSON, a key is one line with all
//! of its elements. They are written as they arrive, so a collection is never in memory as a whole.

use std::io::{self, Write};

use raft_server::kv::snapshot::{CollectionKey, Content, Element, Pair};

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
        if let Content::Element(element) = content {
            return self.print_element(element, output);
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
                Element::Scored(member, score) => {
                    writeln!(output, "  \"{}\" score={}", member.escape_ascii(), score_text(score))
                }
                _ => Ok(()),
            };
        }
        // Only in a damaged snapshot does an element belong to no collection.
        let Some(count) = &mut self.elements else { return Ok(()) };
        let fields = match element {
            Element::Plain(it) => field("value", it),
            Element::Field(name, value) => [field("field", name), field("value", value)].join(","),
            Element::Scored(member, score) => {
                // A string, because JSON has no number for infinity.
                format!(r#"{},"score":"{}""#, field("value", member), score_text(score))
            }
            _ => String::new(),
        };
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
        Ok(text) => format!(r#""{name}":{}"#, serde_json::Value::from(text)),
        Err(_) => {
            let hex: String = bytes.iter().map(|byte| format!("{byte:02x}")).collect();
            format!(r#""{name}_hex":"{hex}""#)
        }
    }
}

/// The shortest text that parses as the same number.
fn score_text(score: f64) -> String {
    format!("{score:?}").trim_end_matches(".0").to_owned()
}
