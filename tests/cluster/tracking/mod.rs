//! Client-side caching: CLIENT TRACKING and its invalidations.

mod failures;
mod fields;
mod modes;
mod order;

use std::io::Read;

use crate::support::{Cluster, Connection, Protocol};

/// A client that shows each reply or push in one line, such as `>[invalidate [k]]`.
struct Client(Connection);

/// The push that invalidates a whole cache.
const ALL: &str = ">[invalidate _]";

impl Client {
    fn resp2(cluster: &Cluster, id: usize) -> Client {
        Client(Connection::open(&cluster.address(id)))
    }

    /// A client in RESP3 that has sent CLIENT TRACKING ON with these options.
    fn tracking(cluster: &Cluster, id: usize, options: &str) -> Client {
        let mut client = Client::resp2(cluster, id);
        client.run("HELLO 3");
        client.run(format!("CLIENT TRACKING ON {options}").trim_end());
        client
    }

    /// Sends a pipeline whose requests are separated by `; `.
    fn send(&mut self, requests: &str) {
        self.0.send(&requests.split("; ").map(|it| Protocol::Resp.encode(it)).collect::<String>());
    }

    fn read(&mut self) -> String {
        let line = self.0.line();
        assert!(!line.is_empty(), "the server has closed the connection");
        let (kind, rest) = line.split_at(1);
        match (kind, rest.parse::<usize>()) {
            ("*" | "~" | "%" | ">", Ok(count)) => {
                let count = if kind == "%" { 2 * count } else { count };
                let items: Vec<_> = (0..count).map(|_| self.read()).collect();
                format!("{}[{}]", if kind == ">" { kind } else { "" }, items.join(" "))
            }
            ("$" | "=", Ok(length)) => {
                let mut bytes = vec![0; length + 2];
                self.0.stream.read_exact(&mut bytes).expect("read a string");
                String::from_utf8_lossy(&bytes[..length]).into_owned()
            }
            ("$" | "*", Err(_)) => "_".to_owned(),
            ("+" | ":", _) => rest.to_owned(),
            _ => line,
        }
    }

    fn call(&mut self, request: &str) -> String {
        self.send(request);
        self.read()
    }

    /// Sends a pipeline that must get neither an error nor a push.
    fn run(&mut self, requests: &str) {
        self.send(requests);
        for request in requests.split("; ") {
            let reply = self.read();
            let is_integer = reply.parse::<i64>().is_ok();
            assert!(is_integer || !reply.starts_with(['-', '>']), "{request}: {reply}");
        }
    }

    /// The pushes for all writes so far. A linearizable read is answered after them.
    fn pushes(&mut self) -> String {
        self.send("LASTINDEX");
        let mut pushes = String::new();
        loop {
            match self.read() {
                push if push.starts_with('>') => pushes += &push,
                index => return index.parse::<u64>().map(|_| pushes).expect(&index),
            }
        }
    }
}

/// One push for each of these keys.
fn invalidations(keys: &str) -> String {
    keys.split_whitespace().map(|key| format!(">[invalidate [{key}]]")).collect()
}

/// One server, and a client that does not track.
fn single_server() -> (Cluster, Client) {
    let cluster = Cluster::start(1);
    let writer = Client::resp2(&cluster, 1);
    (cluster, writer)
}
