//! Executes a run, survives a panic in it, and shrinks it if it fails.
//!
//! The `mini` profile aborts on panic, but only when the panic hook returns. So each run has a
//! thread of its own, and keeps its `Outcome` where the hook can reach it. The hook sends the
//! outcome to the caller, and then blocks forever.

use std::backtrace::Backtrace;
use std::cell::RefCell;
use std::panic::{self, PanicHookInfo};
use std::sync::{Once, mpsc};
use std::thread;

use raft_mini::raft::Raft;

use crate::cluster::{Action, Cluster, Packet, Step};
use crate::engine::scheduler::Scheduler;
use crate::engine::shrink;
use crate::properties::{ASSERTION, Check, LIVENESS, Violation};
use crate::replay::Frame;
use crate::schedule::{self, FAULTY_STEPS};

/// Maps a phrase in an assertion's message to the functions that are likely at fault. The core's
/// assertions fire after the mistake, so the call stack rarely shows the cause.
const ASSERTIONS: [(&str, &str); 15] = [
    ("a vote given in", "check_candidate become_candidate"),
    ("a leader voted for itself", "become_candidate"),
    ("own vote is on disk", "become_candidate count_own_vote count_votes"),
    ("no-op is in its log", "become_leader append_as_leader"),
    ("would be replaced", "merge_entries"),
    ("replaces its own entry", "merge_entries"),
    ("log entries are consecutive", "merge_entries handle_append_entries append_as_leader"),
    ("entries in the log are committed", "handle_append_entries advance_commit_index"),
    ("entries in the log are acknowledged", "handle_append_entries restore_from merge_entries"),
    ("verified entries are acknowledged", "durable_match_index handle_append_entries"),
    ("commit_index never decreases", "commit_to restore_from"),
    ("committed entries are applied", "take_committed_entries restore_from"),
    ("truncation clamps", "clamp begin_after"),
    ("durable entries are compacted", "plan_compaction begin_after"),
    ("a probe", "back_up"),
];

pub enum Plan {
    Seed(u64),
    /// The size of the cluster, its steps, and whether the recovery follows them.
    Steps(u32, Vec<Step>, bool),
}

#[derive(Clone, Copy, Default, PartialEq)]
pub enum Mode {
    #[default]
    Quiet,
    /// Prints each step.
    Trace,
    /// Keeps a `Frame` of each step, and the call stack of a panic.
    Record,
}

#[derive(Default)]
pub struct Outcome {
    mode: Mode,
    pub size: u32,
    pub steps: Vec<Step>,
    /// How many of the steps precede the recovery.
    pub faulty_steps: usize,
    /// The first broken rule, and how many steps had been executed then.
    pub mistake: Option<(Violation, usize)>,
    /// The broken property or the panic that ended the run.
    pub ending: Option<Violation>,
    /// Where the panic was.
    pub location: Option<String>,
    pub frames: Vec<Frame>,
}

thread_local! {
    static OUTCOME: RefCell<Outcome> = RefCell::default();
    static CALLER: RefCell<Option<mpsc::Sender<Outcome>>> = const { RefCell::new(None) };
}

pub fn begin_step(step: Step, frame: impl FnOnce() -> Frame) {
    OUTCOME.with_borrow_mut(|outcome| {
        outcome.steps.push(step);
        if outcome.mode != Mode::Quiet {
            outcome.frames.push(frame());
        }
        if let (Mode::Trace, Some(frame)) = (outcome.mode, outcome.frames.last()) {
            println!("{:4}  {}", outcome.steps.len(), frame.text);
        }
    });
}

pub fn end_step(raft: &Raft, sent: &[Packet]) {
    OUTCOME.with_borrow_mut(|outcome| {
        let Some(frame) = outcome.frames.last_mut() else { return };
        frame.end(raft, sent);
        if outcome.mode == Mode::Trace {
            frame.trace().for_each(|line| println!("        {line}"));
        }
    });
}

/// Only the first broken rule counts. The later ones may be its consequences.
pub fn check_rules(check: impl FnOnce() -> Check) {
    if OUTCOME.with_borrow(|it| it.mistake.is_none())
        && let Err(violation) = check()
    {
        OUTCOME.with_borrow_mut(|it| it.mistake = Some((violation, it.steps.len())));
    }
}

pub fn run(plan: Plan, mode: Mode) -> Outcome {
    static HOOK: Once = Once::new();
    HOOK.call_once(|| {
        let previous = panic::take_hook();
        panic::set_hook(Box::new(move |info| match CALLER.take() {
            Some(caller) => report_panic(&caller, info),
            None => previous(info),
        }));
    });
    let (caller, outcome) = mpsc::channel();
    thread::spawn(move || {
        CALLER.set(Some(caller.clone()));
        OUTCOME.set(Outcome { mode, ..Outcome::default() });
        let ending = execute(plan).err();
        let _ = caller.send(Outcome { ending, ..OUTCOME.take() });
    });
    outcome.recv().expect("a run ends by returning or by panicking")
}

fn execute(plan: Plan) -> Check {
    let mut cluster;
    let recovers;
    match plan {
        Plan::Seed(seed) => {
            let mut scheduler = Scheduler::new(seed);
            OUTCOME.with_borrow_mut(|it| it.size = scheduler.size);
            cluster = Cluster::new(scheduler.size);
            scheduler.run_with_faults(&mut cluster, FAULTY_STEPS)?;
            recovers = OUTCOME.with_borrow(|it| it.mistake.is_none());
        }
        Plan::Steps(size, steps, is_wanted) => {
            OUTCOME.with_borrow_mut(|it| it.size = size);
            cluster = Cluster::new(size);
            recovers = is_wanted;
            steps.into_iter().try_for_each(|step| cluster.execute(step))?;
        }
    }
    OUTCOME.with_borrow_mut(|it| it.faulty_steps = it.steps.len());
    if recovers { schedule::recover(&mut cluster) } else { Ok(()) }
}

fn report_panic(caller: &mpsc::Sender<Outcome>, info: &PanicHookInfo) -> ! {
    let mut outcome = OUTCOME.take();
    let message = info.payload_as_str().unwrap_or("a panic without a message");
    let known = ASSERTIONS.iter().filter(|(words, _)| message.contains(words));
    let is_install = outcome.steps.last().is_some_and(|it| it.action == Action::Install);
    let is_invariant = info.location().is_some_and(|it| it.file().ends_with("invariants.rs"));
    let installer = (is_install && is_invariant).then_some("restore_from begin_after");
    let is_recorded = outcome.mode == Mode::Record;
    let stack = if is_recorded { Backtrace::force_capture().to_string() } else { String::new() };
    let suspects: Vec<&str> = installer
        .into_iter()
        .chain(known.map(|it| it.1))
        .chain(stack.lines().filter_map(core_function))
        .collect();
    let detail = message.split_whitespace().collect::<Vec<_>>().join(" ");
    let suspects = suspects.join(" ");
    outcome.ending = Some(Violation { property: ASSERTION, detail, suspects, entry: None });
    outcome.location =
        info.location().map(|it| format!("{}:{}", it.file().replace("mini/../", ""), it.line()));
    let _ = caller.send(outcome);
    loop {
        thread::park();
    }
}

/// The function in a line of a backtrace, if it is part of the protocol.
fn core_function(line: &str) -> Option<&str> {
    let is_helper = ["::inspect::", "::log::", "::types::"].iter().any(|it| line.contains(it));
    let name =
        line.rsplit("::").next().filter(|_| line.contains("raft_mini::raft::") && !is_helper);
    name.filter(|name| name.chars().all(|it| it.is_ascii_lowercase() || it == '_'))
}

impl Outcome {
    /// What to report: the consequence of the mistake, if the run shows one.
    pub fn violation(&self) -> Option<&Violation> {
        let mistake = self.mistake.as_ref().map(|(violation, _)| violation);
        // A broken rule explains more than a lack of progress does, and occurs earlier in the run.
        self.ending.as_ref().filter(|it| it.property != LIVENESS || mistake.is_none()).or(mistake)
    }

    pub fn is_stuck(&self) -> bool {
        self.violation().is_some_and(|it| it.property == LIVENESS)
    }

    /// The part of this run that the violation needs.
    pub fn needed_steps(&self) -> &[Step] {
        match &self.mistake {
            _ if self.is_stuck() => &self.steps[..self.faulty_steps],
            Some((rule, count)) if self.violation() == Some(rule) => &self.steps[..*count],
            _ => &self.steps,
        }
    }

    pub fn plan(&self, size: u32, steps: Vec<Step>) -> Plan {
        Plan::Steps(size, steps, self.is_stuck())
    }

    /// Shrinking must not turn one failure into another.
    fn signature(&self) -> impl PartialEq {
        let mistake = self.mistake.as_ref().map(|(it, _)| (it.property, &it.suspects));
        (self.violation().map(|it| (it.property, &it.suspects)), mistake, &self.location)
    }
}

/// The shortest run that still fails in the same way.
pub fn shrink(mut best: Outcome) -> Outcome {
    shrink::shrink(best.size, best.needed_steps().to_vec(), &mut |size, steps| {
        let outcome = run(best.plan(size, steps), Mode::Quiet);
        let executed = outcome.steps.len();
        if outcome.signature() != best.signature() {
            return (executed, None);
        }
        best = outcome;
        (executed, Some(best.needed_steps().to_vec()))
    });
    best
}
