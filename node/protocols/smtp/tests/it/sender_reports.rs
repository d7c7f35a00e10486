//! Tests for what reports and block lists say about this server, and for the requirements of large
//! providers.

use std::io::{Cursor, Write};

use base64::{Engine, engine::general_purpose::STANDARD};
use flate2::{Compression, write::GzEncoder};
use hickory_resolver::proto::rr::RecordType;
use posthouse_directory::{Actor, Relay, key};
use posthouse_filter::{
    bayes_training::is_known_correspondent,
    dkim::DkimKeys,
    dnsbl::reverse_address,
    reports::TlsFailureKind::{CertificateExpired, MtaStsPolicy},
};
use posthouse_mta::{
    RecordState, dkim_secret_name,
    sender_status::{
        ReportedFailure, RequirementCheck,
        RequirementState::{self, Met, NotApplicable, NotChecked, NotMet},
    },
};
use posthouse_testkit::eventually;
use serde_json::{Value, json};
use zip::{ZipWriter, write::SimpleFileOptions};

use crate::support::{HOST, TestServer, dns::Fault};

const OURS: &str = "example.test";
const IPV4: &str = "192.0.2.25";
const IPV6: &str = "2001:db8::25";
const GOOGLE: &str = "noreply-dmarc-support@google.com";
const GOOGLE_TLS: &str = "noreply-smtp-tls-reporting@google.com";
const MICROSOFT: &str = "dmarcreport@microsoft.com";
const HOUR: u64 = 3600;

/// Returns a server whose clients are trusted relays, so that a Received field names the sender.
async fn site() -> TestServer {
    let site = TestServer::new().await;
    site.set(key::SMTP_TRUSTED_NETWORKS, "\"127.0.0.1\"").await;
    site.dns.mx(OURS, 10, HOST);
    site.dns.host(HOST, IPV4);
    site.dns.host(HOST, IPV6);
    site.dns.sending_server("out.sender.test", [198, 51, 100, 1]);
    for domain in ["google.com", "microsoft.com", "partner.test", "external.test"] {
        site.dns.text(domain, "v=spf1 ip4:198.51.100.1 -all");
    }
    site
}

fn hours_ago(site: &TestServer, hours: u64) -> u64 {
    site.env.clock.now().seconds() - hours * HOUR
}

fn attachment(kind: &str, name: &str, content: &[u8]) -> String {
    let lines: Vec<String> = content.chunks(57).map(|chunk| STANDARD.encode(chunk)).collect();
    format!(
        "Content-Type: {kind}; name=\"{name}\"\r\nContent-Transfer-Encoding: base64\r\n\
         Content-Disposition: attachment; filename=\"{name}\"\r\n\r\n{}\r\n",
        lines.join("\r\n")
    )
}

fn gzip(text: &str) -> Vec<u8> {
    let mut encoder = GzEncoder::new(Vec::new(), Compression::default());
    encoder.write_all(text.as_bytes()).unwrap();
    encoder.finish().unwrap()
}

/// Returns a DMARC report, packed as Google or else as Microsoft does it. Each source has the
/// numbers of messages that passed and failed.
fn dmarc(contact: &str, domain: &str, until: u64, sources: &[(&str, u32, u32)]) -> String {
    let mut xml = format!(
        "<?xml version=\"1.0\" encoding=\"UTF-8\" ?><feedback><report_metadata><org_name>Free text\
         </org_name><email>{contact}</email><report_id>{until}</report_id><date_range><begin>{}\
         </begin><end>{until}</end></date_range></report_metadata><policy_published><domain>\
         {domain}</domain><p>reject</p></policy_published>",
        until - 24 * HOUR
    );
    for (source, passed, failed) in sources {
        for (count, result) in [(passed, "pass"), (failed, "fail")] {
            xml += &format!(
                "<record><row><source_ip>{source}</source_ip><count>{count}</count>\
                 <policy_evaluated><disposition>none</disposition><dkim>{result}</dkim><spf>fail\
                 </spf></policy_evaluated></row><identifiers><header_from>{domain}</header_from>\
                 </identifiers><auth_results></auth_results></record>"
            );
        }
    }
    xml += "</feedback>";
    let name = format!("{}!{domain}!1!{until}", contact.rsplit('@').next().unwrap());
    if contact != GOOGLE {
        return attachment("application/gzip", &format!("{name}.xml.gz"), &gzip(&xml));
    }
    let mut zip = ZipWriter::new(Cursor::new(Vec::new()));
    zip.start_file(format!("{name}.xml"), SimpleFileOptions::default()).unwrap();
    zip.write_all(xml.as_bytes()).unwrap();
    attachment("application/zip", &format!("{name}.zip"), &zip.finish().unwrap().into_inner())
}

fn tls(until: u64, passed: u32, failures: &[Value]) -> String {
    let at = time::OffsetDateTime::from_unix_timestamp(until.try_into().unwrap()).unwrap();
    let (day, (hour, minute, second)) = (at.date(), at.to_hms());
    let end = format!(
        "{}-{:02}-{:02}T{hour:02}:{minute:02}:{second:02}Z",
        day.year(),
        u8::from(day.month()),
        day.day()
    );
    let report = json!({
        "organization-name": "Google Inc.",
        "contact-info": "smtp-tls-reporting@google.com",
        "report-id": end,
        "date-range": { "start-datetime": end, "end-datetime": end },
        "policies": [{
            "policy": { "policy-type": "sts", "policy-domain": OURS },
            "summary": { "total-successful-session-count": passed },
            "failure-details": failures,
        }],
    });
    let name = format!("google.com!{OURS}!1!{until}!001.json.gz");
    attachment("application/tlsrpt+gzip", &name, &gzip(&report.to_string()))
}

/// Sends a report, which must be accepted. `content` continues the header.
async fn send_as(site: &TestServer, envelope: &str, from: &str, content: &str) {
    let text = format!(
        "Received: from out.sender.test (out.sender.test [198.51.100.1]) by relay.test with ESMTP\r\n\
         From: {from}\r\nTo: mail-reports@{OURS}\r\nSubject: Report domain: {OURS}\r\n\
         Date: Thu, 24 Dec 2026 10:00:00 +0000\r\nMessage-ID: <{}@sender.test>\r\n\
         MIME-Version: 1.0\r\n{content}",
        site.env.random.u64()
    );
    let reply = site.transfer().await.mail(envelope, &["mail-reports@example.test"], &text).await;
    assert!(reply.starts_with("250"), "{from}: {reply}");
}

async fn send(site: &TestServer, from: &str, content: &str) {
    send_as(site, from, from, content).await;
}

fn descriptions(site: &TestServer) -> Vec<String> {
    site.mta.report_problems().iter().map(|problem| problem.description()).collect()
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dmarc_report_raises_a_problem_until_a_later_one_shows_success() {
    let mut site = site().await;
    let (older, old, new) = (hours_ago(&site, 50), hours_ago(&site, 26), hours_ago(&site, 2));
    let failing =
        dmarc(GOOGLE, OURS, old, &[(IPV4, 1200, 0), (IPV6, 0, 30), ("203.0.113.9", 0, 99)]);
    send(&site, GOOGLE, &failing).await;
    let expected = ["google.com reports that 30 of 30 messages of example.test from 2001:db8::25 \
                     failed DMARC."];
    assert_eq!(descriptions(&site), expected);
    site.restart().await;
    for (case, from, report) in [
        ("an earlier period", GOOGLE, dmarc(GOOGLE, OURS, older, &[(IPV6, 30, 0)])),
        ("another reporter", MICROSOFT, dmarc(MICROSOFT, OURS, new, &[(IPV6, 30, 0)])),
        ("other sources", GOOGLE, dmarc(GOOGLE, OURS, new, &[("203.0.113.9", 30, 0)])),
        ("a forgery", "dmarc@external.test", dmarc(GOOGLE, OURS, new, &[(IPV6, 30, 0)])),
    ] {
        send(&site, from, &report).await;
        assert_eq!(descriptions(&site), expected, "{case}");
    }
    send(&site, GOOGLE, &dmarc(GOOGLE, OURS, new, &[(IPV6, 30, 0)])).await;
    assert_eq!(site.mta.report_problems(), []);
    send(&site, GOOGLE, &failing).await;
    assert_eq!(site.mta.report_problems(), [], "a replay");

    site.add_alias("mail-reports", &["anna@example.test"]).await;
    send(&site, MICROSOFT, &dmarc(MICROSOFT, OURS, new, &[(IPV4, 0, 9)])).await;
    assert_eq!(site.mta.report_problems().len(), 1, "a report that goes to a mailbox counts too");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn forged_and_harmless_reports_raise_no_problem() {
    let site = site().await;
    let mut client = site.authenticated("anna").await;
    client.transaction("anna@example.test", &["pal@partner.test"], "\r\nhello\r\n").await;
    let is_known = async || is_known_correspondent(&site.directory, "partner.test");
    eventually("the recipient's domain", is_known, |is_known| *is_known).await;

    let (recent, old) = (hours_ago(&site, 2), hours_ago(&site, 5 * 24));
    let failing = |contact: &str| dmarc(contact, OURS, recent, &[(IPV4, 0, 1200)]);
    let (external, partner) = ("dmarc@external.test", "dmarc@partner.test");
    let both = format!("{external}, {GOOGLE}");
    let claimed = format!("X-Posthouse-Proven: google.com\r\n{}", failing(GOOGLE));
    for (case, from) in [("not authenticated", GOOGLE), ("two authors", both.as_str())] {
        send_as(&site, external, from, &claimed).await;
        assert_eq!(site.mta.report_problems(), [], "{case}");
    }
    for (case, from, report) in [
        ("an unknown sender", external, failing(external)),
        ("another address of a provider", "files@google.com", failing(GOOGLE)),
        ("a partner's user", "pal@partner.test", failing(partner)),
        ("in another's name", partner, failing(GOOGLE)),
        ("another source", GOOGLE, dmarc(GOOGLE, OURS, recent, &[("203.0.113.9", 0, 1200)])),
        ("another domain", GOOGLE, dmarc(GOOGLE, "other.test", recent, &[(IPV4, 0, 1200)])),
        ("an old period", GOOGLE, dmarc(GOOGLE, OURS, old, &[(IPV4, 0, 1200)])),
        ("few failures", GOOGLE, dmarc(GOOGLE, OURS, recent, &[(IPV4, 0, 2)])),
        ("a small share", GOOGLE, dmarc(GOOGLE, OURS, recent, &[(IPV4, 1200, 9)])),
    ] {
        send(&site, from, &report).await;
        assert_eq!(site.mta.report_problems(), [], "{case}");
    }
    send(&site, partner, &failing(partner)).await;
    assert_eq!(site.mta.report_problems()[0].reporter, "partner.test");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn tls_report_raises_a_problem_only_for_our_own_hosts() {
    let site = site().await;
    site.dns.mx(OURS, 20, "mx.example.test");
    site.dns.host("mx.example.test", IPV4);
    site.dns.mx(OURS, 30, "backup.isp.test");
    site.dns.host("backup.isp.test", "203.0.113.9");
    let expired = |host: &str| {
        json!({
            "result-type": "certificate-expired",
            "receiving-mx-hostname": host,
            "failed-session-count": 1200,
        })
    };
    let at = |host: &str| {
        Some(ReportedFailure::Tls { cause: CertificateExpired, hosts: vec![host.to_owned()] })
    };
    let no_policy = json!({ "result-type": "sts-policy-fetch-error", "failed-session-count": 40 });
    let of_policy = Some(ReportedFailure::Tls { cause: MtaStsPolicy, hosts: Vec::new() });
    for (hours, passed, failures, expected) in [
        (60, 0, vec![expired("backup.isp.test")], None),
        (50, 0, vec![expired("Mail.example.test.")], at(HOST)),
        (40, 0, vec![expired("mx.example.test")], at("mx.example.test")),
        (30, 0, vec![no_policy], of_policy),
        (20, 1200, Vec::new(), None),
    ] {
        send(&site, GOOGLE_TLS, &tls(hours_ago(&site, hours), passed, &failures)).await;
        let found = site.mta.report_problems().pop().map(|problem| problem.failure);
        assert_eq!(found, expected, "{failures:?}");
    }
}

async fn set_smart_host(site: &TestServer) {
    let relay = Relay { host: "smtp.gmail.com".to_owned(), port: 587, ..Relay::default() };
    site.change(Relay::set(None, Some(&relay))).await;
}

/// Puts a working list with an access key into use.
async fn use_block_list(site: &TestServer) {
    site.dns.host("2.0.0.127.secret.zen.list.test", "127.0.0.2");
    site.set(key::FILTER_DNSBLS, "\"secret.zen.list.test\"").await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listing_of_our_address_lasts_until_the_list_says_otherwise() {
    let site = site().await;
    use_block_list(&site).await;
    let entry = "25.2.0.192.secret.zen.list.test";
    for (code, state, count) in [
        (Some("127.255.255.254"), NotChecked, 0),
        (Some("127.0.0.3"), NotMet, 1),
        (Some("127.255.255.254"), NotChecked, 1),
        (None, Met, 0),
        (Some("127.0.0.3"), NotMet, 1),
    ] {
        site.dns.remove(entry);
        if let Some(code) = code {
            site.dns.host(entry, code);
        }
        let check = site.mta.check_block_lists().await;
        assert_eq!((check.state, site.mta.own_listings().len()), (state, count), "{code:?}");
        assert!(!format!("{check:?}").contains("secret"), "{check:?}");
    }
    let listing = site.mta.own_listings().remove(0);
    assert_eq!((listing.list.as_str(), listing.address), ("zen.list.test", IPV4.parse().unwrap()));
    set_smart_host(&site).await;
    assert_eq!(site.mta.check_block_lists().await.state, NotApplicable);
    assert_eq!(site.mta.own_listings(), []);
}

/// The order is SPF, DKIM, DMARC, alignment, TLS, reverse names for IPv4 and IPv6, and block lists.
async fn assert_states(site: &TestServer, domain: &str, expected: [RequirementState; 8]) {
    let all = site.mta.sender_requirements().await;
    let checks = all.into_iter().find(|one| one.domain == domain).unwrap().checks;
    let states: Vec<_> = checks.iter().map(|check| check.state).collect();
    assert_eq!(states, expected, "{checks:#?}");
    let has_remedy = |one: &RequirementCheck| one.state < NotChecked || !one.remedy.is_empty();
    assert!(checks.iter().all(has_remedy), "{checks:#?}");
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn requirements_follow_the_published_records() {
    let site = site().await;
    let replace = |name: &str, text: &str| {
        site.dns.remove(name);
        site.dns.text(name, text);
    };
    let nothing = [NotMet, NotMet, NotMet, NotChecked, Met, NotMet, NotMet, NotChecked];
    assert_states(&site, OURS, nothing).await;

    // Everything is right for IPv4 only.
    use_block_list(&site).await;
    replace(OURS, "v=spf1 ip4:192.0.2.25 -all");
    replace("_dmarc.example.test", "v=DMARC1; p=none");
    site.dns.ptr("25.2.0.192.in-addr.arpa", HOST);
    let ipv6_ptr = format!("{}.ip6.arpa", reverse_address(IPV6.parse().unwrap()));
    site.dns.ptr(&ipv6_ptr, "gateway.isp.test");
    assert_states(&site, OURS, [NotMet, NotMet, Met, NotMet, Met, Met, NotMet, Met]).await;
    let records = site.mta.dns_records(&site.directory.domains()[0]).await;
    let record = records.iter().find(|one| one.name == ipv6_ptr).unwrap();
    assert_eq!((record.state, record.value.as_str()), (RecordState::Wrong, HOST));

    let keys = DkimKeys::generate("s").unwrap();
    let (actor, secret) = (Actor::System("test".to_owned()), serde_json::to_vec(&keys).unwrap());
    site.auth.put_secret(actor, &dkim_secret_name(site.domain), &secret).await.unwrap();
    for record in keys.records().unwrap() {
        site.dns.text(&format!("{}.{OURS}", record.name), &record.value);
    }
    replace(OURS, "v=spf1 a:mail.example.test -all");
    site.dns.host("gateway.isp.test", IPV6);
    assert_states(&site, OURS, [Met; 8]).await;

    // The mail of an alias is signed for another organisation.
    replace("_dmarc.example.org", "v=DMARC1; p=reject");
    assert_states(&site, "example.org", [NotMet, Met, Met, NotMet, Met, Met, Met, Met]).await;

    // With strict alignment, bounces need the SPF record of the host name.
    replace("_dmarc.example.test", "v=DMARC1; p=reject; adkim=s");
    assert_states(&site, OURS, [Met, Met, Met, NotMet, Met, Met, Met, Met]).await;
    replace("_dmarc.example.test", "v=DMARC1; p=reject");

    site.dns.set_fault(HOST, RecordType::AAAA, Some(Fault::Outage));
    assert_states(&site, OURS, [NotChecked, Met, Met, Met, Met, Met, NotChecked, NotChecked]).await;

    set_smart_host(&site).await;
    let skipped = NotApplicable;
    assert_states(&site, OURS, [NotMet, Met, Met, Met, skipped, skipped, skipped, skipped]).await;
}
