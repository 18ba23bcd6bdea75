//! Encodes the replies that contain other replies, in all protocols.
//!
//! Only RESP3 has a type for each [`Shape`]. The other protocols get an array, or a value.
//!
//! ```text
//!            RESP3                     RESP2 and lines
//! Double     ,1.5                      the value 1.5
//! Set        ~2 a b                    *2 a b
//! Map        %2 a x b y                *4 a x b y
//! Pairs      *2 *2 a x *2 b y          *4 a x b y
//! Scored     *2 *2 a ,1 *2 b ,2        *4 a 1 b 2
//! Status     +a                        +a
//! Boolean    #t                        :1
//! BigNumber  (12                       the value 12
//! Verbatim   =5 txt:a                  the value a
//! Keyed      %2 a x b y                *2 *2 a x *2 b y
//! ```

use super::line;
use super::protocol::Protocol;
use super::value::Sink;
use crate::kv::command::Shape;
use crate::protocol::types::Reply;

impl Protocol {
    /// Produces the same bytes as [`encode`](Self::encode), but lets `sink` defer large values.
    pub(crate) fn encode_into(self, reply: &Reply, sink: &mut dyn Sink) {
        match reply {
            _ if self == Protocol::Silence => {}
            Reply::List(items) => match reply.shape() {
                Some((shape, items)) => self.encode_shape(shape, items, sink),
                None => self.encode_items(b'*', items.len(), items, sink),
            },
            Reply::Map(pairs) => {
                match self {
                    Protocol::Resp3 => self.encode_header(b'%', pairs.len(), sink.buffer()),
                    _ => self.encode_header(b'*', 2 * pairs.len(), sink.buffer()),
                }
                for (name, value) in pairs {
                    self.encode_into(name, sink);
                    self.encode_into(value, sink);
                }
            }
            Reply::Value(value) if sink.should_defer(value.len()) => self.defer(value, sink),
            _ => self.encode(reply, sink.buffer()),
        }
    }

    /// Like [`encode_push`](Self::encode_push), but lets `sink` defer large values.
    pub(crate) fn encode_push_into(self, list: &Reply, sink: &mut dyn Sink) {
        let start = sink.buffer().len();
        self.encode_into(list, sink);
        if let (Protocol::Resp3, Some(sigil @ b'*')) = (self, sink.buffer().get_mut(start)) {
            *sigil = b'>';
        }
    }

    fn encode_shape(self, shape: Shape, items: &[Reply], sink: &mut dyn Sink) {
        match (shape, items) {
            (Shape::Double, [number]) => self.encode_double(number, sink),
            (Shape::Status, [Reply::Value(text)]) if !matches!(self, Protocol::Line(_)) => {
                self.encode_simple(b'+', text, sink);
            }
            (Shape::Boolean, [Reply::Integer(holds)]) if self == Protocol::Resp3 => {
                self.encode_simple(b'#', if *holds == 0 { b"f" } else { b"t" }, sink);
            }
            (Shape::BigNumber, [Reply::Value(digits)]) if self == Protocol::Resp3 => {
                self.encode_simple(b'(', digits, sink);
            }
            (Shape::Verbatim, [Reply::Value(format), Reply::Value(text)])
                if self == Protocol::Resp3 =>
            {
                self.encode_header(b'=', format.len() + 1 + text.len(), sink.buffer());
                for part in [format, &b":"[..], text, self.line_end()] {
                    sink.buffer().extend_from_slice(part);
                }
            }
            (Shape::Status | Shape::Boolean | Shape::BigNumber | Shape::Verbatim, [.., last]) => {
                self.encode_into(last, sink);
            }
            (Shape::Keyed, _) if self != Protocol::Resp3 => self.encode_pairs(shape, items, sink),
            _ if self != Protocol::Resp3 => self.encode_items(b'*', items.len(), items, sink),
            (Shape::Set, _) => self.encode_items(b'~', items.len(), items, sink),
            (Shape::Map | Shape::Keyed, _) => self.encode_items(b'%', items.len() / 2, items, sink),
            (Shape::Pairs | Shape::Scored, _) => self.encode_pairs(shape, items, sink),
            _ => self.encode_items(b'*', items.len(), items, sink),
        }
    }

    fn encode_pairs(self, shape: Shape, items: &[Reply], sink: &mut dyn Sink) {
        self.encode_header(b'*', items.len() / 2, sink.buffer());
        for [name, value] in items.as_chunks().0 {
            self.encode_header(b'*', 2, sink.buffer());
            self.encode_into(name, sink);
            match shape {
                Shape::Scored => self.encode_double(value, sink),
                _ => self.encode_into(value, sink),
            }
        }
    }

    fn encode_double(self, number: &Reply, sink: &mut dyn Sink) {
        let (Protocol::Resp3, Reply::Value(text)) = (self, number) else {
            return self.encode_into(number, sink);
        };
        self.encode_simple(b',', text, sink);
    }

    /// Encodes a type of RESP that ends with its line.
    fn encode_simple(self, sigil: u8, text: &[u8], sink: &mut dyn Sink) {
        let out = sink.buffer();
        out.push(sigil);
        out.extend_from_slice(text);
        out.extend_from_slice(self.line_end());
    }

    fn encode_items(self, sigil: u8, count: usize, items: &[Reply], sink: &mut dyn Sink) {
        self.encode_header(sigil, count, sink.buffer());
        items.iter().for_each(|item| self.encode_into(item, sink));
    }

    pub(super) fn encode_header(self, sigil: u8, count: usize, out: &mut Vec<u8>) {
        line::encode_number(sigil, count, out);
        out.extend_from_slice(self.line_end());
    }

    pub(super) fn line_end(self) -> &'static [u8] {
        if let Protocol::Line(end) = self { end.bytes() } else { b"\r\n" }
    }
}
