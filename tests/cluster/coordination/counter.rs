//! Holders increment a counter with GET and SET. Only their lock keeps them from losing an update.

use std::collections::BTreeSet;
use std::sync::atomic::Ordering::SeqCst;
use std::sync::atomic::{AtomicBool, AtomicUsize};
use std::thread;
use std::time::Duration;

use parking_lot::Mutex;

use super::wait_until;
use crate::support::{Cluster, Connection, Protocol, StopOnDrop, wide};

const HOLDERS: usize = 4;

#[derive(Default)]
struct Shared {
    must_stop: AtomicBool,
    /// Holder 0 pauses between its read and its write, and clears this when the write is refused.
    must_pause: AtomicBool,
    updates: AtomicUsize,
    /// The token and the new value of each acknowledged update.
    acknowledged: Mutex<BTreeSet<(u64, u64)>>,
}

/// `None` after a failure of the server. An error of any other kind stops the test's progress.
fn request(connection: &mut Connection, line: &str) -> Option<Vec<String>> {
    connection.try_send(&format!("{line}\n")).ok()?;
    let is_result = |first: &str| !first.starts_with('-') || first.starts_with("-NOLEASE");
    connection.try_reply().ok().filter(|reply| is_result(&reply[0]))
}

fn last_number(reply: &[String]) -> Option<u64> {
    reply.last()?[1..].parse().ok()
}

fn take_turn(shared: &Shared, holder: usize, lease: &mut u64, link: &mut Connection) -> Option<()> {
    let mut send = |line: &str| request(link, line);
    if last_number(&send(&format!("LEASE RENEW {lease}"))?).is_none() {
        *lease = last_number(&send("LEASE GRANT 1000")?)?;
    }
    let reply = send(&format!("LOCK job {holder} LEASE {lease} WAIT 300"))?;
    let Some(token) = last_number(&reply) else { return Some(()) };
    send("WATCH job")?;
    last_number(&send("GETV job")?).filter(|version| *version == token)?;
    let value = last_number(&send("GET counter")?)? + 1;
    let pauses = holder == 0 && shared.must_pause.load(SeqCst);
    if pauses {
        wait_until("a later holder updates the counter", || {
            shared.acknowledged.lock().last().is_some_and(|(later, _)| *later > token)
        });
    }
    send("MULTI")?;
    send(&format!("SET counter {value}"))?;
    send(&format!("RPUSH history {token}"))?;
    send(&format!("UNLOCK job {token}"))?;
    if send("EXEC")? != ["_"] {
        assert!(!pauses, "token {token} has written after its successor");
        assert!(shared.acknowledged.lock().insert((token, value)), "two holders have {token}");
        shared.updates.fetch_add(1, SeqCst);
    } else if pauses {
        shared.must_pause.store(false, SeqCst);
    }
    Some(())
}

fn run_holder(shared: &Shared, holder: usize, addresses: &[String]) {
    let mut lease = 0;
    let runs = || !shared.must_stop.load(SeqCst);
    for address in addresses.iter().cycle().skip(holder).take_while(|_| runs()) {
        if let Ok(mut link) = Connection::try_open(address, Protocol::Line, Duration::from_secs(1))
        {
            while runs() && take_turn(shared, holder, &mut lease, &mut link).is_some() {}
        }
    }
}

fn inject_faults(cluster: &Cluster, shared: &Shared) {
    let pause_a_holder_and_go_on = || {
        shared.must_pause.store(true, SeqCst);
        wait_until("the paused holder is refused", || !shared.must_pause.load(SeqCst));
        let wanted = shared.updates.load(SeqCst) + 20;
        wait_until("more updates", || shared.updates.load(SeqCst) >= wanted);
    };
    pause_a_holder_and_go_on();
    let leader = cluster.leader();
    cluster.kill(leader);
    pause_a_holder_and_go_on();
    cluster.serve(leader);
    cluster.wait_until_settled();

    let leader = cluster.leader();
    let reply = cluster.client(leader).retry(&format!("FAULT PARTITION {leader}"));
    assert!(reply.contains("does not hear"), "{reply}");
    pause_a_holder_and_go_on();
    cluster.client(leader).retry("FAULT HEAL");
    cluster.wait_until_settled();
}

#[test]
fn no_update_is_lost_while_holders_pause_and_servers_fail() {
    let cluster = &Cluster::prepare(3);
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    assert_eq!(cluster.client(1).retry("SET counter 0"), "+OK");
    let shared = &Shared::default();
    thread::scope(|scope| {
        let _stop = StopOnDrop(&shared.must_stop);
        for holder in 0..HOLDERS {
            scope.spawn(move || run_holder(shared, holder, &cluster.addresses()));
        }
        (0..if wide() { 10 } else { 1 }).for_each(|_| inject_faults(cluster, shared));
    });

    // This aborts any transaction that is still in flight.
    let mut client = cluster.client(cluster.leader());
    assert_eq!(client.retry("SET job closed"), "+OK");
    let history = client.retry("LRANGE history 0 -1");
    let tokens: Vec<u64> = history.lines().skip(1).map(|it| it[1..].parse().expect(it)).collect();
    assert_eq!(client.retry("GET counter"), format!("+{}", tokens.len()));
    assert!(tokens.is_sorted_by(|a, b| a < b), "{tokens:?}");
    let applied: BTreeSet<(u64, u64)> = tokens.into_iter().zip(1..).collect();
    assert_eq!(shared.acknowledged.lock().difference(&applied).next(), None);
}
