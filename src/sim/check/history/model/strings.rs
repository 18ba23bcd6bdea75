//! The model's commands on strings.

use super::{ReferenceModel, Value, count, flag, value_of};
use crate::kv::bytes::Bytes;
use crate::kv::reply::Reply;
use crate::kv::request::{Command, Condition, Deadline, Expiry, SetReply};

impl ReferenceModel {
    pub(super) fn command(&mut self, command: &Command) -> Reply {
        if string_read_by(command).is_some_and(|key| self.current().has_collection(key)) {
            return Reply::wrong_type();
        }
        if deadline_of(command).is_some_and(|deadline| self.is_out_of_range(deadline)) {
            return Reply::bad_deadline();
        }
        match command {
            Command::Set { key, value, condition, expiry, answer } => {
                self.set(key, value, condition, expiry, answer)
            }
            Command::SetMany { pairs, if_absent } => {
                if *if_absent && pairs.iter().any(|(key, _)| self.get(key).is_some()) {
                    return flag(false);
                }
                for (key, value) in pairs {
                    self.touch(key, Some((Value::String(value.clone()), None)));
                }
                if *if_absent { flag(true) } else { Reply::Ok }
            }
            Command::Append { key, value, value_bytes_max } => {
                self.overwrite(key, None, value, *value_bytes_max)
            }
            Command::SetRange { key, offset, value, value_bytes_max } => {
                self.overwrite(key, Some(*offset), value, *value_bytes_max)
            }
            Command::Rename { key, new_key, if_absent } => self.rename(key, new_key, *if_absent),
            Command::Copy { key, new_key, replace } => {
                flag(self.copy(key, (self.selected, new_key), *replace))
            }
            Command::CompareAndSet { key, old, new } => match self.get(key) {
                None => Reply::Nothing,
                Some(record) if record.string() != old => flag(false),
                Some(_) => {
                    self.replace(key, Value::String(new.clone()));
                    flag(true)
                }
            },
            Command::Increment { key, delta } => self.increment(key, *delta),
            Command::Delete { keys } => {
                keys.iter().for_each(|key| self.discard_all(key));
                count(keys.iter().filter(|key| self.delete(key).is_some()).count())
            }
            Command::GetAndDelete { key } => value_of(self.delete(key).as_ref()),
            Command::DeleteIfEqual { key, old } => {
                let is_equal = self.get(key).is_some_and(|record| record.string() == old);
                flag(is_equal && self.delete(key).is_some())
            }
            Command::Flush => self.flush(),
            Command::Expire { key, deadline, condition } => self.expire(key, deadline, condition),
            Command::Persist { key } => self.persist(key),
            Command::GetAndExpire { key, expiry } => self.get_and_expire(key, expiry),
        }
    }

    fn set(
        &mut self,
        key: &Bytes,
        value: &Bytes,
        condition: &Condition,
        expiry: &Expiry,
        answer: &SetReply,
    ) -> Reply {
        let old = self.get(key);
        let holds = match condition {
            Condition::Always => true,
            Condition::IfAbsent => old.is_none(),
            Condition::IfPresent => old.is_some(),
            Condition::IfEqual(value) => old.as_ref().is_some_and(|it| it.string() == value),
            Condition::IfVersion(version) => old.as_ref().map_or(0, |it| it.version) == *version,
        };
        if holds {
            let due = self.deadline_after(expiry, old.as_ref());
            self.touch(key, Some((Value::String(value.clone()), due)));
        }
        match answer {
            SetReply::Done if holds => Reply::Ok,
            SetReply::Done => Reply::Nothing,
            SetReply::Old => value_of(old.as_ref()),
            SetReply::Flag => flag(holds),
        }
    }

    /// SETRANGE or, without an offset, APPEND.
    fn overwrite(&mut self, key: &Bytes, offset: Option<u64>, value: &Bytes, max: u64) -> Reply {
        let mut whole = self.get(key).map_or(Vec::new(), |record| record.string().to_vec());
        if offset.is_some() && value.is_empty() {
            return count(whole.len());
        }
        let size = |number| usize::try_from(number).unwrap_or(usize::MAX);
        let start = offset.map_or(whole.len(), size);
        let bytes_max = size(max);
        whole.resize(whole.len().max(start + value.len()), 0);
        whole[start..][..value.len()].copy_from_slice(value);
        if whole.len() > bytes_max {
            return Reply::value_too_big(whole.len(), bytes_max);
        }
        let length = count(whole.len());
        self.replace(key, Value::String(whole.into()));
        length
    }

    fn increment(&mut self, key: &Bytes, delta: i64) -> Reply {
        let text = self.get(key).map_or(Bytes::from("0"), |record| record.string().clone());
        let number = str::from_utf8(&text).ok().and_then(|text| text.parse::<i64>().ok());
        // Only the canonical decimal form is a number.
        let Some(number) = number.filter(|number| *number.to_string().as_bytes() == *text) else {
            return Reply::not_integer();
        };
        let Some(sum) = number.checked_add(delta) else { return Reply::overflow() };
        self.replace(key, Value::String(sum.to_string().into()));
        Reply::Integer(sum)
    }

    fn get_and_expire(&mut self, key: &Bytes, expiry: &Expiry) -> Reply {
        let record = self.get(key);
        if let Some(record) = &record {
            let due = self.deadline_after(expiry, Some(record));
            // PERSIST is a change only if there was a deadline.
            if matches!(expiry, Expiry::Set(_)) || due != record.due {
                self.touch(key, Some((record.value.clone(), due)));
            }
        }
        value_of(record.as_ref())
    }
}

/// The key whose string the command reads, if there is one.
fn string_read_by(command: &Command) -> Option<&Bytes> {
    match command {
        Command::Set { key, answer: SetReply::Old, .. }
        | Command::Set { key, condition: Condition::IfEqual(_), .. }
        | Command::Append { key, .. }
        | Command::SetRange { key, .. }
        | Command::CompareAndSet { key, .. }
        | Command::Increment { key, .. }
        | Command::GetAndDelete { key }
        | Command::DeleteIfEqual { key, .. }
        | Command::GetAndExpire { key, .. } => Some(key),
        _ => None,
    }
}

fn deadline_of(command: &Command) -> Option<&Deadline> {
    match command {
        Command::Set { expiry: Expiry::Set(deadline), .. }
        | Command::GetAndExpire { expiry: Expiry::Set(deadline), .. }
        | Command::Expire { deadline, .. } => Some(deadline),
        _ => None,
    }
}
