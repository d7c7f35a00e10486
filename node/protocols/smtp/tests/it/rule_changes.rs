//! Tests who may add a forward, who learns of it, and how long it lasts.

use std::time::Duration;

use posthouse_auth::{Identity, Service};
use posthouse_directory::{
    AccountId, AccountKind, AccountState, Actor, Delegate, Share, ShareAccess, User,
};
use posthouse_filter::rules::{
    Action, Condition, StoredScript, UserRule, UserRules, WEB_UI_SCRIPT,
};
use posthouse_mta::{RuleChange, RuleChangeError, RuleEditor};

use crate::support::TestServer;

const TO_BEN: &str = "redirect \"ben@example.test\"; keep;";

/// Returns the script of the rule editor for one rule that forwards all mail.
fn editor_script(name: &str, to: &str) -> String {
    let actions = vec![Action::Forward(to.into())];
    let rule = UserRule { name: name.into(), actions, ..UserRule::default() };
    UserRules { rules: vec![rule], ..UserRules::default() }.to_script().unwrap()
}

async fn store(
    site: &TestServer,
    owner: AccountId,
    editor: RuleEditor,
    text: &str,
) -> Result<(), RuleChangeError> {
    let script = StoredScript { name: WEB_UI_SCRIPT.into(), text: text.into(), active: true };
    let (directory, stores, actor) = (&site.directory, &site.stores, Actor::Account(owner));
    RuleChange { directory, stores, owner, editor, actor }.apply(script.put(owner.0)).await
}

/// Adds the shared mailbox `desk`, and returns the membership of a new user `carl`.
async fn add_desk(site: &TestServer) -> Delegate {
    let kind = AccountKind::User(User::default());
    let owner = site.add_account("desk", kind, AccountState::SharedMailbox).await;
    site.create_mailbox(owner, None).await;
    let member = Delegate { owner, delegate: site.add_user("carl", User::default()).await };
    site.change(member.set(true)).await;
    member
}

/// Sends a message to `desk`, and returns whether it was forwarded to the user `name`.
async fn is_forwarded(site: &TestServer, name: &str) -> bool {
    let (kept, forwarded) = (site.inbox("desk").await.len(), site.inbox(name).await.len());
    let text = "Subject: order\r\n\r\ntext\r\n";
    let reply = site.transfer().await.mail("pal@far.test", &["desk@example.test"], text).await;
    assert!(reply.starts_with("250"), "{reply}");
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.inbox("desk").await.len(), kept + 1);
    site.inbox(name).await.len() > forwarded
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_and_script_run_only_while_their_author_has_access() {
    for text in [TO_BEN.to_owned(), editor_script("To Ben", "ben@example.test")] {
        let site = TestServer::new().await;
        let member = add_desk(&site).await;
        let carl = site.sign_in("carl", Service::Imap).await;
        let editor = RuleEditor::of_session(&site.directory, &carl, member.owner);
        store(&site, member.owner, editor, &text).await.unwrap();
        assert!(is_forwarded(&site, "ben").await, "{text}");

        site.change(member.set(false)).await;
        assert!(!is_forwarded(&site, "ben").await, "{text}");
        site.change(member.set(true)).await;
        assert!(is_forwarded(&site, "ben").await, "{text}");
        site.disable(site.mailbox("carl")).await;
        assert!(!is_forwarded(&site, "ben").await, "{text}");

        store(&site, member.owner, RuleEditor::Administrator, &text).await.unwrap();
        assert!(is_forwarded(&site, "ben").await, "an administrator takes it over");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn rule_of_a_delegate_skips_the_private_mail_that_the_delegate_may_not_see() {
    let site = TestServer::new().await;
    let owner = site.add_user("boss", User::default()).await;
    let delegate = site.add_user("carl", User::default()).await;
    site.change(Share::set(owner, Share::ALL, delegate, Some(ShareAccess::Own))).await;
    let carl = site.sign_in("carl", Service::Imap).await;
    let rule = UserRule { actions: vec![Action::Delete], ..UserRule::default() };
    let script = UserRules { rules: vec![rule], ..UserRules::default() }.to_script().unwrap();
    let editor = RuleEditor::of_session(&site.directory, &carl, owner);
    store(&site, owner, editor, &script).await.unwrap();
    for (sensitivity, sees_private, kept) in
        [("Personal", false, 0), ("Private", true, 0), ("Private", false, 1)]
    {
        site.change(Delegate { owner, delegate }.grant(sees_private)).await;
        let text = format!("Subject: x\r\nSensitivity: {sensitivity}\r\n\r\n{sees_private}\r\n");
        let reply = site.transfer().await.mail("pal@far.test", &["boss@example.test"], &text).await;
        assert!(reply.starts_with("250"), "{reply}");
        site.wait_for_spool(<[_]>::is_empty).await;
        assert_eq!(site.inbox("boss").await.len(), kept, "{sensitivity} {sees_private}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forward_of_an_earlier_release_ends_with_the_access_of_its_recipient() {
    let site = TestServer::new().await;
    let member = add_desk(&site).await;
    site.set_script("desk", &editor_script("To me", "carl@example.test")).await;
    assert!(is_forwarded(&site, "carl").await);
    site.change(member.set(false)).await;
    assert!(!is_forwarded(&site, "carl").await);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn member_who_signs_in_to_the_mailbox_cannot_forward_externally() {
    let site = TestServer::new().await;
    let member = add_desk(&site).await;
    let session = site.sign_in("carl@example.test/desk", Service::Imap).await;
    assert_eq!(session.account.id, member.owner);
    let editor = RuleEditor::of_session(&site.directory, &session, member.owner);
    let result = store(&site, member.owner, editor, "redirect \"carl@far.test\";").await;
    assert!(matches!(result, Err(RuleChangeError::Forbidden(_))), "{result:?}");
}

async fn store_as(site: &TestServer, user: &Identity, text: &str) -> Result<(), RuleChangeError> {
    let owner = user.account.id;
    store(site, owner, RuleEditor::of_session(&site.directory, user, owner), text).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn new_external_forward_needs_a_fresh_login_and_is_reported() {
    // The editor's rules of this script name an address that its text lacks.
    let disguised = editor_script("", "anna@example.test").replacen("anna@example", "x@far", 1);
    for (text, named) in [
        ("redirect \"private@far.test\";", "private@far.test"),
        ("redirect \"out@example.test\";", "out@example.test"),
        (r#"require "variables"; set "to" "x@far.test"; redirect "${to}";"#, "computes"),
        (disguised.as_str(), "x@far.test"),
    ] {
        let site = TestServer::new().await;
        let carl = site.add_user("carl", User::default()).await;
        let earlier = site.sign_in("carl", Service::Imap).await;
        let fresh = RuleEditor::of_session(&site.directory, &earlier, earlier.account.id);
        site.advance_clock(Duration::from_mins(11));
        store_as(&site, &earlier, TO_BEN).await.unwrap();
        let result = store_as(&site, &earlier, text).await;
        assert!(matches!(result, Err(RuleChangeError::StaleLogin)), "{text}: {result:?}");
        assert_eq!(site.active_script(carl).await.unwrap().text, TO_BEN);

        store(&site, earlier.account.id, fresh, text).await.unwrap();
        // The forward is no longer new.
        store_as(&site, &earlier, text).await.unwrap();
        site.wait_for_spool(<[_]>::is_empty).await;
        for reader in ["carl", "anna"] {
            let inbox = site.inbox(reader).await;
            assert!(matches!(&*inbox, [notice] if notice.contains(named)), "{reader}: {inbox:?}");
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn stale_login_cannot_widen_an_external_forward() {
    let rule = |name: &str, to: &str, conditions: Vec<Condition>| {
        let actions = vec![Action::Forward(to.into())];
        UserRule { name: name.into(), conditions, actions, ..UserRule::default() }
    };
    let generate = |rules| UserRules { rules, ..UserRules::default() }.to_script().unwrap();
    let invoices =
        Condition { field: "subject".into(), text: "invoice".into(), ..Condition::default() };
    let narrow = rule("Invoices", "x@far.test", vec![invoices]);
    let site = TestServer::new().await;
    let carl = site.add_user("carl", User::default()).await;
    let editor = |is_fresh_login| RuleEditor::Owner { is_fresh_login };
    store(&site, carl, editor(true), &generate(vec![narrow.clone()])).await.unwrap();
    for (text, is_accepted) in [
        (generate(vec![rule("Invoices", "x@far.test", Vec::new())]), false),
        ("redirect \"x@far.test\";".to_owned(), false),
        (generate(vec![narrow.clone()]).replace("\r\n", "\n"), true),
        (generate(vec![UserRule { name: "Bills".into(), ..narrow.clone() }]), true),
        (generate(vec![narrow, rule("Copy", "ben@example.test", Vec::new())]), true),
    ] {
        assert_eq!(store(&site, carl, editor(false), &text).await.is_ok(), is_accepted, "{text}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forward_to_a_member_ends_with_that_membership_whoever_has_written_it() {
    for text in [TO_BEN.to_owned(), editor_script("To Ben", "ben@example.test")] {
        let site = TestServer::new().await;
        let owner = add_desk(&site).await.owner;
        let ben = Delegate { owner, delegate: AccountId(site.mailbox("ben").0) };
        site.change(ben.set(true)).await;
        store(&site, owner, RuleEditor::Administrator, &text).await.unwrap();
        assert!(is_forwarded(&site, "ben").await, "{text}");
        site.change(ben.set(false)).await;
        assert!(!is_forwarded(&site, "ben").await, "{text}");
    }
}
