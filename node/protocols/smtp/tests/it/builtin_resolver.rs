//! Tests for the choice between the built-in resolver and the network's DNS servers.

use hickory_resolver::proto::rr::{RecordType, rdata::tlsa::Selector};
use posthouse_directory::key;
use posthouse_mta::{DnsRouter, ResolverOutage};
use posthouse_net::dns::Resolver;
use posthouse_smtp::Timeouts;
use posthouse_testkit::eventually;

use crate::{
    dane::{HOP, MISMATCH, SECURE, expect},
    support::{MockDns, NextHop, TestOptions, TestServer, dns::Fault},
};

/// A node whose network's DNS server returns no signatures.
struct Office {
    site: TestServer,
    resolver: Resolver,
    network: MockDns,
    internet: MockDns,
    _hop: NextHop,
}

impl Office {
    /// Mail to `dane.test` is deferred if DANE applies, and is delivered otherwise.
    async fn start() -> Self {
        let network = MockDns::start().await;
        let internet = MockDns::start().await;
        for dns in [&network, &internet] {
            dns.domain("dane.test", HOP);
            dns.tlsa("mx.dane.test", Selector::Full, &[7; 32]);
        }
        let resolver = Resolver::with_server(network.address).unwrap();
        let resolver = resolver.with_builtin(internet.address).unwrap();
        let options = TestOptions {
            resolver: Some(resolver.clone()),
            anchors: Some(internet.sign()),
            ..TestOptions::default()
        };
        let site = TestServer::with_options(Timeouts::default(), options).await;
        let hop = NextHop::start(HOP, site.remote_port, SECURE).await;
        Self { site, resolver, network, internet, _hop: hop }
    }

    async fn select(&self, mode: &str) {
        self.site.set(key::DNS_RESOLVER, &format!("{mode:?}")).await;
    }
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn unvalidated_mode_reaches_unlisted_internal_domains() {
    let network = MockDns::start().await;
    let internet = MockDns::start().await;
    network.domain("unlisted.test", HOP);
    network.set_fault("unlisted.test", RecordType::MX, Some(Fault::NoSignature));
    let resolver = Resolver::with_server(network.address).unwrap();
    let options = TestOptions {
        resolver: Some(resolver.with_builtin(internet.address).unwrap()),
        anchors: Some(network.sign()),
        ..TestOptions::default()
    };
    let site = TestServer::with_options(Timeouts::default(), options).await;
    let _hop = NextHop::start(HOP, site.remote_port, SECURE).await;
    site.set(key::DNS_RESOLVER, "\"unvalidated\"").await;
    expect(&site, &[("unlisted.test", "delivered")]).await;

    site.set(key::DNS_RESOLVER, "\"network\"").await;
    expect(&site, &[("unlisted.test", "MX unlisted.test")]).await;
    assert!(!internet.was_queried("unlisted.test"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn only_internal_recipient_domains_are_resolved_by_the_network() {
    let office = Office::start().await;
    office.select("auto").await;
    office.site.set(key::DNS_INTERNAL_ZONES, "\"vpn.test\"").await;
    for domain in ["corp.local", "erp.example.test", "erp.example.org", "a.vpn.test"] {
        office.network.domain(domain, HOP);
        expect(&office.site, &[(domain, "delivered")]).await;
        for prefix in ["", "mx.", "_mta-sts."] {
            assert!(!office.internet.was_queried(&format!("{prefix}{domain}")), "{domain}");
        }
    }
    expect(&office.site, &[("dane.test", MISMATCH)]).await;
    assert!(!office.network.was_queried("dane.test"));

    office.network.domain("example.test", HOP);
    office.internet.mx("example.test", 10, "public.example.test");
    assert_eq!(office.site.mta.mx_hosts("example.test").await.unwrap(), ["public.example.test"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn fallback_is_reported_can_be_disabled_and_ends_with_the_outage() {
    let office = Office::start().await;
    let site = &office.site;
    office.select("auto").await;
    expect(site, &[("dane.test", MISMATCH)]).await;

    office.internet.set_fault("", RecordType::TXT, Some(Fault::Outage));
    for expected in [None, Some(ResolverOutage::Fallback)] {
        office.resolver.builtin().unwrap().check_health().await;
        assert_eq!(site.mta.resolver_outage(), expected);
    }
    expect(site, &[("dane.test", "delivered")]).await;

    office.select("builtin").await;
    assert_eq!(site.mta.resolver_outage(), Some(ResolverOutage::NoFallback));
    expect(site, &[("dane.test", MISMATCH)]).await;
    office.select("network").await;
    assert_eq!(site.mta.resolver_outage(), None);

    office.select("auto").await;
    office.internet.set_fault("", RecordType::TXT, None);
    tokio::spawn(DnsRouter::new(&office.resolver, &site.directory).monitor(site.env.clone()));
    eventually("recovery", async || site.mta.resolver_outage(), Option::is_none).await;
    expect(site, &[("dane.test", MISMATCH)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn public_and_internal_block_lists_work_together() {
    let office = Office::start().await;
    let site = &office.site;
    office.select("auto").await;
    site.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    site.set(key::FILTER_DNSBLS, "\"bl.test, bl.lan\"").await;
    for entry in ["2.0.0.127", "1.2.0.192"] {
        office.internet.host(&format!("{entry}.bl.test"), "127.0.0.2");
        office.network.host(&format!("{entry}.bl.lan"), "127.0.0.2");
    }
    office.internet.text("good.test", "v=spf1 ip4:192.0.2.1 -all");
    let message = "Received: from mx.good.test (mx.good.test [192.0.2.1]) by relay.test with ESMTP\r\n\
        From: a@good.test\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <1@good.test>\r\n\
        Subject: x\r\n\r\nx\r\n";
    let reply = site.transfer().await.mail("a@good.test", &["anna@example.test"], message).await;
    assert!(reply.starts_with("250"), "{reply}");
    let stored = [site.inbox("anna").await, site.folder("anna", "Junk").await].concat().concat();
    assert!(stored.contains("listed-twice") && stored.contains("spf=pass"), "{stored}");
}
