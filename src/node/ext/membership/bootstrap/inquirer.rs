//! An inquirer: sends an empty server's inquiry to one address, and ends with the answer.
//!
//! A round starts one for each address, so that a dead host or a slow name server holds up no other
//! answer. An inquirer that outlasts its round still records the address that has answered, and the
//! next one needs no lookup. Until it ends, its address is left out of the rounds.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::sync::Arc;
use std::thread;
use std::time::{Duration, Instant};

use crossbeam_channel::{Sender, bounded};

use super::inquiries::InquiryReply;
use super::lost_data::BackupReport;
use crate::config::limits::INQUIRY_ROUND_MS_MAX;
use crate::kv::roster::Record;
use crate::locks::Mutex;
use crate::server::bootstrap::{Answer, Former, Inquiry, Target};
use crate::transport::dial::{self, DialError};
use crate::transport::frame::to_bytes;
use crate::transport::handshake::HandshakeError;
use crate::transport::handshake::inquiry::{self, Party, Request, Topic};
use crate::transport::secure::{PeerSecurity, TlsFailure};

const ROUND_TIMEOUT: Duration = Duration::from_millis(INQUIRY_ROUND_MS_MAX);

/// How long a round goes on once a leader has answered. Silent places do not matter then.
const AFTER_LEADER: Duration = Duration::from_millis(100);

type Decoded = (InquiryReply, Option<BackupReport>);

pub struct Inquirers {
    ours: Party,
    security: PeerSecurity,
    /// What a damaged server sends after each inquiry.
    pub former: Option<Former>,
    /// Where each target has last answered. Its inquirer holds the lock.
    last_addresses: BTreeMap<Target, Arc<Mutex<Option<SocketAddr>>>>,
}

/// What has arrived within one round.
#[derive(Default)]
pub struct Replies {
    pub answers: Vec<(Target, Answer)>,
    /// See [`InquiryReply::records`].
    pub records: Vec<Record>,
    pub backups: Vec<(Target, BackupReport)>,
    /// Why one of the other targets has not answered.
    pub failure: Option<String>,
}

impl Inquirers {
    pub fn new(ours: Party, security: PeerSecurity, former: Option<Former>) -> Inquirers {
        Inquirers { ours, security, former, last_addresses: BTreeMap::new() }
    }

    pub fn ask(&mut self, inquiry: &Inquiry, targets: Vec<Target>) -> Replies {
        if inquiry.admission.is_none() {
            self.last_addresses.retain(|target, _| targets.contains(target));
        }
        let (sender, results) = bounded(targets.len());
        targets.into_iter().for_each(|target| self.start(inquiry, target, sender.clone()));
        drop(sender);
        let mut replies = Replies::default();
        let mut deadline = Instant::now() + ROUND_TIMEOUT;
        while let Ok((target, result)) = results.recv_deadline(deadline) {
            match result {
                Ok((InquiryReply { answer, records }, report)) => {
                    if matches!(&answer, Answer::Initialized(server) if server.is_leader) {
                        deadline = deadline.min(Instant::now() + AFTER_LEADER);
                    }
                    replies.backups.extend(report.map(|it| (target.clone(), it)));
                    replies.answers.push((target, answer));
                    replies.records.extend(records);
                }
                Err(failure) => replies.failure = Some(failure),
            }
        }
        replies
    }

    fn start(
        &mut self,
        inquiry: &Inquiry,
        target: Target,
        results: Sender<(Target, Result<Decoded, String>)>,
    ) {
        let last_address = Arc::clone(self.last_addresses.entry(target.clone()).or_default());
        let sender = self.ours.clone();
        let mut body = to_bytes(inquiry);
        body.extend(self.former.iter().flat_map(to_bytes));
        let request = Request { sender, receiver: target.place, topic: Topic::Bootstrap, body };
        let security = self.security.clone();
        let thread = thread::Builder::new().name(format!("inquirer-{}", target.place));
        // Without a thread there is no answer, and the next round tries again.
        drop(thread.spawn(move || {
            let Some(mut last_address) = last_address.try_lock() else { return };
            let name = &target.address;
            let result = dial::inquire(name, *last_address, &request, &security, ROUND_TIMEOUT);
            let result = result.inspect(|(address, _)| *last_address = Some(*address));
            drop(last_address);
            drop(results.send((target, decode(result)))); // the round may have ended
        }));
    }
}

fn decode(result: Result<(SocketAddr, Vec<u8>), DialError>) -> Result<Decoded, String> {
    match result {
        Ok((address, bytes)) => {
            let (reply, rest) = postcard::take_from_bytes(&bytes)
                .map_err(|_| format!("{address}: the answer is invalid"))?;
            Ok((reply, postcard::from_bytes(rest).ok()))
        }
        Err(error) if is_refusal(&error) => {
            let answer = Answer::Refused(error.to_string());
            Ok((InquiryReply { answer, records: Vec::new() }, None))
        }
        Err(error) => Err(error.to_string()),
    }
}

/// Whether something answers at the address, and an operator must find out why it is not a peer.
fn is_refusal(error: &DialError) -> bool {
    match error {
        DialError::Hello { source: HandshakeError::RefusedByPeer(reason), .. } => {
            ![inquiry::STARTING, inquiry::CRASHED, inquiry::PAUSED].contains(&reason.as_str())
        }
        DialError::Hello { source: HandshakeError::NotAPeer(_), .. } => true,
        DialError::Hello { source, .. } => TlsFailure::of(source).is_some(),
        DialError::Resolve { .. } | DialError::Connect { .. } => false,
    }
}
