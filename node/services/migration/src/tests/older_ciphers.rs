//! Tests that the permission to use older ciphers reaches the connections of every kind of source.

use posthouse_directory::Actor;
use serde_json::{Value, json};
use tokio::{
    io::{AsyncBufReadExt, AsyncReadExt, AsyncWriteExt, BufReader},
    net::TcpListener,
};

use super::*;
use crate::{MigrationSettings, MigrationSource, credentials::SourceCredentials};

/// `TLS_RSA_WITH_AES_128_CBC_SHA`, which every Windows Server from 2008 to 2012 R2 has.
const OLD_SUITE: [u8; 2] = [0x00, 0x2f];
/// A TLS record with the fatal alert `handshake_failure`.
const REFUSAL: [u8; 7] = [21, 3, 1, 0, 2, 2, 40];

/// Refuses one handshake, and returns whether the client has offered [`OLD_SUITE`].
async fn offers_old_suite(listener: TcpListener, is_starttls: bool) -> bool {
    let mut stream = BufReader::new(listener.accept().await.unwrap().0);
    if is_starttls {
        stream.write_all(b"* OK\r\n").await.unwrap();
        stream.read_line(&mut String::new()).await.unwrap();
        stream.write_all(b"p1 OK\r\n").await.unwrap();
    }
    stream.read_exact(&mut [0; 3]).await.unwrap();
    let mut hello = vec![0; usize::from(stream.read_u16().await.unwrap())];
    stream.read_exact(&mut hello).await.unwrap();
    stream.write_all(&REFUSAL).await.unwrap();
    // The suites follow the session id, whose length is at offset 38 (RFC 8446 §4.1.2).
    let (length, suites) = hello[39 + usize::from(hello[38])..].split_first_chunk::<2>().unwrap();
    suites[..usize::from(u16::from_be_bytes(*length))].as_chunks::<2>().0.contains(&OLD_SUITE)
}

fn source(kind: &str, port: u16, is_allowed: bool) -> MigrationSource {
    let url = format!("https://127.0.0.1:{port}/");
    let mut source = match kind {
        "dav" => json!({ "kind": "dav", "urls": [url] }),
        "ews" => json!({ "kind": "ews", "url": url }),
        mode => json!({ "kind": "imap", "host": "127.0.0.1", "port": port, "security": mode }),
    };
    if is_allowed {
        source["allow_older_ciphers"] = Value::Bool(true);
    }
    serde_json::from_value(source).unwrap()
}

#[tokio::test]
async fn older_ciphers_are_offered_only_to_a_source_with_the_permission() {
    let credentials = SourceCredentials {
        login: "anna@example.test",
        user_password: Some("canary-1"),
        administrator_password: None,
        scratch: "".as_ref(),
        all_logins: &[],
        kerio_route: None,
    };
    for kind in ["tls", "starttls", "dav", "ews"] {
        for is_allowed in [false, true] {
            let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
            let port = listener.local_addr().unwrap().port();
            let served = tokio::spawn(offers_old_suite(listener, kind == "starttls"));
            let mut opened = source(kind, port, is_allowed).open(&credentials).unwrap();
            let Err(SourceError::Permanent(text)) = opened.folders().await else {
                panic!("{kind}: the handshake must fail permanently")
            };
            assert!(text.contains("cipher suite"), "{kind}: {text}");
            assert_eq!(text.contains("--allow-older-ciphers"), !is_allowed, "{kind}: {text}");
            assert_eq!(served.await.unwrap(), is_allowed, "{kind}");
        }
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn the_permission_is_stored_and_each_change_of_it_is_audited() {
    let site = TestNode::new().await;
    let mut id = None;
    for is_allowed in [false, true, true, false] {
        let settings = MigrationSettings::new("Old", vec![source("tls", 993, is_allowed)]);
        let actor = Actor::System("test".into());
        let plan = site.migrations.save(actor, id, settings.clone(), &[]).await.unwrap();
        assert_eq!(site.migrations.plan(plan.id).unwrap().settings, settings);
        id = Some(plan.id);
    }
    let directory = &site.migrations.directory;
    let found = directory.search_audit_log(None, 10, |entry| entry.text.contains("older ciphers"));
    let texts: Vec<_> = found.await.unwrap().into_iter().map(|entry| entry.text).collect();
    let [withdrawn, allowed] = texts.as_slice() else { panic!("{texts:?}") };
    assert!(allowed.starts_with("allowed") && allowed.contains("imap://127.0.0.1"), "{allowed}");
    assert!(withdrawn.starts_with("no longer allowed"), "{withdrawn}");
}
