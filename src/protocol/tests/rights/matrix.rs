//! Every command as every kind of user.

use std::collections::BTreeSet;

use crate::protocol::tests::server::specs;

use super::examples::{Example, USERS, load_script};
use super::{Secured, items};

#[test]
fn every_command_and_subcommand_has_an_example() {
    let mut admin = Secured::admin();
    let mut names: BTreeSet<String> = specs().map(|it| it.name.to_owned()).collect();
    for category in items(&admin.call("ACL CAT")) {
        let members = admin.call(&format!("ACL CAT {category}"));
        names.extend(items(&members).iter().map(|it| it.to_uppercase().replace('|', " ")));
    }
    assert!(names.contains("CLIENT ID"), "{names:?}");
    let lines: Vec<String> = Example::all().map(|it| it.line("") + " ").collect();
    names.retain(|name| !lines.iter().any(|line| line.starts_with(&format!("{name} "))));
    assert!(names.is_empty(), "add these to examples.rs: {names:?}");
}

fn connect(rules: &str) -> Secured {
    let mut secured = Secured::admin();
    secured.expect(&[(&load_script(), "+")]);
    secured.set_user("reader", "on nopass");
    secured.become_user("ann", rules);
    secured
}

/// The entries after the one that has loaded the script.
fn writes(secured: &Secured) -> u64 {
    secured.server.machine.applied_index() - 1
}

#[test]
fn an_unauthenticated_connection_can_only_authenticate_or_leave() {
    for example in Example::all() {
        let line = example.line("own:");
        let reply = Secured::unauthenticated().call(&line);
        let is_refused = reply == "-NOAUTH Authentication required.";
        assert_eq!(is_refused, example.needs_authentication(), "{line}: {reply}");
    }
}

#[test]
fn an_admin_may_run_every_command() {
    for example in Example::all() {
        let line = example.line("own:");
        let mut admin = connect("+@all ~* &*");
        admin.call("SET own:a 1");
        let reply = admin.call(&line);
        let missing = [
            "NOGROUP",
            "NOLEASE",
            "no such key",
            "key to exist",
            "NOSCRIPT",
            "NOTBUSY",
            "DUMP payload",
            "Function not found",
            "Library not found",
            "Missing library metadata",
        ];
        let is_valid = ["without MULTI", "TIME needs"].iter().any(|it| reply.contains(it))
            || line == "LATENCY GRAPH x" && reply.contains("No samples")
            || line == "CLIENT CACHING YES" && reply.contains("in tracking mode")
            || missing.iter().any(|it| reply.contains(it)) && !line.starts_with("EVALSHA ")
            || example.is_derived && !reply.starts_with("-NOPERM") && !reply.contains(" takes ");
        assert!(!reply.starts_with('-') || is_valid, "{line}: {reply}");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_restricted_user_may_run_exactly_its_commands() {
    for (user, (name, rules, prefix)) in USERS.into_iter().enumerate() {
        for example in Example::all() {
            let line = example.line(prefix);
            let mut secured = connect(rules);
            let reply = secured.call(&line);
            let is_denied = reply.starts_with("-NOPERM ");
            assert_ne!(Some(is_denied), example.is_allowed_for(user), "{name}: {line}: {reply}");
            assert!(!is_denied || writes(&secured) == 0, "{name}: {line}");
        }
    }
}

#[test]
fn a_new_user_may_run_nothing() {
    for example in Example::all().filter(Example::needs_authentication) {
        let line = example.line("own:");
        let reply = connect("~*").call(&line);
        assert!(reply.starts_with("-NOPERM User ann has no permissions to run"), "{line}: {reply}");
    }
}

/// Whatever can be queued gets the same verdict from the check at EXEC as on its own, except that
/// a listing cannot skip forbidden keys there. EXPLAIN does not run the command that it wraps, and
/// the right to that command is checked only when it is queued.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn exec_checks_every_command_under_the_rights_of_that_moment() {
    let mut queued = 0;
    let mut differences = Vec::new();
    for (user, (name, rules, prefix)) in USERS.into_iter().enumerate() {
        for example in Example::all().filter(Example::needs_authentication) {
            let line = example.line(prefix);
            let mut secured = connect("+@all ~*");
            let is_queued = secured.call(&format!("MULTI\n{line}")) == "+OK +QUEUED";
            if !is_queued || line.starts_with("EXPLAIN ") {
                continue;
            }
            queued += 1;
            secured.set_user("ann", &format!("resetkeys -@all {rules} +exec"));
            let reply = secured.call("EXEC");
            let is_denied = reply.starts_with("-NOPERM ACLs rules changed");
            let lists_all =
                ["SCAN 0", "KEYS *", "SCAN 0 TYPE hash", "RANDOMKEY"].contains(&line.as_str());
            let reads_all = ["reader", "read-keys"].contains(&name);
            let is_allowed = example.is_allowed_for(user).map(|it| it && (reads_all || !lists_all));
            if Some(is_denied) == is_allowed {
                differences.push(format!("{name}: {line}: {reply}"));
            }
            assert_eq!(writes(&secured), u64::from(!is_denied), "{line}");
        }
    }
    assert!(differences.is_empty(), "{differences:#?}");
    assert!(queued > 300, "{queued}");
}

/// `-@write` must be enough, although EVAL is not in that category.
#[test]
fn a_user_without_the_write_category_changes_nothing() {
    for example in Example::all() {
        let line = example.line("own:");
        let mut secured = connect("+@all -@write ~*");
        secured.call(&line);
        // These go through the log, where the commands of a script are checked as it runs them.
        let logged = ["EVAL", "SCRIPT EXISTS", "SCRIPT FLUSH", "SCRIPT LOAD", "XGROUP HELP"];
        let functions = ["FCALL", "FUNCTION DUMP", "FUNCTION LIST", "FUNCTION STATS"];
        let is_logged = logged.iter().chain(&functions).any(|start| line.starts_with(start));
        assert_eq!(writes(&secured), u64::from(is_logged), "{line}");
    }
}
