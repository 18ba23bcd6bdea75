//! The small server as a program, with two state machines. Start reading at `lib.rs`.

mod kv;
mod queue;

use raft_mini::machine::{self, StateMachine};
use raft_mini::{Config, line, serve};

fn main() {
    let config = Config::from_args(kv::KeyValue::NAME);
    let result = match config.machine.as_str() {
        queue::Queue::NAME => serve::<queue::Queue>(config),
        _ => serve::<kv::KeyValue>(config),
    };
    if let Err(error) = result {
        eprintln!("mini: {error}");
        std::process::exit(1);
    }
}
