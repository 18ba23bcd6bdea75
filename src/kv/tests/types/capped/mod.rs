//! Random commands, transactions and scripts stay within the budget of an entry, never panic, and
//! give the same results in separately started processes.
//!
//! The commands come from the table, so a new one is covered without a change here. The test runs
//! itself twice for each seed. Each of these replicas has the kernel's limits on memory and
//! processor time, and also measures every entry. One of them starts from a snapshot.
//!
//! `RAFT_TEST_SEED=n` starts at seed n, and `RAFT_TEST_WIDE=1` runs 100 seeds instead of one.

mod commands;
mod greedy;
mod programs;
mod replica;

use std::process::{Command, Output};
use std::{env, thread};

use crate::kv::budget::EntryBudget;
use crate::kv::bytes::Bytes;
use crate::kv::commands::{Random, Spec, TABLE};
use crate::kv::request::{Action, Proposal, ScriptAction, ScriptCall, Statement};
use replica::{Outcome, Replica};

/// Set in a replica, to how it gets its first state.
const START: &str = "RAFT_TEST_REPLICA_START";

/// How a replica reports an entry that has exceeded its budget.
const TOO_LARGE: &str = "too large: ";
const TOO_SLOW: &str = "too slow: ";

/// The smallest budget that the settings allow, and one with the time to use up its memory.
const BRIEF: EntryBudget = EntryBudget { time_ms: 10, memory_bytes: 16 << 20 };
const LONGER: EntryBudget = EntryBudget { time_ms: 80, ..BRIEF };

/// Most random arguments are refused at once, which costs little.
const TRIES_MAX: usize = 40;

fn number(variable: &str) -> Option<u64> {
    env::var(variable).ok().map(|text| text.parse().expect("a number"))
}

fn shown(words: &[Bytes]) -> String {
    let first: Vec<_> = words.iter().take(12).map(|it| it.escape_ascii().to_string()).collect();
    format!("{} ({} words)", first.join(" "), words.len())
}

fn eval(text: &str, arguments: Vec<Bytes>) -> Statement {
    let call = ScriptCall::of_text(text.into(), Vec::new(), arguments);
    Statement::in_first(Action::Script(ScriptAction::Run(Box::new(call))))
}

fn transaction(statements: Vec<Statement>) -> Proposal {
    Proposal::Transaction { watches: Vec::new(), statements }
}

/// Applies a command until it has succeeded twice. Work that is not charged for shows best when an
/// entry repeats it, so a transaction or a script sometimes does.
fn try_command(replica: &mut Replica, spec: &Spec, random: &Random) {
    let mut successes = 0;
    for _ in 0..TRIES_MAX {
        let line = commands::generate(spec, random);
        let line = line.unwrap_or_else(|| panic!("the arguments never fit {}", spec.name));
        let text = shown(&line.words);
        let statement = Statement::in_first(line.action);
        if replica.apply(&text, &Proposal::Single(statement.clone())) == Outcome::Failed {
            continue;
        }
        let repeated = match random.below(24) {
            0 | 1 => {
                let count = 10_000 / line.words.len();
                Some((format!("{count} times {text}"), transaction(vec![statement; count])))
            }
            2 | 3 => {
                let script = programs::calling(random);
                Some((format!("{script} with {text}"), Proposal::Single(eval(&script, line.words))))
            }
            4 | 5 => {
                let client = replica.next_index().to_string().into();
                Some((format!("ONCE {text}"), Proposal::Once { client, sequence: 1, statement }))
            }
            _ => None,
        };
        if let Some((text, proposal)) = repeated {
            replica.apply(&text, &proposal);
        }
        successes += 1;
        if successes == 2 {
            return;
        }
    }
}

/// A transaction of different commands, and perhaps a script, share one budget.
fn try_mixture(replica: &mut Replica, random: &Random) {
    let lines = (0..8).filter_map(|_| {
        let line = commands::generate(&TABLE[random.below(TABLE.len())].spec, random)?;
        Some((shown(&line.words), Statement::in_first(line.action)))
    });
    let (mut texts, mut statements): (Vec<_>, Vec<_>) = lines.unzip();
    if random.below(2) == 0 {
        let script = programs::growing(random);
        statements.push(eval(&script, Vec::new()));
        texts.push(script);
    }
    replica.apply(&texts.join("; "), &transaction(statements));
}

fn be_replica(seed: u64, starts_from_snapshot: bool) {
    let random = Random::new(seed);
    let len = if seed.is_multiple_of(4) { 100_000 } else { 10_000 };
    let mut replica = Replica::new(len, starts_from_snapshot);
    let budget = |odds| if random.below(odds) == 0 { LONGER } else { BRIEF };
    for row in TABLE {
        replica.reset(budget(8));
        try_command(&mut replica, &row.spec, &random);
    }
    for round in 0..24 {
        replica.reset(budget(3));
        let script = match round % 8 {
            0 | 1 => {
                try_mixture(&mut replica, &random);
                continue;
            }
            2 => programs::arbitrary(&random),
            _ => programs::growing(&random),
        };
        replica.apply(&script.replace('\n', " "), &Proposal::Single(eval(&script, Vec::new())));
    }
}

/// The lines that a replica has printed with this prefix.
fn lines<'a>(output: &'a Output, prefix: &'a str) -> impl Iterator<Item = &'a str> {
    let text = str::from_utf8(&output.stdout).expect("text");
    text.lines().filter_map(move |line| line.strip_prefix(prefix))
}

/// Runs the replicas of one seed, and returns what is wrong, including each `excess`.
fn check(seed: u64, excess: &str) -> Vec<String> {
    let replicas = ["log", "snapshot"].map(|start| {
        let mut command = Command::new(env::current_exe().expect("this program"));
        command.args(["random_entries_stay_within", "--include-ignored", "--nocapture"]);
        command.env(START, start).env("RAFT_TEST_SEED", seed.to_string());
        // Each pipe needs a reader, or its replica would wait for the other to end.
        thread::spawn(move || command.output().expect("a replica"))
    });
    let outputs = replicas.map(|replica| replica.join().expect("its output"));
    let mut failures = Vec::new();
    for output in &outputs {
        failures.extend(lines(output, excess).map(String::from));
        if !output.status.success() {
            let entry = lines(output, "entry: ").last().unwrap_or("the setup");
            let message = String::from_utf8_lossy(&output.stderr);
            failures.push(format!("{} in {entry}\n{message}", output.status));
        }
    }
    let [first, second] = outputs.each_ref().map(|it| Vec::from_iter(lines(it, "result: ")));
    let mut results = lines(&outputs[0], "entry: ").zip(first.iter().zip(&second));
    if let Some((entry, (first, second))) = results.find(|(_, (first, second))| first != second) {
        failures.push(format!("the replicas disagree on {entry}\n{first}\n{second}"));
    }
    let count = |kind: &str| first.iter().filter(|result| result.starts_with(kind)).count();
    let done = count("done");
    let stopped = count("stopped");
    println!("RAFT_TEST_SEED={seed}: {} entries, {done} done, {stopped} stopped", first.len());
    if failures.is_empty() && (done < 3 * TABLE.len() / 2 || stopped < 10) {
        failures.push("too few entries succeed or reach their budget".to_owned());
    }
    failures.into_iter().map(|failure| format!("RAFT_TEST_SEED={seed}: {failure}")).collect()
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn random_entries_stay_within_their_budget_and_replicas_agree() {
    match env::var(START) {
        Ok(start) => be_replica(number("RAFT_TEST_SEED").expect("a seed"), start == "snapshot"),
        Err(_) => check_seeds(TOO_LARGE),
    }
}

#[test]
#[ignore = "speed: limits the time of each entry"]
fn random_entries_end_in_time() {
    check_seeds(TOO_SLOW);
}

fn check_seeds(excess: &str) {
    let first = number("RAFT_TEST_SEED").unwrap_or(1);
    let count = if number("RAFT_TEST_WIDE") == Some(1) { 100 } else { 1 };
    let failures: Vec<String> = (first..first + count).flat_map(|it| check(it, excess)).collect();
    assert!(failures.is_empty(), "{}", failures.join("\n"));
}
