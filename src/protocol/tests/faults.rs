//! The syntax of FAULT.

use crate::protocol::session::Step;
use crate::protocol::types::{ClientRequest, ServerCommand};
use crate::protocol::{AdminCommand, FaultScope};

use super::server::{replies, steps, words};

#[test]
fn each_form_has_its_action_and_its_scope() {
    use FaultScope::{Cluster, Here, Server};
    for (typed, expected, expected_scope) in [
        ("CUT 1 n2", "CUT 1 2", Cluster),
        ("here connect 2 1", "CONNECT 2 1", Here),
        ("ISOLATE n1002", "ISOLATE 1002", Cluster),
        ("RECONNECT 3", "RECONNECT 3", Cluster),
        ("SLOW 100", "SLOW 100", Cluster),
        ("DELAY 0", "DELAY 0", Here),
        ("ON n2 DISK 5", "DISK 5", Server(2)),
        ("DELAY 2s", "DELAY 2000", Here),
        ("DELAY 1.5s", "DELAY 1500", Here),
        ("CRASH FOR 250ms", "CRASH FOR 250", Here),
        ("ON 2 DROP 50%", "DROP 50", Server(2)),
        ("SLOW 20x", "SLOW 20", Cluster),
        ("ON 2 PAUSE 5", "PAUSE 5", Server(2)),
        ("ON 2 HEAL", "HEAL", Server(2)),
        ("PAUSE", "PAUSE", Here),
        ("RESUME", "RESUME", Here),
        ("RESUME 2", "RESUME", Server(2)),
        ("CRASH", "CRASH", Here),
        ("CRASH for 10", "CRASH FOR 10", Here),
        ("CRASH 3 FOR 10", "CRASH FOR 10", Server(3)),
        ("ON 3 CRASH", "CRASH", Server(3)),
        ("RESTART 3", "RESTART", Server(3)),
        ("ON 3 RESTART", "RESTART", Server(3)),
    ] {
        let found = steps(words(&format!("FAULT {typed}")));
        let [
            Step::Execute(ClientRequest::Server(ServerCommand::Admin(AdminCommand::FaultAction {
                action,
                scope,
            }))),
        ] = &found[..]
        else {
            panic!("{typed}: {found:?}")
        };
        assert_eq!((action.to_string().as_str(), *scope), (expected, expected_scope));
    }
}

#[test]
fn a_wrong_form_is_explained() {
    for (typed, error) in [
        ("SLOW 0", "FAULT SLOW takes a number from 1 to 100"),
        ("SLOW 101", "FAULT SLOW takes a number from 1 to 100"),
        ("DELAY 60001", "FAULT DELAY takes a number from 0 to 60000"),
        ("DELAY 61s", "FAULT DELAY takes a number from 0 to 60000"),
        ("DROP 101%", "FAULT DROP takes a number from 0 to 100"),
        ("CUT 1", "FAULT CUT takes 2 arguments, got 1"),
        ("CUT 1 -2", "FAULT CUT: expected a server as in 2 or n2, got -2"),
        ("ON 2", "FAULT ON takes at least 2 arguments, got 1"),
        ("ON x PAUSE", "FAULT ON: expected a server"),
        ("ON 1 CRASH 2", "HERE or ON has already named the server"),
        ("CRASH 2 100", "expected FOR"),
        ("CRASH 2 FOR", "FAULT CRASH FOR takes 1 argument, got 0"),
        ("RESTART", "FAULT RESTART takes 1 argument, got 0"),
        ("HEAL 2", "FAULT HEAL takes no arguments, got 1"),
    ] {
        let reply = replies(format!("FAULT {typed}\n"));
        assert!(reply.starts_with("-ERR") && reply.contains(error), "{typed}: {reply}");
    }
}
