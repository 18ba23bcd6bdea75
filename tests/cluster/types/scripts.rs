//! Scripts on three servers: the shared table, the log, the protocols, rights and a full store.

use std::io::Read;

use crate::support::{Cluster, Connection, REPLY_TIMEOUT, wait_for};

const COUNT: &str = "return redis.call('INCR', KEYS[1])";

/// Sends the lines, and checks the start of the last reply, with spaces for its line endings.
#[track_caller]
fn expect(client: &mut Connection, lines: &str, expected: &str) {
    client.send(&format!("{lines}\n"));
    let reply = lines.lines().fold(String::new(), |_, _| client.reply().join(" "));
    assert!(reply.starts_with(expected), "{lines}: expected {expected}, got {reply}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_script_runs_at_any_server_with_the_rights_of_its_user() {
    let cluster = Cluster::prepare(3);
    cluster.limit("store_bytes = 1000000");
    cluster.start_all();
    let leader = cluster.leader();
    let follower = cluster.follower();
    let [mut one, mut other] = [leader, follower].map(|id| Connection::open(&cluster.address(id)));
    wait_for("the version rises", REPLY_TIMEOUT, || {
        (one.call("EVAL \"return 1\" 0") == ":1").then_some(())
    });
    let digest = sha1_smol::Sha1::from(COUNT).digest().to_string();
    expect(&mut other, &format!("EVALSHA {digest} 1 n"), "-NOSCRIPT No matching script");
    expect(&mut one, &format!("SCRIPT LOAD \"{COUNT}\""), &format!("+{digest}"));
    expect(&mut other, &format!("SCRIPT EXISTS {digest} none"), "*2 :1 :0");
    expect(&mut other, &format!("MULTI\nEVALSHA {digest} 1 n\nGET n\nEXEC"), "*2 :1 +1");
    let once = format!("ONCE ann 1 EVALSHA {digest} 1 n");
    expect(&mut other, &format!("{once}\n{once}"), ":2");

    let index = other.integer("LASTINDEX");
    expect(&mut other, &format!("EVAL \"{COUNT}\" 1 n"), ":3");
    let log = other.request(&format!("LOG {index} 100")).join("\n");
    assert!(log.contains(&format!("EVAL {digest} 1 n")), "{log}");

    expect(&mut other, "EVAL \"redis.log(redis.LOG_WARNING, 'a' .. string.char(10))\" 0", "_");
    wait_for("the message is logged", REPLY_TIMEOUT, || {
        cluster.log_text(leader).contains("a script logs: a\\n").then_some(())
    });
    results_are_encoded(&cluster.address(follower));
    rights_apply(&mut one, &mut Connection::open(&cluster.address(leader)));
    a_full_store_is_drained(&mut other);
    expect(&mut other, &format!("SCRIPT FLUSH\nEVALSHA {digest} 1 n"), "-NOSCRIPT");
    expect(&mut one, &format!("EVAL \"{COUNT}\" 1 n"), ":4");
}

fn results_are_encoded(address: &str) {
    let script = "redis.setresp(3) local line = 'a' .. string.char(13, 10) .. 'b' \
        return {{ok = line}, {err = 'MINE ' .. line}, {err = 'ERR NOPERM x'}, false, \
        {big_number = '12'}, {verbatim_string = {format = 'txt', string = 'c'}}}";
    let start = "*6|+a  b|-MINE a  b|-ERR NOPERM x|";
    let ends = [":0|+12|+c|", ":0|$2|12|$1|c|", "#f|(12|=5|txt:c|"];
    for (version, end) in (1..).zip(ends) {
        let mut client = Connection::open(address);
        client.send(&format!("HELLO {version}\r\nEVAL \"{script}\" 0\r\nQUIT\r\n"));
        let mut replies = String::new();
        client.stream.read_to_string(&mut replies).expect("the replies");
        let replies = replies.replace("\r\n", "|");
        assert!(replies.ends_with(&format!("{start}{end}+OK|")), "{replies}");
    }
}

fn rights_apply(admin: &mut Connection, user: &mut Connection) {
    let rules = "on nopass +@scripting +get +set +publish +memory|usage ~a* %R~n &news";
    expect(admin, &format!("ACL SETUSER ann {rules}"), "+OK");
    expect(user, "AUTH ann any", "+OK");
    let call = |words: &str| format!("EVAL \"return redis.call(unpack(ARGV))\" 0 {words}");
    let denied = "-ERR ACL failure in script: No permissions to access a";
    let cannot_run = "-ERR ACL failure in script: User ann has no permissions to run the";
    expect(user, &call("SET a 1"), "+OK");
    expect(user, &call("SET n 1"), &format!("{denied} key"));
    expect(user, &call("MEMORY USAGE a"), ":102");
    expect(user, &call("MEMORY USAGE jobs"), &format!("{denied} key"));
    expect(user, &call("DEL a"), &format!("{cannot_run} 'del'"));
    expect(user, &call("SELECT 1"), &format!("{cannot_run} 'select'"));
    expect(user, &call("INFO"), &format!("{cannot_run} 'info'"));
    expect(user, &call("OBJECT ENCODING a"), &format!("{cannot_run} 'object|encoding'"));
    expect(user, &call("PUBLISH news m"), ":0");
    expect(user, &call("PUBLISH other m"), &format!("{denied} channel"));
    expect(user, "EVAL \"return 1\" 1 n", "-NOPERM");
    expect(user, "EVAL_RO \"return redis.call('GET', KEYS[1])\" 1 n", "+3");
}

/// The requests are all in flight before the server sees the store fill up.
fn a_full_store_is_drained(client: &mut Connection) {
    let push = "EVAL \"return redis.call('RPUSH', 'jobs', string.rep('x', 100000))\" 0\n";
    expect(client, push.repeat(30).trim_end(), "-NOSPACE");
    assert!((9..=11).contains(&client.integer("LLEN jobs")));
    expect(client, "EVAL \"return redis.call('DEL', 'jobs')\" 0", ":1");
}

/// These texts come from Rust's standard library, and scripts store them. If a compiler rounds a
/// tie in the other direction, its servers diverge from released ones: change the code, not this.
#[test]
fn a_float_that_lies_on_a_tie_is_printed_as_the_releases_print_it() {
    let cluster = Cluster::start(1);
    let mut client = Connection::open(&cluster.address(1));
    let score = |it| format!("redis.call('ZINCRBY', 'z', '{it}', '{it}')");
    for (expression, text) in [
        ("2^50 + 0.25", "1125899906842624.3"),
        ("2^50 + 0.75", "1125899906842624.8"),
        ("-2^-25", "-2.9802322387695313e-8"),
        (&score("1125899906842624.25"), "1125899906842624.3"),
        (&score("2.98023223876953125e-8"), "2.9802322387695313e-8"),
        ("tostring(1e13 + 0.5)", "10000000000000"),
        ("cjson.encode(1e13 + 1.5)", "10000000000002"),
        ("('%.0f %.0f %.1f'):format(0.5, 2.5, 0.25)", "0 2 0.2"),
        ("('%.0e %.1e %.2g'):format(25, 135, 125)", "2e+01 1.4e+02 1.2e+02"),
    ] {
        let script = format!("return redis.call('SET', 'k', {expression})");
        expect(&mut client, &format!("EVAL \"{script}\" 0"), "+OK");
        assert_eq!(client.call("GET k"), format!("+{text}"), "{expression}");
    }
}
