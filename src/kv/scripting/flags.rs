//! The optional first line of a script, such as `#!lua flags=no-writes`.

use super::OUT_OF_MEMORY;
use crate::kv::library::FunctionFlags;
use crate::kv::request::ScriptCall;

/// What a script declares about itself.
#[derive(Clone, Copy, Debug, Default)]
pub(super) struct Flags {
    /// It has the line. Unless it says otherwise there, it then counts as a write before it runs.
    are_declared: bool,
    pub(super) no_writes: bool,
    pub(super) allow_oom: bool,
}

impl Flags {
    /// The flags and the Lua code, which keeps the line break so that its lines keep their numbers.
    /// The error has its code.
    pub(super) fn split(text: &[u8]) -> Result<(Flags, &[u8]), Vec<u8>> {
        if !text.starts_with(b"#!") {
            return Ok((Flags::default(), text));
        }
        let error = |message: &str, word: &[u8]| [b"ERR ", message.as_bytes(), word].concat();
        let end =
            memchr::memchr(b'\n', text).ok_or_else(|| error("Invalid script shebang", b""))?;
        let mut words = text[..end].split(u8::is_ascii_whitespace).filter(|it| !it.is_empty());
        if let Some(engine) = words.next().filter(|engine| *engine != b"#!lua") {
            return Err(error("Unexpected engine in script shebang: ", engine));
        }
        let mut flags = Flags { are_declared: true, ..Flags::default() };
        for word in words {
            let names = word.strip_prefix(b"flags=");
            let names = names.ok_or_else(|| error("Unknown lua shebang option: ", word))?;
            for name in names.split(|byte| *byte == b',').filter(|_| !names.is_empty()) {
                match name {
                    b"no-writes" => flags.no_writes = true,
                    b"allow-oom" => flags.allow_oom = true,
                    // No script reads stale data, and there are no shards.
                    b"allow-stale" | b"no-cluster" | b"allow-cross-slot-keys" => {}
                    _ => return Err(error("Unexpected flag in script shebang: ", name)),
                }
            }
        }
        Ok((flags, &text[end..]))
    }

    /// A function always counts as having declared its flags.
    pub(super) fn of_function(flags: FunctionFlags) -> Flags {
        let has = |name| flags.names().any(|it| it == name);
        Flags { are_declared: true, no_writes: has("no-writes"), allow_oom: has("allow-oom") }
    }

    /// The flags in force for this call, unless the script must not start.
    pub(super) fn admit(self, call: &ScriptCall) -> Result<Flags, Vec<u8>> {
        let is_write = self.are_declared && !self.no_writes;
        if is_write && call.limits.is_at_max_memory && !self.allow_oom {
            return Err(OUT_OF_MEMORY.into());
        }
        if is_write && call.is_read_only {
            return Err("ERR Can not execute a script with write flag using *_ro command.".into());
        }
        Ok(Flags { no_writes: self.no_writes || call.is_read_only, ..self })
    }
}
