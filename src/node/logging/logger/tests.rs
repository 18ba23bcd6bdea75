//! Tests of the queue against a fake stderr. An integration test covers a real process.

use std::sync::mpsc;
use std::thread;

use super::*;
use crate::config::limits::LOG_MESSAGE_BYTES_MAX;
use crate::node::logging::format::escaped;

/// Generous even on a loaded machine. A test that waits this long has failed.
const TIMEOUT: Duration = Duration::from_secs(20);

/// A fake stderr whose writes block until the test permits them.
struct Pipe {
    /// Receives everything that is written.
    written: mpsc::Sender<Vec<u8>>,
    /// Each message permits one write. Dropping the sender permits all.
    permits: mpsc::Receiver<()>,
    /// Notified when a write starts to wait.
    waits: mpsc::Sender<()>,
}

impl Write for Pipe {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        let _receiver_may_be_gone = self.waits.send(());
        let _permit = self.permits.recv();
        let _receiver_may_be_gone = self.written.send(bytes.to_vec());
        Ok(bytes.len())
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// A logger whose thread is blocked writing its first line.
struct Blocked {
    logger: Logger,
    queue: Queue,
    permits: mpsc::Sender<()>,
    written: mpsc::Receiver<Vec<u8>>,
}

fn blocked(lines_max: usize) -> Blocked {
    let (written_sender, written) = mpsc::channel();
    let (permits, permits_receiver) = mpsc::channel();
    let (waits_sender, waits) = mpsc::channel();
    let mut pipe = Pipe { written: written_sender, permits: permits_receiver, waits: waits_sender };
    let logger = Logger::new(lines_max);
    let mut queue = logger.queue();
    logger.state.running.store(true, Ordering::Release);
    queue.write_all(b"stuck\n").expect("writing to the queue never fails");
    let runner = logger.clone();
    thread::spawn(move || runner.write_to(&mut pipe));
    waits.recv_timeout(TIMEOUT).expect("the thread writes the first line");
    Blocked { logger, queue, permits, written }
}

/// Reads the output up to and including the report of dropped lines.
fn until_report(written: &mpsc::Receiver<Vec<u8>>) -> String {
    let mut all = String::new();
    while !all.contains("fast enough\n") {
        let bytes = written.recv_timeout(TIMEOUT).expect("dropped lines are reported");
        all.push_str(&String::from_utf8(bytes).expect("lines are text"));
    }
    all
}

/// S69: a blocking queue would hang this test. The count is reported although nothing more is
/// logged.
#[test]
fn a_full_queue_drops_counts_and_never_blocks() {
    let mut blocked = blocked(4);
    for line in 0..10 {
        blocked
            .queue
            .write_all(format!("line {line}\n").as_bytes())
            .expect("writing to the queue never fails");
    }
    drop(blocked.permits);
    let mut all = until_report(&blocked.written);
    blocked.logger.flush(TIMEOUT);
    all.extend(blocked.written.try_iter().map(|bytes| String::from_utf8(bytes).expect("text")));
    let lines: Vec<&str> = all.lines().collect();
    assert_eq!(lines[0], "stuck");
    for kept in ["line 0", "line 1", "line 2", "line 3"] {
        assert!(lines.contains(&kept), "{kept} is missing in {lines:?}");
    }
    assert!(all.contains("6 log lines were dropped"), "{all}");
}

/// The logging thread may be preempted and count a drop after the queue has drained. The report
/// must not wait for another line.
#[test]
fn a_late_drop_is_reported_without_further_lines() {
    let blocked = blocked(4);
    drop(blocked.permits);
    blocked.logger.flush(TIMEOUT);
    blocked.logger.state.dropped.fetch_add(3, Ordering::Relaxed);
    assert!(until_report(&blocked.written).contains("3 log lines were dropped"));
}

/// An exiting process must not hang on a blocked stderr.
#[test]
fn flush_waits_for_queued_lines_up_to_its_timeout() {
    let mut blocked = blocked(1);
    let limit = Duration::from_millis(50);
    let started = Instant::now();
    blocked.logger.flush(limit); // it is queued, and not reached
    blocked.logger.flush(limit); // it does not even fit
    assert!(started.elapsed() >= 2 * limit, "there was something to wait for");
    assert!(started.elapsed() < TIMEOUT, "bounded in time");

    drop(blocked.permits);
    blocked.logger.flush(TIMEOUT);
    blocked.queue.write_all(b"last\n").expect("writing to the queue never fails");
    blocked.logger.flush(TIMEOUT);
    let all: Vec<u8> = blocked.written.try_iter().flatten().collect();
    assert_eq!(String::from_utf8(all).expect("lines are text"), "stuck\nlast\n");
}

/// S95: one message is one line, whatever bytes a key or a peer contributed.
#[test]
fn control_characters_are_escaped_and_long_messages_truncated() {
    assert_eq!(escaped("a\r\nERROR n1\0\u{1b}[2J\u{85}"), "a\\r\\nERROR n1\\u{0}\\u{1b}[2J\\u{85}");
    assert_eq!(escaped("\"quoted\" ö"), "\"quoted\" ö");
    let cut = escaped(&"ö".repeat(LOG_MESSAGE_BYTES_MAX));
    assert!(
        cut.len() < LOG_MESSAGE_BYTES_MAX + 16 && cut.ends_with("(truncated)"),
        "{}",
        cut.len()
    );
}
