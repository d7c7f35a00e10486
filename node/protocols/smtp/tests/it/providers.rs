//! Tests delivery to mock providers that throttle or refuse this server.

use std::{net::IpAddr, sync::atomic::Ordering, time::Duration};

use posthouse_cluster::GroupId;
use posthouse_directory::{Change, Relay, RelayTls, key};
use posthouse_mta::{
    PartnerTls,
    deliverability::{
        Destination, Pause, Provider, Refusal, RefusalCause, UnconfirmedIdentity, check_identity,
        pauses, refusals,
    },
    queue::flush_change,
    tracking::ProviderCount,
};
use posthouse_net::dns::Resolver;
use posthouse_store::SpoolEntry;
use posthouse_testkit::eventually;
use tokio::{
    io::{AsyncBufReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
};

use crate::support::{
    HOST, MockDns, NextHop, Script, TestServer, enqueue_message, next_hop::WELL_BEHAVED,
};

const GOOGLE_MX: &str = "aspmx.l.google.com";
const GOOGLE: Destination = Destination::Provider(Provider::Google);
const THROTTLE: &str = "421-4.7.28 an unusual rate\r\n421 4.7.28 of mail from your IP - gsmtp";
const DMARC: &str = "550 5.7.26 not accepted due to domain's DMARC policy - gsmtp";
const LISTED: &str = "554 IP address is block listed.";

/// Starts a server, and a provider that hosts gmail.test and workspace.test.
async fn with_google(script: Script) -> (TestServer, NextHop) {
    let site = TestServer::new().await;
    site.dns.mx("gmail.test", 10, GOOGLE_MX);
    site.dns.mx("workspace.test", 10, GOOGLE_MX);
    site.dns.host(GOOGLE_MX, "127.0.0.2");
    // With pipelining, the mock would record an empty message after refusing all recipients.
    let script = Script { extensions: &["hop.test", "8BITMIME"], ..script };
    let google = NextHop::start("127.0.0.2", site.remote_port, script).await;
    (site, google)
}

/// Starts a host that offers STARTTLS, refuses `verb`, and disconnects after any other command.
async fn refuse_command(ip: &str, port: u16, verb: &'static str) {
    let listener = TcpListener::bind((ip, port)).await.unwrap();
    tokio::spawn(async move {
        while let Ok((stream, _)) = listener.accept().await {
            let (mut stream, mut line) = (BufReader::new(stream), String::new());
            let mut reply = "220 hop.test";
            while stream.write_all(format!("{reply}\r\n").as_bytes()).await.is_ok() {
                line.clear();
                reply = match stream.read_line(&mut line).await {
                    Ok(_) if line.starts_with(verb) => LISTED,
                    Ok(_) if line.starts_with("EHLO") => "250-hop.test\r\n250 STARTTLS",
                    _ => break,
                };
            }
        }
    });
}

/// Routes the provider's mail to the host at 127.0.0.3.
async fn relay_google(site: &TestServer) {
    let (host, port) = ("127.0.0.3".to_owned(), site.remote_port);
    let route = Relay { host, port, tls: RelayTls::None, ..Relay::default() };
    site.change(Relay::set_for_provider(Provider::Google.id(), Some(&route))).await;
}

async fn submit(site: &TestServer, to: &str) {
    let text = "From: anna@example.test\r\nSubject: hello\r\n\r\ntext\r\n";
    let reply =
        site.authenticated("anna").await.transaction("anna@example.test", &[to], text).await;
    assert!(reply.starts_with("250"), "{reply}");
}

/// Waits until the spool has `count` entries, all of which have been deferred.
async fn deferred(site: &TestServer, count: usize) -> Vec<SpoolEntry> {
    let is_deferred = |entry: &SpoolEntry| entry.recipients[0].attempts > 0;
    site.wait_for_spool(|spool| spool.len() == count && spool.iter().all(is_deferred)).await
}

async fn wait_for_pauses(site: &TestServer, wanted: impl Fn(&Vec<Pause>) -> bool) -> Vec<Pause> {
    eventually("the pauses", async || pauses(&site.directory), wanted).await
}

async fn wait_for_refusals(site: &TestServer, count: usize) -> Vec<Refusal> {
    let all = async || refusals(&site.directory);
    eventually("the refusals", all, |all| all.len() == count).await
}

fn connections(hop: &NextHop) -> usize {
    hop.seen.lock().unwrap().connections
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn throttling_provider_is_paused_and_resumes_with_one_connection() {
    let (mut site, google) = with_google(Script { end: &[THROTTLE], ..WELL_BEHAVED }).await;
    site.dns.domain("partner.test", "127.0.0.3");
    site.dns.mx("partner.test", 20, GOOGLE_MX);
    let partner = NextHop::start("127.0.0.3", site.remote_port, WELL_BEHAVED).await;
    submit(&site, "a@gmail.test").await;
    deferred(&site, 1).await;
    let pause = wait_for_pauses(&site, |all| all.len() == 1).await.remove(0);
    assert_eq!(pause.destination, GOOGLE);
    assert_eq!(pause.until.since(pause.since), Duration::from_mins(10));

    // After a restart, the queue knows only what any other node knows.
    site.restart().await;
    for to in ["b@workspace.test", "c@workspace.test", "d@gmail.test", "e@partner.test"] {
        submit(&site, to).await;
    }
    partner.wait(1).await;
    let spool = deferred(&site, 4).await;
    assert!(spool.iter().all(|entry| entry.due == pause.until), "{spool:?}");
    let errors = Vec::from_iter(spool.iter().flat_map(|entry| &entry.recipients[0].last_error));
    assert!(errors[0].starts_with("421 4.7.28") && errors[1].contains("paused"), "{errors:?}");
    assert_eq!(connections(&google), 1);

    google.stall.store(true, Ordering::SeqCst);
    site.advance_clock(Duration::from_mins(10));
    google.wait(1).await;
    submit(&site, "f@partner.test").await;
    partner.wait(2).await;
    assert_eq!(connections(&google), 2);
    google.stall.store(false, Ordering::SeqCst);
    google.wait(4).await;
    wait_for_pauses(&site, Vec::is_empty).await;

    let totals = async || {
        let counts = site.tracker.provider_counts(0).unwrap();
        [Some(Provider::Google), None].map(|provider| {
            let days = counts.iter().filter(|count| count.provider == provider);
            days.fold((0, 0), |sum: (u64, u64), day: &ProviderCount| {
                (sum.0 + day.delivered, sum.1 + day.deferred)
            })
        })
    };
    eventually("the counts", totals, |totals| *totals == [(4, 1), (2, 0)]).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn retry_ends_a_pause_and_a_relay_host_takes_over_the_provider() {
    let (site, google) = with_google(Script { greeting: THROTTLE, ..WELL_BEHAVED }).await;
    let relay = NextHop::start("127.0.0.3", site.remote_port, WELL_BEHAVED).await;
    submit(&site, "a@gmail.test").await;
    deferred(&site, 1).await;
    site.advance_clock(Duration::from_secs(1));
    site.stores.in_store(GroupId(1)).retry_spooled(None).await.unwrap();
    let is_repeated = |all: &Vec<Pause>| all.iter().any(|pause| pause.repeats == 1);
    let pause = wait_for_pauses(&site, is_repeated).await.remove(0);
    assert_eq!(pause.until.since(pause.since), Duration::from_mins(20));
    submit(&site, "b@workspace.test").await;
    let is_paused = |entry: &SpoolEntry| entry.due == pause.until;
    site.wait_for_spool(|spool| spool.len() == 2 && spool.iter().all(is_paused)).await;

    relay_google(&site).await;
    relay.wait(2).await;
    assert_eq!(connections(&google), 2);
    site.dns.domain("partner.test", "127.0.0.2");
    submit(&site, "c@partner.test").await;
    let direct = async || connections(&google);
    eventually("a direct connection for another domain", direct, |count| *count == 3).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dead_domain_is_tried_on_request_and_over_a_corrected_route() {
    let (site, _google) = with_google(WELL_BEHAVED).await;
    let script = Script { extensions: &["hop.test", "8BITMIME"], ..WELL_BEHAVED };
    let relay = NextHop::start("127.0.0.3", site.remote_port, script).await;
    let (host, port) = ("127.0.0.3".to_owned(), site.remote_port);
    let route = Relay { host, port, tls: RelayTls::StartTls, ..Relay::default() };
    site.change(Relay::set_for_provider(Provider::Google.id(), Some(&route))).await;
    submit(&site, "a@gmail.test").await;
    deferred(&site, 1).await;
    submit(&site, "b@gmail.test").await;
    let spool = deferred(&site, 2).await;
    assert_eq!(connections(&relay), 1, "the domain is marked dead");

    site.advance_clock(Duration::from_secs(1));
    site.stores.in_store(GroupId(1)).retry_spooled(Some(spool[0].id)).await.unwrap();
    let is_retried = |entry: &SpoolEntry| entry.recipients[0].attempts == 2;
    site.wait_for_spool(|spool| spool.iter().any(is_retried)).await;
    assert_eq!(connections(&relay), 2);

    relay_google(&site).await;
    submit(&site, "c@gmail.test").await;
    relay.wait(1).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn flush_ends_only_the_pause_that_began_before_it() {
    let (mut site, google) = with_google(Script { greeting: THROTTLE, ..WELL_BEHAVED }).await;
    submit(&site, "a@gmail.test").await;
    deferred(&site, 1).await;
    wait_for_pauses(&site, |all| all.len() == 1).await;
    site.restart().await;
    site.advance_clock(Duration::from_secs(1));
    site.change(flush_change(None, site.env.clock.now())).await;
    site.stores.in_store(GroupId(1)).retry_spooled(None).await.unwrap();
    wait_for_pauses(&site, |all| all.iter().any(|pause| pause.repeats == 1)).await;
    submit(&site, "b@workspace.test").await;
    deferred(&site, 2).await;
    assert_eq!(connections(&google), 2);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn domains_of_a_slow_provider_leave_a_connection_for_others() {
    let (site, google) = with_google(WELL_BEHAVED).await;
    site.set(key::QUEUE_MAX_CONNECTIONS, "4").await;
    site.set(key::QUEUE_MAX_CONNECTIONS_PER_DOMAIN, "1").await;
    site.dns.domain("partner.test", "127.0.0.3");
    let partner = NextHop::start("127.0.0.3", site.remote_port, WELL_BEHAVED).await;
    google.stall.store(true, Ordering::SeqCst);
    for number in 0..5 {
        site.dns.mx(&format!("tenant{number}.test"), 10, GOOGLE_MX);
        site.enqueue(format!("a@tenant{number}.test")).await;
    }
    google.wait(3).await;
    submit(&site, "a@partner.test").await;
    partner.wait(1).await;
    assert_eq!(connections(&google), 3);
    google.stall.store(false, Ordering::SeqCst);
    google.wait(5).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn relay_host_ends_a_refusal_by_accepting_mail_and_takes_none_with_a_tls_policy() {
    let (site, _google) = with_google(Script { mail: LISTED, ..WELL_BEHAVED }).await;
    let relay = NextHop::start("127.0.0.3", site.remote_port, WELL_BEHAVED).await;
    for _ in 0..3 {
        submit(&site, "a@gmail.test").await;
    }
    wait_for_refusals(&site, 1).await;
    site.wait_for_spool(<[_]>::is_empty).await;
    relay_google(&site).await;
    site.change(Change::put("workspace.test".to_owned(), &PartnerTls::default())).await;
    submit(&site, "a@workspace.test").await;
    let error = deferred(&site, 1).await[0].recipients[0].last_error.clone().unwrap();
    assert!(error.starts_with(GOOGLE_MX) && error.contains("TLS policy"), "{error}");
    assert_eq!((connections(&relay), refusals(&site.directory).len()), (0, 1));
    submit(&site, "a@gmail.test").await;
    relay.wait(1).await;
    wait_for_refusals(&site, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn other_host_tenant_and_recipient_do_not_pause_a_provider() {
    let rcpt = &[
        ("popular", "450 4.2.1 the user is receiving mail at a rate"),
        ("tenant", "451 4.3.2 too many concurrent connections per resource forest"),
    ];
    let (site, providers) = with_google(Script { rcpt, ..WELL_BEHAVED }).await;
    let throttling = Script { greeting: THROTTLE, ..WELL_BEHAVED };
    let _external = NextHop::start("127.0.0.3", site.remote_port, throttling).await;
    // The provider's preferred host is unreachable, so the domain's own host replies.
    site.dns.mx("external.test", 5, "down.google.com");
    site.dns.host("down.google.com", "127.0.0.1");
    site.dns.domain("external.test", "127.0.0.3");
    for tenant in ["one", "two"] {
        let host = format!("{tenant}.mail.protection.outlook.com");
        site.dns.mx(&format!("{tenant}.test"), 10, &host);
        site.dns.host(&host, "127.0.0.2");
    }
    for to in ["a@external.test", "popular@gmail.test", "tenant@one.test"] {
        submit(&site, to).await;
    }
    deferred(&site, 3).await;
    submit(&site, "b@gmail.test").await;
    submit(&site, "c@two.test").await;
    providers.wait(2).await;
    let paused = wait_for_pauses(&site, |all| all.len() == 2).await;
    let paused = Vec::from_iter(paused.iter().map(|pause| pause.destination.to_string()));
    assert_eq!(paused, ["mx.external.test", "one.mail.protection.outlook.com"]);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusal_of_our_own_mail_is_recorded_until_such_mail_is_accepted() {
    let rcpt = &[("gone", "550 5.1.1 no such account"), ("strict", DMARC)];
    let (mut site, google) = with_google(Script { rcpt, ..WELL_BEHAVED }).await;
    let forward = async |site: &TestServer, to: &str| {
        let text = "From: anna@example.test\r\nSubject: forged\r\n\r\ntext\r\n".to_owned();
        enqueue_message(&site.stores, to.to_owned(), site.env.clock.now(), text).await;
        site.wait_for_spool(<[_]>::is_empty).await;
    };
    for _ in 0..3 {
        submit(&site, "gone@gmail.test").await;
        forward(&site, "strict@gmail.test").await;
    }
    for _ in 0..3 {
        submit(&site, "strict@workspace.test").await;
        forward(&site, "a@gmail.test").await;
    }
    wait_for_refusals(&site, 1).await;
    site.restart().await;
    let found = wait_for_refusals(&site, 1).await.remove(0);
    assert_eq!((found.provider(), found.count), (Some(Provider::Google), 3));
    assert_eq!((found.cause, found.reply.as_str()), (RefusalCause::Authentication, DMARC));
    assert_eq!(found.domains, ["workspace.test"]);
    assert_eq!(found.sender_domain.as_deref(), Some("example.test"));
    submit(&site, "b@gmail.test").await;
    google.wait(4).await;
    wait_for_refusals(&site, 0).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusal_is_recorded_at_every_stage_and_expires() {
    let site = TestServer::new().await;
    let scripts = [
        Script { greeting: LISTED, ..WELL_BEHAVED },
        Script { mail: LISTED, ..WELL_BEHAVED },
        Script { rcpt: &[("", LISTED)], ..WELL_BEHAVED },
        Script { end: &[LISTED; 3], ..WELL_BEHAVED },
    ];
    for (number, script) in (2..).zip(scripts) {
        NextHop::start(&format!("127.0.0.{number}"), site.remote_port, script).await;
    }
    refuse_command("127.0.0.6", site.remote_port, "EHLO").await;
    refuse_command("127.0.0.7", site.remote_port, "STARTTLS").await;
    for number in 2..=7 {
        let domain = format!("stage{number}.test");
        site.dns.domain(&domain, &format!("127.0.0.{number}"));
        for _ in 0..3 {
            site.enqueue(format!("a@{domain}")).await;
        }
    }
    let found = wait_for_refusals(&site, 6).await;
    assert!(found.iter().all(|refusal| refusal.cause == RefusalCause::BlockList), "{found:?}");
    // A refusal before MAIL defers the message.
    for entry in deferred(&site, 9).await {
        site.stores.in_store(GroupId(1)).remove_spooled(entry.id).await.unwrap();
    }
    site.advance_clock(Duration::from_hours(3 * 24));
    assert!(refusals(&site.directory).is_empty());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn refusal_over_ipv6_is_retried_over_ipv4_and_never_bounces() {
    let (site, google) = with_google(WELL_BEHAVED).await;
    let refusing = Script { end: &["550 5.7.25 no PTR record"; 2], ..WELL_BEHAVED };
    let ipv6 = NextHop::start("::1", site.remote_port, refusing).await;
    site.dns.mx("gmail.test", 5, "first.google.com");
    site.dns.host("first.google.com", "127.0.0.1");
    site.dns.host("first.google.com", "::1");
    submit(&site, "a@gmail.test").await;
    google.wait(1).await;
    assert_eq!(connections(&ipv6), 1);
    site.dns.domain("six.test", "::1");
    submit(&site, "a@six.test").await;
    let error = deferred(&site, 1).await[0].recipients[0].last_error.clone().unwrap();
    assert_eq!(error, "550 5.7.25 no PTR record (attempted over IPv6)");
    assert!(site.inbox("anna").await.is_empty());
}

#[tokio::test]
async fn identity_needs_a_confirmed_reverse_name_and_spf() {
    let dns = MockDns::start().await;
    for last in [1, 2] {
        dns.ptr(&format!("{last}.{}8.b.d.0.1.0.0.2.ip6.arpa", "0.".repeat(23)), HOST);
    }
    dns.host(HOST, "2001:db8::1");
    dns.text("both.test", "v=spf1 ip6:2001:db8::/32 -all");
    dns.text("four.test", "v=spf1 ip4:192.0.2.1 ~all");
    let resolver = Resolver::with_server(dns.address).unwrap();
    let [named, misnamed, unnamed] =
        ["2001:db8::1", "2001:db8::2", "2001:db8::3"].map(|text| text.parse::<IpAddr>().unwrap());
    for (address, domain, expected) in [
        (named, "both.test", Ok(())),
        (named, "none.test", Ok(())),
        (named, "four.test", Err(UnconfirmedIdentity::Spf(named, "four.test".into()))),
        (misnamed, "both.test", Err(UnconfirmedIdentity::ReverseName(misnamed))),
        (unnamed, "both.test", Err(UnconfirmedIdentity::ReverseName(unnamed))),
    ] {
        assert_eq!(check_identity(&resolver, address, HOST, domain).await, expected, "{domain}");
    }
}
