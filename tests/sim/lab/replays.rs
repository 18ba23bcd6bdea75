//! The replay of a mutant.

use std::process::Command;

use raft_server::internals::lab::Rule;
use serde_json::Value;

/// This mutant is caught within a few hundred steps, so minimizing its faults takes no time.
#[test]
fn the_page_of_a_mutant_has_its_rule_and_the_violation_of_the_report() {
    let name = "read-overtakes-write";
    let directory = tempfile::tempdir().expect("a directory");
    let rule = Rule::named(name).expect("a mutant");
    let page = directory.path().join("page.html");
    let mut command = Command::new(env!("CARGO_BIN_EXE_raft-server"));
    command.args(["lab", "run", name, "--steps", "200", "--html"]).arg(&page);
    let output = command.output().expect("start the program");
    assert!(output.status.success(), "{output:?}");

    let page = std::fs::read_to_string(page).expect("a page");
    let (_, rest) = page.split_once(r#"id="recording">"#).expect("a recording");
    let (json, _) = rest.split_once("</script>").expect("its end");
    let recording: Value = serde_json::from_str(json).expect("JSON");
    let violation = &recording["violation"];
    assert_eq!(violation["rule"], rule.lesson().rule);
    assert_eq!(violation["source"], rule.lesson().source);
    assert_eq!(violation["diff"], rule.diff());
    assert_eq!(violation["step"], recording["steps"].as_array().expect("steps").len() - 1);

    let report = String::from_utf8_lossy(&output.stdout);
    for text in [&violation["property"], &violation["detail"], &recording["command"]] {
        assert!(report.contains(text.as_str().expect("a text")), "{text} is not in:\n{report}");
    }
}
