//! The program without a running cluster: arguments, exit codes, the configuration check and the
//! offline tools.

use std::fs;

use std::os::unix::fs::PermissionsExt;
use std::path::Path;
use std::process::Command;

use crate::cli::program::{SAMPLE, SCRIPT, free_base_port, raft_server, run};

#[test]
fn version_is_one_line_with_everything_a_bug_report_needs() {
    for flag in ["-V", "--version"] {
        let (code, stdout, _) = run(&mut raft_server(&[flag]));
        assert_eq!(code, Some(0));
        assert_eq!(stdout.lines().count(), 1);
        assert!(stdout.starts_with(concat!("raft-server ", env!("CARGO_PKG_VERSION"), ",")));
        for word in ["commit", "build", "on-disk format", "peer protocol", "cluster version"] {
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

#[test]
fn the_manual_names_only_options_that_exist() {
    /// Options of other programs.
    const OTHERS: &[&str] = &[
        "against",
        "always",
        "appendfilename",
        "appendfsync",
        "appendonly",
        "cascade",
        "changed",
        "dir",
        "dirty",
        "durable",
        "example",
        "exclude",
        "failed",
        "features",
        "kills",
        "ignore-encoding",
        "host",
        "ignored",
        "include-ignored",
        "locked",
        "memkeys",
        "mode",
        "no-block",
        "no-create-home",
        "no-deps",
        "nocapture",
        "now",
        "open",
        "path",
        "pipe",
        "port",
        "prefix",
        "profile",
        "release",
        "resume",
        "rm",
        "rounds",
        "services",
        "shell",
        "singledb",
        "system",
        "table",
        "target",
        "test",
        "uid",
        "user-group",
        "whole",
    ];
    let simulator = concat!(env!("CARGO_MANIFEST_DIR"), "/src/mini/sim/main.rs");
    // The completions name every option of every subcommand.
    let known = run(Command::new("bash").args([SCRIPT, "--help"])).1
        + &run(Command::new("bash").args([SCRIPT, "--mini", "--help"])).1
        + &fs::read_to_string(simulator).expect("the options of the core's simulator")
        + &run(&mut raft_server(&["generate", "completions", "bash"])).1;
    let mut manual = include_str!("../../../README.md").to_owned();
    for group in ["learn", "use", "operate", "internals"] {
        let group = format!("{}/src/docs/{group}", env!("CARGO_MANIFEST_DIR"));
        for page in fs::read_dir(group).expect("the manual") {
            let page = page.expect("a directory entry").path();
            if page.extension().is_some_and(|extension| extension == "md") {
                manual += &fs::read_to_string(page).expect("UTF-8");
            }
        }
    }
    let options = manual.split("--").skip(1).map(|rest| {
        let end = rest.find(|letter: char| !letter.is_ascii_lowercase() && letter != '-');
        &rest[..end.unwrap_or(rest.len())]
    });
    let unknown: Vec<&str> = options
        .filter(|it| !it.is_empty() && !it.starts_with('-') && !OTHERS.contains(it))
        .filter(|it| !known.contains(&format!("--{it}")))
        .collect();
    assert!(unknown.is_empty(), "the README or the manual names {unknown:?}");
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
    let without_config = tempfile::tempdir().expect("a temporary directory");
    for arguments in cases {
        let (code, ..) = run(raft_server(arguments).current_dir(&without_config));
        assert_eq!(code, Some(2), "{arguments:?}");
    }
}

/// env_logger takes an unknown word for a module name and silences all other modules, so an
/// operator would miss every warning.
#[test]
fn a_misspelled_log_level_gets_a_warning() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let config = parent.path().join("cluster.toml");
    let text = fs::read_to_string(SAMPLE).expect("the sample");
    fs::write(&config, text.replace("change-me", "blue")).expect("a file");
    let config = config.to_str().expect("UTF-8");
    let warns = |filter: &str| {
        let mut serve = raft_server(&["serve", "--config", config, "--id", "1"]);
        // Without a data directory the server exits immediately.
        let (code, _, stderr) = run(serve.args(["--data", "/nowhere"]).env("RUST_LOG", filter));
        assert_eq!(code, Some(4), "{stderr}");
        stderr.contains("hides all that this program logs")
    };
    assert!(warns("inof"));
    assert!(!warns("error") && !warns("off") && !warns("raft_server=warn"));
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

/// This is no disk error: the user mistyped the path or forgot `init`.
#[test]
fn a_directory_without_data_is_exit_4_and_one_line() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let directory = directory.path().to_str().expect("a UTF-8 path");
    for what in ["dump", "verify"] {
        let (code, stdout, stderr) = run(&mut raft_server(&["log", what, directory]));
        assert_eq!((code, stdout.as_str(), stderr.lines().count()), (Some(4), "", 1), "{stderr}");
    }
}

/// An unmounted volume looks like a new server. Running `init` there would create a server that has
/// forgotten its votes.
#[test]
fn a_missing_directory_suggests_checking_the_mount_before_init() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let empty = parent.path().to_str().expect("a UTF-8 path");
    for (path, message) in [("/no/such/directory", "does not exist"), (empty, "is empty")] {
        let (code, _, stderr) = run(&mut raft_server(&["log", "verify", path]));
        assert_eq!(code, Some(4), "{stderr}");
        let mounted = stderr.find("is the volume mounted").expect("a hint about mounts");
        assert!(stderr.contains(message) && Some(mounted) < stderr.find("init"), "{stderr}");
    }
    let (code, _, stderr) = run(&mut raft_server(&["snapshot", "verify", "/no/such/file"]));
    assert_eq!(code, Some(4));
    assert_eq!(stderr, "raft-server: there is no file or directory /no/such/file\n");
}

/// Operators run `log verify` before a restart, so it must not approve a directory that `serve`
/// refuses.
#[test]
fn log_verify_agrees_with_serve() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let config = parent.path().join("cluster.toml");
    let text = fs::read_to_string(SAMPLE).expect("the sample");
    fs::write(&config, text.replace("change-me", "blue")).expect("a file");
    let config = config.to_str().expect("UTF-8");
    let data = parent.path().join("1");
    let path = data.to_str().expect("UTF-8");
    let init = ["init", "--config", config, "--id", "1", "--data", path];
    assert_eq!(run(&mut raft_server(&init)).0, Some(0));

    for (part, expected) in [("tmp", 0), ("met.json", 5), ("snapshots", 5), ("journal", 5)] {
        let aside = parent.path().join(part);
        fs::rename(data.join(part), &aside).expect("file or process access");
        let (code, stdout, stderr) = run(&mut raft_server(&["log", "verify", path]));
        assert_eq!(code, Some(expected), "without {part}: {stdout}{stderr}");
        assert!(expected == 0 || format!("{stdout}{stderr}").contains(part), "{stdout}{stderr}");
        fs::rename(aside, data.join(part)).expect("file or process access");
    }
    fs::set_permissions(data.join("met.json"), fs::Permissions::from_mode(0o666))
        .expect("set the permissions");
    let (code, stdout, _) = run(&mut raft_server(&["log", "verify", path]));
    assert_eq!(code, Some(0), "{stdout}");
    assert!(stdout.contains("a start would succeed"), "{stdout}");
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

#[test]
fn status_of_an_unreachable_server_fails() {
    let address = format!("127.0.0.1:{}", free_base_port() + 1);
    let (code, stdout, _) = run(&mut raft_server(&["status", &address]));
    assert_eq!(code, Some(1));
    assert!(stdout.contains("cannot be reached"), "{stdout}");
    let (code, stdout, _) = run(&mut raft_server(&["status", "--json", &address]));
    assert_eq!(code, Some(1));
    let json: serde_json::Value = serde_json::from_str(&stdout).expect("JSON");
    assert_eq!(json["address"], address);
    assert!(json["error"].is_string());
    let (code, _, stderr) = run(&mut raft_server(&["status", "--wait-leader", "0", &address]));
    assert_eq!(code, Some(12));
    assert!(stderr.contains("no leader"), "{stderr}");
}

/// A data directory with a snapshot up to entry 20 and the log after it.
const DATA: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/data/formats/3");

fn copy(from: &Path, to: &Path) {
    fs::create_dir(to).expect("file or process access");
    for entry in fs::read_dir(from).expect("list the directory") {
        let entry = entry.expect("a directory entry");
        let copied = to.join(entry.file_name());
        if entry.path().is_dir() {
            copy(&entry.path(), &copied);
        } else {
            fs::copy(entry.path(), &copied).expect("file or process access");
        }
    }
}

/// S38: the tools predict what recovery would do with a directory.
#[test]
fn snapshot_and_log_tools_report_corruption_with_exit_5() {
    for what in ["dump", "verify"] {
        let (code, stdout, stderr) = run(&mut raft_server(&["snapshot", what, DATA]));
        assert_eq!(code, Some(0), "{stderr}");
        assert!(stdout.contains("up to 20@T3") && stdout.contains("items=3"), "{stdout}");
        let (code, stdout, _) = run(&mut raft_server(&["snapshot", what, DATA, "--json"]));
        let lines: Vec<serde_json::Value> = stdout
            .lines()
            .map(|line| serde_json::from_str(line).expect("a JSON object per line"))
            .collect();
        assert_eq!((code, lines.len()), (Some(0), if what == "dump" { 4 } else { 1 }));
        assert_eq!(lines.last().expect("a line")["header"]["state_hash"], "000000000000abcd");
        let (code, stdout, _) = run(&mut raft_server(&["log", what, DATA]));
        assert_eq!(code, Some(0), "{stdout}");
        assert!(stdout.contains("snapshot 20@T3, last entry 25@T3"), "{stdout}");
    }
    let parent = tempfile::tempdir().expect("a temporary directory");
    let damaged = parent.path().join("data");
    copy(Path::new(DATA), &damaged);
    let name = "00000000000000000020-0000000000000003.snap";
    let file = damaged.join("snapshots").join(name);
    let mut bytes = fs::read(&file).expect("read the file");
    bytes.pop();
    fs::write(&file, bytes).expect("file or process access");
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

/// A hung server can delay a backup by half a minute, so the user should see which one.
#[test]
fn backup_reports_each_server_that_it_skips() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let file = directory.path().join("blue.snap");
    let file = file.to_str().expect("a UTF-8 path");
    let arguments = ["backup", "--to", file, "127.0.0.1:1", "127.0.0.1:2"]; // closed ports
    let (code, _, stderr) = run(&mut raft_server(&arguments));
    assert_eq!(code, Some(1));
    let first = stderr.lines().next().expect("an error message");
    assert!(first.starts_with("raft-server: 127.0.0.1:1 cannot be reached"), "{stderr}");
    assert!(first.ends_with("trying 127.0.0.1:2"), "{stderr}");
}

#[test]
fn a_build_for_32_bits_or_for_windows_stops_with_one_sentence() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/src/lab/build.rs");
    let script = directory.path().join("build");
    let built = run(Command::new("rustc").args(["--edition=2024", source, "-o"]).arg(&script));
    assert_eq!(built.0, Some(0), "{built:?}");
    for (bits, family, errors) in [("64", "UNIX", 0), ("32", "UNIX", 1), ("64", "WINDOWS", 1)] {
        let target = [("TARGET_POINTER_WIDTH", bits), (family, "")];
        let variables = target.map(|(name, value)| (format!("CARGO_CFG_{name}"), value));
        let (_, stdout, _) = run(Command::new(&script).envs(variables));
        assert_eq!(stdout.matches("cargo::error=").count(), errors, "{bits} {family}");
    }
}
