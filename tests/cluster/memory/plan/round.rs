//! One kind of command, repeated many times in one way.

use std::time::{Duration, Instant};
use std::{fmt, io, thread};

use fastrand::Rng;

use super::arguments::{self, Word};
use super::client::{Background, Outcome, Request, request, request_with};
use super::dataset::{Dataset, NEW};
use super::servers::Servers;
use super::table::Command;

pub const CONNECTIONS: usize = 32;

/// Enough to find valid arguments for a command with many options.
pub const DRAWS_MAX: usize = 100;

/// Each batch is this many times larger than the last, so a slow command ends its round early.
const GROWTH: usize = 4;
const BATCH_MAX: usize = 2048;

/// How often a transaction or a script contains the command.
const CALLS: usize = 4;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Mode {
    Pipeline,
    ManyConnections,
    /// A short pipeline shows how slow the command is. Then come many clients that do not read.
    Unread,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Wrapper {
    Plain,
    Multi,
    Once,
    Script,
}

#[derive(Clone)]
pub struct Round {
    words: Vec<Word>,
    writes: bool,
    mode: Mode,
    wrapper: Wrapper,
    /// The command gets a fresh copy of this key each time, so that it has something to remove.
    copied: Option<&'static str>,
    /// Whether the connections track the keys that they read.
    tracks: bool,
    /// Makes the names of ONCE clients unique.
    id: u64,
}

impl Round {
    /// Draws arguments until the server accepts them, which executes the command once.
    pub fn draw(
        command: &Command,
        servers: &Servers,
        dataset: &Dataset<'_>,
        may_track: bool,
        random: &mut Rng,
    ) -> Option<Round> {
        use Wrapper::{Multi, Once, Plain, Script};
        let leader = servers.leader();
        let mode = [Mode::Pipeline, Mode::ManyConnections, Mode::Unread][random.usize(..3)];
        (0..DRAWS_MAX).find_map(|_| {
            let mut words = arguments::draw(command, dataset, random);
            let mut copied = None;
            if let Some(&Word::Key(key)) = words.get(1).filter(|_| command.writes && random.bool())
            {
                copied = Some(key);
                words[1] = Word::fixed(&format!("{NEW}copy"));
            }
            let round = Round {
                words,
                writes: command.writes,
                mode,
                wrapper: [Plain, Plain, Plain, Multi, Once, Script][random.usize(..6)],
                copied,
                tracks: may_track && random.bool(),
                id: random.u64(..),
            };
            let outcome = servers.pipeline(leader, round.requests(0));
            (!matches!(outcome, Outcome::Invalid(_))).then_some(round)
        })
    }

    /// The values that must be rebuilt afterwards, or `None` if the round only reads.
    pub fn changed(&self) -> Option<Vec<&'static str>> {
        self.writes.then(|| keys(&self.words))
    }

    /// Repeats the command for roughly `duration`. Returns the outcomes, and the clients that
    /// do not read.
    pub fn run(&self, servers: &Servers, duration: Duration) -> (Vec<Outcome>, Vec<Background>) {
        let ids = servers.running();
        let server = |connection: usize| ids[(self.id as usize % 6 + connection) % ids.len()];
        let connections = if self.mode == Mode::ManyConnections { CONNECTIONS } else { 1 };
        let duration = if self.mode == Mode::Unread { duration / 4 } else { duration };
        // Reads run in parallel, so it matters that all connections send one at once.
        let mut batch = if self.writes { 8 } else { connections.max(8) };
        let start = Instant::now();
        let mut outcomes = Vec::new();
        let mut first = 1;
        loop {
            let count = connections.min(batch);
            thread::scope(|scope| {
                let client = |at: usize| {
                    let id = server(at);
                    let numbers = (first + at..first + batch).step_by(count);
                    (id, scope.spawn(move || self.send(servers, id, numbers.collect())))
                };
                for (id, client) in Vec::from_iter((0..count).map(client)) {
                    outcomes.extend(servers.answered(id, client.join().expect("a client")));
                }
            });
            first += batch;
            // A batch that is too small for all connections is not the last, unless time is up.
            let margin = if batch < CONNECTIONS { 1 } else { GROWTH as u32 };
            if batch >= BATCH_MAX || start.elapsed() * margin > duration {
                break;
            }
            batch *= GROWTH;
        }
        let each = (GROWTH * batch).div_ceil(CONNECTIONS);
        let stall = |at: usize| {
            let numbers = (first + at * each..).take(each).collect();
            servers.connect(server(at)).stall(self.clone().into_requests(numbers))
        };
        let stalled = if self.mode == Mode::Unread { CONNECTIONS } else { 0 };
        (outcomes, (0..stalled).map(stall).collect())
    }

    fn send(&self, servers: &Servers, id: usize, numbers: Vec<usize>) -> io::Result<Vec<Outcome>> {
        let count = self.preamble().len() + numbers.len() * self.requests(0).len();
        servers.connect(id).pipeline(self.clone().into_requests(numbers), count)
    }

    fn preamble(&self) -> Vec<Request> {
        let requests = ["HELLO 3", "CLIENT TRACKING ON"].map(request);
        if self.tracks { requests.into() } else { Vec::new() }
    }

    /// Everything that one connection sends.
    fn into_requests(self, numbers: Vec<usize>) -> impl Iterator<Item = Request> + Send + 'static {
        let preamble = self.preamble().into_iter();
        preamble.chain(numbers.into_iter().flat_map(move |number| self.requests(number)))
    }

    /// The requests of one repetition.
    fn requests(&self, number: usize) -> Vec<Request> {
        let words: Request = self.words.iter().map(|word| word.render(number)).collect();
        let mut requests = Vec::from_iter(
            self.copied.map(|key| request(&format!("COPY {key} {NEW}copy REPLACE"))),
        );
        match self.wrapper {
            Wrapper::Plain => requests.push(words),
            Wrapper::Multi => {
                requests.push(request("MULTI"));
                requests.extend(vec![words; CALLS]);
                requests.push(request("EXEC"));
            }
            Wrapper::Once => {
                requests.push(request_with(&format!("ONCE {}-{number} 1", self.id), words));
            }
            Wrapper::Script => {
                let script = format!(
                    "local t = {{}} for i = 1, {CALLS} do t[i] = redis.pcall(unpack(ARGV)) end \
                     return t[1]"
                );
                requests.push([vec!["EVAL".into(), script.into(), "0".into()], words].concat());
            }
        }
        requests
    }
}

impl fmt::Display for Round {
    fn fmt(&self, formatter: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Round { words, mode, wrapper, copied, tracks, .. } = self;
        let text = Vec::from_iter(words.iter().take(10).map(Word::describe)).join(" ");
        write!(formatter, "{mode:?}, {wrapper:?}: {text} ({} words)", words.len())?;
        if let Some(key) = copied {
            write!(formatter, ", on copies of {key}")?;
        }
        formatter.write_str(if *tracks { ", with tracking" } else { "" })
    }
}

/// The dataset's values among the words.
pub fn keys(words: &[Word]) -> Vec<&'static str> {
    let key = |word: &Word| if let Word::Key(key) = word { Some(*key) } else { None };
    words.iter().filter_map(key).collect()
}
