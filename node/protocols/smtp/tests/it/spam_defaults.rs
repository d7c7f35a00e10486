//! Tests what the default settings and the recommended block lists do with spam and with legitimate
//! mail. The clients connect through the PROXY protocol, and the lists exist only in the mock DNS.

use std::{net::SocketAddr, time::Duration};

use hickory_resolver::proto::rr::RecordType;
use posthouse_directory::{AccountId, Change, key, new_id};
use posthouse_filter::{
    bayes_training::is_known_correspondent,
    dnsbl::reverse_address,
    fuzz::TLS_REPORT,
    rules::{SenderList, set_sender_list},
    spam_score::{ListOptions, ScoringConfig},
};
use posthouse_smtp::session::ListenerMode;
use posthouse_store::{Flags, Message, NewItem, Request};
use posthouse_testkit::eventually;
use uuid::Uuid;

use self::Outcome::{Accepted, Deferred};
use crate::{
    client_checks::proxied_listener,
    support::{Client, TestServer, dns::Fault},
};

const ZEN: &str = "key.zen.dq.spamhaus.net";
const DBL: &str = "key.dbl.dq.spamhaus.net";
const ANNA: &str = "anna@example.test";
const CLEAN: [u8; 4] = [192, 0, 2, 1];
/// In the CSS, which is part of ZEN.
const LISTED: [u8; 4] = [192, 0, 2, 3];
/// In the PBL.
const END_USER: [u8; 4] = [192, 0, 2, 10];
const NAMELESS: [u8; 4] = [192, 0, 2, 20];
const GATEWAY: [u8; 4] = [198, 51, 100, 25];
const PRIVATE: [u8; 4] = [10, 0, 0, 7];
const SPAM_LINK: &str = "\r\nSee https://www.spam.test/offer\r\n";
/// It scores 3.0, which is suspicious but not spam.
const FALSE_LINK: &str =
    "Content-Type: text/html\r\n\r\n<a href=\"https://a.test/\">https://b.test/</a>\r\n";

#[derive(Clone, Copy)]
struct Mail<'a> {
    client: [u8; 4],
    helo: &'a str,
    sender: &'a str,
    from: &'a str,
    to: &'a str,
    /// Further header fields, and the body.
    rest: &'a str,
}

/// An authenticated message from an unknown sender, which scores nothing.
const ORDINARY: Mail<'static> = Mail {
    client: CLEAN,
    helo: "out.sender.test",
    sender: "a@good.test",
    from: "a@good.test",
    to: ANNA,
    rest: "\r\nHello\r\n",
};
const KNOWN: Mail<'static> = Mail { from: "pal@good.test", ..ORDINARY };
const UNPROVEN: Mail<'static> = Mail { sender: "a@plain.test", from: "a@plain.test", ..ORDINARY };

#[derive(Debug, PartialEq)]
enum Outcome {
    Accepted,
    Deferred,
}

struct Site {
    server: TestServer,
    mx: SocketAddr,
}

impl Site {
    async fn start() -> Self {
        let server = TestServer::new().await;
        for domain in ["good.test", "spam.test"] {
            server.dns.text(domain, "v=spf1 ip4:192.0.2.0/24 ip4:10.0.0.7 -all");
        }
        server.dns.sending_server("three.sender.test", LISTED);
        server.dns.sending_server("ten.sender.test", END_USER);
        let site = Self { mx: proxied_listener(&server, ListenerMode::Transfer).await, server };
        site.list([127, 0, 0, 2], "127.0.0.2");
        site.list(LISTED, "127.0.0.3");
        site.list(END_USER, "127.0.0.10");
        site.list(PRIVATE, "127.0.0.2");
        for (domain, code) in [
            ("test", "127.0.1.2"),
            ("spam.test", "127.0.1.2"),
            ("example.test", "127.0.1.2"),
            ("hacked.test", "127.0.1.102"),
        ] {
            site.server.dns.host(&format!("{domain}.{DBL}"), code);
        }
        site
    }

    async fn with_lists() -> Self {
        let site = Self::start().await;
        site.server.set(key::FILTER_DNSBLS, &format!("{ZEN:?}")).await;
        site.server.set(key::FILTER_URIBLS, &format!("{DBL:?}")).await;
        site
    }

    fn list(&self, address: [u8; 4], code: &str) {
        self.server.dns.host(&format!("{}.{ZEN}", reverse_address(address.into())), code);
    }

    async fn allow(&self, owner: Uuid, address: &str) {
        let list = SenderList { allow: vec![address.to_owned()], block: Vec::new() };
        self.server.change(set_sender_list(owner, &list)).await;
    }

    async fn offer(&self, mail: Mail<'_>, id: Uuid) -> Outcome {
        let Mail { client, helo, sender, from, to, rest } = mail;
        let mut smtp = Client::connect_proxied(self.mx, client).await;
        smtp.reply().await;
        smtp.expect(&format!("EHLO {helo}"), 250).await;
        let message = format!(
            "From: {from}\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <{id}@x.test>\r\n{rest}"
        );
        match smtp.transaction(sender, &[to], &message).await {
            reply if reply.starts_with("250") => Accepted,
            reply if reply.starts_with("451 4.7.1 greylisted") => Deferred,
            reply => panic!("{reply}"),
        }
    }

    /// Delivers a message as a real server does, with one retry. Returns its folder and its text.
    async fn deliver(&self, mail: Mail<'_>) -> (&'static str, String) {
        let id = new_id();
        if self.offer(mail, id).await == Deferred {
            self.server.advance_clock(Duration::from_secs(301));
            assert_eq!(self.offer(mail, id).await, Accepted);
        }
        for folder in ["INBOX", "Junk"] {
            let all = self.server.folder("anna", folder).await;
            if let Some(stored) = all.into_iter().find(|one| one.contains(&id.to_string())) {
                return (folder, stored);
            }
        }
        panic!("the message from {} was not delivered", mail.from);
    }
}

fn hop(client: &str) -> String {
    format!("Received: from out.sender.test ([{client}]) by gate.test with ESMTP\r\n\r\nHello\r\n")
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listings_decide_except_where_legitimate_mail_meets_them() {
    let site = Site::with_lists().await;
    let server = &site.server;
    let known = ["pal@good.test", "pal@spam.test", "pal@down.test"];
    let hello = "From: anna@example.test\r\nSubject: hello\r\n\r\nx\r\n";
    server.authenticated("anna").await.transaction(ANNA, &known, hello).await;
    let are_known = async || known.map(|one| is_known_correspondent(&server.directory, one));
    eventually("known correspondents", are_known, |all| *all == [true; 3]).await;
    site.allow(Uuid::nil(), "boss@good.test").await;
    server.set(key::SMTP_TRUSTED_NETWORKS, "\"198.51.100.25\"").await;

    let (listed_hop, end_user_hop) = (hop("192.0.2.3"), hop("192.0.2.10"));
    let signed =
        "DKIM-Signature: v=1; a=rsa-sha256; d=spam.test; s=s; h=from; bh=AA==; b=AA==\r\n\r\nx\r\n";
    let spammer = Mail { sender: "pal@spam.test", from: "pal@spam.test", ..ORDINARY };
    let with = |rest| Mail { rest, ..ORDINARY };
    for (case, mail, expected) in [
        ("nothing listed", ORDINARY, "INBOX"),
        ("address", Mail { client: LISTED, ..ORDINARY }, "Junk"),
        ("end user", Mail { client: END_USER, ..ORDINARY }, "Junk"),
        ("envelope", Mail { sender: "a@spam.test", ..ORDINARY }, "Junk"),
        ("author", Mail { from: "a@news.spam.test", ..ORDINARY }, "Junk"),
        ("HELO", Mail { helo: "mx.spam.test", ..ORDINARY }, "Junk"),
        ("signer", with(signed), "Junk"),
        ("link", with(SPAM_LINK), "Junk"),
        ("after a weak one", with("\r\nhttps://hacked.test/ https://spam.test/\r\n"), "Junk"),
        ("abused domain", with("\r\nhttps://hacked.test/\r\n"), "INBOX"),
        ("local domain", with("\r\n> https://www.example.test/\r\n"), "INBOX"),
        ("private address", Mail { client: PRIVATE, ..ORDINARY }, "INBOX"),
        ("behind a gateway", Mail { client: GATEWAY, ..with(listed_hop.as_str()) }, "Junk"),
        ("user of a gateway", Mail { client: GATEWAY, ..with(end_user_hop.as_str()) }, "INBOX"),
        ("allow list", Mail { client: LISTED, from: "boss@good.test", ..ORDINARY }, "INBOX"),
        ("correspondent's shared server", Mail { client: LISTED, ..KNOWN }, "INBOX"),
        ("correspondent's quotation", Mail { rest: SPAM_LINK, ..KNOWN }, "INBOX"),
        ("spammer who was answered", spammer, "Junk"),
    ] {
        let (folder, stored) = site.deliver(mail).await;
        assert_eq!(folder, expected, "{case}: {stored}");
        assert!(!stored.contains(ZEN) && !stored.contains(DBL), "{case}: {stored}");
    }
    let suspicious =
        Mail { client: LISTED, rest: FALSE_LINK, sender: "a@fresh.good.test", ..KNOWN };
    server.dns.text("fresh.good.test", "v=spf1 ip4:192.0.2.3 -all");
    assert_eq!(site.offer(suspicious, new_id()).await, Accepted, "a correspondent, with 4.0");
    server.dns.set_fault("down.test", RecordType::TXT, Some(Fault::Outage));
    for (from, expected) in [("pal@down.test", Accepted), ("a@down.test", Deferred)] {
        let mail = Mail { sender: from, from, rest: FALSE_LINK, ..ORDINARY };
        assert_eq!(site.offer(mail, new_id()).await, expected, "{from}, whose SPF is unavailable");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn errors_that_begin_between_health_checks_are_no_listings() {
    // The first code is the answer for every address, and the second only for the client.
    for (for_all, for_client) in
        [("127.255.255.254", Some("127.0.0.2")), ("192.0.2.80", None), ("127.0.0.2", None)]
    {
        let site = Site::with_lists().await;
        site.server.set(key::FILTER_URIBLS, "\"\"").await;
        site.list([127, 0, 0, 1], for_all);
        for code in for_client.into_iter().chain([for_all]) {
            site.list(CLEAN, code);
        }
        let (folder, stored) = site.deliver(ORDINARY).await;
        assert!(folder == "INBOX" && !stored.contains("dnsbl-"), "{for_all}: {stored}");
        assert_eq!(site.server.mta.filter_problems()[0].0, "zen.dq.spamhaus.net");

        let lists = [(ZEN.to_owned(), ListOptions { disabled: true, score: None })].into();
        let scoring = ScoringConfig { lists, ..ScoringConfig::default() };
        site.server.change(Change::put(Uuid::nil(), &scoring)).await;
        assert_eq!(site.server.mta.filter_problems(), [], "a disabled list has no problem");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn reverse_name_scores_only_if_dns_denies_it() {
    let site = Site::start().await;
    let dns = &site.server.dns;
    dns.ptr("21.2.0.192.in-addr.arpa", "out.sender.test");
    dns.ptr("22.2.0.192.in-addr.arpa", "mx.broken.test");
    dns.set_fault("23.2.0.192.in-addr.arpa", RecordType::PTR, Some(Fault::Outage));
    for (client, scores) in [
        (CLEAN, false),
        (NAMELESS, true),
        ([192, 0, 2, 21], true),
        ([192, 0, 2, 22], false),
        ([192, 0, 2, 23], false),
        (PRIVATE, false),
    ] {
        let (folder, stored) = site.deliver(Mail { client, ..ORDINARY }).await;
        let found = (folder, stored.contains("no-reverse-name 1.5"));
        assert_eq!(found, ("INBOX", scores), "{client:?}: {stored}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn filter_uses_the_reverse_name_that_was_found_at_rcpt() {
    let site = Site::start().await;
    for (mode, host) in [("exists", 31), ("confirmed", 32)] {
        let client = [192, 0, 2, host];
        site.server.set(key::SMTP_REVERSE_DNS, &format!("{mode:?}")).await;
        site.server.dns.sending_server(&format!("{mode}.sender.test"), client);
        let mut smtp = Client::connect_proxied(site.mx, client).await;
        smtp.reply().await;
        smtp.expect("EHLO out.sender.test", 250).await;
        smtp.expect("MAIL FROM:<a@good.test>", 250).await;
        smtp.expect(&format!("RCPT TO:<{ANNA}>"), 250).await;
        site.server.dns.remove(&format!("{host}.2.0.192.in-addr.arpa"));
        smtp.expect("DATA", 354).await;
        let date = "Date: Thu, 24 Dec 2026 10:00:00 +0000";
        let text =
            format!("From: a@good.test\r\n{date}\r\nMessage-ID: <{mode}@x.test>\r\n\r\nHello");
        smtp.expect(&format!("{text}\r\n."), 250).await;
    }
    for stored in site.server.wait_for_inbox("anna", 2).await {
        assert!(!stored.contains("no-reverse-name"), "{stored}");
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_suspicious_unknown_senders_are_greylisted_and_pools_get_through() {
    let site = Site::start().await;
    let server = &site.server;
    server.set(key::SMTP_TRUSTED_NETWORKS, "\"198.51.100.25\"").await;
    let mailbox = server.mailbox("anna");
    site.allow(mailbox.0, "friend@good.test").await;
    server.create_mailbox(AccountId(mailbox.0), None).await;
    let message = Message("Message-ID: <sent@example.test>\r\n\r\nx\r\n".to_owned().into());
    let received = server.env.clock.now();
    let messages = vec![NewItem { message, flags: Flags::default(), received }];
    let append = Request::Append { mailbox, folder: "Sent".into(), messages };
    server.stores.request(append).await.unwrap();

    let report = |id: &str| {
        format!(
            "Content-Type: multipart/report; boundary=b\r\n\r\n--b\r\n\r\nFailed\r\n--b\r\n\
             Content-Type: text/rfc822-headers\r\n\r\nMessage-ID: <{id}@example.test>\r\n\r\n--b--\r\n"
        )
    };
    let (genuine, forged, relayed) = (report("sent"), report("other"), hop("192.0.2.20"));
    let tls = format!(
        "Content-Type: application/tlsrpt+json\r\n\
         Content-Disposition: attachment; filename=a.json\r\n\r\n{TLS_REPORT}\r\n"
    );
    let nameless = Mail { client: NAMELESS, ..UNPROVEN };
    let suspicious = Mail { rest: FALSE_LINK, ..UNPROVEN };
    for (case, mail, expected) in [
        ("only unauthenticated", UNPROVEN, Accepted),
        ("only without a name", Mail { client: NAMELESS, ..ORDINARY }, Accepted),
        ("both", nameless, Deferred),
        ("a device", Mail { client: PRIVATE, ..suspicious }, Accepted),
        ("a gateway", Mail { client: GATEWAY, rest: &relayed, ..UNPROVEN }, Accepted),
        ("an authenticated unknown sender", Mail { rest: FALSE_LINK, ..ORDINARY }, Deferred),
        ("allowed", Mail { from: "friend@good.test", rest: FALSE_LINK, ..ORDINARY }, Accepted),
        ("a report", Mail { to: "mail-reports@example.test", rest: &tls, ..nameless }, Accepted),
        ("a bounce", Mail { sender: "", rest: &genuine, ..nameless }, Accepted),
        ("a forged bounce", Mail { sender: "", rest: &forged, ..nameless }, Deferred),
        ("a pool without SPF", suspicious, Deferred),
    ] {
        assert_eq!(site.offer(mail, new_id()).await, expected, "{case}");
    }
    let events = server.wait_for_event("a@plain.test", |event| event.cause == "greylist").await;
    let note = events[0].because.iter().find(|rule| rule.name == "greylisted");
    assert!(note.is_some_and(|note| note.text.contains("from 300 seconds")), "{events:?}");

    server.advance_clock(Duration::from_secs(301));
    server.dns.sending_server("far.sender.test", [203, 0, 113, 1]);
    server.dns.sending_server("mx.other.test", [203, 0, 113, 2]);
    for (client, expected) in [([203, 0, 113, 2], Deferred), ([203, 0, 113, 1], Accepted)] {
        assert_eq!(site.offer(Mail { client, ..suspicious }, new_id()).await, expected);
    }
}
