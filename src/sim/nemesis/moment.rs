//! The kinds of event that a strike can wait for.

use std::fmt;

use super::Trigger;
use crate::kv::cluster::Control;
use crate::kv::request::encoding;
use crate::kv::roster::RosterChange;
use crate::raft::types::Payload;
use crate::server::coverage::Branch;

/// Something that a server has just done, and whose consequences are still under way.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Moment {
    Entry(Stage, Subject),
    Act(Act),
    Branch(Branch),
}

/// How far an entry has come.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Stage {
    Appended,
    Received,
    Acknowledged,
    /// At the leader, before any follower knows.
    Committed,
}

/// What an entry is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Subject {
    Noop,
    Write,
    Users,
    Lease,
    Admission,
    Membership,
    Version,
    OtherControl,
}

/// A step of the protocol that does not depend on what an entry is about.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) enum Act {
    Started,
    Campaigned,
    Voted,
    Elected,
    StartedTransfer,
    SentEntries,
    Synced,
    Forwarded,
    Resent,
    RequestedReadIndex,
    SentReadIndex,
    SavedSnapshot,
    SentSnapshot,
    InstalledSnapshot,
    AddedLearner,
    ReportedAdmission,
}

const STAGES: [(Stage, &str); 4] = [
    (Stage::Appended, "appended"),
    (Stage::Received, "received"),
    (Stage::Acknowledged, "acknowledged"),
    (Stage::Committed, "committed"),
];

/// The weight of a kind that every run has. A kind that only one run in `n` has weighs `n` times as
/// much, so that over many seeds it is struck as often.
pub(super) const USUAL: u64 = 4;

/// There are many rare branches, so each gets only a part of the usual share.
const BRANCH_WEIGHT: u64 = 1;

const SUBJECTS: [(Subject, &str, u64); 8] = [
    (Subject::Noop, "a no-op", USUAL),
    (Subject::Write, "a write", USUAL),
    (Subject::Users, "a change of users", USUAL),
    (Subject::Lease, "a lease", 6 * USUAL),
    (Subject::Admission, "an admission", 12 * USUAL),
    (Subject::Membership, "a membership", 4 * USUAL),
    (Subject::Version, "a cluster version", USUAL),
    (Subject::OtherControl, "another control entry", USUAL),
];

const ACTS: [(Act, &str, u64); 16] = [
    (Act::Started, "restarted", USUAL),
    (Act::Campaigned, "campaigned", USUAL),
    (Act::Voted, "voted", USUAL),
    (Act::Elected, "won an election", USUAL),
    (Act::StartedTransfer, "started a transfer", 2 * USUAL),
    (Act::SentEntries, "sent entries", USUAL),
    (Act::Synced, "synced uncommitted entries as leader", USUAL),
    (Act::Forwarded, "forwarded a write", USUAL),
    (Act::Resent, "resent a write", 2 * USUAL),
    (Act::RequestedReadIndex, "requested a read index", USUAL),
    (Act::SentReadIndex, "sent a read index", USUAL),
    (Act::SavedSnapshot, "saved a snapshot", USUAL),
    (Act::SentSnapshot, "sent part of a snapshot", 2 * USUAL),
    (Act::InstalledSnapshot, "installed a snapshot", 2 * USUAL),
    (Act::AddedLearner, "added a learner", 4 * USUAL),
    (Act::ReportedAdmission, "reported an admission", 12 * USUAL),
];

impl Moment {
    /// Every kind, with its share of the strikes that a run prepares.
    pub(crate) fn weighted() -> impl Iterator<Item = (Moment, u64)> {
        let entries = SUBJECTS.into_iter().flat_map(|(subject, _, weight)| {
            STAGES.map(|(stage, _)| (Moment::Entry(stage, subject), weight))
        });
        let acts = ACTS.map(|(act, _, weight)| (Moment::Act(act), weight));
        let branches = Branch::ALL.iter().map(|branch| (Moment::Branch(*branch), BRANCH_WEIGHT));
        entries.chain(acts).chain(branches)
    }

    /// Whether a run has this kind mostly in its first steps.
    pub(super) fn is_early(self) -> bool {
        matches!(self, Moment::Entry(_, Subject::Version))
    }

    /// The trigger of the scheduled faults that are aimed at a leader.
    pub(crate) fn trigger(self) -> Option<Trigger> {
        match self {
            Moment::Act(Act::Elected) => Some(Trigger::Elected),
            Moment::Act(Act::Synced) => Some(Trigger::Synced),
            Moment::Act(Act::SentEntries) => Some(Trigger::Sent),
            Moment::Entry(Stage::Committed, _) => Some(Trigger::Committed),
            _ => None,
        }
    }
}

impl Subject {
    pub(crate) fn of(payload: &Payload) -> Subject {
        let command = match payload {
            Payload::Noop => return Subject::Noop,
            Payload::Membership(_) => return Subject::Membership,
            Payload::Command(command) => &command.0,
        };
        let admits = |change: &RosterChange| matches!(change, RosterChange::Admit { .. });
        match encoding::decode_control(command) {
            None if encoding::is_user_change(command) => Subject::Users,
            None => Subject::Write,
            Some(Control::TakeLease | Control::EndLease) => Subject::Lease,
            Some(Control::Roster(changes)) if changes.iter().any(admits) => Subject::Admission,
            Some(Control::RaiseVersion(_)) => Subject::Version,
            Some(_) => Subject::OtherControl,
        }
    }
}

impl fmt::Display for Moment {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        match *self {
            Moment::Entry(stage, subject) => {
                write!(out, "{} {}", STAGES[stage as usize].1, SUBJECTS[subject as usize].1)
            }
            Moment::Act(act) => out.write_str(ACTS[act as usize].1),
            Moment::Branch(branch) => out.write_str(branch.description()),
        }
    }
}
