//! Tests that DANE and MTA-STS restrict delivery to authenticated hosts.

use hickory_resolver::proto::rr::rdata::tlsa::Selector;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change};
use rustls_pki_types::{CertificateDer, pem::PemObject};

use crate::support::{Dns, NextHop, Script, Site, Way, next_hop::POLITE};

const SECURE: Script =
    Script { extensions: &["hop.test", "PIPELINING", "8BITMIME", "STARTTLS"], tls: true, ..POLITE };

fn digest(certificate: &str) -> Vec<u8> {
    let certificate = CertificateDer::from_pem_slice(certificate.as_bytes()).unwrap();
    ring::digest::digest(&ring::digest::SHA256, &certificate).as_ref().to_vec()
}

async fn why_it_waits(site: &Site) -> String {
    site.wait_for_spool(|entries| entries.iter().any(|e| e.recipients[0].last_error.is_some()))
        .await;
    site.spool().await[0].recipients[0].last_error.clone().unwrap()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn the_key_that_signed_dns_names_is_the_only_one() {
    let dns = Dns::start().await;
    let anchors = dns.sign();
    let resolver = posthouse_smtp::Resolver::at(dns.address).unwrap();
    let way = Way { resolver: Some(resolver), anchors: Some(anchors), ..Way::default() };
    let site = Site::with_way(posthouse_smtp::Timeouts::default(), way).await;
    let good = NextHop::start("127.0.0.21", site.remote_port, SECURE).await;
    let forged = NextHop::start("127.0.0.22", site.remote_port, SECURE).await;
    dns.domain("good.test", "127.0.0.21");
    dns.domain("forged.test", "127.0.0.22");
    dns.tlsa("mx.good.test", Selector::Full, &digest(&good.certificate));
    dns.tlsa("mx.forged.test", Selector::Full, &digest(&good.certificate));
    site.spool_for("pal@good.test".into()).await;
    good.wait(1).await;
    assert!(good.commands().iter().any(|line| line == "STARTTLS"));
    site.wait_for_spool(<[_]>::is_empty).await;
    site.spool_for("pal@forged.test".into()).await;
    let why = why_it_waits(&site).await;
    assert!(why.contains("another key"), "{why}");
    let id = site.spool().await[0].id;
    site.stores.request(posthouse_store::Request::SpoolRemove { id }).await.unwrap();
    // A failed TLSA lookup does not permit unauthenticated delivery.
    dns.domain("unsure.test", "127.0.0.22");
    site.spool_for("pal@unsure.test".into()).await;
    let why = why_it_waits(&site).await;
    assert!(why.contains("does not say now by which key"), "{why}");
    assert!(!forged.commands().iter().any(|line| line.starts_with("MAIL")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_policy_of_the_domain_is_kept_and_obeyed() {
    let site = Site::new().await;
    let hop = NextHop::start("127.0.0.23", site.remote_port, SECURE).await;
    for (domain, mx, records, want) in [
        ("strict.test", "mx.strict.test", &["v=STSv1; id=7;"][..], "certificate"),
        ("moved.test", "other.test", &["v=STSv1; id=7;"], "does not name"),
        // Forged DNS responses cannot displace a cached policy.
        ("silent.test", "other.test", &[], "does not name"),
        ("double.test", "other.test", &["v=STSv1; id=8;", "v=STSv1; id=9;"], "does not name"),
        ("unread.test", "other.test", &["v=STSv1; id=8;"], "does not name"),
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
        site.spool_for(format!("pal@{domain}")).await;
        let why = why_it_waits(&site).await;
        assert!(why.contains(want), "{domain}: {why}");
        let id = site.spool().await[0].id;
        site.stores.request(posthouse_store::Request::SpoolRemove { id }).await.unwrap();
    }
    assert!(!hop.commands().iter().any(|line| line.starts_with("MAIL")));
}
