//! Runs a seed again to record it for a replay.
//!
//! A first run finds out how long the seed runs, and whether it fails. That determines the part to
//! record: the steps before the violation, or else the first ones.

use super::{Options, minimize, panics, simulate};
use crate::dashboard::{Narration, RecordedViolation, Recording};
use crate::sim::base::{ASSERTION, CheckResult, Stats, Trace, Violation};
use crate::sim::plan::{Plan, Scenario};
use crate::sim::world::{Capture, Progress, Window};

/// The simulator's steps that one replay shows. Most runs of the default length have fewer. A step
/// takes about 200 bytes of the page.
const REPLAY_STEPS_MAX: u64 = 16_000;

/// A recorded run. [`Recording::to_html`] makes a page of it.
#[derive(Clone, Debug)]
pub struct Replay {
    /// What the page shows.
    pub recording: Recording,
    /// The totals of the whole run.
    pub stats: Stats,
    /// Its violation, if it has one.
    pub result: CheckResult,
}

/// A recording that is told to start later still shows this many of the last steps.
const STEPS_MIN: u64 = 50;

/// The properties that the paper states: the name, the statement, and where it is.
const PROPERTIES: [(&str, &str, &str); 6] = [
    ("Election Safety", "No term has two leaders.", "Figure 3, §5.2"),
    ("Leader Append-Only", "A leader changes its log only by appending.", "Figure 3, §5.3"),
    (
        "Log Matching",
        "Two logs that have the same term at an index are equal up to that index.",
        "Figure 3, §5.3",
    ),
    (
        "Leader Completeness",
        "The leader of every later term has each committed entry in its log.",
        "Figure 3, §5.4",
    ),
    ("State Machine Safety", "All servers apply the same entry at an index.", "Figure 3, §5.4.3"),
    ("Linearizability", "Each request takes effect once, between its call and its reply.", "§8"),
];

/// Records `seed` with all of its faults. `from_step` chooses where the recording starts.
pub fn record(options: &Options, seed: u64, from_step: Option<u64>) -> Replay {
    record_scenario(options, Scenario::draw(seed, options.servers, options.faults), from_step)
}

/// Like [`record`], but a failing seed keeps only the faults that its [`Failure`](super::Failure)
/// lists.
pub fn record_minimized(options: &Options, seed: u64, from_step: Option<u64>) -> Replay {
    let mut scenario = Scenario::draw(seed, options.servers, options.faults);
    if let (_, Err(violation)) = super::run_scenario(options, scenario.clone(), Trace::off()) {
        minimize::shrink(options, &mut scenario, &violation);
    }
    record_scenario(options, scenario, from_step)
}

fn record_scenario(options: &Options, scenario: Scenario, from_step: Option<u64>) -> Replay {
    let plan = &scenario.plan;
    let (first, result) = run_with(options, &scenario, Window::default());
    let steps = first.stats.steps;
    let from_step = from_step.map(|step| step.min(steps.saturating_sub(STEPS_MIN)));
    let offender = first.offender.filter(|it| from_step.is_none_or(|from| from <= it.step));
    // Where the violation shows, or else the end of the run.
    let last = offender.map_or(steps, |it| it.step);
    let (from, to) = shown_steps(last, result.is_err(), from_step);
    let end = if to == steps { u64::MAX } else { to + 1 };
    let window = Window { steps: from..end, last_reply: offender.map(|it| it.op_id) };

    let (second, _) = run_with(options, &scenario, window);
    let Capture { mut recorder, now, faults, .. } = *second.capture.unwrap_or_default();
    let violation = result.as_ref().err().filter(|_| to == last);
    let violation = violation.map(|it| explain(it, recorder.position(), first.panicked_at));
    if let Some(violation) = &violation {
        recorder.event(Narration::new(None, "violation", sentence(violation)));
    }
    recorder.end_step(now);

    let mut recording = recorder.finish();
    recording.title = format!("Simulation of seed {}", plan.seed);
    recording.summary = summary(plan, &result, offender.is_some());
    recording.command = Some(options.command(plan.seed));
    recording.omitted = (from > 0 || to < steps).then(|| {
        format!(
            "This page shows the simulator's steps {from} to {to} of {steps}. \
             To see another part, add --html-from STEP to --html FILE."
        )
    });
    recording.run_steps = Some(steps);
    recording.has_clock = true;
    recording.violation = violation;
    if result.is_err() {
        recording.faults = faults;
    }
    Replay { recording, stats: second.stats, result }
}

/// The first and the last step to show of those up to `last`.
fn shown_steps(last: u64, has_failed: bool, from_step: Option<u64>) -> (u64, u64) {
    let before_last = (last + 1).saturating_sub(REPLAY_STEPS_MAX);
    let from = from_step.unwrap_or(if has_failed { before_last } else { 0 });
    (from, last.min(from + REPLAY_STEPS_MAX - 1))
}

fn run_with(options: &Options, scenario: &Scenario, window: Window) -> (Progress, CheckResult) {
    let options = options.clone();
    let scenario = scenario.clone();
    panics::catch(move || simulate(&options, scenario, Trace::off(), Some(window)))
}

/// Adds what is known of the rule. An assertion names its property in its message.
fn explain(violation: &Violation, step: usize, panicked_at: Option<String>) -> RecordedViolation {
    let Violation { property, detail } = violation;
    let is_violated = |name| *property == name || (*property == ASSERTION && detail.contains(name));
    let known = PROPERTIES.iter().find(|(name, ..)| is_violated(*name));
    let sources: Vec<&str> =
        known.map(|it| it.2).into_iter().chain(panicked_at.as_deref()).collect();
    RecordedViolation {
        step,
        property: (*property).to_owned(),
        detail: detail.clone(),
        rule: known.map(|(_, rule, _)| (*rule).to_owned()),
        source: Some(sources.join("; ")).filter(|it| !it.is_empty()),
        diff: None,
    }
}

fn sentence(RecordedViolation { property, detail, .. }: &RecordedViolation) -> String {
    match property.as_str() {
        ASSERTION => format!("An assertion fails: {}", detail.lines().next().unwrap_or_default()),
        _ => format!("This step violates the property \"{property}\"."),
    }
}

fn summary(plan: &Plan, result: &CheckResult, has_offender: bool) -> String {
    let count = |count, noun| format!("{count} {noun}{}", if count == 1 { "" } else { "s" });
    let servers = count(plan.servers, "server");
    let clients = count(plan.clients.count, "client");
    let network =
        if plan.network.ordered { "keeps messages in order" } else { "reorders messages" };
    let ending = match result {
        Ok(()) => "No property is violated.".to_owned(),
        Err(it) if has_offender => {
            format!("After the run, the check of the clients' history fails: {}.", it.property)
        }
        Err(it) => format!("The run fails: {}.", it.property),
    };
    format!("{servers} and {clients}, on a network that {network}. {ending}")
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_long_run_keeps_the_steps_before_its_violation_or_else_its_first() {
        let max = REPLAY_STEPS_MAX;
        assert_eq!(shown_steps(900, true, None), (0, 900));
        assert_eq!(shown_steps(3 * max, true, None), (2 * max + 1, 3 * max));
        assert_eq!(shown_steps(3 * max, false, None), (0, max - 1));
        assert_eq!(shown_steps(3 * max, true, Some(10)), (10, max + 9));
    }
}
