//! The server's current problems: the one list that the log, the metrics, STATUS, WHY and the
//! dashboard show.
//!
//! A feature has one function `problems`, which derives its problems from its own state, and which
//! `ext::collect_problems` calls. Nothing is raised or cleared, so a problem disappears
//! when its cause does. A thread collects the list once a second and logs what has changed, so a
//! feature logs nothing itself. The function must not do I/O or wait for a busy thread: the list
//! matters most when a disk hangs.

mod changes;

use std::thread;
use std::time::{Duration, Instant};

use parking_lot::Mutex;

use self::changes::Changes;
use crate::node::context::{Node, Setup};
use crate::node::error::ServeError;
pub(crate) use crate::protocol::introspect::{Problem, Severity};

const COLLECT_INTERVAL: Duration = Duration::from_secs(1);

/// The list as last collected, errors first.
#[derive(Default)]
pub struct Problems(Mutex<Vec<Problem>>);

pub fn start(setup: &Setup) -> Result<Problems, ServeError> {
    setup.threads.spawn("problems", |node| run(node)).map(|()| Problems::default())
}

fn run(node: &Node) {
    let mut changes = Changes::default();
    loop {
        let mut problems = super::collect_problems(node);
        problems.sort_by_key(|problem| std::cmp::Reverse(problem.severity));
        node.problems.0.lock().clone_from(&problems);
        for (level, line) in changes.lines(&problems, Instant::now()) {
            log::log!(level, "{line}");
        }
        thread::sleep(COLLECT_INTERVAL);
    }
}
