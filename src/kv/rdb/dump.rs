//! The payload of DUMP and RESTORE: one value, then the version in two bytes and a CRC-64.
//! The payload of FUNCTION DUMP has function libraries in place of the value.

use super::decode::{self, Allowance, Input};
use super::format::{CRC, Dialect, VERSION_10, kind, opcode};
use super::{Error, Value, encode, ensure};

/// The value must be valid.
pub fn encode_dump(value: &Value) -> Vec<u8> {
    let (kind, version) = encode::kind_and_version(value, Dialect::Redis);
    let mut payload = vec![kind];
    encode::value(&mut payload, value, Dialect::Redis);
    seal(payload, version)
}

/// Takes the code of each library.
pub fn encode_libraries<'a>(libraries: impl Iterator<Item = &'a [u8]>) -> Vec<u8> {
    let mut payload = Vec::new();
    for code in libraries {
        payload.push(opcode::FUNCTION);
        encode::string(&mut payload, code);
    }
    seal(payload, VERSION_10)
}

fn seal(mut payload: Vec<u8>, version: u16) -> Vec<u8> {
    payload.reserve_exact(10);
    payload.extend(version.to_le_bytes());
    payload.extend(CRC.checksum(&payload).to_le_bytes());
    payload
}

/// An upper bound on the total length of the strings in a payload, without decoding it.
pub fn expanded_bytes_max(payload: &[u8]) -> u64 {
    let bytes = payload.len() as u64 * decode::EXPANSION_MAX;
    match payload.first() {
        // At worst, half of it is field names, and half is entries of ten bytes that share them.
        Some(
            &(kind::STREAM | kind::STREAM_2 | kind::STREAM_3 | kind::STREAM_4 | kind::STREAM_5),
        ) => (bytes / 2).saturating_mul(bytes / 20).saturating_add(3 * bytes),
        // A packed integer has up to three times as many digits as bytes.
        _ => 3 * bytes,
    }
}

/// Checks the version and the checksum, and returns what precedes them.
fn unseal(payload: &[u8]) -> Result<(&[u8], Dialect), Error> {
    let (covered, checksum) = payload.split_last_chunk().ok_or(Error::Checksum)?;
    let (body, version) = covered.split_last_chunk().ok_or(Error::Checksum)?;
    let version = u32::from(u16::from_le_bytes(*version));
    let dialect = Dialect::of_version(version).ok_or(Error::Version(version))?;
    if CRC.checksum(covered) != u64::from_le_bytes(*checksum) {
        return Err(Error::Checksum);
    }
    Ok((body, dialect))
}

/// Returns the code of each library. `allowance` is used as in [`decode_dump`].
pub fn decode_libraries(payload: &[u8], allowance: &mut Allowance) -> Result<Vec<Vec<u8>>, Error> {
    let (body, _) = unseal(payload)?;
    let mut input = Input::of_payload(body, *allowance);
    let libraries = std::iter::from_fn(|| {
        (input.offset() < body.len() as u64).then(|| match input.byte()? {
            opcode::FUNCTION => input.string(),
            other => Err(Error::UnknownType(other)),
        })
    });
    let libraries = libraries.collect();
    *allowance = input.allowance;
    libraries
}

/// Afterwards `allowance` tells how much was allocated, even if the payload is refused.
pub fn decode_dump(payload: &[u8], allowance: &mut Allowance) -> Result<Value, Error> {
    let (body, dialect) = unseal(payload)?;
    let mut input = Input::of_payload(body, *allowance);
    let decoded = match input.byte()? {
        opcode::KEY_METADATA if dialect == Dialect::Redis => {
            Err(Error::Unsupported(decode::KEY_WITH_METADATA.to_owned()))
        }
        kind => decode::value(&mut input, kind, dialect),
    };
    *allowance = input.allowance;
    let value = decoded?;
    ensure(input.offset() == body.len() as u64, "there are bytes after the value")?;
    value.validate().map_err(Error::Malformed)?;
    Ok(value)
}

/// The string with the bits of a bitmap of Redis 8.12, whose payload RESTORE does not accept.
pub fn decode_bitmap(payload: &[u8], allowance: Allowance) -> Result<Value, Error> {
    let mut input = Input::of_payload(payload, allowance);
    match input.byte()? {
        kind::BITMAP => decode::bitmap(&mut input),
        other => Err(Error::UnknownType(other)),
    }
}
