//! Concurrent clients that record a history for the linearizability checker.

use std::collections::BTreeSet;
use std::sync::Mutex;
use std::sync::atomic::{AtomicBool, AtomicU64, AtomicUsize, Ordering};
use std::time::{Duration, Instant};

use raft_server::internals::sim::linearizability::{Action, Operation, check};

use super::client::{Answer, Client};
use super::connection::Protocol;
use super::workload::{EXPIRING_PREFIX, Request};
use super::{LEADER_TIMEOUT, wait_for};

/// A shorter history proves nothing.
const OPERATIONS_MIN: usize = 50;

/// What the clients of a load observed.
#[derive(Default)]
pub struct Observed {
    pub history: Vec<Operation>,
    /// The errors of requests that were refused or whose outcome is unknown.
    pub failures: Vec<String>,
    /// The highest latency of a completed operation.
    pub slowest: Duration,
}

impl Observed {
    /// Asserts that the history is linearizable and not trivially short.
    pub fn check(&self) {
        assert!(self.history.len() > OPERATIONS_MIN, "too few operations: {:?}", self.failures);
        let known = self.history.iter().filter(|operation| operation.ret.is_some()).count();
        println!("{known} of {} known, slowest {:?}", self.history.len(), self.slowest);
        check(&self.history).expect_linearizable();
    }

    /// The keys that were written with a TTL.
    pub fn expiring_keys(&self) -> BTreeSet<String> {
        let keys = self.history.iter().map(|operation| String::from_utf8_lossy(&operation.key));
        keys.filter(|key| key.starts_with(EXPIRING_PREFIX)).map(String::from).collect()
    }
}

/// One list of servers for each client. Every second client speaks RESP.
pub struct Load {
    pub clients: Vec<Vec<String>>,
    pub keys: Vec<String>,
    /// Whether half of the clients move to their next server after every operation. The others
    /// stay with a server until a request fails.
    pub rotate: bool,
    /// Send only INCR of the first key, so that each reply is the count so far.
    pub only_increments: bool,
}

impl Load {
    /// Six clients with a random mix of requests. Half of them rotate between the servers.
    pub fn mixed(addresses: &[String]) -> Load {
        let mut clients = Vec::new();
        for i in 0..6 {
            let mut addresses = addresses.to_vec();
            let by = i % addresses.len();
            addresses.rotate_left(by);
            clients.push(addresses);
        }
        let keys = (0..12).map(|i| format!("key{i}")).collect();
        Load { clients, keys, rotate: true, only_increments: false }
    }

    /// Runs the load while `nemesis` injects faults, and then until the history is long enough: a
    /// disk stall may have blocked all clients.
    pub fn run(&self, nemesis: impl FnOnce()) -> Observed {
        let stop = AtomicBool::new(false);
        let start = Instant::now();
        let observed = Mutex::new(Observed::default());
        let sequence = AtomicU64::new(0);
        let recorded = AtomicUsize::new(0);
        std::thread::scope(|scope| {
            for (number, addresses) in self.clients.iter().enumerate() {
                let stop = &stop;
                let observed = &observed;
                let sequence = &sequence;
                let recorded = &recorded;
                scope.spawn(move || {
                    let mine = self.run_client(
                        number as u64,
                        addresses,
                        start,
                        stop,
                        (sequence, recorded),
                    );
                    let mut all = observed.lock().expect("an unpoisoned lock");
                    all.history.extend(mine.history);
                    all.failures.extend(mine.failures);
                    all.slowest = all.slowest.max(mine.slowest);
                });
            }
            // Stop the clients even if the nemesis panics, or the scope would never end.
            let stopper = StopOnDrop(&stop);
            nemesis();
            wait_for("enough operations", LEADER_TIMEOUT, || {
                (recorded.load(Ordering::Relaxed) > OPERATIONS_MIN).then_some(())
            });
            drop(stopper);
        });
        observed.into_inner().expect("an unpoisoned lock")
    }

    fn run_client(
        &self,
        number: u64,
        addresses: &[String],
        start: Instant,
        stop: &AtomicBool,
        (sequence, recorded): (&AtomicU64, &AtomicUsize),
    ) -> Observed {
        let protocol = if number.is_multiple_of(2) { Protocol::Line } else { Protocol::Resp };
        let mut client = Client::with_protocol(protocol, addresses.to_vec());
        let mut observed = Observed::default();
        let mut rng = fastrand::Rng::with_seed(number);
        let mut client_id = number;
        while !stop.load(Ordering::Relaxed) {
            let unique = sequence.fetch_add(1, Ordering::Relaxed);
            let request = if self.only_increments {
                Request::one(&self.keys[0], Action::Increment { delta: 1 })
            } else {
                Request::random(&mut rng, &self.keys, unique)
            };
            let micros = || start.elapsed().as_micros() as u64;
            let prepared = request.prepare(&mut client);
            let call = micros();
            let (request, answer) = match prepared {
                Ok(request) => {
                    let answer = client.pipeline(&request.lines());
                    (request, answer)
                }
                Err(failed) => failed,
            };
            let ret = micros();
            let (ret, outcomes) = match answer {
                Answer::Done(reply) => {
                    observed.slowest = observed.slowest.max(Duration::from_micros(ret - call));
                    let Some(outcomes) = request.outcomes(&reply) else { continue };
                    (Some(ret), outcomes)
                }
                Answer::Refused(why) => {
                    observed.failures.push(why);
                    client.next_server();
                    std::thread::sleep(Duration::from_millis(5)); // a dead server refuses at once
                    continue;
                }
                Answer::Unknown(why) => {
                    observed.failures.push(why);
                    client.next_server();
                    (None, Vec::new())
                }
            };
            let before = observed.history.len();
            observed.history.extend(request.operations(client_id, (call, ret), outcomes));
            recorded.fetch_add(observed.history.len() - before, Ordering::Relaxed);
            if ret.is_none() {
                // The operation may still take effect, so later ones belong to a new client.
                client_id += 1000;
            }
            if self.rotate && number < self.clients.len() as u64 / 2 {
                client.next_server();
            }
        }
        observed
    }
}

/// Sets a stop flag when dropped, even during a panic.
pub struct StopOnDrop<'a>(pub &'a AtomicBool);

impl Drop for StopOnDrop<'_> {
    fn drop(&mut self) {
        self.0.store(true, Ordering::Relaxed);
    }
}
