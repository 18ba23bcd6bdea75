//! The commands of the data types and the databases, as a session parses and answers them.

use crate::kv::cluster::ClusterVersion;
use crate::protocol::Limits;

use super::server::{Server, array, replies};

fn resp(line: &str) -> Vec<u8> {
    array(&line.split(' ').collect::<Vec<_>>())
}

/// Checks the start of the output for each line, with spaces for its line endings.
#[track_caller]
fn expect(server: &mut Server, script: &[(&str, &str)]) {
    for (line, expected) in script {
        let reply = server.call(format!("{line}\n")).replace('\n', " ");
        assert!(reply.starts_with(expected), "{line}: expected {expected}, got {reply}");
    }
}

#[test]
fn every_shape_has_its_form_in_each_protocol() {
    let wrong = "-WRONGTYPE Operation against a key holding the wrong kind of value";
    let in_list = format!("*1 {wrong}");
    // A command, and its reply as lines, in RESP2 and in RESP3.
    let cases = [
        ("ZSCORE z m", "+1.5", "$3 1.5", ",1.5"),
        ("SMEMBERS s", "*1 +<set>", "*1 $5 <set>", "~1 $5 <set>"),
        ("SMEMBERS none", "*0", "*0", "~0"),
        ("HGETALL h", "*2 +f +v", "*2 $1 f $1 v", "%1 $1 f $1 v"),
        ("HRANDFIELD h 1 WITHVALUES", "*2 +f +v", "*2 $1 f $1 v", "*1 *2 $1 f $1 v"),
        ("ZRANGE z 0 -1 WITHSCORES", "*2 +m +1.5", "*2 $1 m $3 1.5", "*1 *2 $1 m ,1.5"),
        ("LRANGE l 0 -1", "*2 +<double> +1", "*2 $8 <double> $1 1", "*2 $8 <double> $1 1"),
        ("LPOP none 2", "_", "*-1", "_"),
        ("GET h", wrong, wrong, wrong),
        ("MULTI,HLEN s,EXEC", &in_list, &in_list, &in_list),
    ];
    let mut server = Server::default();
    server.call("ZADD z 1.5 m\nSADD s <set>\nHSET h f v\nRPUSH l <double> 1\n");
    for (commands, lines, resp2, resp3) in cases {
        for (version, expected) in [(1, lines), (2, resp2), (3, resp3)] {
            server.call(format!("HELLO {version}\n"));
            let replies = commands.split(',').map(|it| server.call(format!("{it}\n")));
            let last = replies.fold(String::new(), |_, reply| reply);
            let words: Vec<&str> = last.split_whitespace().collect();
            assert_eq!(words.join(" "), expected, "{commands} after HELLO {version}");
        }
    }
}

#[test]
fn an_error_of_a_call_has_the_code_of_its_kind() {
    let mut server = Server::default();
    expect(&mut server, &[("LRANGE l a b", "-NOTINT "), ("LSET l 0 x", "-ERR no such key")]);
    let not_integer = "-ERR value is not an integer or out of range\r\n";
    assert_eq!(server.call(resp("LRANGE l a b")), not_integer);
}

#[test]
fn every_kind_of_request_goes_to_the_selected_database() {
    let script = "\"if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) \
                  else return 0 end\"";
    expect(
        &mut Server::default(),
        &[
            ("SET k zero\nSELECT 9\nGET k\nSET k nine\nGET k STALE", "+OK +OK _ +OK +nine"),
            ("ONCE me 1 RPUSH l a\nONCE me 1 RPUSH l a\nONCE me 2 INCR n", ":1 :1 :1"),
            ("MULTI\nLLEN l\nGET n\nEXEC", "+OK +QUEUED +QUEUED *2 :1 +1"),
            ("SELECT 16\nDBSIZE", "-ERR DB index is out of range :3"),
            (&format!("EVAL {script} 1 k nine"), ":1"),
            ("WATCH k\nSELECT 0\nSET k other\nMULTI\nPING\nEXEC", "+OK +OK +OK +OK +QUEUED *1"),
            ("SELECT 9\nWATCH k\nSET k 1\nSELECT 0\nMULTI\nEXEC", "+OK +OK +OK +OK +OK _"),
            ("SELECT 9\nRESET\nMGET k n", "+OK +RESET *2 +other _"),
        ],
    );
}

#[test]
fn the_limit_on_keys_applies_to_every_key_of_a_call_and_to_nothing_else() {
    let mut server = Server::with_limits(Limits { key_bytes: 4, ..Limits::default() });
    for (line, is_refused) in [
        ("HSET longer f v", true),
        ("ZUNIONSTORE d 2 a longer", true),
        ("SORT l STORE longer", true),
        ("HSET h longer longer", false),
        ("ZUNION 1 a WITHSCORES", false),
    ] {
        for request in [format!("{line}\n").into_bytes(), resp(line)] {
            let reply = server.call(request);
            assert_eq!(reply.starts_with("-TOOBIG"), is_refused, "{line}: {reply}");
        }
    }
}

#[test]
fn below_the_served_versions_no_write_leaves_the_session() {
    let mut server = Server::default();
    server.session.set_cluster_version(ClusterVersion::V8);
    let refusal = |name: &str| format!("-ERR this {name} needs cluster version 9");
    expect(
        &mut server,
        &[
            ("SET k v", &refusal("SET")),
            ("ONCE me 1 RPUSH l a", &refusal("ONCE")),
            ("HTTL h FIELDS 1 f", &refusal("HTTL")),
            ("SELECT 1\nGET k", "+OK _"),
            ("MULTI\nSADD s a\nEXEC", &format!("+OK +QUEUED {}", refusal("EXEC"))),
            ("DISCARD", "-ERR DISCARD"),
        ],
    );
    assert_eq!(server.machine.applied_index(), 0);
}

#[test]
fn the_server_reports_redis_7_4_before_it_has_a_cluster_version() {
    let mut server = Server::default();
    server.session.set_cluster_version(ClusterVersion::V1);
    let hello = server.call("HELLO\n");
    assert!(hello.contains("+server\n+raft-server\n+version\n+7.4.0\n"), "{hello}");
    assert!(server.call("LOLWUT\n").contains("7.4.0"));
}

#[test]
fn command_and_help_describe_calls() {
    expect(
        &mut Server::default(),
        &[
            ("COMMAND INFO hset", "*1 *10 +hset :-4 *3 +write +denyoom +fast :1 :1 :1"),
            ("COMMAND INFO bitop", "*1 *10 +bitop :-4 *2 +write +denyoom :2 :-1 :1"),
            ("COMMAND INFO zdiff", "*1 *10 +zdiff :-3 *2 +readonly +movablekeys :0 :0 :0"),
            ("COMMAND INFO msetex", "*1 *10 +msetex :-4 *3 +write +denyoom +movablekeys :0 :0 :0"),
            ("COMMAND INFO geosearchstore", "*1 *10 +geosearchstore :-8 *2 +write +denyoom :1 :2"),
            ("COMMAND GETKEYS msetex 2 a 1 b 2 EX 9", "*2 +a +b "),
            ("COMMAND GETKEYS georadius g 1 1 1 m STORE store ASC", "*2 +g +store "),
            ("COMMAND GETKEYS zunionstore d 2 a b WEIGHTS 1 2", "*3 +d +a +b "),
            ("COMMAND GETKEYS sort l LIMIT 0 1 STORE d", "*2 +l +d "),
            ("COMMAND GETKEYS once me 1 mset a 1 b 2", "*2 +a +b "),
            ("COMMAND GETKEYS zdiff 3 a", "-ERR Invalid arguments"),
            ("COMMAND GETKEYS ping", "-ERR The command has no key arguments"),
            ("COMMAND GETKEYS", "-ERR Invalid command"),
        ],
    );
    assert!(replies("COMMAND DOCS zadd\n").contains("+group\n+sorted-set\n"));
    let lists = replies("HELP @list\n");
    assert!(lists.contains("+  LPOP key [count] ") && !lists.contains("HSET"), "{lists}");
}

#[test]
fn what_is_left_out_says_so() {
    let reply = replies(resp("MODULE LOAD x"));
    assert!(reply.starts_with("-ERR unknown ") && reply.contains("left out"), "{reply}");
    assert_eq!(replies("FUNCTION FLUSH SYNC\nFUNCTION LIST WITHCODE\n"), "+OK\n*0\n");
}
