//! Random arguments that follow a command's syntax and aim at the large values.
//!
//! A value is chosen by the name of its argument, so a new command needs no code here unless it
//! has a new kind of argument for which a small number is invalid.

use fastrand::Rng;

use super::dataset::{Dataset, FUNCTION, GROUP, LONG_ELEMENT_BYTES, NEW, SCRIPT, VALUES};
use super::listeners::CHANNEL;
use super::table::{Argument, Command};

/// How often an argument that may be repeated appears.
const REPETITIONS: [usize; 6] = [1, 1, 1, 2, 30, 500];

#[derive(Clone)]
pub enum Word {
    Fixed(Vec<u8>),
    /// One of the dataset's [`VALUES`].
    Key(&'static str),
    /// Followed by a number that differs each time the command is sent.
    Numbered(Vec<u8>),
}

impl Word {
    pub fn fixed(text: &str) -> Word {
        Word::Fixed(text.into())
    }

    pub fn render(&self, number: usize) -> Vec<u8> {
        match self {
            Word::Fixed(bytes) => bytes.clone(),
            Word::Key(key) => Vec::from(*key),
            Word::Numbered(prefix) => [prefix, number.to_string().as_bytes()].concat(),
        }
    }

    pub fn describe(&self) -> String {
        match self.render(0) {
            bytes if bytes.len() > 40 => format!("<{} bytes>", bytes.len()),
            bytes => bytes.escape_ascii().to_string(),
        }
    }
}

/// The command's name and its arguments. They can be invalid, because a syntax does not say which
/// options go together.
pub fn draw(command: &Command, dataset: &Dataset<'_>, random: &mut Rng) -> Vec<Word> {
    let words = vec![Word::fixed(&command.name)];
    let mut draw = Draw { command, dataset, random, words, key_count: None, is_one_of_many: false };
    command.arguments.iter().for_each(|argument| draw.argument(argument));
    if let Some(KeyCount { position, keys }) = draw.key_count {
        draw.words[position] = Word::fixed(&keys.to_string());
    }
    if let Some(at) = draw.words.iter().position(|it| it.render(0) == b"FIELDS") {
        let width = if command.name == "hsetex" { 2 } else { 1 };
        draw.words[at + 1] = Word::fixed(&((draw.words.len() - at - 2) / width).to_string());
    }
    draw.words
}

/// The `numkeys` argument, which counts the keys after it.
struct KeyCount {
    position: usize,
    keys: usize,
}

struct Draw<'a> {
    command: &'a Command,
    dataset: &'a Dataset<'a>,
    random: &'a mut Rng,
    words: Vec<Word>,
    key_count: Option<KeyCount>,
    /// Keeps values short, so that the request stays within the limit on its size.
    is_one_of_many: bool,
}

impl Draw<'_> {
    fn argument(&mut self, argument: &Argument) {
        if argument.is_optional && self.random.usize(..5) >= 2 {
            return;
        }
        let count = if argument.is_multiple { self.pick(&REPETITIONS) } else { 1 };
        let was_one_of_many = self.is_one_of_many;
        self.is_one_of_many |= count > 2;
        for _ in 0..count {
            self.words.extend(argument.token.as_deref().map(Word::fixed));
            match argument.kind.as_str() {
                "pure-token" => {}
                "block" => argument.inner.iter().for_each(|part| self.argument(part)),
                "oneof" => {
                    let choice = self.random.usize(..argument.inner.len());
                    self.argument(&argument.inner[choice]);
                }
                "key" => self.key(&argument.name),
                _ => self.value(&argument.name),
            }
        }
        self.is_one_of_many = was_one_of_many;
    }

    fn pick<T: Copy>(&mut self, choices: &[T]) -> T {
        choices[self.random.usize(..choices.len())]
    }

    fn key(&mut self, name: &str) {
        let is_destination = ["newkey", "destination"].contains(&name);
        let is_first = self.words.len() == 1;
        let is_new = is_destination || self.command.writes && is_first && self.random.u8(..4) == 0;
        let word = match (is_new, self.random.bool()) {
            (true, true) => Word::Numbered(NEW.into()),
            (true, false) => Word::fixed(NEW),
            (false, _) => {
                let mut values = VALUES.to_vec();
                if values.iter().any(|value| self.command.is_in(value.category)) {
                    values.retain(|value| self.command.is_in(value.category));
                }
                Word::Key(self.pick(&values).key)
            }
        };
        self.words.push(word);
        if let Some(count) = &mut self.key_count {
            count.keys += 1;
        }
    }

    fn value(&mut self, name: &str) {
        let is_lease = matches!(self.words.last(), Some(Word::Fixed(it)) if it == b"LEASE");
        let word = match name {
            "id" if is_lease => Word::fixed(&self.dataset.lease),
            "value" | "message" | "new" => self.data(self.dataset.scale_bytes / 128),
            "element" | "member" | "field" | "argument" => self.data(LONG_ELEMENT_BYTES),
            "payload" => Word::Fixed(self.dataset.payload.clone()),
            "script" => Word::fixed(SCRIPT),
            "function" => Word::fixed(FUNCTION),
            "digest" => Word::fixed(&sha1_smol::Sha1::from(SCRIPT).digest().to_string()),
            "offset" if self.random.bool() => Word::Numbered(Vec::new()),
            "numkeys" => {
                self.key_count = Some(KeyCount { position: self.words.len(), keys: 0 });
                Word::fixed("0")
            }
            _ => Word::fixed(self.pick(choices(name, &self.command.name))),
        };
        self.words.push(word);
    }

    /// Short or long, and either the same in every request or always new.
    fn data(&mut self, long_bytes: usize) -> Word {
        let short = self.random.u16(..1000).to_string().into_bytes();
        let padding = if self.is_one_of_many { 100 } else { long_bytes };
        let bytes = if self.random.bool() { short } else { [vec![b'v'; padding], short].concat() };
        if self.random.bool() { Word::Fixed(bytes) } else { Word::Numbered(bytes) }
    }
}

/// Ranges cover everything, and no timeout blocks for long.
fn choices(argument: &str, command: &str) -> &'static [&'static str] {
    match argument {
        "min" if command.contains("lex") => &["-"],
        "max" if command.contains("lex") => &["+"],
        "min" => &["-inf"],
        "max" => &["+inf"],
        "first" => &["-"],
        "last" => &["+"],
        "start" => &["0", "1"],
        "stop" | "end" => &["-1", "-2"],
        "cursor" | "ttl" | "min-idle-time" | "local" => &["0"],
        "count" | "n" => &["1", "100", "10000", "1000000"],
        "offset" => &["0", "1000000"],
        "bit" | "database" => &["0", "1"],
        "id" => &["*", ">", "0", "0", "99999999999999-1"],
        "group" => &[GROUP],
        "channel" => &[CHANNEL],
        "type" => &["u8", "i64"],
        "unit" => &["KM"],
        "radius" | "width" | "height" => &["1", "100000"],
        "glob" => &["*"],
        "pattern" => &["nosort", "#"],
        "prefix" | "from" => &["a", "s"],
        "to" => &["z"],
        "seconds" => &["100000"],
        "milliseconds" if command.starts_with('h') => &["100", "100000000"],
        "timeout" => &["0.001"],
        "command" => &["DEL"],
        _ => &["1", "2"],
    }
}
