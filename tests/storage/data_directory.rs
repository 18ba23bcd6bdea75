//! The data directory: how it comes to be, whose it is, and what a start refuses. Rows of
//! `scenarios.md`: S20 clones, S43 interrupted init, S44 lost disks, S46 two processes, S47 unsafe
//! directories, S97 modes.

use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use raft_server::raft::durability::{Write, WriteTicket};
use raft_server::raft::types::{HardState, ServerId, SnapshotId, Term};
use raft_server::storage::disk::Disk;
use raft_server::storage::identity::{
    self, DIRECTORY_FORMAT, DataDirectory, DirectoryError, Expected, Identity,
};
use raft_server::storage::init::{fill, init};
use raft_server::storage::journal::Options;
use raft_server::storage::memory_disk::MemoryDisk;
use raft_server::storage::peers_met::{Life, PeersMet};
use raft_server::storage::recording_disk::{Cuts, Files, RecordingDisk};
use raft_server::storage::recovery;

fn expected() -> Expected {
    Expected {
        cluster_id: "c".to_owned(),
        server_id: ServerId(1),
        membership: vec![ServerId(1), ServerId(2)],
    }
}

/// Opens the whole directory, as a server does.
fn start(path: &Path) -> Result<DataDirectory, DirectoryError> {
    let directory = DataDirectory::open(path, &expected())?;
    directory.peers_met()?;
    let options = Options::new(directory.identity().journal_id, 5);
    recovery::open(directory.journal_disk()?, options, SnapshotId::NONE)?;
    Ok(directory)
}

/// A life of a peer that does not say in which directory it has its data.
fn life(incarnation: u64, run_id: u64) -> Life {
    Life { incarnation, run_id, directory: None }
}

fn made() -> (tempfile::TempDir, std::path::PathBuf) {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let path = parent.path().join("1");
    init(&path, &expected()).expect("an empty directory");
    (parent, path)
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("it is ours");
}

/// S43, S46, S97: a directory is made once, locked while open, and checked against the
/// configuration.
#[test]
fn a_data_directory_belongs_to_one_server() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let path = parent.path().join("1");
    let expected = expected();
    let missing = DataDirectory::open(&path, &expected);
    assert!(matches!(missing, Err(DirectoryError::NotInitialized { .. })));
    init(&path, &expected).expect("an empty directory");
    assert!(matches!(init(&path, &expected), Err(DirectoryError::AlreadyInitialized(_))));
    fs::remove_file(path.join("identity.json")).expect("as an interrupted init leaves it");
    init(&path, &expected).expect("an interrupted init is run again");
    let other = Expected { server_id: ServerId(2), ..expected.clone() };
    assert!(matches!(DataDirectory::open(&path, &other), Err(DirectoryError::NotOurs { .. })));
    let directory = DataDirectory::open(&path, &expected).expect("it is ours");
    assert!(matches!(DataDirectory::open(&path, &expected), Err(DirectoryError::Locked { .. })));
    let options = Options::new(directory.identity().journal_id, 5);
    let disk = directory.journal_disk().expect("it exists");
    let (mut journal, _) = recovery::open(disk, options, SnapshotId::NONE).expect("it is new");
    let hard_state = Some(HardState { current_term: Term(1), voted_for: None });
    let write = Write { ticket: WriteTicket(0), hard_state, base: None, entries: Vec::new() };
    journal.append_and_sync(&write).expect("the disk is well");
    let mut met = directory.peers_met().expect("nobody was met");
    met.check_and_remember(ServerId(2), life(3, 9)).expect("a new peer");
    let mut met = directory.peers_met().expect("one was met");
    assert!(met.check_and_remember(ServerId(2), life(2, 8)).is_err(), "an old copy");
    assert!(met.check_and_remember(ServerId(2), life(3, 8)).is_err(), "a clone");
    met.check_and_remember(ServerId(2), life(4, 8)).expect("a restart");
    let within = |directory, life| Life { directory: Some(directory), ..life };
    met.check_and_remember(ServerId(2), within(6, life(5, 1))).expect("now it says where");
    // The failing schedule: a server lost its disk and was made anew under its old id. Restarted
    // again and again, as by a supervisor, it counts past the old one's incarnation.
    assert!(met.check_and_remember(ServerId(2), within(7, life(9, 2))).is_err(), "made anew");
    assert!(met.check_and_remember(ServerId(2), life(9, 2)).is_err(), "it does not say any more");
    met.check_and_remember(ServerId(2), within(6, life(7, 4))).expect("the old one");
    let mode =
        |name: &str| path.join(name).metadata().expect("exists").permissions().mode() & 0o777;
    assert_eq!((mode(""), mode("journal/00000001.seg"), mode("met.json")), (0o700, 0o600, 0o600));
    let snapshots = directory.snapshots_disk().expect("it exists");
    snapshots.create("x").expect("it is ours");
    assert_eq!((mode("snapshots"), mode("snapshots/x")), (0o700, 0o600));
    drop(directory);
    // A used journal without its identity is not an interrupted init.
    fs::remove_file(path.join("identity.json")).expect("by a careless hand");
    assert!(matches!(init(&path, &expected), Err(DirectoryError::NotEmpty { .. })));
    fs::remove_file(path.join("snapshots/x")).expect("by the same hand");
    assert!(matches!(init(&path, &expected), Err(DirectoryError::NotEmpty { .. })));
    // Nor is a used journal whose first segment is gone, too.
    let (first, second) = (path.join("journal/00000001.seg"), path.join("journal/00000002.seg"));
    fs::rename(first, second).expect("by the same hand");
    assert!(matches!(init(&path, &expected), Err(DirectoryError::NotEmpty { .. })));
}

/// S43: wherever `init` is interrupted and whatever the crash keeps, a start refuses or finds
/// everything; and `init` can be run again.
#[test]
fn an_init_interrupted_anywhere_is_run_again() {
    let identity = Identity {
        format: DIRECTORY_FORMAT,
        cluster_id: "c".to_owned(),
        server_id: ServerId(1),
        membership: vec![ServerId(1), ServerId(2)],
        journal_id: 0xFEED,
        restored: None,
    };
    let (root, journal) = (RecordingDisk::default(), RecordingDisk::default());
    fill(&root, &journal, &identity).expect("the disk is well");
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
                fs::write(directory.join(name), bytes).expect("it is ours");
                set_mode(&directory.join(name), 0o600);
            }
        }
        for name in ["tmp", "snapshots"] {
            fs::create_dir(path.join(name)).expect("it is ours");
            set_mode(&path.join(name), 0o700);
        }
        match start(path) {
            Ok(_) => complete += 1,
            Err(DirectoryError::NotInitialized { .. }) => {
                init(path, &expected()).expect("an interrupted init is run again");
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
fn an_init_interrupted_early_is_run_again() {
    for made in 0..5 {
        let parent = tempfile::tempdir().expect("a temporary directory");
        let path = parent.path().join("1");
        for name in ["", "LOCK", "tmp", "snapshots", "journal"].into_iter().take(made + 1) {
            match name {
                "LOCK" => fs::write(path.join(name), "").expect("it is ours"),
                _ => fs::create_dir(path.join(name)).expect("it is ours"),
            }
        }
        for directory in ["", "tmp", "snapshots", "journal"] {
            if path.join(directory).exists() {
                set_mode(&path.join(directory), 0o700);
            }
        }
        assert!(matches!(start(&path), Err(DirectoryError::NotInitialized { .. })));
        init(&path, &expected()).expect("an interrupted init is run again");
        start(&path).expect("it is complete now");
    }
}

/// A directory from before there were snapshots gets a place for them. One that has lost this place
/// does not: its snapshots are lost, too.
#[test]
fn a_directory_without_snapshots_gets_its_place_once() {
    let (_parent, path) = made();
    fs::remove_dir(path.join("snapshots")).expect("it is ours");
    assert!(matches!(start(&path), Err(DirectoryError::Damaged { .. })));
    let file = path.join("identity.json");
    let mut old = without_checksum(&file);
    old["format"] = 1.into();
    fs::write(&file, old.to_string()).expect("it is ours");
    start(&path).expect("an old directory");
    let mode = path.join("snapshots").metadata().expect("it is there").permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
    start(&path).expect("again");
}

/// Nothing in `tmp/` outlives a start, so a copy without it is complete.
#[test]
fn a_missing_directory_for_temporary_files_is_made_again() {
    let (_parent, path) = made();
    fs::remove_dir(path.join("tmp")).expect("it is empty");
    start(&path).expect("nothing is missed");
    let mode = path.join("tmp").metadata().expect("it is there").permissions().mode();
    assert_eq!(mode & 0o777, 0o700);
}

/// S46: of many inits at once one succeeds, and what it made stays.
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

/// S20: a server that crashes while it records a peer's life still knows every life that it has
/// accepted, and refuses no newer one.
#[test]
fn a_crash_forgets_nobody_who_was_met() {
    const PEER: ServerId = ServerId(2);
    let (_parent, path) = made();
    let nobody = fs::read(path.join("met.json")).expect("it is ours");
    let disk = RecordingDisk::new(&Files::from([("met.json".to_owned(), nobody)]));
    let mut met = PeersMet::open(disk.clone()).expect("nobody was met");
    let lives = [1, 2, 3].map(|number| life(number, number));
    let accepted_at = lives.map(|life| {
        met.check_and_remember(PEER, life).expect("a new life");
        disk.operations()
    });
    for operations in 0..=disk.operations() {
        let accepted = accepted_at.iter().filter(|at| **at <= operations).count();
        disk.crash_states(operations, Cuts::Few, &mut |files| {
            let mut met = PeersMet::open(RecordingDisk::new(&files)).expect("it can be read");
            for older in &lives[..accepted.saturating_sub(1)] {
                assert!(met.check(PEER, *older).is_err(), "it has forgotten a newer life");
            }
            for newer in &lives[accepted..] {
                met.check_and_remember(PEER, *newer).expect("nobody has met a newer one");
            }
        });
    }
}

/// S45: a copy of a directory is refused however often it is started. The failing schedule: a host
/// was set back, its server is refused, and a person who tries "off and on again" a few times makes
/// it count more starts than the others have met.
#[test]
fn a_copy_knows_nothing_of_later_starts() {
    const OURS: ServerId = ServerId(1);
    const PEER: ServerId = ServerId(2);
    let (_parent, path) = made();
    let copy = || {
        let disk = MemoryDisk::new();
        disk.overwrite("met.json", fs::read(path.join("met.json")).expect("it is ours"));
        PeersMet::open(disk).expect("it is well")
    };
    let mut never_started = copy();
    let mut ours = copy();
    let run = |incarnation: u64| (incarnation, incarnation * 1000);
    for incarnation in 1..=100 {
        let met = (incarnation > 1).then(|| run(incarnation - 1));
        ours.recognise_ourselves(OURS, run(incarnation), PEER, met).expect("it was met");
    }
    ours.recognise_ourselves(OURS, run(101), PEER, Some(run(3))).expect("that peer was away long");
    ours.recognise_ourselves(OURS, run(101), PEER, Some((100, 7))).expect_err("another's start");
    for again in 1..100 {
        let error = never_started
            .recognise_ourselves(OURS, (again, 7), PEER, Some(run(3)))
            .expect_err("a copy stays one");
        assert!(error.to_string().contains("n1 runs on an old copy"), "{error}");
    }
}

/// S47: a start refuses parts that others can write to, that are not ours or that are read-only.
#[test]
fn an_unsafe_directory_is_refused() {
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
        let (_parent, path) = made();
        fs::write(path.join("snapshots/1.snap"), "").expect("it is ours");
        set_mode(&path.join("snapshots/1.snap"), 0o600);
        let touched = path.join(name);
        let mode = touched.metadata().expect("it exists").permissions().mode();
        for others in [0o002, 0o020] {
            set_mode(&touched, mode | others);
            assert!(matches!(start(&path), Err(DirectoryError::NotSafe { .. })), "{name:?}");
        }
        set_mode(&touched, mode);
        if std::os::unix::fs::chown(&touched, Some(12345), None).is_ok() {
            assert!(matches!(start(&path), Err(DirectoryError::NotSafe { .. })), "{name:?}");
        }
    }
    let (parent, path) = made();
    let link = parent.path().join("link");
    std::os::unix::fs::symlink(&path, &link).expect("it is ours");
    start(&link).expect("a link is as good as what it leads to");
    set_mode(&path, 0o777);
    assert!(matches!(start(&link), Err(DirectoryError::NotSafe { .. })));
    // Read-only: root may write to everything, so for root the probe is made impossible otherwise.
    let (_parent, path) = made();
    set_mode(&path.join("tmp"), 0o500);
    let _ = fs::create_dir(path.join("tmp/probe")); // only root can
    assert!(matches!(start(&path), Err(DirectoryError::Io { .. })));
}

/// S20, S44: a flipped bit in the small files must change neither our identity nor the peers that
/// we have met. Without these files there is no start. The list of peers has two copies.
#[test]
fn every_flipped_bit_of_the_small_files_is_refused_or_harmless() {
    let (_parent, path) = made();
    let directory = start(&path).expect("it is new");
    let mut met = directory.peers_met().expect("nobody was met");
    met.check_and_remember(ServerId(2), life(3, 9)).expect("a new peer");
    drop(directory);
    let file = path.join("met.json");
    let bytes = fs::read(&file).expect("it is ours");
    let knows_the_peer = |mut met: PeersMet<MemoryDisk>, bit: usize| {
        assert!(met.check_and_remember(ServerId(2), life(2, 9)).is_err(), "bit {bit}");
        assert!(met.check_and_remember(ServerId(2), life(3, 8)).is_err(), "bit {bit}");
        met.check_and_remember(ServerId(2), life(3, 9)).expect("the same life");
    };
    let copy = path.join("met.json.new");
    assert_eq!(fs::read(&copy).expect("it is there"), bytes);
    for bit in 0..bytes.len() * 8 {
        let disk = MemoryDisk::new();
        disk.overwrite("met.json", flipped(&bytes, bit));
        if let Ok(met) = PeersMet::open(disk.clone()) {
            knows_the_peer(met, bit);
        }
        disk.overwrite("met.json.new", bytes.clone());
        knows_the_peer(PeersMet::open(disk).expect("there is a copy"), bit);
    }
    fs::remove_file(&file).expect("it is ours");
    start(&path).expect("there is a copy");
    fs::remove_file(&copy).expect("it is ours");
    assert!(matches!(start(&path), Err(DirectoryError::Damaged { .. })));
    fs::write(&file, bytes).expect("it is ours");
    set_mode(&file, 0o600);
    let file = path.join("identity.json");
    let bytes = fs::read(&file).expect("it is ours");
    let identity = identity::read_identity(&path).expect("it is well");
    for bit in 0..bytes.len() * 8 {
        fs::write(&file, flipped(&bytes, bit)).expect("it is ours");
        // An identity that reads as another one contradicts the configuration or the journal.
        if identity::read_identity(&path).is_ok_and(|read| read != identity) {
            assert!(start(&path).is_err(), "bit {bit}");
        }
    }
    fs::write(&file, bytes).expect("it is ours");
    start(&path).expect("all is as it was");
}

fn flipped(bytes: &[u8], bit: usize) -> Vec<u8> {
    let mut flipped = bytes.to_vec();
    flipped[bit / 8] ^= 1 << (bit % 8);
    flipped
}

/// `log` reads without the lock: it must be able to say which process uses the directory.
#[test]
fn a_directory_says_who_uses_it() {
    let (_parent, path) = made();
    assert_eq!(identity::in_use_by(&path).expect("it is ours"), None);
    let directory = start(&path).expect("it is new");
    let process = std::process::id().to_string();
    assert_eq!(identity::in_use_by(&path).expect("it is ours"), Some(process));
    drop(directory);
    assert_eq!(identity::in_use_by(&path).expect("it is ours"), None);
}

/// An identity as earlier versions wrote it.
fn without_checksum(file: &Path) -> serde_json::Value {
    let text = fs::read_to_string(file).expect("it is ours");
    let mut old: serde_json::Value = serde_json::from_str(&text).expect("it is JSON");
    old.as_object_mut().expect("with names").remove("crc32").expect("it has one");
    old
}

/// An identity without a checksum: only `cluster.toml` can tell whether its list of members has
/// rotted. The first start compares them, and adds a checksum.
#[test]
fn an_old_list_of_members_is_compared_once() {
    let (_parent, path) = made();
    let file = path.join("identity.json");
    fs::write(&file, without_checksum(&file).to_string()).expect("it is ours");
    let longer = Expected { membership: (1..=3).map(ServerId).collect(), ..expected() };
    let refused = DataDirectory::open(&path, &longer);
    assert!(matches!(refused, Err(DirectoryError::NotOurs { what: "the membership", .. })));
    start(&path).expect("the file says the same");
    DataDirectory::open(&path, &longer).expect("another server may join");
}
