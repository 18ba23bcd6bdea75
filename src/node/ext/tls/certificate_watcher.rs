//! Reloads the certificates when their files change. It starts before recovery, because a server
//! may wait for the others until its certificates have been corrected.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use crate::node::ext::tls;
use crate::transport::tls::{RenewalWatch, TlsCredentials};

/// A change takes effect at the second poll after it.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

pub fn run(credentials: &Arc<TlsCredentials>) {
    let mut watch = RenewalWatch::new(Arc::clone(credentials));
    loop {
        thread::sleep(POLL_INTERVAL);
        match watch.poll() {
            None => {}
            Some(Ok(())) => tls::describe("certificates reloaded", credentials),
            // There is no list of problems yet while the server waits for the others.
            Some(Err(error)) => log::info!(
                "certificates not reloaded, the old ones stay until the files are usable: {error}"
            ),
        }
    }
}
