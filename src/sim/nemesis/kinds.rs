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
    pub const ALL: Kinds = Kinds::uniform(true);

    /// No faults.
    pub const NONE: Kinds = Kinds::uniform(false);

    /// Parses a list such as `crashes,disks`. Also accepts `all` and `none`.
    pub fn parse(list: &str) -> Result<Kinds, String> {
        let mut kinds = Kinds::NONE;
        for word in list.split(',').map(str::trim) {
            if word == "all" {
                kinds = Kinds::ALL;
            } else if let Some((_, is_on)) = kinds.switches().into_iter().find(|it| it.0 == word) {
                *is_on = true;
            } else if word != "none" {
                return Err(format!(
                    "unknown fault {word:?}; choose from crashes, partitions, messages, freezes, \
                     clocks, disks, clients, all and none"
                ));
            }
        }
        Ok(kinds)
    }

    const fn uniform(is_on: bool) -> Kinds {
        let [crashes, partitions, messages, freezes, clocks, disks, clients] = [is_on; 7];
        Kinds { crashes, partitions, messages, freezes, clocks, disks, clients }
    }

    /// Each kind, with its name on the command line.
    fn switches(&mut self) -> [(&'static str, &mut bool); 7] {
        [
            ("crashes", &mut self.crashes),
            ("partitions", &mut self.partitions),
            ("messages", &mut self.messages),
            ("freezes", &mut self.freezes),
            ("clocks", &mut self.clocks),
            ("disks", &mut self.disks),
            ("clients", &mut self.clients),
        ]
    }
}

impl fmt::Display for Kinds {
    fn fmt(&self, out: &mut fmt::Formatter<'_>) -> fmt::Result {
        let mut kinds = *self;
        let chosen = kinds.switches().into_iter().filter(|(_, is_on)| **is_on);
        let chosen: Vec<&str> = chosen.map(|(name, _)| name).collect();
        match chosen.len() {
            0 => out.write_str("none"),
            7 => out.write_str("all"),
            _ => out.write_str(&chosen.join(",")),
        }
    }
}
