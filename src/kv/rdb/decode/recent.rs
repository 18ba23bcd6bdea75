//! The encodings of Redis 8.10 and 8.12 and of Valkey 9.2.
//!
//! Only files have them. What `RESTORE` accepts is part of the log format, and does not include
//! them.

use std::collections::BTreeMap;
use std::io::Read;

use roaring::RoaringTreemap;

use super::packed::{Packed, Packing};
use super::{Input, packed};
use crate::kv::rdb::format::{Dialect, FIRST_VERSION_WITH_BITMAPS, kind};
use crate::kv::rdb::{Error, Value, ensure};

/// The longest string of Redis. A bitmap can be far longer, because it stores only its set bits.
const BITMAP_BYTES_MAX: u64 = 512 << 20;

const WRONG_TEMPLATE: &str = "a hash does not match its template";

/// The field names that many hashes of a file share, by their id.
#[derive(Default)]
pub(in crate::kv::rdb) struct Templates(BTreeMap<u64, Vec<Vec<u8>>>);

impl Templates {
    pub(in crate::kv::rdb) fn read_one<R: Read>(
        &mut self,
        input: &mut Input<R>,
    ) -> Result<(), Error> {
        let id = input.length()?;
        let names = input.sequence(Input::string)?;
        ensure(self.0.insert(id, names).is_none(), "two templates have the same id")
    }

    fn names(&self, id: u64) -> Result<&[Vec<u8>], Error> {
        self.0.get(&id).map(Vec::as_slice).ok_or(Error::Malformed(WRONG_TEMPLATE))
    }
}

/// Like [`super::value`], with the types that only a file of this `version` can have.
pub(in crate::kv::rdb) fn value_in_file<R: Read>(
    input: &mut Input<R>,
    kind: u8,
    (dialect, version): (Dialect, u32),
    templates: &Templates,
) -> Result<Value, Error> {
    let has_bitmaps = version >= FIRST_VERSION_WITH_BITMAPS;
    match (dialect, kind) {
        (Dialect::Redis, kind::TEMPLATE_HASH_LISTPACK) => packed_template_hash(input, templates),
        (Dialect::Redis, kind::TEMPLATE_HASH) => template_hash(input, templates),
        (Dialect::Redis, kind::BITMAP) if has_bitmaps => bitmap(input),
        (Dialect::Redis, kind::EXPIRING_SET | kind::EXPIRING_SET_LISTPACK) if has_bitmaps => {
            expiring_set(input, kind)
        }
        (Dialect::Valkey, kind::VALKEY_PATH_HASH) => {
            skip_path_hash(input)?;
            Err(Error::Unsupported("a path hash".to_owned()))
        }
        _ => super::value(input, kind, dialect),
    }
}

/// The id of a template, and a value for each of its names.
fn template_hash<R: Read>(input: &mut Input<R>, templates: &Templates) -> Result<Value, Error> {
    let mut fields = Vec::new();
    for name in templates.names(input.length()?)? {
        fields.push((input.allowance.copy(name)?, input.string()?));
    }
    Ok(Value::Hash(fields))
}

/// The same in one listpack.
fn packed_template_hash<R: Read>(
    input: &mut Input<R>,
    templates: &Templates,
) -> Result<Value, Error> {
    let bytes = input.string()?;
    let mut listpack = Packed::new(Packing::Listpack, &bytes)?;
    let mut fields = Vec::new();
    for name in templates.names(listpack.count()?)? {
        fields.push((input.allowance.copy(name)?, listpack.string(&mut input.allowance)?));
    }
    ensure(!listpack.has_more()?, WRONG_TEMPLATE)?;
    Ok(Value::Hash(fields))
}

/// A length in bytes, and the offsets of the set bits. The result is a string with those bits.
pub(in crate::kv::rdb) fn bitmap<R: Read>(input: &mut Input<R>) -> Result<Value, Error> {
    let length_bytes = input.length()?;
    let offsets = RoaringTreemap::deserialize_from(&input.string()?[..]);
    let offsets = offsets.map_err(|_| Error::Malformed("a bitmap cannot be decoded"))?;
    if length_bytes > BITMAP_BYTES_MAX {
        return Err(Error::Unsupported("a bitmap of more than 512 MiB".to_owned()));
    }
    let mut string = vec![0u8; input.allowance.item(length_bytes)?];
    for offset in offsets {
        let byte = usize::try_from(offset / 8).ok().and_then(|at| string.get_mut(at));
        *byte.ok_or(Error::Malformed("a bitmap has a bit beyond its end"))? |= 0x80 >> (offset % 8);
    }
    Ok(Value::String(string))
}

/// The earliest deadline, and the members with a time each, which is 0 for none. A set keeps this
/// encoding after SPERSIST, so it may turn out to be an ordinary set.
fn expiring_set<R: Read>(input: &mut Input<R>, kind: u8) -> Result<Value, Error> {
    input.skip(8)?;
    let mut has_deadlines = false;
    let members = if kind == kind::EXPIRING_SET {
        input.sequence(|input| {
            has_deadlines |= input.length()? != 0;
            input.string()
        })?
    } else {
        packed(input, Packing::Listpack, |listpack, allowance| {
            let member = listpack.string(allowance)?;
            has_deadlines |= listpack.integer()? != 0;
            Ok(member)
        })?
    };
    if has_deadlines {
        return Err(Error::Unsupported("a set whose members expire".to_owned()));
    }
    Ok(Value::Set(members))
}

/// Paths, each with the fields and values of a hash.
fn skip_path_hash<R: Read>(input: &mut Input<R>) -> Result<(), Error> {
    for _ in 0..input.length()? {
        input.skip_string()?;
        for _ in 0..input.length()? {
            input.skip_string()?;
            input.skip_string()?;
        }
    }
    Ok(())
}
