//! The events that a Sentinel publishes when its master changes.

use super::Endpoint;

/// What has happened to the master, in one server's view.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum MasterChange {
    /// It has been out of contact for longer than an election takes, and has no successor.
    Down(Endpoint),
    /// After `Down`, the same server leads.
    Up(Endpoint),
    /// The leader has another address.
    Switched { old: Endpoint, new: Endpoint },
}

/// A message on one of Sentinel's channels.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Event {
    pub channel: &'static str,
    pub message: String,
}

impl MasterChange {
    /// What to publish, for the master with this name.
    pub fn events(&self, name: &str) -> Vec<Event> {
        let words = |Endpoint { host, port }: &Endpoint| format!("{host} {port}");
        let event = |channel, message| Event { channel, message };
        match self {
            MasterChange::Down(it) => vec![event("+sdown", format!("master {name} {}", words(it)))],
            MasterChange::Up(it) => vec![event("-sdown", format!("master {name} {}", words(it)))],
            MasterChange::Switched { old, new } => {
                let replica = old.name();
                let old = words(old);
                let new = words(new);
                vec![
                    event("+switch-master", format!("{name} {old} {new}")),
                    // node-redis does not receive `+switch-master`, and relies on this one.
                    event("+slave", format!("slave {replica} {old} @ {name} {new}")),
                ]
            }
        }
    }
}
