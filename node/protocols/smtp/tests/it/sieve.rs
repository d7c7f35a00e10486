//! Tests for Sieve scripts and split-domain routing.

use std::time::Duration;

use posthouse_directory::{
    AccountId, AccountState, Appearance, Change, Relay, RelayTls, Share, ShareAccess,
    UserPermissions,
};
use posthouse_filter::rules::{OutOfOffice, StoredScript, UserRules};
use posthouse_store::{FolderUse, SharedMailboxAuditEntry};

use crate::support::{
    NextHop, Script, TestServer,
    next_hop::{WELL_BEHAVED, free_port},
};

async fn rules(site: &TestServer, user: &str, text: &str) {
    let script = StoredScript { name: "x".into(), text: text.into(), active: true };
    site.change(script.put(site.mailbox(user).0)).await;
}

fn mail(subject: &str) -> String {
    format!(
        "From: pal@far.test\r\nTo: anna@example.test\r\nSubject: {subject}\r\nMessage-ID: <{subject}@far>\r\n\r\nx\r\n"
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fileinto_vacation_and_redirect_each_run_once() {
    let site = TestServer::new().await;
    site.dns.domain("far.test", "127.0.0.6");
    let hop = NextHop::start("127.0.0.6", site.remote_port, WELL_BEHAVED).await;
    rules(
        &site,
        "anna",
        "require [\"fileinto\", \"mailbox\", \"copy\", \"vacation\", \"imap4flags\"];
         vacation \"On holiday\";
         if header :contains \"subject\" \"bill\" { addflag \"\\\\Seen\"; fileinto :create \"Money/Bills\"; stop; }
         if header :contains \"subject\" \"ben\" { redirect :copy \"ben@example.test\"; redirect \"friend@far.test\"; }
         if header :contains \"subject\" \"gone\" { discard; }",
    )
    .await;
    for subject in ["bill", "ben", "gone", "other"] {
        let reply = site
            .transfer()
            .await
            .mail("pal@far.test", &["anna@example.test"], &mail(subject))
            .await;
        assert!(reply.starts_with("250"), "{reply}");
    }
    let inbox = site.wait_for_inbox("anna", 1).await;
    assert!(inbox[0].contains("Subject: other"), "{inbox:?}");
    assert!(site.wait_for_inbox("ben", 1).await[0].contains("X-Loop: anna@example.test"));
    let sent = hop.wait(2).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    assert_eq!(site.folder("anna", "Money/Bills").await.len(), 1);
    assert_eq!(site.inbox("anna").await.len(), 1);
    let answers = sent.iter().filter(|text| text.contains("On holiday")).count();
    assert_eq!((answers, hop.wait(2).await.len()), (1, 2), "{sent:?}");
    let answer = sent.iter().find(|text| text.contains("On holiday")).unwrap();
    assert!(
        answer.contains("Auto-Submitted: auto-replied") && !answer.contains("X-Posthouse"),
        "{answer}"
    );
    let commands = hop.commands();
    assert!(commands.iter().any(|line| line.starts_with("MAIL FROM:<>")), "{commands:?}");
    assert!(commands.iter().any(|line| line.starts_with("MAIL FROM:<anna@")), "{commands:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mutual_redirects_and_vacation_replies_do_not_loop() {
    let site = TestServer::new().await;
    let script = |to: &str| {
        format!("require \"vacation\"; vacation \"Away\"; redirect \"{to}@example.test\";")
    };
    rules(&site, "anna", &script("ben")).await;
    rules(&site, "ben", &script("anna")).await;
    let text = "Subject: round\r\nTo: anna@example.test, ben@example.test\r\n\r\nx\r\n";
    let reply = site
        .authenticated("ben")
        .await
        .mail("ben@example.test", &["anna@example.test"], text)
        .await;
    assert!(reply.starts_with("250"), "{reply}");
    site.wait_for_spool(<[_]>::is_empty).await;
    let all = [site.inbox("anna").await, site.inbox("ben").await].concat();
    let copies = all.iter().filter(|text| text.contains("Subject: round")).count();
    assert!((1..=2).contains(&copies) && all.len() <= 4, "{all:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failing_script_keeps_mail_and_notifies_owner() {
    let site = TestServer::new().await;
    rules(&site, "anna", "require \"include\"; include \"nowhere\"; discard;").await;
    for subject in ["one", "two"] {
        site.transfer().await.mail("pal@far.test", &["anna@example.test"], &mail(subject)).await;
    }
    let found = site.wait_for_inbox("anna", 3).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    let notifications =
        found.iter().filter(|text| text.contains("script \"nowhere\" does not exist")).count();
    assert_eq!((notifications, site.inbox("anna").await.len()), (1, 3), "{found:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn split_domain_uses_callouts_and_honours_etrn() {
    let site = TestServer::new().await;
    let port = free_port().await;
    site.dns.host("old.test", "127.0.0.7");
    let script = Script { rcpt: &[("unknown@", "550 5.1.1 no such user")], ..WELL_BEHAVED };
    let old = NextHop::start("127.0.0.7", port, script).await;
    let domain = site.directory.domains()[0].id;
    let relay = Relay { host: "old.test".into(), port, tls: RelayTls::None, ..Relay::default() };
    site.change(Relay::set_split_domain_host(domain, Some(&relay))).await;
    for (to, code) in [
        ("there@example.test", "250"),
        ("unknown@example.test", "550"),
        ("anna@example.test", "250"),
    ] {
        let mut client = site.transfer().await;
        client.expect("EHLO far.test", 250).await;
        client.expect("MAIL FROM:<pal@far.test>", 250).await;
        let reply = client.command(&format!("RCPT TO:<{to}>")).await;
        assert!(reply.starts_with(code), "{to}: {reply}");
    }
    site.transfer().await.mail("pal@far.test", &["there@example.test"], &mail("moved")).await;
    assert!(old.wait(1).await[0].contains("Subject: moved"));
    site.wait_for_spool(<[_]>::is_empty).await;

    // While the other server is down, its mail is queued until it sends ETRN.
    let away = Relay { port: free_port().await, ..relay.clone() };
    site.change(Relay::set_split_domain_host(domain, Some(&away))).await;
    site.transfer().await.mail("pal@far.test", &["there@example.test"], &mail("kept")).await;
    site.wait_for_spool(|s| s.first().is_some_and(|e| e.recipients[0].attempts == 1)).await;
    site.change(Relay::set_split_domain_host(domain, Some(&relay))).await;
    // A dead destination is skipped for a minute. Without ETRN, the retry would come after five
    // minutes.
    site.advance_clock(Duration::from_secs(61));
    let mut client = site.transfer().await;
    client.expect("EHLO old.test", 250).await;
    client.expect("ETRN other.test", 459).await;
    client.expect("ETRN @example.test", 250).await;
    assert!(old.wait(2).await[1].contains("Subject: kept"));
    site.wait_for_spool(<[_]>::is_empty).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forbidden_sieve_actions_are_skipped_without_losing_mail() {
    let site = TestServer::new().await;
    site.dns.domain("far.test", "127.0.0.6");
    let hop = NextHop::start("127.0.0.6", site.remote_port, WELL_BEHAVED).await;
    let script = "require \"vacation\";
         if header :is \"subject\" \"gone\" { vacation \"On holiday\"; discard; }
         else { redirect \"ben@example.test\"; redirect \"friend@far.test\"; }";
    rules(&site, "anna", script).await;
    let no = Some(false);
    for (subject, allow, kept) in [
        ("out", UserPermissions { forward_outside: no, ..UserPermissions::default() }, 1),
        ("off", UserPermissions { rules: no, ..UserPermissions::default() }, 2),
        ("gone", UserPermissions { rules: no, ..UserPermissions::default() }, 3),
    ] {
        site.change(Appearance { allow, ..Appearance::default() }.set(None)).await;
        site.transfer().await.mail("pal@far.test", &["anna@example.test"], &mail(subject)).await;
        site.wait_for_inbox("anna", kept).await;
    }
    hop.wait(1).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    let (sent, of_ben) = (hop.wait(1).await, site.wait_for_inbox("ben", 1).await);
    assert!(matches!(&*sent, [answer] if answer.contains("On holiday")), "{sent:?}");
    assert!(matches!(&*of_ben, [one] if one.contains("Subject: out")), "{of_ben:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_authenticated_colleague_gets_the_internal_reply() {
    let site = TestServer::new().await;
    site.dns.domain("far.test", "127.0.0.6");
    let hop = NextHop::start("127.0.0.6", site.remote_port, WELL_BEHAVED).await;
    let (text, outside) = ("Internal text".to_owned(), "External text".to_owned());
    let away = OutOfOffice { enabled: true, text, outside, ..OutOfOffice::default() };
    rules(&site, "anna", &UserRules { away, ..UserRules::default() }.to_script().unwrap()).await;
    let to = &["anna@example.test"];
    let message = "From: ben@example.test\r\nTo: anna@example.test\r\nSubject: x\r\n\r\nx\r\n";

    site.transfer().await.mail("pal@far.test", to, message).await;
    let sent = hop.wait(1).await;
    assert!(sent[0].contains("External text"), "{sent:?}");
    site.transfer().await.mail("ben@example.test", to, message).await;
    let inbox = site.wait_for_inbox("ben", 1).await;
    assert!(inbox[0].contains("External text"), "{inbox:?}");
    site.authenticated("ben").await.transaction("ben@example.test", to, message).await;
    let inbox = site.wait_for_inbox("ben", 2).await;
    assert!(inbox[1].contains("Internal text"), "{inbox:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_malformed_header_cannot_mark_a_message_as_internal() {
    let site = TestServer::new().await;
    // The filter adds its fields to mail from a gateway.
    site.set(posthouse_directory::key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    let starts = [
        " folded\r\n",
        "no field\r\n",
        "Content-Type: text/plain;\r\nX-Posthouse-A: 1\r\nno field\r\nOther: 1\r\n",
        "X-Posthouse-A: 1\r\nno field\r\n",
    ];
    for start in starts {
        let message =
            format!("{start}X-Posthouse-Sender: device\r\nFrom: ben@example.test\r\n\r\nx\r\n");
        let reply =
            site.transfer().await.mail("pal@far.test", &["anna@example.test"], &message).await;
        assert!(reply.starts_with("250"), "{reply}");
    }
    for message in site.wait_for_inbox("anna", starts.len()).await {
        let (header, _) = message.split_once("\r\n\r\n").unwrap();
        assert!(
            !header.contains("X-Posthouse-Sender") && !header.contains("From: ben"),
            "{message}"
        );
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn folder_that_a_script_creates_is_shared_and_subscribed() {
    let site = TestServer::new().await;
    let anna = AccountId(site.mailbox("anna").0);
    let ben = AccountId(site.mailbox("ben").0);
    site.create_mailbox(anna, None).await;
    let store = site.stores.mailbox(site.mailbox("anna"));
    let parent = store.folder("Archive").await.unwrap();
    site.change(Share::set(anna, parent.id.0, ben, Some(ShareAccess::Read))).await;
    let script = r#"require ["fileinto", "mailbox"]; fileinto :create "Archive/New"; keep;"#;
    rules(&site, "anna", script).await;
    site.transfer().await.mail("pal@far.test", &["anna@example.test"], &mail("plan")).await;
    site.wait_for_inbox("anna", 1).await;
    let created = store.folder("Archive/New").await.unwrap();
    assert!(created.subscribed);
    let access = site.directory.mailbox_access(ben, anna).unwrap();
    assert_eq!(access.access(created.id.0), Some(ShareAccess::Read));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn script_cannot_file_into_the_activity_log() {
    let site = TestServer::new().await;
    let account = AccountId(site.mailbox("ben").0);
    site.create_mailbox(account, None).await;
    let log = SharedMailboxAuditEntry::FOLDER;
    site.stores.mailbox(site.mailbox("ben")).create_folder(log, FolderUse::None).await.unwrap();
    let script = format!(r#"require ["fileinto", "mailbox"]; fileinto :create "{log}"; keep;"#);
    rules(&site, "ben", &script).await;
    let state = AccountState::SharedMailbox;
    site.change(Change::SetState { account, state }).await;
    site.transfer().await.mail("pal@far.test", &["ben@example.test"], &mail("forged")).await;
    site.wait_for_inbox("ben", 1).await;
    assert!(site.folder("ben", log).await.is_empty());
}
