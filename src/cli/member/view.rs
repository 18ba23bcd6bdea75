//! The leader's report, and what it proves about who is running.

use std::time::Duration;

use crate::config::limits::TICK_MS;
use crate::protocol::introspect::{MemberReport, MembersReport};

/// For a report that is made from STATUS.
const ELECTION_TIMEOUT_MS: u64 = 1000;

pub struct View {
    pub report: MembersReport,
    /// How long before the report this command first saw this leader.
    pub watched: Duration,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Liveness {
    /// It has replied to the leader since this command began.
    Up,
    Down,
    /// It may have been frozen or cut off just before this command. A later view decides.
    Unknown,
}

impl View {
    pub fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.report.election_timeout_ms.unwrap_or(ELECTION_TIMEOUT_MS))
    }

    pub fn is_leader(&self, member: &MemberReport) -> bool {
        self.report.leader == Some(member.id)
    }

    pub fn liveness(&self, member: &MemberReport) -> Liveness {
        let silence = Duration::from_millis(member.last_contact_ms.unwrap_or(0));
        if self.is_leader(member) {
            Liveness::Up
        } else if !member.connected || silence > 2 * self.election_timeout() {
            Liveness::Down
        } else if 2 * (silence + Duration::from_millis(TICK_MS)) <= self.watched {
            Liveness::Up // the factor allows for a busy leader, whose ticks are late
        } else {
            Liveness::Unknown
        }
    }

    /// The voters in this state, other than the server `except`.
    pub fn voters(&self, liveness: Liveness, except: u32) -> impl Iterator<Item = &MemberReport> {
        self.report.voters().filter(move |it| it.id != except && self.liveness(it) == liveness)
    }

    /// Whether `needed` voters other than the server `except` are up; `None` if not known yet.
    pub fn are_up(&self, needed: usize, except: u32) -> Option<bool> {
        let [up, unknown] =
            [Liveness::Up, Liveness::Unknown].map(|it| self.voters(it, except).count());
        (up >= needed || up + unknown < needed).then_some(up >= needed)
    }
}

/// For example `n1 n1002`.
pub fn names<'a>(members: impl Iterator<Item = &'a MemberReport>) -> String {
    members.map(|member| format!("n{}", member.id)).collect::<Vec<_>>().join(" ")
}
