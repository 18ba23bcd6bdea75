//! Loads function libraries, and calls their functions.
//!
//! Each call sees its library as it was just after loading. Running the top level for every call
//! would do, but takes time in proportion to the library. So the loaded library is cached until a
//! call changes it in a way that the meter cannot undo. Loading is a run of its own with fixed
//! limits, so it has the same result whenever a server repeats it, and a call pays the same with or
//! without it.

use std::rc::Rc;

use mlua::{Function, RegistryKey, Table};

use super::{Costs, Interpreter, RUNS_PER_COMPILATION, list};
use crate::config::limits::{LIBRARY_LOAD_BYTES_MAX, LIBRARY_LOAD_STEPS_MAX};
use crate::kv::bytes::Bytes;
use crate::kv::library::{FunctionInfo, Library};
use crate::kv::scripting::lua::meter::{self, Halt, Heap, LibraryState, Phase};
use crate::kv::scripting::lua::registration::Loader;
use crate::kv::scripting::lua::{
    Host, Invocation, Limit, Reset, Resp, RespValue, compiler, errors, guards, math,
};

/// What loading a library has led to.
#[derive(Default)]
pub(crate) struct LoadOutcome {
    pub(crate) functions: Vec<FunctionInfo>,
    /// The reply, if the library is refused.
    pub(crate) error: Option<Vec<u8>>,
    /// The work of its top level.
    pub(crate) steps: u64,
    /// The messages of `redis.log`, with their levels.
    pub(crate) messages: Vec<(u8, Vec<u8>)>,
}

impl Host for LoadOutcome {
    fn call(&mut self, _: &[Bytes], _: Resp) -> Result<RespValue, Limit> {
        unreachable!("a library cannot reach `redis.call` while it loads")
    }

    fn is_permitted(&self, _: &[Bytes]) -> Result<bool, Vec<u8>> {
        unreachable!("a library cannot reach `redis.acl_check_cmd` while it loads")
    }

    fn log(&mut self, level: u8, message: &[u8]) {
        self.messages.push((level, message.into()));
    }

    fn restart(&mut self) {}
}

/// The function at a position of its library.
pub(super) struct Callee<'a> {
    pub(super) library: &'a Library,
    pub(super) position: usize,
    pub(super) reset: Reset,
}

pub(super) struct CompiledLibrary {
    text: Bytes,
    /// It decides how the text is compiled.
    reset: Reset,
    chunk: RegistryKey,
    costs: Costs,
    /// `None` after a call has left it changed.
    instance: Option<Instance>,
}

/// A library just after loading.
struct Instance {
    state: Rc<LibraryState>,
    callbacks: RegistryKey,
    kept: RegistryKey,
}

impl Interpreter {
    /// Compiles a library unless it is in the cache, and runs its top level. The only error is
    /// [`Halt::Retry`].
    pub(in crate::kv::scripting::lua) fn load_library(
        &mut self,
        name: &Bytes,
        text: &Bytes,
        reset: Reset,
        is_new: bool,
    ) -> Result<LoadOutcome, Halt> {
        let mut outcome = LoadOutcome::default();
        let mut library = match self.take_library(name, text, reset) {
            Ok(library) => library,
            Err(error) => return Ok(LoadOutcome { error: Some(error), ..outcome }),
        };
        let lua = &self.lua;
        // The meter collects garbage at an eighth of this, which counts as exceeding the limit.
        let heap = Heap::new(8 * LIBRARY_LOAD_BYTES_MAX, 0, lua.used_memory(), 0);
        let result = meter::start(lua, LIBRARY_LOAD_STEPS_MAX, Some(heap), is_new).and_then(|()| {
            meter::set_charges_cache_misses(lua, true);
            library.costs.profile.count(lua)?;
            let chunk = lua.registry_value(&library.chunk)?;
            let load = || self.loader().load(lua, &self.globals, chunk);
            match self.globals.libraries.with_host(lua, &mut outcome, load)? {
                Ok(registered) => {
                    let (state, kept) = meter::end_loading(lua, reset)?;
                    let callbacks = lua.create_registry_value(registered.callbacks)?;
                    let kept = lua.create_registry_value(kept)?;
                    library.instance = Some(Instance { state: Rc::new(state), callbacks, kept });
                    outcome.functions = registered.functions;
                }
                Err(error) => outcome.error = Some(error),
            }
            Ok(())
        });
        if let Err(error) = &result {
            errors::note_failure(lua, error);
        }
        let account = meter::finish(lua);
        self.is_tainted |= account.is_tainted || result.is_err();
        outcome.steps = LIBRARY_LOAD_STEPS_MAX - account.steps_left;
        let problem = match account.halt {
            Some(Halt::Retry) => return Err(Halt::Retry),
            Some(Halt::Limit(Limit::Steps)) => Some("FUNCTION LOAD timeout"),
            None if outcome.error.is_some() => None,
            None if result.is_ok() && !account.is_tainted => None,
            _ => Some("the library takes too much memory to load"),
        };
        if let Some(problem) = problem {
            outcome.error = Some(format!("ERR Error registering functions: ERR {problem}").into());
            outcome.steps = LIBRARY_LOAD_STEPS_MAX;
        }
        if account.has_colliding_strings() {
            self.live_bytes = 0;
        }
        if outcome.error.is_none() {
            self.text_bytes += text.len();
            self.libraries.insert(name.clone(), library);
        }
        Ok(outcome)
    }

    fn loader(&self) -> &Loader {
        self.loader.as_ref().expect("compiling a library has added the loader")
    }

    /// Removes a library from the cache, or compiles it. The error is the reply.
    fn take_library(
        &mut self,
        name: &Bytes,
        text: &Bytes,
        reset: Reset,
    ) -> Result<CompiledLibrary, Vec<u8>> {
        let lua = &self.lua;
        lua.expire_registry_values();
        if let Some(library) = self.libraries.remove(name) {
            self.text_bytes -= library.text.len();
            if library.text == *text && library.reset == reset {
                return Ok(CompiledLibrary { text: text.clone(), ..library });
            }
        }
        if self.loader.is_none() {
            let loader = meter::start(lua, u64::MAX, None, true)
                .and_then(|()| Loader::new(lua, &self.globals));
            meter::finish(lua);
            self.loader = Some(loader.expect("setting up the loader depends on no input"));
        }
        if reset == Reset::Undo {
            guards::install_save(lua, &self.globals.environment)
                .expect("setting up a guard depends on no input");
        }
        // The line break stays, so that the lines keep their numbers.
        let code = &text[memchr::memchr(b'\n', text).unwrap_or(0)..];
        let refusal = |error: String| format!("ERR Error compiling function: {error}").into_bytes();
        let (chunk, profile) =
            compiler::compile_library(lua, code, &self.globals.environment, reset)
                .map_err(refusal)?;
        let chunk = lua.create_registry_value(chunk).map_err(|it| refusal(it.to_string()))?;
        let costs = Costs::of(code, profile);
        Ok(CompiledLibrary { text: text.clone(), reset, chunk, costs, instance: None })
    }

    pub(super) fn run_function(
        &mut self,
        Callee { library, position, reset }: Callee<'_>,
        invocation: &Invocation<'_>,
        steps_left: &mut u64,
        host: &mut dyn Host,
        is_new: bool,
    ) -> Result<RespValue, Halt> {
        // A long text is recognized by its address, which the cached copy keeps in use.
        let is_same = |text: &[u8]| {
            std::ptr::eq(text, &*library.text) || text.len() < 64 && *text == *library.text
        };
        let cached = self.libraries.get(&library.name);
        if !cached.is_some_and(|it| it.instance.is_some() && it.reset == reset && is_same(&it.text))
            && let Some(error) =
                self.load_library(&library.name, &library.text, reset, is_new)?.error
        {
            return Ok(RespValue::Error(error));
        }
        let compiled = &self.libraries[&library.name];
        let instance = compiled.instance.as_ref().expect("the library has just been loaded");
        let costs = Costs { bytes: compiled.costs.bytes + instance.state.bytes, ..compiled.costs };
        let is_single_use = instance.state.is_single_use;
        let name = &library.functions[position].name;
        let (result, account) = self.metered(costs, invocation, steps_left, host, is_new, || {
            let callback = match self.callbacks(compiled, instance)? {
                Ok(callbacks) => callbacks.raw_get(position + 1)?,
                Err(error) => return Ok(RespValue::Error(error)),
            };
            let reply = self.call(callback, name, invocation)?;
            meter::undo_changes(&self.lua)?;
            Ok(reply)
        });
        if !is_single_use
            && account.has_changed_library()
            && let Some(compiled) = self.libraries.get_mut(&library.name)
        {
            compiled.instance = None;
        }
        self.conclude(result, &account)
    }

    /// Prepares the meter for a call, and returns the library's functions.
    fn callbacks(
        &self,
        compiled: &CompiledLibrary,
        instance: &Instance,
    ) -> mlua::Result<Result<Table, Vec<u8>>> {
        let lua = &self.lua;
        meter::charge(lua, instance.state.steps / RUNS_PER_COMPILATION)?;
        if instance.state.is_single_use {
            let loaded =
                self.loader().load(lua, &self.globals, lua.registry_value(&compiled.chunk)?);
            meter::meter(lua).phase = Phase::Calling(None);
            return Ok(loaded?.map(|registered| registered.callbacks));
        }
        meter::start_call(lua, &instance.state, || lua.registry_value(&instance.kept))?;
        lua.registry_value(&instance.callbacks).map(Ok)
    }

    fn call(
        &self,
        callback: Function,
        name: &[u8],
        invocation: &Invocation<'_>,
    ) -> mlua::Result<RespValue> {
        let lua = &self.lua;
        math::seed(lua, invocation.seed);
        self.globals.hide_arguments()?;
        let keys = list(lua, invocation.keys)?;
        let arguments = list(lua, invocation.arguments)?;
        match self.loader().run.call((callback, keys, arguments))? {
            (true, result) => self.globals.libraries.to_reply(lua, &result),
            (false, error) => {
                errors::reply(lua, &String::from_utf8_lossy(name), error).map(RespValue::Error)
            }
        }
    }
}
