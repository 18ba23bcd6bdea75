//! Whose certificates are accepted, and how they are replaced.

use std::io;

use super::{expect_log, open, start};
use crate::support::{
    Access, Authority, Cluster, Connection, Protocol, REPLY_TIMEOUT, Subject, succeed, tool,
    wait_for, write_private,
};

/// Connects and sends a request. In TLS 1.3 only the reply shows that the client was accepted.
fn call(cluster: &Cluster, access: &Access, request: &str) -> io::Result<String> {
    let address = cluster.address(1);
    let mut connection =
        Connection::try_open_with(&address, access, Protocol::Line, REPLY_TIMEOUT)?;
    connection.try_send(&format!("{request}\n"))?;
    Ok(connection.try_reply()?.concat())
}

/// A client that trusts only this CA.
fn trusting(cluster: &Cluster, authority: &Authority) -> Access {
    let file = cluster.path().join(format!("trusted-{}.pem", fastrand::u64(..)));
    write_private(&file, &authority.certificate);
    Access { ca_file: Some(file), ..cluster.access(1) }
}

#[test]
fn a_refused_certificate_is_logged_with_the_reason() {
    let cluster = start("client_certificates = true");
    let ours = cluster.authority();
    let foreign = Authority::new();
    let app = Subject::client("app");
    let with = |identity| cluster.access(1).with_identity(identity);
    let only_for_servers = Subject { client_auth: false, server_auth: true, ..app.clone() };
    for (access, reason) in [
        (with(None), "no certificate"),
        (with(Some(ours.issue(&app.clone().expired()))), "expired"),
        (with(Some(foreign.issue(&app))), "unknown issuer"),
        (with(Some(ours.issue(&only_for_servers))), "extended key usage"),
        (trusting(&cluster, &foreign), "refused our certificate"),
    ] {
        call(&cluster, &access, "SET a 1").expect_err(reason);
        expect_log(&cluster, &["refusing client 127.0.0.1:", reason]);
    }
    assert_eq!(call(&cluster, &with(Some(ours.issue(&app))), "GET a").expect("it is valid"), "_");
}

#[test]
fn the_warning_before_expiry_names_the_command_that_renews() {
    let cluster = super::prepare("");
    let certs = ["certs", "--days", "5"];
    std::fs::remove_dir_all(cluster.path().join("tls")).expect("a directory");
    succeed(tool(&certs).current_dir(cluster.path()));
    cluster.start_all();
    expect_log(&cluster, &["expires within days=5", "`raft-server certs --renew --id 1`"]);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_reload_rotates_the_ca_for_new_connections_and_keeps_the_open_ones() {
    let cluster = start("client_certificates = true");
    let old = cluster.authority();
    let new = Authority::new();
    let client = |trusted, issuer: &Authority| {
        trusting(&cluster, trusted).with_identity(Some(issuer.issue(&Subject::client("app"))))
    };
    let is_served = |access: &Access| call(&cluster, access, "PING").is_ok_and(|it| it == "+PONG");
    let change = |files: &dyn Fn(), what: &str, access: &Access, is_wanted: bool| {
        assert_ne!(is_served(access), is_wanted, "before the change: {what}");
        files();
        cluster.reload(1);
        wait_for(what, REPLY_TIMEOUT, || (is_served(access) == is_wanted).then_some(()));
    };
    let mut first = open(&cluster);
    assert_eq!(first.call("INCR n"), ":1");

    let trust_both = || cluster.trust(&[old, &new]);
    change(&trust_both, "clients of the new CA are accepted", &client(old, &new), true);
    assert!(is_served(&client(old, old)));

    let install = || cluster.install(1, &new.issue(&cluster.subject(1)));
    change(&install, "the new certificate is presented", &client(&new, old), true);

    let trust_new = || cluster.trust(&[&new]);
    change(&trust_new, "clients of the old CA are refused", &client(&new, old), false);
    assert!(is_served(&client(&new, &new)));
    assert_eq!(first.call("INCR n"), ":2");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn new_files_are_noticed_without_a_signal_once_they_belong_together() {
    let cluster = start("");
    let old = cluster.authority();
    let new = Authority::new();
    let is_from = |issuer| call(&cluster, &trusting(&cluster, issuer), "PING").is_ok();
    let renewed = new.issue(&cluster.subject(1));
    cluster.trust(&[old, &new]);
    write_private(&cluster.certificate_file(1), &renewed.certificate);
    expect_log(&cluster, &["the old ones stay", "it is not the key of"]);
    assert!(is_from(old) && !is_from(&new));
    write_private(&cluster.key_file(1), &renewed.key);
    wait_for("the new certificate", REPLY_TIMEOUT, || is_from(&new).then_some(()));
}
