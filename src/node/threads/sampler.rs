//! Looks at the server once a second, for the list of problems and for the dashboard's charts.
//!
//! The ticker cannot do that, because a pause stops it and slow motion slows it down.

use std::thread;

use crate::node::context::Node;
use crate::node::ext::{dashboard, reports};
use crate::node::services::problems;

pub fn run(node: &Node) {
    let has_charts = node.config.dashboard.enabled;
    let mut charts = has_charts.then(|| dashboard::Sampler::new(node));
    loop {
        problems::refresh(node, reports::collect_problems);
        let _updates_the_peak = reports::info::used_and_peak_bytes(node);
        thread::sleep(dashboard::time_to_next_sample());
        if let Some(charts) = &mut charts {
            dashboard::sample(node, charts);
        }
    }
}
