//! The commands of the data types and the databases, as a session parses and answers them.

use crate::kv::cluster::ClusterVersion;
use crate::protocol::Limits;
use crate::protocol::session::Step;
use crate::protocol::types::ClientRequest;

use super::server::{Server, array, next_request, replies};
use crate::kv::request::encoding;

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
    let mut server = Server::upgraded();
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
    let mut server = Server::upgraded();
    expect(&mut server, &[("LRANGE l a b", "-NOTINT "), ("LSET l 0 x", "-ERR no such key")]);
    let not_integer = "-ERR value is not an integer or out of range\r\n";
    assert_eq!(server.call(resp("LRANGE l a b")), not_integer);
}

#[test]
fn every_kind_of_request_goes_to_the_selected_database() {
    let script = "\"if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) \
                  else return 0 end\"";
    expect(
        &mut Server::upgraded(),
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
fn database_0_and_older_commands_need_no_new_kind_of_entry() {
    let mut session = Server::default().session;
    session.set_cluster_version(ClusterVersion::V6);
    session.push(b"SET k v\nONCE me 1 INCR n\nMULTI\nGET k\nSELECT 0\nEXEC\n");
    let steps: Vec<Step> =
        std::iter::from_fn(|| next_request(&mut session)).map(|it| it.step).collect();
    let is_write = |step: &&Step| {
        matches!(step, Step::Execute(ClientRequest::Write(it))
            if encoding::version_needed(&encoding::encode(it, 0)) == ClusterVersion::V1)
    };
    assert_eq!(steps.iter().filter(is_write).count(), 3, "{steps:?}");
}

#[test]
fn below_version_9_no_command_on_functions_leaves_the_session() {
    let mut server = Server::default();
    for line in ["FCALL f 0", "FCALL_RO f 0", "FUNCTION LOAD x", "FUNCTION STATS", "FUNCTION DUMP"]
    {
        let name = line.split(' ').next().expect("a name");
        expect(&mut server, &[(line, &format!("-ERR this {name} needs cluster version 9"))]);
    }
}

#[test]
fn below_version_6_no_call_and_no_other_database_leaves_the_session() {
    let mut server = Server::default();
    let upgrade = |name: &str| format!("-ERR this {name} needs cluster version 6");
    expect(
        &mut server,
        &[
            ("HSET h f v", &upgrade("HSET")),
            ("HGET h f", &upgrade("HGET")),
            ("SET k v IFNE w", &upgrade("SET")),
            ("ONCE me 1 RPUSH l a", &upgrade("ONCE")),
            ("MULTI\nSADD s a", &format!("+OK {}", upgrade("SADD"))),
            ("EXEC", "-EXECABORT"),
            ("SELECT 1", "-ERR there is only database 0"),
            ("FLUSHDB", "-ERR there is only database 0"),
        ],
    );
    assert_eq!(server.machine.applied_index(), 0);
    server.upgrade();
    let guarded = "-ERR FLUSHDB is refused because the last SELECT failed";
    expect(&mut server, &[("FLUSHDB", guarded), ("SELECT 1\nFLUSHDB", "+OK +OK")]);
}

#[test]
fn below_version_9_the_geo_commands_msetex_and_delifeq_are_refused() {
    let mut server = Server::default();
    server.session.set_cluster_version(ClusterVersion::V8);
    for line in
        ["GEOADD k 1 2 m", "GEOPOS k m", "GEORADIUS k 1 2 3 m", "MSETEX 1 k v", "DELIFEQ k v"]
    {
        let reply = server.call(format!("{line}\n"));
        assert!(
            reply.starts_with("-ERR this ") && reply.contains("needs cluster version 9"),
            "{reply}"
        );
    }
    assert_eq!(server.machine.applied_index(), 0);
}

#[test]
fn below_version_6_no_write_is_too_large_for_an_older_server() {
    let mut server = Server::with_limits(Limits::default());
    for line in ["SETRANGE k 16000000 x\n", "ONCE me 1 SETRANGE k 16000000 x\n"] {
        let reply = server.call(line);
        assert!(reply.starts_with("-TOOBIG") && reply.contains("cluster version 6"), "{reply}");
    }
}

#[test]
fn the_limit_on_keys_applies_to_every_key_of_a_call_and_to_nothing_else() {
    let mut server = Server::with_limits(Limits { key_bytes: 4, ..Limits::default() });
    server.upgrade();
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
fn version_9_brings_field_deadlines_and_reports_redis_7_4() {
    let lines = "HEXPIRE h 1,HPEXPIRE h 1,HEXPIREAT h 1,HPEXPIREAT h 1,HTTL h,HPTTL h,\
        HEXPIRETIME h,HPEXPIRETIME h,HPERSIST h,HGETDEL h,HGETEX h,HSETEX h";
    let mut server = Server::default();
    for (version, redis) in [(8, "7.2.0"), (9, "7.4.0")] {
        server.upgrade_to(ClusterVersion(version));
        for line in lines.split(',') {
            let value = if line.starts_with("HSETEX") { "v" } else { "" };
            let reply = server.call(format!("{line} FIELDS 1 f {value}\n"));
            assert_eq!(reply.contains("needs cluster version 9"), version < 9, "{line}: {reply}");
            assert_eq!(reply.starts_with('-'), version < 9, "{line}: {reply}");
        }
        let hello = server.call("HELLO\n");
        assert!(hello.contains(&format!("+server\n+raft-server\n+version\n+{redis}\n")), "{hello}");
        assert!(server.call("LOLWUT\n").contains(redis));
    }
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
