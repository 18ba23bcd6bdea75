//! The open loop: sends each request when it is due, on the next client that can take it.

use std::time::{Duration, Instant};

use rustix::event::{PollFd, PollFlags, Timespec, poll};

use super::{Driver, POLL_TIMEOUT};

impl Driver<'_> {
    /// Sends the requests that are due, as far as the clients can take them. Then waits for the
    /// next one or for an event, and returns how long the caller may still wait.
    pub(super) fn send_due_requests(&mut self) -> Duration {
        let now = Instant::now();
        let mut full_clients = 0;
        while let Some(schedule) = &mut self.schedule
            && schedule.next_due() <= now
            && full_clients < self.clients.len()
        {
            self.last_client = (self.last_client + 1) % self.clients.len();
            let client = &mut self.clients[self.last_client];
            if !client.can_take_request(&self.shared) {
                full_clients += 1;
                continue;
            }
            if !client.queue_request(&mut self.shared, schedule.next_due(), now) {
                return POLL_TIMEOUT;
            }
            schedule.advance();
            full_clients = 0;
            if let Err(closed) = client.send() {
                self.on_closed(self.last_client, &closed);
            }
        }
        let next_due = self.schedule.as_ref().map(|schedule| schedule.next_due());
        let Some(next_due) = next_due.filter(|due| *due > now) else { return POLL_TIMEOUT };
        // `mio` rounds its timeout up to a millisecond, and that delay would count as latency. So
        // this waits on its descriptor with a finer timeout.
        let wait = next_due.saturating_duration_since(Instant::now()).min(POLL_TIMEOUT);
        let wait = Timespec { tv_sec: 0, tv_nsec: wait.subsec_nanos().into() };
        let _maybe_interrupted =
            poll(&mut [PollFd::new(self.poll.registry(), PollFlags::IN)], Some(&wait));
        Duration::ZERO
    }
}
