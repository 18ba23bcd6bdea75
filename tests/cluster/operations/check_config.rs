//! `serve --check-config` agrees with `serve`, and changes nothing.

use std::fs;
use std::net::TcpListener;
use std::time::Duration;

use crate::support::{Authority, Cluster, free_ports, output_within, text, wait_for};

const TIMEOUT: Duration = Duration::from_secs(30);

/// The exit code and the output of `serve` with these options.
fn serve(cluster: &Cluster, options: &str) -> (i32, String) {
    let mut command = cluster.command("serve", 1, &cluster.data(1));
    command.args(options.split_whitespace());
    let output = output_within(command, TIMEOUT);
    (output.status.code().expect("an exit code"), text(&output))
}

#[track_caller]
fn assert_check(cluster: &Cluster, options: &str, code: i32, words: &str) {
    let (actual, output) = serve(cluster, &format!("{options} --check-config"));
    assert!(actual == code && output.contains(words), "{options}: {actual}: {output}");
}

#[track_caller]
fn assert_both_refuse(cluster: &Cluster, options: &str, code: i32, words: &str) {
    assert_check(cluster, options, code, words);
    let (actual, output) = serve(cluster, options);
    assert!(actual == code && output.contains(words), "serve {options}: {actual}: {output}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn an_unusable_password_or_certificate_is_refused_before_a_cluster_is_founded() {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_tls("");
    cluster.enable_password("");
    assert_check(&cluster, "--bootstrap", 0, "valid until");
    let other_key = Authority::new().issue(&cluster.subject(1)).key;
    for (file, contents, words) in [
        (cluster.password_file(), "", "the password file is empty"),
        (cluster.password_file(), "# production\nsecret\n", "only one line"),
        (cluster.key_file(1), other_key.as_str(), "it is not the key of"),
        (cluster.certificate_file(1), other_key.as_str(), "no certificate in PEM form"),
        (cluster.ca_file(), "", "it is empty"),
    ] {
        let good = fs::read(&file).expect("a file");
        fs::write(&file, contents).expect("a writable directory");
        assert_both_refuse(&cluster, "--bootstrap", 3, words);
        assert_check(&cluster, "", 3, words);
        fs::remove_file(&file).expect("a file");
        assert_both_refuse(&cluster, "--join", 3, "No such file");
        fs::create_dir(&file).expect("a writable directory");
        assert_both_refuse(&cluster, "--bootstrap", 3, "it is a directory");
        fs::remove_dir(&file).expect("a directory");
        fs::write(&file, good).expect("a writable directory");
    }
    assert!(!cluster.data(1).exists());
    fs::write(cluster.password_file(), "secret \r\n").expect("a writable directory");
    assert_check(&cluster, "--bootstrap", 0, "begins or ends with a space");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_password_file_is_needed_only_until_the_server_has_stored_a_password() {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_password("");
    cluster.init(1);
    fs::remove_file(cluster.password_file()).expect("a file");
    assert_both_refuse(&cluster, "", 3, "cannot read the password");

    cluster.enable_password("");
    cluster.serve(1);
    cluster.wait_for_first_password();
    fs::remove_file(cluster.password_file()).expect("a file");
    // The server is running, and has its ports and its directory.
    assert_check(&cluster, "--bootstrap", 0, "cannot rejoin with an empty disk");
    cluster.client(1).retry("RAFT SNAPSHOT");
    wait_for("a snapshot", TIMEOUT, || cluster.status(1).filter(|status| status.snapshot > 0));
    cluster.kill(1);
    assert_check(&cluster, "", 0, "password_file is ignored");
}

#[test]
fn addresses_and_directories_are_checked_on_the_servers_host() {
    let cluster = Cluster::prepare_open(1);
    assert_check(&cluster, "", 0, "may not be the server's host");
    cluster.init(1);
    assert_check(&cluster, "", 0, "# this server");

    let listener = TcpListener::bind("127.0.0.1:0").expect("a free port");
    let taken = listener.local_addr().expect("it is bound");
    let free = free_ports(1)[0];
    assert_both_refuse(&cluster, &format!("--http-listen {taken}"), 6, "is in use");
    let overlap = format!("--client-listen 127.0.0.1:{free} --peer-listen 0.0.0.0:{free}");
    if cfg!(target_os = "linux") {
        assert_both_refuse(&cluster, &overlap, 6, "is in use");
    } else {
        // With SO_REUSEADDR, macOS lets a server listen on both addresses.
        assert_check(&cluster, &overlap, 6, "is in use");
    }
    // No host has an address from the range for documentation.
    assert_both_refuse(&cluster, "--peer-listen 192.0.2.1:7101", 1, "cannot listen on 192.0.2.1");

    cluster.set("backup", "directory = \"backups/daily\"");
    assert_check(&cluster, "", 0, "backups/daily");
    assert!(!cluster.path().join("backups").exists());
    fs::write(cluster.path().join("backups"), "").expect("a writable directory");
    assert_check(&cluster, "", 3, "no backup can be written there");
    cluster.replace_section("backup", None);

    cluster.replace_section("cluster", Some("id = \"other\""));
    assert_both_refuse(&cluster, "", 4, "has cluster id");
    fs::remove_file(cluster.data(1).join("identity.json")).expect("a file");
    assert_both_refuse(&cluster, "--join", 4, "is not empty");
}
