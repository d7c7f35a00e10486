//! Tests that a synchronisation applies the account rules without the help of a background job.

use posthouse_tests::{
    lab::AdminOp,
    lifecycle::{Installation, script::Forest},
};
use serde_json::{Value, json};

use super::InProcess;

#[test]
fn sync_applies_the_rules_even_through_a_new_connection() {
    let office = InProcess::start();
    let call = |method: &str, path: &str, body: Option<&Value>| {
        let (status, text) = office.request(method, &format!("/api/v1/{path}"), body).unwrap();
        assert!(status < 300, "{method} {path}: {text}");
        serde_json::from_str::<Value>(&text).unwrap_or_default()
    };
    let rules = json!({"rules": [{"kind": "everyone", "addresses": ["{given}.{surname}"]}]});
    for (given, rules) in [("zora", Some(&rules)), ("yuri", None)] {
        let created = call("POST", "sources", Some(&office.connection(Forest::Main)));
        let source = format!("sources/{}", created["id"].as_str().unwrap());
        if rules.is_some() {
            call("PUT", &format!("{source}/rules"), rules);
        }
        let hire = AdminOp::AddUser {
            name: given.into(),
            password: Some("Correct horse 7".into()),
            attributes: json!({"givenName": given, "sn": "Berg"}),
        };
        office.edit(Forest::Main, &[hire]).unwrap();
        call("POST", &format!("{source}/sync"), None);
        let message = "From: sender@remote.example\r\nSubject: Welcome\r\n\r\nHello";
        let reply = office.deliver(&format!("{given}.berg@example.test"), message).unwrap();
        assert!(reply.starts_with("250"), "{given}: {reply}");
        call("DELETE", &source, None);
    }
}
