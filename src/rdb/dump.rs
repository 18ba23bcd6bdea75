//! The payload of DUMP and RESTORE: one value, then the version in two bytes and a CRC-64.

use super::decode::{self, Allowance, Input};
use super::format::{CRC, Dialect, opcode};
use super::{Error, Value, encode, ensure};

/// The value must be valid.
pub(crate) fn encode_dump(value: &Value) -> Vec<u8> {
    let (kind, version) = encode::kind_and_version(value);
    let mut payload = vec![kind];
    encode::value(&mut payload, value);
    seal(payload, version)
}

/// Adds the version and the checksum to an encoded value.
pub(super) fn seal(mut payload: Vec<u8>, version: u16) -> Vec<u8> {
    payload.reserve_exact(10);
    payload.extend(version.to_le_bytes());
    payload.extend(CRC.checksum(&payload).to_le_bytes());
    payload
}

/// Afterwards `allowance` tells how much was allocated, even if the payload is refused.
pub(crate) fn decode_dump(payload: &[u8], allowance: &mut Allowance) -> Result<Value, Error> {
    let (covered, checksum) = payload.split_last_chunk().ok_or(Error::Checksum)?;
    let (body, version) = covered.split_last_chunk().ok_or(Error::Checksum)?;
    let version = u32::from(u16::from_le_bytes(*version));
    let dialect = Dialect::of_version(version).ok_or(Error::Version(version))?;
    if CRC.checksum(covered) != u64::from_le_bytes(*checksum) {
        return Err(Error::Checksum);
    }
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
