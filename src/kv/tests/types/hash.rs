//! The commands of hashes.

use super::{Client, check};

#[test]
fn fields_are_set_read_and_deleted() {
    check(
        "HSET h b 1 a 2 b 3 => :2
        HMSET h c \"\" => OK
        HSET h a 1 b => -ERR wrong number of arguments for 'hset' command
        HSETNX h a 9 => :0
        HGETALL h => Map[b 3 a 2 c \"\"]
        HMGET h a x => [2 _]
        HKEYS h => [b a c]
        HVALS h => [3 2 \"\"]
        HSTRLEN h a => :1
        HEXISTS h c => :1
        HSCAN h 0 MATCH [ab] => [0 [b 3 a 2]]
        HDEL h a b x a => :2
        HRANDFIELD h -2 WITHVALUES => Pairs[c \"\" c \"\"]
        HDEL h c => :1
        TYPE h => +none
        SET s 1
        HSET s a 1 => -WRONGTYPE
        GET s => 1",
    );
}

#[test]
fn a_failed_increment_creates_and_changes_nothing() {
    check(
        "HINCRBYFLOAT h a inf => -ERR value is NaN or Infinity
        HINCRBY h a x => -NotInteger
        TYPE h => +none
        HINCRBY h a 9223372036854775807 => :9223372036854775807
        HINCRBY h a 1 => -Overflow
        HINCRBYFLOAT h b 0.1 => 0.1
        HINCRBYFLOAT h b 0.2 => 0.3
        HINCRBY h b 1 => -ERR hash value is not an integer",
    );
}

#[test]
fn only_a_change_counts_as_a_write() {
    let mut client = Client::new();
    assert!(client.writes("HSET h a 1") && client.writes("HSET h a 1"), "as in Redis");
    assert!(!client.writes("HSETNX h a 2") && !client.writes("HDEL h b"));
    assert!(!client.writes("HDEL absent a"));
}
