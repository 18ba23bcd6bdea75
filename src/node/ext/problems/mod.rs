//! The server's current problems: the one list that the log, the metrics, STATUS, WHY and the
//! dashboard show.
//!
//! A feature has one function `problems`, which derives its problems from its own state, and which
//! `ext::collect_problems` calls. Nothing is raised or cleared, so a problem disappears
//! when its cause does. A thread collects the list once a second and logs what has changed, so a
//! feature logs nothing itself. The function must not do I/O or wait for a busy thread: the list
//! matters most when a disk hangs.

mod changes;
pub mod peers;

use std::collections::BTreeMap;
use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use self::changes::Changes;
use crate::node::context::{Node, Setup};
use crate::node::error::ServeError;
use crate::node::ext::stats::metrics::scrape::{Scrape, Value};
pub(crate) use crate::protocol::introspect::{Problem, Severity};

const COLLECT_INTERVAL: Duration = Duration::from_secs(1);

/// The list as last collected, errors first.
#[derive(Default)]
pub struct Problems(Mutex<Vec<Problem>>);

impl Problems {
    pub fn current(&self) -> Vec<Problem> {
        self.0.lock().clone()
    }
}

pub fn start(setup: &Setup) -> Result<Problems, ServeError> {
    setup.threads.spawn("problems", |node| run(node)).map(|()| Problems::default())
}

/// It ends with a graceful shutdown, whose effects are no problems.
fn run(node: &Node) {
    let mut changes = Changes::default();
    loop {
        let mut problems = super::collect_problems(node);
        if node.links.is_stopping() {
            return;
        }
        problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
        node.problems.0.lock().clone_from(&problems);
        for (level, line) in changes.lines(&problems, Instant::now()) {
            log::log!(level, "{line}");
        }
        thread::sleep(COLLECT_INTERVAL);
    }
}

pub fn collect_metrics(node: &Node, out: &mut Scrape) {
    let mut counts = BTreeMap::new();
    for Problem { kind, severity, .. } in node.problems.current() {
        *counts.entry((kind, severity.name())).or_default() += 1;
    }
    let family = out.family("problems", "The current problems. STATUS describes them.");
    for ((kind, severity), count) in counts {
        family.add(&[("kind", &kind), ("severity", severity)], Value::Gauge(count));
    }
}
