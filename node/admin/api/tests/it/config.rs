//! The configuration file: export, plan and apply.

mod apply;
mod operations;
mod round_trip;

use std::net::SocketAddr;

use axum::http::{Request, request::Builder};
use posthouse_api::in_process::Operations;
use posthouse_auth::TlsSessionInfo;
use posthouse_config::api::{ConfigInput, ConfigOutcome, ConfigPlan};
use posthouse_http::Peer;
use serde_json::{Value, json};

use crate::{
    calendars::send,
    support::{Client, TestNode},
};

fn file(text: &str) -> ConfigInput {
    ConfigInput { text: text.to_owned(), ..ConfigInput::default() }
}

async fn export(client: &mut Client) -> String {
    send(client, "GET", "config", Value::Null, 200).await["text"].as_str().unwrap().to_owned()
}

async fn plan(client: &mut Client, input: &ConfigInput) -> ConfigPlan {
    serde_json::from_value(send(client, "POST", "config/plan", json!(input), 200).await).unwrap()
}

async fn try_apply(client: &mut Client, input: &ConfigInput) -> ConfigOutcome {
    serde_json::from_value(send(client, "POST", "config/apply", json!(input), 200).await).unwrap()
}

/// Applies a file completely, and returns whether that changed anything.
async fn apply_all(client: &mut Client, input: &ConfigInput) -> bool {
    let mut has_changed = false;
    loop {
        let outcome = try_apply(client, input).await;
        let is_refused = !outcome.errors.is_empty() || !outcome.missing_secrets.is_empty();
        assert!(!is_refused, "{outcome:#?}\n{}", input.text);
        has_changed |= outcome.changed;
        if outcome.next_plan.is_none() {
            return has_changed;
        }
    }
}

/// Returns the author and the text of each entry, newest first.
async fn audit_log(node: &TestNode) -> Vec<(Value, Value)> {
    let entries = send(&mut node.command_line(), "GET", "audit?limit=500", Value::Null, 200).await;
    let entries = entries.as_array().unwrap().iter();
    entries.map(|entry| (entry["who"].clone(), entry["text"].clone())).collect()
}

/// Returns the operations as a run of this client has them.
async fn operations_of(node: &TestNode, client: &Client) -> Operations {
    let request = match (&client.bearer, &client.cookie) {
        (Some(token), _) => Request::builder().header("authorization", format!("Bearer {token}")),
        (None, cookie) => Request::builder().header("cookie", cookie.as_deref().unwrap()),
    };
    operations_with(node, request, client.address).await
}

async fn operations_with(node: &TestNode, request: Builder, from: SocketAddr) -> Operations {
    let peer = Peer::new(from, "192.0.2.1:443".parse().unwrap(), Some(TlsSessionInfo::default()));
    let (parts, ()) = request.extension(peer).body(()).unwrap().into_parts();
    Operations::authenticate(node.context.clone(), parts).await.unwrap()
}

#[test]
fn json_schema_in_guide_is_up_to_date() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/reference/config.schema.json");
    let schema = posthouse_api::in_process::model().json_schema();
    let text = serde_json::to_string_pretty(&schema).unwrap() + "\n";
    if std::env::var_os("UPDATE_GUIDE").is_some() {
        return std::fs::write(path, text).unwrap();
    }
    let stored = std::fs::read_to_string(path).unwrap_or_default();
    assert!(stored == text, "run this test with UPDATE_GUIDE=1");
}
