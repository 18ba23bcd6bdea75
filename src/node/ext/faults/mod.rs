//! Fault injection for teaching: the state behind the FAULT command.
//!
//! | fault | who acts on it |
//! |---|---|
//! | cut links, loss | the peer receiver discards messages. Senders see no error |
//! | delay, slow motion | the peer receiver holds messages back; the ticker skips ticks |
//! | slow disk | the log writer sleeps |
//! | pause | the ticker holds the server mutex, which stops every thread that needs it |
//! | crash | the ticker pauses the server, and then replaces the process ([`crash`]) |
//!
//! Nothing here takes the server mutex, so a paused server still executes FAULT.

pub mod commands;
pub mod crash;
pub mod crashed;
pub(crate) mod delay;
mod pause;
mod recall;
mod state;
#[cfg(test)]
mod tests;

use std::collections::BTreeMap;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};

use crossbeam_channel::Receiver;

use self::crash::Life;
pub use self::pause::Pace;
use self::recall::Recall;
pub use self::state::FaultState;
use crate::config::limits::{FAULT_OUTAGE_MS_MAX, TICK_MS};
use crate::config::{RaftSection, ServerConfig};
use crate::locks::{Condvar, Mutex, RwLock};
use crate::node::error::ServeError;
use crate::node::lifecycle::progress::Progress;
use crate::node::peers::port::PeerPort;
use crate::protocol::{Fault, FaultAction};
use crate::raft::types::ServerId;
use crate::transport::handshake::ClusterFault;
use crate::transport::listener::Listener;

/// In slow motion a message takes this long, times the factor.
const SLOW_MESSAGE_MS_MAX: u64 = 15;

/// In slow motion, the shortest election timeout is at least as long as this many messages take.
/// Raft needs that ratio to keep a leader (§5.6).
const MESSAGES_PER_TIMEOUT_MIN: u64 = 20;

/// If this program was started by FAULT CRASH, closes the client port and waits for the restart.
/// Returns the faults that hold, and the client port.
pub fn start(
    config: &ServerConfig,
    mut clients: Listener,
    peers: &PeerPort,
    progress: &mut Progress,
    sighups: &Receiver<()>,
) -> Result<(Arc<Faults>, Listener), ServeError> {
    let faults = Arc::new(Faults::new(&config.raft));
    if let Some(marker) = crash::Marker::from_environment(config) {
        drop(clients);
        crashed::wait_for_restart(config, (&faults, marker), peers, progress, sighups);
        clients = Listener::bind(&config.client_listen)?;
    }
    Ok((faults, clients))
}

#[derive(Debug, Default)]
pub struct Faults {
    /// Lets a healthy server skip the lock.
    pub is_active: AtomicBool,
    inner: Mutex<Inner>,
    /// Signalled at every change of `inner`.
    changed: Condvar,
    /// A pause holds it exclusively. See [`Faults::unless_paused`].
    pause_lock: RwLock<()>,
    /// The time that slow motion multiplies to get a message's delay.
    slow_message_time: Duration,
}

#[derive(Debug, Default)]
struct Inner {
    state: FaultState,
    pause_duration: Duration,
    /// When the current pause has taken effect.
    paused_at: Option<Instant>,
    life: Life,
    /// When each peer last announced a crash.
    peer_crashes: BTreeMap<ServerId, Instant>,
    recall: Recall,
    is_stopping: bool,
}

impl Faults {
    /// No faults, on a server with these timeouts.
    pub fn new(timings: &RaftSection) -> Faults {
        let share = Duration::from_micros(timings.election_ms[0] * 1000 / MESSAGES_PER_TIMEOUT_MIN);
        let slow_message_time = share.min(Duration::from_millis(SLOW_MESSAGE_MS_MAX));
        Faults { slow_message_time, ..Faults::default() }
    }

    pub fn state(&self) -> FaultState {
        self.read(FaultState::clone).unwrap_or_default()
    }

    /// Whether to discard a message that has arrived from `peer`.
    pub fn drops_message_from(&self, peer: ServerId) -> bool {
        let drops = |state: &FaultState| {
            state.cut_off.contains(&peer.0) || fastrand::u64(..100) < state.drop_percent
        };
        self.read(drops).unwrap_or(false)
    }

    /// How long an incoming message is held before the server gets it.
    pub fn message_delay(&self) -> Duration {
        let delay = |state: &FaultState| {
            let factor = if state.slow_factor > 1 { state.slow_factor as u32 } else { 0 };
            Duration::from_millis(state.delay_ms) + self.slow_message_time * factor
        };
        self.read(delay).unwrap_or_default()
    }

    /// How many times longer a tick takes than usual.
    pub fn slow_factor(&self) -> u32 {
        self.read(|state| state.slow_factor as u32).unwrap_or(1)
    }

    /// The real time between two ticks.
    pub fn tick_length(&self) -> Duration {
        Duration::from_millis(TICK_MS) * self.slow_factor()
    }

    /// Sleeps for the injected disk latency, or until the fault is lifted.
    pub fn delay_disk_write(&self) {
        if self.is_active.load(Ordering::Relaxed) {
            let start = Instant::now();
            let mut inner = self.inner.lock();
            let end = |inner: &Inner| start + Duration::from_millis(inner.state.disk_ms);
            while let Some(end) = Some(end(&inner)).filter(|end| Instant::now() < *end) {
                self.changed.wait_until(&mut inner, end);
            }
        }
    }

    /// Lifts all faults for good, because a graceful shutdown needs the disk and the peers.
    pub fn stop(&self) {
        self.change(|inner| *inner = Inner { is_stopping: true, ..Inner::default() });
    }

    /// Applies an action other than a crash to server `id`, whose peers are `peers`. An error is a
    /// phrase that follows "server N".
    pub fn inject(
        &self,
        action: &FaultAction,
        id: ServerId,
        peers: &[ServerId],
    ) -> Result<(), &'static str> {
        let pause_ms = match action {
            FaultAction::Basic(Fault::Pause { ms }) => Some(*ms),
            FaultAction::Pause => Some(FAULT_OUTAGE_MS_MAX),
            _ => None,
        };
        self.change(|inner| {
            inner.check_running()?;
            if let Some(ms) = pause_ms {
                if matches!(inner.life, Life::Crashed { .. }) {
                    return Err("has crashed; restart it first");
                }
                inner.pause_duration = Duration::from_millis(ms);
                inner.paused_at = inner.paused_at.map(|_| Instant::now());
            }
            inner.life.apply(action);
            inner.recall.observe(action);
            inner.state.apply(action, id.0, peers);
            Ok(())
        })
    }

    /// The active faults, as a phrase that follows "server N"; `None` if there are none.
    pub fn describe(&self) -> Option<String> {
        let inner = self.inner.lock();
        let parts: Vec<_> =
            inner.life.predicate().into_iter().chain(inner.state.predicates()).collect();
        (!parts.is_empty()).then(|| parts.join(", "))
    }

    /// The line that FAULT replies with for server `id`.
    pub fn report(&self, id: ServerId) -> String {
        format!("server {} {}", id.0, self.describe().as_deref().unwrap_or("is well"))
    }

    /// `None` without faults.
    fn read<R>(&self, query: impl FnOnce(&FaultState) -> R) -> Option<R> {
        self.is_active.load(Ordering::Relaxed).then(|| query(&self.inner.lock().state))
    }

    fn change<R>(&self, change: impl FnOnce(&mut Inner) -> R) -> R {
        let mut inner = self.inner.lock();
        let result = change(&mut inner);
        self.publish(&inner);
        result
    }

    fn publish(&self, inner: &Inner) {
        self.is_active.store(inner.state != FaultState::default(), Ordering::Relaxed);
        self.changed.notify_all();
    }
}

impl Inner {
    fn check_running(&self) -> Result<(), &'static str> {
        match self.life {
            _ if self.is_stopping => Err("is shutting down"),
            Life::Crashing { .. } => Err(crash::CRASHING),
            _ => Ok(()),
        }
    }
}

/// The request that makes a peer apply `action`.
pub fn encode(action: &FaultAction) -> ClusterFault {
    match action {
        FaultAction::Basic(Fault::Heal) => ClusterFault::Heal,
        FaultAction::Basic(Fault::Partition { groups }) => {
            ClusterFault::Partition { groups: groups.clone() }
        }
        _ => ClusterFault::Action(postcard::to_vec(action).expect("an action serializes")),
    }
}

/// The action that a peer has sent.
pub fn decode(request: ClusterFault) -> Result<FaultAction, String> {
    let action = match request {
        ClusterFault::Heal => Some(FaultAction::Basic(Fault::Heal)),
        ClusterFault::Partition { groups } => Some(FaultAction::Basic(Fault::Partition { groups })),
        ClusterFault::Action(bytes) => postcard::from_bytes(&bytes).ok(),
        ClusterFault::Recall | ClusterFault::Crashing { .. } => None,
    };
    let action = action.filter(FaultAction::is_within_limits);
    action.ok_or_else(|| "ERR its version is too old for this fault".to_owned())
}
