//! Turns the gateway's answers (done, refused, unknown) into replies.

use crate::kv::reply::{Refused, Reply};
use crate::server::Unhealthy;
use crate::server::gateway::Refusal;
use crate::server::gateway::answer::Answer;

pub fn to_reply(answer: Answer) -> Reply {
    match answer {
        Answer::Done(reply) => reply,
        Answer::Deferred(query) => query.run(),
        Answer::Refused(refusal) => refusal_to_reply(refusal),
        Answer::Unknown => Reply::unknown(
            "the request may have been executed, or may still be: check before you retry, or use \
             ONCE",
        ),
    }
}

fn refusal_to_reply(refusal: Refusal) -> Reply {
    match refusal {
        Refusal::NoLeader { last } => {
            let last = last.map_or(String::new(), |last| format!(" (the last one was {last})"));
            Reply::no_leader(format!("no leader is known{last}; nothing was executed, try again"))
        }
        Refusal::TooMuchPending { limit_bytes } => {
            Reply::try_again("bytes pending at this server (limits.gateway_bytes)", limit_bytes)
        }
        Refusal::NotInTime => Reply::busy(
            "the leader was overloaded or did not answer before the deadline, or cannot commit the \
             expiry of a key to be read; nothing was executed, try again",
        ),
        Refusal::Behind => Reply::busy(
            "this server lacks committed entries: its disk is stalled or full, or it is receiving \
             a snapshot; nothing was executed, use another server",
        ),
        Refusal::NoSpace { server, space } => {
            let used_bytes = space.used_bytes;
            let limit_bytes = space.limit_bytes;
            Refused::NoSpace { server: server.0, used_bytes, limit_bytes }.into()
        }
        Refusal::StoreFull { database: Some(database), used_bytes, limit_bytes } => {
            Refused::DatabaseFull { database: database.number(), used_bytes, limit_bytes }.into()
        }
        Refusal::StoreFull { database: None, used_bytes, limit_bytes } => {
            Refused::StoreFull { used_bytes, limit_bytes }.into()
        }
        Refusal::Stopping => Reply::shutdown(),
        Refusal::LeaderMoved => Reply::busy(
            "the client has closed its side of the connection while the leader changed; nothing \
             was executed, try again",
        ),
    }
}

/// The reply to a command that would make the client rely on messages from an unhealthy server.
pub fn refuse_listener(unhealthy: Unhealthy) -> Reply {
    match unhealthy {
        Unhealthy::Stopping => Reply::shutdown(),
        Unhealthy::Excluded(exclusion) => Reply::no_leader(exclusion.explanation()),
        Unhealthy::CutOff => Reply::busy(
            "this server is cut off from the majority, and does not know yet what is committed; \
             use another server",
        ),
        Unhealthy::Behind => {
            Reply::busy("this server has fallen behind the leader; use another server")
        }
    }
}
