//! A restart after a power loss, from a journal that is longer than the log in memory.

use super::support::{INCARNATION, US, command_of, increment, options, ours, raft_options};
use crate::kv::StateMachine;
use crate::kv::request::encoding;
use crate::raft::Recovered;
use crate::raft::durability::{Write, WriteTicket};
use crate::raft::quorum::Membership;
use crate::raft::types::{
    Entry, EntryId, HardState, Index, Payload, ServerId, SnapshotId, Term, Timestamp,
};
use crate::server::executed::Executed;
use crate::server::{Restart, Server, apply};
use crate::storage::disk::{Cuts, Files, RecordingDisk};
use crate::storage::journal::{JournalError, Options, recovery};

/// The term, first index and last index of each write, and the commit index after it.
const WRITES: [(u64, u64, u64, usize); 6] =
    [(1, 1, 3, 2), (1, 4, 6, 3), (2, 4, 5, 5), (2, 6, 9, 6), (3, 7, 8, 8), (3, 9, 10, 10)];

fn journal_options() -> Options {
    Options { segment_bytes: 300, ..Options::new(7, 1) }
}

fn entry(term: u64, index: u64) -> Entry {
    let sequence = 100 * term + index;
    let payload = if index.is_multiple_of(4) {
        Payload::Membership(Membership::new([1, 2, 3, sequence as u32].map(ServerId)))
    } else {
        let mut command = command_of(increment());
        encoding::tag(&mut command.0, ours(sequence), sequence);
        Payload::Command(command)
    };
    Entry { id: EntryId::new(Term(term), Index(index)), timestamp: Timestamp(sequence), payload }
}

fn state_after(entries: &[Entry]) -> (StateMachine, Membership) {
    let mut machine = StateMachine::default();
    let mut members = Membership::new((1..=3).map(ServerId));
    for entry in entries {
        if let Payload::Membership(next) = &entry.payload {
            members = next.clone();
        }
        apply::apply(&mut machine, entry.clone().into(), &mut Executed::default(), &mut Vec::new());
        drop(machine.take_garbage());
    }
    (machine, members)
}

/// The journal must hold one of `logs`. The snapshot covers the first `covered` entries.
fn check_restart(files: &Files, logs: &[&[Entry]], covered: usize, compacted: usize) {
    let id_at = |index: usize| {
        let last = logs[0][..index].last();
        last.map_or(SnapshotId::NONE, |it| SnapshotId { last: it.id, timestamp: it.timestamp })
    };
    let disk = RecordingDisk::new(files);
    let snapshot = id_at(covered);
    let (journal, found, outline) =
        recovery::open_if::<_, JournalError>(disk, journal_options(), snapshot, |_| Ok(()))
            .expect("a power loss is not damage");
    let (mut machine, members) = state_after(&logs[0][..covered]);
    let hard_state = found.hard_state;
    let recovered = Recovered { hard_state, snapshot, snapshot_bytes: 10, entries: Vec::new() };
    let stored = Some(id_at(compacted).last).filter(|id| outline.contains(*id));
    let mut restart = Restart::new(recovered, members, stored);
    journal.read_entries(&outline, &mut |it| restart.push(it, &mut machine, ())).expect("a log");
    let server = restart.finish(|members, recovered| {
        Server::new(US, members, raft_options(), options(), recovered, INCARNATION + 1, 1)
    });
    server.check_invariants();

    let raft = server.raft();
    let log = server.raft().log();
    let base = covered.max(compacted);
    let indexes = base as u64 + 1..=log.last_index().0;
    let kept: Vec<Entry> = indexes.filter_map(|it| log.entry_at(Index(it)).cloned()).collect();
    let whole = logs.iter().find(|it| it[base..] == kept[..]).expect("a log that was written");
    assert_eq!((log.base(), raft.last_applied()), (id_at(base).last, Index(base as u64)));
    assert_eq!(machine.key_count(), usize::from(base > 0));
    assert_eq!((machine, log.membership_at(log.base().index).clone()), state_after(&whole[..base]));
    assert_eq!(*raft.membership(), state_after(whole).1);
    assert_eq!(raft.snapshots().newest(), snapshot);
    let bytes: usize = whole[covered..base].iter().map(Entry::bytes).sum();
    assert_eq!(raft.bytes_after_snapshot(), bytes as u64);
}

#[test]
fn a_restart_is_right_in_every_crash_state_and_with_any_earlier_compaction() {
    let disk = RecordingDisk::default();
    recovery::create(&disk, journal_options().journal_id).expect("an empty disk");
    let (mut journal, _) =
        recovery::open(disk.clone(), journal_options(), SnapshotId::NONE).expect("a journal");
    let mut old = Vec::<Entry>::new();
    let mut old_commit = 0;
    for (term, first, last, commit) in WRITES {
        let entries: Vec<Entry> = (first..=last).map(|index| entry(term, index)).collect();
        let new = [&old[..first as usize - 1], &entries[..]].concat();
        let hard_state = Some(HardState { current_term: Term(term), voted_for: None });
        let write = Write { ticket: WriteTicket(0), hard_state, base: None, entries };
        let start = disk.operations();
        journal.append_and_sync(&write).expect("no fault is injected");
        for operations in start..=disk.operations() {
            println!("a power loss after {operations} operations");
            let (logs, committed) = match operations == disk.operations() {
                true => (vec![&new[..]], commit),
                false => (vec![&new[..], &old[..]], old_commit),
            };
            disk.crash_states(operations, Cuts::Few, &mut |files| {
                for compacted in 0..=committed {
                    check_restart(&files, &logs, 0, compacted);
                    check_restart(&files, &logs, committed / 2, compacted);
                }
            });
        }
        old = new;
        old_commit = commit;
    }
    assert!(journal.segment() >= 3, "the journal has several segments");
}

#[test]
fn without_a_record_of_the_compaction_only_committed_entries_leave_memory() {
    let log: Vec<Entry> = (1..=9).map(|index| entry(1, index)).collect();
    let last_two = log[7..].iter().map(Entry::bytes).sum::<usize>() as u64;
    for (bytes_max, committed, base) in [(u64::MAX, 9, 0), (last_two, 9, 7), (last_two, 4, 4)] {
        let (mut machine, members) = state_after(&[]);
        let hard_state = HardState { current_term: Term(1), voted_for: None };
        let mut restart =
            Restart::new(Recovered { hard_state, ..Recovered::default() }, members, None)
                .limit_memory(bytes_max, Index(committed));
        log.iter().for_each(|it| restart.push(it.clone(), &mut machine, ()));
        assert_eq!(machine, state_after(&log[..base]).0);
    }
}
