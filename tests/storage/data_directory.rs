//! The data directory: its creation, its owner, and what startup refuses. Rows of `scenarios.md`:
//! S20 clones, S43 interrupted init, S44 lost disks, S46 two processes, S47 unsafe directories, S97
//! modes.

use std::assert_matches;
use std::fs;
use std::os::unix::fs::{MetadataExt, PermissionsExt};
use std::path::Path;

use raft_server::internals::storage::directory::{
    self, DIRECTORY_FORMAT, DataDirectory, DirectoryError, ExpectedIdentity, Identity, KnownPeers,
    PeerIncarnation, init, write_files,
};
use raft_server::internals::storage::disk::{Cuts, Disk, Files, MemoryDisk, RecordingDisk};
use raft_server::internals::storage::journal::{Options, recovery};
use raft_server::raft::durability::{Write, WriteTicket};
use raft_server::raft::types::{HardState, ServerId, SnapshotId, Term};

fn expected() -> ExpectedIdentity {
    ExpectedIdentity {
        cluster_id: "c".to_owned(),
        server_id: ServerId(1),
        membership: vec![ServerId(1), ServerId(2)],
    }
}

/// Opens the whole directory, as a server does.
fn start(path: &Path) -> Result<DataDirectory, DirectoryError> {
    let directory = DataDirectory::open(path, &expected())?;
    directory.known_peers()?;
    let options = Options::new(directory.identity().journal_id, 5);
    recovery::open(directory.journal_disk()?, options, SnapshotId::NONE)?;
    Ok(directory)
}

/// A run of a peer that sends no directory id.
fn peer_run(incarnation: u64, run_id: u64) -> PeerIncarnation {
    PeerIncarnation { incarnation, run_id, directory: None }
}

fn initialized() -> (tempfile::TempDir, std::path::PathBuf) {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let path = parent.path().join("1");
    init(&path, &expected()).expect("an empty directory");
    (parent, path)
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode))
        .expect("the test owns the directory");
}

/// S43, S46, S97: a directory is created once, locked while open, and checked against the
/// configuration.
#[test]
fn a_data_directory_belongs_to_one_server() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let path = parent.path().join("1");
    let expected = expected();
    let missing = DataDirectory::open(&path, &expected);
    assert_matches!(missing, Err(DirectoryError::NotInitialized { .. }));
    init(&path, &expected).expect("an empty directory");
    assert_matches!(init(&path, &expected), Err(DirectoryError::AlreadyInitialized(_)));
    fs::remove_file(path.join("identity.json")).expect("as an interrupted init leaves it");
    init(&path, &expected).expect("init can be rerun");
    let other = ExpectedIdentity { server_id: ServerId(2), ..expected.clone() };
    assert_matches!(DataDirectory::open(&path, &other), Err(DirectoryError::NotOurs { .. }));
    let directory = DataDirectory::open(&path, &expected).expect("the test owns the directory");
    assert_matches!(DataDirectory::open(&path, &expected), Err(DirectoryError::Locked { .. }));
    let options = Options::new(directory.identity().journal_id, 5);
    let disk = directory.journal_disk().expect("it exists");
    let (mut journal, _) = recovery::open(disk, options, SnapshotId::NONE).expect("it is new");
    let hard_state = Some(HardState { current_term: Term(1), voted_for: None });
    let write = Write { ticket: WriteTicket(0), hard_state, base: None, entries: Vec::new() };
    journal.append_and_sync(&write).expect("no fault is injected");
    let mut met = directory.known_peers().expect("no peer is known");
    met.check_and_record(ServerId(2), peer_run(3, 9)).expect("a new peer");
    let mut met = directory.known_peers().expect("one peer is known");
    assert!(met.check_and_record(ServerId(2), peer_run(2, 8)).is_err(), "an old copy");
    assert!(met.check_and_record(ServerId(2), peer_run(3, 8)).is_err(), "a clone");
    met.check_and_record(ServerId(2), peer_run(4, 8)).expect("a restart");
    let within = |directory, run| PeerIncarnation { directory: Some(directory), ..run };
    met.check_and_record(ServerId(2), within(6, peer_run(5, 1))).expect("now with a directory id");
    // A server lost its disk and was recreated under its old id. A supervisor restarts it until its
    // incarnation exceeds the old one's.
    assert!(met.check_and_record(ServerId(2), within(7, peer_run(9, 2))).is_err(), "recreated");
    assert!(met.check_and_record(ServerId(2), peer_run(9, 2)).is_err(), "no directory id");
    met.check_and_record(ServerId(2), within(6, peer_run(7, 4))).expect("the old one");
    let mode =
        |name: &str| path.join(name).metadata().expect("exists").permissions().mode() & 0o777;
    assert_eq!((mode(""), mode("journal/00000001.seg"), mode("met.json")), (0o700, 0o600, 0o600));
    let snapshots = directory.snapshots_disk().expect("it exists");
    snapshots.create("x").expect("the test owns the directory");
    assert_eq!((mode("snapshots"), mode("snapshots/x")), (0o700, 0o600));
    drop(directory);
    // A used journal without its identity is not an interrupted init.
    fs::remove_file(path.join("identity.json")).expect("the file exists");
    assert_matches!(init(&path, &expected), Err(DirectoryError::NotEmpty { .. }));
    fs::remove_file(path.join("snapshots/x")).expect("the file exists");
    assert_matches!(init(&path, &expected), Err(DirectoryError::NotEmpty { .. }));
    // Nor is a used journal whose first segment is gone, too.
    let first = path.join("journal/00000001.seg");
    let second = path.join("journal/00000002.seg");
    fs::rename(first, second).expect("the file exists");
    assert_matches!(init(&path, &expected), Err(DirectoryError::NotEmpty { .. }));
}

/// S43: wherever `init` is interrupted, startup either finds a complete directory or refuses. In
/// the second case `init` can be run again.
#[test]
fn an_init_interrupted_anywhere_can_be_rerun() {
    let identity = Identity {
        format: DIRECTORY_FORMAT,
        cluster_id: "c".to_owned(),
        server_id: ServerId(1),
        membership: vec![ServerId(1), ServerId(2)],
        journal_id: 0xFEED,
        restored: None,
    };
    let root = RecordingDisk::default();
    let journal = RecordingDisk::default();
    write_files(&root, &journal, &identity).expect("no fault is injected");
    let mut states: Vec<(Files, Files)> = Vec::new();
    for operations in 0..=journal.operations() {
        journal.crash_states(operations, Cuts::Few, &mut |files| {
            states.push((Files::new(), files));
        });
    }
    for operations in 0..=root.operations() {
        root.crash_states(operations, Cuts::Few, &mut |files| {
            states.push((files, journal.files()));
        });
    }
    let mut complete = 0;
    for (root, journal) in &states {
        let parent = tempfile::tempdir().expect("a temporary directory");
        let path = parent.path();
        set_mode(path, 0o700);
        for (directory, files) in [(path.to_path_buf(), root), (path.join("journal"), journal)] {
            let _ = fs::create_dir(&directory);
            set_mode(&directory, 0o700);
            for (name, bytes) in files {
                fs::write(directory.join(name), bytes).expect("the test owns the directory");
                set_mode(&directory.join(name), 0o600);
            }
        }
        for name in ["tmp", "snapshots"] {
            fs::create_dir(path.join(name)).expect("the test owns the directory");
            set_mode(&path.join(name), 0o700);
        }
        match start(path) {
            Ok(_) => complete += 1,
            Err(DirectoryError::NotInitialized { .. }) => {
                init(path, &expected()).expect("init can be rerun");
                start(path).expect("it is complete now");
            }
            Err(error) => panic!("{error} in {root:?} {journal:?}"),
        }
    }
    println!("{} states of an interrupted init, {complete} of them complete", states.len());
    assert!(complete > 0 && complete < states.len());
}

/// S43: the same, before there is any file but `LOCK`.
#[test]
fn an_init_interrupted_early_can_be_rerun() {
    for made in 0..5 {
        let parent = tempfile::tempdir().expect("a temporary directory");
        let path = parent.path().join("1");
        for name in ["", "LOCK", "tmp", "snapshots", "journal"].into_iter().take(made + 1) {
            match name {
                "LOCK" => fs::write(path.join(name), "").expect("the test owns the directory"),
                _ => fs::create_dir(path.join(name)).expect("the test owns the directory"),
            }
        }
        for directory in ["", "tmp", "snapshots", "journal"] {
            if path.join(directory).exists() {
                set_mode(&path.join(directory), 0o700);
            }
        }
        assert_matches!(start(&path), Err(DirectoryError::NotInitialized { .. }));
        init(&path, &expected()).expect("init can be rerun");
        start(&path).expect("it is complete now");
    }
}

/// A directory of format 1 gets `snapshots/` added. In a newer one its absence means lost
/// snapshots.
#[test]
fn only_an_old_format_gets_a_missing_snapshots_directory() {
    let (_parent, path) = initialized();
    fs::remove_dir(path.join("snapshots")).expect("the test owns the directory");
    assert_matches!(start(&path), Err(DirectoryError::Damaged { .. }));
    let file = path.join("identity.json");
    let mut old = without_checksum(&file);
    old["format"] = 1.into();
    fs::write(&file, old.to_string()).expect("the test owns the directory");
    start(&path).expect("an old directory");
    let mode = path.join("snapshots").metadata().expect("the file exists").permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
    start(&path).expect("again");
}

/// Startup clears `tmp/`, so a copy without it is complete.
#[test]
fn a_missing_tmp_directory_is_recreated() {
    let (_parent, path) = initialized();
    fs::remove_dir(path.join("tmp")).expect("it is empty");
    start(&path).expect("tmp/ is optional");
    let mode = path.join("tmp").metadata().expect("the file exists").permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
}

/// S46: exactly one of several concurrent inits succeeds, and its result is kept.
#[test]
fn one_of_many_inits_succeeds() {
    for _ in 0..20 {
        let parent = tempfile::tempdir().expect("a temporary directory");
        let path = &parent.path().join("1");
        let inits: Vec<_> = std::thread::scope(|scope| {
            let spawned: Vec<_> = (0..4).map(|_| scope.spawn(|| init(path, &expected()))).collect();
            spawned.into_iter().map(|init| init.join().expect("no panic")).collect()
        });
        let made: Vec<_> = inits.iter().flatten().collect();
        assert_eq!(made.len(), 1, "{inits:?}");
        let directory = start(path).expect("it is complete");
        assert_eq!(directory.identity(), made[0]);
    }
}

/// S20: a server that crashes while recording a peer's run still knows every run that it accepted,
/// and refuses no newer one.
#[test]
fn a_crash_loses_no_accepted_peer() {
    const PEER: ServerId = ServerId(2);
    let (_parent, path) = initialized();
    let no_peers = fs::read(path.join("met.json")).expect("the test owns the directory");
    let disk = RecordingDisk::new(&Files::from([("met.json".to_owned(), no_peers)]));
    let mut met = KnownPeers::open(disk.clone()).expect("no peer is known");
    let runs = [1, 2, 3].map(|number| peer_run(number, number));
    let accepted_at = runs.map(|run| {
        met.check_and_record(PEER, run).expect("a new run");
        disk.operations()
    });
    for operations in 0..=disk.operations() {
        let accepted = accepted_at.iter().filter(|at| **at <= operations).count();
        disk.crash_states(operations, Cuts::Few, &mut |files| {
            let mut met = KnownPeers::open(RecordingDisk::new(&files)).expect("it can be read");
            for older in &runs[..accepted.saturating_sub(1)] {
                assert!(met.check(PEER, *older).is_err(), "a newer run was lost");
            }
            for newer in &runs[accepted..] {
                met.check_and_record(PEER, *newer).expect("no newer run was seen");
            }
        });
    }
}

/// S45: a host is rolled back and its server is refused. An operator restarts it until its
/// incarnation exceeds the one that the peers have seen. It must still be refused.
#[test]
fn an_old_copy_is_refused_however_often_it_restarts() {
    const OURS: ServerId = ServerId(1);
    const PEER: ServerId = ServerId(2);
    let (_parent, path) = initialized();
    let copy = || {
        let disk = MemoryDisk::new();
        disk.overwrite(
            "met.json",
            fs::read(path.join("met.json")).expect("the test owns the directory"),
        );
        KnownPeers::open(disk).expect("the data is intact")
    };
    let mut never_started = copy();
    let mut ours = copy();
    let run = |incarnation: u64| (incarnation, incarnation * 1000);
    for incarnation in 1..=100 {
        let met = (incarnation > 1).then(|| run(incarnation - 1));
        ours.check_own_history(OURS, run(incarnation), PEER, met).expect("a known run");
    }
    ours.check_own_history(OURS, run(101), PEER, Some(run(3))).expect("older than the record");
    ours.check_own_history(OURS, run(101), PEER, Some((100, 7))).expect_err("an unknown run");
    for again in 1..100 {
        let error = never_started
            .check_own_history(OURS, (again, 7), PEER, Some(run(3)))
            .expect_err("still an old copy");
        assert!(error.to_string().contains("n1 runs on an old copy"), "{error}");
    }
}

/// S47: startup warns of files that others can write, and refuses a read-only directory.
#[test]
fn an_unsafe_directory_gets_a_warning_and_a_read_only_one_is_refused() {
    let assert_warns = |path: &Path, name: &str| {
        let warnings = directory::warnings(path);
        DataDirectory::open(path, &expected()).expect("permissions do not stop a server");
        assert_matches!(&warnings[..], [only] if only.contains(name), "{name:?}: {warnings:?}");
    };
    for name in [
        "",
        "journal",
        "tmp",
        "snapshots",
        "identity.json",
        "met.json",
        "journal/00000001.seg",
        "snapshots/1.snap",
    ] {
        let (_parent, path) = initialized();
        fs::write(path.join("snapshots/1.snap"), "").expect("the test owns the directory");
        set_mode(&path.join("snapshots/1.snap"), 0o600);
        assert_eq!(directory::warnings(&path), [""; 0]);
        let touched = path.join(name);
        let mode = touched.metadata().expect("it exists").permissions().mode();
        set_mode(&touched, mode | 0o002);
        assert_warns(&path, name);
        set_mode(&touched, mode | 0o020);
        // An ordinary user often has a group of the same number, which has no other members.
        let metadata = touched.metadata().expect("it exists");
        if metadata.uid() != 0 && metadata.gid() == metadata.uid() {
            assert_eq!(directory::warnings(&path), [""; 0]);
        } else {
            assert_warns(&path, name);
        }
        set_mode(&touched, mode);
        if std::os::unix::fs::chown(&touched, Some(12345), None).is_ok() {
            assert_warns(&path, name);
        }
    }
    let (parent, path) = initialized();
    let link = parent.path().join("link");
    std::os::unix::fs::symlink(&path, &link).expect("the test owns the directory");
    start(&link).expect("links are followed");
    set_mode(&path, 0o777);
    assert_warns(&link, "mode 777");
    // Read-only: root may write to everything, so for root the probe is made impossible otherwise.
    let (_parent, path) = initialized();
    set_mode(&path.join("tmp"), 0o500);
    let _ = fs::create_dir(path.join("tmp/probe")); // only root can
    assert_matches!(start(&path), Err(DirectoryError::Io { .. }));
}

/// S20, S44: a flipped bit must change neither the identity nor the known peers. Startup needs both
/// files; that of the known peers has a copy.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn every_flipped_bit_of_the_small_files_is_refused_or_harmless() {
    let (_parent, path) = initialized();
    let directory = start(&path).expect("it is new");
    let mut met = directory.known_peers().expect("no peer is known");
    met.check_and_record(ServerId(2), peer_run(3, 9)).expect("a new peer");
    drop(directory);
    let file = path.join("met.json");
    let bytes = fs::read(&file).expect("the test owns the directory");
    let knows_the_peer = |mut met: KnownPeers<MemoryDisk>, bit: usize| {
        assert!(met.check_and_record(ServerId(2), peer_run(2, 9)).is_err(), "bit {bit}");
        assert!(met.check_and_record(ServerId(2), peer_run(3, 8)).is_err(), "bit {bit}");
        met.check_and_record(ServerId(2), peer_run(3, 9)).expect("the same run");
    };
    let copy = path.join("met.json.new");
    assert_eq!(fs::read(&copy).expect("the file exists"), bytes);
    for bit in 0..bytes.len() * 8 {
        let disk = MemoryDisk::new();
        disk.overwrite("met.json", flipped(&bytes, bit));
        if let Ok(met) = KnownPeers::open(disk.clone()) {
            knows_the_peer(met, bit);
        }
        disk.overwrite("met.json.new", bytes.clone());
        knows_the_peer(KnownPeers::open(disk).expect("there is a copy"), bit);
    }
    fs::remove_file(&file).expect("the test owns the directory");
    start(&path).expect("there is a copy");
    fs::remove_file(&copy).expect("the test owns the directory");
    assert_matches!(start(&path), Err(DirectoryError::Damaged { .. }));
    fs::write(&file, bytes).expect("the test owns the directory");
    set_mode(&file, 0o600);
    let file = path.join("identity.json");
    let bytes = fs::read(&file).expect("the test owns the directory");
    let identity = directory::read_identity(&path).expect("the data is intact");
    for bit in 0..bytes.len() * 8 {
        fs::write(&file, flipped(&bytes, bit)).expect("the test owns the directory");
        // An identity that reads as another one contradicts the configuration or the journal.
        if directory::read_identity(&path).is_ok_and(|read| read != identity) {
            assert!(start(&path).is_err(), "bit {bit}");
        }
    }
    fs::write(&file, bytes).expect("the test owns the directory");
    start(&path).expect("all is as it was");
}

fn flipped(bytes: &[u8], bit: usize) -> Vec<u8> {
    let mut flipped = bytes.to_vec();
    flipped[bit / 8] ^= 1 << (bit % 8);
    flipped
}

/// `log dump` reads without the lock, and warns if a process holds it.
#[test]
fn the_lock_holder_is_reported() {
    let (_parent, path) = initialized();
    assert_eq!(directory::lock_holder(&path).expect("the test owns the directory"), None);
    let directory = start(&path).expect("it is new");
    let process = std::process::id().to_string();
    assert_eq!(directory::lock_holder(&path).expect("the test owns the directory"), Some(process));
    drop(directory);
    assert_eq!(directory::lock_holder(&path).expect("the test owns the directory"), None);
}

/// An identity as earlier versions wrote it.
fn without_checksum(file: &Path) -> serde_json::Value {
    let text = fs::read_to_string(file).expect("the test owns the directory");
    let mut old: serde_json::Value = serde_json::from_str(&text).expect("it is JSON");
    old.as_object_mut().expect("with names").remove("crc32").expect("it has one");
    old
}

/// Without a checksum, only `cluster.toml` can reveal a corrupt member list. The first start
/// compares the two and adds a checksum.
#[test]
fn a_membership_without_checksum_is_verified_once() {
    let (_parent, path) = initialized();
    let file = path.join("identity.json");
    fs::write(&file, without_checksum(&file).to_string()).expect("the test owns the directory");
    let longer = ExpectedIdentity { membership: (1..=3).map(ServerId).collect(), ..expected() };
    let refused = DataDirectory::open(&path, &longer);
    assert_matches!(refused, Err(DirectoryError::NotOurs { what: "the membership", .. }));
    start(&path).expect("the file says the same");
    DataDirectory::open(&path, &longer).expect("another server may join");
}

#[test]
fn a_damaged_name_of_the_checksum_is_damage() {
    let (_parent, path) = initialized();
    let file = path.join("identity.json");
    let text = fs::read_to_string(&file).expect("the test owns the directory");
    fs::write(&file, text.replace("crc32", "brc32")).expect("the test owns the directory");
    assert_matches!(start(&path), Err(DirectoryError::Damaged { .. }));
}
