//! The job is the command and all its descendants.

use super::*;

fn run(cluster: &Cluster, options: &str, script: &str) -> (Option<i32>, String) {
    let mut command = lock(cluster, options);
    command.args(["--", "sh", "-c", script]);
    let output = output_within(command, TIMEOUT);
    (output.status.code(), text(&output))
}

#[test]
fn the_lock_is_held_until_a_process_that_outlasts_the_command_has_finished() {
    let cluster = &Cluster::start(1);
    let script = "exec 3<&0; (echo started; read line <&3; echo finished) &";
    let mut wrapper = Wrapper::start(cluster, "--linger 1h", script);
    assert_eq!(wrapper.line(), "started");
    assert_eq!(run(cluster, "--wait 1", "true").0, Some(12));
    drop(wrapper.child.stdin.take());
    assert_eq!(wrapper.line(), "finished");
    assert_eq!(wrapper.exit_code(), Some(0));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_job_whose_last_process_must_be_stopped_is_no_success() {
    let (code, text) = run(&Cluster::start(1), "--linger 5", "sleep 60 &");
    assert!(code == Some(13) && text.contains("waiting up to 5s"), "{text}");
    assert!(text.contains("stopped the process groups"), "{text}");
}

#[test]
fn a_process_that_cleans_up_after_a_signal_gets_no_second_one() {
    let cluster = &Cluster::start(1);
    let child = "trap 'echo term' TERM; echo started; until read line <&3; do :; done; echo clean";
    let mut wrapper =
        Wrapper::start(cluster, "--linger 1h", &format!("exec 3<&0; ({child}) & wait"));
    assert_eq!(wrapper.line(), "started");
    wrapper.signal(Signal::TERM);
    assert_eq!(run(cluster, "--wait 1", "true").0, Some(12));
    writeln!(wrapper.child.stdin.as_mut().expect("a pipe")).expect("write to the command");
    assert_eq!([wrapper.line(), wrapper.line()], ["term", "clean"]);
    assert_eq!(wrapper.exit_code(), Some(143));
}

#[test]
fn a_job_whose_last_process_is_interrupted_is_no_success() {
    let cluster = &Cluster::start(1);
    let script = "(while kill -0 $$ 2>&-; do sleep 0.1; done; echo alone; exec sleep 600) &";
    let wrapper = Wrapper::start(cluster, "--linger 1h", script);
    assert_eq!(wrapper.line(), "alone");
    wrapper.signal(Signal::TERM);
    assert_eq!(wrapper.exit_code(), Some(143));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_job_under_two_locks_gets_a_signal_once() {
    let cluster = &Cluster::start(1);
    let job = "trap 'echo term' TERM; echo started; until read line; do :; done";
    let script = format!("exec '{BINARY}' lock inner -- sh -c \"{job}\"");
    let mut wrapper = Wrapper::start(cluster, "", &script);
    assert_eq!(wrapper.line(), "started");
    wrapper.signal(Signal::TERM);
    assert_eq!(run(cluster, "--wait 1", "true").0, Some(12));
    writeln!(wrapper.child.stdin.as_mut().expect("a pipe")).expect("write to the command");
    assert_eq!(wrapper.line(), "term");
    assert_eq!(wrapper.exit_code(), Some(0));
}

#[test]
fn a_child_from_before_the_command_is_no_part_of_the_job() {
    let cluster = &Cluster::start(1);
    let mut shell = Command::new("bash");
    let script = "exec > >(cat; echo closed); exec \"$0\" lock job --linger 1 -- true";
    shell.args(["-c", script, BINARY]).current_dir(cluster.path());
    let output = output_within(shell, TIMEOUT);
    assert!(output.status.success() && output.stdout == b"closed\n", "{}", text(&output));
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "finding other groups needs /proc")]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_process_in_another_group_or_session_does_not_outlive_the_lock() {
    let cluster = &Cluster::start(1);
    let step = "sh -c 'echo started; exec sleep 600'";
    for (script, signal, code) in [
        (format!("timeout 600 {step}; true"), Some(Signal::TERM), Some(143)),
        (format!("(setsid {step} &); cat"), Some(Signal::TERM), Some(143)),
        (format!("(setsid {step} &); cat"), None, Some(13)),
        (format!("timeout 600 {step}; true"), Some(Signal::KILL), None),
    ] {
        let wrapper = Wrapper::start(cluster, "--linger 1h", &script);
        assert_eq!(wrapper.line(), "started");
        assert_eq!(run(cluster, "--no-wait", "true").0, Some(12));
        match signal {
            Some(signal) => wrapper.signal(signal),
            None => assert_eq!(cluster.client(1).retry("DEL job"), ":1"),
        }
        assert_eq!(wrapper.exit_code(), code, "{script}");
    }
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "finding other groups needs /proc")]
fn a_daemon_is_named_and_left_running() {
    let cluster = &Cluster::start(1);
    let script = "echo $(setsid -f sh -c 'echo $$; exec sleep 60 >&- 2>&-')";
    let (code, text) = run(cluster, "--linger 1h", script);
    let id = text.lines().find_map(|line| line.parse().ok()).expect("the daemon's id");
    let state = std::fs::read_to_string(format!("/proc/{id}/stat")).expect("it exists");
    kill_process(Pid::from_raw(id).expect("a process id"), Signal::KILL).expect("it exists");
    assert!(!state.contains(") Z "), "{state}");
    assert!(code == Some(0) && text.contains(&format!("(process {id})")), "{text}");
    assert_eq!(cluster.client(1).retry("GET job"), "_");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "finding other groups needs /proc")]
fn a_command_under_setsid_is_named_unless_setsid_waits_for_it() {
    let cluster = &Cluster::start(1);
    let (code, text) = run(cluster, "", "exec setsid sleep 20 >&- 2>&-");
    let id = text.split_once("without the lock: \"sleep\" (process ").expect(&text).1;
    let id = id.split(')').next().and_then(|it| Pid::from_raw(it.parse().ok()?));
    kill_process(id.expect("a process id"), Signal::KILL).expect("it exists");
    assert!(
        code == Some(0) && text.matches("warning").count() == 1 && text.contains("setsid --wait"),
        "{text}"
    );
    let (code, text) = run(cluster, "", "exec setsid --wait sh -c 'exit 7'");
    assert!(code == Some(7) && !text.contains("warning"), "{text}");
}

#[test]
#[cfg_attr(not(target_os = "linux"), ignore = "finding other groups needs /proc")]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_daemon_survives_whatever_ends_the_rest_of_the_job() {
    let cluster = &Cluster::start(1);
    let script = "echo $(setsid -f sh -c 'echo $$; exec sleep 60 >&- 2>&-'); \
                  (while kill -0 $$ 2>&-; do sleep 0.1; done; echo alone; exec sleep 600) &";
    for signal in [Some(Signal::TERM), None, Some(Signal::KILL)] {
        let wrapper = Wrapper::start(cluster, "--linger 1h", script);
        let id = wrapper.line().parse().expect("the daemon's id");
        assert_eq!(wrapper.line(), "alone");
        assert_eq!(run(cluster, "--wait 1", "true").0, Some(12));
        match signal {
            Some(signal) => wrapper.signal(signal),
            None => assert_eq!(cluster.client(1).retry("DEL job"), ":1"),
        }
        assert_ne!(wrapper.exit_code(), Some(0));
        let state = std::fs::read_to_string(format!("/proc/{id}/stat")).expect("it exists");
        kill_process(Pid::from_raw(id).expect("a process id"), Signal::KILL).expect("it exists");
        assert!(state.contains(") S "), "after {signal:?}: {state}");
    }
}

#[test]
fn without_lingering_the_rest_is_stopped_and_the_exit_code_is_the_commands() {
    let cluster = &Cluster::start(1);
    for code in [0, 7] {
        let wrapper = Wrapper::start(cluster, "--linger 0", &format!("sleep 600 & exit {code}"));
        assert_eq!(wrapper.exit_code(), Some(code));
    }
}
