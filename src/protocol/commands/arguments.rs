//! The [cursor](syntax::Arguments) over a command's arguments, with what the protocol adds to it.

use std::ops::{Deref, DerefMut};

use super::Context;
use super::permission::Guard;
use super::scripts::ScriptCache;
use crate::kv::command::Bytes;
pub(super) use crate::kv::syntax::is;
use crate::kv::syntax::{self, Sizes};
use crate::protocol::types::{InvalidRequest, Limits};

/// The arguments after the command name. The arity check guarantees the required ones.
pub(super) struct Arguments<'a> {
    pub cursor: syntax::Arguments,
    pub limits: &'a Limits,
    pub scripts: &'a dyn ScriptCache,
    pub guard: Option<&'a dyn Guard>,
    /// See [`Context::has_users`].
    pub has_users: bool,
}

impl<'a> Arguments<'a> {
    /// Wraps a whole request, including the command name. `command` is set after the lookup.
    pub(super) fn new(words: Vec<Bytes>, context: Context<'a>) -> Self {
        let Context { limits, scripts, guard, has_users, cluster_version } = context;
        let sizes = Sizes { key_bytes: limits.key_bytes, value_bytes: limits.value_bytes };
        let cursor = syntax::Arguments::new(words, sizes, cluster_version);
        Arguments { cursor, limits, scripts, guard, has_users }
    }

    pub fn into_words(self) -> std::vec::IntoIter<Bytes> {
        self.cursor.into_words()
    }

    /// The remaining arguments as keys.
    pub fn keys(mut self) -> Result<Vec<Bytes>, InvalidRequest> {
        Ok(self.cursor.keys()?)
    }

    /// The remaining arguments as globs.
    pub fn patterns(mut self) -> Result<Vec<Bytes>, InvalidRequest> {
        Ok(self.cursor.patterns()?)
    }

    /// The error for an unknown option.
    pub fn unexpected(&self, expected: &str, got: &[u8]) -> InvalidRequest {
        self.cursor.unexpected(expected, got).into()
    }
}

impl Deref for Arguments<'_> {
    type Target = syntax::Arguments;

    fn deref(&self) -> &syntax::Arguments {
        &self.cursor
    }
}

impl DerefMut for Arguments<'_> {
    fn deref_mut(&mut self) -> &mut syntax::Arguments {
        &mut self.cursor
    }
}
