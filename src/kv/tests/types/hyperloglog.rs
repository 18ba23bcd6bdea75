//! HyperLogLogs. `tests/external/redis/differential.py` compares many more counts and strings with
//! Redis.

use std::ops::Range;

use super::{Client, check};

const SPARSE: &str = r"HYLL\x01\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80";
const DENSE: &str = r"HYLL\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x00\x80";

fn adding(key: &str, numbers: Range<usize>) -> String {
    numbers.fold(format!("PFADD {key}"), |line, number| line + &format!(" visitor{number}"))
}

#[test]
fn a_value_is_a_string_as_redis_writes_it_and_keeps_its_deadline() {
    check(&format!(
        r"PFADD h => :1
        PFADD h => :0
        PFCOUNT h => :0
        PEXPIRE h 100
        PFADD h a => :1
        PFADD h a => :0
        PFMERGE h none => OK
        GET h => {SPARSE}q\xa6\x84NW
        PTTL h => :97
        SET cached HYLL\x01\x00\x00\x00\x01\x00\x00\x00\x00\x00\x00\x00q\xa6\x84NW
        PFCOUNT cached => :1
        PFADD cached b
        PFCOUNT cached => :2"
    ));
}

#[test]
fn the_counts_are_those_of_redis_in_both_encodings() {
    let mut client = Client::new();
    for (numbers, count, header) in
        [(0..1000, 996, SPARSE), (1000..2000, 2008, DENSE), (2000..100_000, 99_474, DENSE)]
    {
        client.check(&adding("whole", numbers.clone()));
        assert!(!client.writes(&adding("whole", numbers.clone())));
        client.check(&adding("part", numbers));
        client.check(&format!(
            "PFCOUNT whole => :{count}
            PFCOUNT merged part => :{count}
            PFMERGE merged part
            DEL part"
        ));
        assert!(client.run("GET whole").starts_with(header));
        assert_eq!(client.run("GET merged"), client.run("GET whole"));
    }
}

#[test]
fn a_corrupt_value_is_refused_and_nothing_changes() {
    let invalid = "-WRONGTYPE Key is not a valid";
    let corrupt = "-INVALIDOBJ";
    let mut client = Client::new();
    client.check("PFADD good a");
    for (value, error) in [
        ("HYLL".to_owned(), invalid),
        (SPARSE.replace("01", "02"), invalid),
        (format!(r"{DENSE}\x7f\xff"), invalid),
        (SPARSE.to_owned(), corrupt),
        (format!(r"{SPARSE}\x7f"), corrupt),
        (format!(r"{SPARSE}\x7f\xfe"), corrupt),
        (format!(r"{SPARSE}\x7f\xfe\x83"), corrupt),
        (SPARSE.to_owned() + &r"\x7f\xff".repeat(140_000), corrupt),
    ] {
        client.check(&format!("SET bad {value}"));
        for line in ["PFADD bad a", "PFCOUNT bad", "PFMERGE good bad", "PFMERGE bad good"] {
            assert!(client.run(line).starts_with(error), "{line}: {value:.80}");
            assert!(!client.writes(line), "{line}: {value:.80}");
        }
    }
    client.check(&format!("SET bad {DENSE}{}", r"\xff".repeat(12_288)));
    assert!(client.run("PFCOUNT bad").starts_with(corrupt));
    // Every register has the highest rank, which stands for an infinite count.
    client.check(&format!("SET full {DENSE}{}", r"\xf3\x3c\xcf".repeat(4096)));
    client.check(&format!("PFCOUNT full => :{}", i64::MAX));
}

#[test]
fn a_merge_over_a_limit_stores_nothing() {
    let mut client = Client::new();
    client.check(&adding("h", 0..2000));
    let line = "PFMERGE new h h h h";
    for budget in [[1000, 99, 99_999], [99_999, 99, 9999]] {
        assert!(client.run_within(budget, line).starts_with('-'), "{budget:?}");
    }
    client.value_bytes_max = 9999;
    assert!(client.run(line).contains("TooBig"));
    client.check("EXISTS new => :0");
}
