//! FUNCTION: changes and lists the table of function libraries.
//!
//! A change is made in a clone of the table, so a command that fails leaves nothing behind.

use super::{Scripting, convert, cost, lua};
use crate::config::limits::{LIBRARIES_BYTES_MAX, SCRIPT_TEXT_BYTES_MAX};
use crate::kv::bytes::Bytes;
use crate::kv::cluster::since;
use crate::kv::execution::{Exceeded, Execution};
use crate::kv::library::{FunctionInfo, INVALID_NAME, Library, is_valid_name};
use crate::kv::reply::{Reply, integer, map, text};
use crate::kv::request::{FunctionAction, RestorePolicy};
use crate::kv::store::{Conflict, FunctionTable};
use crate::kv::{glob, rdb};

/// The visits for adding, removing or listing a library or a function.
const ITEM_WORK: usize = 20;

/// This many steps of matching a glob count as one visit.
const GLOB_STEPS_PER_VISIT: usize = 8;

/// Why a command has changed nothing.
enum Stop {
    /// With its code.
    Error(Vec<u8>),
    Exceeded(Exceeded),
}

impl<E: Into<Exceeded>> From<E> for Stop {
    fn from(exceeded: E) -> Stop {
        Stop::Exceeded(exceeded.into())
    }
}

/// An error whose text has `word` in place of `{}`.
fn error(text: &str, word: &[u8]) -> Vec<u8> {
    let (before, after) = text.split_once("{}").unwrap_or((text, ""));
    [b"ERR ", before.as_bytes(), word, after.as_bytes()].concat()
}

fn refuse<T>(text: &str, word: &[u8]) -> Result<T, Stop> {
    Err(Stop::Error(error(text, word)))
}

/// The name in a library's first line, `#!lua name=NAME`. The error is the reply.
pub(crate) fn library_name(text: &[u8]) -> Result<Bytes, Vec<u8>> {
    let text = text.strip_prefix(b"#!").ok_or_else(|| error("Missing library metadata", b""))?;
    let invalid = || error("Invalid library metadata", b"");
    let line = &text[..memchr::memchr(b'\n', text).ok_or_else(invalid)?];
    let mut words = line.split(u8::is_ascii_whitespace);
    let engine = words.next().unwrap_or_default();
    let mut name = None;
    for word in words.filter(|word| !word.is_empty()) {
        let word = match word.iter().position(|byte| matches!(byte, b'"' | b'\'')) {
            Some(quote) => {
                let quoted = word[quote + 1..].strip_suffix(&[word[quote]]).ok_or_else(invalid)?;
                [&word[..quote], quoted].concat()
            }
            None => word.to_vec(),
        };
        match word.split_at_checked(5).filter(|(key, _)| key.eq_ignore_ascii_case(b"name=")) {
            None => return Err(error("Invalid metadata value given: {}", &word)),
            Some((_, value)) if name.is_none() => name = Some(Bytes::from(value)),
            Some(_) => {
                let text = "Invalid metadata value, name argument was given multiple times";
                return Err(error(text, b""));
            }
        }
    }
    match name {
        None => Err(error("Library name was not given", b"")),
        Some(name) if !is_valid_name(&name) => Err(error(INVALID_NAME, b"")),
        Some(name) if engine.eq_ignore_ascii_case(b"lua") => Ok(name),
        Some(_) => Err(error("Engine '{}' not found", engine)),
    }
}

impl Scripting<'_> {
    pub(super) fn library_reset(&self) -> lua::Reset {
        if self.version >= since::RESTORED_LIBRARIES {
            lua::Reset::Undo
        } else {
            lua::Reset::Reload
        }
    }

    pub(super) fn run_function_action(
        &mut self,
        execution: &Execution,
        table: &mut FunctionTable,
        action: &FunctionAction,
    ) -> Result<Reply, Exceeded> {
        let mut changed = table.clone();
        let reply = match self.change(execution, &mut changed, action) {
            Ok(reply) => execution.charge_reply(reply)?,
            Err(Stop::Error(text)) => return execution.charge_reply(convert::error(text)),
            Err(Stop::Exceeded(exceeded)) => return Err(exceeded),
        };
        *table = changed;
        Ok(reply)
    }

    fn change(
        &mut self,
        execution: &Execution,
        table: &mut FunctionTable,
        action: &FunctionAction,
    ) -> Result<Reply, Stop> {
        match action {
            FunctionAction::Load { text, replaces } => {
                let library = self.load_library(execution, text, (!replaces).then_some(table))?;
                let name = library.name.clone();
                remove(execution, table, &name)?;
                add(execution, table, library)?;
                return Ok(Reply::Value(name));
            }
            FunctionAction::Delete { name } if table.get(name).is_none() => {
                return refuse("Library not found", b"");
            }
            FunctionAction::Delete { name } => remove(execution, table, name)?,
            FunctionAction::Flush => *table = FunctionTable::default(),
            FunctionAction::Restore { payload, policy } => {
                self.restore(execution, table, payload, *policy)?;
            }
            FunctionAction::List { pattern, with_code } => {
                return list(execution, table, pattern.as_deref(), *with_code);
            }
            FunctionAction::Dump => {
                table.iter().try_for_each(|library| charge(execution, library))?;
                execution.budget().check_memory(2 * table.memory_bytes() as usize)?;
                let payload = rdb::encode_libraries(table.iter().map(|it| &*it.text));
                return Ok(Reply::Value(payload.into()));
            }
            FunctionAction::Stats => {
                let counts = map([
                    ("libraries_count", integer(table.iter().len())),
                    ("functions_count", integer(table.function_count())),
                ]);
                let engines = map([("LUA", counts)]);
                return Ok(map([("running_script", Reply::Nothing), ("engines", engines)]));
            }
        }
        Ok(Reply::Ok)
    }

    /// Compiles and runs a library. Its name must not be among those that are `taken`.
    fn load_library(
        &mut self,
        execution: &Execution,
        text: &[u8],
        taken: Option<&FunctionTable>,
    ) -> Result<Library, Stop> {
        if text.len() > SCRIPT_TEXT_BYTES_MAX {
            let bytes = text.len();
            let max = SCRIPT_TEXT_BYTES_MAX;
            let text = format!("TOOBIG bytes of the library: {bytes}, the limit is {max}");
            return Err(Stop::Error(text.into()));
        }
        self.charge_compilation(execution, text)?;
        let name = library_name(text).map_err(Stop::Error)?;
        if taken.is_some_and(|table| table.get(&name).is_some()) {
            return refuse("Library '{}' already exists", &name);
        }
        let text = Bytes::from(text);
        let outcome = lua::load_library(&name, &text, self.conversions, self.library_reset());
        outcome.messages.iter().for_each(|(level, message)| self.log.push(*level, message));
        execution.charge_work((outcome.steps / cost::STEPS_PER_VISIT) as usize, 0)?;
        match outcome.error {
            Some(error) => Err(Stop::Error(error)),
            None if outcome.functions.is_empty() => refuse("No functions registered", b""),
            None => Ok(Library { name, text, functions: outcome.functions }),
        }
    }

    fn restore(
        &mut self,
        execution: &Execution,
        table: &mut FunctionTable,
        payload: &[u8],
        policy: RestorePolicy,
    ) -> Result<(), Stop> {
        let mut allowance = rdb::Allowance::new(2 * LIBRARIES_BYTES_MAX);
        let decoded = rdb::decode_libraries(payload, &mut allowance);
        let bytes = allowance.requested_bytes().min(2 * LIBRARIES_BYTES_MAX);
        execution.charge_work(allowance.requested_items(), payload.len() + bytes)?;
        let texts = match decoded {
            Ok(texts) => texts,
            Err(rdb::Error::Checksum | rdb::Error::Version(_)) => {
                return refuse("DUMP payload version or checksum are wrong", b"");
            }
            Err(rdb::Error::UnknownType(_)) => return refuse("given type is not a function", b""),
            Err(rdb::Error::TooLarge { .. }) => return Err(full()),
            Err(_) => return refuse("Failed loading library payload", b""),
        };
        let mut restored = FunctionTable::default();
        for text in texts {
            let library = self.load_library(execution, &text, Some(&restored))?;
            add(execution, &mut restored, library)?;
        }
        if policy == RestorePolicy::Flush {
            *table = restored;
            return Ok(());
        }
        for Library { name, .. } in restored.iter() {
            if policy == RestorePolicy::Append && table.get(name).is_some() {
                return refuse("Library {} already exists", name);
            }
            remove(execution, table, name)?;
        }
        restored.iter().try_for_each(|library| add(execution, table, library.clone()))
    }
}

fn charge(execution: &Execution, library: &Library) -> Result<(), Exceeded> {
    execution.charge_work(ITEM_WORK * (1 + library.functions.len()), library.bytes())
}

fn full() -> Stop {
    let text = format!(
        "TOOBIG all libraries together may take {LIBRARIES_BYTES_MAX} bytes; remove one with \
         FUNCTION DELETE"
    );
    Stop::Error(text.into())
}

fn add(execution: &Execution, table: &mut FunctionTable, library: Library) -> Result<(), Stop> {
    charge(execution, &library)?;
    table.add(library).map_err(|conflict| match conflict {
        Conflict::Function(name) => Stop::Error(error("Function {} already exists", &name)),
        Conflict::Full => full(),
    })
}

fn remove(execution: &Execution, table: &mut FunctionTable, name: &Bytes) -> Result<(), Exceeded> {
    table.get(name).map_or(Ok(()), |library| charge(execution, library))?;
    table.remove(name);
    Ok(())
}

fn list(
    execution: &Execution,
    table: &FunctionTable,
    pattern: Option<&[u8]>,
    with_code: bool,
) -> Result<Reply, Stop> {
    let pattern = pattern.unwrap_or(b"*").to_ascii_lowercase();
    let mut libraries = Vec::new();
    for library in table.iter() {
        let steps_max = execution.budget().work_left().saturating_mul(GLOB_STEPS_PER_VISIT);
        let (is_match, steps) =
            glob::match_within(&pattern, &library.name.to_ascii_lowercase(), steps_max);
        execution.charge_work(1 + steps / GLOB_STEPS_PER_VISIT, library.name.len())?;
        if is_match.ok_or(Exceeded::Work)? {
            charge(execution, library)?;
            let fields = [
                ("library_name", Reply::Value(library.name.clone())),
                ("engine", text("LUA")),
                ("functions", Reply::List(library.functions.iter().map(describe).collect())),
            ];
            let code = with_code.then(|| ("library_code", Reply::Value(library.text.clone())));
            libraries.push(map(fields.into_iter().chain(code)));
        }
    }
    Ok(Reply::List(libraries))
}

fn describe(function: &FunctionInfo) -> Reply {
    let flags = function.flags.names().map(|name| Reply::Status(name.into()));
    map([
        ("name", Reply::Value(function.name.clone())),
        ("description", function.description.clone().map_or(Reply::Nothing, Reply::Value)),
        ("flags", Reply::Set(flags.collect())),
    ])
}
