//! Looks at the server once a second, for the list of problems and for the dashboard's charts.
//!
//! The ticker cannot do that, because a pause stops it and slow motion slows it down.

use std::thread;
use std::time::{Duration, SystemTime, UNIX_EPOCH};

use crate::node::context::Node;
use crate::node::ext::{dashboard, problems};

pub fn run(node: &Node) {
    let mut charts = node.config.dashboard.enabled.then(|| dashboard::Sampler::new(node));
    loop {
        problems::refresh(node); // ext::problems

        // Until the nearest whole second a second from now, so that all servers sample together.
        let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap_or_default();
        let past_ms = (u64::from(now.subsec_millis()) + 500) % 1000;
        thread::sleep(Duration::from_millis(1500 - past_ms));
        if let Some(charts) = &mut charts {
            dashboard::sample(node, charts); // ext::dashboard
        }
    }
}
