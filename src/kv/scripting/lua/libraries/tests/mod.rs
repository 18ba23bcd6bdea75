//! The libraries give the results of Redis and of Lua's own functions, and none escapes the meter.

mod commands;
mod compatibility;
mod limits;

use crate::kv::bytes::Bytes;
use crate::kv::scripting::lua::tests::ENTRY_BYTES;
use crate::kv::scripting::lua::{self, Conversions, Host, Invocation, Limit, Resp, RespValue};

/// Records what a script asks for, and answers every command with `reply`.
struct Recorder {
    reply: Result<RespValue, Limit>,
    commands: Vec<(Vec<String>, Resp)>,
    lines: Vec<(u8, String)>,
}

impl Recorder {
    fn answering(reply: RespValue) -> Self {
        Recorder { reply: Ok(reply), commands: Vec::new(), lines: Vec::new() }
    }

    fn run_within(&mut self, mut steps: u64, text: &str) -> Result<RespValue, Limit> {
        let digest = &sha1_smol::Sha1::from(text).digest().bytes();
        let text = text.as_bytes();
        let conversions = Conversions::Portable;
        let invocation = Invocation {
            program: crate::kv::scripting::lua::Program::Script { digest, text },
            keys: &[],
            arguments: &[],
            seed: 0,
            conversions,
            entry_bytes: Some(ENTRY_BYTES),
            charges_cache_misses: true,
        };
        lua::run(&invocation, &mut steps, self)
    }

    fn run(&mut self, text: &str) -> RespValue {
        self.run_within(u64::MAX, text).unwrap_or_else(|limit| panic!("{text}: {limit:?}"))
    }
}

impl Host for Recorder {
    fn call(&mut self, words: &[Bytes], resp: Resp) -> Result<RespValue, Limit> {
        self.commands.push((words.iter().map(|word| escaped(word)).collect(), resp));
        self.reply.clone()
    }

    fn is_permitted(&self, words: &[Bytes]) -> Result<bool, Vec<u8>> {
        match &*words[0] {
            b"unknown" => Err(b"ERR no such command".to_vec()),
            name => Ok(name == b"get"),
        }
    }

    fn log(&mut self, level: u8, message: &[u8]) {
        self.lines.push((level, escaped(message)));
    }

    fn restart(&mut self) {
        self.commands.clear();
    }
}

fn escaped(bytes: &[u8]) -> String {
    let escape = |&byte: &u8| match byte {
        b'"' | b'\'' => char::from(byte).to_string(),
        _ => byte.escape_ascii().to_string(),
    };
    bytes.iter().map(escape).collect()
}

fn shown(reply: &RespValue) -> String {
    match reply {
        RespValue::Null => "nil".into(),
        RespValue::Integer(integer) => integer.to_string(),
        RespValue::Bulk(bytes) => format!("'{}'", escaped(bytes)),
        RespValue::Status(text) => format!("+{}", escaped(text)),
        RespValue::Error(text) => {
            format!("-{}", escaped(text).split(" script: ").next().unwrap_or_default())
        }
        RespValue::Array(all) => {
            format!("[{}]", all.iter().map(shown).collect::<Vec<_>>().join(", "))
        }
        other => format!("{other:?}"),
    }
}

/// The result of a script that needs no server.
fn result(text: &str) -> String {
    shown(&Recorder::answering(RespValue::Null).run(text))
}
