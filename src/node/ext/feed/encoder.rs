//! Writes a feed as the pushes of FEED, or as the messages of a channel.
//!
//! Many libraries drop the pushes that they do not know, but all of them can subscribe. A message
//! is a single string, so it holds the fields of a push as a JSON object.

use std::io::{self, Write};

use base64::display::Base64Display;
use base64::prelude::BASE64_STANDARD;
use byteview::ByteView;
use serde_json::{Value, json};

use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::kv::store::{Change, Effect, Event};
use crate::protocol::Protocol;
use crate::protocol::types::request::FeedRequest;
use crate::protocol::wire::Sink;

pub struct Encoder {
    pub protocol: Protocol,
    pub channel: Option<Bytes>,
    has_marks: bool,
    /// The entry of the last change, until its end has been marked.
    open_entry: Option<u64>,
}

impl Encoder {
    pub fn new(request: &FeedRequest, protocol: Protocol) -> Encoder {
        let channel = request.channel.clone();
        let has_marks = request.has_marks;
        Encoder { protocol, channel, has_marks, open_entry: None }
    }

    /// Writes the next change in log order.
    pub fn change(&mut self, change: Event, output: &mut dyn Sink) {
        self.end_entry_before(change.index, output);
        self.open_entry = self.has_marks.then_some(change.index);
        self.key(change, output);
    }

    /// All changes before `index` have been written.
    pub fn end_entry_before(&mut self, index: u64, output: &mut dyn Sink) {
        if let Some(entry) = self.open_entry.take_if(|entry| *entry < index) {
            self.mark("end", entry, output);
        }
    }

    /// Writes the state of a key.
    pub fn key(&self, Event { index, key, effect, .. }: Event, output: &mut dyn Sink) {
        let (kind, value) = match &effect {
            Effect::String(value) => ("set", Some(value.clone())),
            Effect::Deleted => ("del", None),
            Effect::Collection(type_name) => ("modified", Some(Bytes::from(*type_name))),
            _ => unreachable!("a page has no messages, and ends before a gap"),
        };
        if let Some(channel) = &self.channel {
            let json = to_json(&KeyFields { kind, index, key: &key, value: value.as_deref() });
            self.protocol.encode_push_into(&message_of(channel, json), output);
        } else if let Effect::Collection(type_name) = effect {
            self.protocol.encode_modified(index, &key, type_name, output.buffer());
        } else {
            let change = Reply::Change(Box::new(Change { index, key, value }));
            self.protocol.encode_into(&change, output);
        }
    }

    pub fn mark(&self, kind: &str, index: u64, output: &mut dyn Sink) {
        let Some(channel) = &self.channel else {
            return self.protocol.encode_mark(kind, index, output.buffer());
        };
        let fields = json!({ "type": kind, "index": index });
        self.protocol.encode_push_into(&message(channel, &fields), output);
    }
}

pub fn message(channel: &Bytes, fields: &Value) -> Reply {
    message_of(channel, fields.to_string().into())
}

fn message_of(channel: &Bytes, json: Bytes) -> Reply {
    Reply::List(["message".into(), channel.clone(), json].map(Reply::Value).into())
}

struct KeyFields<'a> {
    kind: &'a str,
    index: u64,
    key: &'a [u8],
    value: Option<&'a [u8]>,
}

impl KeyFields<'_> {
    fn write(&self, out: &mut dyn Write) -> io::Result<()> {
        write!(out, r#"{{"index":{}"#, self.index)?;
        write_field(out, "key", self.key)?;
        write!(out, r#","type":"{}""#, self.kind)?;
        self.value.map_or(Ok(()), |value| write_field(out, "value", value))?;
        out.write_all(b"}")
    }
}

/// JSON has only Unicode, and would take six bytes for each control character of a bitmap.
fn write_field(out: &mut dyn Write, name: &str, bytes: &[u8]) -> io::Result<()> {
    let is_text = |text: &&str| text.bytes().all(|it| it >= b' ' || it.is_ascii_whitespace());
    let Some(text) = str::from_utf8(bytes).ok().filter(is_text) else {
        return write!(
            out,
            r#","{name}_base64":"{}""#,
            Base64Display::new(bytes, &BASE64_STANDARD)
        );
    };
    write!(out, r#","{name}":"#)?;
    Ok(serde_json::to_writer(out, text)?)
}

/// Memory is reserved for one copy of the value, so the text is measured and then written in place.
fn to_json(fields: &KeyFields<'_>) -> Bytes {
    let mut length = Length(0);
    fields.write(&mut length).expect("counting cannot fail");
    let mut json = ByteView::builder(length.0);
    fields.write(&mut &mut json[..]).expect("the length was measured");
    json.freeze().into()
}

struct Length(usize);

impl Write for Length {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.0 += bytes.len();
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}
