//! The manual's recipe in Rust.

use std::io::{BufRead, BufReader, Error, Result, Write};
use std::{net::TcpStream, thread, time::Duration};

pub fn register(server: &str, key: &str, address: &str) -> Result<()> {
    let mut stream = BufReader::new(TcpStream::connect(server)?);
    stream.get_ref().set_read_timeout(Some(Duration::from_secs(6)))?;
    let mut call = |request: String| {
        stream.get_mut().write_all((request + "\n").as_bytes())?;
        let mut reply = String::new();
        stream.read_line(&mut reply)?;
        let result = reply.trim_end().strip_prefix([':', '+']).map(String::from);
        result.ok_or_else(|| Error::other(reply))
    };
    let lease = call("LEASE GRANT 10000".into())?;
    call(format!("SET {key} {address} LEASE {lease}"))?;
    loop {
        thread::sleep(Duration::from_secs(3));
        call(format!("LEASE RENEW {lease}"))?;
    }
}
