//! The small server on a disk whose sync fails. `failing_disk.c` is that disk.

use std::io::{BufRead, BufReader, Write};
use std::net::{TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command};
use std::time::{Duration, Instant};
use std::{fs, thread};

use crate::{cargo, root, succeed, target};

const TIMEOUT: Duration = Duration::from_secs(60);

/// A cluster of one server, which is killed when it is dropped.
struct Server<'a> {
    process: Child,
    address: &'a str,
}

impl Server<'_> {
    fn start<'a>(directory: &Path, [address, peer]: &'a [String; 2]) -> Server<'a> {
        let process = Command::new(directory.join("mini"))
            .args(["--id", "1", "--log", "log", "--init", "--clients", address, "--peers", peer])
            .env("LD_PRELOAD", directory.join("failing_disk.so"))
            .current_dir(directory)
            .spawn()
            .expect("start the server");
        let mut server = Server { process, address };
        let start = Instant::now();
        while server.request("GET nothing").as_deref() != Some("_") {
            assert_eq!(server.process.try_wait().expect("a status"), None, "it does not start");
            assert!(start.elapsed() < TIMEOUT, "it does not become the leader");
            thread::sleep(Duration::from_millis(20));
        }
        server
    }

    fn request(&self, line: &str) -> Option<String> {
        let mut socket = TcpStream::connect(self.address).ok()?;
        socket.set_read_timeout(Some(TIMEOUT)).ok()?;
        writeln!(socket, "{line}").ok()?;
        BufReader::new(socket).lines().next()?.ok()
    }
}

impl Drop for Server<'_> {
    fn drop(&mut self) {
        let _ = self.process.kill();
        let _ = self.process.wait();
    }
}

#[test]
fn a_write_after_a_failed_sync_and_a_restart_survives_a_power_loss() {
    let temporary = tempfile::tempdir_in(env!("CARGO_TARGET_TMPDIR")).expect("a directory");
    let directory = temporary.path();
    {
        let _builds = crate::BUILDS.lock();
        succeed(cargo("build").args(["--package", "raft-mini", "--example", "mini"]));
        fs::hard_link(target().join("mini/examples/mini"), directory.join("mini")).expect("link");
    }
    let source = root().join("tests/cluster/mini/failing_disk.c");
    let library = directory.join("failing_disk.so");
    succeed(Command::new("cc").args(["-shared", "-fPIC", "-o"]).args([library, source]));
    let listeners = [(); 2].map(|()| TcpListener::bind("127.0.0.1:0").expect("a free port"));
    let addresses = listeners.map(|it| it.local_addr().expect("an address").to_string());

    let server = Server::start(directory, &addresses);
    fs::write(directory.join("failing"), "").expect("break the disk");
    assert_ne!(server.request("SET during 1").as_deref(), Some("+OK"));
    drop(server);
    fs::remove_file(directory.join("failing")).expect("repair the disk");

    let server = Server::start(directory, &addresses);
    assert_eq!(server.request("GET during").as_deref(), Some("+1"), "the cache has the record");
    assert_eq!(server.request("SET after 2").as_deref(), Some("+OK"));
    drop(server);

    fs::copy(directory.join("disk"), directory.join("log")).expect("lose the cache");
    let server = Server::start(directory, &addresses);
    assert_eq!(server.request("GET during").as_deref(), Some("+1"));
    assert_eq!(server.request("GET after").as_deref(), Some("+2"));
}
