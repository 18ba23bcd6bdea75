//! INCRBYFLOAT and LCS. The expected outcomes are those of Redis on x86-64.

use super::check;

#[test]
fn incrbyfloat_adds_with_a_64_bit_significand() {
    check(
        r#"
        INCRBYFLOAT a 0.1 => 0.1
        INCRBYFLOAT a 0.2 => 0.3
        INCRBYFLOAT a -0.3 => 0
        INCRBYFLOAT a 5.0e3 => 5000
        INCRBYFLOAT a 0.1 => 5000.10000000000000009
        INCRBYFLOAT b 18446744073709551615 => 18446744073709551615
        INCRBYFLOAT b 2 => 18446744073709551616
        INCRBYFLOAT c -1e40 => "-9999999999999999999783686092270256259072"
        INCRBYFLOAT d 0x1p-18 => 0.00000381469726562
        INCRBYFLOAT e 0x3p-18 => 0.00001144409179688
        INCRBYFLOAT f -1e-4940 => 0
        INCRBYFLOAT f 1e-5000 => -ERR value is not a valid float
        INCRBYFLOAT f 1e5000 => -ERR value is not a valid float
        INCRBYFLOAT f 1e99999999999999999999 => -ERR value is not a valid float
        INCRBYFLOAT f 0e99999999999999999999 => 0
        INCRBYFLOAT f \x201 => -ERR value is not a valid float
        INCRBYFLOAT f nan => -ERR value is not a valid float
        INCRBYFLOAT f inf => -ERR increment would produce NaN or Infinity
        SET g 1.1e4932
        INCRBYFLOAT g 1e4932 => -ERR increment would produce NaN or Infinity
        SET s 1\x20
        INCRBYFLOAT s 1 => -ERR value is not a valid float
        ZADD z 1 a => :1
        INCRBYFLOAT z x => -WRONGTYPE
        "#,
    );
}

#[test]
fn lcs_reports_the_subsequence_that_redis_chooses() {
    check(
        r#"
        SET a ohmytext
        SET b mynewtext
        LCS a b => mytext
        LCS a b LEN => :6
        LCS a b IDX => Map[matches [[[:4 :7] [:5 :8]] [[:2 :3] [:0 :1]]] len :6]
        LCS a b IDX MINMATCHLEN 4 WITHMATCHLEN => Map[matches [[[:4 :7] [:5 :8] :4]] len :6]
        LCS a none => ""
        SET c ab
        SET d ba
        LCS c d => b
        LCS a b LEN IDX => -ERR If you want both the length and indexes, please just use IDX.
        LCS a b MINMATCHLEN => -ERR syntax error
        ZADD z 1 a => :1
        LCS a z => -ERR The specified keys must contain string values
        "#,
    );
}

#[test]
fn a_digit_far_behind_a_tie_decides_the_rounding() {
    let tie = format!("18446744073709551617.{}", "0".repeat(5000));
    check(&format!(
        "
        INCRBYFLOAT a {tie} => 18446744073709551616
        INCRBYFLOAT b {tie}1 => 18446744073709551618
        INCRBYFLOAT c {tie}{:0>99} => -ERR value is not a valid float
        ",
        0,
    ));
}

#[test]
fn incrbyfloat_keeps_the_deadline() {
    check("SET a 1 PX 1000\nINCRBYFLOAT a 1.5 => 2.5\nPTTL a => :999");
}

#[test]
fn lcs_refuses_strings_that_would_take_too_long() {
    check(
        "
        SETBIT a 99999 1
        LCS a a => -ERR the strings are too long for LCS: \
            the product of their lengths may be at most 134217728
        ",
    );
}

#[test]
fn increx_adds_within_its_bounds_and_starts_a_window_once() {
    check(
        "INCREX n UBOUND 2 PX 9000 ENX => [:1 :1]
         INCREX n UBOUND 2 PX 9000 ENX => [:2 :1]
         INCREX n UBOUND 2 PX 9000 ENX => [:2 :0]
         PTTL n => :8998
         INCREX n BYINT -9 LBOUND 0 SATURATE PERSIST => [:0 :-2]
         PTTL n => :-1
         INCREX n NX => [:0 :0]
         INCREX absent XX => [:0 :0]
         INCREX absent UBOUND 0 => [:0 :0]
         EXISTS absent => :0
         INCREX n BYINT 9223372036854775807 => [:9223372036854775807 :9223372036854775807]
         INCREX n => [:9223372036854775807 :0]
         INCREX n LBOUND 2 UBOUND 1 => -ERR LBOUND can't be greater than UBOUND
         INCREX n ENX => -ERR ENX flag requires an expiration
         INCREX n EX 0 => -ERR invalid expire time in 'increx' command
         INCREX f BYFLOAT 2.5 UBOUND 1.5 SATURATE
         GET f => 1.5
         INCREX f => -NotInteger",
    );
}

#[test]
fn msetex_sets_all_keys_with_their_expiry_or_none() {
    check(
        "MSETEX 2 a 1 b 2 NX PX 9000 => :1
         PTTL b => :9000
         MSETEX 2 c 3 b 3 NX => :0
         MSETEX 2 b 3 c 3 XX => :0
         MSETEX 2 b 3 c 3 EX 0 => -ERR invalid expire time in 'msetex' command
         MSETEX 2 b 3 c => -ERR wrong number of key-value pairs
         MSETEX 1 b 3 EX x KEEPTTL => -ERR syntax error
         GET b => 2
         MSETEX 2 b 4 c 4 KEEPTTL => :1
         PTTL b => :8994
         PTTL c => :-1
         MSETEX 2 a 5 b 5 PXAT 1 => :1
         EXISTS a b c => :1",
    );
}

#[test]
fn delifeq_deletes_only_an_equal_string() {
    check(
        "SET k v
         DELIFEQ k w => :0
         DELIFEQ k v => :1
         DELIFEQ k v => :0
         RPUSH k v
         DELIFEQ k v => -WRONGTYPE",
    );
}
