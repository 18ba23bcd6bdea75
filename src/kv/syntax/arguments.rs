//! A cursor over a command's arguments, with the checks that many commands share.

use super::error::{SyntaxError, excerpt};
use crate::kv::cluster::ClusterVersion;
use crate::kv::command::{Bytes, Call, parse_integer};
use crate::kv::request::Action;

/// The limits on arguments. They are settings of the server that accepts a request, so an entry
/// whose commands are parsed when it is applied must carry them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Sizes {
    pub(crate) key_bytes: usize,
    pub(crate) value_bytes: usize,
}

/// The arguments after the command name. The arity check guarantees the required ones.
pub(crate) struct Arguments {
    /// The command name, in upper case.
    pub(crate) command: &'static str,
    /// A command may be parsed into a form that needs this version, but no later one.
    pub(crate) cluster_version: ClusterVersion,
    pub(super) sizes: Sizes,
    words: std::vec::IntoIter<Bytes>,
}

impl Arguments {
    /// Wraps a whole request, including the command name. `command` is set after the lookup.
    pub(crate) fn new(words: Vec<Bytes>, sizes: Sizes, cluster_version: ClusterVersion) -> Self {
        Arguments { command: "", cluster_version, sizes, words: words.into_iter() }
    }

    /// The number of remaining arguments.
    pub(crate) fn count(&self) -> usize {
        self.words.len()
    }

    /// The remaining arguments, without consuming them.
    pub(crate) fn words(&self) -> &[Bytes] {
        self.words.as_slice()
    }

    pub(crate) fn into_words(self) -> std::vec::IntoIter<Bytes> {
        self.words
    }

    pub(crate) fn next(&mut self) -> Option<Bytes> {
        self.words.next()
    }

    /// The next argument, which the arity check must have guaranteed.
    pub(crate) fn word(&mut self) -> Bytes {
        self.words.next().expect("the arity was checked")
    }

    pub(crate) fn key(&mut self) -> Result<Bytes, SyntaxError> {
        at_most(self.word(), "bytes of the key", self.sizes.key_bytes, "key_bytes")
    }

    /// A range bound. It may be one byte longer than a key, because a client continues after a key
    /// by appending `\0` to it.
    pub(crate) fn bound(&mut self) -> Result<Bytes, SyntaxError> {
        at_most(self.word(), "bytes of a range bound", self.sizes.key_bytes + 1, "key_bytes")
    }

    pub(crate) fn pattern(&mut self) -> Result<Bytes, SyntaxError> {
        at_most(self.word(), "bytes of the pattern", self.sizes.key_bytes, "key_bytes")
    }

    /// The remaining arguments as globs. Their total length is limited like that of a single glob,
    /// because matching is slow and runs on a thread that may serve many clients.
    pub(crate) fn patterns(&mut self) -> Result<Vec<Bytes>, SyntaxError> {
        let patterns: Vec<Bytes> = (0..self.count()).map(|_| self.word()).collect();
        let bytes = patterns.iter().map(|pattern| pattern.len()).sum();
        check_at_most(bytes, "bytes of the patterns", self.sizes.key_bytes, "key_bytes")?;
        Ok(patterns)
    }

    pub(crate) fn value(&mut self) -> Result<Bytes, SyntaxError> {
        at_most(self.word(), "bytes of the value", self.sizes.value_bytes, "value_bytes")
    }

    /// The length to which APPEND and SETRANGE may grow a value. Below cluster version 6, every
    /// member must be able to put it in a snapshot.
    pub(crate) fn created_value_bytes_max(&self) -> u64 {
        match self.has_calls() {
            true => self.sizes.value_bytes as u64,
            false => self.sizes.value_bytes.min(crate::limits::V1_ENTRY_BYTES_MAX) as u64,
        }
    }

    /// The remaining arguments as keys.
    pub(crate) fn keys(&mut self) -> Result<Vec<Bytes>, SyntaxError> {
        (0..self.count()).map(|_| self.key()).collect()
    }

    pub(crate) fn number(&mut self) -> Result<i64, SyntaxError> {
        parse_integer(&self.word()).ok_or(SyntaxError::NotInteger)
    }

    /// An unsigned number of at least `min`, such as a log index or a sequence number.
    pub(crate) fn position(&mut self, min: u64) -> Result<u64, SyntaxError> {
        let number = u64::try_from(self.number()?).ok();
        number.filter(|number| *number >= min).ok_or(SyntaxError::NotInteger)
    }

    /// The required argument of the option `name`.
    pub(crate) fn argument_of(&mut self, name: &str) -> Result<Bytes, SyntaxError> {
        let command = self.command;
        self.next()
            .ok_or_else(|| SyntaxError::Syntax(format!("{command}: {name} takes an argument")))
    }

    /// The required integer argument of the option `name`.
    pub(crate) fn number_of(&mut self, name: &str) -> Result<i64, SyntaxError> {
        parse_integer(&self.argument_of(name)?).ok_or(SyntaxError::NotInteger)
    }

    /// The arguments of MEMORY USAGE: a key, and `SAMPLES count`. The size of a collection is known
    /// without sampling, so the count is only checked.
    pub(crate) fn sampled_key(&mut self) -> Result<Bytes, SyntaxError> {
        let key = self.key()?;
        while let Some(option) = self.next() {
            if !is(&option, "SAMPLES") || self.number_of("SAMPLES")? < 0 {
                return Err(self.unexpected("SAMPLES and a count of 0 or more", &option));
            }
        }
        Ok(key)
    }

    /// The error for an unknown option.
    pub(crate) fn unexpected(&self, expected: &str, got: &[u8]) -> SyntaxError {
        SyntaxError::Syntax(format!("{}: expected {expected}, got {}", self.command, excerpt(got)))
    }

    /// Whether every server can execute calls.
    pub(crate) fn has_calls(&self) -> bool {
        self.cluster_version >= ClusterVersion::V6
    }

    /// The command as a call, with its arguments as they were sent. Only their lengths are checked.
    pub(crate) fn call(mut self) -> Result<Action, SyntaxError> {
        let words = (0..self.count()).map(|_| self.value()).collect::<Result<_, _>>()?;
        self.form(words)
    }

    /// The command as a call, with `words` as its arguments.
    pub(crate) fn form(&self, words: Vec<Bytes>) -> Result<Action, SyntaxError> {
        let call = Call::new(self.command.as_bytes(), words, self.sizes.value_bytes as u64)
            .expect("the name and the arity were checked");
        for (key, _) in call.keys() {
            check_at_most(key.len(), "bytes of the key", self.sizes.key_bytes, "key_bytes")?;
        }
        Ok(Action::Call(call))
    }
}

/// Case-insensitive comparison with a keyword.
pub(crate) fn is(word: &[u8], name: &str) -> bool {
    word.eq_ignore_ascii_case(name.as_bytes())
}

fn at_most(argument: Bytes, what: &str, max: usize, setting: &str) -> Result<Bytes, SyntaxError> {
    check_at_most(argument.len(), what, max, setting)?;
    Ok(argument)
}

fn check_at_most(bytes: usize, what: &str, max: usize, setting: &str) -> Result<(), SyntaxError> {
    if bytes > max {
        let text = format!("{what}: {bytes}, the limit is {max} (limits.{setting})");
        return Err(SyntaxError::TooBig(text));
    }
    Ok(())
}
