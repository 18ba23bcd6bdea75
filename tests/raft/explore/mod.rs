//! Bounded exhaustive search: everything that can happen to a tiny cluster, up to a bound.
//!
//! A random test samples executions. This model checker visits all of them, within bounds. The core
//! is a plain value, so the real code is checked rather than a model of it. The `Raft`s, their
//! disks and the messages in flight form a `World`. Each delivery, completed write, crash, timeout
//! or proposal leads to another world. The search is breadth-first and visits each state once.
//!
//! | file | subject |
//! |---|---|
//! | `explore/world.rs` | what a state is, what may happen in it, when two states are the same |
//! | `explore/checks.rs` | what must be true in all of them (Figure 3) |
//! | `explore/search.rs` | the search itself, and how it reports a violation |
//! | `explore/scenarios.rs` | the states in which it starts, close to the dangerous ones |
//!
//! What keeps the space small, though nothing is missed:
//! - *No clock.* A server times out when the search says so, so clocks and random numbers decide
//!   nothing and are not part of a state.
//! - *No loss.* A message that is never delivered is as good as lost. Any may overtake any other.
//! - *A crash includes the restart.* A server that is down for long is one to which nothing happens
//!   for long.
//!
//! The bounds are each scenario's `Budget` and the number of states. Left to the simulator are
//! windows and byte bounds, `link_renewed`, and more than a few terms.
//!
//! `RAFT_TEST_WIDE=1 cargo test --release --test raft explore` searches further. A violation is
//! printed with a shortest trace.

mod checks;
mod scenarios;
mod search;
mod world;

use std::env;
use std::io::{self, Write};

use self::scenarios::PROMPT;
use self::search::{Report, search};
use self::world::{Budget, Rules};

/// The most distinct states per scenario.
const STATES_MAX: usize = 15_000;
const STATES_MAX_WIDE: usize = 200_000;

/// §5.4.3: no order of deliveries, syncs, crashes and elections within the bounds breaks anything.
#[test]
fn nothing_breaks_in_any_order_of_events() {
    let wide = env::var_os("RAFT_TEST_WIDE").is_some();
    let states_max = if cfg!(full_tests) { STATES_MAX } else { STATES_MAX / 30 };
    let states_max = if wide { STATES_MAX_WIDE } else { states_max };
    let mut states = 0;
    let mut broken = 0;
    for scenario in scenarios::all() {
        let report = search(&scenario.start, &scenario.rules, states_max);
        describe(scenario.name, &report);
        states += report.states;
        broken += usize::from(report.violation.is_some());
    }
    print_uncaptured(&format!("explore: {states} distinct states in all"));
    assert_eq!(broken, 0, "scenarios failed; their traces are above");
}

/// A search that finds nothing is only convincing if it can find a known bug. Raft needs disks that
/// keep what they have synced (§5.1). One that loses it lets its server vote for two leaders.
#[test]
fn a_disk_that_forgets_is_found() {
    let mut start = scenarios::two_candidates();
    start.budget = Budget { crashes: [0, 0, 1, 0], ..Budget::default() };
    let rules = Rules { disks_forget: true, ..PROMPT };
    let violation = search(&start, &rules, STATES_MAX).violation.expect("two leaders are found");
    assert!(violation.what.starts_with("Election Safety"), "{}", violation.what);
    assert!(violation.trace.contains("n3 votes for=n1"), "{}", violation.trace);
    assert!(violation.trace.contains("n3 votes for=n2"), "{}", violation.trace);
}

/// If a disk reports a sync before it has happened, entries commit that too few disks hold.
#[test]
fn a_disk_that_lies_is_found() {
    let mut start = scenarios::empty_logs();
    start.budget = Budget { timeouts: [1, 0, 0, 0], ..Budget::default() };
    let rules = Rules { disks_lie: true, ..PROMPT };
    let violation = search(&start, &rules, STATES_MAX).violation.expect("the lost write is found");
    assert!(violation.what.starts_with("Durability"), "{}", violation.what);
}

/// A follower's ReadIndex request counts as a heartbeat ack only at the leader of its own term.
#[test]
fn a_read_request_to_a_deposed_leader_is_found() {
    let mut start = scenarios::two_leaders();
    start.budget = Budget { reads: 1, ..Budget::default() };
    let rules = Rules { reads_go_to_any_leader: true, ..PROMPT };
    let violation = search(&start, &rules, STATES_MAX).violation.expect("a stale read is found");
    assert!(violation.what.starts_with("Linearizability"), "{}", violation.what);
    assert!(violation.trace.contains("which queries n1"), "{}", violation.trace);
}

fn describe(name: &str, report: &Report) {
    let per_second = report.states as f64 / report.elapsed.as_secs_f64();
    let end = if report.exhausted { "exhaustive" } else { "bounded" };
    print_uncaptured(&format!(
        "explore: {name}: {} distinct states ({end}), {} transitions, depth {}, {per_second:.0} \
         states/s",
        report.states, report.transitions, report.depth
    ));
    if let Some(violation) = &report.violation {
        let what = &violation.what;
        let depth = violation.depth;
        print_uncaptured(&format!(
            "\n{what}\nafter {depth} steps of \"{name}\":\n{}",
            violation.trace
        ));
    }
}

/// Bypasses the output capture of passing tests, so that CI logs show the figures.
fn print_uncaptured(line: &str) {
    let _ = writeln!(io::stderr(), "{line}");
}
