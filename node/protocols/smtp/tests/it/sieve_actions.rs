//! Tests for what Sieve scripts see at delivery, and for actions that cannot be carried out.

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountState, AliasInfo, Change, LeaverPolicy,
};
use posthouse_filter::rules::StoredScript;
use uuid::Uuid;

use crate::support::{NextHop, TestServer, next_hop::WELL_BEHAVED};

async fn set_script(site: &TestServer, owner: Uuid, text: &str) {
    let script = StoredScript { name: "x".into(), text: text.into(), active: true };
    site.change(script.put(owner)).await;
}

/// Sends a message and waits until the queue has processed it and everything that it caused.
async fn deliver(site: &TestServer, to: &str, subject: &str) {
    let message = format!(
        "From: pal@far.test\r\nTo: {to}\r\nSubject: {subject}\r\nMessage-ID: <{subject}@far.test>\r\n\r\nx\r\n"
    );
    let reply = site.transfer().await.mail("pal@far.test", &[to], &message).await;
    assert!(reply.starts_with("250"), "{reply}");
    site.wait_for_spool(<[_]>::is_empty).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn envelope_recipient_is_the_address_of_the_rcpt_command() {
    let site = TestServer::new().await;
    let script = r#"require ["envelope", "subaddress", "fileinto", "mailbox"];
        if envelope :detail :is "to" "shop" { fileinto :create "INBOX/Shop"; }
        elsif header :is "subject" "two" { keep; fileinto "Inbox.Shop"; }"#;
    set_script(&site, site.mailbox("anna").0, script).await;
    deliver(&site, "anna+shop@example.test", "one").await;
    deliver(&site, "anna@example.test", "two").await;
    assert_eq!(site.folder("anna", "INBOX/Shop").await.len(), 2);
    let inbox = site.inbox("anna").await;
    assert!(matches!(&*inbox, [one] if one.contains("Subject: two")), "{inbox:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_to_an_alias_has_that_envelope_and_gets_a_vacation_reply() {
    let site = TestServer::new().await;
    site.dns.domain("far.test", "127.0.0.6");
    let hop = NextHop::start("127.0.0.6", site.remote_port, WELL_BEHAVED).await;
    let kind = AccountKind::Alias(AliasInfo { targets: vec!["anna".into()] });
    let anna = site.directory.account(AccountId(site.mailbox("anna").0)).unwrap();
    let (id, name) = (AccountId(Uuid::from_u128(1)), "orders".into());
    let alias = Account { id, name, kind, addresses: Vec::new(), ..Account::clone(&anna) };
    site.change(Change::PutAccount(Box::new(alias))).await;
    let script = r#"require ["envelope", "fileinto", "mailbox", "vacation"];
        vacation "On holiday";
        if envelope :localpart :is "to" "orders" { fileinto :create "Orders"; }"#;
    set_script(&site, anna.id.0, script).await;
    deliver(&site, "orders@example.test", "one").await;
    assert_eq!(site.folder("anna", "Orders").await.len(), 1);
    assert!(matches!(&*hop.wait(1).await, [reply] if reply.contains("On holiday")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_actions_are_tracked_and_reported_to_the_owner() {
    let site = TestServer::new().await;
    let cases = [
        (r#"require "fileinto"; fileinto "Absent";"#, "the folder \"Absent\" does not exist"),
        (r#"redirect "gerd.far.test";"#, "\"gerd.far.test\" is not a valid email address"),
    ];
    for (index, (script, reason)) in cases.into_iter().enumerate() {
        set_script(&site, site.mailbox("anna").0, script).await;
        deliver(&site, "anna@example.test", &format!("first{index}")).await;
        deliver(&site, "anna@example.test", &format!("second{index}")).await;
        site.wait_for_event("anna@example.test", |event| event.text.contains(reason)).await;
        let inbox = site.inbox("anna").await;
        let notifications = inbox.iter().filter(|text| text.contains(reason)).count();
        assert_eq!((notifications, inbox.len()), (1, 3 * (index + 1)), "{inbox:?}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn vacation_files_a_copy_of_the_reply() {
    let site = TestServer::new().await;
    site.dns.domain("far.test", "127.0.0.6");
    let hop = NextHop::start("127.0.0.6", site.remote_port, WELL_BEHAVED).await;
    let script = r#"require ["vacation", "fcc", "mailbox"];
        vacation :from "ben@example.test" :fcc "Replies" :create "On holiday";"#;
    set_script(&site, site.mailbox("anna").0, script).await;
    deliver(&site, "anna+shop@example.test", "one").await;
    for messages in [hop.wait(1).await, site.folder("anna", "Replies").await] {
        let [reply] = &*messages else { panic!("{messages:?}") };
        assert!(reply.contains("On holiday") && !reply.contains("ben@example.test"), "{reply}");
        assert!(reply.contains("<anna@example.test>") && !reply.contains("@localhost>"), "{reply}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn global_script_tracks_duplicates_when_a_user_script_follows() {
    let site = TestServer::new().await;
    let global = r#"require "duplicate"; if duplicate :uniqueid "alert" { discard; }"#;
    set_script(&site, Uuid::nil(), global).await;
    set_script(&site, site.mailbox("anna").0, "keep;").await;
    deliver(&site, "anna@example.test", "one").await;
    deliver(&site, "anna@example.test", "two").await;
    let inbox = site.inbox("anna").await;
    assert!(matches!(&*inbox, [one] if one.contains("Subject: one")), "{inbox:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn script_of_a_leaver_sends_externally_only_if_the_domain_allows_it() {
    let site = TestServer::new().await;
    site.dns.domain("far.test", "127.0.0.6");
    site.dns.domain("partner.test", "127.0.0.6");
    let hop = NextHop::start("127.0.0.6", site.remote_port, WELL_BEHAVED).await;
    let scripts = [
        r#"redirect "private@far.test";"#,
        r#"redirect "private@far.test"; keep;"#,
        r#"redirect "private@far.test"; discard;"#,
        r#"require "fileinto"; redirect "private@far.test"; fileinto "Trash";"#,
        r#"redirect "out@example.test"; redirect "ben@example.test";"#,
        r#"require "vacation"; vacation :addresses "eve@example.test" "Gone";"#,
    ];
    for (index, script) in scripts.into_iter().enumerate() {
        set_script(&site, site.mailbox("eve").0, script).await;
        deliver(&site, "eve@example.test", &format!("kept{index}")).await;
        assert_eq!(site.inbox("eve").await.len(), index + 1, "{script}");
        assert!(hop.commands().is_empty(), "{script}");
    }
    assert_eq!(site.inbox("ben").await.len(), 1);
    site.wait_for_event("eve@example.test", |event| event.text.contains("is disabled")).await;

    let policy = LeaverPolicy { outside: true, ..LeaverPolicy::default() };
    site.change(LeaverPolicy::set(site.domain, Some(&policy))).await;
    site.advance_clock(std::time::Duration::from_hours(8 * 24));
    for (index, script) in scripts.into_iter().enumerate() {
        set_script(&site, site.mailbox("eve").0, script).await;
        deliver(&site, "eve@example.test", &format!("sent{index}")).await;
        hop.wait(index + 1).await;
    }

    // The administrator's script is not the leaver's.
    site.change(LeaverPolicy::set(site.domain, None)).await;
    set_script(&site, Uuid::nil(), r#"redirect "journal@far.test";"#).await;
    deliver(&site, "eve@example.test", "global").await;
    hop.wait(scripts.len() + 1).await;
}

/// Active Directory marks these accounts as disabled, but nobody has left.
#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn shared_and_linked_mailboxes_forward_and_reply_externally() {
    let site = TestServer::new().await;
    site.dns.domain("far.test", "127.0.0.6");
    let hop = NextHop::start("127.0.0.6", site.remote_port, WELL_BEHAVED).await;
    let script = r#"require "vacation"; vacation "Thank you"; redirect "desk@far.test";"#;
    for (name, state, sent) in
        [("eve", AccountState::SharedMailbox, 2), ("ben", AccountState::LinkedMailbox, 4)]
    {
        let account = AccountId(site.mailbox(name).0);
        site.change(Change::SetState { account, state }).await;
        set_script(&site, account.0, script).await;
        deliver(&site, &format!("{name}@example.test"), name).await;
        assert_eq!(hop.wait(sent).await.len(), sent);
    }
}
