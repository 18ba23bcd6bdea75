//! Breadth-first search. It knows nothing of Raft: it lists the actions that are possible in a
//! world, performs each on a copy, and continues with the copies that it has not seen yet.
//!
//! The first violation found therefore has a shortest trace. A world is dropped once it is
//! expanded. Only its key remains, to recognize it, and the step that led to it, to reconstruct the
//! trace.

use std::collections::{HashSet, VecDeque};
use std::fmt::Write;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::{Duration, Instant};

use raft_server::raft::event::Event;

use super::world::{Action, Rules, World};
use crate::render;

/// What a search has found.
pub struct Report {
    /// Distinct states, all of them checked.
    pub states: usize,
    /// Actions performed; most lead to a state that was seen before.
    pub transitions: usize,
    /// The number of steps to the farthest state.
    pub depth: usize,
    /// Every state within the scenario's budget was seen; otherwise the bound ended the search.
    pub exhausted: bool,
    /// How long it took.
    pub elapsed: Duration,
    /// The first violation found.
    pub violation: Option<Violation>,
}

/// A violated property and a shortest trace that leads to it.
pub struct Violation {
    /// Which property, and how.
    pub what: String,
    /// How many actions it takes.
    pub depth: usize,
    /// The trace, one step per line.
    pub trace: String,
}

/// How a state was first reached.
struct Step {
    /// The state it was reached from; the start has none.
    before: u32,
    action: Action,
}

/// Searches everything that can happen from `start`, until `states_max` states are known or
/// something breaks.
pub fn search(start: &World, rules: &Rules, states_max: usize) -> Report {
    let began = Instant::now();
    let mut seen = HashSet::from([start.key()]);
    let mut steps: Vec<Option<Step>> = vec![None];
    let mut frontier = VecDeque::from([(0, 0, start.clone())]);
    let mut report = Report {
        states: 1,
        transitions: 0,
        depth: 0,
        exhausted: false,
        elapsed: Duration::ZERO,
        violation: None,
    };
    'search: while let Some((number, depth, world)) = frontier.pop_front() {
        for action in world.actions(rules) {
            report.transitions += 1;
            let step = Step { before: number, action };
            match successor(&world, action, rules) {
                Ok(next) if seen.insert(next.key()) => {
                    report.depth = depth + 1;
                    frontier.push_back((steps.len() as u32, depth + 1, next));
                    steps.push(Some(step));
                }
                Ok(_) => {}
                Err(what) => {
                    let path = path_to(&steps, step);
                    let trace = describe(start, rules, &path);
                    report.violation = Some(Violation { what, depth: path.len(), trace });
                    break 'search;
                }
            }
            if steps.len() == states_max {
                break 'search;
            }
        }
    }
    report.states = steps.len();
    report.exhausted = frontier.is_empty() && report.violation.is_none();
    report.elapsed = began.elapsed();
    report
}

/// The world after `action`, or the property that it violates. A failed assertion in the core
/// counts as a violation.
fn successor(world: &World, action: Action, rules: &Rules) -> Result<World, String> {
    let mut next = world.clone();
    let position = world.position_of(action);
    let performed = catch_unwind(AssertUnwindSafe(|| next.perform(action, rules)));
    let (_, applied) = performed.map_err(|panic| {
        let text = panic.downcast_ref::<String>().cloned();
        let text = text.or_else(|| panic.downcast_ref::<&str>().map(|text| text.to_string()));
        format!("an assertion failed: {}", text.unwrap_or_default())
    })?;
    next.check(position, &applied)?;
    Ok(next)
}

fn path_to(steps: &[Option<Step>], last: Step) -> Vec<Action> {
    let mut path = vec![last.action];
    let mut number = last.before;
    while let Some(step) = &steps[number as usize] {
        path.push(step.action);
        number = step.before;
    }
    path.reverse();
    path
}

/// Replays the path and describes each step.
fn describe(start: &World, rules: &Rules, path: &[Action]) -> String {
    let mut world = start.clone();
    let mut trace = states(&world);
    for (number, &action) in (1..).zip(path) {
        let _ = writeln!(trace, "{number:3}. {}", world.describe(action));
        let server = world.servers[world.position_of(action)].raft.id();
        let performed = catch_unwind(AssertUnwindSafe(|| world.perform(action, rules)));
        let Ok((events, applied)) = performed else { break }; // the last step, by an assertion
        for event in events.iter().filter(|event| !matches!(event, Event::LostLeader { .. })) {
            let _ = writeln!(trace, "         {server} {event}");
        }
        if !applied.is_empty() {
            let _ = writeln!(trace, "         {server} applies {}", render::ids(&applied));
        }
    }
    trace + &states(&world)
}

fn states(world: &World) -> String {
    let mut text = String::new();
    for server in &world.servers {
        let _ = writeln!(text, "     {}", render::state(&server.raft));
    }
    text
}
