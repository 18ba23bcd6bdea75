//! The types of earlier releases still describe every request, and still match exhaustively.
#![allow(deprecated)]

use raft_server::kv::command::Bytes;
use raft_server::protocol::commands::{self, Action, COMMANDS, Group};
use raft_server::protocol::explain::Way;
use raft_server::protocol::request::{Admin, Fault};
use raft_server::protocol::{Conversation, Input, Insight, Limits, Local, Parsed, Request};

fn scripts() -> std::sync::Arc<raft_server::node::Scripts> {
    std::sync::Arc::default()
}

fn input(line: &str) -> Input {
    let mut conversation = Conversation::new(7, String::new(), Limits::default(), scripts());
    conversation.push(format!("{line}\n").as_bytes());
    let Parsed { input, dialect: _, bytes: _ } = conversation.next().expect("a whole line");
    input
}

#[test]
fn every_input_keeps_its_released_variant() {
    for (line, expected) in [
        ("SET k v", "write"),
        ("GET k", "read"),
        ("GET k STALE", "stale read"),
        ("WATCH k", "watch"),
        ("WAITINDEX 1 1", "wait"),
        ("FEED k", "feed"),
        ("STATUS", "local"),
        ("PING", "reply"),
        ("POST x", "close"),
    ] {
        let variant = match input(line) {
            Input::Request(Request::Write(_)) => "write",
            Input::Request(Request::Read(_)) => "read",
            Input::Request(Request::StaleRead(_)) => "stale read",
            Input::Request(Request::Watch { keys: _ }) => "watch",
            Input::Request(Request::WaitIndex { index: _, wait_ms: _ }) => "wait",
            Input::Request(Request::Feed { prefix: _, from: _ }) => "feed",
            Input::Request(Request::Local(_)) => "local",
            Input::Reply(_) => "reply",
            Input::Close(_) => "close",
        };
        assert_eq!(variant, expected, "{line}");
    }
}

#[test]
fn local_requests_keep_their_released_fields() {
    for (line, expected) in [
        ("QUIT", Local::Quit),
        ("LOG 5 2", Local::Insight(Insight::Log { from: 5, count: 2 })),
        ("EXPLAIN DEL k", Local::Insight(Insight::Explain { command: "DEL", way: Way::Log })),
        ("FAULT HERE HEAL", Local::Admin(Admin::Fault { fault: Fault::Heal, is_here: true })),
    ] {
        assert_eq!(input(line), Input::Request(Request::Local(expected)), "{line}");
    }
}

#[test]
fn the_command_table_keeps_its_released_interface() {
    let understand = |name: &str| {
        commands::understand(vec![Bytes::from(name.as_bytes())], &Limits::default(), &*scripts())
    };
    assert_eq!(understand("PING"), Ok(Action::Ask(Request::Local(Local::Ping { message: None }))));
    assert_eq!(understand("EXEC"), Ok(Action::Session(commands::Session::Exec)));
    let status = COMMANDS.iter().find(|entry| entry.name == "STATUS").expect("a command");
    assert_eq!(status.group, Group::Insight);
}
