//! Processes with different histories apply the same hostile and random scripts, and must agree.
//!
//! The test runs itself as each replica. `RAFT_TEST_WIDE=1` applies far more scripts.

use std::env;
use std::process::{Command, Stdio};

use super::{Client, render};
use crate::kv::database::Database;
use crate::kv::request::{Action, Proposal, Statement};
use crate::kv::request::{ScriptAction, ScriptCall};
use crate::kv::scripting::lua::tests::{forget_history, measure, random};

/// Set in a replica, to the number of its history.
const HISTORY: &str = "RAFT_TEST_SCRIPT_HISTORY";

/// Each tries to return something that differs between processes. The result is also stored.
const HOSTILE: &str = "
    tostring({}) .. tostring(type) .. tostring(coroutine.create(function() end))
    select(2, pcall(string.format, '%s', {})) .. select(2, pcall(error, 0 / 0))
    select(2, pcall(string.gsub, 'x', 'x', function() error(tostring({})) end))
    (function() local t, s = {}, '' for i = 1, 9 do pcall(rawset, t, {}, i) end \
        for _, i in pairs(t) do s = s .. i end return s end)()
    (function() local s = '' for k in pairs(_G) do s = s .. k end \
        for k in pairs(redis) do s = s .. k end return s end)()
    (function() local n = 0 local function f() n = n + 1 f() end pcall(f) return n end)()
    (function() local t, n = setmetatable({ {} }, { __mode = 'v' }), 0 \
        while t[1] and n < 5000 do n = n + #{ ('x'):rep(n) } end return n end)()
    (function() local t, s = {}, '' for i = 1, 400 do t['k' .. i % 37] = i % 3 == 0 or nil \
        local _ = ('x'):rep(1000 + i) end for k in pairs(t) do s = s .. k end return s end)()
    (function() local t = {} for i = 1, 7999 do t[i] = 'v' .. i end \
        for n = 7999, 7000, -33 do if pcall(cmsgpack.pack, unpack(t, 1, n)) then return n end end \
        end)()
    collectgarbage('count') .. gcinfo() .. math.random() .. cjson.encode({ 1 / 3, { {} } })
    (function() local s = ('0'):rep(1e6) while true do redis.call('INCR', s + 1) end end)()
    ('x'):rep(2 ^ 30)";

fn scripts() -> Vec<String> {
    let count = if env::var_os("RAFT_TEST_WIDE").is_some() { 20_000 } else { 60 };
    let stored = |expression: &str| {
        format!("local result = {expression} redis.call('RPUSH', 'results', result) return result")
    };
    let hostile = HOSTILE.lines().skip(1).map(stored);
    hostile.chain((0..count).map(|seed| random::script(seed, true))).collect()
}

/// Prints the outcome, the steps and the state hash after each script.
fn be_replica(history: &str) {
    let mut client = Client::new();
    let mut ballast = Vec::new();
    for (index, text) in scripts().iter().enumerate() {
        match history {
            // Like a server that has just been restarted.
            "new" => forget_history(),
            // Like one that has run other scripts, and whose heap has another layout.
            "busy" => {
                ballast.push(vec![0u8; 16 + index % 200]);
                measure(&random::script(u64::MAX - index as u64, true));
                measure("math.randomseed(3) cjson.encode_max_depth(1) return pcall(string.rep)");
            }
            _ => {}
        }
        let call = ScriptCall::of_text(text.as_str().into(), vec!["key".into()], Vec::new());
        let action = Action::Script(ScriptAction::Run(Box::new(call)));
        let statement = Statement { database: Database::FIRST, action };
        let outcome = render(&client.propose(Proposal::Single(statement)));
        assert!(!outcome.contains("compiling"), "{text}: {outcome}");
        let steps = measure(text).1;
        let hash = client.server.machine.state_hash();
        println!("\nscript {index}: {steps} steps, hash {hash:x}, {outcome:?}");
    }
}

#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn replicas_with_different_histories_agree_on_every_script() {
    if let Ok(history) = env::var(HISTORY) {
        return be_replica(&history);
    }
    let path = module_path!().split_once("::").expect("a module of the crate").1;
    let replicas = ["plain", "new", "busy"].map(|history| {
        let mut command = Command::new(env::current_exe().expect("this program"));
        command.args([path, "--nocapture"]).env(HISTORY, history).stdout(Stdio::piped());
        command.spawn().expect("a replica")
    });
    let [expected, others @ ..] = replicas.map(|replica| {
        let output = replica.wait_with_output().expect("its output");
        assert!(output.status.success());
        let text = String::from_utf8_lossy(&output.stdout);
        text.lines()
            .filter(|line| line.starts_with("script "))
            .map(String::from)
            .collect::<Vec<_>>()
    });
    for actual in others {
        assert_eq!(actual.len(), expected.len());
        for ((actual, expected), text) in actual.iter().zip(&expected).zip(scripts()) {
            assert_eq!(actual, expected, "{text}");
        }
    }
    assert_eq!(expected.len(), scripts().len());
}
