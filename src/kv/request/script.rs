//! EVAL, FCALL, SCRIPT and FUNCTION, as they are in the log. `kv/scripting` executes them.
//!
//! Postcard encodes variants and fields by position. Add new variants at the end.

use serde::{Deserialize, Serialize};
use sha1_smol::Sha1;

use super::StoreLimit;
use crate::config::limits::{KEY_BYTES_MAX, VALUE_BYTES_MAX};
use crate::kv::bytes::{Bytes, from_hex};

/// The SHA-1 of a script's text, by which clients name it.
pub type ScriptDigest = [u8; 20];

/// A command on scripts.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ScriptAction {
    /// EVAL, EVALSHA, FCALL, or their read-only forms
    Run(Box<ScriptCall>),
    /// SCRIPT LOAD
    Load {
        /// That of `text`.
        digest: ScriptDigest,
        /// The script.
        text: Bytes,
    },
    /// SCRIPT EXISTS
    Exists {
        /// What the client has sent as digests.
        names: Vec<Bytes>,
    },
    /// SCRIPT FLUSH
    Flush,
    /// FUNCTION
    Function(Box<FunctionAction>),
}

/// A subcommand of FUNCTION.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum FunctionAction {
    Load { text: Bytes, replaces: bool },
    Delete { name: Bytes },
    List { pattern: Option<Bytes>, with_code: bool },
    Flush,
    Stats,
    Dump,
    Restore { payload: Bytes, policy: RestorePolicy },
}

/// What FUNCTION RESTORE does to the libraries that exist.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum RestorePolicy {
    Append,
    Replace,
    Flush,
}

impl RestorePolicy {
    pub(crate) const ALL: [RestorePolicy; 3] = [Self::Append, Self::Replace, Self::Flush];

    pub(crate) fn name(self) -> &'static str {
        ["APPEND", "REPLACE", "FLUSH"][self as usize]
    }
}

impl FunctionAction {
    /// The subcommand with its options, and the argument that is not a keyword.
    pub(crate) fn parts(&self) -> (&'static str, Option<&Bytes>) {
        match self {
            Self::Load { text, replaces: false } => ("LOAD", Some(text)),
            Self::Load { text, replaces: true } => ("LOAD REPLACE", Some(text)),
            Self::Delete { name } => ("DELETE", Some(name)),
            Self::List { pattern: None, with_code: false } => ("LIST", None),
            Self::List { pattern: None, with_code: true } => ("LIST WITHCODE", None),
            Self::List { pattern, with_code: false } => ("LIST LIBRARYNAME", pattern.as_ref()),
            Self::List { pattern, .. } => ("LIST WITHCODE LIBRARYNAME", pattern.as_ref()),
            Self::Flush => ("FLUSH", None),
            Self::Stats => ("STATS", None),
            Self::Dump => ("DUMP", None),
            Self::Restore { payload, .. } => ("RESTORE", Some(payload)),
        }
    }
}

/// One call of a script.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub struct ScriptCall {
    pub(crate) digest: ScriptDigest,
    pub(crate) source: ScriptSource,
    pub(crate) keys: Vec<Bytes>,
    pub(crate) arguments: Vec<Bytes>,
    pub(crate) is_read_only: bool,
    pub(crate) limits: ScriptLimits,
}

/// Where the text of a called script is.
#[derive(Clone, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub enum ScriptSource {
    /// EVALSHA: in the table of scripts, or else the call fails with NOSCRIPT.
    Table,
    /// EVAL
    Text(Bytes),
    /// EVAL of a script that the accepting server has found in the table. It may have been removed
    /// from there since.
    Omitted,
    /// FCALL: in the library that has a function of this name. The digest is not used.
    Function(Bytes),
}

/// The settings of the accepting server, so that every server applies the same ones.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash, Serialize, Deserialize)]
pub(crate) struct ScriptLimits {
    pub(crate) key_bytes_max: u64,
    pub(crate) value_bytes_max: u64,
    /// The [nominal size](crate::kv::StateMachine::nominal_bytes) at which the store is full.
    pub(crate) store_bytes_max: u64,
    /// How much further a script may take it that starts by removing or moving data.
    pub(crate) reserve_bytes: u64,
    /// The store has reached the limit from CONFIG SET maxmemory.
    pub(crate) is_at_max_memory: bool,
}

impl ScriptLimits {
    pub(in crate::kv) fn store_limit(&self) -> StoreLimit {
        StoreLimit { bytes_max: self.store_bytes_max, reserve_bytes: self.reserve_bytes }
    }
}

impl ScriptCall {
    /// EVAL, with the default limits on keys and values and none on the store.
    pub fn of_text(text: Bytes, keys: Vec<Bytes>, arguments: Vec<Bytes>) -> ScriptCall {
        let call = ScriptCall::of_digest(Sha1::from(&*text).digest().bytes(), keys, arguments);
        ScriptCall { source: ScriptSource::Text(text), ..call }
    }

    /// The same for EVALSHA.
    pub fn of_digest(digest: ScriptDigest, keys: Vec<Bytes>, arguments: Vec<Bytes>) -> ScriptCall {
        let limits = ScriptLimits {
            key_bytes_max: KEY_BYTES_MAX as u64,
            value_bytes_max: VALUE_BYTES_MAX as u64,
            store_bytes_max: u64::MAX,
            reserve_bytes: 0,
            is_at_max_memory: false,
        };
        let source = ScriptSource::Table;
        ScriptCall { digest, source, keys, arguments, is_read_only: false, limits }
    }

    /// The same for FCALL.
    pub fn of_function(name: Bytes, keys: Vec<Bytes>, arguments: Vec<Bytes>) -> ScriptCall {
        let call = ScriptCall::of_digest(ScriptDigest::default(), keys, arguments);
        ScriptCall { source: ScriptSource::Function(name), ..call }
    }

    /// The name of the command that the client sent.
    pub(crate) fn name(&self) -> &'static str {
        match (&self.source, self.is_read_only) {
            (ScriptSource::Table, false) => "EVALSHA",
            (ScriptSource::Table, true) => "EVALSHA_RO",
            (ScriptSource::Function(_), false) => "FCALL",
            (ScriptSource::Function(_), true) => "FCALL_RO",
            (_, false) => "EVAL",
            (_, true) => "EVAL_RO",
        }
    }
}

impl ScriptAction {
    /// SCRIPT LOAD
    pub fn load(text: Bytes) -> ScriptAction {
        ScriptAction::Load { digest: Sha1::from(&*text).digest().bytes(), text }
    }
}

/// A digest as 40 hexadecimal digits in lower case.
pub(crate) fn digest_to_hex(digest: &ScriptDigest) -> String {
    digest.iter().map(|byte| format!("{byte:02x}")).collect()
}

/// Parses 40 hexadecimal digits in either case.
pub(crate) fn digest_from_hex(name: &[u8]) -> Option<ScriptDigest> {
    from_hex(<&[u8; 40]>::try_from(name).ok()?)?.try_into().ok()
}
