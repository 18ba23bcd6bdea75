//! The replay of a mutant.

use std::process::Command;

use raft_server::lab::Rule;
use serde_json::Value;

/// The recording in the page that `lab run` writes for a mutant's pinned seed.
fn recording_of(name: &str) -> Value {
    let directory = tempfile::tempdir().expect("a directory");
    let (page, seed) = (directory.path().join("page.html"), super::pinned()[name].to_string());
    let mut command = Command::new(env!("CARGO_BIN_EXE_raft-server"));
    command.args(["lab", "run", name, "--seed", &seed, "--html"]).arg(&page);
    let output = command.output().expect("start the program");
    assert!(output.status.success(), "{output:?}");
    let page = std::fs::read_to_string(page).expect("a page");
    let (_, rest) = page.split_once(r#"id="recording">"#).expect("a recording");
    serde_json::from_str(rest.split_once("</script>").expect("its end").0).expect("JSON")
}

/// This violation is found only after the run, in the clients' history.
#[test]
fn the_page_of_a_mutant_has_its_rule_and_ends_with_the_wrong_reply() {
    let (rule, recording) = (Rule::ReadWaitsForNoop, recording_of("read-before-noop"));
    let violation = &recording["violation"];
    assert_eq!(violation["property"], "Linearizability");
    assert_eq!(violation["rule"], rule.lesson().rule);
    assert_eq!(violation["source"], rule.lesson().source);
    assert_eq!(violation["diff"], rule.diff());

    let steps = recording["steps"].as_array().expect("steps");
    assert_eq!(violation["step"], steps.len() - 1);
    // The report ends with the operation that no order explains: `c2  [10, 15]  GET -> ...`.
    let detail = violation["detail"].as_str().expect("a detail");
    let client = detail.split_whitespace().rfind(|word| is_client(word)).expect("a client");
    let events = steps[steps.len() - 1]["events"].to_string();
    assert!(events.contains(&format!("answers client {}:", &client[1..])), "{detail}\n{events}");
}

fn is_client(word: &str) -> bool {
    word.strip_prefix('c').is_some_and(|number| number.parse::<u16>().is_ok())
}
