//! What a connection adds to the data types: the cluster version, SELECT, commands without a key in
//! MULTI, WAIT and CONFIG SET.

use crate::support::{Answer, Cluster, Connection, REPLY_TIMEOUT, wait_for};

/// Sends the lines in one write. Returns the last reply, with spaces for its line endings.
fn last_reply(client: &mut Connection, lines: &str) -> String {
    client.send(&format!("{lines}\n"));
    lines.lines().fold(String::new(), |_, _| client.reply().join(" "))
}

#[track_caller]
fn expect(client: &mut Connection, script: &[(&str, &str)]) {
    for (lines, expected) in script {
        let reply = last_reply(client, lines);
        assert!(reply.starts_with(expected), "{lines}: expected {expected}, got {reply}");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn wait_counts_the_copies() {
    let cluster = Cluster::prepare(3);
    (1..=3).for_each(|id| cluster.init(id));
    (1..=2).for_each(|id| cluster.serve(id));
    cluster.leader();
    let mut clients = [1, 2].map(|id| Connection::open(&cluster.address(id)));
    for client in &mut clients {
        expect(
            client,
            &[("SET k v\nWAIT 1 0", ":1"), ("WAIT 2 50", ":1"), ("MULTI\nWAIT 2 0\nEXEC", "*1 :1")],
        );
    }

    cluster.serve(3);
    for client in &mut clients {
        expect(client, &[("SELECT 1\nHSET h f v\nWAIT 2 0", ":2"), ("WAITAOF 1 1 0", "*2 :1 :")]);
    }

    // A restarted server has applied nothing when its first request arrives.
    cluster.restart(3);
    let mut client = cluster.client(3);
    let read = ["SELECT 1", "HGET h f"].map(str::to_owned);
    let answer = wait_for("the server answers", REPLY_TIMEOUT, || match client.pipeline(&read) {
        Answer::Done(reply) => Some(reply),
        _ => None,
    });
    assert_eq!(answer, "+v");
}

#[test]
fn commands_without_a_key_run_in_a_transaction_only_if_it_is_executed() {
    let cluster = Cluster::start(1);
    let mut client = Connection::open(&cluster.address(cluster.leader()));
    let steps = "MULTI\nSELECT 5\nCLIENT SETNAME ann\nCONFIG SET list-max-ziplist-size 4";
    let state = "MULTI\nCLIENT GETNAME\nCONFIG GET list-max-listpack-size\nEXISTS k\nEXEC";
    let unchanged = "*3 _ *2 +list-max-listpack-size +-2 :1";
    expect(
        &mut client,
        &[
            (&format!("{steps}\nDISCARD\nSET k v\n{state}"), unchanged),
            (&format!("{steps}\nNONSENSE\nEXEC\n{state}"), unchanged),
            (&format!("WATCH k\nSET k w\n{steps}\nEXEC\n{state}"), unchanged),
            (
                &format!("{steps}\nSADD s a\nSELECT 16\nSMEMBERS s\nEXEC"),
                "*6 +OK +OK +OK :1 -ERR DB",
            ),
            (state, "*3 +ann *2 +list-max-listpack-size +4 :0"),
            ("MULTI\nFUNCTION LIST\nPING\nROLE\nEXEC", "*3 *0 +PONG *3 +master"),
            ("MULTI\nINFO cluster\nEXEC", "*1 *2 +# Cluster"),
            ("MULTI\nRAFT STEPDOWN\nEXEC", "-EXECABORT"),
            (
                "CONFIG SET lazyfree-lazy-expire yes set-max-intset-entries x",
                "-ERR CONFIG SET failed",
            ),
            ("CONFIG GET lazyfree-lazy-expire", "*2 +lazyfree-lazy-expire +no"),
            ("CONFIG SET maxmemory-samples 5", "-ERR Unknown option"),
        ],
    );
    expect(
        &mut client,
        &[
            ("CONFIG SET maxmemory 2\nRPUSH l a", "-OOM "),
            ("MULTI\nSET k v\nEXEC", "-EXECABORT"),
            ("MULTI\nSREM s b\nSCARD s\nEXEC", "*2 :0 :1"),
            ("CONFIG SET maxmemory 1mb\nRPUSH l a", ":1"),
        ],
    );
    assert!(last_reply(&mut client, "CLIENT INFO").contains(" db=5 "));

    let script = "if redis.call('get',KEYS[1])==ARGV[1] then return redis.call('del',KEYS[1]) \
                  else return 0 end";
    let name = sha1_smol::Sha1::from(script).digest();
    let load = format!("MULTI\nSCRIPT LOAD \"{script}\"\nEVALSHA {name} 1 k v");
    expect(
        &mut client,
        &[
            (&format!("{load}\nDISCARD\nSCRIPT EXISTS {name}"), "*1 :0"),
            (&format!("{load}\nEXEC"), &format!("*2 +{name} :0")),
            (&format!("SCRIPT EXISTS {name}"), "*1 :1"),
        ],
    );
}
