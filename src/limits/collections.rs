//! The sizes up to which a collection is packed into one allocation. They are the defaults of
//! Redis. They decide the order of elements, so they are part of the log and snapshot formats.

/// Maximum length of a field, value or member of a packed hash, set or sorted set.
pub const PACKED_ELEMENT_BYTES_MAX: usize = 64;

/// Maximum number of fields of a packed hash.
pub const PACKED_HASH_FIELDS_MAX: usize = 512;

/// Maximum number of members of a packed set of integers.
pub const PACKED_SET_INTEGERS_MAX: usize = 512;

/// Maximum number of members of any other packed set.
pub const PACKED_SET_MEMBERS_MAX: usize = 128;

/// Maximum number of members of a packed sorted set.
pub const PACKED_SORTED_SET_MEMBERS_MAX: usize = 128;
