//! Tests for subaddresses, role addresses and sending as a group.

use posthouse_directory::{AccountId, Actor, Change, Kind, SendAs, Writers};

use crate::support::Site;

const MESSAGE: &str = "Subject: hello\r\n\r\nHow are you?\r\n";

fn id(site: &Site, name: &str) -> AccountId {
    site.directory.named(site.directory.domains()[0].id, name)[0].id()
}

async fn change(site: &Site, change: Change) {
    site.directory.change(Actor::System("test".into()), change).await.unwrap();
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_with_more_after_the_sign_arrives_and_its_owner_answers_from_there() {
    let site = Site::new().await;
    let mut stranger = site.transfer().await;
    stranger.expect("EHLO sender.test", 250).await;
    for to in ["ben+shop@example.test", "abuse@example.org"] {
        let reply = stranger.mail_again("shop@sender.test", &[to], MESSAGE).await;
        assert!(reply.starts_with("250"), "{to}: {reply}");
    }
    assert_eq!((site.inbox("ben").await.len(), site.inbox("anna").await.len()), (1, 1));

    let mut ben = site.signed_on("ben").await;
    let own = "ben+shop@example.test";
    let message = format!("From: Ben <{own}>\r\n{MESSAGE}");
    let reply = ben.mail_again(own, &["anna@example.test"], &message).await;
    assert!(reply.starts_with("250"), "{reply}");
    let reply = ben.command("MAIL FROM:<anna+shop@example.test>").await;
    assert!(
        reply.starts_with("553 5.7.1 sender is not an address of yours: anna+shop@"),
        "{reply}"
    );
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn members_send_as_their_group_once_they_may() {
    let site = Site::new().await;
    let mut ben = site.signed_on("ben").await;
    let (own, team) = ("ben@example.test", "team@example.test");
    let message = format!("From: The Team <{team}>\r\n{MESSAGE}");
    let refused = ben.mail_again(own, &["anna@example.test"], &message).await;
    let want = "550 5.7.1 From or Sender is not an address of yours: team@example.test; \
                an administrator can let the members of the group team send as it\r\n";
    assert_eq!(refused, want);
    change(&site, SendAs { members: true }.set(id(&site, "team"))).await;
    for sender in [own, team] {
        let reply = ben.mail_again(sender, &["anna@example.test"], &message).await;
        assert!(reply.starts_with("250"), "{sender}: {reply}");
    }
    let foreign = message.replace(team, "anna@example.test");
    let refused = ben.mail_again(own, &["anna@example.test"], &foreign).await;
    assert!(refused.starts_with("550 5.7.1 From or Sender"), "{refused}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_quota_that_was_stored_as_0_is_none() {
    let site = Site::new().await;
    let mut full = site.directory.account(id(&site, "full")).unwrap().as_ref().clone();
    if let Kind::User(user) = &mut full.kind {
        (user.quota_bytes, user.quota_items) = (Some(0), Some(0));
    }
    change(&site, Change::PutAccount(Box::new(full))).await;
    let mut stranger = site.transfer().await;
    stranger.expect("EHLO sender.test", 250).await;
    let reply = stranger.mail_again("bob@sender.test", &["full@example.test"], MESSAGE).await;
    assert!(reply.starts_with("250"), "{reply}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_list_for_inside_senders_takes_nothing_from_outside() {
    let site = Site::new().await;
    let team = id(&site, "team");
    let inside = Writers { inside: true, ..Writers::default() };
    change(&site, Writers::set(team, Some(&inside))).await;
    let mut stranger = site.transfer().await;
    stranger.expect("EHLO sender.test", 250).await;
    let list = "RCPT TO:<team@example.test>";
    stranger.expect("MAIL FROM:<anna@example.test>", 250).await;
    let reply = stranger.command(list).await;
    assert!(reply.starts_with("550 5.7.1 this address does not take mail from outside"), "{reply}");
    let mut ben = site.signed_on("ben").await;
    ben.expect("MAIL FROM:<ben@example.test>", 250).await;
    ben.expect(list, 250).await;
    let anna = Writers { only: Some(vec![id(&site, "anna")]), ..Writers::default() };
    change(&site, Writers::set(team, Some(&anna))).await;
    let reply = ben.command(list).await;
    assert!(reply.starts_with("550 5.7.1 only some people may write"), "{reply}");
}
