//! The log writer: it makes the term, the vote and the log durable (Figure 2).
//!
//! The core holds back every vote and acknowledgement until `persisted` reports the write that it
//! depends on. Whatever is appended during one fsync goes into the next write, so that clients
//! share one fsync (group commit).

use std::{io, process};

use serde::{Deserialize, Serialize};

use crate::config::Config;
use crate::log_file::LogFile;
use crate::machine::StateMachine;
use crate::node::Node;
use crate::raft::Recovered;
use crate::raft::types::{Entry, HardState};

const BATCH_BYTES_MAX: usize = 4 << 20;

/// One write of the core. It is one record in the file, so a crash keeps all of it or none.
#[derive(Serialize, Deserialize)]
struct Batch {
    /// The term and vote, if they have changed.
    hard_state: Option<HardState>,
    entries: Vec<Entry>,
}

pub fn run<M: StateMachine>(node: &Node<M>, mut file: LogFile) {
    loop {
        node.log_writer.wait();
        let Some(write) = node.update(|state| state.raft.take_write(BATCH_BYTES_MAX)) else {
            continue;
        };
        let batch = Batch { hard_state: write.hard_state, entries: write.entries };
        let record = postcard::to_vec(&batch).expect("a batch can be serialized");
        if let Err(error) = file.append_and_sync(&record) {
            // After a failed fsync the kernel may have dropped the data, and a second fsync could
            // succeed without writing it. Recovery writes the record again, or removes it.
            log::error!("cannot write {}: {error}", node.config.log.display());
            process::exit(1);
        }
        node.update(|state| state.raft.persisted(write.ticket));
    }
}

/// Opens the log file, and replays its batches to rebuild the persistent state.
pub fn recover(config: &Config) -> io::Result<(LogFile, Recovered)> {
    replay(config).map_err(|error| io::Error::other(format!("{}: {error}", config.log.display())))
}

fn replay(config: &Config) -> io::Result<(LogFile, Recovered)> {
    // The first record says whose log this is, so that no server starts with another's votes.
    let owner = config.describe(config.id);
    if !config.log.try_exists()? {
        // A server that has lost its file has forgotten its votes and its acknowledgements. If it
        // simply started again, a term could get two leaders, or a committed entry could be lost.
        if !config.init {
            return Err(io::Error::other("no such file; use --init only to start a new cluster"));
        }
        LogFile::create(&config.log, owner.as_bytes())?;
    }
    let (file, records) = LogFile::open(&config.log)?;
    if records[0] != owner.as_bytes() {
        let found = records[0].escape_ascii();
        return Err(io::Error::other(format!("this is the log of {found}, not of {owner}")));
    }
    let mut recovered = Recovered::default();
    for record in &records[1..] {
        let batch: Batch = postcard::from_bytes(record).map_err(io::Error::other)?;
        recovered.hard_state = batch.hard_state.unwrap_or(recovered.hard_state);
        for entry in batch.entries {
            // The file is never rewritten. When a leader overwrites a follower's entries [AE3], the
            // new entry is appended, and here it replaces the one at its index and all after it.
            recovered.entries.truncate(entry.id.index.previous().0 as usize);
            recovered.entries.push(entry);
        }
    }
    Ok((file, recovered))
}
