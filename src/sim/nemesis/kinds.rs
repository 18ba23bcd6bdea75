//! The fault categories that `--faults` selects.

use std::fmt;

/// The kinds of fault that a run may have. Each seed enables a random subset of them.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kinds {
    /// Servers crash and restart.
    pub crashes: bool,
    /// The network is partitioned.
    pub partitions: bool,
    /// Messages are lost, duplicated, delayed and reordered; connections break.
    pub messages: bool,
    /// Processes are paused and resumed.
    pub freezes: bool,
    /// Clocks run fast or slow.
    pub clocks: bool,
    /// Disks slow down, hang, fail or fill up.
    pub disks: bool,
    /// Clients switch servers, and disconnect with requests in flight.
    pub clients: bool,
}

impl Kinds {
    /// Every kind of fault.
    pub const ALL: Kinds = Kinds {
        crashes: true,
        partitions: true,
        messages: true,
        freezes: true,
        clocks: true,
        disks: true,
        clients: true,
    };

    /// No faults.
    pub const NONE: Kinds = Kinds {
        crashes: false,
        partitions: false,
        messages: false,
        freezes: false,
        clocks: false,
        disks: false,
        clients: false,
    };

    /// Parses a list such as `crashes,disks`. Also accepts `all` and `none`.
    pub fn parse(list: &str) -> Result<Kinds, String> {
        let mut kinds = Kinds::NONE;
        for word in list.split(',') {
            match word.trim() {
                "all" => kinds = Kinds::ALL,
                "none" => {}
                "crashes" => kinds.crashes = true,
                "partitions" => kinds.partitions = true,
                "messages" => kinds.messages = true,
                "freezes" => kinds.freezes = true,
                "clocks" => kinds.clocks = true,
                "disks" => kinds.disks = true,
                "clients" => kinds.clients = true,
                other => {
                    return Err(format!(
                        "unknown fault {other:?}; choose from crashes, partitions, messages, \
                         freezes, clocks, disks, clients, all and none"
                    ));
                }
            }
        }
        Ok(kinds)
    }
}

impl fmt::Display for Kinds {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let words = [
            (self.crashes, "crashes"),
            (self.partitions, "partitions"),
            (self.messages, "messages"),
            (self.freezes, "freezes"),
            (self.clocks, "clocks"),
            (self.disks, "disks"),
            (self.clients, "clients"),
        ];
        let chosen: Vec<&str> = words.iter().filter_map(|(on, word)| on.then_some(*word)).collect();
        match chosen.len() {
            0 => out.write_str("none"),
            7 => out.write_str("all"),
            _ => out.write_str(&chosen.join(",")),
        }
    }
}
