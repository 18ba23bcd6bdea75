//! The commands of sorted sets. The expected outcomes are those of Redis.

use super::{Client, check};
use crate::kv::cluster::ClusterVersion;

#[test]
fn zadd_follows_its_options() {
    check(
        "
        ZADD z 1 a 2 b 3 a => :2
        ZADD z NX 9 a 4 c => :1
        ZADD z XX CH 5 c 6 d => :1
        ZADD z gt ch 1 a 7 b 0 e => :2
        ZADD z LT CH 1 a 8 b => :1
        ZADD z CH 1 a => :0
        ZRANGE z 0 -1 WITHSCORES => Scored[e 0 a 1 c 5 b 7]
        ZADD z INCR 0.5 a => Double[1.5]
        ZADD z INCR 0 a => Double[1.5]
        ZADD z GT INCR 0 a => _
        ZADD z NX INCR 1 a => _
        ZADD none XX INCR 1 a => _
        ZADD none XX 1 a => :0
        EXISTS none => :0
        ZINCRBY z inf a => Double[inf]
        ZINCRBY z -inf a => -ERR resulting score is not a number (NaN)
        ZADD z NX INCR -inf a => _
        ZINCRBY z -0 f => Double[-0]
        ZMSCORE z a f g => [Double[inf] Double[0] _]
        ZSCORE none a => _
        ZREM z a a g => :1
        ZCARD z => :4
        ",
    );
}

#[test]
fn zadd_checks_all_arguments_before_the_type() {
    check(
        "
        SET s v
        ZADD s NX XX 1 => -ERR syntax error
        ZADD s NX XX GT 1 a => -ERR XX and NX options at the same time are not compatible
        ZADD s GT LT 1 a => -ERR GT, LT, and/or NX options at the same time are not compatible
        ZADD s NX LT 1 a => -ERR GT, LT, and/or NX options at the same time are not compatible
        ZADD s INCR 1 a x b => -ERR INCR option supports a single increment-element pair
        ZADD s 1 a nan b => -ERR value is not a valid float
        ZADD s 1 a => -WRONGTYPE
        ZADD z 1 a x b => -ERR value is not a valid float
        EXISTS z => :0
        ",
    );
}

#[test]
fn ranges_select_by_rank_score_and_name() {
    check(
        r#"
        ZADD z -inf a 1 b 2 c 2 d 3 e inf f => :6
        ZRANGE z -2 99 => [e f]
        ZRANGE z 3 1 => []
        ZRANGE z 0 1 REV WITHSCORES => Scored[f inf e 3]
        ZREVRANGE z -2 -1 => [b a]
        ZRANGE z 0 1 LIMIT 5 -1 => [a b]
        ZRANGEBYSCORE z (1 3 => [c d e]
        ZRANGEBYSCORE z (-inf (inf LIMIT 1 2 => [c d]
        ZRANGEBYSCORE z -inf 1e999 LIMIT 4 -5 => [e f]
        ZRANGEBYSCORE z -inf inf LIMIT -1 2 => []
        ZRANGEBYSCORE z 3 1 => []
        ZREVRANGEBYSCORE z 3 (1 WITHSCORES LIMIT 1 5 => Scored[d 2 c 2]
        ZRANGE z (3 "" BYSCORE REV => [d c b]
        ZCOUNT z 2 2 => :2
        ZCOUNT z (2 2 => :0
        ZRANK z c => :2
        ZREVRANK z c WITHSCORE => [:3 Double[2]]
        ZRANK z x => _
        ZRANK z x WITHSCORE => _list
        ZADD n 0 "" 0 a 0 ab 0 b 0 \xff => :5
        ZRANGEBYLEX n - [a => ["" a]
        ZRANGEBYLEX n (a + LIMIT 1 9 => [b \xff]
        ZREVRANGEBYLEX n (b ( => [ab a]
        ZRANGE n + - BYLEX REV LIMIT 0 1 => [\xff]
        ZLEXCOUNT n + - => :0
        ZLEXCOUNT n [a (b => :2
        ZRANGESTORE copy z 3 1 BYSCORE REV LIMIT 0 2 => :2
        ZSCAN copy 0 => [0 [d 2 e 3]]
        ZRANGESTORE copy none 0 -1 => :0
        EXISTS copy => :0
        ZREMRANGEBYLEX n (a [b => :2
        ZREMRANGEBYSCORE z (1 2 => :2
        ZREMRANGEBYRANK z 1 -2 => :2
        ZRANGE z 0 -1 => [a f]
        ZREMRANGEBYRANK z 0 -1 => :2
        EXISTS z => :0
        "#,
    );
}

#[test]
fn a_range_checks_its_options_then_its_bounds_then_the_type() {
    check(
        "
        SET s v
        ZRANGE s x y REV REV => -ERR syntax error
        ZRANGE s x y BYSCORE BYLEX => -ERR syntax error
        ZREVRANGE s x y BYSCORE => -ERR syntax error
        ZRANGE s x y LIMIT x => -ERR syntax error
        ZRANGESTORE d s 0 1 WITHSCORES => -ERR syntax error
        ZRANGE s x y LIMIT 0 1 => \
            -ERR syntax error, LIMIT is only supported in combination with either BYSCORE or BYLEX
        ZRANGEBYLEX s x y WITHSCORES => \
            -ERR syntax error, WITHSCORES not supported in combination with BYLEX
        ZRANGE s 0 y => -NotInteger
        ZCOUNT s 0 nan => -ERR min or max is not a float
        ZREMRANGEBYLEX s - +a => -ERR min or max not valid string range item
        ZRANGE s 0 1 => -WRONGTYPE
        ZRANGESTORE d s 0 1 => -WRONGTYPE
        ZRANK s a b => -ERR syntax error
        ",
    );
}

#[test]
fn pops_take_from_either_end() {
    check(
        "
        ZADD z 1 a 2 b 3 c 4 d 5 e 6 f 7 g => :7
        ZPOPMIN z => [a Double[1]]
        ZPOPMAX z 2 => Scored[g 7 f 6]
        ZPOPMIN z -1 => -ERR value is out of range, must be positive
        ZPOPMIN z 1 1 => -ERR syntax error
        ZPOPMAX none => []
        SET s v
        ZPOPMIN s 0 => -WRONGTYPE
        ZMPOP 3 none z s MAX => [z [[e Double[5]]]]
        ZMPOP 2 s z MIN => -WRONGTYPE
        ZMPOP 0 z MIN => -ERR numkeys should be greater than 0
        ZMPOP 2 z MIN => -ERR syntax error
        ZMPOP 1 z MIN COUNT 0 => -ERR count should be greater than 0
        ZMPOP 1 z MIN COUNT 1 COUNT 1 => -ERR syntax error
        ZMPOP 1 z MIN COUNT 9 => [z [[b Double[2]] [c Double[3]] [d Double[4]]]]
        ZMPOP 1 z MIN => _list
        ",
    );
}

#[test]
fn random_members_repeat_only_with_a_negative_count() {
    check(
        "
        ZADD z 1 a => :1
        ZRANDMEMBER z => a
        ZRANDMEMBER z 3 => [a]
        ZRANDMEMBER z -2 WITHSCORES => Scored[a 1 a 1]
        ZRANDMEMBER z 1 WITHVALUES => -ERR syntax error
        ZRANDMEMBER none => _
        ZRANDMEMBER none -1 => []
        ",
    );
}

#[test]
fn sets_combine_with_weights() {
    check(
        "
        ZADD x 1 a 2 b 3 c => :3
        ZADD y 10 b 20 c 0 d => :3
        SADD set c d
        ZUNION 3 x y none WITHSCORES => Scored[d 0 a 1 b 12 c 23]
        ZUNION 2 x set WEIGHTS 2 5 AGGREGATE MAX WITHSCORES => Scored[a 2 b 4 d 5 c 6]
        ZINTER 2 x y AGGREGATE MIN WEIGHTS 1 -1 WITHSCORES => Scored[c -20 b -10]
        ZINTER 3 x y set WITHSCORES => Scored[c 24]
        ZINTER 2 x none => []
        ZDIFF 2 y set WITHSCORES => Scored[b 10]
        ZDIFF 2 set x WITHSCORES => Scored[d 1]
        ZDIFF 2 x x => []
        ZINTERCARD 2 x y LIMIT 0 => :2
        ZINTERCARD 2 x y LIMIT 1 => :1
        SET s v PX 100000
        ZDIFFSTORE s 2 x y => :1
        PTTL s => :-1
        ZUNIONSTORE x 2 x x => :3
        ZRANGE x 0 -1 WITHSCORES => Scored[a 2 b 4 c 6]
        ZINTERSTORE x 2 s y => :0
        EXISTS x => :0
        ",
    );
}

#[test]
fn scores_are_added_from_the_smallest_set_and_never_become_nan() {
    check(
        "
        ZADD large 1 m 0 a 0 b => :3
        ZADD medium 1e16 m 0 a => :2
        ZADD small -1e16 m => :1
        ZINTER 3 large medium small WITHSCORES => Scored[m 1]
        ZUNION 3 large medium small WITHSCORES => Scored[a 0 b 0 m 1]
        ZADD up inf m => :1
        ZUNION 2 up up WEIGHTS 1 -1 WITHSCORES => Scored[m 0]
        ZUNION 2 small up WEIGHTS 1 0 WITHSCORES => Scored[m -10000000000000000]
        ZINTER 2 small up WEIGHTS 1 0 WITHSCORES => Scored[m 0]
        ",
    );
}

#[test]
fn a_combination_checks_the_types_before_its_options() {
    check(
        "
        SET s v
        ZUNION 0 s => -ERR at least 1 input key is needed for 'zunion' command
        ZINTERSTORE d -1 s => -ERR at least 1 input key is needed for 'zinterstore' command
        ZUNION 2 s => -ERR syntax error
        ZUNION 1 s WEIGHTS x => -WRONGTYPE
        ZUNION 2 a b WEIGHTS x => -ERR syntax error
        ZUNION 1 a WEIGHTS x => -ERR weight value is not a float
        ZINTER 1 a AGGREGATE AVG => -ERR syntax error
        ZDIFF 1 a WEIGHTS 1 => -ERR syntax error
        ZUNIONSTORE d 1 a WITHSCORES => -ERR syntax error
        ZINTERCARD 1 a LIMIT -1 => -ERR LIMIT can't be negative
        ZINTER 1 a LIMIT 1 => -ERR syntax error
        ",
    );
}

#[test]
fn scores_are_parsed_and_printed_as_in_redis() {
    let mut client = Client::new();
    let same = "0.1 -2.5 1000000000000000000 4611686018427387904 5e+18 12345678901234567000 1e+100 \
        0.000015 1.5e-6 1e-7 0.00123456789 1.23456789e-4 1.234567123456789e+6 5e-324 inf -inf";
    let other = "+.5e+1=5 5.=5 -0=0 INFINITY=inf 0x10=16 -0X.8p3=-4 0e999999999999=0 \
        0x1.00000000000008p0=1 0x1.00000000000008000000000000000000000000001=1.0000000000000002";
    for word in same.split(' ').chain(other.split(' ')) {
        let (given, printed) = word.split_once('=').unwrap_or((word, word));
        client.check(&format!("DEL z\nZADD z {given} m\nZSCORE z m => Double[{printed}]"));
    }
    for word in
        r#""" . 1e 0x 0x1p \x201 1\x20 1\x00 --1 infin nan 1e400 1e-400 0x1p9999"#.split(' ')
    {
        client.check(&format!("ZADD z {word} m => -ERR value is not a valid float"));
    }
}

#[test]
fn only_a_command_that_changes_or_replaces_a_set_counts_as_a_write() {
    let mut client = Client::new();
    client.check("ZADD z 1 a 2 b 3 c");
    for line in [
        "ZADD z 1 a",
        "ZADD z NX 2 a",
        "ZINCRBY z 0 a",
        "ZREM z x",
        "ZREMRANGEBYSCORE z 7 9",
        "ZPOPMIN z 0",
        "ZINTERSTORE none 2 z none",
    ] {
        assert!(!client.writes(line), "{line}");
    }
    for line in ["ZADD z 0 a", "ZREM z c", "ZUNIONSTORE z 1 z", "ZPOPMAX z", "ZDIFFSTORE z 2 z z"] {
        assert!(client.writes(line), "{line}");
    }
}

#[test]
fn a_command_that_exceeds_its_budget_is_refused_and_loses_no_member() {
    let mut client = Client::new();
    client.check("ZADD z 1 a 2 b 3 c 4 d");
    for (budget, error, lines) in [
        ([2, 999, 999], "-TOOBIG more", "ZINTERCARD 1 z,ZUNIONSTORE z 1 z,ZREMRANGEBYRANK z 0 2"),
        ([999, 30, 999], "-ReplyTooBig", "ZPOPMIN z 2,ZMPOP 1 z MAX COUNT 2,ZRANDMEMBER z -9"),
        (
            [999, 999, 10],
            "-CreatesTooMuch",
            "ZRANGESTORE z z 0 1,ZINTERSTORE z 1 z,ZDIFFSTORE z 1 z",
        ),
    ] {
        for line in lines.split(',') {
            let outcome = client.run_within(budget, line);
            assert!(outcome.starts_with(error), "{line}: {outcome}");
            client.check("ZCARD z => :4");
        }
    }
}

#[test]
fn a_log_entry_has_noscores_from_version_9() {
    for (version, expected) in
        [(ClusterVersion::V8, "[:1 -ERR syntax error]"), (ClusterVersion::V9, "[:1 [0 [a]]]")]
    {
        let mut client = Client { server: super::Server::raised_to(version), ..Client::new() };
        assert_eq!(super::render(&client.lines("ZADD z 1 a; ZSCAN z 0 NOSCORES")), expected);
    }
}
