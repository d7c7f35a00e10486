//! Tests that mail still arrives from servers whose TLS is incompatible with this server's.

use std::sync::Arc;

use rustls::{
    CipherSuite, ClientConfig, RootCertStore,
    crypto::{CryptoProvider, ring::default_provider},
    version::TLS12,
};
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpStream,
    time::Instant,
};

use crate::support::{Client, PATIENCE, Site};

/// Starts TLS as a client that supports only RSA certificates, which this node does not have.
async fn fail(site: &Site) {
    let mut stream = TcpStream::connect(site.transfer).await.unwrap();
    let mut said = Vec::new();
    stream.write_all(b"EHLO old.partner.test\r\nSTARTTLS\r\n").await.unwrap();
    while !said.windows(6).any(|part| part == b"\r\n220 ") {
        assert!(stream.read_buf(&mut said).await.unwrap() > 0);
    }
    let all = default_provider();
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
async fn who_cannot_agree_on_tls_is_not_offered_it_again_and_delivers() {
    let site = Site::new().await;
    let mut client = site.transfer().await;
    assert!(client.expect("EHLO old.partner.test", 250).await.contains("STARTTLS"));
    fail(&site).await;
    let deadline = Instant::now() + PATIENCE;
    let mut client = site.transfer().await;
    // The client may notice the failure before the server has recorded it.
    while client.expect("EHLO old.partner.test", 250).await.contains("STARTTLS") {
        assert!(Instant::now() < deadline);
        client = site.transfer().await;
    }
    client.mail("ann@partner.test", &["anna@example.test"], "Subject: x\r\n\r\nx\r\n").await;
    site.wait_for_inbox("anna", 1).await;
    // The submission port still offers STARTTLS, because passwords are never sent in plaintext.
    let mut client = Client::connect(site.submission).await;
    assert!(client.expect("EHLO pc.test", 250).await.contains("STARTTLS"));
}
