//! What a client gets if it sends requests during a long start.
//!
//! Most requests get `LOADING`. But Redis answers the requests that set up a connection even while
//! it loads, so libraries take an error to those for a lasting one: ioredis then fails all its
//! queued commands and subscriptions. A closed connection only makes them try again. AUTH cannot be
//! answered, because the users are part of the state that is being loaded.

use crate::kv::bytes::Bytes;
use crate::kv::commands::is;
use crate::protocol::Limits;
use crate::protocol::wire::Parser;
use crate::protocol::wire::parser::DecodedKind;

const SET_UP_COMMANDS: [&str; 5] = ["AUTH", "HELLO", "SELECT", "CLIENT", "INFO"];

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Treatment {
    /// It gets `LOADING`, and is disconnected.
    Refuse,
    /// It is disconnected without a reply.
    Disconnect,
    /// It is disconnected without a reply, but only after a while. A library that pipelines its
    /// set-up gives up after some attempts, so each should last.
    Delay,
    /// Each of this many INFO requests gets `loading:1`, and the connection stays for a while.
    Inform(usize),
}

impl Treatment {
    pub fn of(input: &[u8], is_sentinel_port: bool) -> Treatment {
        if !input.starts_with(b"*") {
            return Treatment::Refuse;
        }
        let mut parser = Parser::new(Limits::default());
        parser.push(input);
        let (mut requests, mut is_complete): (Vec<Vec<Bytes>>, _) = (Vec::new(), true);
        while is_complete && let Some(decoded) = parser.decode_next() {
            match decoded.what {
                DecodedKind::Arguments(words) => requests.push(words),
                _ => is_complete = false,
            }
        }
        is_complete &= !requests.is_empty() && !parser.has_partial_request();
        let are_all = |names: &[&str]| {
            let is_named = |words: &Vec<Bytes>| names.iter().any(|name| is(&words[0], name));
            is_complete && requests.iter().all(is_named)
        };
        // Predis and redis-rb would raise an error instead of asking the next sentinel.
        let looks_for_master =
            requests.iter().flatten().any(|it| is(it, "GET-MASTER-ADDR-BY-NAME"));
        match requests.len() {
            _ if is_sentinel_port || looks_for_master => Treatment::Disconnect,
            count if are_all(&["INFO"]) => Treatment::Inform(count),
            2.. if are_all(&SET_UP_COMMANDS) => Treatment::Delay,
            // The tools of this project log in like this, and their exit code depends on the error.
            1 if are_all(&["AUTH"]) && requests[0].len() == 3 => Treatment::Refuse,
            1.. if is(&requests[0][0], "AUTH") => Treatment::Disconnect,
            _ => Treatment::Refuse,
        }
    }
}

#[cfg(test)]
mod tests {
    use super::Treatment::{self, Delay, Disconnect, Inform, Refuse};

    fn resp(requests: &str) -> String {
        let word = |word: &str| format!("${}\r\n{word}\r\n", word.len());
        let request = |request: &str| {
            let words = Vec::from_iter(request.split(' ').map(word));
            format!("*{}\r\n{}", words.len(), words.concat())
        };
        requests.split("; ").map(request).collect()
    }

    #[test]
    fn the_set_up_of_a_redis_connection_gets_no_error() {
        let table = [
            (resp("GET a"), Refuse),
            (resp("info"), Inform(1)),
            (resp("INFO; INFO persistence"), Inform(2)),
            (resp("INFO; GET a"), Refuse),
            (resp("INFO") + "*1\r\n", Refuse),
            (resp("auth secret"), Disconnect),
            (resp("AUTH ana secret"), Refuse),
            (resp("AUTH ana secret; INFO"), Delay),
            (resp("AUTH ana secret; SUBSCRIBE news"), Disconnect),
            (resp("auth secret; select 1; info"), Delay),
            (resp("client SETINFO LIB-NAME ioredis; client SETINFO LIB-VER 5"), Delay),
            (resp("CLIENT SETNAME worker"), Refuse),
            (resp("sentinel get-master-addr-by-name mymaster"), Disconnect),
            ("INFO\r\n".to_owned(), Refuse),
            ("*x\r\n".to_owned(), Refuse),
        ];
        for (input, expected) in table {
            assert_eq!(Treatment::of(input.as_bytes(), false), expected, "{input:?}");
        }
        assert_eq!(Treatment::of(resp("INFO").as_bytes(), true), Disconnect);
    }
}
