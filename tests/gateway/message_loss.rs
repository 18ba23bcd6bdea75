//! Three servers that lose one frame on an open connection.

use std::collections::BTreeMap;

use crate::cluster::*;
use crate::support::*;

/// Whichever frame is lost, clients wait only until it is resent, not until their deadline.
#[test]
fn one_lost_message_costs_a_short_pause() {
    let serve = |lost| {
        let mut cluster = Cluster::losing(lost);
        for tick in 0..12 + 3 * options().resend_ticks {
            if tick < 12 + 2 * options().resend_ticks {
                cluster.submit();
            }
            cluster.tick();
        }
        assert!(cluster.submitted.is_empty(), "frame {lost}: {:?} wait", cluster.submitted);
        (cluster.longest, cluster.sent)
    };
    let (longest, _) = serve(usize::MAX);
    assert!(longest <= 1, "without loss, a client waits for {longest} ticks");
    let mut longest = BTreeMap::new();
    for lost in 1..=200 {
        let (ticks, sent) = serve(lost);
        assert!(sent > lost, "it was lost");
        assert!(ticks <= options().resend_ticks + 1, "frame {lost}: a client waits {ticks} ticks");
        *longest.entry(ticks).or_insert(0) += 1;
    }
    println!("histogram of the longest wait in ticks: {longest:?}");
}
