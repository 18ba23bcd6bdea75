//! FAULT CRASH: the process executes its own program again.
//!
//! To Raft that is a `kill -9`: all threads end wherever they are, memory is lost, and sockets
//! close. But the process id stays, so whoever has started the server notices nothing. The new
//! program finds a [`Marker`] in its environment, and waits for FAULT RESTART before it recovers.

use std::env;
use std::os::unix::process::CommandExt;
use std::path::PathBuf;
use std::process::Command;
use std::sync::OnceLock;
use std::time::{Duration, Instant};

use serde::{Deserialize, Serialize};

use super::recall::Recall;
use super::{FaultState, Faults};
use crate::config::ServerConfig;
use crate::config::limits::FAULT_OUTAGE_MS_MAX;
use crate::protocol::{Fault, FaultAction};
use crate::raft::types::ServerId;
use crate::transport::handshake::Identity;

/// Why a server takes no FAULT in the moment before its crash. A peer tries again.
pub const CRASHING: &str = "is crashing; try again";

/// What a crashed server says about itself once it has been told to restart.
pub const RESTARTS: &str = "restarts";

const MARKER_VARIABLE: &str = "RAFT_FAULT_CRASH";

/// The server is paused for this long before it crashes, so that the reply to FAULT is sent.
const REPLY_TIME: Duration = Duration::from_millis(150);

/// How long after its announcement a crashing peer may be unreachable.
const EXEC_TIMEOUT: Duration = Duration::from_secs(4);

/// The executable, if running it again with the same arguments starts this server.
static PROGRAM: OnceLock<PathBuf> = OnceLock::new();

/// Enables FAULT CRASH, which executes the current program again with its arguments. Call it before
/// [`serve`](crate::node::serve), and only if those arguments do nothing but start this server.
pub fn allow_crash_fault() {
    if let Ok(program) = env::current_exe() {
        PROGRAM.get_or_init(|| program);
    }
}

/// Says why this process could not be started again, in words that follow "server N".
pub fn check_possible(config: &ServerConfig) -> Result<(), &'static str> {
    match PROGRAM.get() {
        None => Err("cannot crash: it was not started by `raft-server serve`"),
        Some(program) if !program.is_file() => Err("cannot crash: its executable has been removed"),
        Some(_) if crate::config::is_standard_stream(&config.file) || !config.file.is_file() => {
            Err("cannot crash: its configuration is not in a file that it could read again")
        }
        Some(_) => Ok(()),
    }
}

/// All that survives a crash, apart from the data directory.
#[derive(Debug, Serialize, Deserialize)]
pub struct Marker {
    /// With `peers`, it decides whose requests the crashed server accepts.
    pub identity: Identity,
    pub peers: Vec<ServerId>,
    /// The time until the server restarts by itself.
    pub duration_ms: Option<u64>,
    pub state: FaultState,
}

impl Marker {
    /// The marker of the crash that has started this program, if one has.
    pub fn from_environment(config: &ServerConfig) -> Option<Marker> {
        PROGRAM.get().filter(|_| config.teaching.faults)?;
        serde_json::from_str(&env::var(MARKER_VARIABLE).ok()?).ok()
    }
}

/// Where a server is between FAULT CRASH and its restart.
#[derive(Debug, Default)]
pub(super) enum Life {
    #[default]
    Running,
    /// The marker is missing while the peers are being notified.
    Crashing {
        marker: Option<Marker>,
    },
    Crashed {
        until: Instant,
    },
    /// The restart has been requested.
    Restarting,
}

impl Life {
    pub(super) fn apply(&mut self, action: &FaultAction) {
        match (&*self, action) {
            (Life::Crashed { .. }, FaultAction::Restart | FaultAction::Basic(Fault::Heal)) => {
                *self = Life::Restarting;
            }
            (Life::Crashed { .. } | Life::Restarting, FaultAction::Crash { ms }) => {
                *self = Life::crashed_for(*ms);
            }
            _ => {}
        }
    }

    pub(super) fn predicate(&self) -> Option<String> {
        match self {
            Life::Running | Life::Crashing { .. } => None,
            Life::Crashed { .. } => Some("has crashed".to_owned()),
            Life::Restarting => Some(RESTARTS.to_owned()),
        }
    }

    fn crashed_for(ms: Option<u64>) -> Life {
        let duration = Duration::from_millis(ms.unwrap_or(u64::MAX).min(FAULT_OUTAGE_MS_MAX));
        Life::Crashed { until: Instant::now() + duration }
    }
}

impl Faults {
    // ---- Before the crash. ----

    /// Refuses all further faults, so that none is lost with the process.
    pub fn begin_crash(&self) -> Result<(), &'static str> {
        self.change(|inner| {
            inner.check_running()?;
            inner.life = Life::Crashing { marker: None };
            Ok(())
        })
    }

    /// Whether this server could restart another one.
    pub fn check_running(&self) -> Result<(), &'static str> {
        self.inner.lock().check_running()
    }

    /// Starts the short pause that ends with the crash.
    pub fn schedule_crash(
        &self,
        identity: Identity,
        peers: Vec<ServerId>,
        duration_ms: Option<u64>,
    ) {
        self.change(|inner| {
            if !inner.is_stopping {
                let state = FaultState { is_paused: false, ..inner.state.clone() };
                let marker = Some(Marker { identity, peers, duration_ms, state });
                inner.life = Life::Crashing { marker };
                inner.state.is_paused = true;
                inner.pause_duration = REPLY_TIME;
                inner.paused_at = inner.paused_at.map(|_| Instant::now());
            }
        });
    }

    /// Whether the current pause ends with a crash.
    pub fn is_crash_scheduled(&self) -> bool {
        matches!(self.inner.lock().life, Life::Crashing { marker: Some(_) })
    }

    /// Returns only if no crash is due, or if the program cannot be executed.
    pub(super) fn crash_if_due(&self) {
        let mut inner = self.inner.lock();
        let (Life::Crashing { marker: Some(marker) }, Some(program)) = (&inner.life, PROGRAM.get())
        else {
            return;
        };
        if inner.state.is_paused {
            return; // it was scheduled just as an earlier pause ended, and gets its own
        }
        let marker = serde_json::to_string(marker).expect("a marker serializes");
        let mut command = Command::new(program);
        let mut arguments = env::args_os();
        command.arg0(arguments.next().unwrap_or_default()).args(arguments);
        let error = command.env(MARKER_VARIABLE, marker).exec();
        log::error!("FAULT CRASH has failed, and the server keeps running: {error}");
        inner.life = Life::Running;
    }

    // ---- After it. ----

    /// Enters the crashed state, with the faults from before the crash.
    pub fn restore(&self, marker: &Marker) {
        self.change(|inner| {
            inner.state = marker.state.clone();
            inner.recall = Recall::complete();
            inner.life = Life::crashed_for(marker.duration_ms);
        });
    }

    /// Ends the crashed state if that is due or `is_forced`. Returns whether it has ended.
    pub fn try_restart(&self, is_forced: bool) -> bool {
        let life = &mut self.inner.lock().life;
        let is_due =
            is_forced || !matches!(life, Life::Crashed { until } if Instant::now() < *until);
        if is_due {
            *life = Life::Running;
        }
        is_due
    }

    /// Like `inject`, and returns the reply. A crash fails once the server has begun to restart.
    pub fn inject_while_crashed(
        &self,
        action: &FaultAction,
        marker: &Marker,
    ) -> Result<String, &'static str> {
        self.inject(action, marker.identity.server, &marker.peers)?;
        let has_restarted = matches!(self.inner.lock().life, Life::Running);
        match action {
            FaultAction::Crash { .. } if has_restarted => Err("is restarting; try again"),
            _ => Ok(self.report(marker.identity.server)),
        }
    }

    // ---- On the other servers. ----

    /// `peer` has announced its crash.
    pub fn observe_crash(&self, peer: ServerId) {
        self.inner.lock().peer_crashes.insert(peer, Instant::now());
    }

    /// Whether `peer` has announced a crash so recently that its peer port may still be closed.
    pub fn may_be_crashing(&self, peer: ServerId) -> bool {
        self.inner.lock().peer_crashes.get(&peer).is_some_and(|at| at.elapsed() < EXEC_TIMEOUT)
    }
}
