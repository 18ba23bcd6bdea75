//! Golden scripts: short scenarios with a few servers. Each file shows the property it is named
//! for.
//!
//! A script holds comments (`#`), commands (`>`) and, below each command, its recorded output. A
//! message (`n1 -> n2  …`) is shown when it is sent, and is delivered when the script says so.
//! Other lines (`n1  …`) are events inside a server. `scripts/commands.rs` lists the commands.
//!
//! The scripts in `lessons/` are also the dashboard's lessons: see `lessons.rs`.
//!
//! To record the output again: `UPDATE_GOLDEN=1 cargo test -p core-tests scripts`.

mod cluster;
mod commands;
mod disk;
mod lessons;
mod observer;
mod stores;

use std::env;
use std::fs;
use std::path::{Path, PathBuf};

#[test]
fn every_script_matches_its_recorded_output() {
    let folder = Path::new(crate::ROOT).join("tests/raft/scripts");
    let update = env::var_os("UPDATE_GOLDEN").is_some();
    let scripts = scripts_below(&folder);
    assert!(scripts.len() >= 10, "the scripts are in {}", folder.display());
    let mut failures = String::new();
    for file in scripts {
        let name = file
            .strip_prefix(&folder)
            .expect("a path inside the scripts folder")
            .display()
            .to_string();
        let recorded = fs::read_to_string(&file).expect("a script is a text file");
        assert!(recorded.starts_with("# "), "{name} begins with the property and its section");
        let actual = run_script(&name, &recorded);
        if update && actual != recorded {
            fs::write(&file, &actual).expect("a script can be rewritten");
        } else if actual != recorded {
            failures += &format!("\n{name} differs:\n{}", difference(&recorded, &actual));
        }
    }
    assert!(
        failures.is_empty(),
        "{failures}\nIf that is right: UPDATE_GOLDEN=1 cargo test -p core-tests scripts"
    );
}

fn scripts_below(folder: &Path) -> Vec<PathBuf> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).expect("the folder of the scripts exists") {
        let path = entry.expect("a folder can be listed").path();
        if path.is_dir() {
            found.extend(scripts_below(&path));
        } else if path.extension().is_some_and(|extension| extension == "txt") {
            found.push(path);
        }
    }
    found.sort();
    found
}

/// Runs the script and returns it with the actual output below each command.
fn run_script(name: &str, script: &str) -> String {
    let mut cluster = cluster::Cluster::new(3);
    let mut actual = String::new();
    let has_reads = script.contains("\n> read ");
    for (number, line) in script.lines().enumerate() {
        if line.is_empty() || line.starts_with('#') {
            actual += line;
            actual += "\n";
        } else if let Some(command) = line.strip_prefix("> ") {
            actual += &format!("{line}\n");
            let output = commands::execute(&mut cluster, command)
                .unwrap_or_else(|problem| panic!("{name}, line {}: {problem}", number + 1));
            for line in output {
                let line = if has_reads { line } else { without_heartbeat_seq(&line) };
                actual += &format!("{}\n", line.trim_end());
            }
        }
    }
    actual
}

/// Only reads depend on the sequence numbers of heartbeats.
fn without_heartbeat_seq(line: &str) -> String {
    Vec::from_iter(line.split(' ').filter(|word| !word.starts_with("round="))).join(" ")
}

/// Shows the recorded and the actual output from the first line that differs.
fn difference(recorded: &str, actual: &str) -> String {
    let recorded: Vec<_> = recorded.lines().collect();
    let actual: Vec<_> = actual.lines().collect();
    let same = recorded.iter().zip(&actual).take_while(|(a, b)| a == b).count();
    let mut old = recorded[same..].to_vec();
    let mut new = actual[same..].to_vec();
    while old.last().is_some() && old.last() == new.last() {
        old.pop();
        new.pop();
    }
    let mut text = String::new();
    for (offset, line) in recorded[same.saturating_sub(4)..same].iter().enumerate() {
        text += &format!("{:>4}   {line}\n", same.saturating_sub(4) + offset + 1);
    }
    old.iter().take(20).for_each(|line| text += &format!("   - {line}\n"));
    new.iter().take(20).for_each(|line| text += &format!("   + {line}\n"));
    text
}
