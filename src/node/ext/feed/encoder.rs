//! Writes a feed as the pushes of FEED, or as the messages of a channel.
//!
//! Many libraries drop the pushes that they do not know, but all of them can subscribe. A message
//! is a single string, so it holds the fields of a push as a JSON object.

use base64::prelude::{BASE64_STANDARD, Engine};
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
        let (channel, has_marks) = (request.channel.clone(), request.has_marks);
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
            let mut fields = json!({ "type": kind, "index": index });
            add_bytes(&mut fields, "key", &key);
            value.inspect(|value| add_bytes(&mut fields, "value", value));
            self.protocol.encode_push_into(&message(channel, &fields), output);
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
    let parts = ["message".into(), channel.clone(), fields.to_string().into()];
    Reply::List(parts.map(Reply::Value).into())
}

/// JSON has only Unicode, and would take six bytes for each control character of a bitmap.
fn add_bytes(fields: &mut Value, name: &str, bytes: &[u8]) {
    let is_text = |text: &&str| text.bytes().all(|it| it >= b' ' || it.is_ascii_whitespace());
    match str::from_utf8(bytes).ok().filter(is_text) {
        Some(text) => fields[name] = text.into(),
        None => fields[format!("{name}_base64")] = BASE64_STANDARD.encode(bytes).into(),
    }
}
