//! Tests of the effect of folder changes on the user's mail rules.

use posthouse_filter::rules::{Action, StoredScript, UserRule, UserRules, WEB_UI_SCRIPT};
use serde_json::json;

use crate::support::TestServer;

#[tokio::test]
async fn rules_follow_a_renamed_folder() {
    let server = TestServer::new().await;
    let anna = &server.anna;
    let script = |folder: &str| {
        let rule = UserRule { actions: vec![Action::Move(folder.into())], ..UserRule::default() };
        let text = UserRules { rules: vec![rule], ..UserRules::default() }.to_script().unwrap();
        StoredScript { name: WEB_UI_SCRIPT.into(), text, active: true }
    };
    server.change(script("Bills").put(anna.id.0)).await;
    let response =
        anna.call("Mailbox/set", json!({ "create": { "x": { "name": "Bills" } } })).await;
    let id = response["created"]["x"]["id"].as_str().unwrap();
    anna.call("Mailbox/set", json!({ "update": { id: { "name": "Invoices" } } })).await;
    assert_eq!(server.active_script(anna.id).await, Some(script("Invoices")));

    server.change_documents(anna.id, script("Invoices/2026").put(anna.id.0)).await;
    let parent = anna.folder_with_role("archive").await;
    anna.call("Mailbox/set", json!({ "update": { id: { "parentId": parent } } })).await;
    assert_eq!(server.active_script(anna.id).await, Some(script("Archive/Invoices/2026")));
}
