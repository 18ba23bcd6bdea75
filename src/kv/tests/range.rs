//! RANGE and PREFIX: a reply that a limit has cut short never looks like a complete one.

use super::*;
use crate::config::limits::{
    ENTRY_REPLY_BYTES_MAX, QUERY_WORK_MAX, RANGE_BYTES_MAX, RANGE_PAIRS_MAX, TRANSACTION_WORK_MAX,
    UNPAGED_RANGE_PAIRS_MAX,
};
use crate::kv::request::range::cursor_start;

fn name(number: usize) -> Bytes {
    bytes(&format!("k{number:05}"))
}

fn fill(mut server: Server, keys: usize, value_bytes: usize) -> Server {
    let value = Bytes::from(vec![b'x'; value_bytes]);
    let pairs = (0..keys).map(|number| (name(number), value.clone())).collect();
    server.write(Command::SetMany { pairs, if_absent: false });
    server
}

fn range(from: Bytes, limit: RangeLimit) -> Query {
    Query::Range { from, to: None, limit }
}

fn in_transaction(server: &mut Server, query: Query) -> Reply {
    let operations = vec![Statement::from(query)];
    match server.write(Proposal::transaction(Vec::new(), operations)) {
        Reply::List(mut outcomes) => outcomes.remove(0),
        other => panic!("the transaction failed: {other:?}"),
    }
}

/// The number of pairs in a reply without a cursor.
fn pairs(outcome: Reply) -> Result<usize, Reply> {
    match outcome {
        Reply::List(list) => Ok(list.len() / 2),
        error => Err(error),
    }
}

/// Follows the cursors to the end. Returns the keys, and the number of pages.
fn follow(pairs_max: usize, mut run: impl FnMut(Query) -> Reply) -> (Vec<Reply>, usize) {
    let mut keys = Vec::new();
    let mut pages = 0;
    let mut cursor = bytes("0");
    loop {
        let from = cursor_start(&cursor).expect("a valid cursor");
        let page = run(range(from, RangeLimit::Page(pairs_max)));
        let Reply::List(page) = page else { panic!("not a page: {page:?}") };
        let [Reply::Value(next), Reply::List(list)] = &page[..] else { panic!("{page:?}") };
        assert!(list.len() <= 2 * pairs_max);
        keys.extend(list.iter().step_by(2).cloned());
        pages += 1;
        cursor = next.clone();
        if cursor == bytes("0") {
            return (keys, pages);
        }
    }
}

#[test]
fn a_reply_without_a_cursor_is_complete_or_an_error() {
    type Run = fn(&mut Server, Query) -> Reply;
    for version in versions_since(ClusterVersion::V6) {
        for (run, bytes_max) in
            [(Server::query as Run, V1_REPLY_BYTES_MAX), (in_transaction, ENTRY_REPLY_BYTES_MAX)]
        {
            let count = |server: &mut Server, limit| pairs(run(server, range(bytes(""), limit)));
            let mut large = fill(Server::raised_to(version), 100, bytes_max / 80);
            assert_eq!(count(&mut large, RangeLimit::First(50)), Ok(50));
            let too_big = Err(Reply::reply_too_big(bytes_max));
            assert_eq!(count(&mut large, RangeLimit::First(90)), too_big);
            assert_eq!(count(&mut large, RangeLimit::All), too_big);

            let keys_max = UNPAGED_RANGE_PAIRS_MAX;
            let mut many = fill(Server::raised_to(version), keys_max, 1);
            assert_eq!(count(&mut many, RangeLimit::All), Ok(keys_max));
            many.write(set("z", ""));
            assert_eq!(count(&mut many, RangeLimit::All), Err(Reply::too_many_keys(keys_max)));
        }
    }
}

#[test]
fn cursors_visit_every_key_once_whichever_limit_ends_a_page() {
    for (keys, value_bytes, pairs_max, pages) in [
        (0, 1, 5, 1),
        (10, 1, 5, 2),
        (11, 1, 5, 3),
        (RANGE_PAIRS_MAX + 1, 1, RANGE_PAIRS_MAX, 2),
        (5, RANGE_BYTES_MAX / 3, 50, 3),
        (2, RANGE_BYTES_MAX, 50, 2),
    ] {
        let expected = ((0..keys).map(name).map(Reply::Value).collect(), pages);
        for server in
            [ClusterVersion::V1, ClusterVersion::V6, ClusterVersion::LATEST].map(Server::at)
        {
            let mut server = fill(server, keys, value_bytes);
            assert_eq!(follow(pairs_max, |query| server.query(query)), expected);
            assert_eq!(follow(pairs_max, |query| in_transaction(&mut server, query)), expected);
        }
    }
}

#[test]
fn a_long_run_of_expired_keys_does_not_look_like_the_end() {
    let with_expired_keys = |mut server: Server| {
        let expiring = (0..TRANSACTION_WORK_MAX + QUERY_WORK_MAX).map(|it| format!("k{it:05}"));
        let operations = expiring.map(|key| Statement::from(set_for(&key, "", 5))).collect();
        server.write(Proposal::transaction(Vec::new(), operations));
        server.write(set("z", "v"));
        server.now_ms += 10;
        server.write(delete("absent")); // advances log time, and removes few of the expired keys
        server
    };
    let all = || range(bytes(""), RangeLimit::All);
    for version in versions_since(ClusterVersion::V6) {
        let mut server = with_expired_keys(Server::raised_to(version));
        assert_eq!(pairs(server.query(all())), Ok(1));
        assert_eq!(pairs(in_transaction(&mut server, all())), Ok(1));
        assert_eq!(follow(10, |query| server.query(query)), (vec![value("z")], 4));
        assert_eq!(follow(10, |query| in_transaction(&mut server, query)), (vec![value("z")], 1));
    }

    // At version 1, a transaction may not visit that many keys.
    let mut server = with_expired_keys(Server::at(ClusterVersion::V1));
    for query in [all(), range(bytes(""), RangeLimit::Page(10))] {
        let too_many = Reply::too_many_keys(TRANSACTION_WORK_MAX);
        assert_eq!(in_transaction(&mut server, query), too_many);
    }
}

/// Servers that support only version 1 charge a page of 1 MiB for each range, and so decide that
/// the GETDEL does not fit in the reply.
#[test]
fn at_version_1_a_cut_range_is_an_error_but_uses_up_the_reply_as_before() {
    for limit in [RangeLimit::All, RangeLimit::Page(1)] {
        let mut server = fill(Server::at(ClusterVersion::V1), 30, 100_000);
        let mut operations = vec![Statement::from(range(bytes(""), limit)); 4];
        operations
            .extend([0, 1].map(|it| Statement::from(Command::GetAndDelete { key: name(it) })));
        let outcome = server.write(Proposal::transaction(Vec::new(), operations));
        let Reply::List(outcomes) = outcome else { panic!("{outcome:?}") };
        let is_error = outcomes[0] == Reply::reply_too_big(RANGE_BYTES_MAX);
        assert_eq!(is_error, limit == RangeLimit::All);
        assert_eq!(server.query(Query::Count), Reply::Integer(29));
    }
    let mut server = fill(Server::at(ClusterVersion::V1), RANGE_PAIRS_MAX + 1, 1);
    let outcome = in_transaction(&mut server, range(bytes(""), RangeLimit::All));
    assert_eq!(outcome, Reply::too_many_keys(RANGE_PAIRS_MAX));
}
