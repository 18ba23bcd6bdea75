//! Tests of states, sentences, recordings and pages.

use serde_json::{Value, json};

use super::*;
use crate::raft::event::{Event, StepDownReason, VoteRefusal};
use crate::raft::quorum::Membership;
use crate::raft::types::{
    Entry, EntryId, HardState, Index, Payload, ServerId, SnapshotId, Term, Timestamp,
};
use crate::raft::{Options, Raft, Recovered};

const N1: ServerId = ServerId(1);
const N2: ServerId = ServerId(2);

fn snapshot_at(term: u64, index: u64) -> SnapshotId {
    SnapshotId { last: EntryId::new(Term(term), Index(index)), timestamp: Timestamp(0) }
}

/// A follower among three, whose log has these terms after the snapshot.
fn follower(snapshot: SnapshotId, terms: &[u64]) -> Raft {
    let entry = |(index, &term)| Entry {
        id: EntryId::new(Term(term), Index(index)),
        timestamp: Timestamp(0),
        payload: Payload::Noop,
    };
    let entries = (snapshot.last.index.0 + 1..).zip(terms).map(entry).collect();
    let hard_state = HardState { current_term: Term(100), voted_for: Some(N2) };
    let recovered = Recovered { hard_state, snapshot, snapshot_bytes: 1, entries };
    Raft::new(N1, Membership::new([1, 2, 3].map(ServerId)), Options::default(), recovered, 0)
}

fn show(recorder: &mut Recorder, raft: &Raft) {
    let state = (ServerState::of(raft), raft.log());
    recorder.server(state, Condition::Up, Vec::new(), &|_| String::new());
    recorder.end_step(0);
}

#[test]
fn a_state_has_the_terms_of_the_log_after_its_snapshot() {
    let state = json!(ServerState::of(&follower(snapshot_at(2, 10), &[2, 2, 5, 7, 7])));
    let range = |term, first, last| json!({"term": term, "first": first, "last": last});
    assert_eq!(state["terms"], json!([range(2, 11, 12), range(5, 13, 13), range(7, 14, 15)]));
    assert_eq!(state["snapshot"], json!({"index": 10, "term": 2}));
    let numbers = ["term", "voted_for", "first_index", "commit_index", "last_index"];
    assert_eq!(numbers.map(|name| state[name].clone()), [100, 2, 11, 10, 15].map(Value::from));

    let terms: Vec<u64> = (1..=50).collect();
    let state = json!(ServerState::of(&follower(SnapshotId::NONE, &terms)));
    assert_eq!((&state["terms"][0], &state["terms"][31]), (&range(19, 19, 19), &range(50, 50, 50)));
    assert_eq!(state["snapshot"], Value::Null);
    assert_eq!(json!(ServerState::of(&follower(snapshot_at(2, 10), &[])))["terms"], json!([]));
}

#[test]
fn only_an_event_that_a_rule_of_the_figures_causes_has_its_tag() {
    let term = Term(3);
    let index = Index(4);
    let snapshot = snapshot_at(2, 9);
    let refused = |reason| Event::RefusedVote { term, candidate: N2, reason };
    let installed = |suffix_kept| Event::SnapshotInstalled { snapshot, bytes: 1, suffix_kept };
    let cases = [
        (Event::BecameFollower { term }, false, Some("ALL2"), "higher term 3"),
        (Event::Voted { term, candidate: N2 }, false, Some("RV2"), "votes for n2 in term 3"),
        (refused(VoteRefusal::LogBehind), false, Some("RV2"), "log is behind"),
        (refused(VoteRefusal::TermHasLeader), false, None, "has a leader"),
        (refused(VoteRefusal::LeaderHeard), false, None, "hears from the leader"),
        (refused(VoteRefusal::LeaderHeard), true, None, "it is still the leader"),
        (Event::LostLeader { leader: N2 }, false, None, "the leader n2"),
        (Event::SteppedDown { term, reason: StepDownReason::HungDisk }, false, None, "disk"),
        (Event::Truncated { from: index, last: index }, false, Some("AE3"), "deletes entry 4"),
        (
            Event::LacksAcknowledged { follower: N2, last: index },
            true,
            None,
            "may have lost entry 4",
        ),
        (Event::Committed { index }, true, Some("L4"), "commits up to index 4"),
        (Event::Committed { index }, false, Some("AE5"), "learns that index 4"),
        (installed(true), false, Some("IS6"), "keeps"),
        (installed(false), false, Some("IS7"), "discards"),
    ];
    for (event, is_leader, tag, words) in cases {
        let it = Narration::of(N1, is_leader, &event);
        assert!(it.text.starts_with("n1 ") && it.text.contains(words), "{it:?}");
        assert!(it.tag == tag && it.section.is_some(), "{it:?}");
    }
    let without_leader = follower(SnapshotId::NONE, &[1]);
    let it = Narration::at(&without_leader, &Event::Truncated { from: Index(2), last: index });
    assert_eq!(it.text, "n1 deletes entries 2 to 4, which its full disk cannot store.");
    assert_eq!(it.tag, None);
}

#[test]
fn a_step_holds_only_what_has_changed_and_a_timer_is_no_step() {
    let mut recorder = Recorder::default();
    let mut raft = follower(SnapshotId::NONE, &[1, 1, 2]);
    show(&mut recorder, &raft);
    raft.tick();
    show(&mut recorder, &raft);
    let raft = follower(SnapshotId::NONE, &[1, 1, 3, 3]);
    show(&mut recorder, &raft);
    recorder.crashed(1, Vec::new());
    recorder.end_step(0);
    show(&mut recorder, &raft);

    let recording = json!(recorder.finish());
    let steps = recording["steps"].as_array().expect("steps");
    let states: Vec<&Value> = steps.iter().map(|step| &step["servers"][0]["state"]).collect();
    let [first, replaced, crashed, restarted] = states[..] else { panic!("{recording}") };
    let indexes = |state: &Value| {
        let entries = state["entries"].as_array().expect("entries");
        Value::from_iter(entries.iter().map(|entry| entry["index"].clone()))
    };
    assert_eq!([first, replaced].map(indexes), [json!([1, 2, 3]), json!([3, 4])]);
    assert_eq!((&replaced["last_index"], replaced.get("term")), (&json!(4), None));
    assert_eq!(crashed, &json!({}));
    assert_eq!((&restarted["term"], indexes(restarted)), (&json!(100), json!([1, 2, 3, 4])));
}

/// The text of the element that starts with `tag`, as an HTML parser finds its end.
fn script<'a>(page: &'a str, tag: &str) -> &'a str {
    let (_, rest) = page.split_once(tag).expect("the element");
    rest.split_once("</script").expect("its end").0
}

#[test]
fn markup_in_a_recording_stays_data() {
    let text = "</title></script><!-- <script>alert(1)</script> &amp; \u{2028}\u{2029}";
    let mut recorder = Recorder::default();
    recorder.event(Narration::new(None, "client", text.to_owned()));
    recorder.end_step(0);
    let mut recording = recorder.finish();
    recording.title = text.to_owned();
    let page = recording.to_html();
    let data = script(&page, r#"id="recording">"#);
    assert!(!data.contains(['<', '\u{2028}', '\u{2029}']), "{data}");
    assert_eq!(serde_json::from_str::<Value>(data).expect("JSON"), json!(recording));
    assert_eq!(["<script", "</title"].map(|tag| page.matches(tag).count()), [3, 1]);
}

#[test]
fn a_page_contains_every_module_that_it_imports() {
    let page = Recording::default().to_html();
    let map: Value = serde_json::from_str(script(&page, r#""importmap">"#)).expect("JSON");
    let modules = map["imports"].as_object().expect("imports");
    assert!(modules.contains_key("picture/board.js"));
    for (name, url) in modules {
        let text = url.as_str().and_then(|url| url.strip_prefix("data:")).expect("a data URL");
        let code = text.split("%0A").filter(|line| !line.trim_start().starts_with(['/', '*']));
        for (_, rest) in code.filter_map(|line| line.split_once(" from '")) {
            let imported = rest.split('\'').next().unwrap_or_default();
            assert!(!imported.ends_with(".js") || modules.contains_key(imported), "{name}: {rest}");
        }
    }
}
