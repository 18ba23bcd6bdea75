//! The lengths and strings that everything else is made of, and the limit on their memory.

use core::fmt::NumBuffer;
use std::io::{ErrorKind, Read};

use super::lzf;
use crate::kv::rdb::format::{CRC, Checksum};
use crate::kv::rdb::{Error, ensure};

/// What a string or another item counts besides its bytes: its place in a vector that doubles, the
/// allocator's rounding, and its place in the index that finds duplicates.
const ITEM_BYTES: usize = 96;

/// The most that is allocated for a string before its bytes arrive, because its length may be
/// false.
const TRUSTED_BYTES_MAX: usize = 1 << 20;

/// The memory that decoding one value may allocate. Freed memory is not credited, so this also
/// bounds the time. The count is the same on every host.
#[derive(Clone, Copy, Debug)]
pub struct Allowance {
    bytes_max: usize,
    items_max: usize,
    requested_bytes: usize,
    requested_items: usize,
    /// A hash with expiring fields is unsupported, as it is below cluster version 9.
    pub refuses_field_deadlines: bool,
}

impl Allowance {
    pub fn new(bytes_max: usize) -> Allowance {
        let requested_bytes = Default::default();
        let requested_items = Default::default();
        let refuses_field_deadlines = Default::default();
        let items_max = usize::MAX;
        Allowance {
            bytes_max,
            items_max,
            requested_bytes,
            requested_items,
            refuses_field_deadlines,
        }
    }

    /// Also limits the number of strings and other items, which take more time than their bytes.
    pub fn with_items_max(self, items_max: usize) -> Allowance {
        Allowance { items_max, ..self }
    }

    /// What has been allocated, including a request that was refused.
    pub fn requested_bytes(self) -> usize {
        self.requested_bytes
    }

    pub fn requested_items(self) -> usize {
        self.requested_items
    }

    /// Charges for an item with this many bytes of its own, and returns that number.
    pub(super) fn item(&mut self, bytes: u64) -> Result<usize, Error> {
        let bytes = usize::try_from(bytes).unwrap_or(usize::MAX);
        self.requested_bytes =
            self.requested_bytes.saturating_add(bytes).saturating_add(ITEM_BYTES);
        self.requested_items += 1;
        if self.requested_bytes > self.bytes_max || self.requested_items > self.items_max {
            return Err(Error::TooLarge { memory_bytes_max: self.bytes_max });
        }
        Ok(bytes)
    }

    pub(super) fn copy(&mut self, bytes: &[u8]) -> Result<Vec<u8>, Error> {
        self.item(bytes.len() as u64).map(|_| bytes.to_vec())
    }

    pub(super) fn decimal(&mut self, integer: i64) -> Result<Vec<u8>, Error> {
        self.copy(integer.format_into(&mut NumBuffer::new()).as_bytes())
    }
}

pub(in crate::kv::rdb) struct Input<R> {
    source: R,
    offset: u64,
    /// The size of the source, if known.
    size: Option<u64>,
    checksum: Option<Checksum>,
    pub(in crate::kv::rdb) allowance: Allowance,
}

/// What precedes the bytes of a string.
enum Prefix {
    Length(u64),
    Integer(i64),
    Compressed { bytes: u64, expanded_bytes: u64 },
}

impl<'a> Input<&'a [u8]> {
    pub(in crate::kv::rdb) fn of_payload(source: &'a [u8], allowance: Allowance) -> Self {
        Input { source, offset: 0, size: Some(source.len() as u64), checksum: None, allowance }
    }
}

impl<R: Read> Input<R> {
    pub(in crate::kv::rdb) fn of_file(source: R) -> Self {
        let allowance = Allowance::new(0);
        Input { source, offset: 0, size: None, checksum: Some(CRC.digest()), allowance }
    }

    pub(in crate::kv::rdb) fn offset(&self) -> u64 {
        self.offset
    }

    /// The checksum of a file up to here.
    pub(in crate::kv::rdb) fn checksum(&self) -> Option<u64> {
        self.checksum.clone().map(Checksum::finalize)
    }

    fn fill(&mut self, buffer: &mut [u8]) -> Result<(), Error> {
        self.source.read_exact(buffer).map_err(|error| match error.kind() {
            ErrorKind::UnexpectedEof => Error::Truncated,
            _ => Error::Io(error),
        })?;
        self.offset += buffer.len() as u64;
        if let Some(checksum) = &mut self.checksum {
            checksum.update(buffer);
        }
        Ok(())
    }

    pub(in crate::kv::rdb) fn array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        let mut bytes = [0; N];
        self.fill(&mut bytes).map(|()| bytes)
    }

    pub(in crate::kv::rdb) fn byte(&mut self) -> Result<u8, Error> {
        self.array().map(|[byte]| byte)
    }

    /// A number of 6, 14, 32 or 64 bits. The first byte tells which.
    pub(in crate::kv::rdb) fn length(&mut self) -> Result<u64, Error> {
        let first = self.byte()?;
        self.length_after(first)
    }

    fn length_after(&mut self, first: u8) -> Result<u64, Error> {
        Ok(match first {
            0x00..0x40 => first.into(),
            0x40..0x80 => u16::from_be_bytes([first & 0x3f, self.byte()?]).into(),
            0x80 => u32::from_be_bytes(self.array()?).into(),
            0x81 => u64::from_be_bytes(self.array()?),
            _ => return Err(Error::Malformed("a length has an unknown encoding")),
        })
    }

    fn prefix(&mut self) -> Result<Prefix, Error> {
        Ok(match self.byte()? {
            0xc0 => Prefix::Integer(i8::from_le_bytes(self.array()?).into()),
            0xc1 => Prefix::Integer(i16::from_le_bytes(self.array()?).into()),
            0xc2 => Prefix::Integer(i32::from_le_bytes(self.array()?).into()),
            0xc3 => Prefix::Compressed { bytes: self.length()?, expanded_bytes: self.length()? },
            first => Prefix::Length(self.length_after(first)?),
        })
    }

    pub(in crate::kv::rdb) fn string(&mut self) -> Result<Vec<u8>, Error> {
        match self.prefix()? {
            Prefix::Length(bytes) => self.bytes(bytes),
            Prefix::Integer(integer) => self.allowance.decimal(integer),
            Prefix::Compressed { bytes, expanded_bytes } => {
                let compressed = self.bytes(bytes)?;
                ensure(expanded_bytes / lzf::EXPANSION_MAX <= bytes, lzf::MALFORMED)?;
                let expanded = lzf::decompress(&compressed, self.allowance.item(expanded_bytes)?);
                expanded.ok_or(Error::Malformed(lzf::MALFORMED))
            }
        }
    }

    pub(super) fn bytes(&mut self, len: u64) -> Result<Vec<u8>, Error> {
        if self.size.is_some_and(|size| len > size - self.offset) {
            return Err(Error::Truncated);
        }
        let len = self.allowance.item(len)?;
        let mut bytes = Vec::new();
        while bytes.len() < len {
            let start = bytes.len();
            let trusted = if self.size.is_some() { len } else { start.max(TRUSTED_BYTES_MAX) };
            let more = trusted.min(len - start);
            bytes.reserve_exact(more);
            bytes.resize(start + more, 0);
            self.fill(&mut bytes[start..])?;
        }
        Ok(bytes)
    }

    /// A count followed by that many items. Each item must charge the allowance.
    pub(super) fn sequence<T>(
        &mut self,
        mut item: impl FnMut(&mut Self) -> Result<T, Error>,
    ) -> Result<Vec<T>, Error> {
        let mut items = Vec::new();
        for _ in 0..self.length()? {
            items.push(item(self)?);
        }
        Ok(items)
    }

    pub(in crate::kv::rdb) fn skip(&mut self, mut bytes: u64) -> Result<(), Error> {
        let mut buffer = [0; 256];
        while bytes > 0 {
            let part = bytes.min(buffer.len() as u64);
            self.fill(&mut buffer[..part as usize])?;
            bytes -= part;
        }
        Ok(())
    }

    pub(in crate::kv::rdb) fn skip_lengths(&mut self, count: usize) -> Result<(), Error> {
        (0..count).try_for_each(|_| self.length().map(drop))
    }

    pub(super) fn skip_string(&mut self) -> Result<(), Error> {
        match self.prefix()? {
            Prefix::Length(bytes) | Prefix::Compressed { bytes, .. } => self.skip(bytes),
            Prefix::Integer(_) => Ok(()),
        }
    }
}
