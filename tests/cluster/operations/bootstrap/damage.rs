//! A damaged server rejoins as a replacement, and the scrub finds damage before that.

use std::assert_matches;
use std::collections::BTreeMap;
use std::fs;
use std::os::unix::fs::{FileExt, symlink};
use std::path::{Path, PathBuf};

use super::{TIMEOUT, bootstrap, server_id, wait_for_voters, write_and_check};
use crate::operations::problems::{advised_command, wait_for_problem};
use crate::support::{Cluster, copy_dir, run, says, text, wait_for};

const SEGMENT: &str = "journal/00000001.seg";

/// The content of every file below `path`, except for the lock.
fn files(path: &Path) -> BTreeMap<PathBuf, Vec<u8>> {
    let mut found = BTreeMap::new();
    for entry in fs::read_dir(path).expect("a directory").map(|it| it.expect("an entry")) {
        let name = PathBuf::from(entry.file_name());
        if entry.path().is_dir() {
            found
                .extend(files(&entry.path()).into_iter().map(|(it, bytes)| (name.join(it), bytes)));
        } else if entry.file_name() != "LOCK" {
            match fs::read(entry.path()) {
                // A running server has renamed a temporary file since the directory was listed.
                Err(error) if error.kind() == std::io::ErrorKind::NotFound => {}
                bytes => drop(found.insert(name, bytes.expect("a readable file"))),
            }
        }
    }
    found
}

fn offset_of(file: &Path, text: &str) -> u64 {
    let bytes = fs::read(file).expect("a readable file");
    bytes.windows(text.len()).position(|it| it == text.as_bytes()).expect(text) as u64
}

/// Flips a bit in place, so that a second call repairs the file.
fn flip(file: &Path, offset: u64) {
    let file = fs::File::options().read(true).write(true).open(file);
    let mut byte = [0];
    let file = file.expect("a writable file");
    file.read_exact_at(&mut byte, offset).expect("the file is that long");
    file.write_all_at(&[byte[0] ^ 1], offset).expect("a writable file");
}

/// Also returns the keys. The first of them is not in the journal's last batch.
fn cluster_with_keys() -> (Cluster, Vec<String>) {
    let cluster = Cluster::start(3);
    let mut keys = Vec::new();
    (0..3).for_each(|_| write_and_check(&cluster, 3, &mut keys));
    (cluster, keys)
}

fn snapshot_of(cluster: &Cluster, place: usize) -> PathBuf {
    assert!(!cluster.client(place).retry("RAFT SNAPSHOT").starts_with('-'));
    wait_for("a snapshot", TIMEOUT, || {
        let mut listed = fs::read_dir(cluster.data(place).join("snapshots")).ok()?.flatten();
        listed.find(|it| it.path().extension().is_some_and(|it| it == "snap")).map(|it| it.path())
    })
}

/// Damages a stopped server, and checks that it comes back as its `generation` with all keys.
fn heal(cluster: &Cluster, keys: &mut Vec<String>, generation: u32, damage: fn(&Path)) {
    cluster.kill(3);
    damage(&cluster.data(3));
    let before = files(&cluster.data(3));
    let plain = cluster.serve_refused(3, &cluster.data(3));
    assert_matches!(plain.status.code(), Some(4 | 5), "{}", text(&plain));
    bootstrap(cluster, 3);
    wait_for_voters(cluster, &[1, 2, 3 + 1000 * generation]);
    (0..3).for_each(|_| write_and_check(cluster, 3, keys));
    let after = files(&cluster.data(3));
    for (name, bytes) in before {
        let is_earlier_copy = name.to_string_lossy().starts_with('.');
        let aside = if is_earlier_copy { String::new() } else { format!(".damaged-{generation}") };
        assert!(after.get(&Path::new(&aside).join(&name)) == Some(&bytes), "{}", name.display());
    }
}

fn flip_first_key(data: &Path) {
    flip(&data.join(SEGMENT), offset_of(&data.join(SEGMENT), "key-0"));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_with_a_flipped_bit_keeps_its_files_and_rejoins_only_once() {
    let (cluster, mut keys) = cluster_with_keys();
    heal(&cluster, &mut keys, 1, flip_first_key);
    let log = cluster.log_text(3);
    assert!(log.contains("is damaged at byte") && !log.contains("refuses to start"), "{log}");

    // The files of n3 must not evict n1003, although that is down.
    cluster.kill(3);
    let data = cluster.data(3);
    let successor = cluster.path().join("successor");
    fs::rename(&data, &successor).expect("a writable directory");
    copy_dir(&successor.join(".damaged-1"), &data);
    let before = files(&data);
    bootstrap(&cluster, 3);
    cluster.wait_for_log(3, "was replaced, and its place is taken by n1003");
    cluster.kill(3);
    assert!(files(&data) == before);
    fs::remove_dir_all(&data).expect("a data directory");
    fs::rename(&successor, &data).expect("a writable directory");
    bootstrap(&cluster, 3);
    wait_for_voters(&cluster, &[1, 2, 1003]);
    write_and_check(&cluster, 3, &mut keys);
}

#[test]
#[ignore = "slow: each replacement waits for the former server to be silent"]
fn every_kind_of_damage_heals_and_no_copy_is_overwritten() {
    let (cluster, mut keys) = cluster_with_keys();
    let kinds: [fn(&Path); 6] = [
        |data| {
            let file = fs::File::options().write(true).open(data.join(SEGMENT));
            let length = offset_of(&data.join(SEGMENT), "key-0");
            file.and_then(|file| file.set_len(length)).expect("a writable file");
        },
        |data| fs::remove_file(data.join(SEGMENT)).expect("a segment"),
        |data| fs::remove_dir_all(data.join("snapshots")).expect("a directory"),
        |data| flip(&data.join("identity.json"), 20),
        |data| fs::remove_file(data.join("identity.json")).expect("an identity"),
        |data| {
            let emptied = ["met.json", "met.json.new"].map(|name| fs::write(data.join(name), ""));
            assert!(emptied.iter().all(Result::is_ok));
        },
    ];
    (1..).zip(kinds).for_each(|(generation, damage)| heal(&cluster, &mut keys, generation, damage));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_damaged_majority_keeps_its_files_in_place_until_one_is_repaired() {
    let (cluster, mut keys) = cluster_with_keys();
    let leader = cluster.leader();
    let [one, other] = [leader % 3 + 1, (leader + 1) % 3 + 1];
    let segment = cluster.data(one).join(SEGMENT);
    let offset = offset_of(&segment, "key-0");
    [one, other].into_iter().for_each(|place| cluster.kill(place));
    let before = [one, other].map(|place| {
        flip_first_key(&cluster.data(place));
        let before = files(&cluster.data(place));
        bootstrap(&cluster, place);
        before
    });
    for (place, before) in [one, other].into_iter().zip(before) {
        cluster.wait_for_log(place, "for the others to have a majority without this damaged");
        assert!(files(&cluster.data(place)) == before, "place {place}");
    }

    cluster.kill(one);
    flip(&segment, offset);
    bootstrap(&cluster, one);
    let mut servers = [1, 2, 3];
    servers[other - 1] += 1000;
    wait_for_voters(&cluster, &servers);
    write_and_check(&cluster, 3, &mut keys);
    assert_eq!(server_id(&cluster, one), Some(one as u32));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_with_a_vanished_journal_fails_wait_ready_until_the_advice_is_followed() {
    let (cluster, _) = &cluster_with_keys();
    fs::remove_file(cluster.data(3).join(SEGMENT)).expect("a writable directory");
    let problem = wait_for_problem(cluster, 3, "damaged-journal");
    says(cluster, "status --wait-ready 2", 12, "DAMAGED JOURNAL (error)");
    let others = format!("{} {}", cluster.address(1), cluster.address(2));
    run(cluster, &format!("status --config cluster.toml --wait-ready 30 {others}"), 0);
    assert_eq!(advised_command(&problem), "serve --bootstrap");
    cluster.kill(3);
    bootstrap(cluster, 3);
    assert!(!run(cluster, "status --wait-ready 60", 0).contains("DAMAGED"));
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_scrub_reports_damaged_files_of_a_running_server_and_no_compacted_ones() {
    let cluster = Cluster::prepare(3);
    cluster.enable_http();
    cluster.set("storage", "segment_bytes = 65536");
    cluster.start_all();
    let mut keys = Vec::new();
    (0..3).for_each(|_| write_and_check(&cluster, 3, &mut keys));
    flip(&snapshot_of(&cluster, 1), 30);
    flip(&cluster.data(1).join("identity.json"), 20);
    flip_first_key(&cluster.data(2));
    let identity = cluster.data(2).join("identity.json");
    // A link to a directory cannot be read, and replaces the file in one step.
    let link = cluster.path().join("link");
    symlink(".", &link).and_then(|()| fs::rename(&link, identity)).expect("it is writable");
    let metric = |place, name: &str| cluster.metrics(place).get(&format!("scrub_{name}"));
    wait_for("a pass on each server", TIMEOUT, || {
        snapshot_of(&cluster, 3);
        assert_eq!(cluster.client(3).retry("SET other value"), "+OK");
        let damaged = [1, 2].map(|place| metric(place, "damaged"));
        (damaged == [2.0, 2.0] && metric(3, "passes_total") >= 1.0).then_some(())
    });
    cluster.wait_for_log(2, "identity.json cannot be read");
    cluster.wait_for_log(1, ".snap is damaged at byte");
    cluster.wait_for_log(2, "00000001.seg is damaged at byte");
    assert_eq!([2, 3].map(|place| metric(place, "errors_total")), [2.0, 0.0]);
    for line in cluster.log_text(2).lines().filter(|it| it.contains("the scrub has found")) {
        let is_unreadable = line.contains("identity.json cannot be read");
        assert_eq!(line.contains("replace the disk"), is_unreadable, "{line}");
        assert_eq!(line.contains("restart it with"), !is_unreadable, "{line}");
    }
}

#[test]
fn save_replaces_a_damaged_snapshot_of_an_idle_follower() {
    let cluster = &Cluster::start_with_stable_leader(3);
    let follower = cluster.follower();
    let mut client = cluster.client(follower);
    assert_eq!([client.retry("SET key precious"), client.retry("SAVE")], ["+OK", "+OK"]);
    let newest = || {
        let files = fs::read_dir(cluster.data(follower).join("snapshots")).expect("a directory");
        let paths = files.flatten().map(|it| it.path());
        paths.filter(|it| it.extension().is_some_and(|it| it == "snap")).max().expect("a snapshot")
    };
    flip(&newest(), offset_of(&newest(), "precious"));
    cluster.wait_for_log(follower, ".snap is damaged at byte");
    assert_eq!(client.retry("SAVE"), "+OK");
    run(cluster, &format!("snapshot verify {}", newest().display()), 0);
}
