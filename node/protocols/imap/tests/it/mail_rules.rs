//! Tests of the effect of folder changes on the user's mail rules.

use posthouse_directory::Actor;
use posthouse_filter::rules::{Action, StoredScript, UserRule, UserRules, WEB_UI_SCRIPT};

use crate::support::TestServer;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rules_follow_a_renamed_parent_folder() {
    let server = TestServer::start().await;
    let script = |folder: &str| {
        let rule = UserRule { actions: vec![Action::Move(folder.into())], ..UserRule::default() };
        let text = UserRules { rules: vec![rule], ..UserRules::default() }.to_script().unwrap();
        StoredScript { name: WEB_UI_SCRIPT.into(), text, active: true }
    };
    let change = script("Bills/2026").put(server.ada.0);
    server.directory.change(Actor::System("test".into()), change).await.unwrap();
    let mut ada = server.login("ada").await;
    for command in ["CREATE Bills/2026", "RENAME Bills Invoices"] {
        assert!(ada.command(command).await.is_ok(), "{command}");
    }
    assert_eq!(
        server.active_script(posthouse_directory::AccountId(server.ada.0)).await,
        Some(script("Invoices/2026"))
    );
}
