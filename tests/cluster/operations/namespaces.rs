//! Runs the StatefulSet that `raft-server generate kubernetes` prints, without Kubernetes.
//!
//! The command, the environment, the user, the mount paths, the probes and cluster.toml are all
//! read from that output. Each pod has its own network, host name and mounts, and a hosts file
//! takes the place of the cluster's DNS. The tests need root, iproute2 and util-linux:
//! `cargo test --test cluster -- --ignored operations::namespaces::`.

use std::fs;
use std::os::unix::fs::{PermissionsExt, chown};
use std::path::{Path, PathBuf};
use std::process::{Command, Stdio};
use std::time::Duration;

use raft_server::internals::config::ClusterConfig;
use raft_server::internals::storage::directory::read_identity;
use rustix::process::Signal;

use crate::partitions::{Network, run_ip};
use crate::support::{
    Access, BINARY, Client, Cluster, PASSWORD, Protocol, http_get, succeed, wait_for,
};

const TIMEOUT: Duration = Duration::from_secs(30);

/// Does a container runtime's work. `/etc` comes last, because `mount` may need the host's.
const CONTAINER: &str = r#"set -e
name=$1 binary=$2 volume=$3 volume_path=$4 etc=$5 user=$6 backup_path=$7; shift 7
hostname "$name"
mount -t tmpfs none /usr/local/bin
touch /usr/local/bin/raft-server
mount --bind "$binary" /usr/local/bin/raft-server
mount -t tmpfs -o mode=755 none "$(dirname "$volume_path")"
mkdir "$volume_path"
mount --bind "$volume" "$volume_path"
mount -t tmpfs -o mode=755 none "$(dirname "$backup_path")"
mkdir "$backup_path"
mount --bind "$volume.backups" "$backup_path"
mount --bind -o ro "$etc" /etc
cd /
exec setpriv --reuid "$user" --regid "$user" --clear-groups env -i PATH=/usr/local/bin "$@"
"#;

/// The output of `generate kubernetes`.
struct Manifest(String);

impl Manifest {
    /// The value of `key` after the lines of `path`, each of which is the next of its kind.
    fn value(&self, path: &[&str], key: &str) -> &str {
        let mut lines = self.0.lines().map(str::trim);
        for step in path {
            lines.find(|line| line == step).unwrap_or_else(|| panic!("no {step} in {path:?}"));
        }
        let value = lines.find_map(|line| line.strip_prefix(key)?.strip_prefix(": "));
        value.unwrap_or_else(|| panic!("no {key} after {path:?}"))
    }

    /// The lines that are indented under `head`.
    fn block(&self, head: &str) -> Vec<&str> {
        let indent = |line: &str| line.len() - line.trim_start().len();
        let mut lines = self.0.lines().skip_while(|line| line.trim() != head);
        let depth = indent(lines.next().unwrap_or_else(|| panic!("no {head}")));
        lines.take_while(|line| line.is_empty() || indent(line) > depth).map(str::trim).collect()
    }

    /// The container's environment as `NAME=value`.
    fn environment(&self) -> Vec<String> {
        let variable = |pair: &[&str]| {
            let name = pair[0].strip_prefix("- name: ").expect("a name");
            format!("{name}={}", pair[1].strip_prefix("value: ").expect("a plain value"))
        };
        self.block("env:").chunks(2).map(variable).collect()
    }

    fn command(&self) -> Vec<String> {
        assert!(!self.0.contains(" args:"), "the arguments are part of the command");
        serde_json::from_str(self.value(&["containers:"], "command")).expect("a JSON list")
    }

    fn mount_path(&self, volume: &str) -> &str {
        self.value(&["volumeMounts:", &format!("- name: {volume}")], "mountPath")
    }
}

/// Three pods, numbered by their places.
struct StatefulSet {
    manifest: Manifest,
    file: ClusterConfig,
    /// Holds the processes, their logs and the temporary directory.
    processes: Cluster,
    network: Network,
    /// The last byte of each pod's IP address.
    hosts: [usize; 3],
}

impl StatefulSet {
    fn apply(network: Network, is_secure: bool) -> StatefulSet {
        let manifest = Manifest(run(["generate", "kubernetes", "--backups"]
            .into_iter()
            .chain([if is_secure { "--secure" } else { "--no-password" }])));
        let processes = Cluster::prepare_open(3);
        let in_etc = manifest.mount_path("config").strip_prefix("/etc/").expect("a path in /etc");
        let directory = processes.path().join("etc").join(in_etc);
        fs::create_dir_all(&directory).expect("a writable directory");
        let path = directory.join("cluster.toml");
        fs::write(&path, manifest.block("cluster.toml: |").join("\n")).expect("it is writable");
        if is_secure {
            run(["certs", "--config", path.to_str().expect("a UTF-8 path")]);
            fs::write(directory.join("password"), PASSWORD).expect("a writable directory");
        }
        let file = ClusterConfig::load(&path).expect("a valid cluster.toml");
        let set = StatefulSet { manifest, file, processes, network, hosts: [1, 2, 3] };
        let mode = set.manifest.value(&["volumes:"], "defaultMode").split(' ').next();
        let mode = mode.and_then(|mode| mode.parse().ok()).expect("a decimal mode");
        for entry in fs::read_dir(directory).expect("a directory") {
            set.give_to_group(&entry.expect("an entry").path(), mode);
        }
        fs::write(set.etc().join("nsswitch.conf"), "hosts: files\n").expect("it is writable");
        (1..=3).for_each(|place| set.provision_volume(place));
        set
    }

    fn etc(&self) -> PathBuf {
        self.processes.path().join("etc")
    }

    /// What `fsGroup` does.
    fn give_to_group(&self, path: &Path, mode: u32) {
        let group = self.manifest.value(&[], "fsGroup").parse().expect("a number");
        chown(path, Some(0), Some(group)).expect("root privileges");
        fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("root privileges");
    }

    /// Replaces a pod's volume with a freshly formatted one.
    fn provision_volume(&self, place: usize) {
        let volume = self.processes.data(place);
        if volume.exists() {
            fs::remove_dir_all(&volume).expect("root privileges");
        }
        fs::create_dir_all(volume.join("lost+found")).expect("a writable directory");
        self.give_to_group(&volume, 0o2775);
        let backups = volume.with_added_extension("backups");
        fs::create_dir_all(backups.join("lost+found")).expect("a writable directory");
        self.give_to_group(&backups, 0o2775);
    }

    /// Makes the names of these pods resolve, and no others.
    fn publish(&self, places: &[usize]) {
        let line = |place: &usize| {
            let (name, _port) = self.file.servers[place - 1].peer.rsplit_once(':').expect("a port");
            format!("{} {name}\n", self.ip(*place))
        };
        let temporary = self.etc().join("hosts.new");
        fs::write(&temporary, places.iter().map(line).collect::<String>()).expect("it is writable");
        fs::rename(temporary, self.etc().join("hosts")).expect("a writable directory");
    }

    fn ip(&self, place: usize) -> String {
        format!("{}.{}", self.network.subnet, self.hosts[place - 1])
    }

    fn move_to_new_ip(&mut self, place: usize) {
        self.hosts[place - 1] += 10;
        let namespace = self.network.namespace(place);
        run_ip(&format!("-n {namespace} addr flush dev eth0"));
        run_ip(&format!("-n {namespace} addr add {}/24 dev eth0", self.ip(place)));
    }

    fn start(&self, place: usize) {
        let mut container = self.container(place);
        container.args(self.manifest.command());
        self.processes.spawn(place, container);
    }

    fn exec(&self, place: usize, line: &str) -> String {
        succeed(self.container(place).args(line.split_whitespace()))
    }

    fn container(&self, place: usize) -> Command {
        let name = self.manifest.value(&["kind: StatefulSet"], "name");
        let mut command = Command::new("ip");
        command.args(["netns", "exec", &self.network.namespace(place)]);
        command.args(["unshare", "--mount", "--uts", "sh", "-c", CONTAINER, "container"]);
        command.args([&format!("{name}-{}", place - 1), BINARY]).arg(self.processes.data(place));
        command.arg(self.manifest.mount_path("data")).arg(self.etc());
        command.arg(self.manifest.value(&[], "runAsUser")).arg(self.manifest.mount_path("backups"));
        command.args(self.manifest.environment()).stdin(Stdio::null());
        command
    }

    fn wait_for_probe(&self, place: usize, probe: &str, status: u16) {
        let [path, port] = ["path", "port"].map(|key| self.manifest.value(&[probe], key));
        let address = format!("{}:{port}", self.ip(place));
        wait_for(&format!("{path} of place {place} is {status}"), TIMEOUT, || {
            http_get(&address, path, &Access::default()).ok().filter(|it| it.status == status)
        });
    }

    fn wait_until_ready(&self, servers: [u32; 3]) {
        (1..=3).for_each(|place| self.wait_for_probe(place, "readinessProbe:", 200));
        assert_eq!([1, 2, 3].map(|place| self.server_id(place)), servers.map(Some));
    }

    fn server_id(&self, place: usize) -> Option<u32> {
        read_identity(&self.processes.data(place)).ok().map(|identity| identity.server_id.0)
    }

    fn request(&self, place: usize, request: &str) -> String {
        let port = self.manifest.value(&["containers:", "- name: client"], "containerPort");
        let address = format!("{}:{port}", self.ip(place));
        Client::with_protocol(Protocol::Resp, vec![address]).retry(request)
    }
}

fn run<'a>(arguments: impl IntoIterator<Item = &'a str>) -> String {
    succeed(Command::new(BINARY).args(arguments))
}

/// Each pod restores its own backup volume, with the commands of the manual.
fn undo_a_mistake(set: &StatefulSet) {
    let page = include_str!("../../../src/docs/operate/deployment.md");
    let printed = |word| {
        let commands = page.lines().filter_map(|line| line.split(" -- ").nth(1));
        commands.into_iter().find(|it| it.contains(word)).expect(word)
    };
    assert_eq!(set.request(1, "FLUSHALL"), "+OK");
    (1..=3).for_each(|place| assert_eq!(set.request(place, "DBSIZE"), ":0"));
    (1..=3).for_each(|place| set.processes.signal(place, Signal::TERM));
    (1..=3).for_each(|place| assert!(set.processes.wait_exit(place, TIMEOUT).success()));
    let found = set.exec(1, printed("log dump"));
    let index = found.split(" entry ").nth(1).and_then(|it| it.split('@').next());
    let index: u64 = index.and_then(|it| it.parse().ok()).expect(&found);
    for place in 1..=3 {
        set.exec(place, &printed("restore").replace("20516", &(index - 1).to_string()));
        set.start(place);
    }
    set.wait_until_ready([1, 2, 3]);
}

#[test]
#[ignore = "root: creates namespaces"]
fn the_generated_stateful_set_founds_restarts_rejoins_and_stops_without_a_majority() {
    for is_secure in [false, true] {
        let mut set = StatefulSet::apply(Network::new(3, 7), is_secure);
        // The certificates name the hosts, which only the pods can resolve.
        let expect = |set: &StatefulSet, place, request, reply: &str| {
            assert!(is_secure || set.request(place, request) == reply, "{request} at {place}");
        };

        set.publish(&[]);
        (1..=3).for_each(|place| set.start(place));
        for place in 1..=3 {
            set.wait_for_probe(place, "livenessProbe:", 200);
            set.wait_for_probe(place, "readinessProbe:", 503);
        }
        set.publish(&[1, 2, 3]);
        set.wait_until_ready([1, 2, 3]);
        expect(&set, 1, "INCR counter", ":1");
        assert!(!set.processes.log_text(1).contains("written by other users"));

        for place in [3, 2, 1] {
            set.processes.signal(place, Signal::TERM);
            assert!(set.processes.wait_exit(place, TIMEOUT).success());
            set.move_to_new_ip(place);
            set.start(place);
            set.publish(&[1, 2, 3]);
            set.wait_until_ready([1, 2, 3]);
        }
        expect(&set, 2, "INCR counter", ":2");
        if !is_secure {
            undo_a_mistake(&set);
        }

        set.processes.kill(1);
        set.provision_volume(1);
        set.move_to_new_ip(1);
        set.start(1);
        // Its name still stands for the old address.
        wait_for("an admission", TIMEOUT, || set.server_id(1));
        set.publish(&[1, 2, 3]);
        set.wait_until_ready([1001, 2, 3]);
        expect(&set, 1, "INCR counter", ":3");

        [2, 3].into_iter().for_each(|place| set.processes.kill(place));
        for place in [2, 3] {
            set.provision_volume(place);
            set.start(place);
        }
        for place in [2, 3] {
            assert_eq!(set.processes.wait_exit(place, TIMEOUT).code(), Some(4));
            assert!(set.processes.log_text(place).contains("the majority is lost"));
            assert_eq!(set.server_id(place), None);
        }
        set.wait_for_probe(1, "livenessProbe:", 200);
        set.wait_for_probe(1, "readinessProbe:", 503);
    }
}
