//! `run_cluster.sh`: its arguments, and what it refuses to do.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead, BufReader};
use std::net::TcpListener;
use std::path::Path;
use std::process::{Command, Stdio};
use std::thread;
use std::time::Duration;

use crate::cli::program::{SAMPLE, SCRIPT, free_base_port, raft_server, run};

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

/// A feature that only a dev-dependency enables would make `cargo test` compile the server again.
#[test]
fn the_script_and_the_tests_build_their_dependencies_with_the_same_features() {
    let [script, tests] = ["normal,build", "normal,build,dev"].map(|edges| {
        let mut cargo = Command::new(env!("CARGO"));
        cargo.args(["tree", "--offline", "--prefix=none", "--format={p} {f}", "--edges", edges]);
        let (code, stdout, stderr) = run(cargo.current_dir(env!("CARGO_MANIFEST_DIR")));
        assert!(code == Some(0) && stdout.contains("postcard"), "{stderr}");
        BTreeSet::from_iter(stdout.lines().map(|line| line.replace(" (*)", "")))
    });
    let rebuilt = Vec::from_iter(script.difference(&tests));
    assert!(rebuilt.is_empty(), "the tests enable more features of {rebuilt:?}");
}

/// Runs a copy of the script in `directory`, so that it cannot touch the user's own cluster.
pub fn script_in(directory: &Path) -> Command {
    let script = directory.join("run_cluster.sh");
    fs::copy(SCRIPT, &script).expect("a copy of the script");
    fs::copy(SAMPLE, directory.join("cluster.toml")).expect("a copy of the sample");
    let mut command = Command::new("bash");
    command.arg(script).env("RAFT_CLUSTER_BINARY", env!("CARGO_BIN_EXE_raft-server"));
    command
}

/// After `disown`, the terminal may close during the build. The project here is an empty program.
#[test]
#[cfg(target_os = "linux")]
fn the_script_builds_although_it_cannot_print() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let manifest = "package = { name = 'raft-server', edition = '2024' }\n\
                    bin = [{ name = 'raft-server', path = 'main.rs' }]\n[workspace]";
    fs::write(directory.path().join("Cargo.toml"), manifest).expect("a file");
    for (source, code) in [("fn main() {}", 0), ("a mistake", 1)] {
        fs::write(directory.path().join("main.rs"), source).expect("a file");
        let mut script = script_in(directory.path());
        script.env_remove("RAFT_CLUSTER_BINARY").env_remove("CARGO_TARGET_DIR");
        script.stderr(fs::File::create("/dev/full").expect("a device"));
        assert_eq!(run(&mut script).0, Some(code), "{source}");
    }
}

#[test]
fn the_script_names_a_port_in_use() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let base_port = free_base_port();
    let _listener = TcpListener::bind(("127.0.0.1", base_port + 1)).expect("a free port");
    let mut script = script_in(directory.path());
    let (code, _, stderr) = run(script.args(["1", "--base-port", &base_port.to_string()]));
    assert_eq!(code, Some(6));
    assert!(stderr.contains(&format!("port {} is in use", base_port + 1)), "{stderr}");
    assert_eq!(stderr.lines().count(), 1);
}

/// The script starts even if another program holds the previous ports, but not while the previous
/// run's servers still use the data. It does not pass `RAFT_SERVER_*` variables on.
#[test]
fn the_script_can_move_to_other_ports() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let base_port = free_base_port();
    let data = directory.path().join("data/1");
    fs::create_dir_all(data.join("1")).expect("directories");
    let old_config = format!(
        "# Written by run_cluster.sh at each start; settings are taken from the top-level \
         cluster.toml.\n[cluster]\nid = \"then\"\n\n[[server]]\nid = 1\nclient = \"127.0.0.1:{}\"\n\
         peer = \"127.0.0.1:{}\"\ndata = \"1\"\n",
        base_port + 1,
        base_port + 101
    );
    fs::write(data.join("cluster.toml"), old_config).expect("a file");
    let elsewhere = |script: &mut Command| {
        let other_port = free_base_port();
        run(script.args(["1", "--base-port", &other_port.to_string()]))
    };
    let config = data.join("cluster.toml");
    let mut by_hand = raft_server(&["serve", "--id", "1", "--config"]);
    let init = raft_server(&["init", "--id", "1", "--config"]).arg(&config).output();
    assert!(init.expect("start the program").status.success());

    let mut server = by_hand.arg(&config).stderr(Stdio::null()).spawn().expect("start the program");
    let lock = data.join("1/LOCK");
    while fs::read_to_string(&lock).unwrap_or_default().trim() != server.id().to_string() {
        assert!(server.try_wait().expect("file or process access").is_none(), "the server exited");
        thread::sleep(Duration::from_millis(5));
    }
    let (code, _, stderr) = elsewhere(&mut script_in(directory.path()));
    assert_eq!(code, Some(4), "{stderr}");
    assert!(stderr.contains(&format!("kill {}", server.id())), "{stderr}");
    server.kill().expect("file or process access");
    server.wait().expect("file or process access");

    let _other_program = TcpListener::bind(("127.0.0.1", base_port + 1));
    let mut script = script_in(directory.path());
    script.env("RAFT_SERVER_ID", "7").env("RAFT_SERVER_DATA", directory.path().join("wrong"));
    script.env_remove("RUST_LOG").stdout(Stdio::piped()).stderr(Stdio::piped());
    let other_port = free_base_port();
    let mut running =
        script.args(["1", "--base-port", &other_port.to_string()]).spawn().expect("start bash");
    let message = BufReader::new(running.stdout.take().expect("a pipe"));
    let mut lines = message.lines().map_while(Result::ok);
    let position = lines.position(|line| line.contains("The cluster is up"));
    let Some(lines_before) = position else { panic!("{:?}", running.wait_with_output()) };
    assert!(!directory.path().join("wrong").exists());
    rustix::process::kill_process(
        rustix::process::Pid::from_child(&running),
        rustix::process::Signal::TERM,
    )
    .expect("file or process access");
    let ended = running.wait_with_output().expect("file or process access");
    assert!(ended.status.success(), "{ended:?}");
    assert!(lines_before < 6, "the instructions come after {lines_before} lines");
}

#[test]
fn the_script_names_what_is_wrong_in_cluster_toml() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let base_port = free_base_port();
    let mut script = script_in(directory.path());
    fs::write(directory.path().join("cluster.toml"), "[cluster]\nidd = \"x\"\n").expect("a file");
    let (code, _, stderr) = run(script.args(["1", "--base-port", &base_port.to_string()]));
    assert_eq!(code, Some(3));
    assert!(stderr.contains("cluster.toml:2: unknown key `idd`"), "{stderr}");
    assert_eq!(stderr.lines().count(), 1);
    assert!(!directory.path().join("data").exists(), "nothing is created before validation");
}

/// `--clean` runs `rm -r`.
#[test]
fn the_script_cleans_only_what_it_created() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let base_port = free_base_port();
    let precious = directory.path().join("data/1/1/precious");
    fs::create_dir_all(precious.parent().expect("a path")).expect("directories");
    fs::write(&precious, "mine").expect("a file");
    let mut script = script_in(directory.path());
    let (code, _, stderr) =
        run(script.args(["1", "--clean", "--base-port", &base_port.to_string()]));
    assert_eq!(code, Some(4), "{stderr}");
    assert!(precious.exists());
}

/// Two such servers would form a majority that has forgotten everything.
#[test]
fn the_script_does_not_reinitialize_a_server_that_lost_its_data() {
    let directory = tempfile::tempdir().expect("a temporary directory");
    let base_port = free_base_port();
    let data = directory.path().join("data/3");
    fs::create_dir_all(&data).expect("a directory");
    fs::write(data.join("2.log"), "an earlier run\n").expect("a file");
    let mut script = script_in(directory.path());
    let (code, _, stderr) = run(script.args(["3", "--base-port", &base_port.to_string()]));
    assert_eq!(code, Some(4), "{stderr}");
    assert!(stderr.contains("server 2 has lost its data"), "{stderr}");
    assert!(!data.join("2").exists());
}
