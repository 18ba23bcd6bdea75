//! Certificates and passwords.

use std::fs;

use rustix::process::Signal;

use super::hosts::{Hosts, TIMEOUT};
use super::page::Runbook;
use super::site::{ALL, REDIS_CLI, Site};
use super::{DEPLOY, LOST_PASSWORD, RENEW, SECURE, SECURE_WITHOUT_DOWNTIME};
use crate::support::{text, wait_for};

/// A cluster that is in use, and has neither TLS nor a password yet.
fn open_site(network: u32) -> Site {
    let site = Site::new(Hosts::new(3, network), "raft-server serve --bootstrap".to_owned());
    site.run(
        1,
        "raft-server generate config --no-password --hosts host1,host2,host3 > cluster.toml",
    );
    site.configure("[cluster]\nid = 'blue'");
    (2..=3).for_each(|host| site.copy("cluster.toml", 1, host));
    site.start_all();
    site.start_application(None);
    site
}

/// Runs one of the steps for a new cluster. Other tests run all of those steps.
fn create_password_and_certificates(site: &Site) {
    let mut setup = Runbook::open(DEPLOY);
    setup.until("> password");
    site.run_all(1, setup.until("serve --bootstrap"));
    setup.rest();
    (2..=3).for_each(|host| site.give_files(host));
}

fn assert_secured(site: &Site) {
    site.assert_serves(&ALL);
    for host in ALL {
        let get = format!("-h host{host} -p 7001 GET write:0");
        let plain = text(&site.try_run(1, &format!("redis-cli {get}")));
        assert!(plain.contains("this port requires TLS"), "{plain}");
        let anonymous = site.run(1, &format!("redis-cli --tls --cacert tls/ca.pem {get}"));
        assert!(anonymous.starts_with("NOAUTH"), "{anonymous}");
    }
}

#[test]
#[ignore = "root: creates namespaces"]
fn a_cluster_is_secured_and_gets_new_certificates_and_a_new_password() {
    let site = open_site(12);
    secure_without_downtime(&site);
    renew_and_rotate(&site);
    reset_the_password(&site);
}

fn secure_without_downtime(site: &Site) {
    let runbook = Runbook::open(SECURE_WITHOUT_DOWNTIME);
    let optional = ["[tls]", "peers =", "clients ="].map(|words| runbook.inline(words));
    site.configure(&optional.join("\n"));
    create_password_and_certificates(site);
    site.restart_one_at_a_time();
    site.assert_serves(&ALL);

    site.application().set_credentials(site.credentials());
    site.assert_serves(&ALL);

    let status = runbook.inline("status");
    let all_tls = runbook.inline("all TLS");
    wait_for(&all_tls, TIMEOUT, || site.run(1, &status).contains(&all_tls).then_some(()));
    site.run(1, "sed -i /optional/d cluster.toml");
    (2..=3).for_each(|host| site.give_files(host));
    site.restart_one_at_a_time();

    let command = runbook.inline("ACL SETUSER").replace(">PASSWORD", r#"">$(cat password)""#);
    assert_eq!(site.run(1, &format!("{REDIS_CLI} -h host1 {command}")), "OK\n");
    site.configure(Runbook::open(SECURE).settings());
    (2..=3).for_each(|host| site.give_files(host));
    assert_secured(site);
}

fn renew_and_rotate(site: &Site) {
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
        if step.ends_with("add") || step.ends_with("finish") {
            site.application().set_credentials(site.credentials());
        }
        site.assert_serves(&ALL);
    }
}

fn reset_the_password(site: &Site) {
    fs::write(site.file(1, "new-password"), "a-new-password-of-some-length\n").expect("a file");
    site.run(1, &Runbook::open(LOST_PASSWORD).next("reset-password"));
    site.processes.signal(1, Signal::HUP);
    site.processes.wait_for_log(1, "the user default has been reset");
    assert!(site.ask(2, "GET write:0").contains("WRONGPASS"));
    site.run(1, "cp new-password password");
    site.application().set_credentials(site.credentials());
    (2..=3).for_each(|host| site.give_files(host));
    site.assert_serves(&ALL);
}

#[test]
#[ignore = "root: creates namespaces"]
fn certificates_from_openssl_work_beside_those_that_certs_signs_with_the_same_ca() {
    let site = open_site(13);
    site.configure(Runbook::open(SECURE).settings());
    let recipe = concat!(env!("CARGO_MANIFEST_DIR"), "/src/docs/recipes/other_ca.sh");
    site.run(1, &format!("mkdir tls; cd tls; bash '{recipe}'"));
    let certificate = || fs::read(site.file(1, "tls/server-3.pem")).expect("a certificate");
    let from_openssl = certificate();
    create_password_and_certificates(&site);
    assert_eq!(certificate(), from_openssl);
    site.stop_all();
    site.application().set_credentials(site.credentials());
    site.start_all();
    assert_secured(&site);
}
