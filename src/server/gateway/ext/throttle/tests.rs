use super::*;
use crate::kv::database::Database;
use crate::kv::reply::Reply;
use crate::kv::request::{
    Action, Call, Command, Proposal, RequestId, ScriptAction, ScriptCall, Statement, encoding,
};
use crate::raft::types::{ServerId, Term};
use crate::server::gateway::{Options, Request};

const FAST: u64 = 20;
const SECOND: u64 = 1_000_000;

/// A leader's gateway, and the entries that it has appended and not applied.
struct Leader {
    gateway: Gateway,
    log: VecDeque<(u64, RequestId)>,
    last_slot: u64,
}

impl Leader {
    fn new() -> Leader {
        Leader::with_id(ServerId(1))
    }

    fn with_id(id: ServerId) -> Leader {
        let options = Options { deadline_ticks: ticks(5 * SECOND), ..Options::default() };
        let mut gateway = Gateway::new(id, 1, options);
        gateway.observe_leader(Some(id), Term(1));
        Leader { gateway, log: VecDeque::new(), last_slot: 0 }
    }

    fn submit(&mut self, client: u64, action: Action) {
        let proposal = Proposal::Single(Statement { database: Database::FIRST, action });
        self.last_slot += 1;
        let client = ClientId(client);
        let slot = Slot(self.last_slot);
        self.gateway.submit_request(client, slot, Request::write(&proposal, 0));
        self.append();
    }

    fn scripts(&mut self, client: u64, digest: u8, count: usize) {
        for _ in 0..count {
            let call = ScriptCall::of_digest([digest; 20], Vec::new(), Vec::new());
            self.submit(client, Action::Script(ScriptAction::Run(Box::new(call))));
        }
    }

    fn cheap(&mut self, client: u64) {
        self.submit(client, Action::Command(Command::Delete { keys: vec!["key".into()] }));
    }

    fn append(&mut self) {
        while let Some((sequence, command)) = self.gateway.next_proposal() {
            let request = encoding::request_id(&command.0).expect("it is tagged");
            let (client, _) = self.gateway.origin_of(request).expect("it is pending");
            self.log.push_back((client.0, request));
            self.gateway.proposed(sequence);
        }
        self.gateway.check_invariants();
    }

    fn wait(&mut self, time_us: u64) {
        (0..ticks(time_us)).for_each(|_| self.gateway.tick());
        self.append();
    }

    /// Applies the whole log, each entry in `elapsed_us`. Returns the entries' clients.
    fn apply(&mut self, elapsed_us: u64) -> Vec<u64> {
        let log = std::mem::take(&mut self.log);
        for &(_, request) in &log {
            self.wait(elapsed_us);
            self.gateway.write_applied(request, Some(Reply::Ok), elapsed_us);
        }
        self.gateway.start_throttled_writes();
        self.append();
        log.iter().map(|(client, _)| *client).collect()
    }

    /// Applies entries until no request is pending. Returns the clients of each batch.
    fn finish(&mut self, elapsed_us: u64) -> Vec<Vec<u64>> {
        let mut batches = Vec::new();
        while self.gateway.pending_requests() > 0 {
            match self.log.is_empty() {
                true => self.wait(TICK_MS * 1000),
                false => batches.push(self.apply(elapsed_us)),
            }
        }
        batches
    }

    fn answers(&mut self) -> Vec<Answer> {
        self.gateway.drain_answers().into_iter().map(|it| it.answer).collect()
    }
}

fn sizes(batches: &[Vec<u64>]) -> Vec<usize> {
    batches.iter().map(Vec::len).collect()
}

#[test]
fn a_pipeline_of_slow_writes_enters_the_log_one_at_a_time_and_completes() {
    let mut leader = Leader::new();
    leader.scripts(1, 1, 32);
    assert_eq!(sizes(&leader.finish(SECOND)), [1; 32]);
    assert_eq!(leader.answers(), vec![Answer::Done(Reply::Ok); 32]);
}

#[test]
fn other_connections_pass_a_waiting_write_and_its_own_does_not() {
    let mut leader = Leader::new();
    leader.scripts(2, 2, 1);
    leader.apply(FAST);
    leader.scripts(1, 1, 2);
    leader.cheap(1);
    assert_eq!(leader.apply(SECOND), [1]);
    leader.cheap(3);
    leader.scripts(2, 2, 1);
    assert_eq!(leader.apply(FAST), [3, 2]);
    assert!(leader.log.is_empty(), "a slow write is followed by a pause");
    leader.wait(SECOND / PAUSE_DIVISOR);
    assert_eq!(leader.apply(SECOND), [1, 1]);
}

#[test]
fn connections_with_slow_writes_take_turns() {
    let mut leader = Leader::new();
    (1..=3).for_each(|client| leader.scripts(client, 1, 3));
    let order = leader.finish(SECOND / 2).concat();
    assert_eq!(order, [1, 1, 2, 3, 1, 2, 3, 2, 3]);
}

#[test]
fn a_slow_write_that_could_not_finish_in_time_is_refused_and_not_unknown() {
    let mut leader = Leader::new();
    (1..=32).for_each(|client| leader.scripts(client, 1, 1));
    let executed = leader.finish(SECOND).concat().len();
    let mut expected = vec![Answer::Done(Reply::Ok); executed];
    expected.resize(32, Answer::Refused(Refusal::NotInTime));
    let mut answers = leader.answers();
    answers.sort_by_key(|it| matches!(it, Answer::Refused(_)));
    assert_eq!((executed, answers), (3, expected));
}

#[test]
fn different_slow_scripts_do_not_pile_up_either() {
    let mut leader = Leader::new();
    (1..=8).for_each(|digest| leader.scripts(u64::from(digest), digest, 1));
    assert_eq!(sizes(&leader.finish(SECOND / 4)), [2, 1, 1, 1, 1, 1, 1]);
}

#[test]
fn a_new_kind_does_not_wait_for_slow_ones() {
    let mut leader = Leader::new();
    (1..=10).for_each(|client| leader.scripts(client, 1, 1));
    leader.apply(SECOND);
    leader.wait(SECOND / PAUSE_DIVISOR);
    leader.scripts(11, 2, 1);
    assert_eq!(leader.apply(FAST), [2, 11]);
}

#[test]
fn the_writes_of_a_client_that_has_hung_up_continue_until_a_blocking_one() {
    let mut leader = Leader::new();
    leader.scripts(1, 1, 10);
    leader.cheap(1);
    let pop = Call::new(b"BLPOP", vec!["jobs".into(), "0".into()], 100).expect("it is valid");
    leader.submit(1, Action::Call(pop));
    leader.cheap(1);
    leader.gateway.hang_up(ClientId(1));
    assert_eq!(leader.finish(FAST).concat().len(), 11);
    assert!(leader.answers().is_empty() && leader.gateway.clients.is_empty());
}

#[test]
fn the_window_of_a_fast_script_doubles_and_is_forgotten() {
    let mut leader = Leader::new();
    leader.scripts(1, 1, 127);
    assert_eq!(sizes(&leader.finish(FAST)), [1, 2, 4, 8, 16, 32, 64]);
    leader.scripts(1, 1, 128);
    assert_eq!(sizes(&leader.finish(FAST)), [128]);
    // The script has proved fast, but not on this connection.
    leader.scripts(2, 1, 6);
    assert_eq!(sizes(&leader.finish(FAST)), [2, 4]);
    leader.wait(60 * SECOND);
    leader.scripts(1, 1, 4);
    assert_eq!(sizes(&leader.finish(SECOND)), [2, 1, 1]);
}

#[test]
fn the_writes_in_flight_of_one_kind_take_a_bounded_time() {
    let mut leader = Leader::new();
    leader.scripts(1, 1, 1000);
    let batches = leader.finish(IN_FLIGHT_US / 10);
    assert_eq!(sizes(&batches).into_iter().max(), Some(10));
    assert_eq!(leader.answers(), vec![Answer::Done(Reply::Ok); 1000]);
}

#[test]
fn a_write_that_ends_as_unknown_frees_its_lane() {
    let mut leader = Leader::new();
    leader.scripts(1, 1, 3);
    leader.wait(6 * SECOND);
    assert!(leader.gateway.is_idle() && leader.gateway.throttle.started.is_empty());
    leader.log.clear();
    leader.scripts(2, 1, 1);
    assert_eq!(leader.apply(FAST), [2]);
}

/// The three gateways share one log, and the client of each repeats an endless script.
#[test]
fn servers_with_slow_writes_take_turns() {
    const SCRIPT_US: u64 = 2 * SECOND;
    let mut servers = [1, 2, 3].map(|id| Leader::with_id(ServerId(id)));
    let mut log = VecDeque::new();
    let mut senders = Vec::new();
    let mut busy_ticks = 0;
    for tick in 0..ticks(60 * SECOND) {
        for server in &mut servers {
            if server.gateway.pending_requests() == 0 {
                server.gateway.end_pipeline(ClientId(1)); // its last turn may have come too late
                server.scripts(1, 1, 1);
            }
            let next = log.front().map(|_| Index(senders.len() as u64));
            server.gateway.observe_applier(next);
            server.wait(TICK_MS * 1000);
            log.extend(server.log.drain(..).map(|(_, request)| request));
        }
        // At first no server knows that the script is slow.
        assert!(log.len() <= 1 || tick < ticks(15 * SECOND), "{} at tick {tick}", log.len());
        busy_ticks += u64::from(!log.is_empty());
        if let Some(request) = log.pop_front_if(|_| busy_ticks == ticks(SCRIPT_US)) {
            for server in &mut servers {
                server.gateway.write_applied(request, Some(Reply::Ok), SCRIPT_US);
            }
            senders.push(request.server);
            busy_ticks = 0;
        }
    }
    let last = &senders[senders.len() - 6..];
    assert!((1..=3).all(|server| last.contains(&server)), "{senders:?}");
}
