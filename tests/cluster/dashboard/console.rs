//! Commands and EXPLAIN over HTTP.

use serde_json::json;

use super::api::json_of;
use crate::support::Cluster;

#[test]
fn the_console_gets_the_replies_of_the_client_port() {
    let cluster = Cluster::prepare(1);
    cluster.enable_http();
    cluster.set("teaching", "faults = true");
    cluster.start_all();
    let api = cluster.api(1);
    assert_eq!(api.text(r#"SET "\xff" "a\n\x80""#), "OK");
    let binary = json!({ "type": "text", "text": r#""a\n\x80""# });
    let expected = json!({ "type": "array", "items": [binary, { "type": "nil" }] });
    assert_eq!(api.command(r#"MGET "\xff" missing"#), expected);
    assert!(api.text("SET \"a").contains("quote"));

    let script = "WATCH n\r\n\n# a comment\nMULTI\nINCR n\nPREFIX none\nEXEC";
    let result = json_of(&api.post("/api/command", script));
    assert_eq!(result["replies"].as_array().map(Vec::len), Some(5), "{result}");
    assert_eq!(result["reply"]["items"][0], json!({ "type": "integer", "text": "1" }));
    assert!(result["elapsed_us"].as_u64() > Some(0));

    for lasting in ["FEED a", "subscribe a", "MULTI", "WATCH a", "AUTH a b", "HELLO 3", "QUIT"] {
        let explanation = api.text(&format!("INCR n\n{lasting}"));
        assert!(explanation.starts_with("ERR") && explanation.contains("console"), "{explanation}");
    }
    assert!(api.text(&"INCR n\n".repeat(1001)).contains("1000 commands"));
    assert_eq!(api.text("GET n"), "1", "a refused script was executed");

    let value = "x".repeat(1 << 20);
    assert_eq!(api.text(&format!("SET big {value}")), "OK");
    assert_eq!(api.text("GET big"), value);
    let response = api.post("/api/command", "MGET big big big\nGET big\nINCR n");
    let replies = &json_of(&response)["replies"];
    assert!(response.body.len() < 2_200_000, "{} bytes", response.body.len());
    assert_eq!((&replies[0]["omitted"], &replies[2]["text"]), (&json!(1), &json!("2")));
    assert!(replies[1]["omitted"].as_u64() > Some(1_000_000));
}
