//! Gives each stage its verdict: with an explanation for a student, or as JSON for a teacher.

use std::collections::BTreeSet;
use std::fs;
use std::io::{self, Write};

use serde_json::json;

use super::cluster::{Cost, Pool, Server, Trace};
use super::program::{Echo, Program};
use super::properties::Violation;
use super::recovery::Recovery;
use super::replay;
use super::schedule::Stage;
use super::search::{Outcome, run_deviation, run_seed};
use crate::lab::course::engine::Packet;
use crate::lab::course::engine::recording::{Label, Recording, Scene};
use crate::lab::course::grader::RECORDING_ELEMENT;
use crate::lab::course::grader::limits::GRADER_STEPS_SHOWN_MAX;
use crate::lab::course::handout;
use crate::raft::types::ServerId;

/// The steps that a report shows after a recovery has stopped making progress.
const RECOVERY_STEPS_SHOWN: usize = 30;
/// The report gives the age of a message that arrives at least this many steps after it was sent.
const LATE_STEPS: usize = 5;
/// With `--thorough`, a line reports the progress after this many deviations.
const PROGRESS_INTERVAL: usize = 50;

pub struct Grading<'a> {
    pub program: &'a Program,
    pub stages: Vec<Stage>,
    /// Run only this seed, and show its lines.
    pub seed: Option<u64>,
    pub seed_count: Option<u64>,
    /// Run all deviations, and not only a part.
    pub is_thorough: bool,
    pub is_json: bool,
    /// The command line that the report names for replays.
    pub command: &'a str,
}

/// What a stage has run so far.
#[derive(Default)]
struct Runs {
    costs: Vec<Cost>,
    deviations: usize,
    possible_deviations: usize,
}

impl Runs {
    /// Returns the first deviation that fails, or else the seed's own run.
    fn add_seed(&mut self, grading: &Grading, pool: &mut Pool, stage: Stage, seed: u64) -> Outcome {
        let base = run_seed(pool, stage, seed);
        let possible = &base.trace.deviations;
        self.costs.push(base.trace.cost);
        self.possible_deviations += possible.len();
        for (number, deviation) in (1usize..).zip(possible).filter(|_| base.result.is_ok()) {
            if grading.is_thorough && number.is_multiple_of(PROGRESS_INTERVAL) {
                let name = stage.name();
                let count = possible.len();
                let _ = writeln!(
                    io::stderr(),
                    "{name:<12} seed {seed}: {number} of {count} deviations"
                );
            }
            if grading.is_thorough || deviation.is_default {
                self.deviations += 1;
                let outcome = run_deviation(pool, &base, deviation);
                if outcome.result.is_err() {
                    return outcome;
                }
            }
        }
        base
    }
}

/// Prints the report, and returns whether all chosen stages have passed.
pub fn grade(grading: &Grading, output: &mut dyn Write) -> io::Result<bool> {
    let pool = |echo| Pool { program: grading.program, echo, processes: Default::default() };
    let mut verdicts = Vec::new();
    let mut score = 0;
    let mut quiet = pool(Echo::Nothing);
    for &stage in &grading.stages {
        let name = stage.name();
        let mut runs = Runs::default();
        let mut outcome = runs.add_seed(grading, &mut quiet, stage, grading.seed.unwrap_or(1));
        let seed_count = grading.seed_count.unwrap_or(stage.seed_count());
        while grading.seed.is_none() && outcome.result.is_ok() && outcome.seed < seed_count {
            outcome = runs.add_seed(grading, &mut quiet, stage, outcome.seed + 1);
        }
        let Runs { costs, deviations, possible_deviations } = runs;
        let seed = outcome.seed;
        let has_passed = outcome.result.is_ok();
        // Later stages mostly fail for the same reason as the first.
        let is_first_failure = !has_passed && score == verdicts.len();
        let violation = outcome.result.as_ref().err();
        let failure = violation.map(|violation| {
            let mut failure =
                json!({ "seed": seed, "property": violation.property, "detail": violation.detail });
            outcome.origin.iter().for_each(|(name, text)| failure[name] = json!(text));
            failure
        });
        let mut verdict = json!({ "name": name, "passed": has_passed, "failure": failure });
        verdict["deviations"] = json!({ "run": deviations, "possible": possible_deviations });
        let varied = format!("{deviations} of {possible_deviations} deviations");
        let mut cost = String::new();
        if let Some((messages, bytes)) = cost_per_write(&costs).filter(|_| has_passed) {
            verdict["per_write"] = json!({ "messages": messages, "bytes": bytes });
            cost = format!("  ({messages} messages and {bytes} bytes per committed write)");
        }
        verdicts.push(verdict);
        score += usize::from(has_passed);
        match outcome.property() {
            _ if grading.is_json => continue,
            Some(property) => writeln!(output, "{name:<12} FAILED  seed {seed}: {property}")?,
            None if grading.seed.is_some() => writeln!(output, "{name:<12} passed  seed {seed}")?,
            None => writeln!(output, "{name:<12} passed  {seed_count} seeds, {varied}{cost}")?,
        }
        output.flush()?;
        if is_first_failure && outcome.is_repeatable() {
            writeln!(output, "{:13}Preparing the report, which may take half a minute.", "")?;
            output.flush()?;
            outcome.shrink(&mut quiet);
            let recorded = outcome.record(&mut quiet);
            outcome = if recorded.result.is_err() { recorded } else { outcome };
        }
        if grading.seed.is_some() {
            outcome.record(&mut pool(Echo::StderrAndLines));
        }
        if is_first_failure {
            explain(grading, outcome, output)?;
        }
    }
    let count = verdicts.len();
    let has_passed = score == verdicts.len();
    if grading.is_json {
        let scores =
            json!({ "passed": has_passed, "score": score, "score_max": count, "stages": verdicts });
        writeln!(output, "{scores}")?;
    } else {
        writeln!(output, "\n{}", if has_passed { "PASSED" } else { "FAILED" })?;
    }
    output.flush().map(|()| has_passed)
}

/// Messages and bytes, including those of elections, heartbeats and reads.
fn cost_per_write(runs: &[Cost]) -> Option<(usize, usize)> {
    let total = |field: fn(&Cost) -> usize| runs.iter().map(field).sum::<usize>();
    let writes = total(|it| it.writes);
    (writes > 0).then(|| (total(|it| it.messages) / writes, total(|it| it.bytes) / writes))
}

fn explain(grading: &Grading, mut outcome: Outcome, output: &mut dyn Write) -> io::Result<()> {
    let Err(Violation { property, mut detail }) = outcome.result.clone() else { return Ok(()) };
    if outcome.is_stuck() {
        let Recovery { scenes: faulty, stuck_at, stuck_server, .. } = outcome.trace.recovery;
        let Trace { scenes, mistake, .. } = &mut outcome.trace;
        if let Some(request) = scenes[faulty..stuck_at].last().filter(|it| it.topic == "client") {
            let text = "never serves this request, for a reason that no reported state shows";
            mistake.get_or_insert((format!("{} {text}", request.server), stuck_at));
        }
        let guilty = mistake.as_ref().map_or(0, |it| it.1);
        detail += &format!(
            ".\nThe recovery follows step {faulty}, and makes no progress after step {stuck_at}"
        );
        detail += &stuck_server.map(|it| lost_messages(scenes, stuck_at, it)).unwrap_or_default();
        scenes.truncate(guilty.max(stuck_at + RECOVERY_STEPS_SHOWN));
    }
    for (name, text) in &outcome.origin {
        detail += &format!("\nThe {name}: {text}.");
    }
    writeln!(output, "\n  {}\n", detail.replace('\n', "\n  "))?;
    let seed = outcome.seed;
    let size = outcome.size;
    let scenes = &outcome.trace.scenes;
    let stage = outcome.stage.name();
    let mistake = outcome.trace.mistake.as_ref();
    print_steps(&outcome.trace, output)?;
    if !scenes.is_empty() {
        let blank = |id| replay::picture(ServerId(id), &Server::default(), size);
        let start = (1..=size).map(blank).collect();
        let detail = &detail;
        let recording =
            Recording { seed, start, scenes, property, detail, location: None, mistake };
        // No text may end the script element.
        let element = RECORDING_ELEMENT.to_owned() + &recording.to_json().replace('<', "\\u003c");
        let html =
            handout::player().map_err(io::Error::other)?.replacen(RECORDING_ELEMENT, &element, 1);
        let directory = grading.program.directory.join("target");
        let page = directory.join(format!("replay-{stage}-{seed}.html"));
        match fs::create_dir_all(directory).and_then(|()| fs::write(&page, html)) {
            Ok(()) => writeln!(output, "\n  page    {}", page.display())?,
            Err(error) => writeln!(output, "\n  cannot write the page {page:?}: {error}")?,
        }
    }
    let thorough = if grading.is_thorough { " --thorough" } else { "" };
    writeln!(output, "  replay  {} --stage {stage} --seed {seed}{thorough}\n", grading.command)
}

/// The packets in the order of the network, each with the number of the step that has sent it.
fn sent_packets(scenes: &[Scene]) -> Vec<(usize, &Packet<Label>)> {
    let steps = (1..).zip(scenes);
    steps.flat_map(|(step, it)| it.sent.iter().map(move |packet| (step, packet))).collect()
}

/// The last lost message of each type that the first `count` steps have sent to or from a server.
/// It may be long before the steps that the report shows.
fn lost_messages(scenes: &[Scene], count: usize, server: ServerId) -> String {
    let received = BTreeSet::from_iter(scenes.iter().filter_map(|it| it.received));
    let mut lines = Vec::new();
    let mut types = BTreeSet::new();
    for (position, (step, packet)) in sent_packets(&scenes[..count]).into_iter().enumerate().rev() {
        let Packet { from, to, kind, .. } = packet;
        if [from, to].contains(&&server)
            && !received.contains(&position)
            && types.insert((kind, *to == server))
        {
            lines.insert(0, format!("\n  {kind} from {from} to {to}, sent in step {step}"));
        }
    }
    match lines.is_empty() {
        true => String::new(),
        false => format!(".\nThe last lost message of each type at {server}:{}", lines.concat()),
    }
}

/// Prints the steps that lead to the first mistake, and those that lead to the violation.
fn print_steps(Trace { scenes, mistake, .. }: &Trace, output: &mut dyn Write) -> io::Result<()> {
    let packets = sent_packets(scenes);
    let guilty = mistake.as_ref().map_or(scenes.len(), |it| it.1);
    let leads_to = |end, number| (number..number + GRADER_STEPS_SHOWN_MAX).contains(&end);
    let is_shown = |number| leads_to(guilty, number) || leads_to(scenes.len(), number);
    for (number, scene) in (1..).zip(scenes).filter(|it| is_shown(it.0)) {
        writeln!(output, "{number:>6}  {}", scene.sentence)?;
        if let Some(position) = scene.received {
            let (sent_in, packet) = packets[position];
            let age = match number - sent_in {
                age @ LATE_STEPS.. => format!("  (sent {age} steps earlier, in step {sent_in})"),
                _ => String::new(),
            };
            writeln!(output, "            {}{age}", packet.message.text)?;
        }
        if let Some((text, _)) = mistake.as_ref().filter(|_| number == guilty) {
            writeln!(output, "   ^^^  The first mistake: {text}.")?;
        }
    }
    let Some((text, _)) = mistake else { return Ok(()) };
    writeln!(output, "\n  cause   step {guilty}: {text}")
}
