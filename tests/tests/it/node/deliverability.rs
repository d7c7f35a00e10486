//! Tests what a new installation does when providers refuse it or report on it, and when a listed
//! sender connects.

pub(crate) mod internet;

use anyhow::{Context, Result, ensure};
use jiff::{SignedDuration, Timestamp};
use posthouse_tests::{
    cluster::{TIMEOUT, wait},
    node::{NodeOptions, PASSWORD, TestNode},
    wire::{Imap, Smtp},
};
use serde_json::{Value, json};

use self::internet::{Internet, WELL_BEHAVED};

const OUR_HOST: &str = "mail.example.test";
const OUR_ADDRESS: &str = "192.0.2.25";

/// Sets up a node with the recommended answers, or with the block lists declined.
fn install(internet: &Internet, block_lists: bool) -> Result<TestNode> {
    let dns = &internet.dns;
    dns.mx("example.test", 10, OUR_HOST);
    dns.sending_server(OUR_HOST, [192, 0, 2, 25]);
    dns.host("2.0.0.127.zen.spamhaus.org", "127.0.0.2");
    dns.host("dbltest.com.dbl.spamhaus.org", "127.0.1.2");
    let node = TestNode::with(NodeOptions {
        block_lists: Some(block_lists),
        node_toml: Some(internet.node_toml()),
        ..NodeOptions::default()
    })?;
    internet.connect(&node)?;
    // With the PROXY protocol, the node sees clients that connect directly from public addresses.
    node.json(["setting", "set", "proxy.protocol_services", "smtp"])?;
    node.json(["setting", "set", "proxy.protocol_networks", "127.0.0.1"])?;
    Ok(node)
}

/// Submits a message from Anna, with its recipient as the subject.
pub(crate) fn submit(node: &TestNode, to: &str) -> Result<()> {
    let mut smtp = Smtp::login(node.port("submissions"), &node.ca(), "anna", PASSWORD)?;
    let message = format!("From: anna@example.test\r\nSubject: {to}\r\n\r\nHello");
    let reply = smtp.deliver_from("anna@example.test", to, &message)?;
    ensure!(reply.starts_with("250"), "{reply}");
    Ok(())
}

/// Waits until the queue has deferred the message for `to`, and returns the reason.
pub(crate) fn wait_for_deferral(node: &TestNode, to: &str) -> Result<String> {
    wait(TIMEOUT, || {
        let queue = node.json(["queue", "list"])?;
        let mut recipients = queue.as_array().into_iter().flatten().map(|it| &it["recipients"][0]);
        let reason = recipients.find(|it| it["address"] == to).map(|it| &it["last_error"]);
        reason.and_then(Value::as_str).map(str::to_owned).with_context(|| queue.to_string())
    })
}

/// Returns the results for a provider, or for all other destinations.
pub(crate) fn results(node: &TestNode, provider: Option<&str>) -> Result<Value> {
    let view = node.json(["deliverability"])?;
    let mut all = view["providers"].as_array().into_iter().flatten();
    all.find(|it| it["id"].as_str() == provider).cloned().with_context(|| view.to_string())
}

/// Waits for the numbers of delivered, deferred and refused recipients.
pub(crate) fn wait_for_counts(
    node: &TestNode,
    provider: Option<&str>,
    expected: [u64; 3],
) -> Result<()> {
    wait(TIMEOUT, || {
        let found = results(node, provider)?;
        let counts = ["delivered", "deferred", "refused"].map(|name| found[name].as_u64());
        ensure!(counts == expected.map(Some), "expected {expected:?}: {found}");
        Ok(())
    })
}

fn finding(node: &TestNode, kind: &str) -> Result<Option<Value>> {
    // The command fails if there is a critical problem.
    let status: Value = serde_json::from_slice(&node.command(["status", "--json"])?.stdout)?;
    let problems = status["problems"].as_array().context("no problems")?;
    Ok(problems.iter().find(|it| it["kind"] == kind).cloned())
}

/// Waits for a finding, and checks that its message has all of `facts` and its remedy `remedy`.
fn expect_finding(node: &TestNode, kind: &str, facts: &[&str], remedy: &str) -> Result<()> {
    let found = wait(TIMEOUT, || finding(node, kind)?.with_context(|| format!("no {kind}")))?;
    let has = |field: &str, text: &str| found[field].as_str().is_some_and(|it| it.contains(text));
    ensure!(facts.iter().all(|fact| has("message", fact)), "expected {facts:?}: {found}");
    ensure!(has("remedy", remedy), "expected {remedy}: {found}");
    Ok(())
}

#[test]
fn repeated_refusal_is_a_finding_until_the_provider_is_routed_through_a_relay() -> Result<()> {
    const REFUSAL: &str = "550 5.7.26 the sender is unauthenticated - gsmtp";
    const DEFERRAL: &str = "451 4.7.26 not accepted due to domain's DMARC policy - gsmtp";
    let internet = Internet::start()?;
    let google = internet.start_google(&[REFUSAL, REFUSAL, REFUSAL, DEFERRAL]);
    let relay = internet.start_server("127.0.0.3", WELL_BEHAVED);
    let node = install(&internet, true)?;

    for to in ["a@gmail.test", "b@gmail.test", "c@gmail.test"] {
        submit(&node, to)?;
    }
    let remedy = "SPF, DKIM and DMARC";
    expect_finding(&node, "delivery_refused", &["Gmail", "gmail.test", REFUSAL], remedy)?;
    submit(&node, "waiting@workspace.test")?;
    assert!(wait_for_deferral(&node, "waiting@workspace.test")?.contains(DEFERRAL));
    wait_for_counts(&node, Some("google"), [0, 1, 3])?;
    let text = String::from_utf8(node.command(["deliverability"])?.stdout)?;
    let is_row = |line: &str| {
        let numbers = line.split_whitespace().filter_map(|word| word.parse::<u64>().ok());
        line.contains("Gmail") && numbers.eq([0, 1, 3])
    };
    assert!(text.contains(REFUSAL) && text.contains(remedy) && text.lines().any(is_row), "{text}");

    let host = format!("127.0.0.3:{}", internet.port);
    node.json(["deliverability", "route", "google", &host, "--tls", "none"])?;
    let relayed = internet.wait_for_mail(&relay, 1);
    assert!(relayed[0].contains("Subject: waiting@workspace.test"), "{relayed:?}");
    wait_for_counts(&node, Some("google"), [1, 1, 3])?;
    assert_eq!(google.seen.lock().unwrap().messages.len(), 0);
    wait(TIMEOUT, || {
        let found = finding(&node, "delivery_refused")?;
        ensure!(found.is_none(), "{found:?}");
        Ok(())
    })
}

fn header(from: &str, id: &str) -> String {
    format!(
        "From: {from}\r\nSubject: Notice\r\nDate: Thu, 24 Dec 2026 10:00:00 +0000\r\n\
         Message-ID: <{id}>\r\nMIME-Version: 1.0\r\n"
    )
}

/// Returns the authors and the messages of a DMARC and a TLS report, in which everything has failed.
fn google_reports() -> Result<[(&'static str, String); 2]> {
    let end = Timestamp::from_second(Timestamp::now().as_second() - 3600)?;
    let start = end - SignedDuration::from_hours(24);
    let (since, until) = (start.as_second(), end.as_second());
    let dmarc = format!(
        "<?xml version=\"1.0\"?><feedback><report_metadata><org_name>google.com</org_name>\
         <email>noreply-dmarc-support@google.com</email><report_id>1</report_id><date_range>\
         <begin>{since}</begin><end>{until}</end></date_range></report_metadata><policy_published>\
         <domain>example.test</domain><p>reject</p></policy_published><record><row><source_ip>\
         {OUR_ADDRESS}</source_ip><count>1200</count><policy_evaluated><disposition>reject\
         </disposition><dkim>fail</dkim><spf>fail</spf></policy_evaluated></row><identifiers>\
         <header_from>example.test</header_from></identifiers><auth_results></auth_results>\
         </record></feedback>"
    );
    let tls = json!({
        "organization-name": "Google Inc.",
        "contact-info": "smtp-tls-reporting@google.com",
        "report-id": "2",
        "date-range": { "start-datetime": start.to_string(), "end-datetime": end.to_string() },
        "policies": [{
            "policy": { "policy-type": "sts", "policy-domain": "example.test" },
            "summary": { "total-successful-session-count": 0, "total-failure-session-count": 900 },
            "failure-details": [{
                "result-type": "certificate-expired",
                "receiving-mx-hostname": OUR_HOST,
                "failed-session-count": 900,
            }],
        }],
    });
    let report = |from: &'static str, media_type: &str, extension: &str, content: String| {
        let header = header(from, &format!("{extension}@google.com"));
        let name = format!("google.com!example.test!{since}!{until}.{extension}");
        let message = format!(
            "{header}Content-Type: application/{media_type}; name=\"{name}\"\r\n\
             Content-Disposition: attachment; filename=\"{name}\"\r\n\r\n{content}"
        );
        (from, message)
    };
    Ok([
        report("noreply-dmarc-support@google.com", "xml", "xml", dmarc),
        report("noreply-smtp-tls-reporting@google.com", "tlsrpt+json", "json", tls.to_string()),
    ])
}

#[test]
fn authenticated_reports_and_our_own_listing_are_findings_and_forged_reports_are_not() -> Result<()>
{
    const GOOGLE: [u8; 4] = [198, 51, 100, 1];
    let internet = Internet::start()?;
    internet.dns.sending_server("out.google.com", GOOGLE);
    internet.dns.text("google.com", "v=spf1 ip4:198.51.100.1 -all");
    let node = install(&internet, true)?;
    let send = |client: [u8; 4], sender: &str, message: &str| {
        let mut smtp = Smtp::connect_proxied(node.port("smtp"), client)?;
        let reply = smtp.deliver_from(sender, "mail-reports@example.test", message)?;
        ensure!(reply.starts_with("250"), "{sender}: {reply}");
        anyhow::Ok(())
    };

    let reports = google_reports()?;
    for (_, message) in &reports {
        send([203, 0, 113, 9], "dmarc@external.test", message)?;
    }
    let view = node.json(["deliverability"])?;
    assert_eq!([&view["reports"], &view["listings"]], [&json!([]); 2]);
    for kind in ["dmarc_failures", "tls_failures", "address_listed"] {
        assert_eq!(finding(&node, kind)?, None);
    }

    for (author, message) in &reports {
        send(GOOGLE, author, message)?;
    }
    expect_finding(&node, "dmarc_failures", &["google.com", "1200", OUR_ADDRESS], "SPF and DKIM")?;
    expect_finding(&node, "tls_failures", &["google.com", "900", OUR_HOST, "expired"], "Renew")?;

    // The command repeats the hourly check.
    internet.dns.host("25.2.0.192.zen.spamhaus.org", "127.0.0.3");
    node.json(["deliverability"])?;
    expect_finding(&node, "address_listed", &["zen.spamhaus.org", OUR_ADDRESS], "removal")
}

#[test]
fn listed_sender_does_not_reach_the_inbox() -> Result<()> {
    const UNLISTED: [u8; 4] = [198, 51, 100, 1];
    const LISTED: [u8; 4] = [198, 51, 100, 2];
    let internet = Internet::start()?;
    internet.dns.text("remote.example", "v=spf1 ip4:198.51.100.0/24 -all");
    internet.dns.sending_server("one.remote.example", UNLISTED);
    internet.dns.sending_server("two.remote.example", LISTED);
    internet.dns.host("2.100.51.198.zen.spamhaus.org", "127.0.0.3");
    let node = install(&internet, true)?;
    node.json(["setting", "set", "filter.greylist_delay_seconds", "1"])?;
    let send = |client: [u8; 4], id: &str| {
        let message = header("sender@remote.example", id) + "\r\nHello";
        Smtp::connect_proxied(node.port("smtp"), client)?.deliver("bob@example.test", &message)
    };

    let reply = send(UNLISTED, "unlisted@remote.example")?;
    assert!(reply.starts_with("250"), "{reply}");
    let reply = send(LISTED, "listed@remote.example")?;
    assert!(reply.starts_with("451 4.7.1 greylisted"), "{reply}");
    // This sender retries, as a real mail server does.
    wait(TIMEOUT, || {
        let reply = send(LISTED, "listed@remote.example")?;
        ensure!(reply.starts_with("250"), "{reply}");
        Ok(())
    })?;
    let mut imap = Imap::login(node.port("imaps"), &node.ca(), "bob", PASSWORD)?;
    assert_eq!(imap.message_ids("INBOX")?, ["unlisted@remote.example"]);
    assert_eq!(imap.message_ids("Junk")?, ["listed@remote.example"]);
    Ok(())
}

#[test]
fn untrained_filter_is_a_finding_only_without_block_lists() -> Result<()> {
    let internets = [Internet::start()?, Internet::start()?];
    let recommended = install(&internets[0], true)?;
    let declined = install(&internets[1], false)?;
    expect_finding(&declined, "spam_filter_untrained", &["example.test"], "block list")?;
    assert_eq!(finding(&recommended, "spam_filter_untrained")?, None);
    Ok(())
}
