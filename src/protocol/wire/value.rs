//! Encodes a reply without copying its values, which are then encoded piece by piece as the socket
//! takes them.

use crate::kv::bytes::Bytes;

use super::encode::Protocol;
use super::line;

/// Where [`Protocol::encode_into`] puts a reply.
pub trait Sink {
    /// The buffer to append encoded bytes to.
    fn buffer(&mut self) -> &mut Vec<u8>;
    /// Whether a value of this length should go to `defer` instead of the buffer.
    fn should_defer(&self, value_bytes: usize) -> bool;
    /// Takes a value that belongs at the current end of the buffer.
    fn defer(&mut self, value: DeferredValue);
}

/// A plain buffer takes every value at once.
impl Sink for Vec<u8> {
    fn buffer(&mut self) -> &mut Vec<u8> {
        self
    }

    fn should_defer(&self, _: usize) -> bool {
        false
    }

    fn defer(&mut self, mut value: DeferredValue) {
        value.copy_to(self, usize::MAX);
    }
}

impl Protocol {
    /// Encodes what surrounds a value, and passes the value itself to [`Sink::defer`].
    pub(super) fn defer(self, value: &Bytes, sink: &mut dyn Sink) {
        let form = if let Protocol::Line(_) = self {
            sink.buffer().push(b'+');
            Form::Undecided
        } else {
            self.encode_number(b'$', value.len(), sink.buffer());
            Form::Plain
        };
        sink.defer(DeferredValue { value: value.clone(), form, position: 0, skip: 0 });
        self.end_line(sink.buffer());
    }
}

/// A value, and how much of its encoding has been sent.
pub struct DeferredValue {
    value: Bytes,
    form: Form,
    /// The next byte of the value. In the quoted form, the two quotes have positions too.
    position: usize,
    /// How much of the escape sequence at `position` has been sent.
    skip: usize,
}

#[derive(Clone, Copy)]
enum Form {
    /// A value in a line. Deciding takes a pass over it, which is left to the thread that sends it.
    Undecided,
    Plain,
    Quoted {
        is_readable: bool,
    },
}

impl DeferredValue {
    /// The whole value.
    pub(crate) fn value(&self) -> &Bytes {
        &self.value
    }

    /// Appends the unsent part of the encoding, until `out` is about `out_bytes_max` long. Returns
    /// whether all of it was appended.
    pub(crate) fn copy_to(&mut self, out: &mut Vec<u8>, out_bytes_max: usize) -> bool {
        if let Form::Undecided = self.form {
            self.form = match line::is_plain(&self.value) {
                true => Form::Plain,
                false => Form::Quoted { is_readable: line::is_readable(&self.value) },
            };
        }
        let Form::Quoted { is_readable } = self.form else {
            let rest = &self.value[self.position..];
            let bytes = rest.len().min(out_bytes_max.saturating_sub(out.len()));
            out.extend_from_slice(&rest[..bytes]);
            return bytes == rest.len();
        };
        let mut position = self.position;
        let mut skip = self.skip;
        while let Some((sequence, length)) = self.quoted(position, is_readable) {
            if out.len() >= out_bytes_max {
                return false;
            }
            out.extend_from_slice(&sequence[skip..length]);
            position += 1;
            skip = 0;
        }
        true
    }

    /// Marks up to `sent` bytes from [`copy_to`](Self::copy_to) as sent, and subtracts them from
    /// `sent`. Returns whether that completes the value.
    pub(crate) fn consume(&mut self, sent: &mut usize) -> bool {
        let Form::Quoted { is_readable } = self.form else {
            let bytes = (self.value.len() - self.position).min(*sent);
            self.position += bytes;
            *sent -= bytes;
            return self.position == self.value.len();
        };
        while let Some((_, length)) = self.quoted(self.position, is_readable) {
            if *sent < length - self.skip {
                self.skip += std::mem::take(sent);
                return false;
            }
            *sent -= length - self.skip;
            self.position += 1;
            self.skip = 0;
        }
        true
    }

    /// The bytes at `position` of the quoted form, and their number; `None` at its end.
    fn quoted(&self, position: usize, is_readable: bool) -> Option<([u8; 4], usize)> {
        if position == 0 || position == self.value.len() + 1 {
            return Some(([b'"'; 4], 1));
        }
        self.value.get(position - 1).map(|byte| line::escape(*byte, is_readable))
    }
}
