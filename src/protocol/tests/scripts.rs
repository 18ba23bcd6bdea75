//! EVAL, EVALSHA and SCRIPT with the scripts that real clients send.

use super::server::{Server, array};

/// A server that is called with RESP arrays.
#[derive(Default)]
struct RespServer(Server);

impl RespServer {
    fn call(&mut self, arguments: &[&str]) -> String {
        let arguments: Vec<&[u8]> = arguments.iter().map(|it| it.as_bytes()).collect();
        self.0.output.clear();
        self.0.receive(&array(&arguments));
        String::from_utf8_lossy(&self.0.output).into_owned()
    }
}

/// These scripts extend a lock only if the client still holds it.
#[test]
fn scripts_that_extend_a_lock_are_recognized() {
    let in_ms = "if redis.call(\"GET\", KEYS[1]) == ARGV[1] then
            return redis.call(\"PEXPIRE\", KEYS[1], ARGV[2])
        else
            return 0
        end";
    let in_seconds = in_ms.replace("PEXPIRE", "EXPIRE");
    let of_redis_py = "
        local token = redis.call('get', KEYS[1])
        if not token or token ~= ARGV[1] then
            return 0
        end
        redis.call('pexpire', KEYS[1], ARGV[2])
        return 1
    ";
    let of_redis_py_8 = "
        local token = redis.call('get', KEYS[1])
        if not token or token ~= ARGV[1] then
            return 0
        end
        if tonumber(ARGV[2]) > 0 then
            redis.call('pexpire', KEYS[1], ARGV[2])
        end
        return 1
    ";
    let with_names = "
        local key = KEYS[1]
        local owner = ARGV[1];
        local ttl = ARGV[2]

        local found = redis.call('get', key)

        if found == owner then
            redis.call('pexpire', key, ttl)
            return 1
        end

        return 0
    ";
    let that_reacquires = "
        local now = redis.call('get', KEYS[1])
        if (now == false) then
            return redis.call('set', KEYS[1], ARGV[1], 'PX', ARGV[2]) and 1 or 0
        elseif (now == ARGV[1]) then
            return redis.call('pexpire', KEYS[1], ARGV[2])
        else
            return -1
        end";
    let of_rslock = "
        if redis.call(\"get\", KEYS[1]) ~= ARGV[1] then
          return 0
        else
          if redis.call(\"set\", KEYS[1], ARGV[1], \"PX\", ARGV[2]) ~= nil then
            return 1
          else
            return 0
          end
        end
    ";
    let mut store = RespServer::default();
    let mut call = |arguments: &[&str]| store.call(arguments);
    let in_ms = [in_ms, of_redis_py, of_redis_py_8, with_names, that_reacquires, of_rslock];
    let in_ms = in_ms.map(|script| (script, "60000"));
    for (script, time) in in_ms.into_iter().chain([(&*in_seconds, "60")]) {
        assert_eq!(call(&["EVAL", script, "1", "lock", "mine", time]), ":0\r\n", "there is none");
        assert_eq!(call(&["SET", "lock", "mine", "NX", "PX", "30000"]), "+OK\r\n");
        assert_eq!(call(&["EVAL", script, "1", "lock", "another's", time]), ":0\r\n");
        assert_eq!(call(&["PTTL", "lock"]), ":30000\r\n");
        assert_eq!(call(&["EVAL", script, "1", "lock", "mine", time]), ":1\r\n");
        assert_eq!(call(&["PTTL", "lock"]), ":60000\r\n");
        let name = call(&["SCRIPT", "LOAD", script]);
        let name = name.lines().nth(1).expect("a name").to_owned();
        assert_eq!(call(&["EVALSHA", &name, "1", "lock", "mine", time]), ":1\r\n");
        assert!(call(&["EVAL", script, "1", "lock", "mine", "soon"]).starts_with("-ERR "));
        assert!(call(&["EVAL", script, "1", "lock", "mine"]).starts_with("-ERR "));
        assert_eq!(call(&["GET", "lock"]), "$4\r\nmine\r\n");
        assert_eq!(call(&["DEL", "lock"]), ":1\r\n");
    }
}

/// A local name can be inlined only while nothing has been written. A script that deletes before it
/// compares is a different script.
#[test]
fn scripts_that_only_look_like_a_known_one_are_refused() {
    let mut store = RespServer::default();
    store.call(&["SET", "lock", "mine"]);
    for script in [
        "local found = redis.call('del', KEYS[1])
         if redis.call('get', KEYS[1]) == ARGV[1] then return redis.call('del', KEYS[1]) end
         return 0",
        "local key = KEYS[1] .. ':lock'
         if redis.call('get', key) == ARGV[1] then return redis.call('del', key) end return 0",
        "local mine = ARGV[1] mine = ARGV[2]
         if redis.call('get', KEYS[1]) == mine then return redis.call('del', KEYS[1]) end
         return 0",
        "local",
        "local x =",
    ] {
        let reply = store.call(&["EVAL", script, "1", "lock", "mine"]);
        assert!(reply.starts_with("-NOPERM "), "{script}: {reply}");
    }
    assert_eq!(store.call(&["GET", "lock"]), "$4\r\nmine\r\n");
}

/// Some clients acquire a lock with a script, because SET once had no options.
#[test]
fn the_script_that_acquires_a_lock_is_recognized() {
    let script = "if redis.call('setnx', KEYS[1], ARGV[1]) == 1 then
            redis.call('pexpire', KEYS[1], ARGV[2])
            return 1
        else
            return 0
        end";
    let mut store = RespServer::default();
    assert_eq!(store.call(&["EVAL", script, "1", "lock", "mine", "30000"]), ":1\r\n");
    assert_eq!(store.call(&["EVAL", script, "1", "lock", "another's", "60000"]), ":0\r\n");
    assert_eq!(store.call(&["GET", "lock"]), "$4\r\nmine\r\n");
    assert_eq!(store.call(&["PTTL", "lock"]), ":30000\r\n");
}

/// Caches add missing keys with a script.
#[test]
fn the_script_that_adds_a_missing_key_is_recognized() {
    let script =
        "return redis.call('exists',KEYS[1])<1 and redis.call('setex',KEYS[1],ARGV[2],ARGV[1])";
    let mut store = RespServer::default();
    assert_eq!(store.call(&["EVAL", script, "1", "k", "v", "60"]), "+OK\r\n");
    assert_eq!(store.call(&["EVAL", script, "1", "k", "w", "90"]), "$-1\r\n");
    assert_eq!(store.call(&["GET", "k"]), "$1\r\nv\r\n");
    assert_eq!(store.call(&["TTL", "k"]), ":60\r\n");
    assert!(
        store.call(&["EVAL", script, "1", "other", "v", "0"]).starts_with("-ERR invalid expire")
    );
}

/// Many clients compute the hash themselves, and some send only the hash after the first use.
#[test]
fn a_script_is_named_by_its_hash() {
    const SCRIPT: &str = "if redis.call(\"get\",KEYS[1]) == ARGV[1] then \
                          return redis.call(\"del\",KEYS[1]) else return 0 end";
    const NAME: &str = "b70c2384248f88e6b75b9f89241a180f856ad852"; // sha1sum
    for command in [&["EVAL", SCRIPT, "1", "lock", "mine"][..], &["SCRIPT", "LOAD", SCRIPT]] {
        let mut store = RespServer::default();
        let reply = store.call(command);
        assert!(reply == ":0\r\n" || reply == format!("$40\r\n{NAME}\r\n"), "{reply}");
        store.call(&["SET", "lock", "mine"]);
        assert_eq!(store.call(&["EVALSHA", &NAME.to_uppercase(), "1", "lock", "mine"]), ":1\r\n");
    }
}

/// Redis clients release a lock with a compare-and-delete script. A lock that could be acquired but
/// not released would be worse than none.
#[test]
fn scripts_that_release_a_lock_are_recognized() {
    let common = r#"if redis.call("get",KEYS[1]) == ARGV[1] then
            return redis.call("del",KEYS[1])
        else
            return 0
        end"#;
    let guarded = "-- unlock
        if (redis.call('GET', KEYS[1]) == ARGV[1]) then -- ours
            return redis.call('DEL', KEYS[1]);
        end;
        return 0";
    let of_redis_py = "
        local token = redis.call('get', KEYS[1])
        if not token or token ~= ARGV[1] then
            return 0
        end
        redis.call('del', KEYS[1])
        return 1
    ";
    let mut store = RespServer::default();
    let mut call = |arguments: &[&str]| store.call(arguments);
    let of_redsync = "local val = redis.call(\"GET\", KEYS[1])
        if val == ARGV[1] then
            return redis.call(\"DEL\", KEYS[1])
        elseif val == false then
            return -1
        else
            return 0
        end";
    for script in [common, guarded, of_redis_py, of_redsync] {
        assert_eq!(call(&["SET", "lock", "mine", "NX", "PX", "30000"]), "+OK\r\n");
        assert_eq!(call(&["EVAL", script, "1", "lock", "another's"]), ":0\r\n");
        assert!(
            call(&["EVALSHA", "0123456789abcdef", "1", "lock", "mine"]).starts_with("-NOSCRIPT ")
        );
        let name = call(&["SCRIPT", "LOAD", script]);
        let name = name.lines().nth(1).expect("a name").to_owned();
        assert_eq!(call(&["SCRIPT", "EXISTS", &name, "x"]), "*2\r\n:1\r\n:0\r\n");
        assert_eq!(call(&["EVALSHA", &name, "1", "lock", "mine"]), ":1\r\n");
        assert_eq!(call(&["EVAL", script, "1", "lock", "mine"]), ":0\r\n", "it is gone");
    }
    let another = common.replace("==", "~=");
    for (arguments, code) in [
        // Not ERR: the PHP client hides that, and a program would wait for the lock forever.
        (&["EVAL", &another, "1", "lock", "mine"][..], "-NOPERM "),
        (&["SCRIPT", "LOAD", &another], "-NOPERM "),
        (&["EVAL", common, "2", "lock", "other", "mine"], "-ERR "),
        (&["EVAL", common, "1", "lock"], "-ERR "),
        (&["SCRIPT", "FLUSH", "x"], "-ERR "),
    ] {
        assert!(call(arguments).starts_with(code), "{arguments:?}");
    }
}
