//! A cursor over a command's arguments, with the checks that many commands share.

use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Bytes, parse_integer};
use crate::protocol::types::{InvalidRequest, Limits, excerpt};

use super::Context;
use super::permission::Guard;
use super::scripts::ScriptCache;

/// The arguments after the command name. The arity check guarantees the required ones.
pub struct Arguments<'a> {
    /// The command name, in upper case.
    pub command: &'static str,
    pub limits: &'a Limits,
    pub scripts: &'a dyn ScriptCache,
    pub(super) guard: Option<&'a dyn Guard>,
    /// See [`Context::has_users`].
    pub has_users: bool,
    /// See [`Context::cluster_version`].
    pub cluster_version: ClusterVersion,
    words: std::vec::IntoIter<Bytes>,
}

impl<'a> Arguments<'a> {
    /// Wraps a whole request, including the command name. `command` is set after the lookup.
    pub(super) fn new(words: Vec<Bytes>, context: Context<'a>) -> Self {
        let Context { limits, scripts, guard, has_users, cluster_version } = context;
        Arguments {
            command: "",
            limits,
            scripts,
            guard,
            has_users,
            cluster_version,
            words: words.into_iter(),
        }
    }

    /// The number of remaining arguments.
    pub fn count(&self) -> usize {
        self.words.len()
    }

    /// The remaining arguments, without consuming them.
    pub fn words(&self) -> &[Bytes] {
        self.words.as_slice()
    }

    pub fn into_words(self) -> std::vec::IntoIter<Bytes> {
        self.words
    }

    pub fn next(&mut self) -> Option<Bytes> {
        self.words.next()
    }

    /// The next argument, which the arity check must have guaranteed.
    pub fn word(&mut self) -> Bytes {
        self.words.next().expect("the arity was checked")
    }

    pub fn key(&mut self) -> Result<Bytes, InvalidRequest> {
        at_most(self.word(), "bytes of the key", self.limits.key_bytes, "key_bytes")
    }

    /// A range bound. It may be one byte longer than a key, because a client continues after a key
    /// by appending `\0` to it.
    pub fn bound(&mut self) -> Result<Bytes, InvalidRequest> {
        at_most(self.word(), "bytes of a range bound", self.limits.key_bytes + 1, "key_bytes")
    }

    pub fn pattern(&mut self) -> Result<Bytes, InvalidRequest> {
        at_most(self.word(), "bytes of the pattern", self.limits.key_bytes, "key_bytes")
    }

    /// The remaining arguments as globs. Their total length is limited like that of a single glob,
    /// because matching is slow and runs on a thread that may serve many clients.
    pub fn patterns(mut self) -> Result<Vec<Bytes>, InvalidRequest> {
        let patterns: Vec<Bytes> = (0..self.count()).map(|_| self.word()).collect();
        let bytes = patterns.iter().map(|pattern| pattern.len()).sum();
        check_at_most(bytes, "bytes of the patterns", self.limits.key_bytes, "key_bytes")?;
        Ok(patterns)
    }

    pub fn value(&mut self) -> Result<Bytes, InvalidRequest> {
        at_most(self.word(), "bytes of the value", self.limits.value_bytes, "value_bytes")
    }

    /// The length to which APPEND and SETRANGE may grow a value. Below cluster version 5, every
    /// member must be able to put it in a snapshot.
    pub fn created_value_bytes_max(&self) -> u64 {
        match self.cluster_version >= ClusterVersion::V5 {
            true => self.limits.value_bytes as u64,
            false => self.limits.value_bytes.min(crate::limits::V4_ENTRY_BYTES_MAX) as u64,
        }
    }

    /// The remaining arguments as keys.
    pub fn keys(mut self) -> Result<Vec<Bytes>, InvalidRequest> {
        (0..self.count()).map(|_| self.key()).collect()
    }

    pub fn number(&mut self) -> Result<i64, InvalidRequest> {
        parse_integer(&self.word()).ok_or(InvalidRequest::NotInteger)
    }

    /// An unsigned number of at least `min`, such as a log index or a sequence number.
    pub fn position(&mut self, min: u64) -> Result<u64, InvalidRequest> {
        let number = u64::try_from(self.number()?).ok();
        number.filter(|number| *number >= min).ok_or(InvalidRequest::NotInteger)
    }

    /// The required argument of the option `name`.
    pub fn argument_of(&mut self, name: &str) -> Result<Bytes, InvalidRequest> {
        let command = self.command;
        self.next()
            .ok_or_else(|| InvalidRequest::Syntax(format!("{command}: {name} takes an argument")))
    }

    /// The required integer argument of the option `name`.
    pub fn number_of(&mut self, name: &str) -> Result<i64, InvalidRequest> {
        parse_integer(&self.argument_of(name)?).ok_or(InvalidRequest::NotInteger)
    }

    /// The error for an unknown option.
    pub fn unexpected(&self, expected: &str, got: &[u8]) -> InvalidRequest {
        InvalidRequest::Syntax(format!(
            "{}: expected {expected}, got {}",
            self.command,
            excerpt(got)
        ))
    }
}

/// Checks the length of an argument that has turned out to be a key.
pub fn check_key(key: &[u8], limits: &Limits) -> Result<(), InvalidRequest> {
    check_at_most(key.len(), "bytes of the key", limits.key_bytes, "key_bytes")
}

/// Case-insensitive comparison with a keyword.
pub fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

fn at_most(
    argument: Bytes,
    what: &str,
    max: usize,
    setting: &str,
) -> Result<Bytes, InvalidRequest> {
    check_at_most(argument.len(), what, max, setting)?;
    Ok(argument)
}

fn check_at_most(
    bytes: usize,
    what: &str,
    max: usize,
    setting: &str,
) -> Result<(), InvalidRequest> {
    if bytes > max {
        let text = format!("{what}: {bytes}, the limit is {max} (limits.{setting})");
        return Err(InvalidRequest::TooBig(text));
    }
    Ok(())
}
