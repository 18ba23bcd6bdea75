//! What the simulated clients request. A new request has the number of its step as its id.

use super::properties::{History, padding};
use super::protocol::Request;
use super::schedule::Stage;
use crate::lab::course::engine::scheduler::Rng;

/// The part of the small writes that are sets, in the stages with appends.
const SET_PERCENT: usize = 10;

pub fn key(id: u64) -> String {
    if id % 8 == 7 { "y" } else { "x" }.into()
}

/// Whether this write has a large value in the stage `snapshots`.
pub fn is_large(id: u64) -> bool {
    Rng(id).percent(60)
}

/// Whether this write is a small set in every stage. Unlike an append, it always takes effect.
pub fn is_small_set(seed: u64, id: u64) -> bool {
    !is_large(id) && rng(seed, id).percent(SET_PERCENT)
}

fn rng(seed: u64, id: u64) -> Rng {
    Rng(!seed.rotate_left(32) ^ id)
}

/// A set, a new append, or a copy of an earlier append.
pub fn next_write(history: &mut History, stage: Stage, seed: u64, id: u64) -> Request {
    let mut rng = rng(seed, id);
    if stage == Stage::Snapshots && is_large(id) {
        // Large values fill a disk in few events. No append returns one, so snapshots stay small.
        return Request::Set { id, key: "y".into(), value: format!("v{id}{}", padding()) };
    } else if stage < Stage::Retries || rng.percent(SET_PERCENT) {
        let key = if stage == Stage::Snapshots { "x".into() } else { key(id) };
        return Request::Set { id, key, value: format!("v{id}") };
    }
    let client = rng.pick(&[1, 2]);
    let sent = history.appends.entry(client).or_default();
    let repeated = match sent[..] {
        // The network has delayed a copy.
        [.., previous, _] if rng.percent(15) => previous,
        // Even a successful reply may be lost.
        [.., last] if history.replies.get(&last) != Some(&true) || rng.percent(35) => last,
        _ => {
            sent.push(id);
            let key = "x".into();
            let value = format!("+{id}");
            return Request::Append { id, key, value, client, serial: sent.len() };
        }
    };
    history.requests[&repeated].0.clone()
}
