//! The main thread of an empty server: rounds of inquiries, until the rule has decided.

use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{io, thread};

use log::Level;

use super::inquirer::{Inquirers, Replies};
use super::lost_data::{self, BackupReport, OwnBackups, Verdict};
use super::responder::EmptyService;
use super::undecided::Undecided;
use super::{Unnamed, damage};
use crate::config::limits::{
    INQUIRY_PAUSE_MS_MAX, INQUIRY_PAUSE_MS_MIN, INQUIRY_ROUND_MS_MAX, WAIT_REMINDER_MS,
};
use crate::config::{self, ServerConfig, naming};
use crate::kv::roster::Record;
use crate::node::error::{MajorityLost, NestedDirectory, ServeError};
use crate::node::ext::membership::for_roster;
use crate::node::lifecycle::progress::Progress;
use crate::node::peers::port::PeerPort;
use crate::raft::types::ServerId;
use crate::server::bootstrap::{Answer, Decision, FoundingRecord, Mode, Setup, Target, Wait};
use crate::transport::handshake::inquiry::Party;
use crate::transport::secure::PeerSecurity;

const ADMISSION_STAGE: &str = "waiting to be admitted by the leader";

const UNREAD_BACKUPS: &str =
    "for the other servers to read their backups: all data directories are empty";

/// A server that refuses to found answers one more round of the others, so that they can refuse
/// too instead of waiting for it.
const EXIT_DELAY: Duration = Duration::from_millis(INQUIRY_ROUND_MS_MAX + INQUIRY_PAUSE_MS_MAX);

pub(super) enum Conclusion {
    Found(FoundingRecord),
    /// `records` are the servers that the leader knows, including this one.
    Join {
        cluster: String,
        server: ServerId,
        records: Vec<Record>,
    },
}

/// Answers on the peer `port` in the meantime, if it is bound.
pub(super) fn run(
    config: &ServerConfig,
    directory: &mut Unnamed,
    security: &PeerSecurity,
    port: Option<&PeerPort>,
    progress: &Progress,
) -> Result<Conclusion, ServeError> {
    progress.set_stage("waiting for the other servers");
    let rule = Arc::new(Undecided::new(setup(config, directory)));
    let ours = Party::new(&config.cluster, config.id);
    let mut backups = OwnBackups::default();
    let may_found = matches!(directory, Unnamed::Empty(_, Mode::Bootstrap));
    if !may_found {
        *backups.report.lock() = BackupReport::Reach(None);
    }
    if let Some(port) = port {
        let backups = Arc::clone(&backups.report);
        port.serve_with(EmptyService { rule: Arc::clone(&rule), ours: ours.clone(), backups });
    }
    let former = matches!(directory, Unnamed::Damaged(_)).then(|| damage::former(config));
    let mut inquirers = Inquirers::new(ours, security.clone(), former);
    loop {
        let backups = may_found.then_some(&mut backups);
        if let Some(conclusion) = decide(config, &rule, &mut inquirers, progress, backups)? {
            return Ok(conclusion);
        }
        log::info!("the cluster has used up this directory's token: starting over with a new one");
        match directory {
            Unnamed::Empty(directory, _) => directory.renew_token()?,
            Unnamed::Damaged(directory) => directory.renew_token()?,
        }
        rule.start_over(setup(config, directory));
    }
}

fn setup(config: &ServerConfig, directory: &Unnamed) -> Setup {
    let place = naming::place(config.id);
    let mut blocks = config.blocks();
    let (mode, token, is_damaged) = match directory {
        Unnamed::Empty(directory, mode) => (*mode, directory.token(), false),
        Unnamed::Damaged(directory) => (Mode::Bootstrap, directory.token(), true),
    };
    // A damaged directory may still know of servers and addresses that the file lacks.
    for other in config.members.iter().filter(|it| is_damaged && it.id != config.id) {
        let addresses = config::Addresses::new(other.client.clone(), other.peer.clone(), None);
        blocks.insert(naming::place(other.id), addresses);
    }
    let file = blocks.into_iter().map(|(place, addresses)| (place, for_roster(addresses)));
    let cluster = naming::configured_cluster(&config.cluster).to_owned();
    Setup { mode, cluster, place, token, file: file.collect(), is_damaged }
}

/// `None` if the server needs a new token. Only a server that may found a cluster has
/// `own_backups`.
fn decide(
    config: &ServerConfig,
    rule: &Undecided,
    inquirers: &mut Inquirers,
    progress: &Progress,
    mut own_backups: Option<&mut OwnBackups>,
) -> Result<Option<Conclusion>, ServeError> {
    let mut log = WaitLog { started: Instant::now(), recent: Vec::new() };
    loop {
        let (inquiry, targets) = rule.round();
        let Replies { answers, records, backups, failure } =
            inquirers.ask(&inquiry, targets.clone());
        if let Some(former) = &mut inquirers.former {
            answers.iter().try_for_each(|(_, it)| damage::check_answer(config, former, it))?;
        }
        // Before the rule sees the answers, so that no other server counts this one as a founder.
        if let Some(own_backups) = &mut own_backups
            && inquiry.admission.is_none()
            && are_all_empty(&targets, &answers)
        {
            NestedDirectory::check(&config.data).inspect_err(|_| thread::sleep(EXIT_DELAY))?;
            let verdict = own_backups.judge(config, &backups);
            if !matches!(verdict, Verdict::MayFound) {
                // Without answers, the rule withdraws any agreement of an earlier round.
                rule.decide(Vec::new());
                progress.set_stage("waiting for a restore from the backups; see its log");
                match verdict {
                    Verdict::AwaitRestore(reason) => log.waiting(Level::Warn, reason, None),
                    _ => log.waiting(Level::Info, UNREAD_BACKUPS.to_owned(), None),
                }
                thread::sleep(log.pause());
                continue;
            }
        }
        match rule.decide(answers) {
            Decision::Found(record) => return Ok(Some(Conclusion::Found(record))),
            Decision::NewToken => return Ok(None),
            Decision::Join { cluster, server, .. } => {
                for (_, report) in backups {
                    if let BackupReport::RestoredFrom(origin) = report {
                        lost_data::compare_with_restored_state(config, origin);
                    }
                }
                return Ok(Some(Conclusion::Join { cluster, server, records }));
            }
            Decision::MajorityLost { empty, running } => {
                let source = io::Error::other(MajorityLost { empty, running });
                return Err(ServeError::System { doing: "the majority is lost", source });
            }
            // The request itself follows at once, unless this was its answer.
            Decision::Ask { progress: None, .. } if inquiry.admission.is_none() => continue,
            Decision::Ask { leader, progress: step } => {
                progress.set_stage(ADMISSION_STAGE);
                let step = step.map_or(String::new(), |step| format!(": {step}"));
                log.waiting(
                    Level::Info,
                    format!("for admission by the leader {leader}{step}"),
                    None,
                );
            }
            Decision::Wait(wait) => {
                progress.set_stage(stage(&wait));
                log.waiting(Level::Info, wait.to_string(), failure);
            }
        }
        thread::sleep(log.pause());
    }
}

/// Only such a round counts towards founding. A silent place may have a cluster to join.
fn are_all_empty(targets: &[Target], answers: &[(Target, Answer)]) -> bool {
    let is_empty = |place| {
        answers.iter().any(|(from, it)| from.place == place && matches!(it, Answer::Empty(_)))
    };
    targets.iter().all(|it| is_empty(it.place))
}

/// What clients and probes are told. They have not authenticated, so the details are only logged.
fn stage(wait: &Wait) -> &'static str {
    match wait {
        Wait::NoCluster => "waiting for a cluster to join",
        Wait::Leader { .. } | Wait::MajorityInDoubt { .. } => "waiting for a leader to admit it",
        Wait::NotAdmitted { .. } => ADMISSION_STAGE,
        Wait::MajorityOfOthers(_) => "damaged, and waiting for a majority of the other servers",
        _ => "waiting for the other servers",
    }
}

/// Logs each reason for waiting when it is new, and at intervals while it lasts.
struct WaitLog {
    started: Instant,
    /// The reasons that were logged within the last interval, and when.
    recent: Vec<(String, Instant)>,
}

impl WaitLog {
    /// More reasons than this within one interval are noise.
    const RECENT_MAX: usize = 16;

    /// The pause before the next round. It grows while nothing changes.
    fn pause(&self) -> Duration {
        let unchanged_since = self.recent.last().map_or(self.started, |(_, at)| *at);
        let [min, max] = [INQUIRY_PAUSE_MS_MIN, INQUIRY_PAUSE_MS_MAX].map(Duration::from_millis);
        (unchanged_since.elapsed() / 20).clamp(min, max)
    }

    fn waiting(&mut self, level: Level, reason: String, failure: Option<String>) {
        self.recent.retain(|(_, at)| at.elapsed() < Duration::from_millis(WAIT_REMINDER_MS));
        let is_logged = self.recent.iter().any(|(logged, _)| *logged == reason);
        if is_logged || self.recent.len() >= Self::RECENT_MAX {
            return;
        }
        let failure = failure.map_or(String::new(), |failure| format!(" ({failure})"));
        log::log!(level, "waiting {reason}{failure} seconds={}", self.started.elapsed().as_secs());
        self.recent.push((reason, Instant::now()));
    }
}
