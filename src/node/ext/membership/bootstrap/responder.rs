//! The peer port of a server that has no id yet: it answers inquiries, and refuses handshakes.

use std::sync::Arc;

use super::inquiries::{self, InquiryReply};
use super::lost_data::BackupReport;
use super::undecided::Undecided;
use crate::config::check_address;
use crate::locks::Mutex;
use crate::node::peers::port::PeerService;
use crate::transport::frame::to_bytes;
use crate::transport::handshake::HandshakeError;
use crate::transport::handshake::inquiry::{Origin, Party, Request, STARTING, Topic};
use crate::transport::listener::{Inbound, Opening};

pub struct EmptyService {
    pub rule: Arc<Undecided>,
    pub ours: Party,
    pub backups: Arc<Mutex<BackupReport>>,
}

impl PeerService for EmptyService {
    fn is_serving(&self) -> bool {
        !self.rule.is_decided()
    }

    fn answer(&self, opening: Opening, _: Origin) -> Result<Option<Inbound>, HandshakeError> {
        if opening.is_inquiry() {
            opening.answer_inquiry(&self.ours, |request| self.respond(&request))?;
        } else {
            let (dialler, address) = opening.refuse_hello(&self.ours)?;
            self.rule.observe_dial(dialler, address.filter(|it| check_address(it).is_ok()));
        }
        Ok(None)
    }
}

impl EmptyService {
    fn respond(&self, request: &Request) -> Result<Vec<u8>, String> {
        if request.topic == Topic::Report {
            return Err(STARTING.to_owned());
        }
        let answer = self.rule.answer(&inquiries::decode(request)?).ok_or(STARTING)?;
        let reply = InquiryReply { answer, records: Vec::new() };
        Ok(to_bytes(&(reply, &*self.backups.lock())))
    }
}
