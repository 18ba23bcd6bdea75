//! Every failed sync ends the server or the command with exit code 7.
//!
//! A preloaded library makes one chosen sync fail. It is built with `cc`, which Rust needs anyway.

use std::fs;
use std::path::PathBuf;
use std::process::Command;
use std::time::Duration;

use tempfile::TempDir;

use crate::support::{Cluster, build_library, output_within, text, tool, wait_for};

const DISK_ERROR: Option<i32> = Some(7);
const TIMEOUT: Duration = Duration::from_secs(20);

/// The file `$SYNC_RULE` holds a number `n` and a text. Of the syncs whose path contains the text,
/// the `n`-th fails, and the library then removes the file.
const SOURCE: &str = r#"
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

static int seen;

int fsync(int descriptor) {
    char link[64], path[4096] = "", text[256] = "";
    int nth = 0;
    FILE *rule = fopen(getenv("SYNC_RULE"), "r");
    if (!rule) return 0;
    int fields = fscanf(rule, "%d %255s", &nth, text);
    fclose(rule);
    snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
    if (fields != 2 || readlink(link, path, sizeof path - 2) < 0) return 0;
    if (!strstr(strcat(path, "$"), text) || __sync_add_and_fetch(&seen, 1) != nth) return 0;
    unlink(getenv("SYNC_RULE"));
    errno = EIO;
    return -1;
}

int fdatasync(int descriptor) { return fsync(descriptor); }
"#;

struct FailingSync {
    library: PathBuf,
    rule: PathBuf,
    _directory: TempDir,
}

impl FailingSync {
    fn build() -> FailingSync {
        // The cluster's file system may be mounted with `noexec`.
        let temporary = TempDir::new_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
        let directory = temporary.path();
        let library = build_library(directory, SOURCE);
        FailingSync { library, rule: directory.join("sync-rule"), _directory: temporary }
    }

    /// `$` in `part` matches the end of a path.
    fn arm(&self, nth: usize, part: &str) {
        fs::write(&self.rule, format!("{nth} {part}")).expect("a writable directory");
    }

    fn has_failed(&self) -> bool {
        !self.rule.exists()
    }

    fn serve(&self, cluster: &Cluster, id: usize) {
        let library = self.library.display();
        let rule = self.rule.display();
        cluster.serve_after(id, &format!("export LD_PRELOAD='{library}' SYNC_RULE='{rule}'"));
    }

    /// Runs a command with its first sync failing, then its second, until it has no more.
    fn fail_each(&self, mut command: impl FnMut(usize) -> Command) {
        for nth in 1.. {
            self.arm(nth, "/");
            let mut command = command(nth);
            command.env("LD_PRELOAD", &self.library).env("SYNC_RULE", &self.rule);
            let output = output_within(command, TIMEOUT);
            if !self.has_failed() {
                assert!(nth > 2 && output.status.success(), "sync {nth}: {}", text(&output));
                return;
            }
            assert_eq!(output.status.code(), DISK_ERROR, "sync {nth}: {}", text(&output));
        }
    }
}

fn assert_disk_error(cluster: &Cluster, id: usize) {
    let code = cluster.wait_exit(id, TIMEOUT).code();
    let log = cluster.log_text(id);
    assert_eq!(code, DISK_ERROR, "{log}");
    assert!(log.contains("Input/output error"), "{log}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn every_failed_sync_ends_init_backup_and_restore() {
    let cluster = Cluster::start(1);
    let sync = FailingSync::build();
    sync.fail_each(|nth| cluster.command("init", 1, &cluster.path().join(format!("init{nth}"))));
    let backup = cluster.path().join("backup.snap");
    sync.fail_each(|_| {
        let mut command = tool(&["backup", "--force", &cluster.address(1)]);
        command.arg("--to").arg(&backup);
        command
    });
    cluster.kill(1);
    let config = fs::read_to_string(cluster.config()).expect("the configuration exists");
    fs::write(cluster.config(), config.replace(&cluster.id, "restored")).expect("writable");
    sync.fail_each(|nth| {
        let mut command = cluster.command("restore", 1, &cluster.path().join(format!("new{nth}")));
        command.arg(&backup);
        command
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn every_failed_sync_ends_a_starting_server() {
    let cluster = Cluster::prepare(1);
    let sync = FailingSync::build();
    for nth in 1.. {
        cluster.init(1);
        sync.arm(nth, "/");
        sync.serve(&cluster, 1);
        let is_leader = || cluster.status(1).is_some_and(|status| status.committed_in_term);
        wait_for("a failure or a leader", TIMEOUT, || {
            (sync.has_failed() || is_leader()).then_some(())
        });
        if !sync.has_failed() {
            return assert!(nth > 10, "startup syncs every file");
        }
        assert_disk_error(&cluster, 1);
        // What a failed start leaves behind would shift the numbers of the later syncs.
        fs::remove_dir_all(cluster.data(1)).expect("the directory exists");
    }
}

#[test]
fn a_failed_sync_of_a_snapshot_ends_the_server() {
    let cluster = Cluster::prepare(1);
    cluster.init(1);
    let sync = FailingSync::build();
    // The new file, its name, and the removal of the old file's name.
    for (nth, part) in [(1, "/snapshots/"), (1, "/snapshots$"), (2, "/snapshots$")] {
        sync.serve(&cluster, 1);
        let mut client = cluster.client(1);
        client.retry("INCR n");
        let older = || fs::read_dir(cluster.data(1).join("snapshots")).expect("exists").count();
        client.retry("RAFT SNAPSHOT");
        wait_for("one snapshot", TIMEOUT, || (older() == 1).then_some(()));
        sync.arm(nth, part);
        wait_for("the sync fails", TIMEOUT, || {
            client.request("INCR n");
            client.request("RAFT SNAPSHOT");
            sync.has_failed().then_some(())
        });
        assert_disk_error(&cluster, 1);
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_failed_sync_of_the_known_peers_ends_the_server() {
    let cluster = Cluster::prepare(2);
    (1..=2).for_each(|id| cluster.init(id));
    let sync = FailingSync::build();
    // The new version, its name, and the space reserved for the next one.
    let directory = format!("{}$", cluster.data(1).file_name().expect("a name").display());
    for (nth, part) in [(1, "met.json"), (1, directory.as_str()), (2, "met.json")] {
        sync.serve(&cluster, 1);
        wait_for("the server has started", TIMEOUT, || cluster.status(1));
        sync.arm(nth, part);
        cluster.serve(2);
        assert_disk_error(&cluster, 1);
        cluster.kill(2);
    }
}
