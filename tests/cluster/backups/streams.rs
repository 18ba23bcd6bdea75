//! `-` as standard input and output: nothing else is on the stream, and a short write fails.

use std::fs::{self, File};
use std::io::{self, Write};
use std::process::{Command, Output, Stdio};
use std::thread;

use crate::support::{BINARY, Cluster, Connection, authorize, text};

/// Runs the program in the cluster's directory, with `input` in a pipe.
fn run(cluster: &Cluster, line: &str, input: &[u8], adjust: impl FnOnce(&mut Command)) -> Output {
    let mut command = Command::new(BINARY);
    authorize(command.args(line.split(' ')))
        .current_dir(cluster.path())
        .env("HOME", cluster.path());
    adjust(command.stdin(Stdio::piped()).stdout(Stdio::piped()).stderr(Stdio::piped()));
    let mut child = command.spawn().expect("start the binary");
    let stdin = child.stdin.take();
    let output = thread::scope(|scope| {
        // A command that refuses its input may not read all of it.
        scope.spawn(|| stdin.map(|mut stdin| stdin.write_all(input)));
        child.wait_with_output().expect("its output")
    });
    assert!(!cluster.path().join("-").exists() && !cluster.path().join("~").exists(), "{line}");
    output
}

fn assert_exits(output: &Output, code: i32, words: &str) {
    assert_eq!(output.status.code(), Some(code), "{}", text(output));
    assert!(text(output).contains(words), "{} lacks {words:?}", text(output));
}

fn closed_pipe(command: &mut Command) {
    command.stdout(io::pipe().expect("a pipe").1);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_backup_travels_through_pipes() {
    // The paths in [tls] and [auth] would not work with a configuration on standard input.
    let old = Cluster::prepare_open(1);
    old.start_all();
    // More than one chunk of the copy, and than a pipe holds.
    for key in ["a", "b"] {
        old.client(1).retry(&format!("SETRANGE {key} 700000 x"));
    }
    old.client(1).retry("SET color blue");
    let backup = format!("backup --json --to - {}", old.address(1));
    let taken = run(&old, &backup, b"", |_| {});
    assert_exits(&taken, 0, &format!("\"bytes\":{},", taken.stdout.len()));
    let without_tmp = |command: &mut Command| _ = command.env("TMPDIR", "/no/such/directory");
    let bytes = run(&old, &backup, b"", without_tmp).stdout;
    assert_exits(&run(&old, "snapshot verify -", &bytes, without_tmp), 0, "keys=3");
    assert_exits(&run(&old, "snapshot verify /dev/stdin", &bytes, |_| {}), 0, "keys=3");
    assert_exits(&run(&old, "snapshot dump -", &bytes, |_| {}), 0, "item=1");
    let at_home = format!("backup --to=~/home.snap {}", old.address(1));
    assert_exits(&run(&old, &at_home, b"", |_| {}), 0, "keys=3");
    assert!(old.path().join("home.snap").is_file());

    assert_exits(&run(&old, &backup, b"", closed_pipe), 7, "standard output");
    assert_exits(&run(&old, "snapshot dump -", &bytes, closed_pipe), 1, "stdout");
    let read_only = |it: &mut Command| _ = it.stdout(File::open(old.config()).expect("a file"));
    assert_exits(&run(&old, &backup, b"", read_only), 7, "standard output");
    #[cfg(target_os = "linux")]
    for (line, code) in [(backup.as_str(), 8), ("snapshot verify -", 1), ("--help", 1)] {
        let full = File::options().write(true).open("/dev/full").expect("a device of Linux");
        assert_exits(&run(&old, line, &bytes, |it| _ = it.stdout(full)), code, "No space");
    }

    let new = Cluster::prepare_open(1);
    let config = fs::read_to_string(new.config()).expect("a file");
    fs::write(new.config(), config.replacen("id = \"", "id = \"new-", 1)).expect("a file");
    let restore = format!("restore - --id n1 --data {}", new.data(1).display());
    for cut in [&bytes[..0], &bytes[..bytes.len() - 1]] {
        assert_exits(&run(&new, &restore, cut, |_| {}), 5, "ends too early");
        assert!(!new.data(1).exists());
    }
    assert_exits(&run(&new, &restore, &taken.stdout, |_| {}), 0, "keys=3");
    new.serve_after(1, &format!("exec <{:?}; set -- \"${{@/*.toml/-}}\"", new.config()));
    assert_eq!(new.client(1).retry("GET color"), "+blue");
    new.wait_for_log(1, "config=- ");
}

#[test]
fn a_piped_file_whose_lines_end_with_cr_is_refused_with_its_cause() {
    let cluster = Cluster::start(1);
    let mut connection = Connection::open(&cluster.address(1));
    connection.send("SET a 1\rSET b 2\r");
    connection.half_close();
    let replies = connection.read_to_end();
    assert!(replies.starts_with("-ERR lines end with CR alone"), "{replies}");
}

#[test]
fn a_dash_is_refused_where_it_cannot_work() {
    let cluster = Cluster::prepare(1);
    for (line, code, words) in [
        ("log dump -", 2, "standard input"),
        ("restore - --config - --id 1", 2, "both"),
        ("init --id 1 --data -", 3, "cannot be a data directory"),
        ("init --id 1 --config -", 3, "empty"),
        ("backup –to - localhost:1", 2, "--to"),
        ("bench --value-bytes 5MiB localhost:1", 2, "5242880 is not from 1"),
        ("bench --timeout-ms 3m localhost:1", 2, "180000 is not from 1"),
        ("bench --seconds 8d localhost:1", 2, "longer than a week"),
    ] {
        assert_exits(&run(&cluster, line, b"", |_| {}), code, words);
    }
    let endless = |it: &mut Command| _ = it.stdin(File::open("/dev/zero").expect("a device"));
    assert_exits(&run(&cluster, "snapshot verify -", b"", endless), 5, "damaged at byte 0");
    assert_exits(&run(&cluster, "init --id 1 --config -", b"", endless), 3, "longer than");
}

#[cfg(target_os = "linux")]
#[test]
fn a_terminal_is_no_place_for_a_backup() {
    let cluster = Cluster::prepare(1);
    let terminal = || File::options().read(true).write(true).open("/dev/ptmx").expect("a terminal");
    let backup = format!("backup --to - {}", cluster.address(1));
    assert_exits(&run(&cluster, &backup, b"", |it| _ = it.stdout(terminal())), 2, "terminal");
    let restore = run(&cluster, "restore - --id 1", b"", |it| _ = it.stdin(terminal()));
    assert_exits(&restore, 2, "terminal");
}

#[test]
fn a_closed_pipe_does_not_hide_a_failure() {
    let cluster = Cluster::prepare(1);
    fs::write(cluster.path().join("bad.snap"), "no snapshot").expect("a file");
    assert_exits(&run(&cluster, "snapshot verify bad.snap", b"", closed_pipe), 5, "");
    let status = format!("status --wait-leader 0 {}", cluster.address(1));
    assert_exits(&run(&cluster, &status, b"", closed_pipe), 12, "no leader");
}
