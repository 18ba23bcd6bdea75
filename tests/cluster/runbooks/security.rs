//! Certificates and passwords.

use std::fs;

use rustix::process::Signal;

use super::hosts::{Hosts, TIMEOUT};
use super::page::Runbook;
use super::site::{ALL, Site};
use super::{DEPLOY, LOST_PASSWORD, OTHER_CA, RENEW, SECURE};
use crate::support::wait_for;

#[test]
#[ignore = "needs root"]
fn a_cluster_is_secured_and_gets_new_certificates_and_a_new_password() {
    let site = Site::new(Hosts::new(3, 12), "raft-server serve --bootstrap".to_owned());
    site.run(1, "raft-server generate config --hosts host1,host2,host3 > cluster.toml");
    site.configure(Runbook::open(SECURE).settings());
    // The section refers to one step for a new cluster. Another test runs all of those steps.
    let mut setup = Runbook::open(DEPLOY);
    setup.until("> password");
    site.run_all(1, setup.until("serve --bootstrap"));
    setup.rest();
    site.launch();

    let renew = Runbook::open(RENEW);
    let steps = ["--renew", "--rotate-ca add", "--rotate-ca switch", "--rotate-ca finish"];
    for step in steps {
        let command = renew.inline(&format!("certs {step}"));
        let loads = |host| site.processes.log_text(host).matches("certificates reloaded").count();
        let before = ALL.map(loads);
        site.run(1, &format!("raft-server {}", command.trim_start_matches("raft-server ")));
        (2..=3).for_each(|host| site.give_files(host));
        for host in ALL {
            wait_for("new certificates", TIMEOUT, || {
                (loads(host) > before[host - 1]).then_some(())
            });
        }
        site.assert_serves(&ALL);
    }

    fs::write(site.file(1, "new-password"), "a new password, of some length\n").expect("a file");
    site.run(1, &Runbook::open(LOST_PASSWORD).next("reset-password"));
    site.processes.signal(1, Signal::HUP);
    site.processes.wait_for_log(1, "the user default has been reset");
    assert!(site.ask(2, "GET first").contains("WRONGPASS"));
    site.run(1, "cp new-password password");
    (2..=3).for_each(|host| site.give_files(host));
    site.assert_serves(&ALL);
}

#[test]
#[ignore = "needs root"]
fn certificates_from_openssl_work_beside_those_that_certs_signs_with_the_same_ca() {
    let site = Site::prepare(3, 13);
    site.configure("[cluster]\nid = 'blue'");
    let commands = Runbook::open(OTHER_CA).rest().join("\n");
    site.run(1, &format!("rm tls/*; cd tls\n{commands}"));
    let certificate = || fs::read(site.file(1, "tls/server-3.pem")).expect("a certificate");
    let from_openssl = certificate();
    site.run(1, "raft-server certs");
    assert_eq!(certificate(), from_openssl);
    site.launch();
    site.assert_serves(&ALL);
}
