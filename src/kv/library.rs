//! A function library: its code, and the functions that it has registered.

use serde::{Deserialize, Serialize};

use super::bytes::Bytes;

/// About the memory of a library or a function beyond its strings. Part of the log format.
const OVERHEAD_BYTES: usize = 192;

/// Redis has this error for the name of a function too.
pub(crate) const INVALID_NAME: &str = "Library names can only contain letters, numbers, or \
                                       underscores(_) and must be at least one character long";

pub(crate) fn is_valid_name(name: &[u8]) -> bool {
    !name.is_empty() && name.iter().all(|byte| byte.is_ascii_alphanumeric() || *byte == b'_')
}

/// Part of the snapshot format, as are the types in it.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct Library {
    pub(crate) name: Bytes,
    /// With its first line.
    pub(crate) text: Bytes,
    /// In the order of their registration.
    pub(crate) functions: Vec<FunctionInfo>,
}

#[derive(Clone, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct FunctionInfo {
    pub(crate) name: Bytes,
    pub(crate) description: Option<Bytes>,
    pub(crate) flags: FunctionFlags,
}

/// A bit for each of [`FunctionFlags::NAMES`].
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct FunctionFlags(pub(super) u8);

impl FunctionFlags {
    const NAMES: [&str; 5] =
        ["no-writes", "allow-oom", "allow-stale", "no-cluster", "allow-cross-slot-keys"];

    /// `None` if there is no such flag.
    pub(crate) fn with(self, name: &[u8]) -> Option<FunctionFlags> {
        let bit = Self::NAMES.iter().position(|it| name.eq_ignore_ascii_case(it.as_bytes()))?;
        Some(FunctionFlags(self.0 | 1 << bit))
    }

    pub(crate) fn names(self) -> impl Iterator<Item = &'static str> {
        (0..).zip(Self::NAMES).filter(move |(bit, _)| self.0 >> bit & 1 == 1).map(|(_, name)| name)
    }
}

impl Library {
    pub(super) fn bytes(&self) -> usize {
        let of_function = |function: &FunctionInfo| {
            OVERHEAD_BYTES
                + 2 * function.name.len()
                + function.description.as_ref().map_or(0, |it| it.len())
        };
        let functions: usize = self.functions.iter().map(of_function).sum();
        OVERHEAD_BYTES + self.name.len() + self.text.len() + functions
    }
}
