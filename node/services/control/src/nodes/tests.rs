//! Tests the wire format of queries.

use super::*;

/// Checks that `request` is dispatched, and that `Q` reads and writes it unchanged.
fn assert_wire_format<Q: Query>(request: Value) {
    let (_, parameters) = decode(request.to_string().as_bytes()).unwrap();
    let query: Q = serde_json::from_value(parameters).unwrap();
    assert_eq!(encode(&query).unwrap(), request);
}

#[test]
fn queries_have_the_wire_format_of_the_previous_release() {
    use message_tracking::{Counts, EventsOf, Reclassify, Reports, RuleUse, Search};
    let id = "00000000-0000-0000-0000-000000000001";
    let log = json!({"category": "", "contains": "a", "since": 1, "until": null, "limit": 5});
    let search =
        json!({"text": "a", "what": null, "junk": false, "since": 0, "before": 0, "limit": 5});
    let clients = posthouse_api_types::ConnectionSearch::default();
    assert!(decode(json!({"LogRange": log}).to_string().as_bytes()).is_some());
    assert_wire_format::<connections::Connections>(json!({"Connections": clients}));
    assert_wire_format::<connections::Disconnect>(json!({"Disconnect": id}));
    assert_wire_format::<diagnostics::Failures>(json!({"Failures": {"name": null, "limit": 5}}));
    assert_wire_format::<diagnostics::Jobs>(json!("Jobs"));
    assert_wire_format::<diagnostics::Services>(json!("Services"));
    assert_wire_format::<diagnostics::VirusScanners>(json!({"Antivirus": {"update": true}}));
    assert_wire_format::<group_use::GroupUse>(json!("GroupUse"));
    assert_wire_format::<logs::DebugTopics>(json!({"DebugLogging": null}));
    assert_wire_format::<logs::Log>(json!({"Log": log}));
    assert_wire_format::<Counts>(json!({"MailCounts": 7}));
    assert_wire_format::<EventsOf>(json!({"MessageEvents": ["a"]}));
    assert_wire_format::<Reclassify>(json!({"Correct": {"id": "a", "is_spam": true}}));
    assert_wire_format::<Reports>(json!({"MailReports": 7}));
    assert_wire_format::<RuleUse>(json!("MailRuleUse"));
    assert_wire_format::<Search>(json!({"Messages": search}));
    let period = json!({"period": "hour", "until": 7});
    assert_wire_format::<performance::Performance>(json!({"Performance": period}));
    assert_wire_format::<stores::RebuildSearchIndex>(json!({"RebuildSearchIndex": id}));
    assert_wire_format::<top_addresses::Ranking>(json!({"TopAddresses": 7}));
}

#[test]
fn other_requests_are_not_queries() {
    for request in [r#""Status""#, r#"{"Promote":{"group":1}}"#, "{}", "7", ""] {
        assert!(decode(request.as_bytes()).is_none(), "{request}");
    }
}
