//! `lab exercise` writes the exercises. `tests/course/run` builds and grades them.

use std::collections::BTreeMap;
use std::fs;
use std::path::{Path, PathBuf};

use crate::cli::program::{raft_server, run};

const NAMES: &str =
    "election replication commit consensus persistence reads snapshots forwarding debug";

fn root() -> &'static Path {
    Path::new(env!("CARGO_MANIFEST_DIR"))
}

fn lab(directory: &Path, arguments: &[&str]) -> (Option<i32>, String, String) {
    run(raft_server(&["lab"]).args(arguments).current_dir(directory))
}

fn text(path: &Path) -> &str {
    path.to_str().expect("UTF-8")
}

/// The text of each file below `directory`.
fn contents(directory: &Path) -> BTreeMap<PathBuf, String> {
    let mut files = BTreeMap::new();
    let mut pending = vec![directory.to_owned()];
    while let Some(path) = pending.pop() {
        match fs::read_dir(&path) {
            Ok(entries) => pending.extend(entries.map(|entry| entry.expect("an entry").path())),
            Err(_) => {
                let text = String::from_utf8_lossy(&fs::read(&path).expect("a file")).into_owned();
                files.insert(path.strip_prefix(directory).expect("a prefix").to_owned(), text);
            }
        }
    }
    files
}

#[test]
fn an_exercise_keeps_the_documentation_and_holds_no_solution() {
    let temporary = tempfile::tempdir().expect("a directory");
    let copy = temporary.path().join("new/my copy");
    let (code, stdout, stderr) =
        lab(&root().join("src/raft"), &["exercise", "commit", text(&copy)]);
    assert_eq!(code, Some(0), "{stderr}");
    assert!(stdout.contains(&format!("cd '{}' && cargo grade", text(&copy))), "{stdout}");

    let files = contents(&copy);
    let commit = &files[Path::new("src/raft/commit.rs")];
    assert!(commit.contains("fn advance_commit_index(&mut self) {\n        todo!()\n    }"));
    let original = fs::read_to_string(root().join("src/raft/commit.rs")).expect("the source");
    assert!(original.lines().filter(|it| it.contains("///")).all(|it| commit.contains(it)));
    assert!(files[Path::new("EXERCISE.md")].contains("## `advance_commit_index`"));
    assert!(!copy.join(".git").exists() && !copy.join("target").exists());

    let solution = "self.log.term_at(index) == Some(self.current_term)";
    assert!(original.contains(solution));
    for (path, text) in &files {
        assert!(!text.contains(solution), "{path:?} has the solution");
    }

    let (code, _, stderr) = lab(&copy, &["exercise", "reads", "other"]);
    assert!(code == Some(2) && stderr.contains("is an exercise itself"), "{stderr}");
}

#[test]
fn every_exercise_has_at_most_90_files() {
    let temporary = tempfile::tempdir().expect("a directory");
    for name in NAMES.split(' ') {
        let copy = temporary.path().join(name);
        let (code, _, stderr) = lab(root(), &["exercise", name, text(&copy), "--hints"]);
        assert_eq!(code, Some(0), "{stderr}");
        let files = contents(&copy);
        assert!(files.len() <= 90, "{name}: {} files", files.len());
    }
}

#[test]
fn the_calls_to_make_are_named_only_on_request_and_those_to_extensions_are_given() {
    let temporary = tempfile::tempdir().expect("a directory");
    let [plain, hinted] = [("plain", &[][..]), ("hinted", &["--hints"])].map(|(name, options)| {
        let copy = temporary.path().join(name);
        let arguments = [&["exercise", "consensus", text(&copy)], options].concat();
        assert_eq!(lab(root(), &arguments).0, Some(0));
        contents(&copy)
    });
    let instructions = Path::new("EXERCISE.md");
    for function in ["become_candidate", "merge_entries", "advance_commit_index"] {
        assert!(plain[instructions].contains(&format!("## `{function}`")), "{function}");
    }
    for call in ["`enter_term`", "`Log::contains`", "`Log::term_at`"] {
        assert!(
            hinted[instructions].contains(call) && !plain[instructions].contains(call),
            "{call}"
        );
    }
    assert!(plain[Path::new("src/raft/commit.rs")].contains("self.commit_rate.count();"));
    assert!(plain.iter().all(|(path, text)| path == instructions || hinted[path] == *text));
}

#[test]
fn only_the_mutated_file_tells_two_hidden_mutants_apart() {
    let temporary = tempfile::tempdir().expect("a directory");
    let [first, second] = ["1", "12"].map(|seed| {
        let copy = temporary.path().join(seed);
        let (code, stdout, _) = lab(root(), &["exercise", "debug", text(&copy), "--seed", seed]);
        let (_, answer, _) =
            lab(temporary.path(), &["exercise", "debug", "--seed", seed, "--answer"]);
        assert!(code == Some(0) && !stdout.contains(answer.lines().next().expect("a name")));
        let mutated = answer.lines().find_map(|line| line.strip_prefix("@@ ")).expect("a diff");

        let files = contents(&copy);
        let time = |path: &Path| fs::metadata(copy.join(path)).and_then(|it| it.modified()).ok();
        assert!(files.keys().all(|path| time(path) == time(Path::new("Cargo.toml"))));
        assert!(files.values().all(|text| !text.contains("\n@@ src/raft")), "a diff is left");
        (PathBuf::from(mutated), files)
    });
    let differing = first.1.keys().filter(|path| first.1.get(*path) != second.1.get(*path));
    assert_eq!(Vec::from_iter(differing), [&second.0, &first.0]);
}

#[test]
fn a_wrong_request_is_refused_and_writes_nothing() {
    let temporary = tempfile::tempdir().expect("a directory");
    let outside = temporary.path();
    let file = outside.join("file");
    let new = outside.join("new");
    let link = outside.join("link");
    fs::write(&file, "mine").expect("a file");
    // A checkout of its own, so that a failure cannot write into the real source.
    let checkout = &outside.join("checkout");
    fs::create_dir_all(checkout.join("src/raft")).expect("a directory");
    fs::write(checkout.join("Cargo.toml"), "").expect("a file");
    std::os::unix::fs::symlink(checkout.join("src"), &link).expect("a link");
    let before = contents(outside);

    let cases: [(&Path, &[&str], &str); 10] = [
        (checkout, &["exercise", "commit", text(outside)], "is not empty"),
        (checkout, &["exercise", "commit", text(&file)], "is not a directory"),
        (checkout, &["exercise", "commit", "new/../tests/new"], "inside the project's source"),
        (checkout, &["exercise", "commit", "../link/new"], "inside the project's source"),
        (checkout, &["exercise", "comit", text(&new)], "There are: election, replication"),
        (checkout, &["exercise", "commit"], "a directory is needed"),
        (checkout, &["exercise", "commit", text(&new), "--seed", "1"], "only for"),
        (checkout, &["exercise", "debug", text(&new), "--mutant", "no-seal"], "has no mutant"),
        (Path::new("/"), &["exercise", "commit", text(&new)], "not in a checkout"),
        (checkout, &["grade", text(outside)], "is not an exercise"),
    ];
    for (directory, arguments, message) in cases {
        let (code, _, stderr) = lab(directory, arguments);
        assert!(code == Some(2) && stderr.contains(message), "{arguments:?}: {code:?} {stderr}");
    }
    let (code, _, stderr) = lab(checkout, &["exercise", "commit", text(&new)]);
    assert!(code == Some(1) && stderr.contains("is missing"), "{stderr}");
    assert!(contents(outside) == before && !new.exists());
}

#[test]
fn without_a_name_the_exercises_are_listed() {
    let (code, stdout, _) = lab(Path::new("/"), &["exercise"]);
    let names = Vec::from_iter(stdout.lines().filter_map(|line| line.split(' ').next())).join(" ");
    assert_eq!(names, format!("{NAMES} scratch"));
    assert_eq!(code, Some(0));
}

#[cfg(not(feature = "lab"))]
#[test]
fn lab_run_refuses_what_the_small_simulator_cannot_do() {
    let outside = tempfile::tempdir().expect("a directory");
    for (arguments, message) in [
        ("run vote-thrice", "has no mutant"),
        ("run lease-on-slow-clock", "--features lab"),
        ("run vote-twice --steps 5", "--features lab"),
        ("run vote-twice --seed 1 --seeds 2", "--features lab"),
        ("run vote-twice --seeds 0", "at least 1"),
        ("run vote-twice --html missing/page.html", "cannot write the replay"),
        ("run vote-twice", "not in a checkout"),
    ] {
        let (code, _, stderr) = lab(outside.path(), &Vec::from_iter(arguments.split(' ')));
        assert!(code == Some(2) && stderr.contains(message), "{arguments}: {code:?} {stderr}");
    }
}
