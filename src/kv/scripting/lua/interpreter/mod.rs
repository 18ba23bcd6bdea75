//! One Lua state, with its cache of compiled scripts.

mod functions;

use std::collections::BTreeMap;

use mlua::{Function, Lua, LuaOptions, RegistryKey, StdLib, Table, Value};

use super::compiler::{self, Profile};
use super::globals::Globals;
use super::meter::{self, Halt, Heap, Meter};
use super::registration::Loader;
use super::{Conversions, Digest, Host, Invocation, Limit, Program, RespValue, errors, math};
use crate::kv::bytes::Bytes;
pub(crate) use functions::LoadOutcome;
use functions::{Callee, CompiledLibrary};

/// Between scripts, garbage is collected when it exceeds the live memory by `GARBAGE_BYTES`. The
/// cache's size does not count the garbage, so that also has a maximum.
const GARBAGE_BYTES: usize = 256 << 10;
const GARBAGE_BYTES_MAX: usize = 16 << 20;

/// How many runs share the cost of compiling a script, unless it may be too large for the cache.
const RUNS_PER_COMPILATION: u64 = 64;
const CACHED_SCRIPT_STEPS_MAX: u64 = 8_000_000;

pub(super) struct Interpreter {
    globals: Globals,
    scripts: BTreeMap<Digest, Compiled>,
    /// By name.
    libraries: BTreeMap<Bytes, CompiledLibrary>,
    loader: Option<Loader>,
    text_bytes: usize,
    /// The memory in use after the last collection.
    live_bytes: usize,
    /// The most that the heap has grown at once, other than by a string.
    jump_bytes_max: usize,
    /// A script has left something that the next one could observe.
    is_tainted: bool,
    lua: Lua,
}

struct Compiled {
    /// Compared on each hit, because two texts can be made to have the same SHA-1.
    text: Box<[u8]>,
    /// A `Function` would take one of the 8,000 references that `mlua` has.
    function: RegistryKey,
    costs: Costs,
}

#[derive(Clone, Copy)]
pub(super) struct Costs {
    profile: Profile,
    /// What each run pays towards compiling the script again, whether or not that is needed.
    steps_per_run: u64,
    /// An estimate of the compiled script's memory.
    bytes: usize,
}

impl Costs {
    fn of(text: &[u8], profile: Profile) -> Costs {
        let steps = compiler::compile_steps(text);
        let runs = if steps > CACHED_SCRIPT_STEPS_MAX { 1 } else { RUNS_PER_COMPILATION };
        Costs { profile, steps_per_run: steps / runs, bytes: steps as usize / 2 }
    }
}

/// A list of keys or arguments.
fn list(lua: &Lua, words: &[&[u8]]) -> mlua::Result<Table> {
    let list = meter::table(lua, words.len())?;
    for (index, word) in words.iter().enumerate() {
        list.raw_seti(index + 1, meter::string(lua, word)?)?;
    }
    Ok(list)
}

impl Interpreter {
    pub(super) fn new(conversions: Conversions) -> Interpreter {
        Self::try_new(conversions).expect("setting up Lua depends on no input")
    }

    fn try_new(conversions: Conversions) -> mlua::Result<Interpreter> {
        let lua = Lua::new_with(StdLib::STRING | StdLib::TABLE, LuaOptions::new())?;
        lua.set_app_data(conversions);
        let globals = Globals::new(&lua)?;
        meter::collect(&lua)?;
        let scripts = BTreeMap::new();
        let live_bytes = lua.used_memory();
        Ok(Interpreter {
            globals,
            scripts,
            libraries: BTreeMap::new(),
            loader: None,
            text_bytes: 0,
            live_bytes,
            jump_bytes_max: 0,
            is_tainted: false,
            lua,
        })
    }

    pub(super) fn conversions(&self) -> Conversions {
        Conversions::of(&self.lua)
    }

    /// Finds a script in the cache, or compiles it. The error is the reply.
    pub(super) fn load(
        &mut self,
        digest: &Digest,
        text: &[u8],
    ) -> Result<(Function, Costs), Vec<u8>> {
        if let Some(script) = self.scripts.get(digest).filter(|script| *script.text == *text)
            && let Ok(function) = self.lua.registry_value(&script.function)
        {
            return Ok((function, script.costs));
        }
        let (function, profile) =
            compiler::compile(&self.lua, "@user_script", text, &self.globals.environment)
                .map_err(|error| format!("ERR Error compiling script (new function): {error}"))?;
        let costs = Costs::of(text, profile);
        if let Ok(key) = self.lua.create_registry_value(&function) {
            self.text_bytes += text.len();
            self.scripts.insert(*digest, Compiled { text: text.into(), function: key, costs });
        }
        Ok((function, costs))
    }

    /// Runs a script. `is_new` promises that this interpreter has done nothing else.
    pub(super) fn run(
        &mut self,
        invocation: &Invocation<'_>,
        steps_left: &mut u64,
        host: &mut dyn Host,
        is_new: bool,
    ) -> Result<RespValue, Halt> {
        let (digest, text) = match invocation.program {
            Program::Script { digest, text } => (digest, text),
            Program::Function { library, position, reset } => {
                let function = Callee { library, position, reset };
                return self.run_function(function, invocation, steps_left, host, is_new);
            }
        };
        let (script, costs) = match self.load(digest, text) {
            Ok(loaded) => loaded,
            Err(error) => return Ok(RespValue::Error(error)),
        };
        let execute = || self.execute(script, digest, invocation);
        let (result, account) = self.metered(costs, invocation, steps_left, host, is_new, execute);
        self.conclude(result, &account)
    }

    /// Calls `execute` as one run of the meter, and returns the meter too.
    fn metered(
        &self,
        costs: Costs,
        invocation: &Invocation<'_>,
        steps_left: &mut u64,
        host: &mut dyn Host,
        is_new: bool,
        execute: impl FnOnce() -> mlua::Result<RespValue>,
    ) -> (mlua::Result<RespValue>, Meter) {
        let lua = &self.lua;
        // Collect the compiler's garbage now. Freeing it later would hide some of the script's
        // growth.
        if is_new
            && invocation.entry_bytes.is_some()
            && let Err(error) = meter::collect(lua)
        {
            return (Err(error), Meter::default());
        }
        let heap = invocation
            .entry_bytes
            .map(|bytes| Heap::new(bytes, costs.bytes, lua.used_memory(), self.jump_bytes_max));
        let result = meter::start(lua, *steps_left, heap, is_new).and_then(|()| {
            meter::set_charges_cache_misses(lua, invocation.charges_cache_misses);
            meter::charge_light(lua, costs.steps_per_run)?;
            // This finds out how much memory the entry has left.
            meter::lend(lua, host, |_| Ok(()))?;
            costs.profile.count(lua)?;
            self.globals.libraries.with_host(lua, host, execute)
        });
        if let Err(error) = &result {
            errors::note_failure(lua, error);
        }
        let account = meter::finish(lua);
        if account.halt != Some(Halt::Retry) {
            *steps_left = account.steps_left;
        }
        (result, account)
    }

    /// Notes what a run has left in the interpreter, and returns its outcome.
    fn conclude(
        &mut self,
        result: mlua::Result<RespValue>,
        account: &Meter,
    ) -> Result<RespValue, Halt> {
        self.is_tainted |= account.is_tainted;
        self.jump_bytes_max = account.heap.map_or(0, |heap| heap.jump_bytes_max);
        if account.has_colliding_strings() {
            self.live_bytes = 0;
        }
        match (account.halt, result) {
            (Some(halt), _) => Err(halt),
            (None, Ok(reply)) => Ok(reply),
            // Only a lack of stack space makes `mlua` itself fail.
            (None, Err(_)) => Err(Halt::Limit(Limit::Memory)),
        }
    }

    fn execute(
        &self,
        script: Function,
        digest: &Digest,
        invocation: &Invocation<'_>,
    ) -> mlua::Result<RespValue> {
        let lua = &self.lua;
        math::seed(lua, invocation.seed);
        // The previous KEYS and ARGV survive a garbage collection in this loop. That can only make
        // this script move to a new interpreter, which does not change its outcome.
        for (name, words) in [("KEYS", invocation.keys), ("ARGV", invocation.arguments)] {
            self.globals.set(name, Value::Table(list(lua, words)?))?;
        }
        match self.globals.run.call(script)? {
            (true, result) => self.globals.libraries.to_reply(lua, &result),
            (false, error) => {
                let digest: String = digest.iter().map(|byte| format!("{byte:02x}")).collect();
                errors::reply(lua, &digest, error).map(RespValue::Error)
            }
        }
    }

    /// Collects garbage when it is due, and returns the interpreter if it can serve another script.
    pub(super) fn into_reusable(mut self) -> Option<Interpreter> {
        if self.is_tainted {
            return None;
        }
        let garbage_bytes_max = (self.live_bytes + GARBAGE_BYTES).min(GARBAGE_BYTES_MAX);
        if self.lua.used_memory() > self.live_bytes + garbage_bytes_max {
            // KEYS and ARGV stay set after a run, which would keep their contents alive.
            for name in ["KEYS", "ARGV"] {
                self.globals.set(name, Value::Boolean(false)).ok()?;
            }
            meter::collect(&self.lua).ok()?;
            self.live_bytes = self.lua.used_memory();
        }
        (self.cache_bytes() <= super::CACHE_BYTES_MAX.get()).then_some(self)
    }

    pub(super) fn cache_bytes(&self) -> usize {
        self.live_bytes + self.text_bytes
    }
}

#[cfg(test)]
mod tests {
    use crate::kv::scripting::lua::INTERPRETER;
    use crate::kv::scripting::lua::tests::measure;

    #[test]
    fn large_arguments_are_freed_after_their_script() {
        assert_eq!(measure("ARGV[1] = ('x'):rep(2e6) return #ARGV[1]").0, "2000000");
        let interpreter = INTERPRETER.take().expect("the interpreter is reusable");
        assert!(interpreter.lua.used_memory() < 1_000_000);
    }
}
