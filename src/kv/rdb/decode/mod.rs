//! Decodes one value, in any of the encodings that Redis and Valkey have for its type.
//!
//! | file | content |
//! |---|---|
//! | `input` | lengths and strings, and the limit on memory |
//! | `lzf` | compressed strings |
//! | `packed` | listpacks, ziplists and intsets |
//! | `recent` | the encodings that only the files of recent releases have |
//! | `stream` | streams |
//! | `unsupported` | names and skips what a [`Value`] cannot hold |

mod input;
mod lzf;
mod packed;
mod recent;
mod stream;
mod unsupported;

use std::io::Read;

pub use input::Allowance;
pub(super) use input::Input;
pub(super) use lzf::EXPANSION_MAX;
pub(super) use recent::{Templates, bitmap, value_in_file};
pub(super) use unsupported::{KEY_WITH_METADATA, skip_key_metadata, skip_module, skip_slot_import};

use super::format::{Dialect, kind};
use super::{Error, Field, Value};
use packed::Packing::{self, Intset, Listpack, Ziplist};
use packed::{Element, Packed};

/// The kinds of nodes in a quicklist.
const PLAIN_NODE: u64 = 1;
const PACKED_NODE: u64 = 2;

/// Reads the value that follows this type byte. The caller must validate it.
pub(super) fn value<R: Read>(
    input: &mut Input<R>,
    kind: u8,
    dialect: Dialect,
) -> Result<Value, Error> {
    Ok(match kind {
        kind::STRING => Value::String(input.string()?),
        kind::LIST => Value::List(input.sequence(Input::string)?),
        kind::LIST_ZIPLIST => Value::List(packed(input, Ziplist, string)?),
        kind::QUICKLIST | kind::QUICKLIST_2 => Value::List(quicklist(input, kind)?),
        kind::SET => Value::Set(input.sequence(Input::string)?),
        kind::SET_INTSET => Value::Set(packed(input, Intset, string)?),
        kind::SET_LISTPACK => Value::Set(packed(input, Listpack, string)?),
        kind::SORTED_SET => Value::SortedSet(
            input.sequence(|it| Ok((it.string()?, f64::from_le_bytes(it.array()?))))?,
        ),
        kind::SORTED_SET_TEXT => {
            Value::SortedSet(input.sequence(|it| Ok((it.string()?, text_score(it)?)))?)
        }
        kind::SORTED_SET_ZIPLIST => Value::SortedSet(packed(input, Ziplist, scored_member)?),
        kind::SORTED_SET_LISTPACK => Value::SortedSet(packed(input, Listpack, scored_member)?),
        kind::HASH => Value::Hash(input.sequence(|it| Ok((it.string()?, it.string()?)))?),
        kind::HASH_ZIPMAP => return Err(Error::Zipmap),
        kind::HASH_ZIPLIST => Value::Hash(packed(input, Ziplist, pair)?),
        kind::HASH_LISTPACK => Value::Hash(packed(input, Listpack, pair)?),
        kind::STREAM | kind::STREAM_2 | kind::STREAM_3 => stream::read(input, kind)?,
        kind::MODULE => {
            let name = skip_module(input)?;
            return Err(Error::Unsupported(format!("a value of module type {name}")));
        }
        _ => match (dialect, kind) {
            (Dialect::Valkey, kind::VALKEY_EXPIRING_HASH)
            | (Dialect::Redis, kind::EXPIRING_HASH | kind::EXPIRING_HASH_LISTPACK) => {
                expiring_hash(input, kind)?
            }
            (Dialect::Redis, kind::STREAM_4 | kind::STREAM_5) => stream::read(input, kind)?,
            (Dialect::Redis, kind::ARRAY) => {
                return Err(Error::Unsupported(unsupported::skip_array(input)?));
            }
            _ => return Err(Error::UnknownType(kind)),
        },
    })
}

/// Reads a string that holds a packed collection. Each item must charge the allowance.
fn packed<R: Read, T>(
    input: &mut Input<R>,
    packing: Packing,
    mut item: impl FnMut(&mut Packed<'_>, &mut Allowance) -> Result<T, Error>,
) -> Result<Vec<T>, Error> {
    let bytes = input.string()?;
    let mut packed = Packed::new(packing, &bytes)?;
    let mut items = Vec::new();
    while packed.has_more()? {
        items.push(item(&mut packed, &mut input.allowance)?);
    }
    Ok(items)
}

fn string(packed: &mut Packed<'_>, allowance: &mut Allowance) -> Result<Vec<u8>, Error> {
    packed.string(allowance)
}

fn pair(packed: &mut Packed<'_>, allowance: &mut Allowance) -> Result<(Vec<u8>, Vec<u8>), Error> {
    Ok((packed.string(allowance)?, packed.string(allowance)?))
}

fn scored_member(
    packed: &mut Packed<'_>,
    allowance: &mut Allowance,
) -> Result<(Vec<u8>, f64), Error> {
    let member = packed.string(allowance)?;
    match packed.element()? {
        Element::Integer(score) => Ok((member, score as f64)),
        Element::Bytes(text) => Ok((member, parse_score(text)?)),
    }
}

fn text_score<R: Read>(input: &mut Input<R>) -> Result<f64, Error> {
    match input.byte()? {
        253 => Ok(f64::NAN),
        254 => Ok(f64::INFINITY),
        255 => Ok(f64::NEG_INFINITY),
        len => parse_score(&input.bytes(len.into())?),
    }
}

fn parse_score(text: &[u8]) -> Result<f64, Error> {
    let score = str::from_utf8(text).ok().and_then(|text| text.parse().ok());
    score.ok_or(Error::Malformed("a score is not a number"))
}

/// A list as a sequence of nodes, each of which is packed or is one large element.
fn quicklist<R: Read>(input: &mut Input<R>, kind: u8) -> Result<Vec<Vec<u8>>, Error> {
    let mut elements = Vec::new();
    for _ in 0..input.length()? {
        let (node, packing) = match kind {
            kind::QUICKLIST => (PACKED_NODE, Ziplist),
            _ => (input.length()?, Listpack),
        };
        match node {
            PLAIN_NODE => elements.push(input.string()?),
            PACKED_NODE => {
                packed(input, packing, |input, allowance| {
                    input.string(allowance).map(|element| elements.push(element))
                })?;
            }
            _ => return Err(Error::Malformed("a list has an unknown kind of node")),
        }
    }
    Ok(elements)
}

/// A hash with expiry times for its fields. It keeps this encoding after HPERSIST, so it may turn
/// out to be an ordinary hash.
fn expiring_hash<R: Read>(input: &mut Input<R>, kind: u8) -> Result<Value, Error> {
    // In the type `EXPIRING_HASH`, each time counts from just before the earliest.
    let earliest_ms = match kind {
        kind::VALKEY_EXPIRING_HASH => 0,
        _ => i64::from_le_bytes(input.array()?),
    };
    let mut times = Vec::new();
    let pairs = match kind {
        kind::EXPIRING_HASH => input.sequence(|input| {
            let later_ms = input.length()?.checked_sub(1);
            times.push(later_ms.map(|ms| earliest_ms.saturating_add_unsigned(ms)));
            Ok((input.string()?, input.string()?))
        }),
        kind::EXPIRING_HASH_LISTPACK => packed(input, Listpack, |input, allowance| {
            let field = pair(input, allowance)?;
            times.push(Some(input.integer()?).filter(|ms| *ms != 0));
            Ok(field)
        }),
        _ => input.sequence(|input| {
            let field = (input.string()?, input.string()?);
            times.push(Some(i64::from_le_bytes(input.array()?)).filter(|ms| *ms != -1));
            Ok(field)
        }),
    }?;
    if input.allowance.refuses_field_deadlines && times.iter().any(Option::is_some) {
        return Err(Error::Unsupported("a hash whose fields expire".to_owned()));
    }
    let field = |((name, value), expires_at_ms)| Field { name, value, expires_at_ms };
    Ok(Value::of_fields(pairs.into_iter().zip(times).map(field)))
}
