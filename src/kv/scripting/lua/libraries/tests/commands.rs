//! What passes between a script and the server.

use super::{Recorder, result, shown};
use crate::kv::scripting::lua::{Limit, Resp, RespValue};

fn bulk(text: &str) -> RespValue {
    RespValue::Bulk(text.into())
}

#[test]
fn numbers_reach_a_command_without_loss() {
    let mut host = Recorder::answering(RespValue::Null);
    host.run(
        "redis.call('x', 7421703487488001, 1e15, 10/2, 2^62, 1e30, 0.1, -1/3, 1e-7, -1/0, 0/0)",
    );
    let expected = "x 7421703487488001 1000000000000000 5 4611686018427387904 1e+30 0.1 \
        -0.3333333333333333 1e-7 -inf nan";
    assert_eq!(host.commands[0].0.join(" "), expected);
}

#[test]
fn a_command_takes_as_many_arguments_as_unpack_returns() {
    let mut host = Recorder::answering(bulk("done"));
    let script = "local t = {} for i = 1, 7999 do t[i] = 'a' .. i end
        return {redis.call('x', unpack(t, 1, 6999)), redis.call('x', 'key', unpack(t)),
          redis.pcall('x', nil, unpack(t))}";
    let refusal = "-ERR Lua redis lib command arguments must be strings or integers";
    assert_eq!(shown(&host.run(script)), format!("['done', 'done', {refusal}]"));
    let ends: Vec<_> = host.commands.iter().map(|(all, _)| (all.len(), all.last())).collect();
    assert_eq!(ends, [(7000, Some(&"a6999".into())), (8001, Some(&"a7999".into()))]);
}

#[test]
fn every_type_of_reply_returns_from_a_script_as_it_went_in() {
    let replies = [
        RespValue::Null,
        RespValue::Integer(-7),
        RespValue::Status(b"OK".into()),
        RespValue::Error(b"WRONGTYPE no".into()),
        RespValue::Array(vec![bulk("a\0b"), RespValue::Array(Vec::new())]),
        RespValue::Set(vec![bulk("member")]),
        RespValue::Map(vec![(bulk("field"), RespValue::Double(1.5))]),
        RespValue::Boolean(false),
        RespValue::BigNumber(b"123".into()),
        RespValue::Verbatim { format: *b"txt", text: b"text".into() },
    ];
    for reply in replies {
        let mut host = Recorder::answering(reply.clone());
        assert_eq!(host.run("redis.setresp(3) return redis.pcall('x')"), reply);
        assert_eq!(host.commands[0].1, Resp::Three);
    }
}

#[test]
fn a_null_is_false_in_resp2_and_nil_in_resp3() {
    let script = "local two = redis.call('x') redis.setresp(3)
        return {tostring(two), tostring(server.call('x'))}";
    assert_eq!(result(script), "['false', 'nil']");
}

#[test]
fn call_raises_an_error_that_pcall_returns() {
    let mut host = Recorder::answering(RespValue::Error(b"WRONGTYPE no".into()));
    assert_eq!(shown(&host.run("redis.call('x') return 1")), "-WRONGTYPE no");
    let script = "return {redis.pcall('x').err, select(2, pcall(redis.call, 'x'))}";
    assert_eq!(shown(&host.run(script)), "['WRONGTYPE no', 'WRONGTYPE no']");
}

#[test]
fn the_limit_of_the_server_cannot_be_caught() {
    let mut host = Recorder { reply: Err(Limit::Host), ..Recorder::answering(RespValue::Null) };
    assert_eq!(host.run_within(u64::MAX, "pcall(redis.pcall, 'x') return 1"), Err(Limit::Host));
}

#[test]
fn log_lines_and_questions_about_rights_reach_the_server() {
    let mut host = Recorder::answering(RespValue::Null);
    let script = "redis.log(redis.LOG_NOTICE, 'a', 1.5, {})
        return {redis.acl_check_cmd('get', 'k'), redis.acl_check_cmd('set', 'k', 1),
          select(2, pcall(redis.acl_check_cmd, 'unknown'))}";
    assert_eq!(shown(&host.run(script)), "[1, nil, 'ERR no such command']");
    assert_eq!((host.lines, host.commands), (vec![(2, "a 1.5".into())], Vec::new()));
}
