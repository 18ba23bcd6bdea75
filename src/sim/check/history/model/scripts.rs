//! The model's scripts: the table of known ones, and what each one does. No Lua runs here.

use std::collections::BTreeMap;

use super::super::timeline::Due;
use super::calls::Typed;
use super::choice::{error_like, is_error, item};
use super::{ReferenceModel, Value, count, flag};
use crate::config::limits::REMOVED_SCRIPT_KEPT_MS;
use crate::kv::bytes::Bytes;
use crate::kv::reply::{Refused, Reply};
use crate::kv::request::{
    Action, Proposal, ScriptAction, ScriptCall, ScriptSource, Statement, digest_to_hex,
};
use crate::sim::workload::{Script, parse_call};

/// The code of the error for a script that has been undone.
pub(super) const LIMIT_REACHED: &str = "TOOBIG";

const LOCK_MS: i128 = 200;

/// Every script that has been known, and the log time at which it was flushed, if it was.
pub(super) type Table = BTreeMap<Script, Option<i128>>;

/// Whether the statement runs a script in a store that can become full. The model does not know
/// the size of the store, and so not whether the script's text is kept.
pub(super) fn has_small_store(statement: &Statement) -> bool {
    let Action::Script(ScriptAction::Run(call)) = &statement.action else { return false };
    call.limits.store_bytes_max < 1 << 24
}

impl ReferenceModel {
    /// Nothing of an entry is executed if it omits the text of a script that was flushed long ago.
    pub(super) fn refusal_for_lost_text(&self, it: &Proposal, seen: &Reply) -> Option<Reply> {
        let lost_by = self.timeline.log_ms(self.index()) - i128::from(REMOVED_SCRIPT_KEPT_MS);
        let is_lost = |statement: &Statement| {
            let Action::Script(ScriptAction::Run(call)) = &statement.action else { return false };
            let flushed_at = self.scripts.get(&Script::with_digest(&call.digest));
            call.source == ScriptSource::Omitted
                && matches!(flushed_at, Some(Some(at)) if *at <= lost_by)
        };
        let refusal = it.statements().iter().any(is_lost).then(|| Refused::ScriptTextGone.into());
        // An EVAL that got NOSPACE may have stored the text again.
        refusal.filter(|refusal| !self.has_doubtful_scripts || refusal == seen)
    }

    pub(super) fn script(&mut self, action: &ScriptAction, seen: &Reply) -> Reply {
        let is_known = |script| self.scripts.get(&script) == Some(&None);
        match action {
            ScriptAction::Run(call) => {
                let script = Script::with_digest(&call.digest);
                let is_missing = match self.has_doubtful_scripts {
                    true => is_error(seen, "NOSCRIPT"),
                    false => call.source == ScriptSource::Table && !is_known(script),
                };
                if is_missing {
                    return error_like("NOSCRIPT", seen);
                }
                self.scripts.insert(script, None);
                // The error of a command gets the script's name and line appended.
                self.run(script, call, seen).unwrap_or_else(|_| error_like("WRONGTYPE", seen))
            }
            ScriptAction::Load { digest, .. } => {
                self.scripts.insert(Script::with_digest(digest), None);
                Reply::Value(digest_to_hex(digest).into())
            }
            ScriptAction::Exists { .. } if self.has_doubtful_scripts => seen.clone(),
            ScriptAction::Exists { .. } => Reply::List(Script::ALL.map(is_known).map(flag).into()),
            ScriptAction::Function(_) => unreachable!("no workload has function libraries"),
            ScriptAction::Flush => {
                let now_ms = self.timeline.log_ms(self.index());
                self.scripts.values_mut().for_each(|at| *at = at.or(Some(now_ms)));
                Reply::Ok
            }
        }
    }

    fn run(&mut self, script: Script, call: &ScriptCall, seen: &Reply) -> Typed<Reply> {
        let ([string, from, to], [word]) = (&call.keys[..], &call.arguments[..]) else {
            unreachable!("every script gets the same arguments")
        };
        Ok(match script {
            Script::Lock => self.lock(string, word),
            Script::Balance => {
                let length = |key| self.current().collection("LLEN", key).map(|it| it.len());
                let from_length = length(from)?;
                if from_length <= length(to)? {
                    return Ok(count(from_length));
                }
                let line =
                    format!("LMOVE {} {} LEFT RIGHT", from.escape_ascii(), to.escape_ascii());
                self.call(&parse_call(&line), seen)?
            }
            Script::Fail => {
                self.write("RPUSH", from, &call.arguments, seen)?;
                self.channels.publish(&"jobs".into(), word);
                error_like("ERR user_script:1: on purpose", seen)
            }
            Script::Exceed => error_like(LIMIT_REACHED, seen),
            Script::Stamp => self.stamp(string, seen),
        })
    }

    fn lock(&mut self, key: &Bytes, holder: &Bytes) -> Reply {
        let holder = Value::String(holder.clone());
        match self.get(key) {
            None => {
                let due = Due::LogTime(self.timeline.log_ms(self.index()) + LOCK_MS);
                self.touch(key, Some((holder, Some(due))));
                Reply::Value("taken".into())
            }
            Some(record) if record.value == holder => flag(self.delete(key).is_some()),
            Some(_) => Reply::Nothing,
        }
    }

    /// The number is the server's choice. The time is that of the entry, to the millisecond.
    fn stamp(&mut self, key: &Bytes, seen: &Reply) -> Reply {
        let number = if let Reply::Integer(it @ 1..=1000) = item(seen, 0) { *it } else { 1 };
        let unix_ms = self.current().unix_ms();
        let seconds = unix_ms / 1_000;
        let micros = unix_ms % 1_000 * 1_000;
        let is_seen = |it: &_| *item(seen, 2) == Reply::Value(format!("{it}").into());
        let micros = (micros..micros + 1_000).find(is_seen).unwrap_or(micros);
        self.touch(key, Some((Value::String(format!("{number}@{seconds}").into()), None)));
        let [seconds, micros] = [seconds, micros].map(|it| Reply::Value(it.to_string().into()));
        Reply::List(vec![Reply::Integer(number), seconds, micros])
    }
}
