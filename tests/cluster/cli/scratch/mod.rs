//! The exercise `scratch`, without Python. `tests/course/scratch/run.py` has the other tests.

mod adapter;

use std::path::Path;
use std::{env, fs, io};

use serde_json::Value;

use crate::cli::program::{raft_server, run};

fn lab(directory: &Path, arguments: &[&str]) -> (Option<i32>, String, String) {
    run(raft_server(&["lab"]).args(arguments).current_dir(directory))
}

/// The grader starts this same test as its servers. They answer on standard error, because the test
/// harness prints to standard output.
#[test]
fn the_core_passes_the_stages() {
    if env::var_os("RAFT_TEST_IS_SERVER").is_some() {
        return adapter::serve(io::stderr());
    }
    let server = "RAFT_TEST_IS_SERVER=1 \"$TESTS\" --nocapture --exact \
                  cli::scratch::the_core_passes_the_stages 2>&1 >/dev/null";
    let mut grader = raft_server(&["lab", "grade", "--json", "--run", server]);
    if !cfg!(full_tests) {
        grader.args(["--stage", "election"]);
    }
    let (code, stdout, stderr) = run(grader.env("TESTS", env::current_exe().expect("a path")));
    assert_eq!(code, Some(0), "{stdout}{stderr}");
    assert_eq!(
        stdout.parse::<Value>().expect("JSON")["score"],
        if cfg!(full_tests) { 4 } else { 1 }
    );
}

#[test]
fn the_handout_is_short_and_needs_no_checkout() {
    let directory = tempfile::tempdir().expect("a directory");
    for (language, skeleton, files) in
        [("python", "server.py", 4), ("rust", "server.rs", 6), ("go", "server.go", 6)]
    {
        let arguments = ["exercise", "scratch", language, "--language", language];
        assert_eq!(lab(directory.path(), &arguments).0, Some(0));
        let copy = directory.path().join(language);
        let read = |name| fs::read_to_string(copy.join(name)).expect("a file");
        assert!(
            read(skeleton).lines().count() <= 150 && read("EXERCISE.md").lines().count() <= 130
        );
        assert_eq!(fs::read_dir(&copy).expect("the copy").count(), files);
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_misbehaving_program_is_reported_with_the_line() {
    let directory = tempfile::tempdir().expect("a directory");
    let answering = |fields: &str| {
        let print = format!(r#"echo "${{event%%,*}}"',"role":"leader","term":{fields}}}'"#);
        format!("while read -r event; do {print}; done")
    };
    for (program, expected) in [
        ("echo hello".into(), ["not an answer", "answer: hello"]),
        ("echo oops >&2".into(), ["exits without an answer", "stderr: oops"]),
        ("printf half; sleep 600".into(), ["does not answer within 10s", "event: {\"seq\":1,"]),
        ("cat /dev/zero".into(), ["over 1 MiB", "event: "]),
        (answering("'$$'"), ["be deterministic", "second answer: {\"seq\":1,"]),
        (answering("'$((starts += 1))'"), ["be deterministic", "survives a start"]),
        (answering(r#"1,"sned":[]"#), ["unknown field `sned`", "answer: "]),
        (answering(r#"1,"send":[{"to":0,"message":1}]"#), ["no server 0", "answer: "]),
        (answering(r#"1,"apply":[9]"#), ["request 9, which nobody has sent", "page "]),
        (answering("1"), ["n1 and n2 are both leaders of term 1", "--stage election --seed "]),
    ] {
        let (code, stdout, _) =
            lab(directory.path(), &["grade", "--stage", "election", "--run", &program]);
        assert!(expected.iter().all(|it| stdout.contains(it)), "{program}: {stdout}");
        assert_eq!(code, Some(1));
    }
}

#[test]
fn a_wrong_command_line_is_refused() {
    let directory = tempfile::tempdir().expect("a directory");
    fs::write(directory.path().join("file"), "").expect("a file");
    for (line, expected) in [
        ("exercise scratch", "a directory is needed"),
        ("exercise scratch .", "is not empty"),
        ("exercise scratch new --hints", "has no hints"),
        ("exercise commit new --language rust", "only for"),
        ("grade --json", "is not the exercise scratch"),
        ("grade file --run true", "is not a directory"),
        ("grade --run true --seeds 0", "at least 1"),
        ("grade --run true --test x", "use --stage"),
        ("cluster --run true --id 4", "from 1 to 3"),
    ] {
        let (code, _, stderr) = lab(directory.path(), &Vec::from_iter(line.split(' ')));
        assert!(code == Some(2) && stderr.contains(expected), "{line}: {stderr}");
    }
}
