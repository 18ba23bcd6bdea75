//! Three servers that lose one frame on an open connection.

use std::assert_matches;
use std::collections::{BTreeMap, btree_map};

use super::cluster::{Cluster, Setup};
use super::support::*;
use crate::server::gateway::{Answer, Answered, ClientId, Request, Slot};

/// Each server has one client that only writes and one that only reads, each with one request at a
/// time, so that progress of one cannot hide that the other is waiting.
struct Load {
    cluster: Cluster,
    ticks: u64,
    /// The number of frames sent, and the number of the frame to drop.
    sent: usize,
    lost: usize,
    /// The tick at which each waiting client submitted its request.
    submitted: BTreeMap<(u32, ClientId), u64>,
    /// The longest that a client has waited, in ticks.
    longest: u64,
}

impl Load {
    fn losing(lost: usize) -> Load {
        let cluster = Cluster::new(Setup::default());
        let submitted = BTreeMap::new();
        Load { cluster, ticks: 0, sent: 0, lost, submitted, longest: 0 }
    }

    /// Lets `ticks` pass, which may be none, and takes the answers.
    fn run(&mut self, ticks: usize) {
        let mut is_lost = |_, _| {
            self.sent += 1;
            self.sent == self.lost
        };
        self.cluster.run_losing(ticks, &mut is_lost);
        self.cluster.settle_losing(is_lost);
        self.ticks += ticks as u64;
        for id in 1..=3 {
            for Answered { client, answer, .. } in self.cluster.server(id).drain_answers() {
                assert_matches!(answer, Answer::Done(_));
                let submitted = self.submitted.remove(&(id, client)).expect("it has a request");
                self.longest = self.longest.max(self.ticks - submitted);
            }
        }
    }

    /// Idle clients submit a request: first the writers, then in separate frames the readers.
    fn submit(&mut self) {
        for (client, request) in [(ALICE, increment as fn() -> Request), (BOB, count)] {
            for id in 1..=3 {
                if let btree_map::Entry::Vacant(free) = self.submitted.entry((id, client)) {
                    free.insert(self.ticks);
                    self.cluster.server(id).submit_requests([(
                        client,
                        Slot(self.ticks),
                        request(),
                    )]);
                }
            }
            self.run(0);
        }
    }
}

/// Whichever frame is lost, clients wait only until it is resent, not until their deadline.
#[test]
fn one_lost_message_costs_a_short_pause() {
    let serve = |lost| {
        let mut load = Load::losing(lost);
        for tick in 0..12 + 3 * options().resend_ticks {
            if tick < 12 + 2 * options().resend_ticks {
                load.submit();
            }
            load.run(1);
        }
        assert!(load.submitted.is_empty(), "frame {lost}: {:?} wait", load.submitted);
        (load.longest, load.sent)
    };
    let (longest, _) = serve(usize::MAX);
    assert!(longest <= 1, "without loss, a client waits for {longest} ticks");
    let mut longest = BTreeMap::new();
    for lost in (1..=200).step_by(if cfg!(full_tests) { 1 } else { 23 }) {
        let (ticks, sent) = serve(lost);
        assert!(sent > lost, "it was lost");
        assert!(ticks <= options().resend_ticks + 1, "frame {lost}: a client waits {ticks} ticks");
        *longest.entry(ticks).or_insert(0) += 1;
    }
    println!("histogram of the longest wait in ticks: {longest:?}");
}
