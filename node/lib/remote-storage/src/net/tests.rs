//! Tests against an OpenSSL server that has one of the cipher suites of an old Windows Server.

use std::pin::Pin;

use bytes::Bytes;
use openssl::{
    asn1::Asn1Time,
    hash::MessageDigest,
    pkey::{PKey, Private},
    rsa::Rsa,
    ssl::{Ssl, SslContext, SslMethod, SslVersion},
    x509::{X509, X509Name},
};
use posthouse_net::tls::Mismatch;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    net::TcpListener,
    task::JoinHandle,
};
use tokio_openssl::SslStream;

use super::*;
use crate::{
    StorageError,
    http::{HttpClient, Request},
};

/// The newest protocol version of a server, and its only cipher suite.
type Offer = (SslVersion, &'static str);

/// Defaults of Windows Server 2008 R2, which has only TLS 1.0 enabled, and of 2012 and 2012 R2.
const OLD_OFFERS: [Offer; 6] = [
    (SslVersion::TLS1, "AES128-SHA"),
    (SslVersion::TLS1, "ECDHE-RSA-AES256-SHA"),
    (SslVersion::TLS1_2, "ECDHE-RSA-AES256-SHA384"),
    (SslVersion::TLS1_2, "ECDHE-RSA-AES128-SHA"),
    (SslVersion::TLS1_2, "AES128-SHA256"),
    (SslVersion::TLS1_2, "AES256-GCM-SHA384"),
];
const CURRENT_OFFER: Offer = (SslVersion::TLS1_3, "ECDHE-RSA-AES128-GCM-SHA256");
/// A size that needs many records and exceeds the buffers of a socket.
const BODY_SIZE: usize = 8 << 20;

/// A self-signed certificate with a SHA-1 signature, as the setup of Exchange creates it.
struct Identity {
    certificate: X509,
    key: PKey<Private>,
}

impl Identity {
    fn new(bits: u32) -> Self {
        let key = PKey::from_rsa(Rsa::generate(bits).unwrap()).unwrap();
        let mut name = X509Name::builder().unwrap();
        name.append_entry_by_text("CN", "exchange").unwrap();
        let name = name.build();
        let mut builder = X509::builder().unwrap();
        builder.set_version(2).unwrap();
        builder.set_subject_name(&name).unwrap();
        builder.set_issuer_name(&name).unwrap();
        builder.set_not_before(&Asn1Time::days_from_now(0).unwrap()).unwrap();
        builder.set_not_after(&Asn1Time::days_from_now(1).unwrap()).unwrap();
        builder.set_pubkey(&key).unwrap();
        builder.sign(&key, MessageDigest::sha1()).unwrap();
        Self { certificate: builder.build(), key }
    }

    fn fingerprint(&self) -> String {
        fingerprint(&self.certificate.to_der().unwrap())
    }

    /// Serves one HTTP request. Returns the port, and the task that yields the decrypted request.
    async fn serve(&self, (version, suite): Offer) -> (u16, JoinHandle<Vec<u8>>) {
        let mut context = SslContext::builder(SslMethod::tls_server()).unwrap();
        context.set_security_level(0);
        context.set_min_proto_version(Some(SslVersion::TLS1)).unwrap();
        context.set_max_proto_version(Some(version)).unwrap();
        context.set_cipher_list(suite).unwrap();
        context.set_certificate(&self.certificate).unwrap();
        context.set_private_key(&self.key).unwrap();
        let server = Ssl::new(&context.build()).unwrap();
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let port = listener.local_addr().unwrap().port();
        let task = tokio::spawn(async move {
            let mut stream = SslStream::new(server, listener.accept().await.unwrap().0).unwrap();
            let mut request = Vec::new();
            if Pin::new(&mut stream).accept().await.is_err() {
                return request;
            }
            // The last byte of a request is zero.
            while request.last() != Some(&0) {
                if !matches!(stream.read_buf(&mut request).await, Ok(1..)) {
                    return request;
                }
            }
            stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 2\r\n\r\nok").await.unwrap();
            request
        });
        (port, task)
    }

    /// Returns the error of a connection, after checking that the server has received no data.
    async fn refusal(&self, offer: Offer, pin: Option<&str>, older: OlderCiphers) -> StorageError {
        let (port, served) = self.serve(offer).await;
        let stream = Box::new(connect("127.0.0.1", port).await.unwrap());
        let error = start_tls(stream, "127.0.0.1", pin, older).await.err();
        assert!(served.await.unwrap().is_empty());
        error.unwrap_or_else(|| panic!("{offer:?} was accepted"))
    }
}

#[tokio::test]
async fn old_and_current_servers_are_reached_with_the_permission() {
    let identity = Identity::new(2048);
    for (number, offer) in OLD_OFFERS.into_iter().chain([CURRENT_OFFER]).enumerate() {
        let (port, served) = identity.serve(offer).await;
        let url = format!("https://127.0.0.1:{port}");
        let client = HttpClient::new(&url, Some(&identity.fingerprint())).unwrap();
        let client = client.with_older_ciphers(OlderCiphers::Allowed);
        let mut connection = client.connect().await.unwrap();
        // NTLM binds its response to this certificate.
        assert_eq!(connection.certificate, identity.certificate.to_der().ok());
        let mut body = vec![b'x'; if number == 0 { BODY_SIZE } else { 10 }];
        body.push(0);
        let request = Request::post("/").body(Bytes::from(body)).unwrap();
        let response = client.send_on(&mut connection, &request, 10).await.unwrap();
        assert_eq!(response.body().as_ref(), b"ok", "{offer:?}");
        assert!(served.await.unwrap().ends_with(request.body()), "{offer:?}");
    }
}

#[tokio::test]
async fn without_the_permission_the_error_names_the_cipher_suites() {
    let identity = Identity::new(2048);
    let pin = identity.fingerprint();
    for offer in OLD_OFFERS {
        for (older, remedy) in [
            (OlderCiphers::Never, Mismatch::REMEDY),
            (OlderCiphers::NotAllowed, "--allow-older-ciphers"),
        ] {
            let error = identity.refusal(offer, Some(&pin), older).await;
            let text = error.to_string();
            assert!(matches!(error.kind, StorageErrorKind::Incompatible { .. }), "{text}");
            assert!(text.contains("cipher suites") && text.contains(remedy), "{offer:?}: {text}");
        }
    }
}

#[tokio::test]
async fn a_server_that_hangs_up_as_windows_does_is_explained_and_retried() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let stream = connect("127.0.0.1", listener.local_addr().unwrap().port()).await.unwrap();
    let hang_up = async { listener.accept().await.unwrap().0.read_u8().await.unwrap() };
    let handshake = start_tls(Box::new(stream), "127.0.0.1", None, OlderCiphers::NotAllowed);
    let error = tokio::join!(handshake, hang_up).0.err().unwrap();
    assert_eq!(error.kind, StorageErrorKind::Unavailable);
    let text = error.message;
    assert!(text.contains("cipher suites") && text.contains("--allow-older-ciphers"), "{text}");
}

#[tokio::test]
async fn a_wrong_certificate_is_rejected_alike_with_and_without_the_permission() {
    let identity = Identity::new(2048);
    let other = fingerprint(b"another certificate");
    for pin in [None, Some(other.as_str())] {
        let usual = identity.refusal(CURRENT_OFFER, pin, OlderCiphers::NotAllowed).await;
        assert_eq!(usual.kind, StorageErrorKind::Untrusted { fingerprint: identity.fingerprint() });
        for offer in OLD_OFFERS.into_iter().chain([CURRENT_OFFER]) {
            let error = identity.refusal(offer, pin, OlderCiphers::Allowed).await;
            assert_eq!(error, usual, "{offer:?}");
        }
    }
}

#[tokio::test]
async fn the_permission_covers_no_short_key_and_no_suite_without_protection() {
    let (usual, short) = (Identity::new(2048), Identity::new(1024));
    for (identity, suite, expected) in [
        (&short, "AES128-SHA", "2048 bits"),
        (&usual, "AECDH-AES128-SHA", "AES cipher suite"),
        (&usual, "NULL-SHA256", "AES cipher suite"),
    ] {
        let (offer, pin) = ((SslVersion::TLS1_2, suite), identity.fingerprint());
        let text = identity.refusal(offer, Some(&pin), OlderCiphers::Allowed).await.to_string();
        assert!(text.contains(expected), "{suite}: {text}");
    }
}
