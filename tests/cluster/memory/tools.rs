//! `backup`, `export` and `import` fit beside a server: their memory does not grow with the data.

use std::fs::{self, File};
use std::process::Command;
use std::thread;
use std::time::Duration;

use crate::support::{BINARY, Cluster, Connection, LEADER_TIMEOUT, output_within, text, wait_for};

/// What a server of 128 MiB leaves.
const PEAK_KIB_MAX: usize = 32 * 1024;

fn start() -> (Cluster, Connection) {
    let cluster = Cluster::prepare_open(1);
    cluster.limit("request_deadline_ms = 60000");
    cluster.start_all();
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    wait_for("the version rises", LEADER_TIMEOUT, || {
        (client.call("EVAL \"return 1\" 0") == ":1").then_some(())
    });
    (cluster, client)
}

/// Runs a command whose standard input and output are these files, and checks its private memory.
#[track_caller]
fn run(cluster: &Cluster, line: &str, [input, output]: [&str; 2], code: i32) {
    let [input, output, errors] = [input, output, "errors"].map(|it| cluster.path().join(it));
    let mut command = Command::new(BINARY);
    command.args(line.split(' ')).current_dir(cluster.path());
    command.stdin(File::open(input).expect("a file")).stdout(File::create(output).expect("a file"));
    let mut child =
        command.stderr(File::create(&errors).expect("a file")).spawn().expect("it runs");
    // `spawn` can return while the child still shares the memory of this process.
    let executable = || fs::read_link(format!("/proc/{}/exe", child.id())).ok();
    while executable() == std::env::current_exe().ok() {
        thread::yield_now();
    }
    let path = format!("/proc/{}/status", child.id());
    let mut peak_kib = 0;
    while child.try_wait().expect("its status").is_none() {
        let status = fs::read_to_string(&path).unwrap_or_default();
        let mut words = status.split_whitespace().skip_while(|word| *word != "RssAnon:");
        peak_kib = peak_kib.max(words.nth(1).map_or(0, |kib| kib.parse().expect("a number")));
        thread::sleep(Duration::from_millis(2));
    }
    let errors = fs::read_to_string(errors).expect("a file");
    assert_eq!(child.wait().expect("its status").code(), Some(code), "{line}: {errors}");
    assert!((1..PEAK_KIB_MAX).contains(&peak_kib), "{line} took {peak_kib} KiB");
}

fn check_all_tools(keys: usize, value_bytes: usize) {
    let (cluster, mut client) = start();
    let address = cluster.address(1);
    let none = "/dev/null";
    let value = "v".repeat(value_bytes);
    let line = |key| format!(r#"{{"database":0,"key":"{key}","type":"string","value":"{value}"}}"#);
    let lines = Vec::from_iter((0..keys).map(line));
    fs::write(cluster.path().join("all"), lines.join("\n")).expect("a file");
    fs::write(cluster.path().join("one"), &lines[0]).expect("a file");

    run(&cluster, &format!("import - {address}"), ["all", none], 0);
    assert_eq!(client.integer("DBSIZE"), keys as i64);
    run(&cluster, &format!("backup --to - {address}"), [none, "backup"], 0);
    run(&cluster, "export --from - --to -", ["backup", none], 0);
    run(&cluster, &format!("import one {address}"), [none, "report"], 12);
    let report = fs::read_to_string(cluster.path().join("report")).expect("a file");
    assert_eq!(report.lines().filter(|it| it.starts_with("extra: ")).count(), keys - 1);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_tools_do_not_hold_all_values() {
    check_all_tools(200, 200_000);
}

#[test]
#[ignore = "slow: keeps a server busy for many seconds"]
fn the_tools_do_not_hold_all_names() {
    check_all_tools(300_000, 1);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_backup_does_not_hold_a_whole_collection() {
    let (cluster, mut client) = start();
    let elements = format!(" {}", "v".repeat(1000)).repeat(500);
    (0..80).for_each(|_| _ = client.integer(&format!("RPUSH queue{elements}")));
    run(&cluster, &format!("backup --to backup {}", cluster.address(1)), ["/dev/null"; 2], 0);
}

/// The loader of glibc removes the variable from a program that has a file capability.
#[test]
fn the_restart_under_a_resource_limit_ends_although_a_variable_is_removed() {
    let directory = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let source = r#"int unsetenv(const char *);
        __attribute__((constructor)) static void f(void) { unsetenv("MALLOC_ARENA_MAX"); }"#;
    fs::write(directory.path().join("unset.c"), source).expect("a file");
    let script = r#"cc -shared -fPIC -o unset.so unset.c && ulimit -v 4000000 &&
        LD_PRELOAD=./unset.so exec "$0" --version"#;
    let mut command = Command::new("sh");
    command.args(["-c", script, BINARY]).current_dir(directory.path());
    let output = output_within(command, Duration::from_secs(30));
    assert!(output.status.success(), "{}", text(&output));
}

#[test]
#[ignore = "root: sets a file capability"]
fn a_privileged_binary_refuses_to_serve_under_a_resource_limit() {
    let directory = tempfile::tempdir().expect("a directory");
    let check = |first: &str| {
        let script = format!(
            r#"cp "$0" "$1" . && chmod -R a+rX . && {first} && setpriv --reuid 65534 \
                ./raft-server serve --check-config"#
        );
        let sample = concat!(env!("CARGO_MANIFEST_DIR"), "/cluster.toml");
        let mut command = Command::new("sh");
        command.args(["-c", &script, BINARY, sample]).current_dir(directory.path());
        output_within(command, Duration::from_secs(30))
    };
    let limit = "ulimit -d 400000";
    let grant = "setcap cap_net_bind_service=ep raft-server";
    for output in [check(limit), check(grant)] {
        assert!(output.status.success(), "{}", text(&output));
    }
    let output = check(&format!("{grant} && {limit}"));
    assert!(output.status.code() == Some(3) && text(&output).contains("setcap"), "{output:?}");
}
