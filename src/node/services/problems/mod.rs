//! The server's current problems: the one list that the log, the metrics, STATUS, WHY and the
//! dashboard show.
//!
//! A feature has one function `problems`, which derives its problems from its own state, and which
//! `reports::collect_problems` calls. Nothing is raised or cleared, so a problem ends when its
//! cause does. The sampler thread collects the list once a second and logs what has changed, so a
//! feature logs nothing itself. The function must not do I/O or wait for a busy thread: the list
//! matters most when a disk hangs.

mod changes;
pub mod peers;

use std::collections::BTreeMap;
use std::time::{Duration, Instant};

use self::changes::Changes;
use crate::config::limits::REPORT_LOCK_MS_MAX;
use crate::locks::Mutex;
use crate::node::context::Node;
use crate::node::services::stats::scrape::{Scrape, Value};
pub(crate) use crate::protocol::introspect::{Problem, Severity};

#[derive(Default)]
pub struct Problems {
    /// The list as last collected, errors first.
    current: Mutex<Vec<Problem>>,
    logged: Mutex<Changes>,
}

impl Problems {
    pub fn current(&self) -> Vec<Problem> {
        self.current.lock().clone()
    }
}

pub fn start() -> Problems {
    Problems::default()
}

/// Collects the list anew, and logs what has changed. The list stays as it is while `FAULT PAUSE`
/// holds the server mutex, and during a graceful shutdown, whose effects are no problems.
pub fn refresh(node: &Node, collect: fn(&Node) -> Vec<Problem>) {
    if node.server.try_read(Duration::from_millis(REPORT_LOCK_MS_MAX), |_| ()).is_none() {
        return;
    }
    let mut problems = collect(node);
    if node.links.is_stopping() {
        return;
    }
    problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
    node.problems.current.lock().clone_from(&problems);
    let lines = node.problems.logged.lock().lines(&problems, Instant::now());
    lines.into_iter().for_each(|(level, line)| log::log!(level, "{line}"));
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
