//! The steps for systemd. There is no systemd on these hosts, so the test starts the unit's command
//! as the unit's user.

use super::page::Runbook;
use super::site::{ALL, Site};
use super::{BENCHMARK, SYSTEMD};

/// Checks that the unit exists, and starts nothing.
const SYSTEMCTL: &str = "#!/bin/bash\ntest -f \"/etc/systemd/system/${*: -1}.service\"\n";

#[test]
#[ignore = "root: creates namespaces"]
fn the_servers_run_as_their_own_user_and_cannot_change_their_files() {
    let site = Site::prepare(3, 14);
    (2..=3).for_each(|host| site.give_files(host));
    for host in ALL {
        site.provide(host, "systemctl", SYSTEMCTL);
        site.run(host, "mkdir -p /etc/systemd/system");
        let mut steps = Runbook::open(SYSTEMD).rest();
        if host == 3 {
            // This host follows the comments in the unit instead.
            steps.truncate(steps.iter().position(|it| it.contains("useradd")).expect("a step"));
            steps.push("mkdir /etc/raft-server; cp -r ./* /etc/raft-server".to_owned());
            let comments = "sed -n 's/^#   //p' /etc/systemd/system/raft-server.service";
            steps.push(format!("{comments} | bash -e"));
        }
        site.run_all(host, steps);
        let unit = site.run(host, "cat /etc/systemd/system/raft-server.service");
        let value = |key| unit.lines().find_map(|line| line.strip_prefix(key)).expect(key);
        let user = value("User=");
        let as_user = format!("setpriv --reuid {user} --regid {user} --init-groups");
        site.start(host, &format!("{as_user} {}", value("ExecStart=")));
        let writable = site.run(host, &format!("{as_user} find /etc/raft-server -writable"));
        assert_eq!(writable, "");
        let as_other = "setpriv --reuid 65534 --regid 65534 --clear-groups";
        assert!(!site.try_run(host, &format!("{as_other} ls /etc/raft-server")).status.success());
    }
    site.wait_ready(1);
    site.start_application(Some(site.credentials()));
    site.run_all(1, Runbook::open(BENCHMARK).rest());
    site.assert_serves(&ALL);
}
