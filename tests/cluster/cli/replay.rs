//! `--html FILE`.

use std::fs;
use std::path::Path;

use crate::cli::program::{raft_server, run};

fn simulate(arguments: &str, page: &Path) -> (Option<i32>, String, String) {
    let mut command = raft_server(&["sim", "--servers", "3", "--steps", "200", "--html"]);
    run(command.arg(page).args(arguments.split(' ')))
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_same_seed_gives_the_same_page() {
    let directory = tempfile::tempdir().expect("a directory");
    let [one, other] = ["one.html", "other.html"].map(|name| directory.path().join(name));
    fs::write(&other, "replaced").expect("write");
    for (arguments, page) in [("--seed 7", &one), ("--seed 7 --seeds 3 --threads 2", &other)] {
        let (code, stdout, stderr) = simulate(arguments, page);
        let line = format!("wrote the replay of seed 7 (no seed failed) to {}\n", page.display());
        assert!(code == Some(0) && stdout.ends_with(&line), "{stdout}{stderr}");
        assert!(stderr.contains("recording seed "), "{stderr}");
    }
    let [one, other] = [one, other].map(|page| fs::read_to_string(page).expect("a page"));
    assert!(one == other, "the pages differ");
    assert!(one.contains(r#""violation":null"#) && one.contains("default-src 'none'"));
}

#[test]
fn a_failure_keeps_its_report_and_exit_code_and_is_in_the_page() {
    let directory = tempfile::tempdir().expect("a directory");
    let page = directory.path().join("page.html");
    let (code, stdout, _) = simulate("--seed 7 --seeds 5 --break-at 101", &page);
    assert_eq!(code, Some(1));
    assert!(stdout.contains("BROKEN after 101 steps"), "{stdout}");
    assert!(stdout.ends_with(&format!("seed 7 to {}\n", page.display())), "{stdout}");
    let page = fs::read_to_string(page).expect("a page");
    assert!(page.contains(r#""detail":"an assertion broken on purpose""#));
}

#[test]
fn a_first_step_after_the_end_of_the_run_is_an_error() {
    let directory = tempfile::tempdir().expect("a directory");
    let page = directory.path().join("page.html");
    let (code, _, stderr) = simulate("--seed 7 --html-from 999999", &page);
    assert_eq!(code, Some(2), "{stderr}");
    assert!(stderr.contains("seed 7 ends at step "), "{stderr}");
    assert!(!page.exists());
}

#[test]
fn a_page_that_cannot_be_written_is_an_error_before_the_run() {
    let directory = tempfile::tempdir().expect("a directory");
    for page in [directory.path(), &directory.path().join("missing/page.html")] {
        let (code, stdout, stderr) = simulate("--seed 7", page);
        assert_eq!((code, stdout.as_str()), (Some(2), ""));
        let error = format!("cannot write the replay to {}: ", page.display());
        assert!(stderr.contains(&error), "{stderr}");
    }
    let (code, _, stderr) = run(&mut raft_server(&["sim", "--html-from", "5"]));
    assert!(code == Some(2) && stderr.contains("--html <FILE>"), "{stderr}");
}
