//! Registers a service with the manual's recipe, and looks it up. The arguments are URLs.

mod recipe;

use std::{env, thread, time::Duration};

use redis::{Client, RedisResult, cmd};

fn main() -> RedisResult<()> {
    let mut servers = env::args().skip(1).map(Client::open).collect::<RedisResult<Vec<_>>>()?;
    let mut copy = servers.clone();
    let service = thread::spawn(move || recipe::register(&mut copy, "held/rust", "address"));
    while !service.is_finished() {
        if recipe::call(&mut servers, cmd("EXISTS").arg("held/rust"))? {
            println!("ok");
        }
        thread::sleep(Duration::from_millis(500));
    }
    service.join().expect("the recipe does not panic")
}
