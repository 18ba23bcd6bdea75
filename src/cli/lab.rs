//! `raft-server lab`: run the simulator with a deliberate bug and see what breaks.
//!
//! The mutants are defined in `crate::lab`. A binary built with the `lab` feature runs them all
//! in the full simulator. Any other binary runs the mutants of the core in the small simulator.

use std::io::{self, Write};

use clap::{Args, Subcommand};

use super::course;
#[cfg(not(feature = "lab"))]
use super::exit::Failure;
use super::replay::ReplayArguments;
use crate::lab::Rule;

/// The subcommands of `lab`.
#[derive(Subcommand)]
pub enum LabCommand {
    /// List all mutants: the rule each one breaks, the properties at risk, and its diff
    List,
    /// Show one mutant
    Show {
        /// The mutant, as named by `lab list`
        name: String,
    },
    /// Simulate a mutant until a property fails, and show the events that led there
    ///
    /// A binary without the feature "lab" runs only the mutants of the Raft core. It builds the
    /// small simulator for them, so it needs Cargo and a checkout. There, --seeds counts from 1,
    /// --seed runs one seed and prints every event, and only a failure is written to --html.
    Run(RunArguments),
    /// Measure how many seeds it takes to detect each mutant
    Measure(MeasureArguments),
    /// Write an exercise: the core with functions to write or a hidden mutant, or a bare skeleton
    Exercise(course::ExerciseArguments),
    /// Grade an exercise with the paper's tests and the simulator
    Grade(course::GradeArguments),
    /// Run a solution of the exercise scratch as a real cluster on this machine
    Cluster(super::scratch::ClusterArguments),
}

/// The arguments of `lab run`.
#[derive(Args)]
pub struct RunArguments {
    /// The mutant, as named by `lab list`
    name: String,
    /// How many seeds to try [default: 20000, or 200 in the small simulator]
    #[arg(long)]
    seeds: Option<u64>,
    /// The first seed [default: 0]
    #[arg(long)]
    seed: Option<u64>,
    /// Steps of fault injection in each run
    #[arg(long, default_value_t = STEPS)]
    steps: u64,
    #[command(flatten)]
    replay: ReplayArguments,
}

/// The arguments of `lab measure`.
#[derive(Args)]
pub struct MeasureArguments {
    /// Measure only these mutants
    names: Vec<String>,
    /// How many searches to run for each mutant, from different first seeds
    #[arg(long, default_value_t = 9)]
    starts: u64,
    /// How many seeds to try in each search
    #[arg(long, default_value_t = SEEDS_MAX)]
    seeds: u64,
    /// Steps of fault injection in each run
    #[arg(long, default_value_t = STEPS)]
    steps: u64,
}

/// Every mutant must be detected within this many seeds.
const SEEDS_MAX: u64 = 20_000;

/// The run length for which the seeds in `tests/data/lab_seeds.txt` were found.
const STEPS: u64 = 15_000;

fn describe(output: &mut impl Write, rule: Rule) -> io::Result<()> {
    let lesson = rule.lesson();
    writeln!(output, "{}", lesson.name)?;
    writeln!(output, "    rule    {}", lesson.rule)?;
    writeln!(output, "    why     {}", lesson.source)?;
    writeln!(output, "    breaks  {}", lesson.properties.join(", or "))?;
    rule.diff().lines().try_for_each(|line| writeln!(output, "    {line}"))?;
    writeln!(output)
}

/// Without the `lab` feature, only the course works. The rest explains how to enable it.
#[cfg(not(feature = "lab"))]
pub fn run(command: &LabCommand) -> Result<i32, Failure> {
    match command {
        LabCommand::Exercise(arguments) => course::exercise(arguments),
        LabCommand::Grade(arguments) => course::grade(arguments),
        LabCommand::Cluster(arguments) => super::scratch::cluster(arguments),
        LabCommand::Run(arguments) => small::run(arguments),
        _ => Err(Failure::usage(HOW_TO_BUILD)),
    }
}

#[cfg(not(feature = "lab"))]
const HOW_TO_BUILD: &str = "this needs a binary with all mutants compiled in. Build one: \
                            cargo run --profile lab --features lab -- lab list";

#[cfg(not(feature = "lab"))]
mod small {
    use super::super::exit::{FAILED, FALSE, Failure, OK};
    use super::super::output::{self, Stdout};
    use super::{HOW_TO_BUILD, Rule, RunArguments, STEPS, course, describe};
    use crate::lab::course::GRADER_SEEDS;
    use crate::lab::course::mutant::{self, Seeds};

    /// Runs a mutant of the core in the small simulator.
    pub fn run(arguments: &RunArguments) -> Result<i32, Failure> {
        let RunArguments { name, seeds, seed, steps, replay } = arguments;
        let unsupported = |what: &str| Failure::usage(format!("{what}: {HOW_TO_BUILD}"));
        let rule = course::core_mutant(name).map_err(|unknown| match Rule::named(name) {
            Some(_) => unsupported("a mutant outside the core"),
            None => unknown,
        })?;
        if *steps != STEPS || replay.html_from.is_some() {
            return Err(unsupported("--steps or --html-from"));
        }
        let seeds = match (*seed, *seeds) {
            (_, Some(0)) => return Err(Failure::usage("--seeds must be at least 1")),
            (Some(seed), None | Some(1)) => Seeds::Traced(seed),
            (Some(_), Some(_)) => return Err(unsupported("--seed with --seeds")),
            (None, count) => Seeds::First(count.unwrap_or(GRADER_SEEDS)),
        };
        replay.check()?;
        let here = std::env::current_dir()
            .map_err(|error| Failure::new(FAILED, format!("no current directory: {error}")))?;
        let mut stdout = Stdout::default();
        describe(&mut stdout, rule)?;
        if !mutant::run(rule, seeds, &here, replay.html.as_deref(), &mut stdout)? {
            output::confirm("nothing broke. Try more --seeds, or a build with --features lab");
            return Ok(FALSE);
        }
        if let Some(page) = &replay.html {
            output::confirm(&format!("wrote the replay to {}", page.display()));
        }
        Ok(OK)
    }
}

#[cfg(feature = "lab")]
pub use enabled::{refuse_to_serve, run};

#[cfg(feature = "lab")]
mod enabled {
    use std::io::{self, Write};
    use std::sync::atomic::{AtomicUsize, Ordering};
    use std::sync::mpsc;
    use std::thread;

    use crate::lab::Rule;
    use crate::sim::Options;
    use crate::sim::lab::{self, Hit};

    use super::super::exit::{FAILED, FALSE, Failure, OK};
    use super::super::output::Stdout;
    use super::{LabCommand, MeasureArguments, RunArguments, SEEDS_MAX, describe};

    const MEASURE_THREADS: usize = 2;

    /// The distance between the first seeds of two searches.
    const START_DISTANCE: u64 = 1_000_000;

    /// Runs a `lab` subcommand.
    pub fn run(command: &LabCommand) -> Result<i32, Failure> {
        match command {
            LabCommand::List => list(),
            LabCommand::Show { name } => {
                describe(&mut io::stdout(), rule(name)?)?;
                Ok(OK)
            }
            LabCommand::Run(arguments) => run_one(arguments),
            LabCommand::Measure(arguments) => measure(arguments),
            LabCommand::Exercise(arguments) => super::course::exercise(arguments),
            LabCommand::Grade(arguments) => super::course::grade(arguments),
            LabCommand::Cluster(arguments) => super::super::scratch::cluster(arguments),
        }
    }

    /// Fails if a mutant is active: a real server with one could lose its clients' data.
    pub fn refuse_to_serve() -> Result<(), Failure> {
        let Some(rule) = crate::lab::switched_off() else { return Ok(()) };
        let name = rule.lesson().name;
        Err(Failure::usage(format!("mutant {name} is active: mutants run only in the simulator")))
    }

    fn list() -> Result<i32, Failure> {
        let mut output = io::stdout().lock();
        for rule in Rule::all() {
            describe(&mut output, rule)?;
        }
        writeln!(output, "{} mutants", Rule::all().len())?;
        output.flush()?;
        Ok(OK)
    }

    fn rule(name: &str) -> Result<Rule, Failure> {
        let unknown = || Failure::usage(format!("no mutant is named {name:?}: see `lab list`"));
        Rule::named(name).ok_or_else(unknown)
    }

    fn run_one(arguments: &RunArguments) -> Result<i32, Failure> {
        let rule = rule(&arguments.name)?;
        let options = Options {
            seeds: arguments.seeds.unwrap_or(SEEDS_MAX),
            first_seed: arguments.seed.unwrap_or(0),
            steps: arguments.steps,
            ..Options::default()
        };
        arguments.replay.check()?;
        let write_replay = |failed_seed| {
            let record = |seed, from_step| lab::record(rule, &options, seed, from_step);
            arguments.replay.write(failed_seed, lab::seed_for(rule, options.first_seed), &record)
        };
        let mut output = Stdout::default();
        describe(&mut output, rule)?;
        let Some((hit, mut failure)) = lab::explain(rule, &options) else {
            writeln!(output, "nothing broke in {} seeds", options.seeds)?;
            write_replay(None)?;
            return Ok(FALSE);
        };
        failure.command = lab::command(rule, &options, failure.seed);
        writeln!(output, "{failure}\nIt took {} seeds to break: {}", hit.seeds, hit.property())?;
        output.flush()?;
        write_replay(Some(failure.seed))?;
        Ok(OK)
    }

    /// The result of each search for one mutant.
    type Measured = Vec<Option<Hit>>;

    fn measure(arguments: &MeasureArguments) -> Result<i32, Failure> {
        let mut rules = Vec::from_iter(Rule::all());
        if !arguments.names.is_empty() {
            rules = arguments.names.iter().map(|name| rule(name)).collect::<Result<_, _>>()?;
        }
        let mut all_found = true;
        let next = AtomicUsize::new(0);
        let (done, measured) = mpsc::channel();
        thread::scope(|scope| -> Result<(), Failure> {
            for _ in 0..MEASURE_THREADS {
                let done = done.clone();
                let next = &next;
                let rules = &rules;
                scope.spawn(move || {
                    while let Some(&rule) = rules.get(next.fetch_add(1, Ordering::Relaxed)) {
                        // The receiver is gone if stdout was closed.
                        let _ = done.send((rule, measure_one(rule, arguments)));
                    }
                });
            }
            drop(done);
            println_row(["mutant", "median", "max", "found", "what breaks (how often)"])?;
            for (rule, hits) in measured {
                all_found &= hits.iter().all(Option::is_some);
                print_summary(rule, &hits)?;
            }
            Ok(())
        })?;
        Ok(if all_found { OK } else { FAILED })
    }

    fn measure_one(rule: Rule, arguments: &MeasureArguments) -> Measured {
        let options = |start| Options {
            seeds: arguments.seeds,
            first_seed: start * START_DISTANCE,
            steps: arguments.steps,
            ..Options::default()
        };
        (0..arguments.starts).map(|start| lab::find(rule, &options(start))).collect()
    }

    fn print_summary(rule: Rule, hits: &Measured) -> Result<(), Failure> {
        let seeds = |hit: &Option<Hit>| hit.as_ref().map_or(u64::MAX, |hit| hit.seeds);
        let mut counts: Vec<u64> = hits.iter().map(seeds).collect();
        counts.sort_unstable();
        let shown = |count: u64| match count {
            u64::MAX => "never".to_owned(),
            count => count.to_string(),
        };
        let median = shown(counts[counts.len() / 2]);
        let max = shown(counts[counts.len() - 1]);
        let mut names: Vec<&str> = hits.iter().flatten().map(Hit::property).collect();
        names.sort_unstable();
        let counted = |same: &[&str]| format!("{} ({})", same[0], same.len());
        let properties: Vec<String> = names.chunk_by(PartialEq::eq).map(counted).collect();
        let found = format!("{}/{}", names.len(), hits.len());
        println_row([rule.lesson().name, &median, &max, &found, &properties.join("; ")])
    }

    fn println_row(cells: [&str; 5]) -> Result<(), Failure> {
        let [name, median, most, found, properties] = cells;
        let mut output = io::stdout().lock();
        writeln!(output, "{name:<30} {median:>6} {most:>6} {found:>6}  {properties}")?;
        Ok(output.flush()?)
    }

    #[test]
    fn a_server_with_an_active_mutant_refuses_to_serve() {
        assert!(refuse_to_serve().is_ok());
        let rule = Rule::named("vote-before-fsync").expect("a mutant");
        let refused = crate::lab::without(rule, refuse_to_serve);
        assert!(format!("{refused:?}").contains("vote-before-fsync is active"));
    }
}
