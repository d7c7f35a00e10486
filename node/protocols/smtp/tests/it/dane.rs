//! Tests for DANE with failing, forged, aliased and unsigned DNS data (RFC 7672).

use std::time::Duration;

use hickory_resolver::proto::rr::{
    RData, RecordType,
    rdata::tlsa::{CertUsage, Matching, Selector, TLSA},
};
use posthouse_auth::ServerTls;
use posthouse_directory::key;
use posthouse_net::dns::Resolver;
use posthouse_store::Request;
use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};

use crate::support::{
    MockDns, NextHop, Script, TestOptions, TestServer, dns::Fault, next_hop::WELL_BEHAVED,
};

pub(crate) const SECURE: Script =
    Script { extensions: &["hop.test", "STARTTLS"], tls: true, ..WELL_BEHAVED };
pub(crate) const HOP: &str = "127.0.0.31";
pub(crate) const MISMATCH: &str = "does not match the TLSA records";

async fn validating_server() -> (TestServer, MockDns) {
    let dns = MockDns::start().await;
    let (resolver, anchors) = (Resolver::with_server(dns.address).ok(), Some(dns.sign()));
    let options = TestOptions { resolver, anchors, ..TestOptions::default() };
    (TestServer::with_options(posthouse_smtp::Timeouts::default(), options).await, dns)
}

/// Sends a message to `domain`, and returns `delivered` or the reason why it was deferred.
async fn attempt(site: &TestServer, domain: &str) -> String {
    site.enqueue(format!("pal@{domain}")).await;
    let entries =
        site.wait_for_spool(|all| all.iter().all(|one| one.recipients[0].attempts > 0)).await;
    assert!(site.inbox("anna").await.is_empty(), "the message to {domain} has bounced");
    let Some(entry) = entries.first() else { return "delivered".to_owned() };
    site.stores.request(Request::SpoolRemove { id: entry.id }).await.unwrap();
    entry.recipients[0].last_error.clone().unwrap()
}

pub(crate) async fn expect(site: &TestServer, cases: &[(&str, &str)]) {
    let mut wrong = Vec::new();
    for (domain, expected) in cases {
        let result = attempt(site, domain).await;
        if !result.contains(expected) {
            wrong.push((domain, result));
        }
    }
    assert!(wrong.is_empty(), "{wrong:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn failed_or_forged_lookups_do_not_disable_dane() {
    let (site, dns) = validating_server().await;
    let hop = NextHop::start(HOP, site.remote_port, SECURE).await;
    dns.host("evil.unsigned.test", HOP);
    for (domain, name, kind, fault, expected) in [
        ("a.test", "a.test", RecordType::MX, Fault::ServFail, "MX a.test"),
        ("b.test", "b.test", RecordType::MX, Fault::NoSignature, "MX b.test"),
        ("c.test", "mx.c.test", RecordType::A, Fault::ServFail, "A mx.c.test"),
        ("d.test", "mx.d.test", RecordType::A, Fault::NoSignature, "A mx.d.test"),
        ("e.test", "_25._tcp.mx.e.test", RecordType::TLSA, Fault::NoSignature, "TLSA _25"),
        ("f.test", "f.test", RecordType::MX, Fault::ForgedMx("evil.unsigned.test."), MISMATCH),
        ("g.test", "g.test", RecordType::MX, Fault::ForgedMx("."), MISMATCH),
        ("h.test", "mx.h.test", RecordType::AAAA, Fault::ServFail, MISMATCH),
    ] {
        dns.domain(domain, HOP);
        dns.tlsa(&format!("mx.{domain}"), Selector::Full, &[7; 32]);
        dns.set_fault(name, kind, Some(fault));
        expect(&site, &[(domain, expected)]).await;
    }
    assert!(!hop.commands().iter().any(|line| line.starts_with("MAIL")));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_an_exempt_domain_gets_mail_despite_missing_signatures() {
    let (site, dns) = validating_server().await;
    let _hop = NextHop::start(HOP, site.remote_port, SECURE).await;
    for domain in ["a.test", "b.test"] {
        dns.domain(domain, HOP);
        dns.set_fault(domain, RecordType::MX, Some(Fault::NoSignature));
    }
    site.set(key::DANE_EXEMPT_DOMAINS, "\"other.test, A.test\"").await;
    expect(&site, &[("a.test", "delivered"), ("b.test", "MX b.test")]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_failed_probe_of_the_root_zone_does_not_disable_dane() {
    let (site, dns) = validating_server().await;
    let _hop = NextHop::start(HOP, site.remote_port, SECURE).await;
    dns.domain("a.test", HOP);
    dns.tlsa("mx.a.test", Selector::Full, &[7; 32]);
    for (fault, expected) in [
        (Some(Fault::ServFail), "root zone"),
        (None, MISMATCH),
        (Some(Fault::ServFail), "temporary DNS failure"),
    ] {
        dns.set_fault("", RecordType::DNSKEY, fault);
        expect(&site, &[("a.test", expected)]).await;
        site.advance_clock(Duration::from_secs(3601));
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_name_server_that_never_returns_the_root_keys_delays_mail_only_briefly() {
    let (site, dns) = validating_server().await;
    let _hop = NextHop::start(HOP, site.remote_port, SECURE).await;
    dns.domain("a.test", HOP);
    dns.set_fault("", RecordType::DNSKEY, Some(Fault::ServFail));
    expect(&site, &[("a.test", "root zone")]).await;
    site.advance_clock(Duration::from_secs(301));
    expect(&site, &[("a.test", "delivered")]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn hosts_without_signed_tlsa_records_get_mail() {
    let (site, dns) = validating_server().await;
    let _hop = NextHop::start(HOP, site.remote_port, WELL_BEHAVED).await;
    for domain in ["signed.test", "a.unsigned.test", "partner.lan"] {
        dns.domain(domain, HOP);
    }
    dns.host("implicit.test", HOP);
    dns.tlsa("mx.a.unsigned.test", Selector::Full, &[7; 32]);
    dns.set_fault("partner.lan", RecordType::MX, Some(Fault::NoSignature));
    // The name servers of this provider answer only address queries.
    dns.mx("hosted.test", 10, "balancer.unsigned.test");
    dns.host("balancer.unsigned.test", HOP);
    dns.set_fault("balancer.unsigned.test", RecordType::NS, Some(Fault::ServFail));
    dns.set_fault("_25._tcp.balancer.unsigned.test", RecordType::TLSA, Some(Fault::ServFail));
    let domains = ["signed.test", "a.unsigned.test", "partner.lan", "implicit.test", "hosted.test"];
    expect(&site, &domains.map(|domain| (domain, "delivered"))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unusable_tlsa_records_require_tls_without_authentication() {
    let (site, dns) = validating_server().await;
    let _secure = NextHop::start(HOP, site.remote_port, SECURE).await;
    let _clear = NextHop::start("127.0.0.32", site.remote_port, WELL_BEHAVED).await;
    for (name, usage, selector, matching, length) in [
        ("pkix", CertUsage::PkixEe, Selector::Spki, Matching::Sha256, 32),
        ("selector", CertUsage::DaneEe, Selector::Private, Matching::Sha256, 32),
        ("matching", CertUsage::DaneEe, Selector::Spki, Matching::Private, 32),
        ("length", CertUsage::DaneEe, Selector::Spki, Matching::Sha512, 32),
    ] {
        for (kind, address, expected) in
            [("tls", HOP, "delivered"), ("clear", "127.0.0.32", "does not offer STARTTLS")]
        {
            let domain = format!("{name}-{kind}.test");
            dns.domain(&domain, address);
            let record = TLSA::new(usage, selector, matching, vec![7; length]);
            dns.add(&format!("_25._tcp.mx.{domain}"), RData::TLSA(record));
            expect(&site, &[(&domain, expected)]).await;
        }
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tlsa_records_are_found_through_aliases() {
    let (site, dns) = validating_server().await;
    let _hop = NextHop::start(HOP, site.remote_port, SECURE).await;
    for (domain, target, tlsa_at) in [
        ("a.test", "real.a.test", "real.a.test"),
        ("b.test", "real.b.test", "mx.b.test"),
        ("c.test", "real.unsigned.test", "mx.c.test"),
    ] {
        dns.mx(domain, 10, &format!("mx.{domain}"));
        dns.cname(&format!("mx.{domain}"), target);
        dns.host(target, HOP);
        dns.tlsa(tlsa_at, Selector::Full, &[7; 32]);
    }
    // The validator rejects the expansion of a wildcard, but accepts the wildcard itself.
    for name in ["d.wild.test", "*.wild.test"] {
        dns.mx(name, 10, "real.a.test");
    }
    dns.set_fault("d.wild.test", RecordType::MX, Some(Fault::NoSignature));
    let domains = ["a.test", "b.test", "c.test", "d.wild.test"];
    expect(&site, &domains.map(|domain| (domain, MISMATCH))).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dane_ta_accepts_the_host_name_or_the_mail_domain() {
    let (site, dns) = validating_server().await;
    let mut ca = CertificateParams::default();
    ca.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    ca.distinguished_name.push(DnType::CommonName, "Test CA");
    let ca = CertifiedIssuer::self_signed(ca, KeyPair::generate().unwrap()).unwrap();
    let key = KeyPair::generate().unwrap();
    let names = CertificateParams::new(["mx.host.test".into(), "domain.test".into()]).unwrap();
    let chain = names.signed_by(&key, &ca).unwrap().pem() + &ca.pem();
    let tls = ServerTls::new(chain.as_bytes(), key.serialize_pem().as_bytes()).unwrap();
    let _hop = NextHop::with_certificate(HOP, site.remote_port, SECURE, (tls, chain)).await;
    let digest = ring::digest::digest(&ring::digest::SHA256, ca.der()).as_ref().to_vec();
    let record = TLSA::new(CertUsage::DaneTa, Selector::Full, Matching::Sha256, digest);
    let cases = [("host.test", "delivered"), ("domain.test", "delivered"), ("x.test", "neither")];
    for (domain, _) in cases {
        dns.domain(domain, HOP);
        dns.add(&format!("_25._tcp.mx.{domain}"), RData::TLSA(record.clone()));
    }
    expect(&site, &cases).await;
}
