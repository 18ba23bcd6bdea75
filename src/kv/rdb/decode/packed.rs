//! The forms in which Redis packs a small collection into one string.
//!
//! ```text
//! listpack    size:u32 count:u16 (element back-length)… 0xff          from Redis 7.0, and streams
//! ziplist     size:u32 last:u32 count:u16 (previous-length element)… 0xff      before that
//! intset      width:u32 count:u32 integer…
//! ```
//!
//! Numbers are little-endian unless noted. What only serves to walk backwards is not checked.

use super::Allowance;
use crate::kv::rdb::format::{PACKED_END, PADDED_ELEMENT_BYTES, back_length_bytes};
use crate::kv::rdb::{Error, ensure};

const MALFORMED: &str = "a packed collection is malformed";

/// A count of this value means that there are too many elements for the header.
const UNKNOWN_COUNT: u16 = u16::MAX;

#[derive(Clone, Copy)]
pub(super) enum Packing {
    Listpack,
    Ziplist,
    Intset,
}

#[derive(Clone, Copy)]
pub(super) enum Element<'a> {
    Integer(i64),
    Bytes(&'a [u8]),
}

/// A cursor over the elements of a packed collection.
#[derive(Clone)]
pub(super) struct Packed<'a> {
    packing: Packing,
    rest: &'a [u8],
    /// The size of an element of an intset.
    width: usize,
    /// The number of elements that the header has announced and that are not read yet.
    count: Option<u64>,
}

impl<'a> Packed<'a> {
    pub(super) fn new(packing: Packing, bytes: &'a [u8]) -> Result<Packed<'a>, Error> {
        let mut it = Packed { packing, rest: bytes, width: 0, count: None };
        let first = u32::from_le_bytes(it.array()?) as usize;
        if let Packing::Intset = packing {
            ensure(matches!(first, 2 | 4 | 8), MALFORMED)?;
            it.count = Some(u32::from_le_bytes(it.array()?).into());
            it.width = first;
            return Ok(it);
        }
        if let Packing::Ziplist = packing {
            it.take(4)?;
        }
        let count = u16::from_le_bytes(it.array()?);
        it.count = (count != UNKNOWN_COUNT).then_some(count.into());
        ensure(first == bytes.len() && it.rest.split_off_last() == Some(&PACKED_END), MALFORMED)?;
        Ok(it)
    }

    /// Whether another element follows. Fails if the count in the header disagrees.
    pub(super) fn has_more(&self) -> Result<bool, Error> {
        let has_more = !self.rest.is_empty();
        ensure(self.count.is_none_or(|count| (count > 0) == has_more), MALFORMED)?;
        Ok(has_more)
    }

    pub(super) fn element(&mut self) -> Result<Element<'a>, Error> {
        ensure(self.has_more()?, MALFORMED)?;
        self.count = self.count.map(|count| count - 1);
        match self.packing {
            Packing::Listpack => self.listpack_element(),
            Packing::Ziplist => self.ziplist_element(),
            Packing::Intset => self.signed(self.width),
        }
    }

    pub(super) fn string(&mut self, allowance: &mut Allowance) -> Result<Vec<u8>, Error> {
        match self.element()? {
            Element::Integer(integer) => allowance.decimal(integer),
            Element::Bytes(bytes) => allowance.copy(bytes),
        }
    }

    pub(super) fn integer(&mut self) -> Result<i64, Error> {
        match self.element()? {
            Element::Integer(integer) => Ok(integer),
            Element::Bytes(_) => Err(Error::Malformed(MALFORMED)),
        }
    }

    pub(super) fn count(&mut self) -> Result<u64, Error> {
        u64::try_from(self.integer()?).map_err(|_| Error::Malformed(MALFORMED))
    }

    fn listpack_element(&mut self) -> Result<Element<'a>, Error> {
        let bytes_before = self.rest.len();
        let element = match self.array()? {
            [first @ 0x00..0x80] => Element::Integer(first.into()),
            [first @ 0x80..0xc0] => Element::Bytes(self.take(usize::from(first & 0x3f))?),
            // 13 bits with a sign, big-endian.
            [first @ 0xc0..0xe0] => {
                let [second] = self.array()?;
                Element::Integer((i16::from_be_bytes([first, second]) << 3 >> 3).into())
            }
            [first @ 0xe0..0xf0] => self.short_string(first & 0x0f)?,
            [0xf0] => {
                let len = u32::from_le_bytes(self.array()?);
                Element::Bytes(self.take(len as usize)?)
            }
            [first @ 0xf1..=0xf4] => self.signed([2, 3, 4, 8][usize::from(first - 0xf1)])?,
            _ => return Err(Error::Malformed(MALFORMED)),
        };
        let bytes = bytes_before - self.rest.len();
        let lacks_padding = PADDED_ELEMENT_BYTES.contains(&bytes) && !self.rest.starts_with(&[0]);
        self.take(back_length_bytes(bytes) - usize::from(lacks_padding))?;
        Ok(element)
    }

    fn ziplist_element(&mut self) -> Result<Element<'a>, Error> {
        if self.array()? == [0xfe] {
            self.take(4)?;
        }
        match self.array()? {
            [first @ 0x00..0x40] => self.take(first.into()).map(Element::Bytes),
            [first @ 0x40..0x80] => self.short_string(first & 0x3f),
            [0x80..0xc0] => {
                let len = u32::from_be_bytes(self.array()?);
                self.take(len as usize).map(Element::Bytes)
            }
            [0xfe] => self.signed(1),
            [0xc0] => self.signed(2),
            [0xf0] => self.signed(3),
            [0xd0] => self.signed(4),
            [0xe0] => self.signed(8),
            [first @ 0xf1..=0xfd] => Ok(Element::Integer((first - 0xf1).into())),
            _ => Err(Error::Malformed(MALFORMED)),
        }
    }

    /// A string whose length has these high bits, and its low bits in the next byte.
    fn short_string(&mut self, high: u8) -> Result<Element<'a>, Error> {
        let [low] = self.array()?;
        self.take(u16::from_be_bytes([high, low]).into()).map(Element::Bytes)
    }

    /// An integer of 1 to 8 bytes.
    fn signed(&mut self, width: usize) -> Result<Element<'a>, Error> {
        let mut bytes = [0; 8];
        bytes[8 - width..].copy_from_slice(self.take(width)?);
        Ok(Element::Integer(i64::from_le_bytes(bytes) >> (8 * (8 - width))))
    }

    fn take(&mut self, len: usize) -> Result<&'a [u8], Error> {
        self.rest.split_off(..len).ok_or(Error::Malformed(MALFORMED))
    }

    fn array<const N: usize>(&mut self) -> Result<[u8; N], Error> {
        self.take(N)?.try_into().map_err(|_| Error::Malformed(MALFORMED))
    }
}
