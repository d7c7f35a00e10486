//! Tests that mail still arrives from servers whose TLS is incompatible with this server's.

use std::sync::Arc;

use posthouse_testkit::eventually;
use rustls::{CipherSuite, ClientConfig, RootCertStore, crypto::CryptoProvider, version::TLS12};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
};

use crate::support::{Client, TestServer};

/// Starts TLS as a client that supports only RSA certificates, which this node does not have.
async fn fail_handshake(site: &TestServer) {
    let mut stream = TcpStream::connect(site.transfer).await.unwrap();
    let mut received = Vec::new();
    stream.write_all(b"EHLO old.partner.test\r\nSTARTTLS\r\n").await.unwrap();
    while !received.windows(6).any(|part| part == b"\r\n220 ") {
        assert!(stream.read_buf(&mut received).await.unwrap() > 0);
    }
    let all = posthouse_net::tls::provider();
    let rsa = CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256;
    let suites = all.cipher_suites.iter().copied().filter(|suite| suite.suite() == rsa);
    let provider = Arc::new(CryptoProvider { cipher_suites: suites.collect(), ..all });
    let config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&TLS12])
        .unwrap()
        .with_root_certificates(RootCertStore::empty())
        .with_no_client_auth();
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    assert!(connector.connect("mail.example.test".try_into().unwrap(), stream).await.is_err());
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn starttls_is_not_offered_after_an_incompatible_handshake() {
    let site = TestServer::new().await;
    let mut client = site.transfer().await;
    assert!(client.expect("EHLO old.partner.test", 250).await.contains("STARTTLS"));
    fail_handshake(&site).await;
    // The client may notice the failure before the server has recorded it.
    let capabilities = async || {
        client = site.transfer().await;
        client.expect("EHLO old.partner.test", 250).await
    };
    eventually("no STARTTLS offer", capabilities, |reply| !reply.contains("STARTTLS")).await;
    client.mail("ann@partner.test", &["anna@example.test"], "Subject: x\r\n\r\nx\r\n").await;
    site.wait_for_inbox("anna", 1).await;
    // The submission port still offers STARTTLS, because passwords are never sent in plaintext.
    let mut client = Client::connect(site.submission).await;
    assert!(client.expect("EHLO pc.test", 250).await.contains("STARTTLS"));
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
async fn listed_device_submits_mail_without_tls() {
    let site = TestServer::new().await;
    site.set(posthouse_directory::key::SMTP_PLAINTEXT_AUTH_NETWORKS, "\"127.0.0.1\"").await;
    let mut client = Client::connect(site.submission).await;
    let ehlo = client.expect("EHLO scanner.test", 250).await;
    assert!(ehlo.contains("STARTTLS") && ehlo.contains("AUTH PLAIN LOGIN"), "{ehlo}");
    client.expect("MAIL FROM:<anna@example.test>", 530).await;
    client.authenticate("anna", crate::support::PASSWORD).await;
    let message = "From: anna@example.test\r\nSubject: Scan\r\n\r\nText\r\n";
    let reply = client.transaction("anna@example.test", &["ben@example.test"], message).await;
    assert!(reply.starts_with("250"), "{reply}");
}
