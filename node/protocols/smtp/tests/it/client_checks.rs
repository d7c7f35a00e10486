//! Tests for the greeting delay and the checks of external clients. The clients connect through the
//! PROXY protocol, because loopback addresses are exempt.

use std::{
    net::SocketAddr,
    sync::Arc,
    time::{Duration, Instant},
};

use posthouse_directory::key;
use posthouse_net::ListenSocket;
use posthouse_smtp::{SmtpContext, Timeouts, serve, session::ListenerMode};
use tokio::net::TcpListener;
use tokio_util::sync::CancellationToken;

use crate::support::{Client, TestServer};

const ANNA: &str = "anna@example.test";
const MESSAGE: &str = "From: a@good.test\r\nSubject: x\r\n\r\nx\r\n";

pub(crate) async fn proxied_listener(server: &TestServer, mode: ListenerMode) -> SocketAddr {
    let socket = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let address = socket.local_addr().unwrap();
    let socket = ListenSocket { socket, requires_proxy_header: Box::new(|_| true) };
    let context = Arc::new(SmtpContext::new(server.mta.clone(), Timeouts::default()));
    tokio::spawn(serve(socket, mode, context, CancellationToken::new()));
    address
}

/// Connects as the client 192.0.2.`host` and reads the greeting.
async fn greeted(listener: SocketAddr, host: u8) -> Client {
    let mut client = Client::connect_proxied(listener, [192, 0, 2, host]).await;
    let greeting = client.reply().await;
    assert!(greeting.starts_with("220 "), "{greeting}");
    client
}

async fn rcpt_reply(listener: SocketAddr, host: u8, from: &str, to: &str) -> String {
    let mut client = greeted(listener, host).await;
    client.expect("EHLO mx.good.test", 250).await;
    client.expect(&format!("MAIL FROM:<{from}>"), 250).await;
    client.command(&format!("RCPT TO:<{to}>")).await
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn early_talker_is_disconnected_and_submission_and_exempt_clients_are_not_delayed() {
    let server = TestServer::new().await;
    let mx = proxied_listener(&server, ListenerMode::Transfer).await;
    // The delay is longer than the test client's timeout.
    server.set(key::SMTP_GREETING_DELAY, "60").await;
    server.set(key::SMTP_EXEMPT_NETWORKS, "\"192.0.2.2\"").await;
    let mut bot = Client::connect_proxied(mx, [192, 0, 2, 1]).await;
    bot.expect("EHLO bot.test", 521).await;
    assert_eq!(bot.reply().await, "");
    server.wait_for_event("192.0.2.1", |event| event.text.contains("before the greeting")).await;
    greeted(mx, 2).await;
    greeted(proxied_listener(&server, ListenerMode::Submission).await, 1).await;
    server.transfer().await;

    server.set(key::SMTP_GREETING_DELAY, "1").await;
    let start = Instant::now();
    let mut client = greeted(mx, 1).await;
    assert!(start.elapsed() >= Duration::from_secs(1));
    assert!(client.mail("a@good.test", &[ANNA], MESSAGE).await.starts_with("250"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn dns_checks_reject_missing_records_and_defer_on_temporary_errors() {
    let server = TestServer::new().await;
    let mx = proxied_listener(&server, ListenerMode::Transfer).await;
    server.dns.domain("good.test", "192.0.2.1");
    server.dns.host("implicit.test", "192.0.2.1");
    server.dns.mx("null.test", 0, "");
    server.dns.ptr("1.2.0.192.in-addr.arpa", "mx.good.test");
    server.dns.ptr("2.2.0.192.in-addr.arpa", "mx.good.test");
    server.dns.ptr("3.2.0.192.in-addr.arpa", "mx.broken.test");
    assert!(rcpt_reply(mx, 4, "a@missing.test", ANNA).await.starts_with("250"), "off by default");
    server.set(key::SMTP_REJECT_UNKNOWN_SENDER_DOMAIN, "true").await;
    server.set(key::SMTP_REVERSE_DNS, "\"exists\"").await;
    assert!(rcpt_reply(mx, 2, "ben@example.test", ANNA).await.starts_with("250"));
    server.set(key::SMTP_REVERSE_DNS, "\"confirmed\"").await;
    server.set(key::SMTP_REJECT_LOCAL_SENDER, "true").await;
    server.set(key::SMTP_EXEMPT_NETWORKS, "\"192.0.2.5\"").await;
    for (host, from, to, expected) in [
        (1, "a@good.test", ANNA, "250"),
        (1, "a@implicit.test", ANNA, "250"),
        (1, "", ANNA, "250"),
        (1, "a@missing.test", ANNA, "550 5.1.8"),
        (1, "a@null.test", ANNA, "550 5.7.27"),
        (1, "a@broken.test", ANNA, "450 4.1.8"),
        (1, "ben@example.test", ANNA, "550 5.7.1 senders in this domain must authenticate"),
        (2, "a@good.test", ANNA, "550 5.7.25 the reverse DNS name"),
        (3, "a@good.test", ANNA, "450 4.7.25"),
        (4, "", ANNA, "550 5.7.25 your IP address has no"),
        (4, "a@missing.test", "postmaster@example.test", "250"),
        (5, "ben@example.test", ANNA, "250"),
    ] {
        let reply = rcpt_reply(mx, host, from, to).await;
        assert!(reply.starts_with(expected), "{host} {from} {to}: {reply}");
    }
    server
        .wait_for_event("a@null.test", |event| event.cause == "sender" && event.to == [ANNA])
        .await;

    // An accepted postmaster recipient does not exempt the recipients that follow it.
    let mut client = greeted(mx, 4).await;
    client.expect("EHLO mx.good.test", 250).await;
    client.expect("MAIL FROM:<a@good.test>", 250).await;
    client.expect("RCPT TO:<postmaster@example.test>", 250).await;
    client.expect(&format!("RCPT TO:<{ANNA}>"), 550).await;
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn messages_and_unknown_recipients_are_limited_for_each_client() {
    let server = TestServer::new().await;
    let mx = proxied_listener(&server, ListenerMode::Transfer).await;
    server.set(key::SMTP_CLIENT_MESSAGES_HOURLY, "2").await;
    server.set(key::SMTP_MAX_UNKNOWN_RECIPIENTS, "2").await;
    for _ in 0..2 {
        assert!(
            greeted(mx, 1).await.mail("a@good.test", &[ANNA], MESSAGE).await.starts_with("250")
        );
        assert!(rcpt_reply(mx, 2, "", "nobody@example.test").await.starts_with("550 5.1.1"));
    }
    for (host, expected) in [(1, "450 4.7.1 too many messages"), (2, "421"), (3, "250")] {
        let reply = rcpt_reply(mx, host, "a@good.test", ANNA).await;
        assert!(reply.starts_with(expected), "{host}: {reply}");
    }
}
