//! The numbers of the format: versions, types and opcodes.

use crc::{CRC_64_REDIS, Crc, Table};

pub(super) static CRC: Crc<u64, Table<16>> = Crc::<u64, Table<16>>::new(&CRC_64_REDIS);

pub(super) type Checksum = crc::Digest<'static, u64, Table<16>>;

/// Redis 5 to 6.2.
pub(super) const VERSION_9: u16 = 9;
/// Redis 7.0, which added the counters of streams.
pub(super) const VERSION_10: u16 = 10;
/// Redis 7.2, which added the time at which a consumer was last active.
pub(super) const VERSION_11: u16 = 11;
/// Redis 7.4, which added the deadlines of fields.
pub(super) const VERSION_12: u16 = 12;
/// Valkey 9, which added the deadlines of fields in a form of its own.
pub(super) const VALKEY_VERSION_80: u16 = 80;

/// Before Redis 8.12, the type of a bitmap had another meaning.
pub(super) const FIRST_VERSION_WITH_BITMAPS: u32 = 16;

/// The latest deadline of a field in Redis, in the year 4199. Valkey has no such limit.
pub const FIELD_DEADLINE_MS_MAX: u64 = (1 << 46) - 1;

/// Redis and Valkey share the versions up to 11. After that, a number may have two meanings.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Dialect {
    Redis,
    Valkey,
}

impl Dialect {
    /// Like [`of_version`](Self::of_version), with the versions that only a file may have.
    pub(super) fn of_file_version(version: u32) -> Option<Dialect> {
        match version {
            16 | 17 => Some(Dialect::Redis),
            81 => Some(Dialect::Valkey),
            _ => Dialect::of_version(version),
        }
    }

    /// `None` if the version is unknown.
    pub(super) fn of_version(version: u32) -> Option<Dialect> {
        match version {
            // These ranges are part of the log format, because RESTORE uses them.
            1..=15 => Some(Dialect::Redis),
            80 => Some(Dialect::Valkey),
            _ => None,
        }
    }

    /// The oldest version in which the fields of a hash have deadlines.
    pub(super) fn version_of_field_deadlines(self) -> u16 {
        match self {
            Dialect::Redis => VERSION_12,
            Dialect::Valkey => VALKEY_VERSION_80,
        }
    }
}

/// The first byte of a value.
pub(super) mod kind {
    pub const STRING: u8 = 0;
    pub const LIST: u8 = 1;
    pub const SET: u8 = 2;
    pub const SORTED_SET_TEXT: u8 = 3;
    pub const HASH: u8 = 4;
    pub const SORTED_SET: u8 = 5;
    pub const MODULE: u8 = 7;
    pub const HASH_ZIPMAP: u8 = 9;
    pub const LIST_ZIPLIST: u8 = 10;
    pub const SET_INTSET: u8 = 11;
    pub const SORTED_SET_ZIPLIST: u8 = 12;
    pub const HASH_ZIPLIST: u8 = 13;
    pub const QUICKLIST: u8 = 14;
    pub const STREAM: u8 = 15;
    pub const HASH_LISTPACK: u8 = 16;
    pub const SORTED_SET_LISTPACK: u8 = 17;
    pub const QUICKLIST_2: u8 = 18;
    /// Adds the counters.
    pub const STREAM_2: u8 = 19;
    pub const SET_LISTPACK: u8 = 20;
    /// Adds the time at which a consumer was last active.
    pub const STREAM_3: u8 = 21;
    pub const VALKEY_EXPIRING_HASH: u8 = 22;
    pub const VALKEY_PATH_HASH: u8 = 23;
    pub const EXPIRING_HASH: u8 = 24;
    pub const EXPIRING_HASH_LISTPACK: u8 = 25;
    /// Adds the state of `XADD IDMP`.
    pub const STREAM_4: u8 = 26;
    /// Adds the entries that `XNACK` has released.
    pub const STREAM_5: u8 = 27;
    pub const ARRAY: u8 = 28;
    /// The values of a hash whose field names are in a template.
    pub const TEMPLATE_HASH_LISTPACK: u8 = 30;
    pub const TEMPLATE_HASH: u8 = 32;
    pub const BITMAP: u8 = 33;
    pub const EXPIRING_SET_LISTPACK: u8 = 34;
    pub const EXPIRING_SET: u8 = 35;
    pub const LAST_KNOWN: u8 = EXPIRING_SET;
}

/// The bytes that a file has in place of a type, for items other than keys.
pub(super) mod opcode {
    /// In Redis: the next key is never evicted.
    pub const NO_EVICTION: u8 = 241;
    pub const HASH_TEMPLATE: u8 = 242;
    /// In Redis: modules' metadata of the next key. A payload may start with it too.
    pub const KEY_METADATA: u8 = 243;
    pub const VALKEY_SLOT_IMPORT: u8 = 243;
    pub const SLOT_INFO: u8 = 244;
    pub const FUNCTION: u8 = 245;
    pub const MODULE_AUX: u8 = 247;
    pub const IDLE: u8 = 248;
    pub const FREQUENCY: u8 = 249;
    pub const AUX: u8 = 250;
    pub const RESIZE_DATABASE: u8 = 251;
    pub const EXPIRE_MS: u8 = 252;
    pub const EXPIRE_SECONDS: u8 = 253;
    pub const SELECT_DATABASE: u8 = 254;
    pub const END: u8 = 255;
}

/// The flags of an entry of a stream.
pub(super) const ENTRY_DELETED: i64 = 1;
pub(super) const ENTRY_SAME_FIELDS: i64 = 2;

/// Ends a listpack or a ziplist.
pub(super) const PACKED_END: u8 = 0xff;

/// The sizes of an element of a listpack that servers disagree about. Redis 7.0 starts the length
/// that follows it with a needless zero, and Redis 8.8 and Valkey 9.1 do not. Neither reads the
/// other's form. We read both, and write the one that belongs to versions 9 and 10.
pub(super) const PADDED_ELEMENT_BYTES: [usize; 3] = [16_383, 2_097_151, 268_435_455];

/// The size of the length that follows an element of a listpack, for walking it backwards.
pub(super) fn back_length_bytes(element_bytes: usize) -> usize {
    // Seven bits a byte, but see `PADDED_ELEMENT_BYTES`.
    match element_bytes {
        0..=127 => 1,
        128..16_383 => 2,
        16_383..2_097_151 => 3,
        2_097_151..268_435_455 => 4,
        _ => 5,
    }
}
