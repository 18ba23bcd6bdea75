//! Takes the commands out of messages about members, and runs them as they are printed.

use std::fs;
use std::process::Command;

use super::member::{addresses, members, serve_with, start};
use crate::support::{BINARY, Cluster, LEADER_TIMEOUT, run, says, wait_for};

/// The first command in backticks that contains `words`, without the program's name.
#[track_caller]
fn advice<'a>(message: &'a str, words: &str) -> &'a str {
    let command = message.split('`').skip(1).step_by(2).find(|it| it.contains(words));
    command
        .unwrap_or_else(|| panic!("no {words:?} in {message}"))
        .trim_start_matches("raft-server ")
}

fn start_command(cluster: &Cluster, add: &str) -> String {
    let output = run(cluster, &format!("member add {add} --no-wait"), 0);
    let command = output.lines().find_map(|line| line.strip_prefix("  raft-server "));
    command.unwrap_or_else(|| panic!("no command in {output}")).to_owned()
}

#[test]
fn a_server_without_a_block_is_started_in_the_style_of_the_others() {
    let cluster = &start(1, 1, 2);
    let file = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    let with = |name: &str, settings: &str| {
        let text = file.replace("\nid = 1\n", &format!("\nid = 1\n{settings}\n"));
        fs::write(cluster.path().join(name), text).expect("a writable directory");
        start_command(cluster, &format!("2 {} --config {name}", addresses(cluster, 2)))
    };
    let command = with("open.toml", "data = '/disk/raft'\npeer_listen = '[::]:7101'");
    let port = cluster.peer_address(2).replace("127.0.0.1:", "");
    let flags = format!("--config open.toml --data /disk/server-2 --peer-listen '[::]:{port}'");
    assert_eq!(command, format!("serve --join --id 2 {flags}"));

    let command = with("cluster.toml", "data = 'my volume/node1'");
    let mut shell = Command::new("sh");
    shell.args(["-c", &format!("exec \"$0\" {command}"), BINARY]).current_dir(cluster.path());
    cluster.spawn(2, shell);
    says(cluster, "member add 2 --wait", 0, "voter");
    assert!(cluster.path().join("my volume/node2/identity.json").exists());
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_commands_in_refusals_change_a_members_role_and_bring_it_back() {
    let cluster = &start(1, 2, 2);
    let follow = |line: &str, words: &str| run(cluster, advice(&run(cluster, line, 10), words), 0);
    serve_with(cluster, 2, "--join");
    run(cluster, "member add 2 --learner --wait", 0);
    follow("member add 2", "promote");
    assert_eq!(members(cluster), "1 voter, 2 voter");
    follow("member add 2 --learner", "remove");
    run(cluster, "member add 2 --learner --wait", 0);
    run(cluster, "member remove 2", 0);
    follow("member replace 2", "--learner");
    follow("member add 2", "promote");

    run(cluster, "member remove 2", 0);
    cluster.kill(2);
    fs::remove_dir_all(cluster.data(2)).expect("remove the directory");
    let logged = cluster.log_text(1).len();
    cluster.restart(1);
    let line = wait_for("the advice", LEADER_TIMEOUT, || {
        let log = cluster.log_text(1);
        log[logged..].lines().find(|it| it.contains("but no vote")).map(str::to_owned)
    });
    serve_with(cluster, 2, advice(&line, "serve --").trim_start_matches("serve "));
    says(cluster, &format!("{} --wait", advice(&line, "member add")), 0, "n1002 is a voter");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_leader_that_still_replays_its_log_gives_no_advice_about_a_removed_server() {
    let cluster = &start(1, 2, 2);
    run(cluster, "member add 2 --learner --no-wait", 0);
    let mut client = cluster.client(1);
    assert_eq!(client.retry("SAVE"), "+OK");
    for _ in 0..10 {
        let slow = "EVAL \"for i = 1, 1000 do redis.call('SET', 'k', i) end\" 0";
        assert_eq!(client.retry(slow), "_");
    }
    run(cluster, "member remove 2", 0);
    cluster.restart(1);
    cluster.leader();
    run(cluster, "member add 2 --no-wait", 0);
}
