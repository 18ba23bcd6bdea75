//! `raft-server lock`.

mod descendants;
#[cfg(target_os = "linux")]
mod terminal;

use std::io::{self, BufRead, BufReader, Write};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::os::unix::process::CommandExt;
use std::process::{Child, Command, Stdio};
use std::sync::mpsc::{Receiver, RecvTimeoutError, Sender, channel};
use std::thread;

use rustix::process::{Pid, Signal, kill_process, test_kill_process};

use super::{TIMEOUT, blocked_clients, hold, number, wait_until};
use crate::operations::member;
use crate::support::{BINARY, Cluster, Connection, output_within, run, text, wait_for};

/// Only SIGKILL ends this shell and its child before a test times out.
const STUBBORN: &str = "trap '' TERM USR1; sleep 60 & trap 'echo term' TERM; \
    trap 'echo usr1' USR1; echo $RAFT_LOCK_LEASE; until wait; do :; done";

fn lock(cluster: &Cluster, options: &str) -> Command {
    let mut command = Command::new(BINARY);
    command.args(["lock", "job"]).args(options.split_whitespace()).current_dir(cluster.path());
    command
}

/// A process of `lock` that runs a shell script.
struct Wrapper {
    child: Child,
    lines: Receiver<String>,
}

impl Wrapper {
    fn start(cluster: &Cluster, options: &str, script: &str) -> Wrapper {
        let mut command = lock(cluster, options);
        // In the background, it cannot take the terminal on which the tests run.
        Wrapper::of(command.args(["--", "sh", "-c", script]).stdin(Stdio::piped()).process_group(0))
    }

    fn of(command: &mut Command) -> Wrapper {
        let mut child = command.stdout(Stdio::piped()).spawn().expect("start the program");
        let (sender, lines) = channel();
        let output = BufReader::new(child.stdout.take().expect("a pipe"));
        thread::spawn(move || {
            output.lines().map_while(Result::ok).try_for_each(|it| sender.send(it))
        });
        Wrapper { child, lines }
    }

    /// Returns, with the lease, once the wrapper supervises [`STUBBORN`].
    fn start_stubborn(cluster: &Cluster, options: &str) -> (Wrapper, String) {
        let wrapper = Wrapper::start(cluster, options, STUBBORN);
        let lease = wrapper.line();
        wrapper.signal(Signal::USR1);
        assert_eq!(wrapper.line(), "usr1");
        (wrapper, lease)
    }

    fn line(&self) -> String {
        self.lines.recv_timeout(TIMEOUT).expect("a line from the command")
    }

    fn signal(&self, signal: Signal) {
        kill_process(Pid::from_child(&self.child), signal).expect("signal the child");
    }

    /// The pipe closes only when every process of the command has ended.
    fn exit_code(mut self) -> Option<i32> {
        assert_eq!(self.lines.recv_timeout(TIMEOUT), Err(RecvTimeoutError::Disconnected));
        self.child.wait().expect("wait for the child").code()
    }
}

impl Drop for Wrapper {
    fn drop(&mut self) {
        drop(self.child.kill().and_then(|()| self.child.wait()));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_command_gets_the_token_and_leaves_neither_a_process_nor_a_lease() {
    let cluster = &Cluster::prepare(1);
    cluster.enable_tls("");
    cluster.enable_password("");
    cluster.start_all();
    let script = "trap '' TERM; sleep 60 & echo $RAFT_LOCK_NAME $RAFT_LOCK_TOKEN; read n; exit $n";
    let mut wrapper = Wrapper::start(cluster, "--value me --linger 1", script);
    let line = wrapper.line();
    let mut client = cluster.client(1);
    assert_eq!(client.retry("GETV job"), line.replace("job ", "*2\n+me\n:"));
    writeln!(wrapper.child.stdin.as_mut().expect("a pipe"), "42").expect("write to the command");
    assert_eq!(wrapper.exit_code(), Some(42));
    assert_eq!(client.retry("GET job"), "_");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn each_outcome_has_its_exit_code() {
    let cluster = &Cluster::start(1);
    let expect = |options: &str, code: i32| {
        let output = output_within(lock(cluster, options), TIMEOUT);
        assert_eq!(output.status.code(), Some(code), "{options}: {}", text(&output));
    };
    expect("--no-wait -- true -a —dash", 0);
    expect("--ttl 0 -- true", 2);
    expect("-- ./cluster.toml", 126);
    expect("-- ./missing", 127);
    assert_eq!(Wrapper::start(cluster, "", "kill -TTIN $$").exit_code(), Some(1));
    let running = Wrapper::start(cluster, "", "echo; exec sleep 60");
    running.line();
    let waiting = Wrapper::start(cluster, "", "echo started");
    wait_until("the second one waits", || blocked_clients(cluster, 1) == 1);
    expect("--no-wait -- true", 12);
    expect("--wait 1 -- true", 12);
    for wrapper in [waiting, running] {
        wrapper.signal(Signal::TERM);
        assert_eq!(wrapper.exit_code(), Some(143));
    }
    assert_eq!(cluster.client(1).retry("LEASE LIST"), "*0");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_short_job_keeps_its_lock_for_the_time_that_it_asks_for() {
    let cluster = &Cluster::start(1);
    let first = Wrapper::start(cluster, "--hold-at-least 1h", "echo $$; exit 7");
    let command = Pid::from_raw(first.line().parse().expect("a number")).expect("a process id");
    wait_until("the command has ended", || test_kill_process(command).is_err());
    assert_eq!(Wrapper::start(cluster, "--hold-at-least 1h", "echo twice").exit_code(), Some(12));
    assert_eq!(Wrapper::start(cluster, "--wait 1", "echo twice").exit_code(), Some(12));
    first.signal(Signal::TERM);
    assert_eq!(first.exit_code(), Some(7));
    assert_eq!(Wrapper::start(cluster, "--hold-at-least 1", "true").exit_code(), Some(0));
    assert_eq!(cluster.client(1).retry("GET job"), "_");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_command_is_stopped_when_its_lock_is_taken_away() {
    let cluster = &Cluster::start(1);
    for request in ["DEL job", "LEASE REVOKE id", "SET job other"] {
        let (wrapper, lease) = Wrapper::start_stubborn(cluster, "--ttl 4");
        cluster.client(1).retry(&request.replace("id", &lease));
        assert_eq!(wrapper.line(), "term");
        assert_eq!(wrapper.exit_code(), Some(13), "{request}");
    }
    assert_eq!(cluster.client(1).retry("GET job"), "+other");
}

/// Disturbs a wrapper that knows only one follower. Its command must be dead when the next holder
/// gets the lock. Returns the wrapper's exit code.
#[cfg(target_os = "linux")]
fn exit_code_after(disturb: impl FnOnce(&Cluster, usize, &Wrapper)) -> Option<i32> {
    let cluster = &Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let options = format!("--ttl 5 --config cluster.toml --server {}", cluster.address(follower));
    let script = "trap '' TERM USR1; sleep 60 & trap 'echo usr1' USR1; echo $!; wait; wait";
    let wrapper = Wrapper::start(cluster, &options, script);
    let stat = format!("/proc/{}/stat", wrapper.line());
    let is_alive = || std::fs::read_to_string(&stat).is_ok_and(|it| !it.contains(") Z "));
    wrapper.signal(Signal::USR1);
    assert!(wrapper.line() == "usr1" && is_alive());

    disturb(cluster, follower, &wrapper);
    let lease = super::grant(cluster, leader, super::HOUR_MS);
    number(&cluster.client(leader).retry(&format!("LOCK job next LEASE {lease} WAIT 0")));
    assert!(!is_alive(), "the command has outlived its lock");
    cluster.resume(follower);
    wrapper.signal(Signal::CONT);
    wrapper.exit_code()
}

#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_command_dies_before_its_lease_if_no_server_answers() {
    assert_eq!(exit_code_after(|cluster, server, _| cluster.pause(server)), Some(13));
}

#[cfg(target_os = "linux")]
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_command_dies_before_its_lease_if_the_wrapper_is_stopped() {
    assert_eq!(exit_code_after(|_, _, wrapper| wrapper.signal(Signal::STOP)), Some(13));
}

#[test]
fn the_command_dies_with_a_killed_wrapper() {
    let cluster = &Cluster::start(1);
    let (wrapper, _) = Wrapper::start_stubborn(cluster, "--ttl 1h");
    wrapper.signal(Signal::KILL);
    assert_eq!(wrapper.exit_code(), None);
}

#[test]
fn the_holder_and_the_waiter_outlast_a_frozen_and_a_killed_server() {
    let cluster = &Cluster::start(3);
    let mut holder = Wrapper::start(cluster, "--ttl 6", "echo $RAFT_LOCK_TOKEN; cat");
    let token = holder.line();
    let waiter = Wrapper::start(cluster, "--ttl 6", "echo $RAFT_LOCK_LEASE");
    let server_of_waiter = |except: usize| {
        wait_for("the waiter has asked", TIMEOUT, || {
            (1..=3).find(|id| *id != except && blocked_clients(cluster, *id) > 0)
        })
    };
    let frozen = server_of_waiter(0);
    let unrenewed = super::grant(cluster, frozen, 6000);
    cluster.pause(frozen);
    let killed = server_of_waiter(frozen);
    cluster.resume(frozen);
    cluster.wait_until_settled();
    cluster.kill(killed);

    let mut client = cluster.client(frozen);
    wait_until("a TTL has passed", || client.retry(&format!("LEASE TTL {unrenewed}")) == ":-2");
    assert_eq!(number(&client.retry("OBJECT VERSION job")).to_string(), token);
    drop(holder.child.stdin.take());
    assert_eq!(holder.exit_code(), Some(0));
    assert!(waiter.line().parse::<i64>().expect("a lease") < unrenewed, "it has a new lease");
    assert_eq!(waiter.exit_code(), Some(0));
}

/// Returns the proxy's address, and a channel that sends new connections to another server.
fn start_proxy(mut backend: String) -> (SocketAddr, Sender<String>) {
    let balancer = TcpListener::bind("127.0.0.1:0").expect("a port");
    let address = balancer.local_addr().expect("an address");
    let (reroute, routes) = channel();
    thread::spawn(move || {
        for near in balancer.incoming().flatten() {
            backend = routes.try_recv().unwrap_or(backend);
            let Ok(far) = TcpStream::connect(&backend) else { continue };
            for ends in [[&near, &far], [&far, &near]] {
                let [mut from, mut to] = ends.map(|it| it.try_clone().expect("a socket"));
                thread::spawn(move || io::copy(&mut from, &mut to));
            }
        }
    });
    (address, reroute)
}

/// Such a user learns the members from STATUS.
#[test]
fn a_user_who_is_no_administrator_tries_other_members_only_without_a_proxy() {
    let cluster = &Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let mut client = cluster.client(leader);
    assert_eq!(client.retry("ACL SETUSER cron on >pw +lease +lock +getv +status ~*"), "+OK");
    let proxy = start_proxy(cluster.address(follower)).0.to_string();
    let [proxied, mut direct] = [proxy, cluster.address(follower)].map(|address| {
        let mut command = Command::new(BINARY);
        command.args(["lock", &address, "--user", "cron", "--config", "cluster.toml"]);
        command.args(["--server", &address, "--", "sh", "-c", "echo; cat"]);
        command.env("RAFT_PASSWORD", "pw").current_dir(cluster.path());
        let holder = Wrapper::of(command.stdin(Stdio::piped()).process_group(0));
        holder.line();
        holder
    });
    wait_until("both have asked for the members", || {
        let list = Connection::open(&cluster.address(follower)).request("CLIENT LIST");
        list.iter().filter(|it| it.contains("cmd=status") && it.contains("user=cron")).count() == 2
    });
    cluster.kill(follower);
    let unrenewed = super::grant(cluster, leader, 10_000);
    assert_eq!(proxied.exit_code(), Some(13));
    wait_until("a TTL has passed", || client.retry(&format!("LEASE TTL {unrenewed}")) == ":-2");
    drop(direct.child.stdin.take());
    assert_eq!(direct.exit_code(), Some(0));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_holder_outlasts_a_frozen_server_behind_one_address() {
    let cluster = &Cluster::start_with_stable_leader(3);
    let leader = cluster.leader();
    let follower = cluster.follower();
    let (address, reroute) = start_proxy(cluster.address(follower));
    let options = format!("--ttl 6 --config cluster.toml --server {address}");
    let mut holder = Wrapper::start(cluster, &options, "echo; cat");
    holder.line();
    reroute.send(cluster.address(leader)).expect("the balancer runs");
    cluster.pause(follower);
    let unrenewed = super::grant(cluster, leader, 6000);
    let mut client = cluster.client(leader);
    wait_until("a TTL has passed", || client.retry(&format!("LEASE TTL {unrenewed}")) == ":-2");
    drop(holder.child.stdin.take());
    assert_eq!(holder.exit_code(), Some(0));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_waiter_whose_lock_has_passed_during_a_pause_waits_again() {
    let cluster = &Cluster::start(1);
    let mut client = cluster.client(1);
    hold(cluster, 1);
    let waiter = Wrapper::start(cluster, "--ttl 3", "echo $RAFT_LOCK_TOKEN");
    wait_until("it waits", || blocked_clients(cluster, 1) == 1);
    waiter.signal(Signal::STOP);
    client.retry("DEL job");
    wait_until("its lease has ended", || client.retry("GET job") == "_");
    let (_, token) = hold(cluster, 1);
    waiter.signal(Signal::CONT);
    wait_until("it waits again", || blocked_clients(cluster, 1) == 1);
    client.retry("DEL job");
    assert!(waiter.line().parse::<i64>().expect("a token") > token);
    assert_eq!(waiter.exit_code(), Some(0));
}

#[cfg(target_os = "linux")]
#[test]
fn a_signal_ends_a_command_that_is_stopped() {
    let cluster = &Cluster::start(1);
    let wrapper = Wrapper::start(cluster, "", "echo $$; kill -STOP $$; sleep 60");
    let stat = format!("/proc/{}/stat", wrapper.line());
    wait_until("it stops", || std::fs::read_to_string(&stat).is_ok_and(|it| it.contains(") T ")));
    wrapper.signal(Signal::TERM);
    assert_eq!(wrapper.exit_code(), Some(143));
}

#[cfg(target_os = "linux")]
#[test]
fn the_watchdog_outlasts_a_signal_for_all_processes_of_its_name() {
    let cluster = &Cluster::start(1);
    let (wrapper, _) = Wrapper::start_stubborn(cluster, "--ttl 1h");
    let parent = format!("PPid:\t{}\n", wrapper.child.id());
    // It is ready once it has started its second thread.
    let watchdog = wait_for("the watchdog runs", TIMEOUT, || {
        std::fs::read_dir("/proc").ok()?.flatten().find_map(|process| {
            let status = std::fs::read_to_string(process.path().join("status")).ok()?;
            let pid = Pid::from_raw(process.file_name().to_str()?.parse().ok()?);
            pid.filter(|_| status.contains(&parent) && status.contains("Threads:\t2\n"))
        })
    });
    kill_process(watchdog, Signal::TERM).expect("signal the watchdog");
    wrapper.signal(Signal::KILL);
    assert_eq!(wrapper.exit_code(), None);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_holder_and_a_waiter_follow_the_cluster_to_new_addresses() {
    let cluster = &member::start(1, 1, 2);
    let mut holder = Wrapper::start(cluster, "--ttl 60", "echo first; read line");
    assert_eq!(holder.line(), "first");
    let waiter = Wrapper::start(cluster, "--ttl 60", "echo second");
    wait_until("the waiter has a place", || blocked_clients(cluster, 1) == 1);
    member::serve_with(cluster, 2, "--join");
    run(cluster, &format!("member add 2 {} --wait", member::addresses(cluster, 2)), 0);
    cluster.client(1).retry("CONFIG RESETSTAT");
    wait_until("both have asked for the members twice", || {
        let info = cluster.client(1).retry("INFO commandstats");
        let calls = info.split_once("cmdstat_raft").and_then(|(_, it)| it.split(['=', ',']).nth(1));
        calls.and_then(|it| it.parse::<u32>().ok()) >= Some(4)
    });
    run(cluster, "member remove 1", 0);
    cluster.kill(1);

    writeln!(holder.child.stdin.as_mut().expect("a pipe")).expect("write to the command");
    assert_eq!(waiter.line(), "second");
    assert_eq!([holder.exit_code(), waiter.exit_code()], [Some(0); 2]);
}

#[test]
fn the_command_gets_the_environment_of_the_user_under_a_memory_limit() {
    let cluster = Cluster::prepare_open(1);
    cluster.start_all();
    cluster.leader();
    let [alone, locked] = ["", r#""$0" lock job --"#].map(|wrapper| {
        let script = format!("ulimit -d 4000000; MALLOC_ARENA_MAX=3 {wrapper} env | sort");
        let mut shell = Command::new("sh");
        shell.args(["-c", &script, BINARY]).current_dir(cluster.path());
        let output = text(&output_within(shell, TIMEOUT));
        let is_added = |line: &&str| line.starts_with("RAFT_LOCK_") || line.starts_with("_=");
        Vec::from_iter(output.lines().filter(|it| !is_added(it)).map(str::to_owned))
    });
    assert_eq!(alone, locked);
}
