//! PUBLISH, and the calls with which servers record their subscribers.
//!
//! Subscribers' connections are not simulated. So these calls name two servers and their
//! incarnations at random, and stand for what real ones propose.

use crate::sim::base::Random;

/// The servers restart about once in this many requests.
const REQUESTS_PER_INCARNATION: usize = 200;

pub(super) fn channel_call(random: &mut Random, op_id: usize) -> String {
    let (channel, client) = (random.pick(&["jobs", "news"]), random.below(3));
    let incarnation = op_id / REQUESTS_PER_INCARNATION + random.pick(&[1, 2, 2, 2]);
    let update = format!("SUBSCRIPTIONS {} {incarnation}", random.between(1, 2));
    match random.below(12) {
        0..4 => format!("{update} ADD {client} 0 CHANNEL {channel}"),
        4 => format!("{update} CLOSE {client}"),
        5 | 6 => format!("{update} {}", random.pick(&["ABSENT", "PRESENT"])),
        _ => format!("PUBLISH {channel} {op_id}"),
    }
}
