//! The job of a worker whose network fails returns to its queue, and never reaches that worker.

use std::thread;
use std::time::Duration;

use super::redelivery::{open, reset, wait_for_reply};
use super::redelivery_by_default::stalled_worker;
use crate::partitions::Network;
use crate::support::{Cluster, Connection, REPLY_TIMEOUT, wait_for};

/// The workers connect to this server, and the operator to another.
const OWN: usize = 1;

fn blocked_worker(cluster: &Cluster) -> Connection {
    let mut worker = open(cluster, OWN);
    worker.send("BLPOP q 0\n");
    let mut observer = open(cluster, OWN);
    wait_for("it blocks", REPLY_TIMEOUT, || (observer.info("blocked_clients") == 1).then_some(()));
    worker
}

fn push_job(cluster: &Cluster) -> Connection {
    let mut operator = open(cluster, 2);
    assert_eq!(operator.integer("RPUSH q job"), 1);
    wait_for_reply(cluster, 2, "LLEN q", ":0");
    operator
}

fn wait_for_return(operator: &mut Connection, jobs: i64) {
    wait_for("the jobs return", Duration::from_secs(45), || {
        (operator.integer("LLEN q") == jobs).then_some(())
    });
}

#[test]
#[ignore = "root: network namespaces"]
fn a_reset_from_a_host_that_is_back_is_no_receipt() {
    let network = Network::new(3, 16);
    let cluster = network.cluster();
    let worker = blocked_worker(&cluster);
    network.cut_clients(OWN);
    let mut operator = push_job(&cluster);
    reset(worker);
    thread::sleep(Duration::from_secs(2)); // the outage
    network.reconnect_clients(OWN);
    wait_for_return(&mut operator, 1);
}

#[test]
#[ignore = "root: network namespaces"]
fn a_job_that_has_returned_does_not_reach_its_first_worker_when_the_route_is_back() {
    let network = Network::new(3, 17);
    let cluster = network.cluster();
    let mut worker = blocked_worker(&cluster);
    network.withdraw_route_to_clients(OWN);
    wait_for_return(&mut push_job(&cluster), 1);
    network.reconnect_clients(OWN);
    // TCP would send the reply within this time.
    worker.socket().set_read_timeout(Some(Duration::from_secs(40))).expect("it is open");
    worker.send("PING\n");
    let error = worker.try_reply().expect_err("the server has reset the connection");
    assert_eq!(error.kind(), std::io::ErrorKind::ConnectionReset);
}

/// Linux probes a window in two ways, depending on whether data was in flight when it closed.
#[test]
#[ignore = "root: network namespaces"]
fn a_host_that_dies_behind_a_closed_window_is_no_slow_reader() {
    let network = Network::new(3, 18);
    let cluster = network.cluster();
    let mut operator = open(&cluster, 2);
    assert_eq!(operator.integer("RPUSH q job job"), 2);
    wait_for_reply(&cluster, OWN, "LLEN q", ":2");
    let _with_shrunk_window = stalled_worker(&cluster, OWN, "BLPOP q 0\n");
    let mut with_filled_window = open(&cluster, OWN);
    with_filled_window.send(&format!("{}BLPOP q 0\n", "GET large\n".repeat(4)));
    wait_for_reply(&cluster, 2, "LLEN q", ":0");
    thread::sleep(Duration::from_secs(1)); // until the windows have closed
    network.cut_clients(OWN);
    wait_for_return(&mut operator, 2);
}
