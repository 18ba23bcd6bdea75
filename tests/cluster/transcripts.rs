//! Sessions that are written down elsewhere get exactly the replies that they show.

use crate::support::{Cluster, Connection};

/// Replays a session in which each request is followed by the lines of its reply.
fn replay(session: &str) {
    let cluster = Cluster::start(1);
    let mut connection = Connection::open(&cluster.address(1));
    let mut lines = session.lines().peekable();
    assert!(lines.peek().is_some(), "the session is empty");
    while let Some(request) = lines.next() {
        let is_reply = |line: &&str| line.starts_with(['+', '-', ':', '_', '*']);
        let expected: Vec<&str> = std::iter::from_fn(|| lines.next_if(is_reply)).collect();
        connection.send(&format!("{request}\n"));
        assert_eq!(connection.try_reply().expect("a reply"), expected, "{request}");
    }
}

#[test]
fn the_session_in_the_readme_is_true() {
    let readme = include_str!("../../README.md");
    let (_, session) = readme.split_once("$ nc localhost 7001\n").expect("the session");
    replay(session.split_once("```").expect("its end").0);
}

/// The small server's own tests replay the same file.
#[test]
fn the_small_server_has_the_replies_of_the_full_server() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/src/mini/tests/mini/transcript.txt");
    replay(&std::fs::read_to_string(path).expect("the transcript"));
}

#[test]
fn help_takes_the_categories_of_redis_as_topics() {
    let cluster = Cluster::start(1);
    let mut connection = Connection::open(&cluster.address(1));
    for (topic, command) in [("@string", " APPEND "), ("@PubSub", " PUBLISH ")] {
        let lines = connection.request(&format!("HELP {topic}")).concat();
        assert!(lines.contains(command) && !lines.contains(" HSET "), "{lines}");
    }
}
