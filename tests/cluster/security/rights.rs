//! The rights of users on a real server. `src/protocol/tests/rights` has each check in detail.

#[path = "../../../src/protocol/tests/rights/examples.rs"]
mod examples;

use examples::{Example, USERS, load_script};
use raft_server::internals::kv::commands::Section;
use raft_server::internals::protocol::commands::table::listed;

use crate::support::{Cluster, Connection};

/// The name, the usage and whether it writes, for each command that `examples` derives examples of.
fn commands_on_collections() -> impl Iterator<Item = (&'static str, &'static str, bool)> {
    use Section::{Bitmap, Hash, List, Set, SortedSet};
    let rows = listed().filter(|it| [Hash, List, Set, SortedSet, Bitmap].contains(&it.section));
    rows.map(|it| (it.name, it.usage, it.writes))
}

/// A server with a password. The users have none, so that connecting as one takes no slow hash.
fn start(users: &[(&str, &str)]) -> (Cluster, Connection) {
    let cluster = Cluster::prepare(1);
    cluster.enable_password("");
    cluster.start_all();
    for (name, rules) in users {
        assert_eq!(
            cluster.client(1).retry(&format!("ACL SETUSER {name} on nopass {rules}")),
            "+OK"
        );
    }
    let admin = Connection::open(&cluster.address(1));
    (cluster, admin)
}

/// Sends the lines in one write, and returns each reply on one line.
fn pipeline(connection: &mut Connection, lines: &[&str]) -> Vec<String> {
    connection.send(&(lines.join("\n") + "\n"));
    lines.iter().map(|_| connection.reply().join(" ")).collect()
}

#[track_caller]
fn expect(connection: &mut Connection, script: &[(&str, &str)]) {
    let lines: Vec<&str> = script.iter().map(|(line, _)| *line).collect();
    for (reply, (line, expected)) in pipeline(connection, &lines).iter().zip(script) {
        assert!(reply.starts_with(expected), "{line}: expected {expected}, got {reply}");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn every_command_is_allowed_to_exactly_its_users() {
    let mut users: Vec<_> = USERS.iter().map(|(name, rules, _)| (*name, *rules)).collect();
    users.push(("admin", "+@all ~* &*"));
    let (cluster, mut admin) = start(&users);
    admin.call(&load_script());
    // The tests of the protocol cover the derived examples, which all take the same path.
    for example in Example::all().filter(|example| !example.is_derived) {
        let line = example.line("own:");
        let reply = cluster.connect_unauthenticated(1).request(&line).remove(0);
        assert_eq!(reply.starts_with("-NOAUTH"), example.needs_authentication(), "{line}: {reply}");
        let restricted = USERS.iter().enumerate().map(|(user, (name, _, prefix))| {
            (*name, example.line(prefix), example.is_allowed_for(user))
        });
        for (name, line, is_allowed) in restricted.chain([("admin", line, Some(true))]) {
            let reply = cluster.connect_as(1, name, "any").request(&line).remove(0);
            assert!(!reply.starts_with("-NOAUTH"), "{name}: {line}: {reply}");
            assert_eq!(Some(!reply.starts_with("-NOPERM")), is_allowed, "{name}: {line}: {reply}");
        }
    }
}

#[test]
fn rights_hold_on_every_path() {
    let (cluster, mut admin) =
        start(&[("ann", "+@all ~a:* %R~?:shared"), ("bob", "+@all ~c:* ~d:*"), ("cy", "+@all ~*")]);
    no_path_leads_to_the_keys_of_another_user(&cluster, &mut admin);
    a_lost_right_stops_an_open_transaction_and_a_running_feed(&cluster, &mut admin);
    a_large_request_may_follow_auth_but_not_precede_it(&cluster, &mut admin);
}

fn no_path_leads_to_the_keys_of_another_user(cluster: &Cluster, admin: &mut Connection) {
    expect(
        admin,
        &[("MSET b:1 secret b:shared x", "+OK"), ("ONCE me 1 GETSET b:1 secret", "+secret")],
    );
    let ann = &mut cluster.connect_as(1, "ann", "any");

    // Neighbouring SETs and GETs are merged, but never with a denied one.
    expect(
        ann,
        &[
            ("SET a:1 1", "+OK"),
            ("SET b:1 stolen", "-NOPERM"),
            ("SET a:2 2", "+OK"),
            ("SET a:1 3", "+OK"),
            ("GET a:1", "+3"),
            ("GET b:1", "-NOPERM"),
            ("GET a:2", "+2"),
            ("GET b:shared", "+x"),
        ],
    );
    expect(
        ann,
        &[
            ("MULTI", "+OK"),
            ("DEL a:1", "+QUEUED"),
            ("DEL b:1", "-NOPERM"),
            ("EXEC", "-EXECABORT"),
            ("ONCE me 1 INCR a:1", ":4"),
            ("KEYS b*", "*1 +b:shared"),
            ("SCAN 0 MATCH b* COUNT 3", "*2 +0 *1 +b:shared"),
            ("MULTI", "+OK"),
            ("KEYS a:*", "+QUEUED"),
            ("KEYS b*", "-NOPERM"),
            ("EXEC", "-EXECABORT"),
            ("LOG 1 100", "-NOPERM"),
            ("BACKUP BEGIN 1", "-NOPERM"),
            ("RESET", "+RESET"),
            ("GET a:1", "-NOAUTH"),
        ],
    );
    assert_eq!(admin.call("GET b:1"), "+secret");
    let log = admin.request("ACL LOG").join(" ");
    assert!(log.contains("+key +context +multi +object +b:1 +username +ann"), "{log}");
}

fn a_lost_right_stops_an_open_transaction_and_a_running_feed(
    cluster: &Cluster,
    admin: &mut Connection,
) {
    let [mut queued, mut kept, mut lost] = [(); 3].map(|()| cluster.connect_as(1, "bob", "any"));
    expect(&mut queued, &[("MULTI", "+OK"), ("SET c:1 x", "+QUEUED"), ("SET d:1 x", "+QUEUED")]);
    kept.integer("FEED c:");
    lost.integer("FEED d:");

    expect(admin, &[("ACL SETUSER bob resetkeys ~c:*", "+OK"), ("MSET d:2 secret c:2 x", "+OK")]);
    expect(&mut queued, &[("EXEC", "-NOPERM ACLs rules changed"), ("GET c:1", "_")]);
    let end = lost.read_to_end();
    assert!(end.starts_with("-NOPERM") && !end.contains("secret"), "{end}");
    assert!(kept.line().ends_with("SET c:2 x"));
}

fn a_large_request_may_follow_auth_but_not_precede_it(cluster: &Cluster, admin: &mut Connection) {
    let set =
        |key| format!("*3\r\n$3\r\nSET\r\n$1\r\n{key}\r\n$500000\r\n{}\r\n", "x".repeat(500_000));
    let mut connection = cluster.connect_unauthenticated(1);
    connection.send(&format!("{}AUTH cy any\r\n{}", set('a'), set('b')));
    let replies = [(); 3].map(|()| connection.line());
    assert_eq!(replies, ["-NOAUTH Authentication required.", "+OK", "+OK"]);
    expect(admin, &[("STRLEN a", ":0"), ("STRLEN b", ":500000")]);
}
