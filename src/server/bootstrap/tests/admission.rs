//! Requests for admission, against a real leader that is the only voter.

use std::assert_matches;

use super::*;
use crate::config::limits::TICK_MS;
use crate::kv::StateMachine;
use crate::kv::cluster::ClusterVersion;
use crate::raft::Recovered;
use crate::server::tests::support::execute;
use crate::server::{LocalHandoff, Server};

/// Long enough for an election, and for an admitted server to count as silent.
const TICKS_MAX: u32 = 2_000;

struct Leader {
    server: Server,
    machine: StateMachine,
    profile: Profile,
    now_ms: u64,
}

impl Leader {
    fn new(founding: Option<FoundingRecord>) -> Leader {
        let id = ServerId(1);
        let raft = Default::default();
        let gateway = Default::default();
        let voters = Membership::new([id]);
        let mut server = Server::new(id, voters, raft, gateway, Recovered::default(), 1, 1);
        server.support_version(ClusterVersion::LATEST);
        let peer_addresses = BTreeMap::new();
        let profile = Profile { cluster: "blue".to_owned(), founding, peer_addresses };
        Leader { server, machine: StateMachine::default(), profile, now_ms: 0 }
    }

    fn tick(&mut self) {
        let server = &mut self.server;
        self.now_ms += TICK_MS;
        server.tick(self.now_ms);
        if let Some(write) = server.take_write(usize::MAX) {
            server.persisted(write.ticket);
        }
        execute(server, &mut self.machine, &mut LocalHandoff::default());
    }

    /// Lets an empty server with this token join place 2. Returns its id and its first request.
    fn admit(&mut self, token: u64) -> (ServerId, Inquiry) {
        let mut joiner = empty(2, 2);
        joiner.setup.token = token;
        let mut first_request = None;
        for _ in 0..TICKS_MAX {
            self.tick();
            let (inquiry, _) = joiner.round();
            let answer = self.server.answer_inquiry(&inquiry, &self.profile);
            first_request = first_request.or(inquiry.admission.is_some().then_some(inquiry));
            if let Decision::Join { server, .. } = decide(&mut joiner, &[(1, answer)], 0) {
                return (server, first_request.expect("it has asked"));
            }
        }
        panic!("the server was not admitted");
    }
}

#[test]
fn a_token_keeps_its_id_and_its_delayed_request_does_not_displace_its_successor() {
    let mut leader = Leader::new(None);
    let (first, delayed) = leader.admit(7);
    assert_eq!([first, leader.admit(7).0, leader.admit(8).0], [2, 2, 1002].map(ServerId));
    for _ in 0..TICKS_MAX {
        leader.tick();
        leader.server.answer_inquiry(&delayed, &leader.profile);
    }
    assert_eq!(leader.server.occupant(2), Some(ServerId(1002)));
}

#[test]
fn the_id_of_a_founder_that_has_left_no_trace_in_the_log_is_not_handed_out() {
    let mut leader = Leader::new(Some(FoundingRecord { tokens: [(1, 101), (2, 102)].into() }));
    assert_eq!(leader.admit(7).0, ServerId(1002));
    assert!(leader.server.is_other_directory(ServerId(2), 7));
}

/// The leader's reply to a damaged server of place 2, once it has one that does not change.
fn reply_to(leader: &mut Leader, former: &Former) -> AdmissionReply {
    let mut joiner = empty(2, 2);
    joiner.setup.token = leader.now_ms;
    joiner.setup.is_damaged = true;
    for _ in 0..TICKS_MAX {
        leader.tick();
        let answer = leader.server.answer_damaged(&joiner.round().0, former, &leader.profile);
        if let Answer::Initialized(it) = &answer
            && let Some(reply) = &it.admission
            && !matches!(reply, AdmissionReply::Pending(_))
        {
            return reply.clone();
        }
        decide(&mut joiner, &[(1, answer)], 0);
    }
    panic!("the leader has not decided");
}

#[test]
fn a_damaged_server_replaces_itself_and_its_unfinished_successors_but_not_after_a_removal() {
    let mut leader = Leader::new(None);
    let cluster = "blue".to_owned();
    let server = Some(leader.admit(7).0);
    let former = Former { cluster, server, committed: None, was_voter: false };
    for expected in [1002, 2002] {
        let reply = reply_to(&mut leader, &former);
        assert_matches!(reply, AdmissionReply::Admitted { server, .. } if server.0 == expected);
    }
    leader.server.remove_server(ServerId(2002)).expect("it is only admitted");
    let reply = reply_to(&mut leader, &former);
    assert_matches!(reply, AdmissionReply::Refused(why) if why.contains("was removed"));
}

#[test]
fn a_damaged_server_is_not_replaced_by_a_leader_that_lacks_its_committed_entry() {
    let mut leader = Leader::new(None);
    let server = Some(leader.admit(7).0);
    let EntryId { term, index } = leader.server.raft().log().last();
    let mut reply = |cluster: &str, term, index| {
        let committed = Some(EntryId::new(Term(term), Index(index)));
        let former = Former { cluster: cluster.to_owned(), server, committed, was_voter: false };
        reply_to(&mut leader, &former)
    };
    let term = term.0;
    let index = index.0;
    assert_matches!(reply("blue", term + 1, index), AdmissionReply::Contradicts(_));
    assert_matches!(reply("blue", term - 1, index + 99), AdmissionReply::Contradicts(_));
    assert_matches!(reply("blue", term, index + 99), AdmissionReply::Contradicts(_));
    assert_matches!(reply("blue", term + 1, index + 99), AdmissionReply::Refused(_));
    assert_matches!(reply("blue", term, index), AdmissionReply::Admitted { .. });
    assert_matches!(reply("blue~x", term + 1, index), AdmissionReply::Admitted { .. });
}
