//! Name lookups that the caller need not wait for.
//!
//! A lookup cannot be cancelled, and blocks for many seconds if the name server is silent. So it
//! runs on a thread of its own, and a later call takes its result. A name has one such lookup at a
//! time.

use std::collections::BTreeMap;
use std::net::SocketAddr;
use std::time::Duration;
use std::{io, thread};

use crossbeam_channel::{Receiver, RecvTimeoutError, bounded};

use crate::locks::Mutex;

type Addresses = io::Result<Vec<SocketAddr>>;

static PENDING: Mutex<BTreeMap<String, Receiver<Addresses>>> = Mutex::new(BTreeMap::new());

/// `None` if `resolve` has no result for this caller within `timeout`.
pub(super) fn within(
    timeout: Duration,
    name: &str,
    resolve: impl FnOnce(&str) -> Addresses + Send + 'static,
) -> Option<Addresses> {
    let start = || {
        let name = name.to_owned();
        let (sender, result) = bounded(1);
        // If the system refuses the thread, the channel closes, and the next call tries again.
        drop(
            thread::Builder::new().name("lookup".into()).spawn(move || sender.send(resolve(&name))),
        );
        result
    };
    let pending = PENDING.lock().entry(name.to_owned()).or_insert_with(start).clone();
    let result = pending.recv_timeout(timeout);
    if !matches!(result, Err(RecvTimeoutError::Timeout)) {
        PENDING.lock().remove(name);
    }
    result.ok()
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_slow_lookup_is_not_repeated_and_a_later_call_gets_its_result() {
        let (answer, answers) = bounded(1);
        let address = SocketAddr::from(([127, 0, 0, 1], 1));
        let slow = move |_: &str| Ok(vec![answers.recv().expect("the test answers")]);
        assert!(within(Duration::ZERO, "slow", slow).is_none());
        answer.send(address).expect("the lookup waits");
        let next = || within(Duration::from_secs(60), "slow", |_| Ok(Vec::new()))?.ok();
        assert_eq!([next(), next()], [Some(vec![address]), Some(Vec::new())]);
    }
}
