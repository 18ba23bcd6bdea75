//! CLIENT LIST, CLIENT INFO and CLIENT KILL, with both drivers.

use std::collections::BTreeMap;
use std::io::Read;

use super::{expect, number};
use crate::support::{Cluster, Connection, Driver, REPLY_TIMEOUT, wait_for};

type Fields = BTreeMap<String, String>;
type Condition = fn(&str) -> bool;

fn fields(line: &str) -> Fields {
    let pairs = line[1..].split(' ').map(|pair| pair.split_once('=').expect("a pair"));
    pairs.map(|(name, value)| (name.to_owned(), value.to_owned())).collect()
}

/// Waits until CLIENT LIST shows the connection with such a value in this field.
fn listed(admin: &mut Connection, id: i64, field: &str, holds: Condition) -> Fields {
    wait_for(&format!("{field} of client {id}"), REPLY_TIMEOUT, || {
        let line = admin.request(&format!("CLIENT LIST ID {id}")).pop()?;
        Some(fields(&line)).filter(|fields| holds(&fields[field]))
    })
}

fn is_large(value: &str) -> bool {
    value.parse::<u64>().expect("a number") >= 100_000
}

/// A new connection that has sent `input`, and its id.
fn connect(cluster: &Cluster, input: &str) -> (Connection, i64) {
    let mut connection = Connection::open(&cluster.address(1));
    let id = connection.integer("CLIENT ID");
    connection.send(input);
    (connection, id)
}

/// Reading ends, with or without an error, and not by the timeout.
pub(super) fn assert_closed(connection: &mut Connection) {
    let result = connection.stream.read_to_end(&mut Vec::new());
    assert!(!result.is_err_and(|error| error.kind() == std::io::ErrorKind::WouldBlock));
}

#[test]
fn clients_are_listed_and_killed_in_every_state() {
    let cluster = Cluster::prepare(1);
    cluster.limit("request_deadline_ms = 60000");
    cluster.enable_tls("");
    cluster.start_all();
    let open = || Connection::open(&cluster.address(1));
    let user = "ACL SETUSER ann on nopass +@all -@admin";
    expect(&mut open(), &[("SETRANGE big 999999 x", ":1000000"), (user, "+OK")]);
    for driver in [Driver::Blocking, Driver::Polling] {
        let _idle = driver.select(&cluster);
        let admin = &mut open();
        each_state_is_shown_and_can_be_ended(&cluster, admin);
        wait_for("the killed connections are released", REPLY_TIMEOUT, || {
            (number(admin, "client_memory_used") < 100_000).then_some(())
        });
        a_client_that_kills_itself_gets_the_reply(&cluster);
    }
    filters_select_exactly_their_clients(&cluster, &mut open());
}

fn each_state_is_shown_and_can_be_ended(cluster: &Cluster, admin: &mut Connection) {
    let partial = format!("*3\r\n$3\r\nSET\r\n$1\r\nk\r\n$900000\r\n{}", "x".repeat(200_000));
    let states: [(&str, &str, Condition); 6] = [
        ("", "cmd", |it| it == "client|id"),
        ("WAITINDEX 1000000 30000\n", "flags", |it| it == "b"),
        ("FEED k\n", "flags", |it| it == "P"),
        ("WATCH a b\nMULTI\nSET a 1\n", "multi", |it| it == "1"),
        (&partial, "qbuf", is_large),
        (&"GET big\n".repeat(40), "omem", is_large),
    ];
    for (input, field, holds) in states {
        let (mut victim, id) = connect(cluster, input);
        let shown = listed(admin, id, field, holds);
        match field {
            "multi" => assert_eq!([&shown["watch"], &shown["flags"]], ["2", "x"]),
            "qbuf" => assert!(number(admin, "client_recent_max_input_buffer") >= 100_000),
            "omem" => assert!(is_large(&shown["tot-mem"]), "{shown:?}"),
            "flags" if shown[field] == "b" => assert_eq!(number(admin, "blocked_clients"), 1),
            _ => {}
        }
        let kill = format!("CLIENT KILL ID {id}");
        let list = format!("CLIENT LIST ID {id}");
        expect(admin, &[(&kill, ":1"), (&list, "*0"), (&kill, ":0")]);
        assert_closed(&mut victim);
    }
}

fn a_client_that_kills_itself_gets_the_reply(cluster: &Cluster) {
    let (mut client, id) = connect(cluster, "");
    client.send(&format!("CLIENT KILL ID {id}\nCLIENT KILL ID {id} SKIPME no\nPING\n"));
    assert_eq!(client.read_to_end(), ":0\n:1\n");
}

fn filters_select_exactly_their_clients(cluster: &Cluster, admin: &mut Connection) {
    let ann = &mut cluster.connect_as(1, "ann", "any");
    expect(
        ann,
        &[
            ("CLIENT SETNAME \"it's\"", "+OK"),
            ("CLIENT SETINFO lib-name py", "+OK"),
            ("CLIENT KILL TYPE normal", "-NOPERM"),
        ],
    );
    let line = &ann.request("CLIENT INFO")[1];
    assert!(line.contains(" name=it's age="), "as in Redis: {line}");
    assert!(admin.request("CLIENT LIST").iter().any(|line| line.contains(" name=it's age=")));
    let own = fields(line);
    let shown = ["name", "user", "lib-name", "cmd", "multi", "resp", "laddr"].map(|it| &own[it]);
    assert_eq!(shown, ["it's", "ann", "py", "client|info", "-1", "1", &cluster.address(1)]);

    let (mut feed, _) = connect(cluster, "");
    feed.integer("FEED k");
    let (mut bystander, _) = connect(cluster, "");
    let address = bystander.socket().local_addr().expect("an address");
    expect(
        admin,
        &[
            ("CLIENT KILL USER nobody", "-ERR No such user 'nobody'"),
            ("CLIENT KILL TYPE normal COLOR red", "-ERR"),
            ("CLIENT KILL TYPE normal SKIPME", "-ERR"),
            ("CLIENT KILL ID 0", "-ERR client-id should be"),
            ("CLIENT KILL 127.0.0.1:1", "-ERR No such client"),
            ("CLIENT KILL TYPE replica", ":0"),
            ("CLIENT KILL MAXAGE 3600", ":0"),
            ("CLIENT KILL LADDR 127.0.0.1:1", ":0"),
            ("CLIENT KILL USER ann TYPE pubsub", ":0"),
            ("CLIENT LIST TYPE pubsub", "*1 "),
            ("CLIENT KILL TYPE pubsub", ":1"),
            (&format!("CLIENT KILL USER ann LADDR {}", cluster.address(1)), ":1"),
        ],
    );
    assert_eq!([ann.read_to_end(), bystander.call("PING")], ["", "+PONG"]);
    expect(admin, &[(&format!("CLIENT KILL {address}"), "+OK")]);
    assert_closed(&mut bystander);
}

#[test]
fn killing_a_user_closes_its_connections_to_all_servers() {
    let cluster = Cluster::start(3);
    let mut admin = Connection::open(&cluster.address(1));
    assert_eq!(admin.call("ACL SETUSER shop on nopass ~* +@all"), "+OK");
    let mut sessions = [1, 2, 3].map(|id| cluster.connect_as(id, "shop", "any"));
    assert_eq!(admin.integer("CLIENT KILL USER shop"), 3);
    sessions.iter_mut().for_each(assert_closed);
}
