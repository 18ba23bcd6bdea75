//! What people and scripts see of the program before any server runs: arguments, exit codes, the
//! configuration check, and the script's refusals.

use std::fs;
use std::hash::{BuildHasher, RandomState};
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::{Command, Output, Stdio};
use std::thread;
use std::time::Duration;

const SAMPLE: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/cluster.toml");
const SCRIPT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/run_cluster.sh");

/// The program, without `RAFT_SERVER_…` variables that may be set where the tests run.
fn raft_server(arguments: &[&str]) -> Command {
    let mut command = Command::new(env!("CARGO_BIN_EXE_raft-server"));
    for (name, _) in std::env::vars_os() {
        if name.to_string_lossy().starts_with("RAFT_SERVER_") {
            command.env_remove(name);
        }
    }
    command.args(arguments).stdin(Stdio::null());
    command
}

fn run(command: &mut Command) -> (Option<i32>, String, String) {
    let Output { status, stdout, stderr } = command.output().expect("the program starts");
    let text = |bytes| String::from_utf8(bytes).expect("it prints UTF-8");
    (status.code(), text(stdout), text(stderr))
}

#[test]
fn version_is_one_line_with_everything_a_bug_report_needs() {
    for flag in ["-V", "--version"] {
        let (code, stdout, _) = run(&mut raft_server(&[flag]));
        assert_eq!(code, Some(0));
        assert_eq!(stdout.lines().count(), 1);
        for word in ["raft-server ", "commit", "build", "on-disk format", "peer protocol"] {
            assert!(stdout.contains(word), "{stdout:?} lacks {word:?}");
        }
    }
}

#[test]
fn help_lists_the_exit_codes() {
    for arguments in [vec!["--help"], vec!["-h"], vec!["serve", "--help"]] {
        let (code, stdout, _) = run(&mut raft_server(&arguments));
        assert_eq!(code, Some(0));
        for number in ["0", "1", "2", "3", "4", "5", "6", "7", "10", "11", "12"] {
            let listed = stdout.lines().any(|line| line.trim_start().starts_with(number));
            assert!(listed, "{arguments:?} does not explain exit code {number}");
        }
    }
}

/// The README names only options that exist.
#[test]
fn the_readme_names_options_that_exist() {
    /// Options of other programs.
    const OTHERS: [&str; 14] = [
        "against", "always", "dirty", "durable", "features", "host", "no-deps", "open", "pipe",
        "port", "profile", "release", "singledb", "test",
    ];
    let help = |arguments: &[&str]| run(&mut raft_server(arguments)).1;
    let mut known = run(Command::new("bash").args([SCRIPT, "--help"])).1 + &help(&["--help"]);
    for command in ["serve", "init", "backup", "restore", "status", "bench", "sim"] {
        known += &help(&[command, "--help"]);
    }
    for (command, part) in
        [("log", "dump"), ("log", "verify"), ("snapshot", "dump"), ("snapshot", "verify")]
    {
        known += &help(&[command, part, "--help"]);
    }
    let readme = include_str!("../../README.md");
    let options = readme.split("--").skip(1).map(|rest| {
        let end = rest.find(|letter: char| !letter.is_ascii_lowercase() && letter != '-');
        &rest[..end.unwrap_or(rest.len())]
    });
    let unknown: Vec<&str> = options
        .filter(|it| !it.is_empty() && !it.starts_with('-') && !OTHERS.contains(it))
        .filter(|it| !known.contains(&format!("--{it}")))
        .collect();
    assert!(unknown.is_empty(), "the README names {unknown:?}");
}

#[test]
fn wrong_usage_is_exit_2() {
    let cases: [&[&str]; 8] = [
        &[],
        &["nonsense"],
        &["serve", "--id", "0"],
        &["serve", "--id", "256"],
        &["status"],
        &["status", "localhost"],
        &["log", "dump"],
        &["snapshot", "verify"],
    ];
    for arguments in cases {
        assert_eq!(run(&mut raft_server(arguments)).0, Some(2), "{arguments:?}");
    }
}

/// env_logger takes an unknown word for the name of a module, and is silent about all other
/// modules: an operator would miss every warning.
#[test]
fn a_misspelt_log_level_is_told() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let config = parent.path().join("cluster.toml");
    let text = fs::read_to_string(SAMPLE).expect("the sample");
    fs::write(&config, text.replace("change-me", "blue")).expect("a file");
    let config = config.to_str().expect("UTF-8");
    let told = |filter: &str| {
        let mut serve = raft_server(&["serve", "--config", config, "--id", "1"]);
        // There is no data: it ends at once.
        let (code, _, stderr) = run(serve.args(["--data", "/nowhere"]).env("RUST_LOG", filter));
        assert_eq!(code, Some(4), "{stderr}");
        stderr.contains("hides all that this program logs")
    };
    assert!(told("inof"));
    assert!(!told("error") && !told("off") && !told("raft_server=warn"));
}

#[test]
fn a_wrong_configuration_is_exit_3_and_one_line() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let broken = directory.path().join("cluster.toml");
    let text = fs::read_to_string(SAMPLE).expect("the sample");
    fs::write(&broken, text.replace("heartbeat_ms", "heart_ms")).expect("a file");
    let broken = broken.to_str().expect("a UTF-8 path");

    for arguments in [
        vec!["serve", "--config", broken, "--id", "1"],
        vec!["serve", "--config", "/no/such/file", "--id", "1"],
        vec!["serve", "--config", SAMPLE, "--id", "1"],
        vec!["init", "--config", SAMPLE, "--id", "1"],
    ] {
        let (code, stdout, stderr) = run(&mut raft_server(&arguments));
        assert_eq!(code, Some(3), "{arguments:?}: {stderr}");
        assert_eq!((stdout.as_str(), stderr.lines().count()), ("", 1), "{stderr}");
    }
    let (_, _, stderr) = run(&mut raft_server(&["serve", "--config", broken]));
    assert!(stderr.contains("unknown key `heart_ms`; did you mean `heartbeat_ms`?"), "{stderr}");

    let mut command = raft_server(&["serve", "--config", SAMPLE, "--id", "1"]);
    let (code, _, stderr) = run(command.env("RAFT_SERVER_DTA", "x"));
    assert_eq!(code, Some(3));
    assert!(stderr.contains("RAFT_SERVER_DATA"), "{stderr}");
}

#[test]
fn check_config_names_the_origin_of_each_value() {
    let arguments = ["serve", "--config", SAMPLE, "--check-config", "--data", "/from/flag"];
    let mut command = raft_server(&arguments);
    let (code, stdout, _) = run(command.env("RAFT_SERVER_ID", "2"));
    assert_eq!(code, Some(0));
    for line in [
        "heartbeat_ms = 50 # file",
        "# id = 2 # environment",
        "# data = \"/from/flag\" # flag",
        "# client_listen = \"127.0.0.1:7002\" # default",
    ] {
        assert!(stdout.lines().any(|printed| printed == line), "{stdout} lacks {line}");
    }
}

/// Not a disk error: the person has mistyped, or forgotten `init`.
#[test]
fn a_directory_without_data_is_exit_4_and_one_line() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let directory = directory.path().to_str().expect("a UTF-8 path");
    for what in ["dump", "verify"] {
        let (code, stdout, stderr) = run(&mut raft_server(&["log", what, directory]));
        assert_eq!((code, stdout.as_str(), stderr.lines().count()), (Some(4), "", 1), "{stderr}");
    }
}

/// A volume that is not mounted looks like a new server. Running `init` would then make a server
/// that has forgotten its votes.
#[test]
fn a_directory_that_is_not_there_is_called_so() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let empty = parent.path().to_str().expect("a UTF-8 path");
    for (path, said) in [("/no/such/directory", "does not exist"), (empty, "is empty")] {
        let (code, _, stderr) = run(&mut raft_server(&["log", "verify", path]));
        assert_eq!(code, Some(4), "{stderr}");
        let mounted = stderr.find("is the volume mounted").expect("it asks first");
        assert!(stderr.contains(said) && Some(mounted) < stderr.find("init"), "{stderr}");
    }
    let (code, _, stderr) = run(&mut raft_server(&["snapshot", "verify", "/no/such/file"]));
    assert_eq!(code, Some(4));
    assert_eq!(stderr, "raft-server: there is no file or directory /no/such/file\n");
}

/// People run `log verify` before they start a server again: it must not approve a directory that
/// `serve` refuses.
#[test]
fn log_verify_says_what_a_start_would_do() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let config = parent.path().join("cluster.toml");
    let text = fs::read_to_string(SAMPLE).expect("the sample");
    fs::write(&config, text.replace("change-me", "blue")).expect("a file");
    let (config, data) = (config.to_str().expect("UTF-8"), parent.path().join("1"));
    let path = data.to_str().expect("UTF-8");
    let init = ["init", "--config", config, "--id", "1", "--data", path];
    assert_eq!(run(&mut raft_server(&init)).0, Some(0));

    for (part, expected) in [("tmp", 0), ("met.json", 5), ("snapshots", 5), ("journal", 5)] {
        let aside = parent.path().join(part);
        fs::rename(data.join(part), &aside).expect("it is ours");
        let (code, stdout, stderr) = run(&mut raft_server(&["log", "verify", path]));
        assert_eq!(code, Some(expected), "without {part}: {stdout}{stderr}");
        assert!(expected == 0 || format!("{stdout}{stderr}").contains(part), "{stdout}{stderr}");
        fs::rename(aside, data.join(part)).expect("it is ours");
    }
    fs::set_permissions(data.join("met.json"), fs::Permissions::from_mode(0o666)).expect("ours");
    let (code, stdout, _) = run(&mut raft_server(&["log", "verify", path]));
    assert_eq!(code, Some(4), "{stdout}");
    assert!(stdout.contains("a start would refuse"), "{stdout}");
}

/// `raft-server … | head` must not end in a panic.
#[test]
fn a_closed_stdout_is_no_error() {
    let (reader, writer) = std::io::pipe().expect("a pipe");
    drop(reader);
    let mut command = raft_server(&["serve", "--config", SAMPLE, "--check-config"]);
    let (code, _, stderr) = run(command.stdout(writer));
    assert_eq!((code, stderr.as_str()), (Some(0), ""));
}

/// Nobody listens: the row says so, and a script can tell by the exit code.
#[test]
fn status_of_a_server_that_is_not_there_fails() {
    let address = {
        let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
        listener.local_addr().expect("it is bound").to_string()
    };
    let (code, stdout, _) = run(&mut raft_server(&["status", &address]));
    assert_eq!(code, Some(1));
    assert!(stdout.contains("cannot be reached"), "{stdout}");
    let (code, stdout, _) = run(&mut raft_server(&["status", "--json", &address]));
    assert_eq!(code, Some(1));
    let json: serde_json::Value = serde_json::from_str(&stdout).expect("it is JSON");
    assert_eq!(json["address"], address);
    assert!(json["error"].is_string());
    let (code, _, stderr) = run(&mut raft_server(&["status", "--wait-leader", "0", &address]));
    assert_eq!(code, Some(12));
    assert!(stderr.contains("no leader"), "{stderr}");
}

#[test]
fn the_script_refuses_wrong_arguments_with_one_line() {
    for arguments in [
        vec!["0"],
        vec!["10"],
        vec!["three"],
        vec!["3", "5"],
        vec!["--base-port"],
        vec!["--base-port", "65500"],
        vec!["--what"],
    ] {
        let mut script = Command::new("bash");
        let (code, stdout, stderr) = run(script.arg(SCRIPT).args(&arguments));
        assert_eq!((code, stdout.as_str()), (Some(2), ""), "{arguments:?}");
        assert_eq!(stderr.lines().count(), 1, "{arguments:?}: {stderr}");
    }
    let (code, stdout, _) = run(Command::new("bash").args([SCRIPT, "--help"]));
    assert_eq!(code, Some(0));
    assert!(stdout.starts_with("usage:"));
}

/// The script in a directory of its own, so that it touches no cluster that somebody runs here.
fn script_in(directory: &Path) -> Command {
    let script = directory.join("run_cluster.sh");
    fs::copy(SCRIPT, &script).expect("a copy of the script");
    fs::copy(SAMPLE, directory.join("cluster.toml")).expect("a copy of the sample");
    let mut command = Command::new("bash");
    command.arg(script).env("RAFT_CLUSTER_BINARY", env!("CARGO_BIN_EXE_raft-server"));
    command
}

/// A listener at port P + 1, and P: with that base port, the script's first server would use P + 1.
/// That server's port for peers is free, too, and both are below those that systems give to
/// outgoing connections.
fn taken_port() -> (TcpListener, u16) {
    let mut ports = std::iter::repeat_with(|| RandomState::new().hash_one(()) % 20_000 + 10_000);
    let free = ports.find_map(|port| {
        let port = u16::try_from(port).expect("it is below 30,000");
        TcpListener::bind(("127.0.0.1", port + 100)).ok()?;
        Some((TcpListener::bind(("127.0.0.1", port)).ok()?, port - 1))
    });
    free.expect("there are free ports")
}

#[test]
fn the_script_names_a_port_in_use() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (_listener, base_port) = taken_port();
    let mut script = script_in(directory.path());
    let (code, _, stderr) = run(script.args(["1", "--base-port", &base_port.to_string()]));
    assert_eq!(code, Some(6));
    assert!(stderr.contains(&format!("port {} is in use", base_port + 1)), "{stderr}");
    assert_eq!(stderr.lines().count(), 1);
}

/// The script may start although another program has the ports of an earlier run, but not while
/// that run's servers still use the data. And its servers do not see variables that were meant for
/// another server.
#[test]
fn the_script_can_move_to_other_ports() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (listener, base_port) = taken_port();
    let data = directory.path().join("data/1");
    fs::create_dir_all(data.join("1")).expect("directories");
    let of_then = format!(
        "# Written by run_cluster.sh at each start; settings are taken from the top-level \
         cluster.toml.\n[cluster]\nid = \"then\"\n\n[[server]]\nid = 1\nclient = \"127.0.0.1:{}\"\n\
         peer = \"127.0.0.1:{}\"\ndata = \"1\"\n",
        base_port + 1,
        base_port + 101
    );
    fs::write(data.join("cluster.toml"), of_then).expect("a file");
    let elsewhere = |script: &mut Command| {
        let (free, other_port) = taken_port();
        drop(free);
        run(script.args(["1", "--base-port", &other_port.to_string()]))
    };
    let config = data.join("cluster.toml");
    let mut by_hand = raft_server(&["serve", "--id", "1", "--config"]);
    let init = raft_server(&["init", "--id", "1", "--config"]).arg(&config).output();
    assert!(init.expect("it runs").status.success());
    drop(listener);
    let mut server = by_hand.arg(&config).stderr(Stdio::null()).spawn().expect("it runs");
    let lock = data.join("1/LOCK");
    while fs::read_to_string(&lock).unwrap_or_default().trim() != server.id().to_string() {
        assert!(server.try_wait().expect("it is ours").is_none(), "it serves");
        thread::sleep(Duration::from_millis(5));
    }
    let (code, _, stderr) = elsewhere(&mut script_in(directory.path()));
    assert_eq!(code, Some(4), "{stderr}");
    assert!(stderr.contains(&format!("kill {}", server.id())), "{stderr}");
    server.kill().expect("it is ours");
    server.wait().expect("it is ours");

    let _somebody_else = TcpListener::bind(("127.0.0.1", base_port + 1));
    let mut script = script_in(directory.path());
    script.env("RAFT_SERVER_ID", "7").env("RAFT_SERVER_DATA", directory.path().join("wrong"));
    script.stdout(Stdio::piped()).stderr(Stdio::piped());
    let (free, other_port) = taken_port();
    drop(free);
    let mut running =
        script.args(["1", "--base-port", &other_port.to_string()]).spawn().expect("bash is there");
    let said = BufReader::new(running.stdout.take().expect("it is piped"));
    let mut lines = said.lines().map_while(Result::ok);
    let is_up = lines.any(|line| line.contains("The cluster is up"));
    assert!(is_up, "{:?}", running.wait_with_output());
    assert!(!directory.path().join("wrong").exists());
    rustix::process::kill_process(
        rustix::process::Pid::from_child(&running),
        rustix::process::Signal::TERM,
    )
    .expect("it is ours");
    let ended = running.wait_with_output().expect("it is ours");
    assert!(ended.status.success(), "{ended:?}");
}

#[test]
fn the_script_names_what_is_wrong_in_cluster_toml() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (listener, base_port) = taken_port();
    drop(listener);
    let mut script = script_in(directory.path());
    fs::write(directory.path().join("cluster.toml"), "[cluster]\nidd = \"x\"\n").expect("a file");
    let (code, _, stderr) = run(script.args(["1", "--base-port", &base_port.to_string()]));
    assert_eq!(code, Some(3));
    assert!(stderr.contains("cluster.toml:2: unknown key `idd`"), "{stderr}");
    assert_eq!(stderr.lines().count(), 1);
    assert!(!directory.path().join("data").exists(), "nothing is made before all is checked");
}

/// `--clean` is `rm -r`: it must touch only what the script made.
#[test]
fn the_script_cleans_only_what_it_made() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (listener, base_port) = taken_port();
    drop(listener);
    let precious = directory.path().join("data/1/1/precious");
    fs::create_dir_all(precious.parent().expect("a path")).expect("directories");
    fs::write(&precious, "mine").expect("a file");
    let mut script = script_in(directory.path());
    let (code, _, stderr) =
        run(script.args(["1", "--clean", "--base-port", &base_port.to_string()]));
    assert_eq!(code, Some(4), "{stderr}");
    assert!(precious.exists());
}

/// The script does not make a server anew that has served and lost its data: two such servers would
/// be a majority that has forgotten everything.
#[test]
fn the_script_does_not_make_a_lost_server_anew() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let (listener, base_port) = taken_port();
    drop(listener);
    let data = directory.path().join("data/3");
    fs::create_dir_all(&data).expect("a directory");
    fs::write(data.join("2.log"), "it has served\n").expect("a file");
    let mut script = script_in(directory.path());
    let (code, _, stderr) = run(script.args(["3", "--base-port", &base_port.to_string()]));
    assert_eq!(code, Some(4), "{stderr}");
    assert!(stderr.contains("server 2 has lost its data"), "{stderr}");
    assert!(!data.join("2").exists());
}

/// A data directory with a snapshot of entry 20, and the log behind it.
const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/formats/3");

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).expect("it is ours");
    for entry in fs::read_dir(from).expect("it is in the repository") {
        let entry = entry.expect("a directory can be listed");
        let copied = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &copied);
        } else {
            fs::copy(entry.path(), &copied).expect("it is ours");
        }
    }
}

/// S38: `snapshot` and `log` tell what a start would make of a directory, and change nothing.
#[test]
fn snapshots_can_be_looked_at_and_damage_is_exit_5() {
    for what in ["dump", "verify"] {
        let (code, stdout, stderr) = run(&mut raft_server(&["snapshot", what, DATA]));
        assert_eq!(code, Some(0), "{stderr}");
        assert!(stdout.contains("up to 20@T3") && stdout.contains("items=3"), "{stdout}");
        let (code, stdout, _) = run(&mut raft_server(&["snapshot", what, DATA, "--json"]));
        let lines: Vec<serde_json::Value> = stdout
            .lines()
            .map(|line| serde_json::from_str(line).expect("one object each"))
            .collect();
        assert_eq!((code, lines.len()), (Some(0), if what == "dump" { 4 } else { 1 }));
        assert_eq!(lines.last().expect("there is one")["header"]["state_hash"], "000000000000abcd");
        let (code, stdout, _) = run(&mut raft_server(&["log", what, DATA]));
        assert_eq!(code, Some(0), "{stdout}");
        assert!(stdout.contains("snapshot 20@T3, last entry 25@T3"), "{stdout}");
    }
    let parent = tempfile::tempdir().expect("a temporary directory");
    let damaged = parent.path().join("data");
    copy(Path::new(DATA), &damaged);
    let name = "00000000000000000020-0000000000000003.snap";
    let file = damaged.join("snapshots").join(name);
    let mut bytes = fs::read(&file).expect("it is there");
    bytes.pop();
    fs::write(&file, bytes).expect("it is ours");
    let damaged = damaged.to_str().expect("a UTF-8 path");
    for (command, what) in
        [("snapshot", "dump"), ("snapshot", "verify"), ("log", "dump"), ("log", "verify")]
    {
        let (code, stdout, _) = run(&mut raft_server(&[command, what, damaged]));
        assert_eq!(code, Some(5), "{command} {what}: {stdout}");
        assert!(stdout.contains(name), "{command} {what}: {stdout}");
    }
    let empty = parent.path().to_str().expect("a UTF-8 path");
    assert_eq!(run(&mut raft_server(&["snapshot", "verify", empty])).0, Some(4));
}

/// A hung server may cost a backup half a minute: a person is told which server it waited for.
#[test]
fn backup_tells_when_it_goes_on_to_the_next_server() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("blue.snap");
    let file = file.to_str().expect("a UTF-8 path");
    let arguments = ["backup", "--to", file, "127.0.0.1:1", "127.0.0.1:2"]; // nobody is there
    let (code, _, stderr) = run(&mut raft_server(&arguments));
    assert_eq!(code, Some(1));
    let first = stderr.lines().next().expect("it says something");
    assert!(first.starts_with("raft-server: 127.0.0.1:1 cannot be reached"), "{stderr}");
    assert!(first.ends_with("now asking 127.0.0.1:2"), "{stderr}");
}
