//! The Lua scripts that clients run. The reference model has each of them again, in Rust.

use std::sync::LazyLock;

use super::{Type, TypedProfile};
use crate::config::limits::V1_VALUE_BYTES_MAX;
use crate::kv::bytes::Bytes;
use crate::kv::request::{Action, ScriptAction, ScriptCall, ScriptDigest, digest_to_hex};
use crate::sim::base::Random;
use crate::sim::workload::stateful::string_key;

/// A script. Each gets a string and two lists as keys, and a word as its argument.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Script {
    /// Takes a lock, or releases it if the caller holds it.
    Lock,
    /// Moves an element to the other list, if that is shorter.
    Balance,
    /// Fails after a write and a message, which stay.
    Fail,
    /// Reaches the memory limit after three writes and a message, which are undone.
    Exceed,
    /// Stores a random number and the time of day.
    Stamp,
}

impl Script {
    pub(crate) const ALL: [Script; 5] =
        [Script::Lock, Script::Balance, Script::Fail, Script::Exceed, Script::Stamp];

    fn text(self) -> Bytes {
        Bytes::from(match self {
            Script::Lock => {
                "if redis.call('set', KEYS[1], ARGV[1], 'NX', 'PX', 200) then return 'taken' end \
                 if redis.pcall('get', KEYS[1]) ~= ARGV[1] then return false end \
                 return redis.call('del', KEYS[1])"
            }
            Script::Balance => {
                "local from = redis.call('llen', KEYS[2]) \
                 if from <= redis.call('llen', KEYS[3]) then return from end \
                 return redis.call('lmove', KEYS[2], KEYS[3], 'LEFT', 'RIGHT')"
            }
            Script::Fail => {
                "redis.call('rpush', KEYS[2], ARGV[1]) redis.call('publish', 'jobs', ARGV[1]) \
                 error('on purpose')"
            }
            Script::Exceed => {
                "redis.call('set', KEYS[1], ARGV[1]) redis.call('del', KEYS[3]) \
                 redis.pcall('rpush', KEYS[2], ARGV[1]) redis.call('publish', 'jobs', ARGV[1]) \
                 return pcall(string.rep, 'x', 2^30)"
            }
            Script::Stamp => {
                "local number, time = math.random(1000), redis.call('time') \
                 redis.call('set', KEYS[1], number .. '@' .. time[1]) \
                 return {number, time[1], time[2]}"
            }
        })
    }

    pub(crate) fn digest(self) -> ScriptDigest {
        static DIGESTS: LazyLock<[ScriptDigest; 5]> = LazyLock::new(|| {
            Script::ALL.map(|it| sha1_smol::Sha1::from(&*it.text()).digest().bytes())
        });
        DIGESTS[self as usize]
    }

    pub(crate) fn with_digest(digest: &ScriptDigest) -> Script {
        Script::ALL.into_iter().find(|it| it.digest() == *digest).expect("the workload sent it")
    }
}

impl TypedProfile {
    /// An EVAL or EVALSHA.
    pub(super) fn script_call(&self, random: &mut Random) -> Action {
        let script = random.pick(&Script::ALL);
        let keys =
            vec![string_key(random), self.key(random, Type::List), self.key(random, Type::List)];
        let arguments = vec![Bytes::from(random.pick(&["ann", "bob"]))];
        let mut call = match random.chance(5_000) {
            true => ScriptCall::of_text(script.text(), keys, arguments),
            false => ScriptCall::of_digest(script.digest(), keys, arguments),
        };
        call.limits.value_bytes_max = V1_VALUE_BYTES_MAX as u64;
        Action::Script(ScriptAction::Run(Box::new(call)))
    }
}

/// A subcommand of SCRIPT.
pub(super) fn script_command(random: &mut Random) -> Action {
    Action::Script(match random.below(4) {
        0 => ScriptAction::Flush,
        1 => {
            let names = Script::ALL.map(|it| digest_to_hex(&it.digest()).into());
            ScriptAction::Exists { names: names.into() }
        }
        _ => ScriptAction::load(random.pick(&Script::ALL).text()),
    })
}
