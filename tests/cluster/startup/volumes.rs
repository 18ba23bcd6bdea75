//! Servers on what container platforms provide: a volume's root, its permissions, and service
//! variables (S47).

use std::fs::{self, File, Permissions};
use std::os::unix::fs::{MetadataExt, PermissionsExt, symlink};
use std::path::Path;
use std::process::Command;

use crate::support::{BINARY, Cluster, finish, text};

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, Permissions::from_mode(mode)).expect("the test owns it");
}

/// Makes server 1's data directory a link to the root of a new volume.
fn mount_volume(cluster: &Cluster) {
    let volume = cluster.path().join("volume");
    for name in ["lost+found", ".snapshot/hourly.0"] {
        fs::create_dir_all(volume.join(name)).expect("a directory");
    }
    // Counted as data, this would exceed the quota.
    let foreign = File::create(volume.join(".snapshot/image")).expect("a file");
    foreign.set_len(1 << 30).expect("a sparse file");
    fs::write(volume.join("aquota.user"), "").expect("a file");
    symlink("nowhere", volume.join(".dangling")).expect("a link");
    set_mode(&volume.join("aquota.user"), 0o000);
    set_mode(&volume.join("lost+found"), 0o500);
    set_mode(&volume, 0o2777);
    fs::create_dir_all(cluster.data(1).parent().expect("a parent")).expect("a directory");
    symlink(volume, cluster.data(1)).expect("a link");
    cluster.set("storage", "quota_bytes = \"512MiB\"");
}

#[test]
fn init_restore_and_serve_accept_the_root_of_a_volume() {
    let succeeds = |command: &mut Command| {
        let output = command.env("RAFT_SERVER_PORT", "tcp://127.0.0.1:1").output().expect("start");
        assert!(output.status.success(), "{}", text(&output));
        text(&output)
    };
    let old = Cluster::prepare(1);
    mount_volume(&old);
    let printed = succeeds(&mut old.command("init", 1, &old.data(1)));
    assert!(printed.contains("warning") && printed.contains("mode 2777"), "{printed}");
    #[cfg(target_os = "linux")]
    assert_eq!(old.data(1).join("journal").metadata().expect("it exists").mode() & 0o7777, 0o2700);
    // What Kubernetes does for `fsGroup` before each start.
    let fs_group = format!("chmod -R g+rw {:?}/", old.data(1));
    old.serve_after(1, &format!("{fs_group}; export RAFT_SERVER_0_SERVICE_PORT=1"));
    assert_eq!(old.client(1).retry("SET color blue"), "+OK");
    old.wait_for_log(1, "can be written by other users");
    let backup = old.path().join("blue.snap");
    succeeds(Command::new(BINARY).args(["backup", &old.address(1), "--to"]).arg(&backup));

    let new = Cluster::prepare(1);
    mount_volume(&new);
    let config = fs::read_to_string(new.config()).expect("a file");
    fs::write(new.config(), config.replacen("id = \"", "id = \"new-", 1)).expect("a file");
    fs::rename(new.config(), new.path().join("..data")).expect("a file");
    symlink("..data", new.config()).expect("a link");
    succeeds(new.command("restore", 1, &new.data(1)).arg(&backup));
    new.serve(1);
    assert_eq!(new.client(1).retry("GET color"), "+blue");
    let left = |name| new.data(1).join(name).symlink_metadata().map(|it| it.size());
    assert_eq!(left(".snapshot/image").expect("it is left alone"), 1 << 30);
}

#[test]
fn a_volume_with_other_files_is_still_refused() {
    let cluster = Cluster::prepare(1);
    mount_volume(&cluster);
    fs::write(cluster.data(1).join("notes.txt"), "").expect("a file");
    let output = cluster.command("init", 1, &cluster.data(1)).output().expect("start");
    assert_eq!(output.status.code(), Some(4), "{}", text(&output));
    assert!(text(&output).contains("notes.txt"), "{}", text(&output));
}

#[test]
fn the_files_of_redis_are_named_with_the_command_that_imports_them() {
    let cluster = Cluster::prepare(1);
    let data = cluster.data(1);
    let advice = "`raft-server import`";
    fs::create_dir_all(data.join("appendonlydir")).expect("a directory");
    for (name, flag) in [("init", None), ("serve", None), ("serve", Some("--bootstrap"))] {
        let output = finish(cluster.command(name, 1, &data).args(flag));
        assert!(output.status.code() == Some(4) && text(&output).contains(advice), "{output:?}");
    }
    fs::remove_dir(data.join("appendonlydir")).expect("a directory");
    cluster.init(1);
    fs::write(data.join("dump.rdb"), "").expect("a file");
    cluster.serve(1);
    cluster.wait_for_log(1, "dump.rdb is data of Redis");
    assert_eq!(cluster.client(1).retry("SET color blue"), "+OK");
}
