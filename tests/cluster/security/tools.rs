//! `certs`, and the other subcommands against a secure cluster.

use std::fs::{self, File};
use std::process::{Command, Stdio};

use crate::support::{
    Authority, BINARY, Cluster, Connection, LEADER_TIMEOUT, Load, PASSWORD, Subject, let_load_run,
    text, wait_for, write_private,
};

const DENIED: i32 = 9;

/// The tools, each with a short run. `@` stands for the first server's address.
const TOOLS: [&str; 4] = [
    "status @ --wait-ready 20",
    "backup @ --force --to backup.snap",
    "bench @ --clients 3 --requests 60 --reads 50",
    "bench @ --clients 3 --requests 60 --to spread --protocol line",
];

/// Runs a command line in the cluster's directory, checks its exit code, and returns its output.
/// Words before the program's arguments may set variables, as in a shell.
fn run(cluster: &Cluster, line: &str, code: i32) -> String {
    let mut command = Command::new(BINARY);
    command.current_dir(cluster.path()).env_remove("RAFT_PASSWORD").env_remove("REDISCLI_AUTH");
    command.stdin(File::open(cluster.password_file()).map_or(Stdio::null(), Stdio::from));
    for word in line.split_whitespace() {
        match word.split_once('=') {
            Some((name, value)) => command.env(name, value),
            None => command.arg(word.replace('@', &cluster.address(1))),
        };
    }
    let output = command.output().expect("start the binary");
    assert_eq!(output.status.code(), Some(code), "{line}: {}", text(&output));
    text(&output)
}

fn assert_all_fail(cluster: &Cluster, options: &str, code: i32, expected: &str) {
    for tool in TOOLS {
        let output = run(cluster, &format!("{tool} {options}"), code);
        assert!(output.contains(expected), "{tool} {options}: no {expected:?} in {output}");
    }
}

fn start_with_files_from_certs(count: usize, tls: &str) -> Cluster {
    let cluster = Cluster::prepare(count);
    cluster.replace_section("tls", Some(tls));
    if cluster.ca_file().exists() {
        fs::remove_dir_all(cluster.path().join("tls")).expect("a directory");
    }
    run(&cluster, "certs --client app", 0);
    cluster.enable_password("");
    cluster.start_all();
    cluster
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_tools_work_with_tls_and_a_password_and_say_why_they_are_denied() {
    let cluster = start_with_files_from_certs(1, "");
    let tls = "--cacert tls/ca.pem";
    for (tool, login) in TOOLS.iter().zip([
        "--password-file password".to_owned(),
        "--password-file - --sni localhost".to_owned(),
        format!("REDISCLI_AUTH={PASSWORD}"),
        format!("RAFT_PASSWORD={PASSWORD} REDISCLI_AUTH=stale"),
    ]) {
        run(&cluster, &format!("{tool} {tls} {login}"), 0);
    }
    assert!(run(&cluster, "status --config cluster.toml", 0).contains("leader"));
    // Each reply spans many TLS records, and several reads.
    let large = "--clients 1 --pipeline 3 --requests 6 --keys 1 --fill --value-bytes 300KiB";
    run(&cluster, &format!("bench --config cluster.toml {large} --reads 100"), 0);

    write_private(&cluster.path().join("other.pem"), &Authority::new().certificate);
    assert_all_fail(&cluster, "", DENIED, "accepts only TLS");
    assert_all_fail(&cluster, "--cacert other.pem", DENIED, "unknown issuer");
    assert_all_fail(&cluster, &format!("{tls} --sni db.example"), DENIED, "host db.example");
    assert_all_fail(&cluster, tls, DENIED, "needs a password");
    assert_all_fail(&cluster, "--cacert missing.pem", 3, "missing.pem: cannot read");

    let mut admin = Connection::open(&cluster.address(1));
    assert_eq!(admin.call("ACL SETUSER guest on nopass +ping"), "+OK");
    assert_all_fail(&cluster, &format!("{tls} --user guest RAFT_PASSWORD=x"), DENIED, "NOPERM");
    let wrong = run(&cluster, &format!("{} {tls} RAFT_PASSWORD=hunter2", TOOLS[0]), DENIED);
    assert!(wrong.contains("from RAFT_PASSWORD (WRONGPASS)") && !wrong.contains("hunter2"));
}

#[test]
fn the_tools_present_a_client_certificate() {
    let cluster = Cluster::prepare(1);
    cluster.enable_tls("client_certificates = true");
    cluster.start_all();
    let options = format!("--cacert tls/ca.pem RAFT_PASSWORD={PASSWORD}");
    assert_all_fail(&cluster, &options, DENIED, "requires a certificate");
    let certificate = cluster.path().join("app.pem");
    let key = cluster.path().join("app.key");
    let options = format!("{options} --cert app.pem --key app.key");
    cluster.authority().issue(&Subject::client("app").expired()).write(&certificate, &key);
    assert_all_fail(&cluster, &options, DENIED, "expired");
    cluster.authority().issue(&Subject::client("app")).write(&certificate, &key);
    for tool in TOOLS {
        run(&cluster, &format!("{tool} {options}"), 0);
    }
    run(&cluster, "status --config cluster.toml", 0);

    cluster.kill(1);
    cluster.replace_section("tls", None);
    cluster.serve(1);
    cluster.leader();
    let output = run(&cluster, &format!("status @ {options}"), 1);
    assert!(output.contains("does that port use TLS?"), "{output}");
}

#[test]
#[ignore = "slow: runs a load through three reloads and three restarts"]
fn certs_replaces_the_ca_of_a_running_cluster() {
    let cluster = start_with_files_from_certs(3, "");
    fs::copy(cluster.ca_file(), cluster.path().join("first.pem")).expect("a file");
    let reloads = |id| cluster.log_text(id).matches("certificates reloaded").count();
    let observed = Load::mixed(&cluster.addresses()).run(|| {
        for step in ["add", "switch", "finish"] {
            run(&cluster, &format!("certs --rotate-ca {step}"), 0);
            for id in 1..=3 {
                let before = reloads(id);
                cluster.reload(id);
                wait_for("a reload", LEADER_TIMEOUT, || (reloads(id) > before).then_some(()));
            }
            let_load_run();
        }
    });
    observed.check();
    assert_eq!(observed.failures, [""; 0]);
    assert!(run(&cluster, "status @ --cacert first.pem", DENIED).contains("unknown issuer"));
    for id in 1..=3 {
        cluster.restart(id);
        run(&cluster, "status --config cluster.toml --wait-ready 20", 0);
    }
}

#[test]
#[ignore = "tools: needs openssl"]
fn certs_signs_with_a_ca_from_openssl_and_passes_its_strict_checks() {
    let own_ca = "";
    for make_key in [
        own_ca,
        "ecparam -name prime256v1 -genkey",
        "ecparam -name secp384r1 -genkey -noout",
        "genrsa -traditional",
        "genpkey -algorithm rsa",
        "genpkey -algorithm ed25519",
    ] {
        let cluster = Cluster::prepare(1);
        let openssl = |line: &str| {
            let mut command = Command::new("openssl");
            let output = command.args(line.split(' ')).current_dir(cluster.path()).output();
            let output = output.expect("openssl is installed");
            assert!(output.status.success(), "{make_key}: {line}: {}", text(&output));
        };
        if make_key != own_ca {
            openssl(&format!("{make_key} -out ca.key"));
            let usage = "-addext keyUsage=critical,keyCertSign";
            openssl(&format!("req -x509 -key ca.key -subj /O=Us/CN=CA {usage} -out ca.pem"));
        }
        run(&cluster, "certs --out . --client app", 0);
        let verify = "verify -x509_strict -CAfile ca.pem -purpose";
        openssl(&format!("{verify} sslserver -verify_hostname localhost server-1.pem"));
        openssl(&format!("{verify} sslclient server-1.pem client-app.pem"));
    }
}
