//! Recordings of simulated runs.

use std::assert_matches;

use raft_server::internals::sim::plan::bootstrap_seed;
use raft_server::internals::sim::run::{record, record_minimized, run_seed};
use raft_server::sim::{Options, run};
use serde_json::{Value, json};

fn events(recording: &Value) -> impl Iterator<Item = &Value> {
    let steps = recording["steps"].as_array().expect("steps").iter();
    steps.filter_map(|step| step["events"].as_array()).flatten()
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn recording_does_not_change_a_run() {
    let options = Options { steps: 500, servers: Some(3), ..Options::default() };
    for seed in [7, bootstrap_seed(8)] {
        let replay = record(&options, seed, None);
        let (stats, result) = run_seed(&options, seed);
        assert_eq!((replay.stats, replay.result), (stats, result), "seed {seed}");
        assert_eq!((&replay.recording.violation, &replay.recording.omitted), (&None, &None));
        let recording = json!(replay.recording);
        let leaders = events(&recording).filter(|event| event["tag"] == "C2");
        assert_eq!(leaders.count() as u64, stats.leaders, "seed {seed}");
    }
}

#[test]
fn a_recording_shows_calls_and_their_replies() {
    let options = Options { steps: 1_500, servers: Some(3), ..Options::default() };
    let recording = json!(record(&options, 14, None).recording);
    let lines: Vec<String> = events(&recording).map(Value::to_string).collect();
    for words in [["sends", " t:"], ["answers", " t:"], ["answers", "[9] "]] {
        let has_all = |line: &String| words.iter().all(|word| line.contains(word));
        assert!(lines.iter().any(has_all), "no line has {words:?}");
    }
}

#[test]
fn a_failing_run_ends_with_its_violation_and_has_the_faults_of_the_report() {
    let options = Options { first_seed: 7, break_at: Some(900), ..Options::default() };
    let failure = run(&options).failure.expect("a failure");
    let recording = record_minimized(&options, 7, None).recording;
    assert_eq!(recording.faults.len(), failure.faults.len());
    assert!(record(&options, 7, None).recording.faults.len() > failure.faults.len());

    let violation = recording.violation.clone().expect("one");
    let recording = json!(recording);
    assert_eq!(violation.detail, failure.violation.detail);
    assert!(violation.source.is_some_and(|it| it.starts_with("src/sim/run/mod.rs:")));
    assert_eq!(Some(violation.step + 1), recording["steps"].as_array().map(Vec::len));
    assert_eq!(events(&recording).last().expect("an event")["topic"], "violation");
}

#[test]
fn a_recording_that_starts_late_says_what_is_missing() {
    let options = Options { break_at: Some(900), ..Options::default() };
    // The assertion fails between events, and an event such as a connection takes two steps.
    let last = run_seed(&options, 7).0.steps;
    assert_matches!(last, 900 | 901, "{last}");
    for (from_step, first) in [(800, 800), (u64::MAX, last - 50)] {
        let shown = format!("steps {first} to {last} of {last}");
        let recording = record(&options, 7, Some(from_step)).recording;
        assert!(recording.violation.is_some());
        assert!(json!(recording)["steps"][0]["time_us"].as_u64() > Some(0));
        let number = json!(recording)["steps"][0]["run_step"].as_u64().expect("a number");
        assert!((first..=last).contains(&number), "the first step has the number {number}");
        let omitted = recording.omitted.unwrap_or_default();
        assert!(omitted.contains(&shown), "{omitted}");
    }
}
