//! The commands on strings and keys, where there are other types and other databases.

use crate::support::{Cluster, Connection};

/// Sends each line of a script. After `=>` comes its reply with the lines joined by spaces, or the
/// start of its error. Without it, the reply must not be an error.
#[track_caller]
pub(super) fn check(connection: &mut Connection, script: &str) {
    for line in script.lines().map(str::trim) {
        let (request, expected) = line.split_once(" => ").unzip();
        let reply = connection.request(request.unwrap_or(line)).join(" ");
        let is_expected = |expected: &str| match expected.starts_with('-') {
            true => reply.starts_with(expected),
            false => reply == expected,
        };
        assert!(expected.map_or(!reply.starts_with('-'), is_expected), "{line}: got {reply}");
    }
}

#[test]
fn commands_on_keys_know_types_and_databases() {
    let cluster = Cluster::start(1);
    let connection = &mut Connection::open(&cluster.address(1));
    for part in [strings_refuse_other_types, conditions, listings, other_databases, few_rights] {
        check(connection, "FLUSHALL\nSELECT 9\nHSET h f v\nSET s 1");
        part(connection);
    }
}

fn strings_refuse_other_types(connection: &mut Connection) {
    let refused = "GET h, GETV h, GETEX h PERSIST, GETDEL h, GETSET h x, SET h x GET, STRLEN h, \
        SET h x IFEQ y, SET h x IFNE y, CAS h x y, APPEND h x, GETRANGE h 0 1, SETRANGE h 0 x, \
        SETRANGE h 0 \"\", INCR h, EVAL \"if redis.call('get', KEYS[1]) == ARGV[1] then return \
        redis.call('del', KEYS[1]) else return 0 end\" 1 h x";
    for request in refused.replace("', ", "',").split(", ") {
        check(connection, &format!("{request} => -WRONGTYPE"));
    }
    for database in [9, 0] {
        check(connection, &format!("SELECT {database}\nHSET h f v\nSET s 1"));
        connection.send("GET s\nGET h\nGET s\n");
        let replies = [(); 3].map(|()| connection.line());
        assert!(replies[0] == "+1" && replies[1].starts_with("-WRONGTYPE") && replies[2] == "+1");
    }
    let version = connection.integer("OBJECT VERSION h");
    check(
        connection,
        &format!(
            "MGET h s => *2 _ +1
             SETNX h x => :0
             SET h x IFVER {} => _
             HGET h f => +v
             SET h x IFVER {version} => +OK
             TYPE h => +string
             SADD set m
             MSET set x
             GET set => +x",
            version - 1
        ),
    );
}

fn conditions(connection: &mut Connection) {
    check(
        connection,
        "SET s 2 IFNE 1 => _
         SET s 2 GET IFNE 1 => +1
         SET s 2 EX 1000 IFNE 0 GET => +1
         SET s 3 IFNE 0 KEEPTTL => +OK
         PERSIST s => :1
         SET new 1 IFNE 1 => +OK
         SET new 1 IFNE 0 PXAT 1 => +OK
         EXISTS new => :0
         SET s 4 IFNE 0 NX => -ERR
         SET s 4 IFDEQ 0 => -ERR IFDEQ and IFDNE are not supported
         DELEX s IFNE 3 => :0
         DELEX s IFEQ 0 => :0
         DELEX s IFEQ => -ERR
         DELEX s IFNE 0 => :1
         DELEX s IFNE 0 => :0
         DELEX h IFEQ x => -ERR Key should be of string type
         DELEX h => :1",
    );
}

fn listings(connection: &mut Connection) {
    check(
        connection,
        &format!(
            "SET long {}
             OBJECT ENCODING long => +raw
             SET long 007
             OBJECT ENCODING long => +embstr
             DEL long
             OBJECT ENCODING s => +int
             OBJECT ENCODING h => +listpack
             OBJECT ENCODING none => _
             OBJECT ENCODING => -ERR
             MEMORY USAGE none => _
             TYPE h => +hash
             SCAN 0 TYPE string => *2 +0 *1 +s
             SCAN 0 MATCH * TYPE HASH => *2 +0 *1 +h
             SCAN 0 MATCH s TYPE hash => *2 +0 *0
             RANGE a => *2 +s +1
             PREFIX h CURSOR 0 => *2 +0 *0",
            "x".repeat(45)
        ),
    );
    let small = connection.integer("MEMORY USAGE h");
    check(connection, &format!("HSET h long {}", "x".repeat(5000)));
    assert!(connection.integer("MEMORY USAGE h") >= small + 5000);
}

fn other_databases(connection: &mut Connection) {
    check(
        connection,
        "EXPIRE h 1000 => :1
         COPY h copy => :1
         HSET copy f changed
         RENAME copy s => +OK
         HGET s f => +changed
         COPY h h DB 9 => -ERR source and destination objects are the same
         COPY h h DB 16 => -ERR DB index is out of range
         COPY h h DB 0 => :1
         COPY s h DB 0 => :0
         MOVE h 0 => :0
         MOVE h 9 => -ERR source and destination objects are the same
         MOVE h 15 => :1
         MOVE h 15 => :0
         COPY s h REPLACE DB 0 => :1
         SWAPDB 9 16 => -ERR DB index is out of range
         SWAPDB 9 x => -ERR invalid second DB index
         SWAPDB 9 3 => +OK
         DBSIZE => :0
         SELECT 15
         HGET h f => +v
         SELECT 0
         HGET h f => +changed",
    );
    let info = connection.request("INFO keyspace").join(" ");
    for number in 0..16 {
        let line = format!("db{number}:keys=1,expires=1,");
        assert_eq!(info.contains(&line), [0, 3, 15].contains(&number), "{info}");
    }
    assert!(!info.contains("db9"), "{info}");
}

fn few_rights(connection: &mut Connection) {
    let hidden: Vec<_> = (0..500).map(|number| format!("hidden{number} v")).collect();
    check(
        connection,
        &format!(
            "MSET {}
             ACL SETUSER ann on >secret ~s %W~h +@all -object|version
             AUTH ann secret
             RANDOMKEY => +s
             SCAN 0 TYPE string => *2 +0 *1 +s
             SCAN 0 TYPE hash => *2 +0 *0
             OBJECT ENCODING s => +int
             OBJECT VERSION s => -NOPERM
             OBJECT ENCODING hidden1 => -NOPERM
             MEMORY USAGE h => -NOPERM
             MOVE h 1 => -NOPERM
             COPY h s DB 1 => -NOPERM
             SET h x IFNE y => -NOPERM
             DELEX h IFNE x => -NOPERM
             SWAPDB 0 9 => -NOPERM
             FLUSHDB => -NOPERM
             DELEX h => :1
             DEL s
             RANDOMKEY => _
             MULTI
             RANDOMKEY => -NOPERM",
            hidden.join(" ")
        ),
    );
}

#[test]
fn info_lists_no_database_without_keys() {
    let cluster = Cluster::start(1);
    cluster.leader();
    let mut connection = Connection::open(&cluster.address(1));
    assert_eq!([connection.call("SELECT 1"), connection.call("SET a b")], ["+OK", "+OK"]);
    let info = connection.request("INFO keyspace").join(" ");
    assert!(info.contains("db1:keys=1,") && !info.contains("db0"), "{info}");
}
