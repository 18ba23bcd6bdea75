//! Encodes replies in the line protocol, RESP2 and RESP3.
//!
//! The protocol belongs to the request, not to the connection: a line gets a line back and an array
//! gets RESP, on the same port and even on the same connection.
//!
//! In RESP a value is a type byte, a length or a number, CR LF, and then any contents. Only RESP3
//! has a type for each kind of [`Reply`]. The line protocol (`line.rs`) approximates the others as
//! RESP2 does.
//!
//! ```text
//!            RESP3                     RESP2
//! Nothing    _                         $-1
//! NullList   _                         *-1
//! Set        ~2 a b                    *2 a b
//! Map        %2 a x b y                *4 a x b y
//! Pairs      *2 *2 a x *2 b y          *4 a x b y
//! Scored     *2 *2 a ,1 *2 b ,2        *4 a 1 b 2
//! Keyed      %2 a x b y                *2 *2 a x *2 b y
//! Double     ,1.5                      the value 1.5
//! Boolean    #t                        :1
//! BigNumber  (12                       the value 12
//! Verbatim   =5 txt:a                  the value a
//! Lines      =6 txt:a LF               the value a LF
//! Change     >4 feed :15 key value     (refused by FEED)
//! ```

use core::fmt::NumBuffer;

use super::line::{self, LineEnd};
use super::value::Sink;
use crate::kv::bytes::Bytes;
use crate::kv::reply::{Reply, integer, text};
use crate::kv::store::Change;

/// The protocol in which a request is answered.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Protocol {
    /// The line protocol, with this line ending.
    Line(LineEnd),
    /// RESP2, which every Redis client understands.
    Resp2,
    /// RESP3, after `HELLO 3`.
    Resp3,
    /// No reply is sent (CLIENT REPLY).
    Silence,
}

impl Protocol {
    /// For an error to a client whose protocol is not known. The line protocol will do, because an
    /// error has the same form in RESP, as long as it ends in CR LF.
    pub(crate) const FALLBACK: Protocol = Protocol::Line(LineEnd::CrLf);

    /// Appends the encoded reply to `sink`, which may defer large values.
    pub fn encode_into(self, reply: &Reply, sink: &mut dyn Sink) {
        use Protocol::{Line, Resp2, Resp3, Silence};
        match (reply, self) {
            (_, Silence) => {}
            (Reply::Ok | Reply::Watched { .. }, _) => {
                self.encode_simple(b'+', b"OK", sink.buffer())
            }
            (Reply::Integer(number), _) => {
                self.encode_integer(number.format_into(&mut NumBuffer::new()), sink.buffer());
            }
            (Reply::Nothing, Resp2) => sink.buffer().extend_from_slice(b"$-1\r\n"),
            (Reply::NullList, Resp2) => sink.buffer().extend_from_slice(b"*-1\r\n"),
            (Reply::Nothing | Reply::NullList, _) => self.encode_simple(b'_', b"", sink.buffer()),
            (Reply::Text(text), Line(_)) => self.encode_bytes(text.as_bytes(), sink.buffer()),
            (Reply::Text(text), _) => self.encode_simple(b'+', text.as_bytes(), sink.buffer()),
            (Reply::Status(text), Resp2 | Resp3) => self.encode_simple(b'+', text, sink.buffer()),
            (Reply::Double(text), Resp3) => self.encode_simple(b',', text, sink.buffer()),
            (Reply::BigNumber(digits), Resp3) => self.encode_simple(b'(', digits, sink.buffer()),
            (
                Reply::Value(it) | Reply::Status(it) | Reply::Double(it) | Reply::BigNumber(it),
                _,
            ) => {
                self.encode_value(it, sink);
            }
            (Reply::Boolean(holds), Resp3) => {
                self.encode_simple(b'#', if *holds { b"t" } else { b"f" }, sink.buffer());
            }
            (Reply::Boolean(holds), _) => {
                self.encode_number(b':', usize::from(*holds), sink.buffer())
            }
            (Reply::Verbatim(it), Resp3) => {
                self.encode_verbatim(&it.format, &it.text, sink.buffer())
            }
            (Reply::Verbatim(it), _) => self.encode_value(&it.text, sink),
            (Reply::Set(members), Resp3) => self.encode_items(b'~', members.len(), members, sink),
            (Reply::Map(pairs), _) | (Reply::Keyed(pairs), Resp3) => {
                self.encode_map_header(pairs.len(), sink.buffer());
                pairs.as_flattened().iter().for_each(|item| self.encode_into(item, sink));
            }
            (Reply::Pairs(pairs), Resp3) | (Reply::Keyed(pairs), _) => {
                self.encode_number(b'*', pairs.len(), sink.buffer());
                pairs.iter().for_each(|pair| self.encode_items(b'*', 2, pair, sink));
            }
            (Reply::Scored(pairs), Resp3) => self.encode_scored(pairs, sink),
            (Reply::List(_) | Reply::Set(_) | Reply::Pairs(_) | Reply::Scored(_), _) => {
                self.encode_items(b'*', reply.children().len(), reply.children(), sink);
            }
            (Reply::Lines(lines), _) => self.encode_lines(lines, "\n", sink.buffer()),
            (Reply::Info(lines), _) => self.encode_lines(lines, "\r\n", sink.buffer()),
            (Reply::Change(change), _) => self.encode_change(change, sink.buffer()),
            (Reply::Error(error), Line(_)) => {
                self.encode_error(&error.line_message(), sink.buffer())
            }
            (Reply::Error(error), _) => self.encode_error(&error.resp_message(), sink.buffer()),
        }
    }

    /// Appends a list that is not the one reply to a request, such as a message on a channel.
    pub fn encode_push_into(self, list: &Reply, sink: &mut dyn Sink) {
        match (list, self) {
            (Reply::List(items), Protocol::Resp3) => {
                self.encode_items(b'>', items.len(), items, sink)
            }
            _ => self.encode_into(list, sink),
        }
    }

    /// Only RESP3 has maps. The other protocols get a list in which names and values alternate.
    fn encode_map_header(self, pairs: usize, out: &mut Vec<u8>) {
        match self {
            Protocol::Resp3 => self.encode_number(b'%', pairs, out),
            Protocol::Resp2 | Protocol::Line(_) => self.encode_number(b'*', 2 * pairs, out),
            Protocol::Silence => {}
        }
    }

    /// Encodes a type that ends with its line.
    fn encode_simple(self, sigil: u8, text: &[u8], out: &mut Vec<u8>) {
        out.push(sigil);
        out.extend_from_slice(text);
        self.end_line(out);
    }

    fn encode_integer(self, digits: &str, out: &mut Vec<u8>) {
        self.encode_simple(b':', digits.as_bytes(), out);
    }

    pub(super) fn encode_number(self, sigil: u8, number: usize, out: &mut Vec<u8>) {
        self.encode_simple(sigil, number.format_into(&mut NumBuffer::new()).as_bytes(), out);
    }

    pub(super) fn end_line(self, out: &mut Vec<u8>) {
        match self {
            Protocol::Line(LineEnd::Lf) => out.push(b'\n'),
            _ => out.extend_from_slice(b"\r\n"),
        }
    }

    fn encode_value(self, value: &Bytes, sink: &mut dyn Sink) {
        match sink.should_defer(value.len()) {
            true => self.defer(value, sink),
            false => self.encode_bytes(value, sink.buffer()),
        }
    }

    fn encode_bytes(self, bytes: &[u8], out: &mut Vec<u8>) {
        if let Protocol::Line(_) = self {
            line::encode_text(bytes, out);
        } else {
            self.encode_number(b'$', bytes.len(), out);
            out.extend_from_slice(bytes);
        }
        self.end_line(out);
    }

    fn encode_items(self, sigil: u8, count: usize, items: &[Reply], sink: &mut dyn Sink) {
        self.encode_number(sigil, count, sink.buffer());
        items.iter().for_each(|item| self.encode_into(item, sink));
    }

    fn encode_scored(self, pairs: &[[Reply; 2]], sink: &mut dyn Sink) {
        self.encode_number(b'*', pairs.len(), sink.buffer());
        for [member, score] in pairs {
            self.encode_number(b'*', 2, sink.buffer());
            self.encode_into(member, sink);
            match score {
                Reply::Value(text) => self.encode_simple(b',', text, sink.buffer()),
                score => self.encode_into(score, sink),
            }
        }
    }

    fn encode_verbatim(self, format: &[u8], text: &[u8], out: &mut Vec<u8>) {
        self.encode_number(b'=', format.len() + 1 + text.len(), out);
        [format, b":", text].iter().for_each(|part| out.extend_from_slice(part));
        self.end_line(out);
    }

    /// In RESP the lines are one text, in which each ends with `end`.
    fn encode_lines(self, lines: &[String], end: &str, out: &mut Vec<u8>) {
        if let Protocol::Line(_) = self {
            self.encode_number(b'*', lines.len(), out);
            return lines.iter().for_each(|line| self.encode_bytes(line.as_bytes(), out));
        }
        let text: String = lines.iter().flat_map(|line| [line.as_str(), end]).collect();
        match self {
            Protocol::Resp3 => self.encode_verbatim(b"txt", text.as_bytes(), out),
            _ => self.encode_bytes(text.as_bytes(), out),
        }
    }

    fn encode_error(self, message: &str, out: &mut Vec<u8>) {
        out.push(b'-');
        line::encode_error_text(message, out);
        self.end_line(out);
    }

    fn encode_change(self, change: &Change, out: &mut Vec<u8>) {
        // 128 bytes cover the framing, which would otherwise double the buffer of a large value.
        out.reserve(change.key.len() + change.value.as_ref().map_or(0, |it| it.len()) + 128);
        if let Protocol::Line(_) = self {
            line::encode_change(change, out);
            return self.end_line(out);
        }
        self.encode_number(if self == Protocol::Resp3 { b'>' } else { b'*' }, 4, out);
        self.encode_bytes(b"feed", out);
        self.encode_integer(change.index.format_into(&mut NumBuffer::new()), out);
        self.encode_bytes(&change.key, out);
        match &change.value {
            Some(value) => self.encode_bytes(value, out),
            None => self.encode_into(&Reply::Nothing, out),
        }
    }

    /// Appends a feed's `progress` or `ready`: `>17 READY`, or in RESP the name and the index.
    pub(crate) fn encode_mark(self, name: &str, resume_from: u64, out: &mut Vec<u8>) {
        match self {
            Protocol::Line(end) => {
                out.extend_from_slice(format!(">{resume_from} {}", name.to_uppercase()).as_bytes());
                out.extend_from_slice(end.bytes());
            }
            Protocol::Resp2 | Protocol::Resp3 => {
                let kind = if self == Protocol::Resp3 { '>' } else { '*' };
                let message = format!("{kind}2\r\n${}\r\n{name}\r\n:{resume_from}\r\n", name.len());
                out.extend_from_slice(message.as_bytes());
            }
            Protocol::Silence => {}
        }
    }

    /// Appends a feed's message for a write to a collection: `>17 MODIFIED jobs list`, or in RESP
    /// `modified`, the index, the key and the type.
    pub(crate) fn encode_modified(self, index: u64, key: &Bytes, kind: &str, out: &mut Vec<u8>) {
        if let Protocol::Line(end) = self {
            line::encode_feed_line(index, "MODIFIED", &[key, kind.as_bytes()], out);
            return out.extend_from_slice(end.bytes());
        }

        let items = vec![text("modified"), integer(index), Reply::Value(key.clone()), text(kind)];
        self.encode_push_into(&Reply::List(items), out);
    }

    /// The protocol's version number in HELLO.
    pub fn number(self) -> i64 {
        match self {
            Protocol::Silence => 0,
            Protocol::Line(_) => 1,
            Protocol::Resp2 => 2,
            Protocol::Resp3 => 3,
        }
    }
}
