//! Tests for the language of bounces.

use posthouse_directory::{AccountId, Actor, Appearance, Change, Preferences};
use posthouse_documents::MailboxDocuments;
use serde_json::json;

use crate::support::{NextHop, Script, TestServer, next_hop::WELL_BEHAVED};

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn bounce_is_in_the_senders_language_and_its_status_part_is_not_translated() {
    let site = TestServer::new().await;
    let rejecting = Script { end: &["550 5.1.1 gone"; 3], ..WELL_BEHAVED };
    let _partner = NextHop::start("127.0.0.2", site.remote_port, rejecting).await;
    let origin = NextHop::start("127.0.0.3", site.remote_port, WELL_BEHAVED).await;
    site.dns.domain("partner.test", "127.0.0.2");
    site.dns.domain("far.test", "127.0.0.3");
    site.change(Appearance { language: Some("de".into()), ..Appearance::default() }.set(None))
        .await;
    let english = Preferences(serde_json::from_value(json!({ "language": "en" })).unwrap());
    let ben = AccountId(site.mailbox("ben").0);
    let documents = MailboxDocuments::new(&site.directory, &site.stores, ben);
    documents.change(Actor::Account(ben), Change::put(ben, &english)).await.unwrap();

    let mut bounces = Vec::new();
    for user in ["anna", "ben"] {
        let (from, message) = (format!("{user}@example.test"), "Subject: x\r\n\r\nhello\r\n");
        site.authenticated(user).await.transaction(&from, &["x@partner.test"], message).await;
        bounces.extend(site.wait_for_inbox(user, 1).await);
    }
    let message = "From: pal@far.test\r\nSubject: x\r\n\r\nhello\r\n";
    site.transfer().await.mail("pal@far.test", &["out@example.test"], message).await;
    bounces.extend(origin.wait(1).await);

    let german = ["Subject: Unzustellbar", "an diese Empfänger nicht zugestellt werden:\r\n"];
    let english = ["Subject: Undeliverable", "Your message could not be delivered to:\r\n"];
    for (bounce, texts) in bounces.iter().zip([german, english, english]) {
        assert!(texts.iter().all(|text| bounce.contains(text)), "{bounce}");
        assert!(bounce.contains("Action: failed\r\nStatus: 5.1.1\r\n"), "{bounce}");
    }
}
