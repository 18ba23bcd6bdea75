//! The meaning of a log: the outcome of each entry, the state hash after it, and the snapshot of
//! the final state.

use raft_server::internals::config::limits::FLUSHED_KEYS_MAX;
use raft_server::internals::kv::StateMachine;
use raft_server::internals::kv::bytes::Bytes;
use raft_server::internals::kv::cluster::ClusterVersion;
use raft_server::internals::kv::database::Database;
use raft_server::internals::kv::reply::{Error, InvalidRequest, Refused, Reply, Unknown};
use raft_server::internals::kv::request::{
    Action, Call, Command, Proposal, RequestId, ScriptAction, ScriptCall, Statement, encoding,
};
use raft_server::internals::kv::snapshot::{self, Restore};

use super::{Differences, from_hex, lines, pinned, pins, writes};

/// Applies the entries of a golden log, whose format `log_v1.txt` describes.
pub fn replay(name: &str, differences: &mut Differences) -> StateMachine {
    let mut machine = StateMachine::default();
    for line in lines(&format!("log_{name}.txt")) {
        let (entry, pinned) = line.split_once(" => ").expect("an entry and its result");
        let outcome = apply(&mut machine, entry);
        let result = format!("{:016x} {outcome}", machine.state_hash());
        if result != pinned {
            differences.0.push(format!("{entry}\n  pinned  {pinned}\n  written {result}"));
        }
    }
    machine
}

fn apply(machine: &mut StateMachine, entry: &str) -> String {
    let words: Vec<&str> = entry.splitn(3, ' ').collect();
    let index = machine.applied_index() + 1;
    let time_ms = words[0].parse().expect("a time");
    let command = match words[1..] {
        ["no-op"] => {
            machine.apply_leader_entry(index, time_ms, None, &mut Vec::new());
            return "-".to_owned();
        }
        ["control", json] => encoding::encode_control(&serde_json::from_str(json).expect(json)),
        [header, json] => {
            let (header, revision) = header.split_once('@').unwrap_or((header, "0"));
            let revision = revision.parse().expect("a revision");
            let numbers: Vec<u64> = header.split('/').flat_map(str::parse).collect();
            let [server, incarnation, sequence, low_water_mark] = numbers[..] else {
                panic!("{header} is not four numbers")
            };
            let request = RequestId { server: server as u32, incarnation, sequence };
            let mut command = match json.split_once(' ') {
                Some(("users", json)) => {
                    encoding::encode_user_change(&serde_json::from_str(json).expect(json), revision)
                }
                Some(("proposal", json)) => {
                    encoding::encode(&writes::parse_general(json), revision)
                }
                Some(("call", words)) => encoding::encode(&call(words), revision),
                Some(("draining", words)) => draining(words),
                Some(("limited", words)) => limited(words),
                Some(("holding", words)) => holding(words),
                Some(("confirming", words)) => confirming(words),
                Some(("eval", json)) => encoding::encode(&eval(json), revision),
                Some(("full", json)) => encoding::encode(&eval_on_full_store(json), revision),
                Some(("function", json)) => encoding::encode(&function(json), revision),
                Some(("fcall", json)) => encoding::encode(&fcall(json), revision),
                _ => writes::encode_version_1(json, revision),
            };
            encoding::tag(&mut command, request, low_water_mark);
            command
        }
        _ => panic!("{entry} is not an entry"),
    };
    let body = encoding::decode(&command).expect(entry);
    let applied = machine.apply_body(index, time_ms, body, &mut Vec::new());
    applied.and_then(|it| it.reply).map_or("-".to_owned(), |reply| show(&reply))
}

/// The notation of the golden logs. It follows the form in which a reply is stored, and does not
/// depend on the names in the code.
fn show(reply: &Reply) -> String {
    let list = |mark: Option<String>, items: &[Reply]| {
        let items: Vec<String> = mark.into_iter().chain(items.iter().map(show)).collect();
        format!("List([{}])", items.join(", "))
    };
    if let Some((shape, items)) = reply.marked() {
        return list(Some(format!("Text({:?})", shape.mark())), &items);
    }
    match reply {
        Reply::Ok => "Done".to_owned(),
        Reply::NullList => "Aborted".to_owned(),
        Reply::List(items) => list(None, items),
        Reply::Error(error) => show_error(error),
        other => format!("{other:?}"),
    }
}

/// An error's name is pinned, and its wording is not.
fn show_error(error: &Error) -> String {
    match error {
        Error::Invalid(InvalidRequest::ExpireTime { command: None }) => "BadDeadline".to_owned(),
        Error::Invalid(InvalidRequest::ValueTooBig { bytes, bytes_max }) => {
            format!("TooBig {{ bytes: {bytes}, bytes_max: {bytes_max} }}")
        }
        Error::Invalid(InvalidRequest::Users(error)) => format!("{error:?}"),
        Error::Invalid(error) => format!("{error:?}"),
        Error::Refused(Refused::RightsChanged) => "Revoked".to_owned(),
        Error::Unknown(error @ (Unknown::OnceUnknownClient | Unknown::OnceForgotten { .. })) => {
            format!("{error:?}")
        }
        other => format!("{other:?}"),
    }
}

/// Parses `DATABASE [ONCE CLIENT SEQUENCE] NAME ARGUMENT…`. An argument `hex:…` is binary.
fn call(line: &str) -> Proposal {
    let words: Vec<&str> = line.split(' ').collect();
    let database = words[0].parse().ok().and_then(Database::new).expect("a database");
    let statement = |words: &[&str]| {
        let argument = |word: &&str| match word.strip_prefix("hex:") {
            Some(hex) => Bytes::from(from_hex(hex)),
            None => Bytes::from(*word),
        };
        let arguments = words[1..].iter().map(argument).collect();
        let call = Call::new(words[0].as_bytes(), arguments, 100).expect(line);
        Statement { database, action: Action::Call(call) }
    };
    match &words[1..] {
        ["ONCE", client, sequence, rest @ ..] => Proposal::Once {
            client: Bytes::from(*client),
            sequence: sequence.parse().expect("a sequence number"),
            statement: statement(rest),
        },
        words => Proposal::Single(statement(words)),
    }
}

/// Encodes `STORE_BYTES RESERVE_BYTES CALL`. This pins the bytes of the annotation too.
fn draining(line: &str) -> byteview::ByteView {
    let words: Vec<&str> = line.splitn(3, ' ').collect();
    let [limit, reserve] = [words[0], words[1]].map(|it| it.parse::<u64>().expect("a size"));
    annotated((0x7b_u8, limit, reserve), words[2])
}

/// The same for `DATABASE DATABASE_BYTES RESERVE_BYTES CALL`, in a store without a limit.
fn limited(line: &str) -> byteview::ByteView {
    let words: Vec<&str> = line.splitn(4, ' ').collect();
    let limit: [u64; 3] = std::array::from_fn(|at| words[at].parse().expect("a number"));
    annotated((0x78_u8, vec![limit], 0x7b_u8, u64::MAX, 0_u64), words[3])
}

/// The same for `NUMBER[,CONFIRMED…] CALL`.
fn holding(line: &str) -> byteview::ByteView {
    let (numbers, call) = split_numbers(line);
    annotated((0x7a_u8, numbers[0], &numbers[1..]), call)
}

/// The same for `CONFIRMED[,CONFIRMED…] CALL`.
fn confirming(line: &str) -> byteview::ByteView {
    let (numbers, call) = split_numbers(line);
    annotated((0x79_u8, numbers), call)
}

fn split_numbers(line: &str) -> (Vec<u64>, &str) {
    let (numbers, call) = line.split_once(' ').expect("numbers and a call");
    (numbers.split(',').map(|it| it.parse().expect("a number")).collect(), call)
}

fn annotated(annotation: impl serde::Serialize, line: &str) -> byteview::ByteView {
    let prefix = postcard::to_vec(&annotation).expect("memory");
    let plain = encoding::encode(&call(line), 0);
    let (header, proposal) = plain.split_at(pinned("commands.txt", "request-header").len());
    [header, &prefix, proposal].concat().into()
}

fn eval(json: &str) -> Proposal {
    let (text, keys, arguments) = serde_json::from_str(json).expect(json);
    script(ScriptAction::Run(Box::new(ScriptCall::of_text(text, keys, arguments))))
}

fn eval_on_full_store(json: &str) -> Proposal {
    let (text, keys, arguments) = serde_json::from_str(json).expect(json);
    let mut call = serde_json::json!(ScriptCall::of_text(text, keys, arguments));
    call["limits"]["store_bytes_max"] = 1.into();
    call["limits"]["reserve_bytes"] = 8000.into();
    script(ScriptAction::Run(serde_json::from_str(&call.to_string()).expect(json)))
}

fn fcall(json: &str) -> Proposal {
    let (name, keys, arguments) = serde_json::from_str(json).expect(json);
    script(ScriptAction::Run(Box::new(ScriptCall::of_function(name, keys, arguments))))
}

fn function(json: &str) -> Proposal {
    script(ScriptAction::Function(serde_json::from_str(json).expect(json)))
}

fn script(action: ScriptAction) -> Proposal {
    Proposal::Single(Statement { database: Database::FIRST, action: Action::Script(action) })
}

fn items(machine: &StateMachine) -> Vec<Vec<u8>> {
    let mut items = Vec::new();
    let written = snapshot::write(machine, &mut |item: &[u8]| {
        items.push(item.to_vec());
        Ok::<(), ()>(())
    });
    written.expect("writing to memory cannot fail");
    items
}

fn restore(items: &[Vec<u8>]) -> StateMachine {
    let mut restore = Restore::default();
    items.iter().for_each(|item| restore.item(item).expect("a valid item"));
    restore.finish().expect("a complete snapshot")
}

fn records(file: &str) -> Vec<u8> {
    pins(file).into_iter().flat_map(|pin| pin.bytes).collect()
}

#[test]
fn a_log_of_each_cluster_version_keeps_its_results_and_its_snapshot() {
    let mut differences = Differences::default();
    let names = [
        "v1",
        "v6",
        "v6_time",
        "v6_users",
        "v6_roster",
        "v6_types",
        "v7",
        "v7_dump",
        "v6_replies",
        "v7_replies",
        "v7_pops",
        "v7_patched",
        "v8",
        "v8_leases",
        "v9_fields",
        "v9_geo",
        "v9",
        "v9_functions",
        "v10",
        "v6_rules",
        "v7_rules",
        "v8_rules",
        "v9_rules",
    ];
    assert!(names.contains(&&*format!("v{}", ClusterVersion::LATEST)), "add a log for it");
    for name in names {
        let machine = replay(name, &mut differences);
        assert!(name.starts_with(&format!("v{}", machine.cluster().version())));
        let file = format!("snapshot_{name}.txt");
        if differences.compare(&file, &items(&machine).concat(), &records(&file)) {
            assert_eq!(restore(&[records(&file)]), machine);
        }
    }
    differences.assert_none();
}

/// This reply needs more keys than a golden log can hold, so only its record is pinned.
#[test]
#[cfg_attr(not(full_tests), ignore = "heavy: set RAFT_TEST_FULL=1")]
fn the_cached_refusal_of_a_large_flush_keeps_its_bytes() {
    let pair = |key: usize| (Bytes::from(key.to_string()), Bytes::from(""));
    let fill =
        Command::SetMany { pairs: (0..=FLUSHED_KEYS_MAX).map(pair).collect(), if_absent: false };
    let mut machine = StateMachine::default();
    let flush = writes::once("c".into(), 1, Command::Flush);
    for (sequence, write) in (1..).zip([writes::single(fill), flush]) {
        let mut command = encoding::encode(&write, 0);
        encoding::tag(&mut command, RequestId { server: 1, incarnation: 1, sequence }, sequence);
        let body = encoding::decode(&command).expect("a valid entry");
        machine.apply_body(sequence, 0, body, &mut Vec::new());
    }
    let items = items(&machine);
    let records = records("snapshot_replies.txt");
    let all = items.concat();
    let mut differences = Differences::default();
    differences.compare("snapshot_replies.txt", &all[all.len() - records.len()..], &records);
    differences.assert_none();
    assert_eq!(restore(&items).state_hash(), machine.state_hash());
}
