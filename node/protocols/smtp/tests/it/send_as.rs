//! Tests for sending as a shared mailbox and as a delegate.

use posthouse_directory::{AccountId, AccountState, Change, Delegate, DocumentSpace};
use posthouse_store::SharedMailboxAuditEntry;

use crate::support::TestServer;

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn delegate_sends_as_owner_and_owner_gets_a_sent_copy() {
    let site = TestServer::new().await;
    let [anna, ben] = ["anna", "ben"].map(|name| AccountId(site.mailbox(name).0));
    let mut client = site.authenticated("anna").await;
    let from_ben = "From: Ben <ben@example.test>\r\nSubject: offer\r\n\r\nHere it is.\r\n";
    let refused = client.mail("anna@example.test", &["anna@example.test"], from_ben).await;
    assert!(refused.starts_with("55"), "{refused}");

    site.change(Delegate { owner: ben, delegate: anna }.set(true)).await;
    let hidden = format!("Sender: ben@example.test\r\n{from_ben}");
    let refused = client.mail("ben@example.test", &["anna@example.test"], &hidden).await;
    assert!(refused.contains("must contain your own address"), "{refused}");
    let sent = client.mail("ben@example.test", &["ben@example.test"], from_ben).await;
    assert!(sent.starts_with("250"), "{sent}");
    site.wait_for_spool(|spool| spool.is_empty()).await;
    for folder in ["INBOX", "Sent"] {
        let messages = site.folder("ben", folder).await;
        assert_eq!(messages.len(), 1, "{folder}");
        assert!(messages[0].contains("\r\nSender: <anna@example.test>\r\n"), "{messages:?}");
    }

    let state = AccountState::SharedMailbox;
    site.change(Change::SetState { account: ben, state }).await;
    site.change(Delegate { owner: ben, delegate: anna }.set(true)).await;
    let sent = client.mail("ben@example.test", &["anna@example.test"], from_ben).await;
    assert!(sent.starts_with("250"), "{sent}");
    let got = site.wait_for_inbox("anna", 1).await;
    assert!(!got[0].contains("Sender:"), "{got:?}");
    site.wait_for_spool(|spool| spool.is_empty()).await;
    assert_eq!((site.folder("ben", "Sent").await.len(), site.inbox("ben").await.len()), (2, 1));
    site.settle().await;
    let audit_log = site.folder("ben", SharedMailboxAuditEntry::FOLDER).await;
    assert!(
        audit_log[0].contains("anna@example.test") && audit_log[0].contains("Sent\r\n- offer"),
        "{audit_log:?}"
    );
    let authors = site.document_texts(ben, DocumentSpace::MessageAuthor).await;
    assert_eq!(authors.len(), 1, "only a shared mailbox records its authors");
    assert!(format!("{authors:?}").contains(&anna.0.to_string()), "{authors:?}");
    let private = format!("Sensitivity: Private\r\n{from_ben}");
    let sent = client.mail("ben@example.test", &["anna@example.test"], &private).await;
    assert!(sent.starts_with("250"), "{sent}");
    site.wait_for_spool(|spool| spool.is_empty()).await;
    site.settle().await;
    let audit_log = site.folder("ben", SharedMailboxAuditEntry::FOLDER).await;
    assert!(audit_log[1].contains("Sent\r\n- (subject withheld)"), "{audit_log:?}");

    site.change(Delegate { owner: ben, delegate: anna }.set(false)).await;
    assert!(client.command("MAIL FROM:<ben@example.test>").await.starts_with("55"));
}
