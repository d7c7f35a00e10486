//! Tests for comparing a domain's expected DNS records with the published ones.

use hickory_resolver::proto::rr::{
    Name, RData,
    rdata::{SRV, tlsa::Selector},
};
use posthouse_directory::key;
use posthouse_mta::RecordState::{self, Missing, Right, Wrong};

use crate::support::{HOST, TestServer};

async fn states(site: &TestServer) -> Vec<(String, RecordState)> {
    let domain = site.directory.domains()[0].clone();
    let records = site.mta.dns_records(&domain).await;
    records.into_iter().map(|one| (format!("{} {}", one.kind, one.name), one.state)).collect()
}

fn state_of(states: &[(String, RecordState)], wanted: &str) -> RecordState {
    states
        .iter()
        .find(|(name, _)| name == wanted)
        .unwrap_or_else(|| panic!("{wanted}: {states:?}"))
        .1
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn records_are_reported_as_correct_missing_or_wrong() {
    let site = TestServer::new().await;
    let before = states(&site).await;
    for name in
        ["MX example.test", "TXT example.test", "TXT _dmarc.example.test", "A mail.example.test"]
    {
        assert_eq!(state_of(&before, name), Missing, "{name}");
    }
    let records = site.mta.dns_records(&site.directory.domains()[0]).await;
    let first = records.iter().find(|one| one.kind == "TLSA").unwrap();
    assert_eq!((first.state, first.needed, first.value.len()), (Missing, false, 6 + 64));
    let paths = records.iter().filter(|one| one.kind == "TXT" && one.value == "path=/dav/");
    let paths: Vec<_> = paths.map(|one| one.name.as_str()).collect();
    assert_eq!(paths, ["_caldavs._tcp.example.test", "_carddavs._tcp.example.test"]);
    site.dns.text(paths[0], "path=/dav/");
    site.dns.text(paths[1], "path=/old/");
    site.dns.mx("example.test", 10, HOST);
    site.dns.host(HOST, "192.0.2.25");
    site.dns.text("example.test", "v=spf1 a:elsewhere.test -all");
    site.dns.text("_dmarc.example.test", "v=DMARC1; p=none");
    let then = states(&site).await;
    for (name, state) in [
        ("MX example.test", Right),
        ("A mail.example.test", Right),
        ("PTR 25.2.0.192.in-addr.arpa", Missing),
        ("TXT example.test", Wrong),
        ("TXT _caldavs._tcp.example.test", Right),
        ("TXT _carddavs._tcp.example.test", Wrong),
        ("TXT _dmarc.example.test", Right),
    ] {
        assert_eq!(state_of(&then, name), state, "{name}");
    }
    // A TLSA record for a different key blocks inbound mail.
    site.dns.tlsa(HOST, Selector::Spki, &[7; 32]);
    let domain = site.directory.domains()[0].clone();
    let records = site.mta.dns_records(&domain).await;
    let key = records.iter().find(|one| one.kind == "TLSA").unwrap();
    assert_eq!(
        (key.state, key.found.as_slice()),
        (Wrong, &[format!("3 1 1 {}", "07".repeat(32))][..])
    );
    let digits = key.value.strip_prefix("3 1 1 ").unwrap();
    let digest: Vec<u8> =
        (0..32).map(|at| u8::from_str_radix(&digits[2 * at..2 * at + 2], 16).unwrap()).collect();
    site.dns.tlsa(HOST, Selector::Spki, &digest);
    assert_eq!(state_of(&states(&site).await, &format!("TLSA _25._tcp.{HOST}")), Right);
    // A TLSA record for a CA cannot be checked against this certificate.
    let other = TestServer::new().await;
    other.dns.tlsa_ca(HOST, &[7; 32]);
    assert_eq!(state_of(&states(&other).await, &format!("TLSA _25._tcp.{HOST}")), Right);
    let spf = records.iter().find(|one| one.value.starts_with("v=spf1")).unwrap();
    assert_eq!(spf.value, "v=spf1 mx a:elsewhere.test -all", "what is there stays");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn client_records_point_to_the_client_host_name_and_mx_records_to_the_nodes() {
    let site = TestServer::new().await;
    let publish = |service: &str, port, target: &str| {
        let target = Name::from_ascii(format!("{target}.")).unwrap();
        let record = RData::SRV(SRV::new(0, 1, port, target));
        site.dns.add(&format!("{service}._tcp.example.test"), record);
    };
    publish("_imaps", 993, HOST);
    publish("_submissions", 465, "post.example.test");
    site.dns.host("autoconfig.example.test", "10.0.0.1");
    let before = states(&site).await;
    assert_eq!(state_of(&before, "SRV _imaps._tcp.example.test"), Right);
    assert_eq!(state_of(&before, "CNAME autoconfig.example.test"), Right);

    site.set(key::CLIENT_HOST_NAME, r#""post.example.test""#).await;
    site.set(key::PUBLIC_URL, r#""https://web.example.test:8443""#).await;
    assert_eq!(state_of(&states(&site).await, "A post.example.test"), Missing);
    site.dns.host("post.example.test", "10.0.0.9");
    let records = site.mta.dns_records(&site.directory.domains()[0]).await;
    for (kind, name, value, state) in [
        ("MX", "example.test", "10 mail.example.test", Missing),
        ("A", "post.example.test", "", Right),
        ("SRV", "_imaps._tcp.example.test", "0 1 993 post.example.test", Wrong),
        ("SRV", "_submissions._tcp.example.test", "0 1 465 post.example.test", Right),
        ("SRV", "_caldavs._tcp.example.test", "0 1 8443 web.example.test", Missing),
        ("CNAME", "autoconfig.example.test", "post.example.test", Wrong),
        ("CNAME", "mta-sts.example.test", "post.example.test", Missing),
    ] {
        let record = records.iter().find(|one| one.kind == kind && one.name == name).unwrap();
        assert_eq!((record.value.as_str(), record.state), (value, state), "{name}");
    }
}
