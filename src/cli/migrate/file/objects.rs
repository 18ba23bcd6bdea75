//! Splits JSON text into its objects, with about one in memory at a time.
//!
//! `export` writes each object on a line. Tools such as `jq` spread an object over several lines,
//! or collect all objects in an array, and that has the same meaning.

use std::io::{BufRead, BufReader, Read};

use serde::de::IgnoredAny;

use super::json;
use super::reader::{BUFFER_BYTES, KEY_BYTES_MAX};
use crate::cli::backup::file_kind::BYTE_ORDER_MARK;
use crate::cli::backup::spool::{Cursor, Spool};
use crate::cli::exit::Failure;
use crate::kv::rdb::Item;

pub struct Objects<'a> {
    file: &'a Spool,
    input: BufReader<Cursor<'a>>,
    buffer: Vec<u8>,
    /// The offset in `buffer` of the text that is not parsed yet.
    start: usize,
    /// The number of the line at `start`.
    line_number: usize,
    is_in_array: bool,
}

impl<'a> Objects<'a> {
    pub fn new(file: &'a Spool, input: BufReader<Cursor<'a>>) -> Objects<'a> {
        Objects { file, input, buffer: Vec::new(), start: 0, line_number: 1, is_in_array: false }
    }

    /// Returns `None` at the end.
    pub fn next_item(&mut self) -> Result<Option<Item>, Failure> {
        if !self.skip_to_object()? {
            return match self.is_in_array {
                true => Err(self.file.unusable("it ends too early: its array is not closed")),
                false => Ok(None),
            };
        }
        let length = loop {
            match value_bytes(&self.buffer[self.start..]) {
                Ok(length) => break length,
                Err(error) if error.is_eof() && self.read_more()? => {}
                // Parsing reports the error.
                Err(_) => break self.buffer.len() - self.start,
            }
        };
        let text = &self.buffer[self.start..][..length];
        let item = json::parse(text).map_err(|why| self.invalid(&why))?;
        self.line_number += memchr::memchr_iter(b'\n', text).count();
        self.start += length;
        Ok(Some(item))
    }

    /// Returns whether there is another object.
    fn skip_to_object(&mut self) -> Result<bool, Failure> {
        while self.start < self.buffer.len() || self.read_more()? {
            match (self.buffer[self.start], self.is_in_array) {
                (b'\n', _) => self.line_number += 1,
                (b'[', false) | (b']', true) => self.is_in_array = !self.is_in_array,
                (b',', true) => {}
                (byte, _) if byte.is_ascii_whitespace() || BYTE_ORDER_MARK.contains(&byte) => {}
                _ => return Ok(true),
            }
            self.start += 1;
        }
        Ok(false)
    }

    /// At least doubles the unparsed text, so that a long object is scanned only a few times.
    /// Returns whether the file had more.
    fn read_more(&mut self) -> Result<bool, Failure> {
        self.buffer.drain(..std::mem::take(&mut self.start));
        let held_bytes = self.buffer.len() as u64;
        if held_bytes == u64::from(KEY_BYTES_MAX) {
            return Err(self.invalid("it has 4 GiB or more"));
        }
        let failed = |error| self.file.failed("reading", error);
        let mut input = (&mut self.input).take(u64::from(KEY_BYTES_MAX) - held_bytes);
        let mut chunk = (&mut input).take(held_bytes.max(BUFFER_BYTES as u64));
        chunk.read_to_end(&mut self.buffer).map_err(failed)?;
        // A number that is cut off, such as `1.`, would look invalid instead of incomplete.
        input.read_until(b'}', &mut self.buffer).map_err(failed)?;
        Ok(self.buffer.len() as u64 > held_bytes)
    }

    fn invalid(&self, why: &str) -> Failure {
        self.file.unusable(&format!("the JSON object at line {}: {why}", self.line_number))
    }
}

/// The length of the JSON value with which `text` starts.
fn value_bytes(text: &[u8]) -> serde_json::Result<usize> {
    let mut values = serde_json::Deserializer::from_slice(text).into_iter::<IgnoredAny>();
    values.next().transpose().map(|_| values.byte_offset())
}
