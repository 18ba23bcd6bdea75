//! Turns the scripts in `lessons/` into the dashboard's lessons, in `src/dashboard/web/lessons/`,
//! and into the page `src/docs/learn/lessons.html`.
//!
//! A lesson's first comment is its title with the section of the paper in parentheses, and then one
//! sentence. Every other comment is a caption for the state that the commands before it have
//! reached. The commands before the first caption prepare the cluster, and are not shown. A line
//! with only `#` starts a paragraph, and three kinds of paragraph are special:
//!
//! | start | meaning |
//! |---|---|
//! | `Question:` | each lesson has at least one |
//! | `Answer:` | it follows each question, and is hidden until the reader asks for it |
//! | `Show:` | the [`PARTS`] of the picture that appear here. Without any, all are always shown |
//!
//! A new lesson needs its name in `LESSONS`, and its file in `src/dashboard/assets.rs`.

use std::collections::BTreeMap;
use std::path::Path;
use std::{env, fs};

use raft_server::internals::dashboard::lessons_page;
use serde_json::{Value, json};

use super::cluster::Cluster;
use super::observer::Observer;
use super::{commands, scripts_below};

/// In the order in which the dashboard lists them.
const LESSONS: [&str; 9] = [
    "basics",
    "election",
    "split-vote",
    "log-repair",
    "figure-8",
    "figure-8-commit",
    "partitioned-leader",
    "snapshot",
    "membership",
];

/// `Part` in `web/replay/recording.js`.
const PARTS: [&str; 8] =
    ["keys", "cluster", "logs", "timers", "terms", "timeline", "diagram", "details"];

/// A longer caption does not fit on a laptop's screen. Its answer may be as long again.
const CAPTION_CHARACTERS_MAX: usize = 400;

#[test]
fn the_lessons_are_what_the_core_does_with_their_scripts() {
    let root = Path::new(crate::ROOT);
    let scripts = root.join("tests/raft/scripts/lessons");
    assert_eq!(scripts_below(&scripts).len(), LESSONS.len(), "each script is in LESSONS");
    let mut contents = BTreeMap::new();
    let mut index = Vec::new();
    for name in LESSONS {
        let script = fs::read_to_string(scripts.join(format!("{name}.txt"))).expect("a script");
        let (recording, section) = record(name, &script);
        let title = &recording["title"];
        let summary = &recording["summary"];
        index.push(json!({"name": name, "title": title, "section": section, "summary": summary}));
        contents.insert(name, recording);
    }
    contents.insert("index", Value::Array(index));

    let mut files = vec![("src/docs/learn/lessons.html".to_owned(), lessons_page(&contents))];
    for (name, json) in &contents {
        files.push((format!("src/dashboard/web/lessons/{name}.json"), to_lines(json) + "\n"));
    }
    let mut stale = Vec::new();
    for (file, text) in files {
        if fs::read_to_string(root.join(&file)).is_ok_and(|recorded| recorded == text) {
            continue;
        }
        match env::var_os("UPDATE_GOLDEN") {
            Some(_) => fs::write(root.join(file), text).expect("a lesson can be rewritten"),
            None => stale.push(file),
        }
    }
    let update = "UPDATE_GOLDEN=1 cargo test -p core-tests scripts";
    assert!(stale.is_empty(), "{stale:?} are out of date. Run {update}, and check the captions");
}

#[test]
fn the_first_lesson_has_an_election_but_no_pre_vote() {
    let (lesson, _) = record("basics", include_str!("lessons/basics.txt"));
    let text = lesson.to_string().to_lowercase();
    assert!(LESSONS[0] == "basics" && text.contains("requestvotereply"));
    for word in ["prevote", "pre-vote", "pre-candidate"] {
        assert!(!text.contains(word), "{word}");
    }
}

/// Returns the lesson, which is a `Recording` with two more fields in its steps, and its section of
/// the paper.
fn record<'a>(name: &str, script: &'a str) -> (Value, &'a str) {
    let (heading, script) = script.split_once('\n').expect("a title");
    let heading = heading.strip_prefix("# ").and_then(|it| it.strip_suffix(')'));
    let (title, section) = heading.and_then(|it| it.rsplit_once(" (")).expect("`# Title (§5)`");
    let lines: Vec<&str> = script.lines().collect();
    let mut blocks = lines.chunk_by(|a, b| a.starts_with('#') && b.starts_with('#'));
    let summary = prose(blocks.next().expect("a summary"));

    let mut cluster = Cluster::new(3);
    let mut captions = Vec::new();
    let mut shown = BTreeMap::new();
    for block in blocks {
        if let Some(command) = block[0].strip_prefix("> ") {
            commands::execute(&mut cluster, command).unwrap_or_else(|it| panic!("{name}: {it}"));
        } else if block[0].starts_with('#') {
            if captions.is_empty() {
                assert!(cluster.busy_wires().is_empty(), "{name} starts with messages in flight");
                let all_run = cluster.servers().into_iter().all(|id| cluster.raft(id).is_ok());
                assert!(all_run, "{name} starts with a crashed server, whose log is not shown");
                cluster.observer = Observer::default();
            }
            let text = prose(block);
            let (caption, parts) = text.split_once("\nShow: ").unwrap_or((&text, ""));
            check_caption(caption);
            for part in parts.split_whitespace() {
                assert!(PARTS.contains(&part), "{name}: {part} is not one of {PARTS:?}");
                let step = cluster.observer.recorder.position();
                shown.entry(step).or_insert(Vec::new()).push(part.to_owned());
            }
            captions.push(caption.to_owned());
            cluster.observer.recorder.caption(caption.to_owned());
            cluster.end_step();
        }
    }
    assert!(captions.iter().any(|it| it.contains("\nQuestion: ")), "{name} has no question");
    let mut recording = cluster.observer.recorder.finish();
    recording.title = title.to_owned();
    recording.summary = summary;
    let mut recording = json!(recording);
    for (step, parts) in shown {
        recording["steps"][step]["reveals"] = json!(parts);
    }
    for (step, stores) in cluster.observer.stores.finish() {
        recording["steps"][step]["stores"] = stores;
    }
    (recording, section)
}

fn check_caption(caption: &str) {
    let (visible, answer) = caption.split_once("\nAnswer: ").unwrap_or((caption, ""));
    let asks = visible.lines().last().is_some_and(|it| it.starts_with("Question: "));
    assert_eq!(asks, !answer.is_empty(), "a question and its answer go together: {caption}");
    assert_eq!(caption.matches("Question: ").count(), usize::from(asks), "misplaced: {caption}");
    for text in [visible, answer] {
        assert!(text.chars().count() <= CAPTION_CHARACTERS_MAX, "too long: {text}");
    }
}

/// The text of a comment, with each paragraph on one line.
fn prose(comment: &[&str]) -> String {
    let paragraphs = comment.split(|line| *line == "#");
    let join = |lines: &[&str]| Vec::from_iter(lines.iter().map(|it| it[1..].trim())).join(" ");
    Vec::from_iter(paragraphs.map(join)).join("\n")
}

/// JSON with a line for each step and message, so that a diff shows what has changed.
fn to_lines(value: &Value) -> String {
    match value {
        Value::Object(fields) => {
            let fields = fields.iter().map(|(name, it)| format!("\"{name}\":{}", to_lines(it)));
            format!("{{\n{}\n}}", Vec::from_iter(fields).join(",\n"))
        }
        Value::Array(items) if items.first().is_some_and(Value::is_object) => {
            format!("[\n{}\n]", Vec::from_iter(items.iter().map(Value::to_string)).join(",\n"))
        }
        other => other.to_string(),
    }
}
