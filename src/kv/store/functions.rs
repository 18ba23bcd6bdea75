//! The table of function libraries. It is replicated, and nothing is ever evicted from it.
//!
//! A library is stored with what its code has registered, so that listing it, looking up a
//! function and restoring a snapshot need no interpreter.

use std::sync::Arc;

use imbl::OrdMap;

use crate::config::limits::LIBRARIES_BYTES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::digest::{Digest, Kind, Sum};
use crate::kv::library::{FunctionInfo, Library};
use crate::kv::validate::{Validation, ensure};

fn digest(library: &Library) -> u64 {
    let add = |digest: Digest, function: &FunctionInfo| {
        let digest = digest.bytes(&function.name).number(function.flags.0.into());
        function.description.as_ref().map_or(digest, |text| digest.bytes(text))
    };
    let start = Digest::of(Kind::Table).bytes(&library.name).bytes(&library.text);
    library.functions.iter().fold(start, add).value()
}

/// Why a library was not added.
pub(in crate::kv) enum Conflict {
    /// Another library has a function with this name.
    Function(Bytes),
    Full,
}

/// Every library. A clone takes constant time.
#[derive(Clone, Debug, Default, PartialEq, Eq, Hash)]
pub(crate) struct FunctionTable {
    libraries: OrdMap<Bytes, Arc<Library>>,
    /// By its name in lower case, the library of each function and its position there.
    functions: OrdMap<Vec<u8>, (Bytes, usize)>,
    bytes: usize,
    sum: Sum,
}

impl FunctionTable {
    /// In the order of their names.
    pub(crate) fn iter(&self) -> impl ExactSizeIterator<Item = &Library> {
        self.libraries.values().map(|library| &**library)
    }

    pub(crate) fn function_count(&self) -> usize {
        self.functions.len()
    }

    pub(crate) fn memory_bytes(&self) -> u64 {
        self.bytes as u64
    }

    /// `None` for an empty table, which is not part of the state hash.
    pub(in crate::kv) fn state_hash(&self) -> Option<u64> {
        (self.bytes > 0).then(|| Digest::of(Kind::Table).number(self.sum.value()).value())
    }

    pub(in crate::kv) fn get(&self, name: &Bytes) -> Option<&Library> {
        self.libraries.get(name).map(|library| &**library)
    }

    /// The library of the function with this name, in any case, and the function's position.
    pub(in crate::kv) fn find(&self, name: &[u8]) -> Option<(Arc<Library>, usize)> {
        let (library, position) = self.functions.get(&name.to_ascii_lowercase())?;
        Some((Arc::clone(&self.libraries[library]), *position))
    }

    /// Adds a library whose name is free. After an error, the table must be discarded.
    pub(in crate::kv) fn add(&mut self, library: Library) -> Result<(), Conflict> {
        for (position, FunctionInfo { name, .. }) in library.functions.iter().enumerate() {
            let place = (library.name.clone(), position);
            if self.functions.insert(name.to_ascii_lowercase(), place).is_some() {
                return Err(Conflict::Function(name.clone()));
            }
        }
        self.bytes += library.bytes();
        self.sum.add(digest(&library));
        self.libraries.insert(library.name.clone(), Arc::new(library));
        if self.bytes <= LIBRARIES_BYTES_MAX { Ok(()) } else { Err(Conflict::Full) }
    }

    pub(in crate::kv) fn remove(&mut self, name: &Bytes) {
        let Some(library) = self.libraries.remove(name) else { return };
        for function in &library.functions {
            self.functions.remove(&function.name.to_ascii_lowercase());
        }
        self.bytes -= library.bytes();
        self.sum.subtract(digest(&library));
    }

    /// Validates and adds the next library of a snapshot.
    pub(in crate::kv) fn load(&mut self, library: Library) -> Validation {
        let is_next = self.libraries.get_max().is_none_or(|(last, _)| *last < library.name);
        ensure(is_next, "libraries are not in order")?;
        self.add(library).map_err(|_| "libraries are too large, or share a function")
    }

    pub(super) fn recompute_sum(&mut self) {
        self.sum = self.iter().map(digest).collect();
    }
}
