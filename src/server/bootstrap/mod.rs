//! What a server with an empty data directory does: found the cluster, join it, or wait.
//!
//! An empty directory looks the same on the cluster's first day and after a lost disk. Raft does
//! not tell them apart: a server that starts again under its old id has forgotten its votes and
//! entries, and a majority of such servers forms a second cluster. So an *empty* server takes no
//! part in Raft. It first stores a random *token*, which identifies its directory. Then it sends
//! rounds of [`Inquiry`]s to the other places, and gives the [`Answer`]s to [`Bootstrap::decide`].
//!
//! | The answers show | [`Decision`] |
//! |---|---|
//! | every place empty, each having seen the same tokens in its previous round | `Found` |
//! | a founder whose [`FoundingRecord`] has this server's token | `Found` |
//! | a leader | `Ask` it for a new id, then `Join` |
//! | that no leader can be elected any more | `MajorityLost` |
//! | anything else | `Wait` |
//!
//! # Why the cluster is never founded twice
//!
//! A founding record has the tokens of *all* places. A majority is not enough: two of three servers
//! may have lost their disks while the third, with all the data, is down.
//!
//! One round is not enough either, because its answers are from different moments. Place 2 may
//! answer "empty", then found the cluster with place 3, whose disk is then lost in time for it to
//! answer "empty" too. So each answer also says which tokens its sender saw in its *previous*
//! round, and all must agree. Consider the earliest of these answers. Every directory of the record
//! existed before it, having been seen, and was still empty at or after it, when it answered. So at
//! that instant all places were empty, and no history was left to contradict.
//!
//! # Why no server votes with forgotten state
//!
//! A directory gets a server id in one of two ways, and each gives an id to one directory only.
//!
//! - A place's first id goes to the directory whose token is in the record. A directory that is
//!   created after anyone has founded can be in no record, because the founder is not empty.
//! - Any other id is bound to the token by an entry in the log, before the leader reports it.
//!
//! A crash loses only what the next rounds find out again: the founders keep the record, and the
//! leader gives the same token the same id.
//!
//! # A damaged directory
//!
//! A server whose files are damaged follows the same rule with a fresh token, but it can only join.
//! Its files may be the last copy of the data, so it never counts as empty, for itself or for
//! others. They stay in place until `Join`. By then the cluster has committed the removal of the
//! old id and the admission of the new one, which proves that it has a majority without them.
//! The leader refuses if the server had already left, or knows of a lost entry (`former.rs`).
//!
//! # What the rule cannot know
//!
//! If every place of the file has lost its disk, only a member outside the file has history. Such a
//! member keeps dialling, so founding waits for a while. A dial names the member's address, and
//! from then on its place must answer like those of the file. If no dial arrives in time, a new
//! cluster is founded. Keep every member in the file.

mod answer;
mod decision;
mod former;
mod majority;
mod message;
#[cfg(test)]
mod tests;

use std::collections::{BTreeMap, BTreeSet};

pub(crate) use self::answer::Profile;
pub(crate) use self::decision::{Decision, Wait, escape};
pub(crate) use self::former::Former;
use self::majority::Leaderless;
pub(crate) use self::message::{
    AdmissionReply, AdmissionRequest, Answer, Empty, FoundingRecord, Initialized, Inquiry, Mode,
};
use crate::config::limits::FOUNDING_DELAY_MS;
use crate::config::naming;
use crate::kv::roster::Addresses;
use crate::raft::types::ServerId;

/// What an empty server knows from its command line, its file and its directory.
#[derive(Clone, Debug)]
pub(crate) struct Setup {
    pub(crate) mode: Mode,
    /// The cluster's id in the file.
    pub(crate) cluster: String,
    pub(crate) place: u32,
    /// Must be durable before the first inquiry is sent or answered.
    pub(crate) token: u64,
    /// The addresses of every place in the file. This server's own place may be missing.
    pub(crate) file: BTreeMap<u32, Addresses>,
    /// The directory is not empty, but holds data that the server cannot start from. The token
    /// then need not be durable, because it can be in no founding record.
    pub(crate) is_damaged: bool,
}

/// Where to send an inquiry.
#[derive(Clone, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(crate) struct Target {
    pub(crate) place: u32,
    pub(crate) address: String,
}

/// The state of an empty server. None of it needs to survive a crash.
///
/// The caller repeats: send [`round`](Self::round), collect the answers that arrive in time, and
/// call [`decide`](Self::decide). Rounds must not overlap, and a late answer must be dropped.
#[derive(Clone, Debug)]
pub(crate) struct Bootstrap {
    setup: Setup,
    /// The peer addresses that answers and dials have named, by place.
    learned: BTreeMap<u32, String>,
    /// The record that the previous round would have founded, if all had agreed.
    seen: Option<FoundingRecord>,
    /// When this server started or was last dialled, and by whom.
    quiet_since: (u64, Option<ServerId>),
    /// The leader that the next round asks for admission.
    asking: Option<(Target, AdmissionRequest)>,
    leaderless: Leaderless,
}

/// The answers of one round, by place.
#[derive(Default)]
struct Round {
    /// Includes this server.
    empty: BTreeMap<u32, Empty>,
    initialized: BTreeMap<u32, (Target, Initialized)>,
    refusal: Option<Wait>,
}

impl Round {
    fn servers(&self) -> impl Iterator<Item = &Initialized> {
        self.initialized.values().map(|(_, server)| server)
    }

    fn has_answer(&self, place: u32) -> bool {
        self.empty.contains_key(&place) || self.initialized.contains_key(&place)
    }

    /// Those of `places` that have not answered, in order.
    fn silent(&self, places: impl Iterator<Item = u32>) -> Vec<u32> {
        let silent: BTreeSet<u32> = places.filter(|place| !self.has_answer(*place)).collect();
        silent.into_iter().collect()
    }

    /// A founder's record that has this token in this place.
    fn record_with(&self, place: u32, token: u64) -> Option<&FoundingRecord> {
        let mut records = self.servers().filter_map(|server| server.founding.as_ref());
        records.find(|record| record.tokens.get(&place) == Some(&token))
    }
}

impl Bootstrap {
    /// `now_ms` is a monotonic clock. The server must be listening on its peer port from now on.
    pub(crate) fn new(setup: Setup, now_ms: u64) -> Bootstrap {
        Bootstrap {
            setup,
            learned: BTreeMap::new(),
            seen: None,
            quiet_since: (now_ms, None),
            asking: None,
            leaderless: Leaderless::default(),
        }
    }

    /// This server's answer to another empty server. After `Found` or `Join`, do not call this
    /// again: leave inquiries unanswered until the [`Server`](super::Server) runs.
    pub(crate) fn answer(&self, inquiry: &Inquiry) -> Answer {
        if self.setup.is_damaged {
            return Answer::Refused("its data directory is damaged".to_owned());
        }
        inquiry.refusal(&self.setup.cluster).unwrap_or_else(|| Answer::Empty(self.own_answer()))
    }

    /// `server` has tried to open a Raft connection with this cluster's id, so it is not empty.
    /// It may have named its peer `address`.
    pub(crate) fn observe_dial(&mut self, server: ServerId, address: Option<String>, now_ms: u64) {
        if let Some(address) = address.filter(|_| naming::is_server_id(server.0)) {
            // An answer is the better source: the dialler may have been replaced.
            self.learned.entry(naming::place(server.0)).or_insert(address);
        }
        self.quiet_since = (now_ms, Some(server));
        self.seen = None;
    }

    /// The inquiry of the next round, and where to send it. A place may have two addresses.
    pub(crate) fn round(&self) -> (Inquiry, Vec<Target>) {
        let Setup { cluster, place, file, .. } = &self.setup;
        let inquiry = |admission| Inquiry { cluster: cluster.clone(), place: *place, admission };
        if let Some((leader, request)) = &self.asking {
            return (inquiry(Some(request.clone())), vec![leader.clone()]);
        }
        let in_file = file.iter().map(|(place, addresses)| (place, &addresses.peer));
        let mut targets: Vec<Target> = (in_file.chain(&self.learned))
            .filter(|(other, _)| *other != place)
            .map(|(place, address)| Target { place: *place, address: address.clone() })
            .collect();
        targets.sort();
        targets.dedup();
        (inquiry(None), targets)
    }

    /// Ends a round. `answers` omits the targets that did not answer.
    pub(crate) fn decide(&mut self, answers: Vec<(Target, Answer)>, now_ms: u64) -> Decision {
        let round = self.sort_answers(answers);
        self.seen = None;
        self.learn_addresses(&round);
        let asked = self.asking.take();
        let leaderless = std::mem::take(&mut self.leaderless);
        if let Some(decision) = self.follow_founder(&round).or_else(|| self.follow_leader(&round)) {
            return decision;
        }
        if let Some((leader, _)) = asked {
            return Decision::Wait(Wait::Unreachable(vec![leader.place]));
        }
        if self.setup.is_damaged {
            let others = self.setup.file.keys().chain(self.learned.keys()).copied();
            let mut lacking: BTreeSet<u32> = others.filter(|it| *it != self.setup.place).collect();
            lacking.retain(|place| !round.initialized.contains_key(place));
            return Decision::Wait(Wait::MajorityOfOthers(lacking.into_iter().collect()));
        }
        if round.initialized.is_empty() {
            return self.found_if_all_agree(round, now_ms);
        }
        if let Some(wait) = Wait::two_clusters(round.servers()) {
            return Decision::Wait(wait);
        }
        let decision;
        (self.leaderless, decision) = leaderless.decide(round, &self.setup, now_ms);
        decision
    }

    fn own_answer(&self) -> Empty {
        let Setup { mode, place, token, file, .. } = &self.setup;
        let places = file.keys().copied().collect();
        Empty { place: *place, token: *token, mode: *mode, places, seen: self.seen.clone() }
    }

    fn sort_answers(&self, answers: Vec<(Target, Answer)>) -> Round {
        let mut round = Round::default();
        round.empty.insert(self.setup.place, self.own_answer());
        for (target, answer) in answers {
            let place = target.place;
            match answer.check(&self.setup.cluster, place) {
                Answer::Empty(empty) => drop(round.empty.insert(place, empty)),
                Answer::Initialized(server) => {
                    // A replaced server may still be running at the place's other address.
                    let known = round.initialized.get(&place);
                    if known.is_none_or(|(_, other)| other.server < server.server) {
                        round.initialized.insert(place, (target, *server));
                    }
                }
                Answer::Refused(reason) => round.refusal = Some(Wait::Refused { place, reason }),
            }
        }
        round.empty.retain(|place, _| !round.initialized.contains_key(place));
        round
    }

    /// If the answers disagree about an address, the server with the most up-to-date log wins.
    fn learn_addresses(&mut self, round: &Round) {
        let mut servers: Vec<&Initialized> = round.servers().collect();
        servers.sort_by_key(|server| server.last_entry);
        for server in servers {
            self.learned.extend(server.peer_addresses.clone());
        }
    }

    /// Completes a founding that counted on this directory, unless the cluster has given up on it.
    fn follow_founder(&self, round: &Round) -> Option<Decision> {
        let Setup { mode, place, token, .. } = self.setup;
        let record = round.record_with(place, token)?;
        let is_wanted = round.servers().all(|server| {
            (server.voters.is_unknown() || server.voters.contains(ServerId(place)))
                && server.cluster == self.setup.cluster
        });
        (mode == Mode::Bootstrap && is_wanted).then(|| Decision::Found(record.clone()))
    }

    fn follow_leader(&mut self, round: &Round) -> Option<Decision> {
        let leaders = || round.initialized.values().filter(|(_, server)| server.is_leader);
        let (target, leader) = leaders().max_by_key(|(_, server)| server.term)?;
        if let Some(wait) = Wait::two_clusters(leaders().map(|(_, server)| server)) {
            return Some(Decision::Wait(wait));
        }
        let ask = |progress| Decision::Ask { leader: leader.server, progress };
        let decision = match leader.admission.clone() {
            Some(AdmissionReply::Admitted { server, addresses })
                if naming::place(server.0) == self.setup.place =>
            {
                return Some(Decision::Join { cluster: leader.cluster.clone(), server, addresses });
            }
            Some(AdmissionReply::Refused(reason)) => {
                Decision::Wait(Wait::NotAdmitted { leader: leader.server, reason })
            }
            Some(AdmissionReply::TokenUsed) => return Some(Decision::NewToken),
            Some(AdmissionReply::Pending(step)) => ask(Some(decision::escape(&step))),
            _ => ask(None),
        };
        let request = AdmissionRequest {
            mode: self.setup.mode,
            token: self.setup.token,
            addresses: self.setup.file.get(&self.setup.place).cloned(),
            cluster: leader.cluster.clone(),
            occupant: leader.occupant,
        };
        self.asking = Some((target.clone(), request));
        Some(decision)
    }

    fn found_if_all_agree(&mut self, round: Round, now_ms: u64) -> Decision {
        if let Some(wait) = self.obstacle_to_founding(&round, now_ms) {
            return Decision::Wait(wait);
        }
        let in_file = || round.empty.values().filter(|it| self.setup.file.contains_key(&it.place));
        let record = FoundingRecord { tokens: in_file().map(|it| (it.place, it.token)).collect() };
        let disagrees = |empty: &&Empty| empty.seen.as_ref() != Some(&record);
        let pending: Vec<u32> = in_file().filter(disagrees).map(|empty| empty.place).collect();
        if pending.is_empty() {
            return Decision::Found(record);
        }
        self.seen = Some(record);
        Decision::Wait(Wait::Agreement(pending))
    }

    /// Why a round in which nobody has reported history does not count towards founding.
    fn obstacle_to_founding(&self, round: &Round, now_ms: u64) -> Option<Wait> {
        let Setup { mode, place, file, .. } = &self.setup;
        let silent = round.silent(file.keys().chain(self.learned.keys()).copied());
        if !silent.is_empty() {
            return Some(round.refusal.clone().unwrap_or(Wait::Unreachable(silent)));
        }
        if *mode == Mode::Join || !file.contains_key(place) {
            return Some(Wait::NoCluster);
        }
        for other in round.empty.values().filter(|other| file.contains_key(&other.place)) {
            if !other.places.iter().eq(file.keys()) {
                let places = other.places.iter().copied().collect();
                return Some(Wait::OtherFile { place: other.place, places });
            }
            if other.mode == Mode::Join {
                return Some(Wait::OnlyJoins(other.place));
            }
        }
        let (since_ms, dialler) = self.quiet_since;
        let is_quiet = now_ms.saturating_sub(since_ms) >= FOUNDING_DELAY_MS;
        (!is_quiet).then_some(dialler.map_or(Wait::Listening, Wait::Dialled))
    }
}
