//! What a script exchanges with the server.

use crate::kv::bytes::Bytes;
use crate::kv::redis_version::RedisVersion;

/// The reply to a command, or the result of a script: a value of RESP3.
#[derive(Clone, Debug, PartialEq)]
pub(crate) enum RespValue {
    Null,
    Integer(i64),
    Bulk(Bytes),
    Status(Vec<u8>),
    /// With its code, without the minus sign.
    Error(Vec<u8>),
    Array(Vec<RespValue>),
    Set(Vec<RespValue>),
    Map(Vec<(RespValue, RespValue)>),
    Double(f64),
    Boolean(bool),
    BigNumber(Vec<u8>),
    Verbatim {
        format: [u8; 3],
        text: Vec<u8>,
    },
}

impl RespValue {
    /// The memory of an element, with what the allocator adds to its text.
    pub(crate) const ELEMENT_BYTES: usize = 56;

    /// An estimate of its memory.
    pub(super) fn bytes(&self) -> usize {
        use RespValue::{Array, BigNumber, Bulk, Error, Map, Set, Status, Verbatim};
        let contents = match self {
            Bulk(text) => text.len(),
            Status(text) | Error(text) | BigNumber(text) | Verbatim { text, .. } => text.len(),
            Array(items) | Set(items) => items.iter().map(RespValue::bytes).sum(),
            Map(pairs) => pairs.iter().map(|(name, value)| name.bytes() + value.bytes()).sum(),
            _ => 0,
        };
        RespValue::ELEMENT_BYTES + contents
    }
}

/// The protocol in which a script sees replies, as chosen with `redis.setresp`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Resp {
    Two,
    Three,
}

/// Why a script was stopped. `pcall` cannot catch it.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Limit {
    /// It has done too much work.
    Steps,
    /// It has allocated too much memory.
    Memory,
    /// Its commands have exceeded the host's budget.
    Host,
}

/// The steps and the memory that an entry has left for a script.
#[derive(Clone, Copy)]
pub(crate) struct Remainder {
    pub(crate) steps: u64,
    pub(crate) memory_bytes: usize,
}

/// The server, as a script sees it.
pub(crate) trait Host {
    /// Executes a command, given with its name. With [`Resp::Two`], the reply has only the types
    /// of RESP2.
    fn call(&mut self, words: &[Bytes], resp: Resp) -> Result<RespValue, Limit>;

    /// `redis.acl_check_cmd`. The error is for an unknown command or a wrong number of arguments.
    fn is_permitted(&self, words: &[Bytes]) -> Result<bool, Vec<u8>>;

    /// `redis.REDIS_VERSION`
    fn redis_version(&self) -> RedisVersion {
        RedisVersion::LATEST
    }

    /// `redis.log`, with a level from 0 for debug to 3 for warning.
    fn log(&mut self, level: u8, message: &[u8]);

    /// For a host whose commands draw on the same budget as the script: charges for all steps but
    /// `steps_left`, and sets aside the script's memory until [`Host::take_back`].
    fn settle(&mut self, _steps_left: u64, _used_bytes: usize) -> Result<(), Limit> {
        Ok(())
    }

    /// What the commands have left of the shared budget, or `None` if they have a budget of their
    /// own.
    fn take_back(&mut self) -> Option<Remainder> {
        None
    }

    /// Undoes every call and restores the budget, because the script starts again.
    fn restart(&mut self);
}
