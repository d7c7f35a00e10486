//! Tests the settings of a mailbox that another user manages.

use posthouse_directory::{Change, Delegate, Rights, SettingChange, Share, ShareAccess, key};
use serde_json::{Value, json};

use crate::{calendars::send, support::TestNode};

pub(crate) fn allow_management(is_allowed: bool) -> Change {
    let (name, value) = (key::FULL_ACCESS_MANAGES.into(), Some(is_allowed.to_string()));
    Change::Set(SettingChange { name, value })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn managed_mailbox_needs_full_access_and_the_audit_log_names_the_manager() {
    let node = TestNode::start().await;
    let anna = node.user("anna", Rights::None, node.domain).await;
    // Administrative rights do not replace a share.
    let ben_id = node.user("ben", Rights::Full, node.domain).await;
    let mut ben = node.login("ben").await;
    let home = format!("session/mailboxes/{}", anna.0);
    for (is_allowed, access, status) in [
        (false, Some(ShareAccess::Own), 403),
        (true, None, 404),
        (true, Some(ShareAccess::Write), 403),
        (true, Some(ShareAccess::Own), 200),
    ] {
        node.change(allow_management(is_allowed)).await;
        node.change(Share::set(anna, Share::ALL, ben_id, access)).await;
        for (method, path, body) in [
            ("GET", "rules", Value::Null),
            ("PUT", "rules", json!({"away": {"enabled": true, "text": "Back on Monday"}})),
            ("GET", "senders", Value::Null),
            ("PUT", "senders", json!({"block": ["spam@far.test"]})),
            ("GET", "folders", Value::Null),
            ("GET", "recoverable-items", Value::Null),
            ("GET", "recoverable-items/folders", Value::Null),
            ("POST", "recoverable-items/recover", json!({"items": ["1-1"]})),
        ] {
            send(&mut ben, method, &format!("{home}/{path}"), body, status).await;
        }
    }
    let mut owner = node.login("anna").await;
    for (client, is_changed) in [(&mut owner, true), (&mut ben, false)] {
        let rules = send(client, "GET", "session/rules", Value::Null, 200).await;
        assert_eq!(rules["rules"]["away"]["enabled"], is_changed);
        let senders = send(client, "GET", "session/senders", Value::Null, 200).await;
        assert_eq!(senders["block"] == json!(["spam@far.test"]), is_changed);
    }
    let audit = send(&mut ben, "GET", "audit?limit=2", Value::Null, 200).await;
    assert_eq!(audit.as_array().unwrap().len(), 2);
    for entry in audit.as_array().unwrap() {
        assert!(entry["who"].as_str().unwrap().starts_with("ben"), "{entry}");
        assert!(entry["action"].as_str().unwrap().contains("anna"), "{entry}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn managed_mailbox_rules_forward_neither_private_mail_nor_externally() {
    let node = TestNode::start().await;
    let owner = node.user("anna", Rights::None, node.domain).await;
    let delegate = node.user("ben", Rights::None, node.domain).await;
    node.change(allow_management(true)).await;
    node.change(Share::set(owner, Share::ALL, delegate, Some(ShareAccess::Own))).await;
    let mut ben = node.login("ben").await;
    let forward = |to: &str| json!({"actions": [{"do": "forward", "with": to}]});
    let file = json!({"actions": [{"do": "move", "with": "Archive"}]});
    let (local, external) = (forward("ben@example.test"), forward("ben@far.test"));
    let path = format!("session/mailboxes/{}/rules", owner.0);
    for (sees_private, rules, status) in [
        (false, json!([file]), 200),
        (false, json!([file, local]), 422),
        (true, json!([file, external]), 422),
        (true, json!([file, local]), 200),
        // The automatic reply is saved together with the unchanged rules.
        (false, json!([file, local]), 200),
        (false, json!([local]), 422),
        (false, json!([]), 200),
    ] {
        node.change(Delegate { owner, delegate }.grant(sees_private)).await;
        send(&mut ben, "PUT", &path, json!({"rules": rules}), status).await;
    }
}
