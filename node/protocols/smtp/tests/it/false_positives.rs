//! Tests that legitimate mail which resembles spoofing or abuse is not lost.

use std::sync::atomic::{AtomicU32, Ordering};

use posthouse_directory::{AccountId, Change, key};
use posthouse_filter::dkim::{DkimKeys, DomainSigner};
use posthouse_store::{Flags, Message, NewItem, Request};

use crate::support::TestServer;

const TO: &[&str] = &["anna@example.test"];
const LIST: &str = "List-Id: <users.good.test>\r\n";

#[derive(Clone, Copy, Debug, PartialEq)]
enum Outcome {
    Inbox,
    Junk,
    Rejected,
}

/// A server that receives mail from `good.test`, which passes SPF and has DKIM keys.
struct Receiver {
    server: TestServer,
    signer: DomainSigner,
}

impl Receiver {
    async fn start() -> Self {
        let server = TestServer::new().await;
        server.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
        server.dns.text("good.test", "v=spf1 ip4:192.0.2.1 -all");
        let keys = DkimKeys::generate("s").unwrap();
        for record in keys.records().unwrap() {
            server.dns.text(&format!("{}.good.test", record.name), &record.value);
        }
        Self { server, signer: DomainSigner::new("good.test", &keys).unwrap() }
    }

    fn signed(&self, message: &str) -> String {
        self.signer.sign(message.as_bytes()).unwrap() + message
    }

    /// Stores a message in Ben's Sent folder and returns it.
    async fn sent_by_ben(&self, to: &str) -> String {
        let text = mail("ben@example.test", &format!("To: {to}\r\n"));
        let mailbox = self.server.mailbox("ben");
        self.server.create_mailbox(AccountId(mailbox.0), None).await;
        let (message, received) = (Message(text.clone().into()), self.server.env.clock.now());
        let messages = vec![NewItem { message, flags: Flags::default(), received }];
        let append = Request::Append { mailbox, folder: "Sent".into(), messages };
        self.server.stores.request(append).await.unwrap();
        text
    }

    async fn receive(&self, sender: &str, message: &str) -> Outcome {
        let count = async || {
            (self.server.inbox("anna").await.len(), self.server.folder("anna", "Junk").await.len())
        };
        let (inbox, junk) = count().await;
        let hop = "Received: from mx.good.test (mx.good.test [192.0.2.1]) by relay.test with ESMTP";
        let message = format!("{hop}\r\n{message}");
        let reply = self.server.transfer().await.mail(sender, TO, &message).await;
        match count().await {
            _ if reply.starts_with("550") => Outcome::Rejected,
            now if now == (inbox + 1, junk) => Outcome::Inbox,
            now if now == (inbox, junk + 1) => Outcome::Junk,
            now => panic!("{reply} {now:?}"),
        }
    }
}

fn mail(from: &str, fields: &str) -> String {
    static NEXT_ID: AtomicU32 = AtomicU32::new(1);
    format!(
        "From: {from}\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <{}@good.test>\r\n\
         Content-Type: text/html\r\n{fields}\r\n<p>How are you?</p>\r\n",
        NEXT_ID.fetch_add(1, Ordering::Relaxed)
    )
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dmarc_policy_does_not_reject_signed_lists_or_bounces() {
    let receiver = Receiver::start().await;
    receiver.server.dns.text("_dmarc.author.test", "v=DMARC1; p=reject");
    receiver.server.dns.text("_dmarc.shop.test", "v=DMARC1; p=quarantine");
    let (list, dora) = ("bounces@good.test", "dora@author.test");
    let outcomes = [
        receiver.receive(list, &receiver.signed(&mail(dora, LIST))).await,
        receiver.receive(list, &receiver.signed(&mail("kim@shop.test", LIST))).await,
        receiver.receive("", &mail("MAILER-DAEMON@mail.author.test", "")).await,
    ];
    assert_eq!(outcomes, [Outcome::Junk; 3]);
    let altered = receiver.signed(&mail(dora, LIST)) + "Pay today.\r\n";
    for forged in [mail(dora, ""), mail(dora, LIST), receiver.signed(&mail(dora, "")), altered] {
        assert_eq!(receiver.receive(list, &forged).await, Outcome::Rejected, "{forged}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn signed_list_lowers_the_policy_of_a_local_domain_only_for_a_post_that_was_sent_to_it() {
    use Outcome::{Inbox, Junk, Rejected};
    for (policy, want) in [
        ("none", [Inbox, Junk, Junk, Junk, Junk]),
        ("quarantine", [Inbox, Junk, Junk, Junk, Junk]),
        ("reject", [Junk, Junk, Junk, Rejected, Junk]),
    ] {
        let receiver = Receiver::start().await;
        receiver.server.dns.text("_dmarc.example.test", &format!("v=DMARC1; p={policy}"));
        let (list, ben) = ("bounces@good.test", "ben@example.test");
        let post = receiver.sent_by_ben("users@lists.good.test").await;
        let unrelated = receiver.sent_by_ben("kim@shop.test").await;
        let outcomes = [
            receiver.receive(list, &receiver.signed(&format!("{LIST}{post}"))).await,
            receiver.receive(list, &receiver.signed(&format!("{LIST}{unrelated}"))).await,
            receiver.receive(list, &receiver.signed(&mail(ben, LIST))).await,
            receiver.receive(list, &mail(ben, LIST)).await,
            receiver.receive("", &mail(ben, "")).await,
        ];
        assert_eq!(outcomes, want, "{policy}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn notification_in_a_users_name_arrives_if_replies_go_to_that_user() {
    let receiver = Receiver::start().await;
    let mut ben = (*receiver.server.directory.user_by_login("ben").unwrap()).clone();
    ben.display_name = "Ben Miller".into();
    receiver.server.change(Change::PutAccount(Box::new(ben))).await;
    let link = "<a href=\"https://click.test/1\">https://www.good.test/open</a>\r\n";
    for (domain, reply_to, want) in [
        ("good.test", "ben@example.test", Outcome::Inbox),
        ("good.test", "Ben <BEN+docs@example.test>", Outcome::Inbox),
        ("good.test", "anna@example.test", Outcome::Junk),
        ("good.test", "ben@elsewhere.test", Outcome::Junk),
        ("good.test", "ben@example.test, ben@elsewhere.test", Outcome::Junk),
        ("good.test", "ben@example.test\r\nReply-To: ben@elsewhere.test", Outcome::Junk),
        ("unauthenticated.test", "ben@example.test", Outcome::Junk),
    ] {
        let from = format!("Ben Miller <notifications@{domain}>");
        let message = mail(&from, &format!("Reply-To: {reply_to}\r\n")) + link;
        let outcome = receiver.receive("bounces@good.test", &receiver.signed(&message)).await;
        assert_eq!(outcome, want, "{domain} {reply_to}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oversized_chunk_is_read_before_it_is_rejected() {
    let server = TestServer::new().await;
    server.set(key::MESSAGE_SIZE_LIMIT, "1048576").await;
    let mut client = server.transfer().await;
    client.expect("EHLO mx.good.test", 250).await;
    client.expect("MAIL FROM:<big@good.test>", 250).await;
    client.expect("RCPT TO:<anna@example.test>", 250).await;
    let chunk = "QUIT\r\n".repeat(500_000);
    client.send(format!("BDAT {} LAST\r\n{chunk}", chunk.len()).as_bytes()).await;
    let reply = client.reply().await;
    assert!(reply.starts_with("552 5.3.4"), "{reply}");
    let reply = client.transaction("a@good.test", TO, &mail("a@good.test", "")).await;
    assert!(reply.starts_with("250"), "{reply}");
    server.wait_for_event("big@good.test", |one| one.cause == "size").await;
}
