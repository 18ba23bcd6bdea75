//! The commands on bits. The expected outcomes are those of Redis.

use super::{Client, check};
use crate::kv::access::KeyAccess;
use crate::kv::bytes::Bytes;
use crate::kv::request::Call;

#[test]
fn single_bits_count_from_the_highest() {
    check(
        r"
        SETBIT s 1 1 => :0
        SETBIT s 1 1 => :1
        SETBIT s 23 0 => :0
        GET s => @\x00\x00
        GETBIT s 1 => :1
        GETBIT s 4294967295 => :0
        GETBIT s 4294967296 => -ERR bit offset is not an integer or out of range
        SETBIT s -1 2 => -ERR bit offset is not an integer or out of range
        SETBIT s 0 2 => -ERR bit is not an integer or out of range
        ZADD z 1 a => :1
        SETBIT z 0 1 => -WRONGTYPE
        GETBIT z 0 => -WRONGTYPE
        ",
    );
}

#[test]
fn counts_and_searches_take_ranges_of_bytes_or_bits() {
    check(
        r"
        SET s \xff\xf0\x00\x00\x00\x00\x00\x00\x00\x01\xff
        BITCOUNT s => :21
        BITCOUNT s 1 -2 => :5
        BITCOUNT s 5 9 BIT => :5
        BITCOUNT s 2 4 bit => :3
        BITCOUNT s 0 -99 => :8
        BITCOUNT s -98 -99 => :0
        BITCOUNT s 0 => -ERR syntax error
        BITCOUNT s 0 1 WORD => -ERR syntax error
        BITCOUNT none => :0
        BITPOS s 0 => :12
        BITPOS s 1 2 => :79
        BITPOS s 1 12 78 BIT => :-1
        BITPOS s 0 3 12 BIT => :12
        BITPOS s 0 -1 => :88
        BITPOS s 0 -1 -1 => :-1
        BITPOS s 0 11 => :-1
        BITPOS s 2 => -ERR The bit argument must be 1 or 0.
        BITPOS none 0 => :0
        BITPOS none 1 => :-1
        SETBIT long 70001 1 => :0
        BITPOS long 1 => :70001
        ",
    );
}

#[test]
fn bitop_pads_with_zeros() {
    check(
        r"
        SET a \x0f\xff
        SET b \x3c
        BITOP AND d a b => :2
        GET d => \x0c\x00
        BITOP or d b none a => :2
        GET d => ?\xff
        BITOP XOR a a b => :2
        GET a => 3\xff
        BITOP NOT d b => :1
        GET d => \xc3
        BITOP NOT d a b => -ERR BITOP NOT must be called with a single source key.
        BITOP NAND d a => -ERR syntax error
        ZADD z 1 a => :1
        BITOP OR d a z => -WRONGTYPE
        BITOP OR z none => :0
        EXISTS z => :0
        ",
    );
}

#[test]
fn fields_wrap_saturate_or_fail() {
    check(
        "
        BITFIELD s GET u8 0 => [:0]
        EXISTS s => :0
        BITFIELD s SET i8 #1 -100 GET u8 8 GET i5 6 INCRBY i8 8 -100 => [:0 :156 :4 :56]
        GET s => \\x008
        BITFIELD s OVERFLOW SAT INCRBY i8 8 100 INCRBY i8 8 -999 SET u4 0 -1 GET u4 0 => \
            [:127 :-128 :0 :15]
        BITFIELD s OVERFLOW FAIL INCRBY u4 0 1 INCRBY u4 0 -15 SET i1 40 1 => [_ :0 _]
        GET s => \\x00\\x80\\x00\\x00\\x00\\x00
        BITFIELD w SET i64 3 9223372036854775807 INCRBY i64 3 1 => [:0 :-9223372036854775808]
        BITFIELD w OVERFLOW SAT INCRBY i64 3 -1 INCRBY u63 4 -1 => [:-9223372036854775808 :0]
        BITFIELD_RO s GET u16 0 GET i1 999 => [:128 :0]
        BITFIELD_RO s SET u8 0 1 => -ERR BITFIELD_RO only supports the GET subcommand
        BITFIELD s GET u64 0 => \
            -ERR Invalid bitfield type. Use something like i16 u8. Note that u64 is not \
            supported but i64 is.
        BITFIELD s SET u8 0 1 GET u8 #536870912 => -ERR bit offset is not an integer or out of range
        BITFIELD s OVERFLOW NEVER => -ERR Invalid OVERFLOW type specified
        BITFIELD s SET x 0 => -ERR syntax error
        GET s => \\x00\\x80\\x00\\x00\\x00\\x00
        ",
    );
}

#[test]
fn a_string_grows_only_up_to_the_limit_and_keeps_its_deadline() {
    Client { value_bytes_max: 2, ..Client::new() }.check(
        "
        SETBIT s 15 1 => :0
        SETBIT s 16 0 => -ValueTooBig { bytes: 3, bytes_max: 2 }
        BITFIELD s SET u8 0 1 SET u8 9 0 => -ValueTooBig { bytes: 3, bytes_max: 2 }
        BITCOUNT s => :1
        SET long abc PX 1000
        SETBIT long 23 0 => :1
        PTTL long => :999
        ",
    );
}

#[test]
fn only_a_command_that_changes_a_bit_or_the_length_counts_as_a_write() {
    let mut client = Client::new();
    assert!(client.writes("SETBIT s 0 0"));
    assert!(!client.writes("SETBIT s 7 0"));
    assert!(!client.writes("BITFIELD s SET u4 0 0 INCRBY u4 4 16 GET u8 8"));
    assert!(client.writes("BITFIELD s SET u4 6 0"));
    assert!(client.writes("SETBIT s 7 1"));
}

#[test]
fn bitfield_needs_write_access_only_if_it_sets_or_increments() {
    let allows = |line: &str, may_read, may_write| {
        let call = Call::new(b"BITFIELD", line.split(' ').map(Bytes::from).collect(), 1);
        let is_given = |(_, access): (_, KeyAccess)| access.is_given_by(may_read, may_write);
        call.expect("a valid call").keys().all(is_given)
    };
    assert!(allows("set GET u8 0", true, false) && !allows("set GET u8 0", false, true));
    for line in ["k GET u8 0 set u8 0 1", "k incrby u8 0 1"] {
        assert!(
            allows(line, true, true) && !allows(line, true, false) && !allows(line, false, true)
        );
    }
}

#[test]
fn long_strings_are_charged_to_the_budget() {
    let mut client = Client::new();
    client.check("SETBIT s 99999 1");
    for (budget, error, lines) in [
        ([9, 99, 99_999], "-TOOBIG more", "BITCOUNT s,BITPOS s 1,BITOP NOT d s"),
        ([999, 99, 99], "-CreatesTooMuch", "BITOP NOT d s,SETBIT d 999 1"),
    ] {
        for line in lines.split(',') {
            let outcome = client.run_within(budget, line);
            assert!(outcome.starts_with(error), "{line}: {outcome}");
        }
    }
}
