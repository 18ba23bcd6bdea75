//! The commands of lists, and SORT.

use super::{Client, check};

#[test]
fn both_ends_are_pushed_and_popped() {
    check(
        "LPUSHX l a => :0
        LPOP l 1 => _list
        LPUSH l b a => :2
        RPUSHX l c d e => :5
        LPOP l 0 => []
        LPOP l -1 => -ERR value is out of range, must be positive
        RPOP l 2 => [e d]
        LMPOP 2 absent l LEFT COUNT 2 => [l [a b]]
        LPOP l => c
        TYPE l => +none",
    );
}

#[test]
fn elements_are_found_by_index_and_by_value() {
    check(
        "RPUSH l a b a a c a
        LRANGE l -100 1 => [a b]
        LRANGE l 0 -100 => []
        LINDEX l -6 => a
        LINDEX l -7 => _
        LSET l 6 x => -ERR index out of range
        LSET absent 0 x => -NoSuchKey
        LPOS l a RANK -2 COUNT 0 => [:3 :2 :0]
        LPOS l c MAXLEN 4 => _
        LINSERT l AFTER c d => :7
        LINSERT l BEFORE x d => :-1
        LREM l -3 a => :3
        LRANGE l 0 -1 => [a b c d]
        LTRIM l 1 -2 => OK
        LRANGE l 0 -1 => [b c]
        LTRIM l 1 0 => OK
        TYPE l => +none",
    );
}

#[test]
fn a_move_loses_neither_its_element_nor_a_deadline() {
    let mut client = Client::new();
    client.check(
        "RPUSH l a
        SET s 1
        RPOPLPUSH l s => -WRONGTYPE
        PEXPIRE l 4
        LMOVE l l LEFT RIGHT => a
        LRANGE l 0 -1 => [a]",
    );
    client.server.now_ms += 4;
    client.check(
        "RPUSH m a b c
        TYPE l => +none
        LMOVE m m LEFT LEFT => a
        RPOPLPUSH m m => c
        LMOVE m l LEFT RIGHT => c
        LRANGE m 0 -1 => [a b]",
    );
}

#[test]
fn sort_orders_by_number_text_or_other_keys() {
    check(
        "RPUSH l 10 9 2
        SORT l => [2 9 10]
        SORT_RO l ALPHA DESC LIMIT 1 5 => [2 10]
        SORT l BY nosort DESC LIMIT 0 2 => [2 9]
        SET w:9 -1
        HSET h:2 name two
        SORT l BY w:* GET # GET h:*->name => [9 _ 10 _ 2 two]
        SORT l GET h:*->name STORE out => :3
        LRANGE out 0 -1 => [two \"\" \"\"]
        SORT out => -ERR One or more scores can't be converted into double
        SORT_RO l STORE out => -ERR syntax error
        SORT h:2 => -WRONGTYPE",
    );
}
