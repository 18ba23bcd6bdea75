//! The applier: it runs committed entries and confirmed reads on the state machine [ALL1].
//!
//! It runs on every server, and owns the state machine, which therefore needs no lock. The state
//! machine is never saved. After a restart it is empty, and the core hands out all entries again as
//! soon as it learns that they are committed.

use crossbeam_channel::Sender;

use crate::line::Reply;
use crate::machine::StateMachine;
use crate::node::{Node, State};
use crate::raft::types::{Entry, EntryId, Payload};
use crate::raft::{Apply, ReadOutcome};

const BATCH_BYTES_MAX: usize = 1 << 20;

pub fn run<M: StateMachine>(node: &Node<M>) {
    let mut machine = M::default();
    loop {
        node.applier.wait();
        for task in node.update(|state| state.raft.take_applies(BATCH_BYTES_MAX)) {
            match task {
                Apply::Entry(entry) => apply(node, &mut machine, &entry),
                Apply::Read(outcome) => answer_read(node, &machine, &outcome),
                Apply::Restore(_) | Apply::Freeze(_) => unreachable!("snapshots are disabled"),
            }
        }
    }
}

fn apply<M: StateMachine>(node: &Node<M>, machine: &mut M, entry: &Entry) {
    // A client waits only on the server that proposed the entry.
    let client = node.update(|state| {
        refuse_overwritten_writes(state, entry.id);
        state.pending_writes.remove(&entry.id)
    });
    // An entry without a command is a new leader's no-op.
    if let Payload::Command(command) = &entry.payload {
        let reply = match postcard::from_bytes(&command.0) {
            Ok(write) => machine.apply(write),
            Err(error) => {
                // Skipping the entry could make this server's state differ from the others'.
                log::error!("entry {} is not a command of {}: {error}", entry.id, M::NAME);
                std::process::exit(1)
            }
        };
        if let Some(client) = client {
            send(&client, reply);
        }
    }
}

/// Sends `-TRYAGAIN` for the entries that can no longer commit, now that `committed` has.
///
/// This is why pending writes are keyed by term and index, and not by index alone: a later
/// leader can put a different command at the same index (§5.3). Ids are ordered by term first, and
/// terms never decrease along a log, so every entry that commits from now on has a higher id.
fn refuse_overwritten_writes<M: StateMachine>(state: &mut State<M>, committed: EntryId) {
    while let Some(oldest) = state.pending_writes.first_entry()
        && *oldest.key() < committed
    {
        let text = "a new leader overwrote this write; nothing was executed, try again";
        send(&oldest.remove(), Reply::error("TRYAGAIN", text));
    }
}

fn answer_read<M: StateMachine>(node: &Node<M>, machine: &M, outcome: &ReadOutcome) {
    let (ReadOutcome::Ready { read, .. } | ReadOutcome::Failed { read }) = outcome;
    let Some((query, client)) = node.update(|state| state.pending_reads.remove(read)) else {
        return;
    };
    let reply = match outcome {
        // The core has handed out every entry up to the read index before this read.
        ReadOutcome::Ready { .. } => machine.query(query),
        ReadOutcome::Failed { .. } => {
            Reply::error("NOLEADER", "this server has stepped down; nothing was executed")
        }
    };
    send(&client, reply);
}

/// Never blocks, because each request has a channel of its own with space for one reply. It fails
/// only if the client's deadline has just passed.
fn send(client: &Sender<Reply>, reply: Reply) {
    let _ = client.try_send(reply);
}
