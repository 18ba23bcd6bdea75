//! A first-in, first-out queue: a second state machine, selected with `--machine queue`.

use std::collections::VecDeque;

use serde::{Deserialize, Serialize};

use crate::line::{Reply, Word};
use crate::machine::{Request, StateMachine, exactly, unknown_command};

#[derive(Default)]
pub struct Queue {
    items: VecDeque<Word>,
}

/// `Pop` returns data, but it changes the queue, so it is a write.
#[derive(Serialize, Deserialize)]
pub enum Write {
    Push(Word),
    Pop,
}

pub struct Length;

impl StateMachine for Queue {
    const NAME: &str = "queue";
    const HELP: &[&str] = &[
        "PUSH item           appends an item, and returns the queue's length",
        "POP                 removes and returns the oldest item, or _ if there is none",
        "LEN                 the number of items",
    ];
    type Write = Write;
    type Read = Length;

    fn parse(name: &str, arguments: &[Word]) -> Result<Request<Self>, Reply> {
        match name {
            "PUSH" => exactly(name, arguments).map(|[item]| Request::Write(Write::Push(item))),
            "POP" => exactly(name, arguments).map(|[]| Request::Write(Write::Pop)),
            "LEN" => exactly(name, arguments).map(|[]| Request::Read(Length)),
            _ => Err(unknown_command(name)),
        }
    }

    fn apply(&mut self, write: Write) -> Reply {
        match write {
            Write::Push(item) => {
                self.items.push_back(item);
                self.query(Length)
            }
            Write::Pop => self.items.pop_front().map_or(Reply::Nil, Reply::Text),
        }
    }

    fn query(&self, _: Length) -> Reply {
        Reply::Integer(self.items.len() as i64)
    }
}
