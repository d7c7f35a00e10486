//! Tests the reset of a password by administrators and by the help desk.

use posthouse_directory::{AccountId, Delegate, Rights, Share, ShareAccess};
use posthouse_store::{ItemParts, MailboxId, UidSet};
use serde_json::json;

use crate::{
    calendars::send,
    support::{PASSWORD, TestNode},
};

const GIVEN: &str = "another horse 8 staple";

async fn message_count(node: &TestNode, user: AccountId) -> u64 {
    node.context.stores.mailbox(MailboxId(user.0)).quota().await.unwrap().usage.items
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn every_reset_revokes_app_passwords_and_that_of_the_help_desk_is_one_time_and_announced() {
    let node = TestNode::start().await;
    let admin = node.user("admin", Rights::Full, node.domain).await;
    let desk = node.user("desk", Rights::HelpDesk, node.domain).await;
    for (caller, name, is_help_desk) in [("admin", "anna", false), ("desk", "berta", true)] {
        let user = node.user(name, Rights::None, node.domain).await;
        let phone = json!({"name": "phone", "password": PASSWORD});
        send(&mut node.login(name).await, "POST", "session/app-passwords", phone, 201).await;

        let mut caller = node.login(caller).await;
        let path = |action| format!("/api/v1/users/{}/{action}", user.0);
        let reset = json!({"password": GIVEN, "must_change": false});
        assert_eq!(caller.send("PUT", &path("password"), Some(reset)).await.status, 204);
        assert!(node.context.auth.app_passwords(user).is_empty(), "{name}");
        let waiver = Some(json!({"must_change": false}));
        let waived = caller.send("PUT", &path("must-change-password"), waiver).await;
        assert_eq!(waived.status, if is_help_desk { 403 } else { 204 });

        let login = Some(json!({"name": name, "password": GIVEN}));
        let session = node.client().send("POST", "/api/v1/session", login).await.json();
        assert_eq!(session["code"] == "password_expired", is_help_desk, "{session}");
        for (reader, is_told) in [(user, is_help_desk), (admin, is_help_desk), (desk, false)] {
            assert_eq!(message_count(&node, reader).await, u64::from(is_told), "{name}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reset_names_the_forwards_and_rights_that_it_leaves() {
    let node = TestNode::start().await;
    let admin = node.user("admin", Rights::Full, node.domain).await;
    let owner = node.user("anna", Rights::None, node.domain).await;
    let delegate = node.user("ben", Rights::None, node.domain).await;
    node.change(Delegate { owner, delegate }.set(true)).await;
    node.change(Share::set(owner, Share::ALL, Share::EVERYBODY, Some(ShareAccess::Read))).await;
    let mut client = node.command_line();
    let rules = json!({"rules": [{"actions": [{"do": "forward", "with": "x@remote.example"}]}]});
    send(&mut client, "PUT", "users/anna/rules", rules, 200).await;
    let reset = json!({"password": GIVEN, "must_change": false});
    send(&mut client, "PUT", "users/anna/password", reset, 204).await;

    for reader in [owner, admin] {
        assert_eq!(message_count(&node, reader).await, 1);
        let store = node.context.stores.mailbox(MailboxId(reader.0));
        let inbox = store.folder("INBOX").await.unwrap().id;
        let all = UidSet(vec![(1, u32::MAX)]);
        let items = store.items(inbox, all, ItemParts::default()).await.unwrap();
        let notice = store.body(items[0].body).await.unwrap();
        let notice = String::from_utf8_lossy(&notice);
        for part in [": x@remote.example", "Delegates: ben@example.test", "Shares: anyone"] {
            assert!(notice.contains(part), "{part}: {notice}");
        }
    }
}
