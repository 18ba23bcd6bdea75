//! Checks that reads do not lag behind the true time.
//!
//! The replay accepts any key that no timestamp has expired, however old the last timestamp is.
//! Here a linearizable read must also agree with the time that had passed when it was sent.

use super::HistoryChecker;
use super::replay::Replay;

use crate::kv::reply::Reply;
use crate::kv::request::{Action, DeadlineFormat, Query, Statement};
use crate::sim::base::{CheckResult, ensure};
use crate::sim::check::TrueTimeChecker;
use crate::sim::workload::{ClientRequest, is_for_table};

impl HistoryChecker<'_> {
    pub(super) fn check_lateness(&self, replay: &Replay, time: &TrueTimeChecker) -> CheckResult {
        for entry in self.history {
            let (ClientRequest::Read(query), Some(ret), Some(reply)) =
                (&entry.asked, entry.ret, &entry.outcome)
            else {
                continue;
            };
            let Some(floor_ms) = time.log_time_floor_ms(entry.call, ret) else { continue };
            let Statement { database, action } = query.clone();
            let (property, left_ms_min) = match (&action, reply) {
                _ if is_for_table(database) => continue,
                (
                    Action::Query(Query::TimeToLive {
                        format: DeadlineFormat::Milliseconds, ..
                    }),
                    Reply::Integer(left_ms @ 1..),
                ) => ("PTTL never overstates", i128::from(*left_ms)),

                _ => ("No read returns an overdue key", 1),
            };
            let mut keys = Vec::new();
            action.for_each_read_key(|key| keys.push(key.clone()));
            let is_timely = |index| {
                let view = replay.model.view(database, index);
                let mut deadlines_ms = keys.iter().filter_map(|it| view.deadline_in_log_time(it));
                let mut fields_ms =
                    keys.iter().filter_map(|it| view.first_field_deadline(it, &action));
                deadlines_ms.all(|at_ms| at_ms - i128::from(floor_ms) >= left_ms_min)
                    && fields_ms.all(|at_ms| at_ms > i128::from(floor_ms))
            };
            let since = replay.committed_by(entry.call.saturating_sub(1));
            let mut indexes = since..=replay.committed_by(ret);
            let holds = indexes.any(|index| replay.allows(query, index, entry) && is_timely(index));
            ensure(holds, property, || {
                format!("{entry:?}\n    log time was at least {floor_ms} ms when it was sent")
            })?;
        }
        Ok(())
    }
}
