//! The part of a start that follows FAULT CRASH: the server stays down until it is restarted.
//!
//! It keeps its data directory locked, so that no second process takes its place. Its client port
//! is closed, and its HTTP port reports that it is not ready. Its peer port answers only FAULT: a
//! peer's hello gets no answer, so the peers see this server as down.

use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::Receiver;

use super::Faults;
use super::crash::{Life, Marker};
use crate::config::ServerConfig;
use crate::kv::reply::InvalidRequest;
use crate::node::ext::faults;
use crate::node::lifecycle::progress::Progress;
use crate::node::peers::port::{PeerPort, PeerService};
use crate::raft::types::ServerId;
use crate::transport::handshake::inquiry::{CRASHED, Origin, Party};
use crate::transport::handshake::{ClusterFault, HandshakeError};
use crate::transport::listener::{Inbound, Opening};

const RESTART_CHECK_INTERVAL: Duration = Duration::from_millis(5);

/// Returns when the server is to restart: after FAULT RESTART, a SIGHUP, or the crash's duration.
pub fn wait_for_restart(
    config: &ServerConfig,
    (faults, marker): (&Arc<Faults>, Marker),
    port: &PeerPort,
    progress: &mut Progress,
    sighups: &Receiver<()>,
) {
    let id = marker.identity.server.0;
    let stage = progress.stage();
    progress.set_stage(Progress::CRASHED);
    log::warn!("crashed on purpose: waiting for FAULT RESTART {id} on another server, or SIGHUP");
    faults.restore(&marker);
    let party = Party::new(&config.cluster, config.id);
    port.serve_with(CrashedService { marker, faults: Arc::clone(faults), party });
    while !faults.try_restart(sighups.try_recv().is_ok()) {
        thread::sleep(RESTART_CHECK_INTERVAL);
    }
    log::info!("restarting after FAULT CRASH");
    progress.set_stage(stage);
    progress.started = Instant::now();
}

struct CrashedService {
    marker: Marker,
    faults: Arc<Faults>,
    party: Party,
}

impl PeerService for CrashedService {
    fn is_serving(&self) -> bool {
        matches!(self.faults.inner.lock().life, Life::Crashed { .. })
    }

    fn answer(&self, opening: Opening, origin: Origin) -> Result<Option<Inbound>, HandshakeError> {
        let Marker { identity, peers, .. } = &self.marker;
        if opening.is_inquiry() {
            opening.answer_inquiry(&self.party, |_| Err(CRASHED.to_owned()))?;
        } else if opening.is_fault_request() {
            opening.answer_fault_request(identity, peers, |sender, request| match origin {
                Origin::Certified | Origin::ThisHost => self.execute(sender, request),
                Origin::Unknown => Err(format!("NOPERM {}", InvalidRequest::NotPermitted)),
            })?;
        }
        Ok(None)
    }
}

impl CrashedService {
    fn execute(&self, sender: ServerId, request: ClusterFault) -> Result<String, String> {
        let id = self.marker.identity.server;
        let refusal = |predicate| format!("ERR server {} {predicate}", id.0);
        let action = match request {
            ClusterFault::Recall => return Ok(self.faults.answer_recall(sender)),
            ClusterFault::Crashing { .. } => {
                self.faults.observe_crash(sender);
                return Err(refusal("has crashed"));
            }
            request => faults::decode(request)?,
        };
        let line = self.faults.inject_while_crashed(&action, &self.marker).map_err(refusal)?;
        log::warn!("FAULT {action}: {line}");
        Ok(line)
    }
}
