//! Runs whole clusters in the simulator (`raft_server::sim`).
//!
//! `SIM_SEEDS` sets the number of seeds and `SIM_FIRST` the first one. `RAFT_TEST_WIDE=1` runs
//! thousands.

use raft_server::internals::sim::base::Stats;
use raft_server::internals::sim::nemesis::Kinds;
use raft_server::internals::sim::plan::{bootstrap_seed, lease_seed};
use raft_server::internals::sim::run::run_seed;
use raft_server::sim::{Options, run};

fn env_number(name: &str, default: u64) -> u64 {
    std::env::var(name).ok().and_then(|value| value.parse().ok()).unwrap_or(default)
}

fn wide() -> bool {
    std::env::var_os("RAFT_TEST_WIDE").is_some_and(|value| value == "1")
}

/// A twentieth of the seeds, unless `RAFT_TEST_FULL=1`.
fn share_of(seeds: u64) -> u64 {
    if cfg!(full_tests) { seeds } else { seeds.div_ceil(20) }
}

fn expect_no_failure(options: &Options) {
    let report = run(options);
    assert!(report.failure.is_none() && report.is_conclusive(), "\n{report}");
    println!("{report}");
}

/// With `RAFT_TEST_FULL=1`, `most_requests_complete_despite_the_faults` runs more of these seeds.
#[test]
fn nothing_breaks_under_all_faults() {
    let (seeds, steps) = if wide() { (3_000, 10_000) } else { (5, 6_000) };
    let seeds = env_number("SIM_SEEDS", seeds);
    let first_seed = env_number("SIM_FIRST", 0);
    expect_no_failure(&Options { seeds, first_seed, steps, threads: 2, ..Options::default() });
}

/// The servers found the cluster themselves, lose their disks, and replace their former selves.
#[test]
fn nothing_breaks_when_servers_bootstrap_and_lose_disks() {
    let (seeds, steps) = if wide() { (2_000, 10_000) } else { (share_of(20), 6_000) };
    let seeds = env_number("SIM_SEEDS", seeds);
    let first_seed = bootstrap_seed(env_number("SIM_FIRST", 0));
    expect_no_failure(&Options { seeds, first_seed, steps, threads: 2, ..Options::default() });
}

/// The clocks drift as far as leases allow.
#[test]
fn nothing_breaks_with_lease_reads() {
    let (seeds, steps) = if wide() { (1_000, 10_000) } else { (share_of(15), 6_000) };
    let seeds = env_number("SIM_SEEDS", seeds);
    let first_seed = lease_seed(env_number("SIM_FIRST", 0));
    expect_no_failure(&Options { seeds, first_seed, steps, threads: 2, ..Options::default() });
}

/// A request whose outcome is unknown fits almost any history, so it tests little.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn most_requests_complete_despite_the_faults() {
    // A few busy runs have most of the requests, so a small sample says little.
    let report = run(&Options { seeds: 240, steps: 6_000, threads: 2, ..Options::default() });
    let Stats { operations, done, refused, faults, crashes, .. } = report.stats;
    assert!(report.failure.is_none() && report.is_conclusive(), "\n{report}");
    assert!(faults > 2400 && crashes > 400, "too few faults are injected:\n{report}");
    assert!(done * 100 > operations * 70, "too few requests are executed:\n{report}");
    let unknown = operations - done - refused;
    assert!(unknown * 100 < operations * 20, "too many outcomes are unknown:\n{report}");
}

/// `.ci/soak` runs enough seeds to reach every branch.
#[test]
fn a_branch_that_is_never_reached_fails_the_coverage_check() {
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_raft-server"))
        .args(["sim", "--coverage", "--seeds=2", "--steps=1000", "--servers=3", "--faults=none"])
        .output()
        .expect("the binary starts");
    let printed = String::from_utf8_lossy(&output.stdout);
    assert_eq!(output.status.code(), Some(1), "{printed}");
    let line = |text| printed.lines().find(|line| line.contains(text)).expect(text);
    assert!(line("a log is truncated").contains("NEVER REACHED"), "{printed}");
    assert!(!line("committed a write").contains("NEVER REACHED"), "{printed}");
    assert!(printed.contains("no property was broken"), "{printed}");
}

/// Without faults, leaders rarely change and no log is truncated. Instability that the code causes
/// by itself would otherwise be blamed on the faults.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn without_faults_one_election_is_enough() {
    let faults = Kinds::NONE;
    let options =
        Options { servers: Some(3), seeds: 20, steps: 6_000, faults, ..Options::default() };
    let report = run(&options);
    assert!(report.failure.is_none(), "\n{report}");
    assert!(report.stats.leaders <= 25, "leaders change without a reason:\n{report}");
    assert!(report.stats.truncations == 0, "logs are truncated without a reason:\n{report}");
}

/// Raft promises availability whenever a majority can communicate, not only once all servers are
/// back (S12, S13, S14, S18). The runs are short, so that many of them reach recovery.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_majority_serves_while_a_minority_stays_out() {
    let (seeds, outages_min) = if wide() { (200, 30) } else { (60, 9) };
    for servers in [3, 5] {
        let options = Options { servers: Some(servers), seeds, steps: 1_500, ..Options::default() };
        let report = run(&options);
        assert!(report.failure.is_none(), "\n{report}");
        assert!(report.stats.absences >= outages_min, "too few seeds had an outage:\n{report}");
    }
}

/// Includes a single server and even sizes.
#[test]
fn every_cluster_size_works() {
    let seeds = if wide() { 15 } else { share_of(5) };
    let steps = if cfg!(full_tests) { 4_000 } else { 1_000 };
    for servers in 1..=7 {
        let options = Options { servers: Some(servers), seeds, steps, ..Options::default() };
        expect_no_failure(&options);
    }
}

/// Replaying and minimizing a failure depend on this.
#[test]
fn a_seed_determines_the_run() {
    let options = Options { steps: 4_000, ..Options::default() };
    let mut fingerprints = Vec::new();
    let seeds = if wide() { 20 } else { share_of(8).max(2) };
    for seed in 0..seeds {
        let (first, result) = run_seed(&options, seed);
        assert_eq!(result, Ok(()));
        let (second, _) = run_seed(&options, seed);
        assert_eq!(first, second, "two runs of seed {seed} differ");
        fingerprints.push(first.fingerprint);
    }
    fingerprints.sort_unstable();
    fingerprints.dedup();
    assert_eq!(fingerprints.len() as u64, seeds, "different seeds are different runs");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_report_is_independent_of_the_thread_count() {
    let options = Options { seeds: 12, steps: 2_000, ..Options::default() };
    let one = run(&options);
    let three = run(&Options { threads: 3, ..options });
    assert_eq!((one.seeds, one.stats), (three.seeds, three.stats));
}

/// `.ci/soak abort` checks the same for a build in which panics abort.
#[test]
fn a_failed_assertion_is_reported_with_its_seed() {
    let arguments = ["sim", "--seed", "7", "--seeds", "3", "--break-at", "900"];
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_raft-server"))
        .args(arguments)
        .output()
        .expect("the binary starts");
    assert_eq!(output.status.code(), Some(1), "a violation must fail the command");
    let printed = [output.stdout, output.stderr].concat();
    let printed = String::from_utf8_lossy(&printed);
    for expected in ["--seed 7 ", "replay: raft-server sim", "on purpose", " → n"] {
        assert!(printed.contains(expected), "{expected:?} is missing from\n{printed}");
    }
}

#[test]
fn a_closed_pipe_does_not_change_the_exit_code() {
    for (extra, code) in [("--break-at=50", 1), ("--trace", 0)] {
        let (reader, writer) = std::io::pipe().expect("a pipe");
        drop(reader);
        let status = std::process::Command::new(env!("CARGO_BIN_EXE_raft-server"))
            .args(["sim", "--seed=7", "--steps=100", "--faults=none", extra])
            .stdout(writer)
            .status()
            .expect("the binary starts");
        assert_eq!(status.code(), Some(code), "{extra}");
    }
}

#[test]
fn a_range_of_seeds_that_overflows_is_a_usage_error() {
    let output = std::process::Command::new(env!("CARGO_BIN_EXE_raft-server"))
        .args(["sim", "--seed", &u64::MAX.to_string()])
        .output()
        .expect("the binary starts");
    assert_eq!(output.status.code(), Some(2), "{output:?}");
}
