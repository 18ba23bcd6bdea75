//! Runs scripts as part of an entry. Every server runs every script.
//!
//! [`lua`] makes a script a function of its arguments and of the replies to its
//! commands. This module makes those replies a function of the log: the commands run in the
//! entry's [`Execution`], with the rights that the entry's user has in the replicated state.
//!
//! As in Redis, a script that fails with an error keeps its earlier writes. A script that reaches a
//! limit is undone, because its author could not foresee where it would stop.
//!
//! | file | content |
//! |---|---|
//! | `mod.rs` | EVAL, FCALL and SCRIPT |
//! | `functions.rs` | FUNCTION |
//! | `host.rs` | the commands of a running script |
//! | `commands.rs` | the kinds, keys and errors of those commands |
//! | `info.rs` | what INFO shows to a script |
//! | `cost.rs`, `footprint.rs` | what a script pays for their time, and for their memory |
//! | `convert.rs` | replies as a script sees them, and its result as a reply |
//! | `flags.rs` | the line `#!lua flags=…` |
//! | `log.rs` | the messages of `redis.log`, and the scripts that were stopped |

mod commands;
mod convert;
mod cost;
mod flags;
mod footprint;
mod functions;
mod host;
mod info;
mod log;
pub(crate) mod lua;
pub(super) mod parse;
mod portability;
#[cfg(test)]
mod tests;

use std::cell::OnceCell;

pub(crate) use self::log::{ScriptLog, StopReason};
use self::lua::{Host, Program};
use super::bytes::Bytes;
use super::cluster::{ClusterVersion, since};
use super::database::Database;
use super::execution::{Exceeded, Execution};
use super::reply::{Refused, Reply};
use super::request::{
    Action, Proposal, ScriptAction, ScriptCall, ScriptDigest, ScriptSource, Statement,
    digest_from_hex, digest_to_hex,
};
use super::rights::Permissions;
use super::store::{Databases, EntryContext, ScriptTable};
use super::users::Users;
use crate::config::limits::{
    SCRIPT_STEPS_MAX, SCRIPT_TEXT_BYTES_MAX, STORED_SCRIPT_BYTES_MAX, STORED_SCRIPTS_MAX,
};
use flags::Flags;
use footprint::Footprint;
pub(crate) use functions::library_name;
use host::ScriptHost;
pub(crate) use portability::needs_valkey;

const NO_SCRIPT: &str = "NOSCRIPT No matching script. Please use EVAL.";

const OUT_OF_MEMORY: &str = "OOM command not allowed when used memory > 'maxmemory'.";

/// What the scripts of one entry share.
pub(super) struct Scripting<'a> {
    users: &'a Users,
    /// Identifies the entry's user.
    revision: u64,
    /// Evaluated for the first script. The inner `None` allows everything.
    permissions: OnceCell<Option<Permissions>>,
    log: &'a mut ScriptLog,
    /// From cluster version 7 on, each script gets what remains of the entry's work.
    steps_left: u64,
    footprint: Footprint,
    version: ClusterVersion,
    conversions: lua::Conversions,
}

impl<'a> Scripting<'a> {
    pub(super) fn new(
        users: &'a Users,
        revision: u64,
        log: &'a mut ScriptLog,
        version: ClusterVersion,
    ) -> Scripting<'a> {
        let permissions = OnceCell::new();
        let steps_left = SCRIPT_STEPS_MAX;
        let conversions = match version >= since::PORTABLE_NUMBERS {
            true => lua::Conversions::Portable,
            false => lua::Conversions::Libc,
        };
        Scripting {
            users,
            revision,
            permissions,
            log,
            steps_left,
            footprint: Footprint::default(),
            version,
            conversions,
        }
    }

    /// Like [`Execution::run`], but also for a statement on scripts.
    pub(super) fn run(
        &mut self,
        execution: &mut Execution,
        databases: &mut Databases,
        entry: &mut EntryContext<'_>,
        statement: Statement,
    ) -> Result<Reply, Exceeded> {
        let Action::Script(action) = statement.action else {
            return execution.run(databases, entry, statement);
        };
        let outcome = self.run_action(execution, databases, entry, statement.database, &action);
        if let (ScriptAction::Run(call), Err(exceeded)) = (&action, &outcome) {
            self.log.note_stop(*exceeded, call, self.users, self.revision);
        }
        outcome
    }

    fn run_action(
        &mut self,
        execution: &mut Execution,
        databases: &mut Databases,
        entry: &mut EntryContext<'_>,
        database: Database,
        action: &ScriptAction,
    ) -> Result<Reply, Exceeded> {
        let now_ms = databases.first().clock_ms();
        let may_add = match action {
            ScriptAction::Run(call) if entry.version >= since::STORE_RESERVE => {
                databases.may_keep_text(call)
            }
            _ => true,
        };
        let scripts = &mut databases.scripts;
        match action {
            ScriptAction::Run(call) if let ScriptSource::Function(name) = &call.source => {
                let Some((library, position)) = databases.functions.find(name) else {
                    return Ok(Reply::error("ERR Function not found"));
                };
                let flags = match Flags::of_function(library.functions[position].flags).admit(call)
                {
                    Ok(flags) => flags,
                    Err(error) => return Ok(convert::error(error)),
                };
                // The interpreter may have to compile the library again.
                execution.budget().check_memory(lua::compile_bytes(library.text.len(), 0))?;
                let reset = self.library_reset();
                let program = Program::Function { library: &library, position, reset };
                self.call(execution, databases, entry, database, call, (program, flags))
            }
            ScriptAction::Run(call) => {
                match self.find_or_add(execution, scripts, call, may_add, now_ms)? {
                    Ok(text) => {
                        self.call_script(execution, databases, entry, database, call, &text)
                    }
                    Err(error) => Ok(error),
                }
            }
            ScriptAction::Function(_) if entry.version < since::FUNCTIONS => {
                Ok(Reply::error("ERR this command needs cluster version 9"))
            }
            ScriptAction::Function(action) => {
                self.run_function_action(execution, &mut databases.functions, action)
            }
            ScriptAction::Load { digest, text } => {
                self.load(execution, scripts, *digest, text.clone(), now_ms)
            }
            ScriptAction::Exists { names } => {
                let exists =
                    |name: &Bytes| digest_from_hex(name).is_some_and(|it| scripts.contains(&it));
                Ok(Reply::List(names.iter().map(|it| Reply::Integer(exists(it).into())).collect()))
            }
            ScriptAction::Flush => {
                scripts.flush(now_ms);
                Ok(Reply::Ok)
            }
        }
    }

    fn load(
        &mut self,
        execution: &Execution,
        scripts: &mut ScriptTable,
        digest: ScriptDigest,
        text: Bytes,
        now_ms: u64,
    ) -> Result<Reply, Exceeded> {
        if !scripts.contains(&digest)
            && let Some(error) = self.compile(execution, &digest, &text)?
        {
            return Ok(error);
        }
        Ok(match scripts.add_loaded(digest, text, now_ms, self.version) {
            true => Reply::Value(digest_to_hex(&digest).into()),
            false => Reply::error(&format!(
                "TOOBIG SCRIPT LOAD keeps at most {STORED_SCRIPTS_MAX} scripts or \
                 {STORED_SCRIPT_BYTES_MAX} bytes; use SCRIPT FLUSH, and pass values as arguments"
            )),
        })
    }

    /// The text of a called script, or the error that the call gets instead.
    fn find_or_add(
        &mut self,
        execution: &Execution,
        scripts: &mut ScriptTable,
        call: &ScriptCall,
        may_add: bool,
        now_ms: u64,
    ) -> Result<Result<Bytes, Reply>, Exceeded> {
        if let Some(text) = scripts.use_script(&call.digest, now_ms, self.version) {
            return Ok(Ok(text));
        }
        let ScriptSource::Text(text) = &call.source else {
            return Ok(Err(Reply::error(NO_SCRIPT)));
        };
        if let Some(error) = self.compile(execution, &call.digest, text)? {
            return Ok(Err(error));
        }
        if may_add {
            scripts.add_evaluated(call.digest, text.clone(), now_ms);
        }
        Ok(Ok(text.clone()))
    }

    /// Checks a new script. Returns the error that keeps it out of the table, if any.
    fn compile(
        &mut self,
        execution: &Execution,
        digest: &ScriptDigest,
        text: &[u8],
    ) -> Result<Option<Reply>, Exceeded> {
        if text.len() > SCRIPT_TEXT_BYTES_MAX {
            let bytes = text.len();
            let error = format!(
                "TOOBIG bytes of the script: {bytes}, the limit is {SCRIPT_TEXT_BYTES_MAX}"
            );
            return Ok(Some(Reply::error(&error)));
        }
        self.charge_compilation(execution, text)?;
        let checked =
            Flags::split(text).and_then(|(_, body)| lua::check(digest, body, self.conversions));
        Ok(checked.err().map(convert::error))
    }

    fn charge_compilation(&mut self, execution: &Execution, text: &[u8]) -> Result<(), Exceeded> {
        execution.budget().check_memory(lua::compile_bytes(text.len(), 0))?;
        let steps = lua::compile_steps(text);
        execution.budget().check_memory(lua::compile_bytes(text.len(), steps))?;
        self.charge(execution, steps)
    }

    /// Charges for reading a script's text.
    fn charge(&mut self, execution: &Execution, steps: u64) -> Result<(), Exceeded> {
        if execution.budget().has_prices() {
            let visits = lua::light_steps(steps) / cost::STEPS_PER_VISIT;
            return execution.charge_work(usize::try_from(visits).unwrap_or(usize::MAX), 0);
        }
        self.steps_left = self.steps_left.checked_sub(steps).ok_or(Exceeded::ScriptSteps)?;
        Ok(())
    }

    fn call_script(
        &mut self,
        execution: &mut Execution,
        databases: &mut Databases,
        entry: &mut EntryContext<'_>,
        database: Database,
        call: &ScriptCall,
        text: &[u8],
    ) -> Result<Reply, Exceeded> {
        let checked = Flags::split(text).and_then(|(flags, body)| Ok((flags.admit(call)?, body)));
        let (flags, body) = match checked {
            Ok(checked) => checked,
            Err(error) => return Ok(convert::error(error)),
        };
        self.charge(execution, (text.len() - body.len()) as u64)?;
        // The interpreter may have to compile the script again.
        execution.budget().check_memory(lua::compile_bytes(text.len(), 0))?;
        let program = Program::Script { digest: &call.digest, text: body };
        self.call(execution, databases, entry, database, call, (program, flags))
    }

    fn call(
        &mut self,
        execution: &mut Execution,
        databases: &mut Databases,
        entry: &mut EntryContext<'_>,
        database: Database,
        call: &ScriptCall,
        (program, flags): (Program<'_>, Flags),
    ) -> Result<Reply, Exceeded> {
        let shares_budget = execution.budget().has_prices();
        if shares_budget {
            self.steps_left = cost::steps_left(execution.budget());
        }
        let [keys, arguments] = [&call.keys, &call.arguments]
            .map(|words| words.iter().map(|word| &**word).collect::<Vec<_>>());
        let seed = execution.next_seed();
        let invocation = lua::Invocation {
            program,
            keys: &keys,
            arguments: &arguments,
            seed,
            conversions: self.conversions,
            entry_bytes: shares_budget.then_some(entry.budget.memory_bytes as usize),
            charges_cache_misses: self.version >= since::STRING_CACHE_MISSES,
        };

        let user = self.users.author_of(self.revision);
        let permissions = self.permissions.get_or_init(|| Permissions::unless_unrestricted(user));
        let caller = host::Caller {
            users: self.users,
            revision: self.revision,
            permissions: permissions.as_ref(),
            database,
            flags,
            limits: call.limits,
        };
        let mut host =
            ScriptHost::new(execution, databases, entry, (self.log, &mut self.footprint), caller);
        let result = lua::run(&invocation, &mut self.steps_left, &mut host);
        let settled = host.settle(self.steps_left, 0);
        host.finish(result.and_then(|reply| settled.map(|()| reply)))
    }
}

/// Puts back the texts that were left out of a proposal's EVALs. If one is no longer kept, nothing
/// of the proposal may be executed, and this is its outcome.
pub(super) fn restore_texts(scripts: &ScriptTable, proposal: &mut Proposal) -> Result<(), Reply> {
    for call in proposal.script_calls().filter(|call| call.source == ScriptSource::Omitted) {
        call.source = ScriptSource::Text(
            scripts.kept_text(&call.digest).ok_or(Refused::ScriptTextGone)?.clone(),
        );
    }
    Ok(())
}

/// The NOSCRIPT of a statement that names an unknown script.
pub(super) fn missing_script(scripts: &ScriptTable, statement: &Statement) -> Option<Reply> {
    let Action::Script(ScriptAction::Run(call)) = &statement.action else { return None };
    let is_missing = call.source == ScriptSource::Table && !scripts.contains(&call.digest);
    is_missing.then(|| Reply::error(NO_SCRIPT))
}
