//! EVAL, EVALSHA and SCRIPT below cluster version 6, where some server may have no Lua interpreter.
//! They keep locks working during a rolling upgrade.
//!
//! A client acquires a lock with `SET lock token NX PX 30000`. It may release or extend the lock
//! only while it still holds it, so it sends a script that compares the token and then deletes the
//! key or changes its expiry. Without these scripts, a lock could be acquired but never released.
//! Caches also use a script to add a missing key with an expiry, from the time before SET had
//! options. Each such script is translated into the equivalent command.
//!
//! A script is recognized by its text, ignoring whitespace, quote style, comments and local names.
//! Other scripts are refused.
//!
//! As in Redis, a script's name is the SHA-1 of its text, which many clients compute themselves. A
//! name that is not in this server's cache gets NOSCRIPT, and the client sends the text.

use std::collections::BTreeMap;
use std::fmt;
use std::sync::LazyLock;

use sha1_smol::Sha1;

use crate::kv::bytes::Bytes;
use crate::kv::request::{Action, Command, Condition, SetReply};
use crate::protocol::types::{Arity, InvalidRequest, Reply};

use crate::kv::commands::{Arguments, positive_expiry};
use crate::protocol::commands::parse::request;
use crate::protocol::commands::{Context, Invocation, Parsed, SessionCommand};

/// The scripts that clients have sent to this server, keyed by SHA-1. All connections share one
/// cache, because a client may send the text on one connection and use the hash on another.
pub trait ScriptCache: fmt::Debug + Send + Sync {
    /// Inserts a script under `name`, its SHA-1 in lower-case hex.
    fn remember(&self, name: String, kind: ScriptKind);

    /// Looks up a script. `None` means that the client must send the text again.
    fn recall(&self, name: &str) -> Option<ScriptKind>;
}

/// What a recognized script does.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum ScriptKind {
    /// Releases a lock. `key token` becomes `DELEX key IFEQ token`.
    Release,
    /// Extends a lock. `key token time` becomes `SET key token IFEQ token PX time`, or EX.
    Prolong {
        /// The unit of `time` in milliseconds: 1 or 1000.
        unit_ms: i64,
    },
    /// Adds a missing key. `key value seconds` becomes `SET key value NX EX seconds`.
    Add,
    /// Acquires a lock and returns 1 or 0. `key token ms` becomes `SET key token NX PX ms`.
    Take,
}

const ALL: [ScriptKind; 5] = [
    ScriptKind::Release,
    ScriptKind::Prolong { unit_ms: 1 },
    ScriptKind::Prolong { unit_ms: 1000 },
    ScriptKind::Add,
    ScriptKind::Take,
];

/// The ways in which scripts compare the token, with `@` for the guarded action. Some return -1 if
/// the key is missing or held by another client; this server returns 0. One reacquires a lost lock;
/// it also gets 0, because another client may have held the lock in between.
const COMPARISONS: [&str; 8] = [
    "if redis.call('get', KEYS[1]) == ARGV[1] then return @ else return 0 end",
    "if redis.call('get', KEYS[1]) == ARGV[1] then return @ end return 0",
    "if redis.call('get', KEYS[1]) == ARGV[1] then @ return 1 end return 0",
    "if redis.call('get', KEYS[1]) == ARGV[1] then @ return 1 else return 0 end",
    "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 end return @",
    "local token = redis.call('get', KEYS[1])
     if not token or token ~= ARGV[1] then return 0 end
     @ return 1",
    "local token = redis.call('get', KEYS[1])
     if token == ARGV[1] then return @ elseif token == false then return -1 else return 0 end",
    "local token = redis.call('get', KEYS[1])
     if token == false then return redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2]) and 1 or 0
     elseif token == ARGV[1] then return @ else return -1 end",
];

/// How rslock extends a lock. If this fails, rslock releases the lock.
const EXTEND_WITH_SET: &str = "if redis.call('get', KEYS[1]) ~= ARGV[1] then return 0 else
     if redis.call('set', KEYS[1], ARGV[1], 'px', ARGV[2]) ~= nil then return 1 else return 0 end
     end";

/// The multi-key scripts of redlock 4 and 5 for Node.js, by the SHA-1 of their normalized text.
/// They are accepted with a single key only.
const WITH_LOOPS: [(&str, ScriptKind); 3] = [
    ("14403c9f14ced1b4fd18efa229ccd80330761c1f", ScriptKind::Take),
    ("3514aa390aa00c4b435e2e314b627071b95eac27", ScriptKind::Prolong { unit_ms: 1 }),
    ("ce16cb4de487acef2549f949dce147265226fe3d", ScriptKind::Release),
];

/// The expressions that a script may bind to a local name, in normalized form. Inlining them is
/// safe because their values do not change before the first write.
const INLINABLE: [&str; 4] = ["redis.call'get',keys[1]", "keys[1]", "argv[1]", "argv[2]"];

/// Longer scripts are refused unread, because normalization runs on a thread that may serve many
/// clients. All known scripts are much shorter.
const SCRIPT_BYTES_MAX: usize = 4096;

/// Upper bound on the number of tokens in an expression of `INLINABLE`.
const VALUE_TOKENS_MAX: usize = 12;

impl ScriptKind {
    fn of(script: &[u8]) -> Option<ScriptKind> {
        if script.len() > SCRIPT_BYTES_MAX {
            return None;
        }
        let normalized = normalize(&String::from_utf8_lossy(script));
        let with_loops = || {
            let digest = Sha1::from(&normalized).digest().to_string();
            WITH_LOOPS.iter().find(|(known, _)| *known == digest).map(|(_, kind)| *kind)
        };
        SCRIPTS.get(&normalized).copied().or_else(with_loops)
    }

    /// The known scripts of this kind.
    fn scripts(self) -> Vec<String> {
        let action = match self {
            ScriptKind::Release => "redis.call('del', KEYS[1])",
            ScriptKind::Prolong { unit_ms: 1 } => "redis.call('pexpire', KEYS[1], ARGV[2])",
            ScriptKind::Prolong { .. } => "redis.call('expire', KEYS[1], ARGV[2])",
            ScriptKind::Add => {
                let script = "return redis.call('exists', KEYS[1]) < 1
                              and redis.call('setex', KEYS[1], ARGV[2], ARGV[1])";
                return vec![script.to_owned()];
            }
            ScriptKind::Take => {
                let script = "if redis.call('setnx', KEYS[1], ARGV[1]) == 1
                              then redis.call('pexpire', KEYS[1], ARGV[2]) return 1
                              else return 0 end";
                return vec![script.to_owned()];
            }
        };
        // redis-py checks the time before it sets an expiry. A time of 0 is refused here.
        let guarded = format!("if tonumber(ARGV[2]) > 0 then {action} end");
        let actions = [action, &guarded];
        let scripts =
            actions.iter().flat_map(|action| COMPARISONS.map(|it| it.replace('@', action)));
        match self {
            ScriptKind::Prolong { unit_ms: 1 } => {
                scripts.chain([EXTEND_WITH_SET.to_owned()]).collect()
            }
            _ => scripts.collect(),
        }
    }
}

/// All known scripts except `WITH_LOOPS`, keyed by their normalized text.
static SCRIPTS: LazyLock<BTreeMap<String, ScriptKind>> = LazyLock::new(|| {
    let of_kind =
        |kind: ScriptKind| kind.scripts().into_iter().map(move |script| (normalize(&script), kind));
    ALL.into_iter().flat_map(of_kind).collect()
});

/// Removes whitespace, comments and parentheses, and inlines local names. None of this changes the
/// meaning of the known scripts.
fn normalize(script: &str) -> String {
    let code = script.lines().map(|line| line.split("--").next().unwrap_or_default());
    let code = code.collect::<Vec<_>>().join(" ").to_ascii_lowercase().replace('"', "'");
    let is_word_byte = |byte: u8| byte.is_ascii_alphanumeric() || byte == b'_';
    // A token is a word or a single other byte.
    let tokens = code.as_bytes().chunk_by(|one, next| is_word_byte(*one) && is_word_byte(*next));
    let mut tokens: Vec<String> = tokens
        .map(|token| String::from_utf8_lossy(token).into_owned())
        .filter(|token| {
            !token.trim().is_empty() && !"();".contains(&**token) && token != "tonumber"
        })
        .collect();
    let mut at = 0;
    while at < tokens.len() {
        match local_binding(&tokens[at..]) {
            Some((name, value, length)) => {
                tokens.drain(at..at + length);
                tokens[at..].iter_mut().filter(|token| **token == name).for_each(|token| {
                    token.clone_from(&value);
                });
            }
            None => at += 1,
        }
    }
    tokens.concat()
}

/// Matches a leading `local name = value`. Returns the name, the value and the number of tokens.
fn local_binding(tokens: &[String]) -> Option<(String, String, usize)> {
    let [local, name, is, rest @ ..] = tokens else { return None };
    if local != "local" || is != "=" {
        return None;
    }
    let lengths = 1..=rest.len().min(VALUE_TOKENS_MAX);
    let mut values = lengths.map(|length| (rest[..length].concat(), length));
    let (value, length) = values.find(|(value, _)| INLINABLE.contains(&&**value))?;
    Some((name.clone(), value, length + 3))
}

/// The kind of a script and its SHA-1.
fn recognize(script: &[u8]) -> Option<(ScriptKind, String)> {
    Some((ScriptKind::of(script)?, Sha1::from(script).digest().to_string()))
}

fn look_up(name: &[u8], cache: &dyn ScriptCache) -> Option<ScriptKind> {
    cache.recall(&String::from_utf8_lossy(name).to_ascii_lowercase())
}

/// EVAL script 1 key argument…
pub(super) fn eval(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let script = arguments.word()?;
    let (kind, name) =
        recognize(script).ok_or(InvalidRequest::UnknownScript { command: "EVAL" })?;
    context.scripts.remember(name, kind);
    translate(kind, context, arguments)
}

/// EVALSHA name 1 key argument…
pub(super) fn eval_sha(context: &Context<'_>, mut arguments: Arguments<'_>) -> Parsed<Invocation> {
    let name = arguments.word()?;
    let kind = look_up(name, context.scripts).ok_or(InvalidRequest::NoScript)?;
    translate(kind, context, arguments)
}

/// SCRIPT LOAD script
pub(super) fn load(script: &[u8]) -> Parsed<Invocation> {
    let unknown = InvalidRequest::UnknownScript { command: "SCRIPT LOAD" };
    let (kind, name) = recognize(script).ok_or(unknown)?;
    Ok(Invocation::Session(SessionCommand::LoadScript { name, kind }))
}

/// SCRIPT EXISTS name…
pub(super) fn exists(names: &[Bytes], cache: &dyn ScriptCache) -> Invocation {
    let known = names.iter().map(|name| Reply::Integer(look_up(name, cache).is_some().into()));
    Invocation::Reply(Reply::List(known.collect()))
}

/// The commands that a script which was translated into `command` may write with.
pub fn writing_commands(command: &Command) -> &'static [&'static str] {
    match command {
        Command::Set { condition: Condition::IfEqual(_), .. } => &["PEXPIRE", "EXPIRE", "SET"],
        Command::Set { answer: SetReply::Done, .. } => &["SETEX", "SET"],
        Command::Set { .. } => &["SETNX", "SET"],
        _ => &["DEL"],
    }
}

/// Parses `1 key argument…` into the command that the script stands for.
fn translate(
    kind: ScriptKind,
    context: &Context<'_>,
    mut arguments: Arguments<'_>,
) -> Parsed<Invocation> {
    let expected = if kind == ScriptKind::Release { 2 } else { 3 };
    if arguments.integer()? != 1 || arguments.len() != expected {
        let arity = Arity::exactly(expected - 1);
        return Err(InvalidRequest::Other(format!("this script takes one key and {arity}")));
    }
    let (key, value) =
        (arguments.key(context.parse_limits())?, arguments.value(context.parse_limits())?);
    let (condition, unit_ms, answer) = match kind {
        ScriptKind::Release => {
            return Ok(request(Action::Command(Command::DeleteIfEqual { key, old: value })));
        }
        ScriptKind::Prolong { unit_ms } => {
            (Condition::IfEqual(value.clone()), unit_ms, SetReply::Flag)
        }
        ScriptKind::Add => (Condition::IfAbsent, 1000, SetReply::Done),
        ScriptKind::Take => (Condition::IfAbsent, 1, SetReply::Flag),
    };
    let expiry = positive_expiry(arguments.command(), arguments.integer()?, unit_ms, false)?;
    Ok(request(Action::Command(Command::Set { key, value, condition, expiry, answer })))
}
