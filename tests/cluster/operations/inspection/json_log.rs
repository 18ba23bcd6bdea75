//! With JSON logs, every line on a server's stderr is a JSON object.

use std::time::Duration;

use rustix::process::Signal;
use serde_json::Value;

use crate::support::{Cluster, REPLY_TIMEOUT, output_within, wait_for};

fn objects(text: &str) -> Vec<Value> {
    let parse = |line| serde_json::from_str(line).unwrap_or_else(|_| panic!("not JSON: {line}"));
    let objects: Vec<Value> = text.lines().map(parse).collect();
    for object in &objects {
        let fields = ["time", "level", "target", "message"];
        assert!(fields.iter().all(|field| object[field].is_string()), "{object}");
    }
    objects
}

#[test]
fn every_line_from_start_to_stop_is_json() {
    let cluster = Cluster::prepare(1);
    cluster.set("log", "format = \"json\"");
    let last_error = |text: &[u8]| {
        let last = objects(&String::from_utf8_lossy(text)).pop().expect("a line");
        assert_eq!(last["level"], "error", "{last}");
        last["message"].as_str().expect("a string").to_owned()
    };
    // The directory is missing, and its name tries to end the line. A log that is off must not hide
    // the reason.
    let missing = cluster.path().join("a\"\n{b");
    for filter in ["info", "off", "inof,raft=loud"] {
        let mut command = cluster.command("serve", 1, &missing);
        command.env("RUST_LOG", filter);
        let message = last_error(&output_within(command, REPLY_TIMEOUT).stderr);
        assert!(message.contains("{b"), "{message}");
    }

    cluster.start_all();
    let is_leading = |it: &Value| it["role"] == "leader" && it["server"] == 1 && it["term"] == 1;
    wait_for("the leader has logged", REPLY_TIMEOUT, || {
        cluster.log_text(1).contains("\"role\":\"leader\"").then_some(())
    });
    cluster.signal(1, Signal::TERM);
    assert!(cluster.wait_exit(1, Duration::from_secs(10)).success());
    let lines = objects(&cluster.log_text(1));
    assert!(lines.iter().any(is_leading), "{lines:?}");
    assert_eq!(lines.last().expect("a line")["message"], "stopped");

    // Before the file has been read, only the flag or the variable can ask for JSON.
    std::fs::write(cluster.config(), "[cluster\n").expect("a writable directory");
    for (arguments, variable, code) in [
        (&["--log-format", "json"][..], "text", 3),
        (&[], "json", 3),
        (&["--log-format=json", "--no-such-flag"], "text", 2),
    ] {
        let mut command = cluster.command("serve", 1, &missing);
        command.args(arguments).env("RAFT_SERVER_LOG_FORMAT", variable);
        let output = output_within(command, REPLY_TIMEOUT);
        let message = last_error(&output.stderr);
        assert_eq!(output.status.code(), Some(code), "{message}");
    }
}
