//! `[backup]`: backups on a schedule, with retention.

use std::fs;
use std::os::unix::fs::{PermissionsExt, symlink};
use std::path::PathBuf;

use crate::support::{Cluster, LEADER_TIMEOUT, says, text, wait_for};

fn directory(cluster: &Cluster) -> PathBuf {
    cluster.path().join("backups")
}

fn files(cluster: &Cluster) -> Vec<String> {
    let entries = fs::read_dir(directory(cluster)).expect("the backup directory");
    let names = entries.map(|it| it.expect("an entry").file_name().into_string().expect("UTF-8"));
    let mut names: Vec<String> = names.filter(|name| !name.ends_with("-log")).collect();
    names.sort();
    names
}

fn wait_for_log(cluster: &Cluster, words: &str, count: usize) {
    wait_for(words, LEADER_TIMEOUT, || {
        (cluster.log_text(1).matches(words).count() >= count).then_some(())
    });
}

#[test]
fn backups_are_retried_rotated_and_restorable_and_leave_other_files_alone() {
    let cluster = Cluster::prepare(1);
    cluster.set("backup", "directory = \"backups\"\ninterval_s = 3600\nkeep = 2");
    fs::write(directory(&cluster), "a file is in the way").expect("a writable directory");
    cluster.start_all();
    wait_for_log(&cluster, "no scheduled backup in", 1);
    wait_for_log(&cluster, "problem archive-failing", 1);
    assert_eq!(cluster.client(1).retry("SET key value"), "+OK", "the server carries on");

    let name = |rest: &str| format!("{}-{rest}", cluster.id);
    let removed = [
        name("1-20200101T000000Z-1.snap"),
        // Its index makes it older than the kept backups, whatever its date.
        name("1-29990101T000000Z-1.snap"),
        format!(".{}", name("1-1001.partial")),
    ];
    let kept = [
        "1-20200102T000000Z-2.snap",
        "1-20190101T000000Z-1.snap.copy",
        "2-20190101T000000Z-1.snap",
    ];
    let kept = kept.map(name);
    let prepared = cluster.path().join("prepared");
    fs::create_dir(&prepared).expect("a writable directory");
    for name in removed.iter().chain(&kept) {
        fs::write(prepared.join(name), "").expect("a writable directory");
    }
    // The link replaces the file in one step.
    symlink(&prepared, cluster.path().join("link")).expect("a writable directory");
    fs::rename(cluster.path().join("link"), directory(&cluster)).expect("a writable directory");
    wait_for_log(&cluster, "wrote backup=", 1);
    wait_for_log(&cluster, "problem backup-failing has ended", 1);
    let (old, new): (Vec<_>, Vec<_>) =
        files(&cluster).into_iter().partition(|it| kept.contains(it));
    assert_eq!((old.len(), new.len()), (kept.len(), 1), "{old:?} {new:?}");
    let backup = directory(&cluster).join(&new[0]);
    assert_eq!(backup.metadata().expect("it exists").permissions().mode() & 0o777, 0o600);

    let restored = Cluster::prepare(1);
    let output = restored.command("restore", 1, &restored.data(1)).arg(&backup).output();
    let output = output.expect("start the binary");
    assert!(output.status.success(), "{}", text(&output));
    restored.serve(1);
    restored.leader();
    assert_eq!(restored.client(1).retry("GET key"), "+value");
}

#[test]
fn a_restart_takes_no_backup_before_it_is_due() {
    let cluster = Cluster::prepare(1);
    cluster.set("backup", "directory = \"backups\"\ninterval_s = 3\nkeep = 5");
    cluster.start_all();
    wait_for_log(&cluster, "wrote backup=", 1);
    cluster.kill(1);
    let before = files(&cluster).len();
    cluster.serve(1);
    wait_for_log(&cluster, "wrote backup=", before + 1);
    let second_of_minute = |name: &String| -> u64 {
        let (time, _) = name.rsplit_once('Z').expect("a time");
        time[time.len() - 2..].parse().expect("seconds")
    };
    let names = files(&cluster);
    let seconds: Vec<u64> =
        names.iter().filter(|it| it.ends_with(".snap")).map(second_of_minute).collect();
    assert!(seconds.len() >= 2, "{names:?}");
    assert!(seconds.windows(2).all(|two| (60 + two[1] - two[0]) % 60 >= 3), "{names:?}");
}

#[test]
fn a_cluster_that_was_founded_anew_keeps_the_backups_of_the_lost_one() {
    let cluster = Cluster::prepare(1);
    cluster.set("backup", "directory = \"backups\"\ninterval_s = 3600\nkeep = 1");
    let lost = format!("{}-1-20200101T000000Z-5000.snap", cluster.id);
    fs::create_dir(directory(&cluster)).expect("a writable directory");
    fs::write(directory(&cluster).join(&lost), "").expect("a writable directory");
    cluster.start_all();
    wait_for_log(&cluster, "was founded anew and has no keys", 1);
    let backups = || files(&cluster).into_iter().filter(|name| name.ends_with(".snap"));
    assert_eq!(backups().count(), 1, "an empty cluster is not backed up");

    assert_eq!(cluster.client(1).retry("SET key value"), "+OK");
    wait_for_log(&cluster, "wrote backup=", 1);
    assert_eq!((backups().count(), backups().next()), (2, Some(lost)));
}

#[test]
fn a_directory_inside_the_data_directory_is_refused() {
    let cluster = Cluster::prepare(1);
    cluster.init(1);
    symlink(cluster.data(1), cluster.path().join("link")).expect("a writable directory");
    let plain = fs::read_to_string(cluster.config()).expect("read cluster.toml");
    for directory in ["data-{id}", "missing/../data-1/backups", "link/backups"] {
        fs::write(cluster.config(), &plain).expect("a writable directory");
        cluster.set("backup", &format!("directory = \"{directory}\""));
        let output = cluster.serve_refused(1, &cluster.data(1));
        assert_eq!(output.status.code(), Some(3), "{}", text(&output));
        assert!(text(&output).contains("is inside the data directory"), "{}", text(&output));
    }
}

/// Takes a snapshot, and lets `damage` change its bytes.
fn damage_snapshot(cluster: &Cluster, damage: fn(&mut Vec<u8>)) {
    assert_eq!(cluster.client(1).retry("SAVE"), "+OK");
    let entries = fs::read_dir(cluster.data(1).join("snapshots")).expect("the snapshots");
    let paths = entries.map(|it| it.expect("an entry").path());
    let path = paths.filter(|it| it.extension().is_some_and(|it| it == "snap")).max();
    let path = path.expect("a snapshot");
    let mut bytes = fs::read(&path).expect("a readable file");
    damage(&mut bytes);
    fs::write(path, bytes).expect("a writable file");
}

/// The scrub advises a backup when it finds damage on the only server.
#[test]
fn an_idle_server_with_a_damaged_snapshot_is_backed_up_from_its_memory() {
    let cluster = Cluster::prepare(1);
    cluster.set("backup", "directory = \"backups\"");
    fs::write(directory(&cluster), "a file is in the way").expect("a writable directory");
    cluster.start_all();
    assert_eq!(cluster.client(1).retry("SET key value"), "+OK");
    let flip: fn(&mut Vec<u8>) = |bytes| *bytes.last_mut().expect("a byte") ^= 1;
    for damage in [flip, |bytes| bytes.truncate(10)] {
        damage_snapshot(&cluster, damage);
        says(&cluster, "backup --to rescue.snap --force", 0, "keys=1");
    }
    says(&cluster, "restore rescue.snap --replace --id 1 --data copy", 0, "keys=1");

    damage_snapshot(&cluster, flip);
    fs::remove_file(directory(&cluster)).expect("a writable directory");
    wait_for("a backup", 3 * LEADER_TIMEOUT, || {
        cluster.log_text(1).contains("wrote backup=").then_some(())
    });
}

#[test]
fn a_server_without_backups_says_so_without_a_warning_until_they_are_set_up() {
    let cluster = Cluster::start(1);
    wait_for_log(&cluster, "problem backups-off", 1);
    let log = cluster.log_text(1);
    assert!(log.lines().any(|it| it.contains("backups-off") && it.contains("INFO")), "{log}");
    cluster.set("backup", "directory = \"backups\"");
    cluster.restart(1);
    wait_for_log(&cluster, "wrote backup=", 1);
    assert_eq!(cluster.log_text(1).matches("problem backups-off").count(), 1);
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_volume_that_has_gone_is_a_problem_until_it_returns_or_its_record_is_deleted() {
    let cluster = Cluster::prepare(1);
    cluster.set("backup", "directory = \"backups\"\ninterval_s = 1\nkeep = 1");
    cluster.start_all();
    wait_for_log(&cluster, "wrote backup=", 2);
    let missing = "problem backups-missing:";
    let ended = "problem backups-missing has ended";
    assert!(!cluster.log_text(1).contains(missing), "retention is no problem");
    let volume = cluster.path().join("volume");
    let unmount = || {
        cluster.kill(1);
        fs::rename(directory(&cluster), &volume).expect("a writable directory");
        cluster.serve(1);
    };
    unmount();
    wait_for_log(&cluster, missing, 1);
    // The backups below the mount point do not hide the problem from the next start.
    let written = cluster.log_text(1).matches("wrote backup=").count();
    wait_for_log(&cluster, "wrote backup=", written + 1);
    cluster.restart(1);
    wait_for_log(&cluster, missing, 2);

    cluster.pause(1);
    fs::remove_dir_all(directory(&cluster)).expect("a writable directory");
    fs::rename(&volume, directory(&cluster)).expect("a writable directory");
    cluster.resume(1);
    wait_for_log(&cluster, ended, 1);

    unmount();
    wait_for_log(&cluster, missing, 3);
    fs::remove_file(cluster.data(1).join("backups.json")).expect("the record");
    wait_for_log(&cluster, ended, 2);
}

#[cfg(target_os = "linux")]
#[test]
fn backups_are_rotated_on_a_file_system_that_cannot_sync_a_directory() {
    const SOURCE: &str = r#"
        #include <errno.h>
        #include <stdio.h>
        #include <string.h>
        #include <unistd.h>
        int fsync(int descriptor) {
            char link[64], path[4096] = "";
            snprintf(link, sizeof link, "/proc/self/fd/%d", descriptor);
            if (readlink(link, path, 4000) < 0 || !strstr(path, "/backups")) return 0;
            errno = EINVAL;
            return access(strcat(path, "/."), F_OK) == 0 ? -1 : 0;
        }
    "#;
    let build = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let library = crate::support::build_library(build.path(), SOURCE);
    let cluster = Cluster::prepare(1);
    cluster.set("backup", "directory = \"backups\"\ninterval_s = 1\nkeep = 1");
    cluster.init(1);
    cluster.serve_after(1, &format!("export LD_PRELOAD='{}'", library.display()));
    wait_for_log(&cluster, "wrote backup=", 1);
    let first = files(&cluster).into_iter().find(|it| it.ends_with(".snap")).expect("a backup");
    wait_for("retention", LEADER_TIMEOUT, || (!files(&cluster).contains(&first)).then_some(()));
    assert!(!cluster.log_text(1).contains("-failing"));
}
