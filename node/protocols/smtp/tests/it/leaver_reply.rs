//! Tests the automatic reply of the leaver policy.

use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, Change, Departure, DepartureState,
    LeaverSchedule, LeaverStep, LeaverSteps, Rights, SourceId, SourceState, User, new_id,
};
use posthouse_filter::rules::StoredScript;

use crate::support::{NextHop, TestServer, next_hop::WELL_BEHAVED};

async fn deliver(site: &TestServer, sender: &str, fields: &str) {
    let message = format!("From: {sender}\r\nTo: anna@example.test\r\n{fields}\r\n\r\nx\r\n");
    let reply = site.transfer().await.mail(sender, &["anna@example.test"], &message).await;
    assert!(reply.starts_with("250"), "{reply}");
    site.wait_for_spool(<[_]>::is_empty).await;
}

async fn anna_leaves(site: &TestServer) -> AccountId {
    let account = AccountId(site.mailbox("ben").0);
    site.change(Change::SetRights { account, rights: Rights::Full }).await;
    let anna = site.directory.replicated_account(AccountId(site.mailbox("anna").0)).unwrap();
    let (id, since) = (anna.id, site.directory.environment().clock.now());
    let origin =
        AccountOrigin::Mapped { source: SourceId(new_id()), key: vec![1], dn: "cn=a".into() };
    let kind = AccountKind::User(User::default());
    site.change(Change::PutAccount(Box::new(Account { origin, kind, ..anna }))).await;
    site.change(Change::SetState { account: id, state: SourceState::Disabled.encode() }).await;
    let days = LeaverSchedule::from([(LeaverStep::Reply, 0)]);
    let reply_text = r#"Ask "{manager_address}"."#.to_owned();
    site.change(Change::put(site.domain, &LeaverSteps { days: days.clone(), reply_text })).await;
    let departure = Departure {
        since,
        state: DepartureState::Started,
        manager: Some(AccountId(site.mailbox("ben").0)),
        rights: Rights::None,
        agreed: days,
        done: [(LeaverStep::Reply, since)].into(),
        removal: None,
    };
    site.change(Change::put(id, &departure)).await;
    id
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn each_person_gets_one_reply_and_the_mail_is_kept() {
    let site = TestServer::new().await;
    site.dns.domain("far.test", "127.0.0.6");
    let hop = NextHop::start("127.0.0.6", site.remote_port, WELL_BEHAVED).await;
    let anna = anna_leaves(&site).await;
    deliver(&site, "robot@far.test", "Auto-Submitted: auto-replied").await;
    deliver(&site, "pal@far.test", "Subject: one").await;
    deliver(&site, "pal@far.test", "Subject: two").await;
    // A leaver's own reply reaches no external sender, so that of the policy takes its place.
    let text = r#"require "vacation"; vacation "On holiday";"#.to_owned();
    site.change(StoredScript { name: "x".into(), text, active: true }.put(anna.0)).await;
    deliver(&site, "other@far.test", "Subject: three").await;

    assert_eq!(site.inbox("anna").await.len(), 4);
    let replies = hop.wait(2).await;
    assert_eq!(replies.len(), 2);
    assert!(replies.iter().all(|one| one.contains(r#"Ask "ben@example.test"."#)), "{replies:?}");
}
