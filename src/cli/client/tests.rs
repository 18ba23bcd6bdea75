//! When a password is sent, and when that causes a warning.

use std::cell::Cell;
use std::collections::VecDeque;
use std::io::{Read, Write};

use super::*;

thread_local!(static WARNINGS: Cell<usize> = const { Cell::new(0) });

/// Stands in for a server: each read gives the next reply.
struct Script {
    replies: VecDeque<&'static str>,
    received: Vec<u8>,
}

impl Read for Script {
    fn read(&mut self, buffer: &mut [u8]) -> io::Result<usize> {
        self.replies.pop_front().unwrap_or_default().as_bytes().read(buffer)
    }
}

impl Write for Script {
    fn write(&mut self, bytes: &[u8]) -> io::Result<usize> {
        self.received.write(bytes)
    }

    fn flush(&mut self) -> io::Result<()> {
        Ok(())
    }
}

/// Returns whether the password was sent, and the number of warnings.
fn establish(login: Login, address: &str, replies: &[&'static str]) -> (bool, usize) {
    let connector = Connector {
        login: Some(Arc::new(login)),
        on_exposed_password: Some(|_| WARNINGS.set(WARNINGS.get() + 1)),
        ..Connector::default()
    };
    let script = Script { replies: replies.iter().copied().collect(), received: Vec::new() };
    let mut stream = connector.start(script, address).expect("no TLS");
    stream.establish().expect("the script accepts it");
    (String::from_utf8_lossy(&stream.socket().received).contains("hunter2"), WARNINGS.take())
}

fn login() -> Login {
    Login::new("default", Password::new(b"hunter2".to_vec()), "the test")
}

#[test]
fn a_password_on_demand_is_sent_only_after_noauth() {
    let run = |replies| establish(login().on_demand(), "db.example:7001", replies);
    assert_eq!(run(&["+PONG\r\n"]), (false, 0));
    assert_eq!(run(&["-NOPERM no\r\n"]), (false, 0));
    assert_eq!(run(&["-NOAUTH Authentication required.\r\n", "+OK\r\n"]), (true, 1));
}

#[test]
fn a_password_in_plain_text_causes_a_warning_unless_it_stays_on_this_host() {
    for (address, warnings) in
        [("192.0.2.1:1", 1), ("localhost:1", 0), ("127.0.0.1:1", 0), ("[::1]:1", 0)]
    {
        assert_eq!(establish(login(), address, &["+OK\r\n"]), (true, warnings), "{address}");
    }
}

#[test]
fn the_fallback_from_tls_keeps_the_password_on_this_host() {
    let connector = Connector { login: Some(Arc::new(login())), ..Connector::default() };
    assert!(connector.without_tls("db.example:7001").login.is_none());
    assert!(connector.without_tls("localhost:7001").login.is_some());
}
