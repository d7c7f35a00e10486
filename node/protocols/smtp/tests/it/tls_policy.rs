//! Tests that DANE and MTA-STS restrict delivery to authenticated hosts.

use hickory_resolver::proto::rr::rdata::tlsa::Selector;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change};
use rustls_pki_types::{CertificateDer, pem::PemObject};

use crate::support::{MockDns, NextHop, Script, TestOptions, TestServer, next_hop::WELL_BEHAVED};

const SECURE: Script = Script {
    extensions: &["hop.test", "PIPELINING", "8BITMIME", "STARTTLS"],
    tls: true,
    ..WELL_BEHAVED
};

fn digest(certificate: &str) -> Vec<u8> {
    let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
    ring::digest::digest(&ring::digest::SHA256, &certificate).as_ref().to_vec()
}

async fn deferral_reason(site: &TestServer) -> String {
    site.wait_for_spool(|entries| entries.iter().any(|e| e.recipients[0].last_error.is_some()))
        .await;
    site.spool().await[0].recipients[0].last_error.clone().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dane_accepts_only_the_key_in_the_tlsa_record() {
    let dns = MockDns::start().await;
    let anchors = dns.sign();
    let resolver = posthouse_net::dns::Resolver::with_server(dns.address).unwrap();
    let options =
        TestOptions { resolver: Some(resolver), anchors: Some(anchors), ..TestOptions::default() };
    let site = TestServer::with_options(posthouse_smtp::Timeouts::default(), options).await;
    let good = NextHop::start("127.0.0.21", site.remote_port, SECURE).await;
    let forged = NextHop::start("127.0.0.22", site.remote_port, SECURE).await;
    dns.domain("good.test", "127.0.0.21");
    dns.domain("forged.test", "127.0.0.22");
    dns.tlsa("mx.good.test", Selector::Full, &digest(&good.certificate));
    dns.tlsa("mx.forged.test", Selector::Full, &digest(&good.certificate));
    site.enqueue("pal@good.test".into()).await;
    good.wait(1).await;
    assert!(good.commands().iter().any(|line| line == "STARTTLS"));
    site.wait_for_spool(<[_]>::is_empty).await;
    site.enqueue("pal@forged.test".into()).await;
    let reason = deferral_reason(&site).await;
    assert!(reason.contains("does not match the TLSA records"), "{reason}");
    let id = site.spool().await[0].id;
    site.stores.request(posthouse_store::Request::SpoolRemove { id }).await.unwrap();
    // A failed TLSA lookup does not permit unauthenticated delivery.
    dns.domain("unsure.test", "127.0.0.22");
    site.enqueue("pal@unsure.test".into()).await;
    let reason = deferral_reason(&site).await;
    assert!(reason.contains("temporary failure of the TLSA lookup"), "{reason}");
    assert!(!forged.commands().iter().any(|line| line.starts_with("MAIL")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cached_mta_sts_policy_is_enforced() {
    let site = TestServer::new().await;
    let hop = NextHop::start("127.0.0.23", site.remote_port, SECURE).await;
    for (domain, mx, records, want) in [
        ("strict.test", "mx.strict.test", &["v=STSv1; id=7;"][..], "certificate"),
        ("moved.test", "other.test", &["v=STSv1; id=7;"], "does not list"),
        // Forged DNS responses cannot displace a cached policy.
        ("silent.test", "other.test", &[], "does not list"),
        ("double.test", "other.test", &["v=STSv1; id=8;", "v=STSv1; id=9;"], "does not list"),
        ("unread.test", "other.test", &["v=STSv1; id=8;"], "does not list"),
    ] {
        site.dns.domain(domain, "127.0.0.23");
        for record in records {
            site.dns.text(&format!("_mta-sts.{domain}"), record);
        }
        let policy =
            format!("{{\"id\":\"7\",\"enforce\":true,\"mx\":[\"{mx}\"],\"max_age\":86400}}");
        let change = Change::PutEphemeral {
            space: "mta-sts".into(),
            key: domain.as_bytes().to_vec(),
            value: Some(policy.into_bytes()),
            expires: Timestamp(u64::MAX / 4),
            only_new: false,
        };
        site.directory.change(Actor::System("test".into()), change).await.unwrap();
        site.enqueue(format!("pal@{domain}")).await;
        let reason = deferral_reason(&site).await;
        assert!(reason.contains(want), "{domain}: {reason}");
        let id = site.spool().await[0].id;
        site.stores.request(posthouse_store::Request::SpoolRemove { id }).await.unwrap();
    }
    assert!(!hop.commands().iter().any(|line| line.starts_with("MAIL")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn cached_mta_sts_policy_is_refreshed_daily() {
    let site = TestServer::new().await;
    site.dns.domain("strict.test", "127.0.0.23");
    site.dns.text("_mta-sts.strict.test", "v=STSv1; id=7;");
    let fetched = posthouse_cluster::Environment::real().clock.now().0;
    let policy = serde_json::json!({
        "id": "7", "enforce": true, "mx": ["other.test"], "max_age": 604_800, "fetched": fetched,
    });
    site.change(Change::PutEphemeral {
        space: "mta-sts".into(),
        key: b"strict.test".to_vec(),
        value: Some(policy.to_string().into_bytes()),
        expires: Timestamp(u64::MAX / 4),
        only_new: false,
    })
    .await;
    site.enqueue("pal@strict.test".into()).await;
    assert!(deferral_reason(&site).await.contains("does not list"));
    let id = site.spool().await[0].id;
    site.stores.request(posthouse_store::Request::SpoolRemove { id }).await.unwrap();
    assert!(!site.dns.was_queried("mta-sts.strict.test"));

    // The policy host is contacted although no message is waiting.
    site.advance_clock(std::time::Duration::from_secs(25 * 3600));
    site.wait_for_spool(|_| site.dns.was_queried("mta-sts.strict.test")).await;
    // The host has no address, and the failed refresh leaves the cached policy in effect.
    site.enqueue("pal@strict.test".into()).await;
    assert!(deferral_reason(&site).await.contains("does not list"));
}
