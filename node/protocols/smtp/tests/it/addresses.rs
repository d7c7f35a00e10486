//! Tests for subaddresses, role addresses and sending as a group.

use posthouse_directory::{
    AccountId, AccountKind, Change, DocumentSpace, SendAs, SenderRestrictions, UnreadableDocument,
};

use crate::support::TestServer;

const MESSAGE: &str = "Subject: hello\r\n\r\nHow are you?\r\n";

fn id(site: &TestServer, name: &str) -> AccountId {
    site.directory.entries_by_name(site.directory.domains()[0].id, name)[0].id()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn subaddress_receives_mail_and_owner_can_send_from_it() {
    let site = TestServer::new().await;
    let mut external = site.transfer().await;
    external.expect("EHLO sender.test", 250).await;
    for to in ["ben+shop@example.test", "abuse@example.org"] {
        let reply = external.transaction("shop@sender.test", &[to], MESSAGE).await;
        assert!(reply.starts_with("250"), "{to}: {reply}");
    }
    assert_eq!((site.inbox("ben").await.len(), site.inbox("anna").await.len()), (1, 1));

    let mut ben = site.authenticated("ben").await;
    let own = "ben+shop@example.test";
    let message = format!("From: Ben <{own}>\r\n{MESSAGE}");
    let reply = ben.transaction(own, &["anna@example.test"], &message).await;
    assert!(reply.starts_with("250"), "{reply}");
    let reply = ben.command("MAIL FROM:<anna+shop@example.test>").await;
    assert!(
        reply.starts_with("553 5.7.1 you are not allowed to use this sender address: anna+shop@"),
        "{reply}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_can_send_as_their_group_when_permitted() {
    let site = TestServer::new().await;
    let mut ben = site.authenticated("ben").await;
    let (own, team) = ("ben@example.test", "team@example.test");
    let message = format!("From: The Team <{team}>\r\n{MESSAGE}");
    let refused = ben.transaction(own, &["anna@example.test"], &message).await;
    let want = "550 5.7.1 you are not allowed to use this From or Sender address: \
                team@example.test; an administrator can allow the members of the group team \
                to send as this address\r\n";
    assert_eq!(refused, want);
    site.change(SendAs { members: true }.set(id(&site, "team"))).await;
    for sender in [own, team] {
        let reply = ben.transaction(sender, &["anna@example.test"], &message).await;
        assert!(reply.starts_with("250"), "{sender}: {reply}");
    }
    let spoofed = message.replace(team, "anna@example.test");
    let refused = ben.transaction(own, &["anna@example.test"], &spoofed).await;
    assert!(refused.starts_with("550 5.7.1 you are not allowed to use this From"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn zero_quota_means_unlimited() {
    let site = TestServer::new().await;
    let mut external = site.transfer().await;
    external.expect("EHLO sender.test", 250).await;
    // This attempt creates the mailbox with the quota that is removed below.
    let reply = external.transaction("bob@sender.test", &["full@example.test"], MESSAGE).await;
    assert!(reply.contains(".2.2 "), "{reply}");
    let mut full = site.directory.account(id(&site, "full")).unwrap().as_ref().clone();
    if let AccountKind::User(user) = &mut full.kind {
        (user.quota_bytes, user.quota_items) = (Some(0), Some(0));
    }
    site.change(Change::PutAccount(Box::new(full))).await;
    let reply = external.transaction("bob@sender.test", &["full@example.test"], MESSAGE).await;
    assert!(reply.starts_with("250"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn internal_list_rejects_external_senders() {
    let site = TestServer::new().await;
    let team = id(&site, "team");
    let inside = SenderRestrictions { authenticated_only: true, ..SenderRestrictions::default() };
    site.change(SenderRestrictions::set(team, Some(&inside))).await;
    let mut external = site.transfer().await;
    external.expect("EHLO sender.test", 250).await;
    let list = "RCPT TO:<team@example.test>";
    external.expect("MAIL FROM:<anna@example.test>", 250).await;
    let reply = external.command(list).await;
    assert!(
        reply.starts_with("550 5.7.1 this address does not accept mail from external senders"),
        "{reply}"
    );
    let mut ben = site.authenticated("ben").await;
    ben.expect("MAIL FROM:<ben@example.test>", 250).await;
    ben.expect(list, 250).await;
    let anna =
        SenderRestrictions { only: Some(vec![id(&site, "anna")]), ..SenderRestrictions::default() };
    site.change(SenderRestrictions::set(team, Some(&anna))).await;
    let reply = ben.command(list).await;
    assert!(reply.starts_with("550 5.7.1 you are not allowed to send to"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unreadable_sender_restrictions_defer_the_recipient() {
    let site = TestServer::new().await;
    let team = id(&site, "team");
    let (space, key) = (DocumentSpace::SenderRestrictions, team.0.as_bytes().to_vec());
    site.change(Change::PutDocument { space, key: key.clone(), value: Some("{".into()) }).await;
    let mut external = site.transfer().await;
    external.expect("EHLO sender.test", 250).await;
    external.expect("MAIL FROM:<bob@sender.test>", 250).await;
    let reply = external.command("RCPT TO:<team@example.test>").await;
    assert!(reply.starts_with("451 4.3.5"), "{reply}");
    assert_eq!(site.directory.unreadable_documents(), [UnreadableDocument { space, key }]);
    site.change(SenderRestrictions::set(team, None)).await;
    external.expect("RCPT TO:<team@example.test>", 250).await;
}
