//! Tests for the TLS policies of partner domains.

use posthouse_directory::{Change, DocumentSpace, Relay, RelayTls};
use posthouse_mta::PartnerTls;
use posthouse_store::Request;

use crate::support::{NextHop, Script, TestServer, next_hop::WELL_BEHAVED, self_signed_tls};

const SECURE: Script = Script { extensions: &["hop.test", "STARTTLS"], tls: true, ..WELL_BEHAVED };

async fn set_policy(site: &TestServer, domain: &str, policy: &PartnerTls) {
    site.change(Change::put(domain.to_owned(), policy)).await;
}

/// Sends a message to `domain`, and returns why it was deferred, or `None` if it was delivered.
async fn deferral(site: &TestServer, domain: &str) -> Option<String> {
    site.enqueue(format!("pal@{domain}")).await;
    let spool = site.wait_for_spool(|all| all.iter().all(|one| one.recipients[0].attempts > 0));
    let entry = spool.await.pop()?;
    site.stores.request(Request::SpoolRemove { id: entry.id }).await.unwrap();
    entry.recipients[0].last_error.clone()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn mail_reaches_only_hosts_that_satisfy_the_policy() {
    let site = TestServer::new().await;
    let certificate = self_signed_tls(&["mx.named.test", "mx.untrusted.test"]);
    let ca = certificate.1.clone();
    let encrypt = PartnerTls::default();
    let public = PartnerTls { verify: true, ..PartnerTls::default() };
    let private = PartnerTls { ca, ..public.clone() };
    let refusing = Script { tls: false, ..SECURE };
    let plain = NextHop::start("127.0.0.31", site.remote_port, WELL_BEHAVED).await;
    let refusing = NextHop::start("127.0.0.32", site.remote_port, refusing).await;
    let secure =
        NextHop::with_certificate("127.0.0.33", site.remote_port, SECURE, certificate).await;
    for (domain, host, policy, requirement) in [
        ("plain.test", "127.0.0.31", &encrypt, Some("encryption")),
        ("refusing.test", "127.0.0.32", &encrypt, Some("encryption")),
        ("any.test", "127.0.0.33", &encrypt, None),
        ("untrusted.test", "127.0.0.33", &public, Some("a trusted certificate")),
        ("misnamed.test", "127.0.0.33", &private, Some("a trusted certificate")),
        ("named.test", "127.0.0.33", &private, None),
    ] {
        site.dns.domain(domain, host);
        set_policy(&site, domain, policy).await;
        let reason = deferral(&site, domain).await;
        let named = reason.as_deref().map(|text| text.rsplit_once(" (").unwrap().1);
        let expected =
            requirement.map(|what| format!("the TLS policy for {domain} requires {what})"));
        assert_eq!(named, expected.as_deref(), "{reason:?}");
    }
    assert_eq!(secure.wait(2).await.len(), 2);
    let commands = [plain.commands(), refusing.commands()].concat();
    assert!(!commands.iter().any(|line| line.starts_with("MAIL")), "{commands:?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn policy_covers_subdomains_on_request_and_applies_to_the_smart_host() {
    let site = TestServer::new().await;
    let hop = NextHop::start("127.0.0.34", site.remote_port, WELL_BEHAVED).await;
    site.dns.host("relay.test", "127.0.0.34");
    let host = "relay.test".into();
    let relay = Relay { host, port: site.remote_port, tls: RelayTls::None, ..Relay::default() };
    site.change(Relay::set(None, Some(&relay))).await;
    set_policy(&site, "exact.test", &PartnerTls::default()).await;
    set_policy(&site, "tree.test", &PartnerTls { subdomains: true, ..PartnerTls::default() }).await;
    let key = b"unreadable.test".to_vec();
    let value = Some(r#"{"verify": 7}"#.to_owned());
    site.change(Change::PutDocument { space: DocumentSpace::TlsPolicy, key, value }).await;
    for (domain, is_deferred) in [
        ("Exact.TEST", true),
        ("sub.exact.test", false),
        ("a.b.tree.test", true),
        ("othertree.test", false),
        ("unreadable.test", true),
    ] {
        let reason = deferral(&site, domain).await;
        assert_eq!(
            reason.map(|text| text.contains("TLS policy")),
            is_deferred.then_some(true),
            "{domain}"
        );
    }
    assert_eq!(hop.wait(2).await.len(), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn inbound_mail_of_a_partner_needs_tls_on_request() {
    let site = TestServer::new().await;
    set_policy(&site, "bank.test", &PartnerTls { inbound: true, ..PartnerTls::default() }).await;
    set_policy(&site, "shop.test", &PartnerTls::default()).await;
    for (domain, uses_tls, code) in
        [("bank.test", false, 530), ("bank.test", true, 250), ("shop.test", false, 250)]
    {
        let mut client = site.transfer().await;
        client.expect("EHLO far.test", 250).await;
        if uses_tls {
            client.start_tls().await;
            client.expect("EHLO far.test", 250).await;
        }
        client.expect(&format!("MAIL FROM:<pal@{domain}>"), 250).await;
        client.expect("RCPT TO:<anna@example.test>", code).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn removed_policy_no_longer_defers_the_next_attempt() {
    let site = TestServer::new().await;
    let _hop = NextHop::start("127.0.0.35", site.remote_port, WELL_BEHAVED).await;
    site.dns.domain("plain.test", "127.0.0.35");
    set_policy(&site, "plain.test", &PartnerTls::default()).await;
    assert!(deferral(&site, "plain.test").await.is_some());
    site.change(Change::put_or_remove("plain.test".to_owned(), None::<&PartnerTls>)).await;
    assert_eq!(deferral(&site, "plain.test").await, None);
}
