use redis::{Client, Cmd, FromRedisValue, RedisResult, cmd};
use std::{thread::sleep, time::Duration};

pub fn call<T: FromRedisValue>(servers: &mut [Client], command: &Cmd) -> RedisResult<T> {
    let timeout = Duration::from_secs(1);
    loop {
        let reply = servers[0].get_connection_with_timeout(timeout).and_then(|mut connection| {
            connection.set_read_timeout(Some(timeout))?;
            command.query(&mut connection)
        });
        match reply.as_ref().map_err(|error| (error.is_io_error(), error.code())) {
            Err((true, _) | (_, Some("CLUSTERDOWN" | "LOADING" | "TRYAGAIN" | "UNKNOWN"))) => {}
            _ => return reply,
        }
        servers.rotate_left(1);
        sleep(Duration::from_millis(200));
    }
}

pub fn register(servers: &mut [Client], key: &str, address: &str) -> RedisResult<()> {
    let lease: u64 = call(servers, cmd("LEASE").arg("GRANT").arg(10000))?;
    call::<()>(servers, cmd("SET").arg(key).arg(address).arg("LEASE").arg(lease))?;
    loop {
        sleep(Duration::from_secs(3));
        call::<()>(servers, cmd("LEASE").arg("RENEW").arg(lease))?;
    }
}
