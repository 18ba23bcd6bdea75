//! The manual's runbooks, with their commands taken from the pages. Every cluster has TLS, and
//! an [`application`] uses it meanwhile.
//!
//! These tests need root, iproute2, openssl and redis-cli:
//! `cargo test --test cluster -- --ignored runbooks::`.

mod application;
mod backups;
mod client;
mod hosts;
mod members;
mod page;
mod recovery;
mod security;
mod site;
mod systemd;

use std::fs;

use page::{Heading, sections};

const OPERATE: &str = "src/docs/operate";
const README: &str = "README.md";
const SETUP: &str = "src/docs/operate/setup.md";
const MEMBERS: &str = "src/docs/operate/members.md";
const SIZING: &str = "src/docs/operate/sizing.md";
const BACKUPS: &str = "src/docs/operate/backups.md";
const DEPLOYMENT: &str = "src/docs/operate/deployment.md";
const INSPECTING: &str = "src/docs/operate/inspecting.md";
const SECURITY: &str = "src/docs/operate/security.md";
const TROUBLESHOOTING: &str = "src/docs/operate/troubleshooting.md";
const UPGRADING: &str = "src/docs/operate/upgrading.md";
const USERS: &str = "src/docs/operate/users.md";

/// Declares the sections that the tests follow. A constant that no test uses is a warning.
macro_rules! runbooks {
    ($($name:ident = $page:expr, $title:expr;)*) => {
        $(const $name: Heading = ($page, $title);)*
        const TITLES_RUN: &[(&str, &str)] = &[$(($page, $title)),*];
    };
}

runbooks! {
    DEPLOY_BRIEFLY = README, "Deploy it";
    DEPLOY = SETUP, "Deploy on three hosts";
    CHECK = SETUP, "Check a cluster";
    REPLACE_DISK = MEMBERS, "Replace a lost disk";
    ADD_OR_REMOVE = MEMBERS, "Add or remove a server";
    ADD_REPLICA = MEMBERS, "Add a read replica";
    PROMOTE = MEMBERS, "Promote a read replica";
    MOVE_LEADER = MEMBERS, "Move the leader";
    CHANGE_ADDRESS = MEMBERS, "Change a server's address";
    BENCHMARK = SIZING, "Benchmark a cluster";
    RESTART = UPGRADING, "Upgrade or restart";
    BACK_UP = BACKUPS, "Back up";
    SCHEDULE = BACKUPS, "On a schedule";
    RECOVER = BACKUPS, "Recover deleted keys";
    UNDO = BACKUPS, "Roll back the whole cluster";
    UNDO_WITHOUT_BACKUP = BACKUPS, "Without a backup directory";
    SEARCH = INSPECTING, "Search the log";
    RESTORE = BACKUPS, "Restore";
    PIPES = BACKUPS, "Use pipes";
    SECURE = SECURITY, "Secure an existing cluster";
    SECURE_WITHOUT_DOWNTIME = SECURITY, "Without downtime";
    RENEW = SECURITY, "Renew and rotate";
    LOST_PASSWORD = USERS, "A lost password";
    LOST_MAJORITY = TROUBLESHOOTING, "A lost majority";
    SKIP_ENTRY = TROUBLESHOOTING, "An entry that kills every server";
    SYSTEMD = DEPLOYMENT, "systemd";
}

/// The sections whose commands cannot run on these hosts.
const TITLES_NOT_RUN: &[Heading] = &[
    // They build the binary. The tests in `cli` run `dev`.
    (README, "Run a cluster"),
    (SECURITY, "Security"),
    // `.ci/soak deployment` runs them.
    (DEPLOYMENT, "Docker"),
    (DEPLOYMENT, "Compose"),
    (DEPLOYMENT, "Restore with Compose"),
    // `operations::bootstrap::lost_data` runs it.
    (BACKUPS, "If all data is lost"),
    // They need Kubernetes. `operations::namespaces` runs the StatefulSet's command.
    (DEPLOYMENT, "Kubernetes"),
    (DEPLOYMENT, "Restore on Kubernetes"),
    (UPGRADING, "Upgrade on Kubernetes"),
];

#[test]
fn every_section_with_commands_is_run_or_has_a_reason() {
    let directory = fs::read_dir(format!("{}/{OPERATE}", env!("CARGO_MANIFEST_DIR")));
    let names = directory.expect("the manual").map(|entry| entry.expect("a page").file_name());
    let pages = names.map(|name| format!("{OPERATE}/{}", name.to_string_lossy()));
    let mut listed = [TITLES_RUN, TITLES_NOT_RUN].concat();
    for page in pages.chain([README.to_owned()]) {
        for section in sections(&page) {
            let count = listed.len();
            listed.retain(|it| *it != (page.as_str(), section.title.as_str()));
            let is_covered = section.commands.is_empty() || listed.len() < count;
            assert!(is_covered, "no test runs the commands of {:?} in {page}", section.title);
        }
    }
    assert_eq!(listed, [], "these headings no longer exist");
}
