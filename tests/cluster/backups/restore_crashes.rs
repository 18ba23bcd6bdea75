//! `restore` against a power failure after every disk operation.

use std::assert_matches;
use std::fs;
use std::os::unix::fs::PermissionsExt;
use std::path::Path;

use raft_server::internals::config::limits::RESTORE_INDEX_GAP;
use raft_server::internals::kv::StateMachine;
use raft_server::internals::kv::request::{
    Action, Command, Proposal, RequestId, Statement, encoding,
};
use raft_server::internals::storage::directory::{
    DIRECTORY_FORMAT, DataDirectory, DirectoryError, ExpectedIdentity, Identity, Origin, init,
    restore, write_snapshot_and_files,
};
use raft_server::internals::storage::disk::{Cuts, Disk, Files, RealDisk, RecordingDisk};
use raft_server::internals::storage::journal::{Options, recovery};
use raft_server::internals::storage::snapshot::{self, Snapshots};
use raft_server::internals::storage::state_file::{self, StateFileError};
use raft_server::raft::types::{EntryId, Index, ServerId, SnapshotId, Term, Timestamp};

fn expected() -> ExpectedIdentity {
    ExpectedIdentity {
        cluster_id: "new".to_owned(),
        server_id: ServerId(1),
        membership: vec![ServerId(1), ServerId(2)],
    }
}

/// A state with some keys, and the id of its snapshot.
fn state() -> (StateMachine, SnapshotId) {
    let mut machine = StateMachine::default();
    for index in 1..=5_u64 {
        let key = format!("key{index}").into_bytes();
        let write = Action::Command(Command::Increment { key: key.into(), delta: 7 });
        let mut bytes = encoding::encode(&Proposal::Single(Statement::in_first(write)), 0);
        encoding::tag(&mut bytes, RequestId { server: 1, incarnation: 1, sequence: index }, index);
        let body = encoding::decode(&bytes).expect("a valid entry");
        machine.apply_body(index, 100 * index, body, &mut Vec::new());
    }
    machine.reset_for_new_cluster(machine.applied_index() + RESTORE_INDEX_GAP);
    let last = EntryId::new(Term(4), Index(machine.applied_index()));
    (machine, SnapshotId { last, timestamp: Timestamp(500) })
}

fn origin() -> Origin {
    let (machine, snapshot) = state();
    Origin { cluster_id: "old".to_owned(), snapshot, state_hash: machine.state_hash() }
}

fn write_snapshot<D: Disk>(disk: D) -> Result<(), RestoreError> {
    let (machine, id) = state();
    let ExpectedIdentity { cluster_id, membership, .. } = expected();
    state_file::save_restored(disk, &cluster_id, membership, id, &machine)?;
    Ok(())
}

#[derive(Debug, thiserror::Error)]
enum RestoreError {
    #[error(transparent)]
    Directory(#[from] DirectoryError),
    #[error(transparent)]
    File(#[from] StateFileError),
}

/// Recovers as a server does, and checks that the whole backup is there.
fn start(path: &Path) -> Result<(), DirectoryError> {
    let directory = DataDirectory::open(path, &expected())?;
    directory.known_peers()?;
    assert_eq!(directory.identity().restored, Some(origin()));
    let options = snapshot::Options::new("new".to_owned());
    let opened = Snapshots::open(directory.snapshots_disk()?, options);
    let (_, found) = opened.expect("the snapshot is durable before the identity file");
    let file = found.newest.as_ref().expect("the snapshot is durable before the identity file");
    let (machine, id) = state();
    assert_eq!((found.id(), state_file::load(file).expect("an intact snapshot")), (id, machine));
    let options = Options::new(directory.identity().journal_id, 5);
    let (_, recovered) = recovery::open(directory.journal_disk()?, options, id)?;
    assert_eq!((recovered.snapshot, recovered.entries.len()), (id, 0));
    assert!(
        recovered.hard_state.current_term >= id.last.term,
        "the term is at least the snapshot's"
    );
    Ok(())
}

fn set_mode(path: &Path, mode: u32) {
    fs::set_permissions(path, fs::Permissions::from_mode(mode)).expect("file access");
}

/// S35, S36, S43: in every crash state, recovery either finds the whole backup or refuses the
/// directory, and then `restore` can be run again.
#[test]
fn an_interrupted_restore_can_be_repeated() {
    let ExpectedIdentity { cluster_id, server_id, membership } = expected();
    let identity = Identity {
        format: DIRECTORY_FORMAT,
        cluster_id,
        server_id,
        membership,
        journal_id: 0xFEED,
        restored: Some(origin()),
    };
    let [root, journal, snapshots] = [(); 3].map(|()| RecordingDisk::default());
    write_snapshot_and_files(&root, &journal, snapshots.clone(), &identity, write_snapshot)
        .expect("no disk error");
    let mut states: Vec<[Files; 3]> = Vec::new();
    for operations in 0..=snapshots.operations() {
        snapshots.crash_states(operations, Cuts::Few, &mut |files| {
            states.push([Files::new(), Files::new(), files]);
        });
    }
    for operations in 0..=journal.operations() {
        journal.crash_states(operations, Cuts::Few, &mut |files| {
            states.push([Files::new(), files, snapshots.files()]);
        });
    }
    for operations in 0..=root.operations() {
        root.crash_states(operations, Cuts::Few, &mut |files| {
            states.push([files, journal.files(), snapshots.files()]);
        });
    }
    let mut complete = 0;
    for state in &states {
        let parent = tempfile::tempdir().expect("a temporary directory");
        let path = parent.path();
        for (name, files) in ["", "journal", "snapshots"].iter().zip(state) {
            let directory = path.join(name);
            let _ = fs::create_dir(&directory);
            set_mode(&directory, 0o700);
            for (name, bytes) in files {
                fs::write(directory.join(name), bytes).expect("file access");
                set_mode(&directory.join(name), 0o600);
            }
        }
        fs::create_dir(path.join("tmp")).expect("file access");
        set_mode(&path.join("tmp"), 0o700);
        match start(path) {
            Ok(()) => complete += 1,
            Err(DirectoryError::NotInitialized { .. }) => {
                restore(path, &expected(), origin(), write_snapshot::<RealDisk>)
                    .unwrap_or_else(|error| panic!("{error} in {state:?}"));
                start(path).expect("a complete directory");
            }
            Err(error) => panic!("{error} in {state:?}"),
        }
    }
    println!("{} states of an interrupted restore, {complete} of them complete", states.len());
    assert!(complete > 0 && complete < states.len());
}

/// Recovery loads the snapshot with the highest index, so another backup's snapshot must not be
/// left beside the new one.
#[test]
fn an_interrupted_restore_is_not_continued_with_another_backup() {
    let parent = tempfile::tempdir().expect("a temporary directory");
    let path = parent.path().join("1");
    restore(&path, &expected(), origin(), write_snapshot::<RealDisk>).expect("an empty directory");
    fs::remove_file(path.join("identity.json")).expect("simulate an interrupted restore");
    let mut other = origin();
    other.snapshot.last.index = Index(4);
    let refused = restore(&path, &expected(), other, |_| -> Result<(), RestoreError> {
        panic!("the snapshot must not be written")
    });
    let refused = refused.expect_err("another backup's snapshot is there");
    let found = matches!(&refused, RestoreError::Directory(DirectoryError::NotEmpty { .. }));
    assert!(found, "{refused}");
    let made = init(&path, &expected());
    assert_matches!(made, Err(DirectoryError::NotEmpty { .. }), "init is refused too");
    restore(&path, &expected(), origin(), write_snapshot::<RealDisk>)
        .expect("the same backup is accepted");
    start(&path).expect("a complete directory");
}
