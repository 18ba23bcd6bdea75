//! Who belongs to a cluster: new servers beside an existing one, reused ids, and removed servers.

use std::fs;
use std::process::Output;

use crate::support::{
    Answer, Cluster, Connection, LEADER_TIMEOUT, output_within, succeed, text, tool, wait_for,
};

/// A cluster whose `cluster.toml` names only some of its servers at a time.
struct Site {
    cluster: Cluster,
}

impl std::ops::Deref for Site {
    type Target = Cluster;

    fn deref(&self) -> &Cluster {
        &self.cluster
    }
}

impl Site {
    /// Starts `founders` out of `count` servers, and takes a lock.
    fn start(count: usize, founders: &[usize]) -> Site {
        let site = Site::prepare(count);
        site.list_servers(founders.iter().copied());
        founders.iter().for_each(|id| site.init_and_serve(*id));
        site.wait_until_settled();
        assert_eq!(site.client(site.leader()).retry("SET lock first"), "+OK");
        site
    }

    fn prepare(count: usize) -> Site {
        Site { cluster: Cluster::prepare(count) }
    }

    fn init_and_serve(&self, id: usize) {
        self.init(id);
        self.serve(id);
    }

    fn join(&self, id: usize) {
        let output = self.command("init", id, &self.data(id)).arg("--join").output();
        assert!(output.expect("start the binary").status.success());
        self.serve(id);
    }

    fn wipe(&self, id: usize) {
        self.kill(id);
        fs::remove_dir_all(self.data(id)).expect("a writable directory");
    }

    fn reply(&self, id: usize, request: &str) -> String {
        let (Answer::Done(reply) | Answer::Refused(reply) | Answer::Unknown(reply)) =
            self.client(id).request(request);
        reply
    }

    fn await_ping(&self, id: usize, words: &str) {
        wait_for(&format!("PING at server {id} says {words}"), LEADER_TIMEOUT, || {
            self.reply(id, "PING").contains(words).then_some(())
        });
    }

    fn assert_forms_no_cluster(&self, id: usize) {
        self.await_ping(id, "init --join");
        let reply = self.reply(id, "SET lock second NX");
        assert!(reply.starts_with("-NOLEADER") && reply.contains("init --join"), "{reply}");
    }

    /// Repeats `RAFT verb id` until the leader has committed this number of voters.
    fn change(&self, verb: &str, id: usize, voters: usize) {
        wait_for(&format!("RAFT {verb} {id}"), LEADER_TIMEOUT, || {
            let leader = self.leader();
            let is_own_removal = leader == id && verb == "REMOVE";
            let command = format!("RAFT {verb} {id}");
            self.reply(leader, if is_own_removal { "RAFT TRANSFER" } else { &command });
            let is_done = self.status(leader)?.voters == voters && !is_own_removal;
            (is_done && self.reply(leader, "INCR changes").starts_with(':')).then_some(())
        });
    }

    fn run_status(&self, id: usize, options: &[&str]) -> Output {
        output_within(tool(&["status", "--json", &self.address(id)]).args(options), LEADER_TIMEOUT)
    }

    fn assert_knows_of_removal(&self, id: usize) {
        self.await_ping(id, "was removed");
        self.wait_for_log(id, "was removed");
        for request in ["GET lock", "GET lock STALE", "SET lock second", "FEED lock"] {
            let reply = self.reply(id, request);
            assert!(reply.starts_with('-') && reply.contains("was removed"), "{request}: {reply}");
        }
        let status = self.run_status(id, &[]);
        assert_eq!(status.status.code(), Some(10), "{}", text(&status));
        let json: serde_json::Value = serde_json::from_slice(&status.stdout).expect("JSON");
        assert_eq!(json["votes"], false);
        assert_eq!(self.run_status(id, &["--wait-ready", "0"]).status.code(), Some(12));
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn servers_that_forget_to_join_form_no_second_cluster_even_after_a_restart() {
    let site = Site::start(3, &[1]);
    site.list_servers([1, 2, 3]);
    [2, 3].into_iter().for_each(|id| site.init_and_serve(id));
    [2, 3].into_iter().for_each(|id| site.assert_forms_no_cluster(id));
    assert_eq!(site.client(1).retry("GET lock"), "+first");

    site.kill(1);
    [2, 3].into_iter().for_each(|id| site.restart(id));
    [2, 3].into_iter().for_each(|id| site.assert_forms_no_cluster(id));

    site.serve(1);
    site.wipe(2);
    site.join(2);
    site.change("ADD", 2, 2);
    assert_eq!(site.client(2).retry("GET lock"), "+first");
}

/// The new servers have no address for the old one, so only the old one dials.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn new_servers_that_have_elected_a_leader_yield_to_an_old_one_that_dials_them() {
    let site = Site::start(4, &[1]);
    site.kill(1);
    site.list_servers([2, 3, 4]);
    [2, 3].into_iter().for_each(|id| site.init_and_serve(id));
    site.leader();
    site.list_servers([1, 2, 3, 4]);
    site.serve(1);
    [2, 3].into_iter().for_each(|id| site.assert_forms_no_cluster(id));
    wait_for("the second leader steps down", LEADER_TIMEOUT, || {
        let follows = |id| site.status(id).is_some_and(|status| status.role != "leader");
        (follows(2) && follows(3)).then_some(())
    });
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_reinitialized_majority_does_not_outvote_the_server_that_has_the_data() {
    let site = Site::start(3, &[1, 2, 3]);
    let survivor = site.leader();
    let others: Vec<usize> = (1..=3).filter(|id| *id != survivor).collect();
    others.iter().for_each(|id| drop(site.client(*id).retry("INCR n")));
    others.iter().for_each(|id| site.wipe(*id));
    others.iter().for_each(|id| site.init_and_serve(*id));
    others.iter().for_each(|id| site.assert_forms_no_cluster(*id));
    assert_eq!(site.reply(survivor, "GET lock STALE"), "+first");
}

#[test]
fn a_stale_server_does_not_stop_a_cluster_that_has_data() {
    let site = Site::start(3, &[1]);
    site.kill(1);
    site.list_servers([1, 2, 3]);
    [2, 3].into_iter().for_each(|id| site.init_and_serve(id));
    assert_eq!(site.client(2).retry("INCR n"), ":1");
    assert_eq!(site.client(3).retry("GET n"), "+1");
    site.serve(1);
    for id in [2, 3] {
        site.wait_for_log(id, "different majorities");
        assert_eq!(site.reply(id, "PING"), "+PONG");
    }
    assert_eq!(site.client(3).retry("INCR n"), ":2");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn restored_servers_form_no_second_cluster_beside_one_from_the_same_backup() {
    let old = Site::start(1, &[1]);
    let file = old.path().join("backup");
    succeed(tool(&["backup", &old.address(1)]).arg("--to").arg(&file));
    let site = Site::prepare(3);
    let restore_and_serve = |id| {
        let output = site.command("restore", id, &site.data(id)).arg(&file).output();
        assert!(output.expect("start the binary").status.success());
        site.serve(id);
    };
    site.list_servers([1]);
    restore_and_serve(1);
    assert_eq!(site.client(1).retry("SET lock restored"), "+OK");
    site.list_servers([1, 2, 3]);
    [2, 3].into_iter().for_each(restore_and_serve);
    [2, 3].into_iter().for_each(|id| site.assert_forms_no_cluster(id));
    assert_eq!(site.client(1).retry("GET lock"), "+restored");
}

/// Leaves the last of `count` servers running with the old data, and recreates server 1 for a
/// cluster of 1 and 2. The old server dials it, and it suspends itself.
fn recreate_beside_a_stale_server(count: usize) -> Site {
    let all: Vec<usize> = (1..=count).collect();
    let site = Site::start(count, &all);
    assert_eq!(site.client(count).retry("GET lock"), "+first");
    (1..count).for_each(|id| site.wipe(id));
    site.list_servers([1, 2]);
    site.init_and_serve(1);
    site.assert_forms_no_cluster(1);
    site.kill(count);
    site.restart(1);
    site.init_and_serve(2);
    site
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_stale_server_does_not_stop_new_servers_that_have_replaced_its_majority() {
    let site = recreate_beside_a_stale_server(3);
    site.await_ping(1, "PONG");
    assert_eq!(site.client(1).retry("SET lock second NX"), "+OK");
}

/// For all that the new servers know, servers 3, 4 and 5 still serve.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn only_the_operator_resumes_new_servers_beside_a_cluster_that_may_have_a_majority() {
    let site = recreate_beside_a_stale_server(5);
    site.wait_for_log(1, "all initial members agree, but");
    site.assert_forms_no_cluster(1);

    let file = site.data(1).join("conflicts.json");
    site.wait_for_log(1, &format!("delete {}", file.display()));
    site.kill(1);
    fs::remove_file(file).expect("a writable directory");
    site.serve(1);
    assert_eq!(site.client(1).retry("SET lock second NX"), "+OK");
}

/// Server 3 never meets the first server 1, and learns of it only from a snapshot.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_retired_id_is_refused_by_a_server_that_has_never_met_it() {
    let site = Site::start(3, &[1]);
    site.list_servers([1, 2]);
    site.join(2);
    site.change("ADD", 2, 2);
    site.change("REMOVE", 1, 1);
    site.wipe(1);
    site.list_servers([2, 3]);
    site.join(3);
    site.change("ADD", 3, 2);
    site.change("REMOVE", 2, 1);
    site.wipe(2);
    site.reply(3, "RAFT SNAPSHOT");
    wait_for("a snapshot", LEADER_TIMEOUT, || site.status(3).filter(|it| it.snapshot > 0));
    site.list_servers([1, 3]);
    site.restart(3);
    site.leader();

    site.join(1);
    site.wait_for_log(1, "an id is never reused");
    let reply = site.reply(3, "RAFT ADD 1");
    assert!(reply.starts_with("-ERR server id 1 is retired"), "{reply}");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_removed_leader_says_so_until_it_is_added_again() {
    let site = Site::start(3, &[1, 2, 3]);
    let removed = site.leader();
    let mut watcher = Connection::open(&site.address(removed));
    watcher.integer("FEED lock");
    site.change("REMOVE", removed, 2);
    site.assert_knows_of_removal(removed);
    let told = watcher.read_to_end();
    assert!(told.contains("was removed"), "{told}");

    site.change("ADD", removed, 3);
    site.await_ping(removed, "PONG");
    assert_eq!(site.client(removed).retry("GET lock"), "+first");
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn a_server_that_was_down_learns_of_its_removal_even_if_no_file_names_it() {
    let site = Site::start(3, &[1, 2, 3]);
    site.kill(3);
    site.change("REMOVE", 3, 2);
    site.serve(3);
    site.assert_knows_of_removal(3);

    site.kill(3);
    let own_file = site.path().join("old.toml");
    fs::copy(site.config(), &own_file).expect("a writable directory");
    site.list_servers([1, 2]);
    [1, 2].into_iter().for_each(|id| site.restart(id));
    site.leader();
    let own_file = own_file.display();
    let data = site.data(3);
    let data = data.display();
    site.serve_after(3, &format!("set -- \"$1\" serve --config {own_file} --id 3 --data {data}"));
    site.wait_for_log(3, "is not among our peers");
    site.assert_knows_of_removal(3);
}
