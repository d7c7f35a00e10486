//! Tests for XOAUTH2 authentication to a relay host.

use std::{
    sync::{
        Arc,
        atomic::{AtomicUsize, Ordering},
    },
    time::Duration,
};

use posthouse_directory::{Relay, RelayOAuth};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
};

use crate::support::{NextHop, Script, TestServer, next_hop::WELL_BEHAVED};

const OAUTH: Script = Script {
    extensions: &["hop.test", "STARTTLS", "AUTH LOGIN XOAUTH2"],
    tls: true,
    ..WELL_BEHAVED
};
const SECRET: &str = "canary";

/// Starts a token endpoint that issues `tokens` in order, and returns its URL and request count.
async fn token_endpoint(tokens: Vec<String>) -> (String, Arc<AtomicUsize>) {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}/token", listener.local_addr().unwrap());
    let requests = Arc::new(AtomicUsize::new(0));
    let count = requests.clone();
    tokio::spawn(async move {
        while let Ok((mut stream, _)) = listener.accept().await {
            let mut request = Vec::new();
            while !request.ends_with(b"client_id=app&scope=mail&client_secret=canary") {
                assert!(stream.read_buf(&mut request).await.unwrap() > 0);
            }
            let (status, body) = match tokens.get(count.fetch_add(1, Ordering::SeqCst)) {
                Some(token) => (200, format!(r#"{{"access_token":"{token}","expires_in":3599}}"#)),
                None => (401, r#"{"error":"invalid_client","error_description":"canary"}"#.into()),
            };
            let head = format!("HTTP/1.1 {status} X\r\nContent-Length: {}\r\n\r\n", body.len());
            stream.write_all((head + &body).as_bytes()).await.unwrap();
        }
    });
    (url, requests)
}

async fn relay(site: &TestServer, script: Script, token_url: String) -> (NextHop, Relay) {
    let port = crate::support::next_hop::free_port().await;
    site.dns.host("relay.test", "127.0.0.3");
    let hop = NextHop::start("127.0.0.3", port, script).await;
    let client_secret = site.auth.seal(Relay::SECRET_CONTEXT, SECRET.as_bytes());
    let (client_id, scope) = ("app".into(), "mail".into());
    let oauth = Some(RelayOAuth { token_url, client_id, scope, client_secret });
    let (host, ca, user) = ("relay.test".into(), hop.certificate.clone(), "company".into());
    (hop, Relay { host, port, ca, user, oauth, ..Relay::default() })
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn a_token_is_reused_until_it_is_rejected_or_old() {
    let site = TestServer::new().await;
    // The second token is too long for the AUTH command, like those of Microsoft 365.
    let tokens = vec!["revoked".into(), format!("valid{}", "x".repeat(1500)), "valid".into()];
    let (url, requests) = token_endpoint(tokens).await;
    let (hop, relay) = relay(&site, OAUTH, url).await;
    site.change(Relay::set(None, Some(&relay))).await;
    site.enqueue("pal@first.test".into()).await;
    site.wait_for_spool(|all| format!("{all:?}").contains("as company failed: 535")).await;
    for (count, domain) in [(1, "second.test"), (2, "third.test")] {
        site.enqueue(format!("pal@{domain}")).await;
        hop.wait(count).await;
    }
    assert_eq!(requests.load(Ordering::SeqCst), 2);
    site.advance_clock(Duration::from_secs(3599));
    hop.wait(3).await;
    assert_eq!(requests.load(Ordering::SeqCst), 3);
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn oauth_failures_are_explained_without_secrets() {
    let site = TestServer::new().await;
    let no_oauth = Script { extensions: &["hop.test", "STARTTLS", "AUTH PLAIN"], ..OAUTH };
    for (script, token, problem) in [
        (OAUTH, Some("valid-canary-canary"), ""),
        (OAUTH, Some("echo-canary-canary"), "535 (credentials hidden)"),
        (OAUTH, None, "401 Unauthorized, invalid_client"),
        (no_oauth, Some("valid-canary"), "does not offer XOAUTH2"),
    ] {
        let (url, _) = token_endpoint(token.into_iter().map(String::from).collect()).await;
        let (hop, relay) = relay(&site, script, url).await;
        let result = site.mta.test_relay(relay, "anna@example.test", "pal@far.test").await;
        assert!(result.problem.contains(problem), "{result:?}");
        assert_eq!(result.problem.is_empty(), problem.is_empty(), "{result:?}");
        // `dXNlcj1` starts every encoded XOAUTH2 message.
        let shown = format!("{result:?}");
        assert!(!shown.contains(SECRET) && !shown.contains("dXNlcj1"), "{shown}");
        assert!(!hop.commands().iter().any(|line| line.starts_with("AUTH PLAIN")));
    }
}
