//! Sessions that are written down elsewhere get exactly the replies that they show.

use std::collections::{BTreeMap, VecDeque};
use std::fs;

use crate::support::{Cluster, Connection};

const SEPARATORS: [char; 4] = [' ', ':', '>', '+'];

pub fn blocks<'a>(page: &'a str, language: &str) -> Vec<&'a str> {
    let all = page.split("```").skip(1).step_by(2);
    all.filter_map(|block| block.strip_prefix(language)?.strip_prefix('\n')).collect()
}

/// A number of two digits stands for an id, a token or an index, and a long one for a stream id.
fn is_placeholder(word: &str) -> bool {
    matches!(word.parse(), Ok(10..=99_u8)) || word.len() > 13 && word.ends_with("-0")
}

/// A line of redis-cli's output, as netcat shows it.
fn as_for_netcat(mut line: &str) -> String {
    while let Some((number, rest)) = line.trim_start().split_once(") ")
        && number.parse::<u8>().is_ok()
    {
        line = rest;
    }
    match line.strip_prefix("(integer) ") {
        Some(number) => format!(":{number}"),
        None => format!("+{}", line.trim_matches('"')),
    }
}

/// Someone who types the sessions, and copies each placeholder from the first reply that has it.
struct Reader<'a> {
    cluster: &'a Cluster,
    /// The earlier ones stay open, as in other terminals.
    connections: Vec<Connection>,
    values: BTreeMap<String, String>,
    unread: VecDeque<String>,
    has_redis_cli: bool,
}

impl Reader<'_> {
    fn follow(&mut self, line: &str) {
        if let Some(command) = line.strip_prefix("$ ") {
            let (program, rest) = command.split_once(" 700").expect("a port");
            let (id, request) = rest.split_at(1);
            let address = self.cluster.address(id.parse().expect("a server"));
            self.connections.push(Connection::open(&address));
            self.has_redis_cli = program.starts_with("redis-cli");
            self.unread.clear();
            if !request.is_empty() {
                self.send(request.trim());
            }
        } else if let Some(request) = line.strip_prefix("> ") {
            self.send(request);
        } else if self.has_redis_cli {
            self.unread.retain(|line| !line.starts_with('*'));
            self.expect(&as_for_netcat(line));
        } else if line.starts_with(['+', '-', ':', '_', '*', '>']) {
            self.expect(line);
        } else {
            self.send(line);
        }
    }

    fn connection(&mut self) -> &mut Connection {
        self.connections.last_mut().expect("a session begins with its command")
    }

    fn send(&mut self, request: &str) {
        assert!(self.unread.is_empty(), "the session omits {:?}", self.unread);
        let request = self.with_values(request);
        self.connection().send(&format!("{request}\n"));
        self.unread = self.connection().reply().into();
    }

    fn expect(&mut self, line: &str) {
        let reply = self.unread.pop_front().unwrap_or_else(|| self.connection().line());
        let words = line.split(SEPARATORS).zip(reply.split(SEPARATORS));
        for (shown, actual) in words.filter(|(shown, _)| is_placeholder(shown)) {
            self.values.entry(shown.to_owned()).or_insert_with(|| actual.to_owned());
        }
        assert_eq!(reply, self.with_values(line));
    }

    fn with_values(&self, line: &str) -> String {
        String::from_iter(line.split_inclusive(SEPARATORS).map(|piece| {
            let word = piece.trim_end_matches(SEPARATORS);
            self.values.get(word).map_or(piece.to_owned(), |actual| piece.replace(word, actual))
        }))
    }
}

#[test]
fn the_sessions_of_each_page_are_true_in_order_on_one_store() {
    let pages = fs::read_dir(concat!(env!("CARGO_MANIFEST_DIR"), "/src/docs/use"));
    let pages = pages.expect("the manual").map(|it| fs::read_to_string(it?.path()));
    let pages = pages.map(|page| page.expect("a page"));
    let cluster = &Cluster::start_with_stable_leader(3);
    let mut count = 0;
    for page in pages.chain([include_str!("../../README.md").to_owned()]) {
        assert_eq!(cluster.client(1).retry("FLUSHALL"), "+OK");
        let mut lines = Vec::from_iter(blocks(&page, "console").into_iter().flat_map(str::lines));
        // The README's lock has its replies in a second column.
        let lock = blocks(&page, "text").into_iter().filter(|block| block.starts_with("LEASE"));
        for line in lock.flat_map(str::lines) {
            lines.extend(line.split("  ").map(str::trim).filter(|it| !it.is_empty()).take(2));
        }
        let connections = Default::default();
        let values = Default::default();
        let unread = Default::default();
        let mut reader = Reader { cluster, connections, values, unread, has_redis_cli: false };
        lines.iter().for_each(|line| reader.follow(line));
        count += reader.connections.len();
    }
    assert!(count >= 18, "only {count} sessions were found");
}

/// The small server's own tests replay the same file.
#[test]
fn the_small_server_has_the_replies_of_the_full_server() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/src/mini/tests/mini/transcript.txt");
    let session = fs::read_to_string(path).expect("the transcript");
    let cluster = Cluster::start(1);
    let mut connection = Connection::open(&cluster.address(1));
    let mut lines = session.lines().peekable();
    assert!(lines.peek().is_some(), "the session is empty");
    while let Some(request) = lines.next() {
        let is_reply = |line: &&str| line.starts_with(['+', '-', ':', '_', '*']);
        let expected: Vec<&str> = std::iter::from_fn(|| lines.next_if(is_reply)).collect();
        connection.send(&format!("{request}\n"));
        assert_eq!(connection.try_reply().expect("a reply"), expected, "{request}");
    }
}

#[test]
fn help_takes_the_categories_of_redis_as_topics() {
    let cluster = Cluster::start(1);
    let mut connection = Connection::open(&cluster.address(1));
    for (topic, command) in [("@string", " APPEND "), ("@PubSub", " PUBLISH ")] {
        let lines = connection.request(&format!("HELP {topic}")).concat();
        assert!(lines.contains(command) && !lines.contains(" HSET "), "{lines}");
    }
}

#[test]
fn the_readmes_session_can_be_pasted_with_its_prompt_and_its_replies() {
    let cluster = Cluster::start(1);
    let mut connection = Connection::open(&cluster.address(1));
    for line in blocks(include_str!("../../README.md"), "console")[0].lines() {
        connection.send(&format!("{line}\n"));
        let reply = connection.reply().concat();
        assert_eq!(reply.contains("your shell"), line.starts_with('$'), "{line}: {reply}");
        assert_eq!(
            reply.contains("like a reply"),
            line.starts_with(['+', '-', ':', '*']),
            "{reply}"
        );
    }
    assert_eq!(connection.call("GET color"), "+dark blue");
}

#[test]
fn a_mistake_in_the_arguments_shows_the_usage_only_in_the_line_protocol() {
    let cluster = Cluster::start(1);
    let mut connection = Connection::open(&cluster.address(1));
    assert_eq!(connection.call("SET color blue"), "+OK");
    for (request, code, usage) in [
        ("LOCK jobs/nightly", "-ERR", Some("LOCK key value LEASE id [WAIT milliseconds]")),
        ("LEASE GRANT 60s", "-NOTINT", Some("LEASE GRANT milliseconds")),
        ("UNLOCK jobs/nightly :11", "-NOTINT", Some("UNLOCK key token")),
        ("ONCE me 1 INCR", "-ERR", Some("INCR key")),
        ("INCR color", "-NOTINT", None),
        ("INCRBY color 1", "-NOTINT", None),
        ("ONCE you 1 DECRBY color 1", "-NOTINT", None),
        ("LPOP color", "-WRONGTYPE", None),
    ] {
        let reply = connection.call(request);
        assert_eq!(reply.split(' ').next(), Some(code), "{reply}");
        assert_eq!(reply.split_once("; usage: ").map(|it| it.1), usage, "{reply}");
    }
    connection.send("*1\r\n$4\r\nLOCK\r\n");
    assert_eq!(connection.line().trim_end(), "-ERR wrong number of arguments for 'lock' command");
}
