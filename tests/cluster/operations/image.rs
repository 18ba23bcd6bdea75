//! The image's single server, without an engine. `.ci/soak deployment` runs the real image.

use std::fs;
use std::process::Command;

use crate::support::{
    BINARY, Cluster, Connection, LEADER_TIMEOUT, finish, succeed, text, tool, wait_for,
};

/// Runs the Dockerfile's step that writes the configuration, with the cluster's ports and paths.
fn build() -> Cluster {
    let cluster = Cluster::prepare_open(1);
    cluster.enable_http();
    let dockerfile = succeed(&mut tool(&["generate", "dockerfile"]));
    let step = dockerfile.split("\nRUN ").last().and_then(|it| it.split("\nUSER").next());
    let mut step = step.expect("a step").replace("[::]", "127.0.0.1").replace("/etc/", "");
    let addresses = [cluster.address(1), cluster.peer_address(1), cluster.http_address(1)];
    for (port, address) in [7001, 7101, 7201].into_iter().zip(addresses) {
        step = step.replace(&format!("127.0.0.1:{port}"), &address);
    }
    succeed(Command::new("sh").args(["-c", &step]).current_dir(cluster.path()));
    cluster
}

fn container(cluster: &Cluster, variable: &str, line: &str) -> Command {
    let mut command = Command::new(BINARY);
    command.args(line.split(' ')).current_dir(cluster.path()).env_clear();
    command.env("RAFT_SERVER_CONFIG", "etc/raft-server/cluster.toml");
    command.env("RAFT_SINGLE_CONFIG", "raft-server-single.toml");
    command.env("RAFT_SERVER_HTTP_LISTEN", cluster.http_address(1));
    command.env("RAFT_SERVER_DATA", cluster.data(1)).envs(variable.split_once('='));
    command
}

fn assert_refused(cluster: &Cluster, variable: &str, reason: &str) {
    let output = finish(&mut container(cluster, variable, "serve --bootstrap --id 1"));
    assert!(output.status.code() == Some(3) && text(&output).contains(reason), "{output:?}");
    assert_eq!(String::from_utf8_lossy(&output.stderr).lines().count(), 1);
}

#[test]
fn the_single_server_is_open_only_by_choice() {
    for (variable, reply) in [
        ("RAFT_PASSWORD=secret", "-NOAUTH"),
        ("RAFT_PASSWORD_FILE=file", "-NOAUTH"),
        ("RAFT_NO_PASSWORD=yes", "+OK"),
    ] {
        let cluster = build();
        fs::write(cluster.path().join("file"), "secret\n").expect("a writable directory");
        let passes = |line| finish(&mut container(&cluster, "", line)).status.success();
        cluster.spawn(1, container(&cluster, variable, "serve --bootstrap"));
        wait_for("it is ready", LEADER_TIMEOUT, || {
            passes("container-health --ready").then_some(())
        });
        assert!(Connection::open(&cluster.address(1)).call("SET k v").starts_with(reply));
        succeed(&mut container(&cluster, variable, "backup --to blue.snap"));
        assert!(passes("container-health"));
        cluster.kill(1);
        assert!(!passes("container-health"));
        assert!(passes("restore blue.snap --replace"));
        let file = cluster.path().join("raft-server-single.toml");
        fs::copy(file, cluster.path().join("copy")).expect("a writable directory");
        for variable in ["", "RAFT_SERVER_CONFIG=copy", "RAFT_PASSWORD=", "RAFT_NO_PASSWORD=no"] {
            assert_refused(&cluster, variable, "set RAFT_PASSWORD");
        }
    }
}

#[test]
fn a_mounted_file_takes_its_first_password_from_the_variables_unless_it_has_its_own() {
    for (variable, section, password) in [
        ("RAFT_PASSWORD=secret", "", "secret"),
        ("RAFT_PASSWORD_FILE=file", "[auth]\ntimeout_ms = 5000", "secret"),
        ("RAFT_PASSWORD_FILE=file", "[auth]\npassword_file = 'own'", "own-secret"),
    ] {
        let cluster = build();
        let single = fs::read_to_string(cluster.path().join("raft-server-single.toml"));
        let config = single.expect("the step wrote it").replace("single-container", "blue");
        let mount = cluster.path().join("etc/raft-server");
        fs::create_dir_all(&mount).expect("a writable directory");
        fs::write(mount.join("cluster.toml"), config + section).expect("a writable directory");
        fs::write(mount.join("own"), "own-secret\n").expect("a writable directory");
        fs::write(cluster.path().join("file"), "secret\n").expect("a writable directory");
        cluster.spawn(1, container(&cluster, variable, "serve --bootstrap --id 1"));
        wait_for("it is ready", LEADER_TIMEOUT, || {
            let health = finish(&mut container(&cluster, "", "container-health --ready"));
            health.status.success().then_some(())
        });
        let mut client = Connection::open(&cluster.address(1));
        assert!(client.call("SET k v").starts_with("-NOAUTH"), "{variable} {section}");
        assert!(client.call(&format!("AUTH {password}")).starts_with("+OK"), "{section}");
        succeed(&mut container(&cluster, variable, "backup --to blue.snap"));
    }
}

#[test]
fn the_single_server_does_not_stand_in_for_a_member_of_a_cluster() {
    let cluster = build();
    assert_refused(&cluster, "RAFT_SERVER_CONFIG=mistyped.toml", "mistyped.toml");
    cluster.init(1);
    assert_refused(&cluster, "RAFT_NO_PASSWORD=yes", "the volume belongs to the cluster");
    // A member need not have an HTTP port.
    succeed(&mut container(&cluster, "", "container-health"));
}
