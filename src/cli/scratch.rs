//! The commands of the exercise `scratch`: its options of `lab grade`, and `lab cluster`.

use std::path::{Path, PathBuf};

use clap::{Args, ValueEnum, value_parser};

use super::exit::{FAILED, Failure, OK};
use super::output::{self, Stdout};
use crate::config::shell_word;
use crate::lab::course::Scope;
use crate::lab::course::scratch::{self, Grading, Language, Program, Stage};

/// The options of `lab grade` that only `scratch` has.
#[derive(Args)]
pub struct ScratchArguments {
    /// For scratch: the shell command that starts one server in DIR [default: ./run]
    #[arg(long, value_name = "COMMAND")]
    run: Option<String>,
    /// For scratch: grade only this stage
    #[arg(long)]
    stage: Option<Stage>,
    /// For scratch: also grade the stages retries and snapshots
    #[arg(long, conflicts_with = "stage")]
    all: bool,
    /// For scratch: repeat the scenarios with every deviation, and not only with a part
    #[arg(long)]
    thorough: bool,
    /// For scratch: print only the scores, as JSON
    #[arg(long)]
    json: bool,
}

/// The arguments of `lab cluster`.
#[derive(Args)]
pub struct ClusterArguments {
    /// The directory of the exercise scratch. The servers' files go to DIR/data
    #[arg(value_name = "DIR", default_value = ".")]
    directory: PathBuf,
    /// The shell command that starts one server in DIR [default: ./run]
    #[arg(long, value_name = "COMMAND")]
    run: Option<String>,
    /// The size of the cluster
    #[arg(long, default_value_t = 3, value_parser = value_parser!(u32).range(1..=5))]
    servers: u32,
    /// Run only this server, so that each can have its own terminal
    #[arg(long)]
    id: Option<u32>,
    /// The port of server 1. The other servers use the following ports
    #[arg(long, default_value_t = 7001, value_parser = value_parser!(u16).range(1..=65531))]
    port: u16,
}

pub fn exercise(language: Option<Language>, directory: Option<&Path>) -> Result<i32, Failure> {
    let directory = directory
        .ok_or_else(|| Failure::usage("a directory is needed: lab exercise scratch DIR"))?;
    if let Some(warning) = scratch::write(language.unwrap_or(Language::Python), directory)? {
        output::warn(warning);
    }
    let directory = shell_word(directory);
    output::confirm(&format!("Wrote the exercise scratch. Read EXERCISE.md in {directory}"));
    output::confirm(&format!("To grade it: raft-server lab grade {directory}"));
    Ok(OK)
}

impl ScratchArguments {
    /// Whether the options or the directory call for this exercise's grader.
    pub fn apply_to(&self, directory: &Path) -> bool {
        let has_flag = self.all || self.thorough || self.json;
        has_flag || self.run.is_some() || self.stage.is_some() || Program::is_in(directory)
    }

    /// `command` is the command line so far, for the report's advice.
    pub fn grade(&self, directory: &Path, scope: &Scope, command: &str) -> Result<i32, Failure> {
        let (seed, seed_count) = match *scope {
            Scope::Test(_) => return Err(Failure::usage("scratch has no tests: use --stage")),
            Scope::Seeds(0) => return Err(Failure::usage("--seeds must be at least 1")),
            Scope::Seeds(count) => (None, Some(count)),
            Scope::Seed(seed) => (Some(seed), None),
            Scope::Usual => (None, None),
        };
        let run = self.run.as_ref().map(|it| format!(" --run {}", shell_word(Path::new(it))));
        let command = &format!("{command}{}", run.unwrap_or_default());
        let program = &Program::prepare(directory, self.run.as_deref())?;
        let mut stages = Stage::value_variants().to_vec();
        stages.retain(|&it| self.stage.map_or(self.all || it <= Stage::Reads, |only| it == only));
        let is_thorough = self.thorough;
        let is_json = self.json;
        let grading = Grading { program, stages, seed, seed_count, is_thorough, is_json, command };
        Ok(if scratch::grade(&grading, &mut Stdout::default())? { OK } else { FAILED })
    }
}

pub fn cluster(arguments: &ClusterArguments) -> Result<i32, Failure> {
    let ClusterArguments { directory, run, servers, id, port } = arguments;
    if id.is_some_and(|id| !(1..=*servers).contains(&id)) {
        return Err(Failure::usage(format!("--id must be from 1 to {servers}")));
    }
    let program = Program::prepare(directory, run.as_deref())?;
    let Err(error) = scratch::run_cluster(&program, *servers, *id, *port);
    Err(error.into())
}
