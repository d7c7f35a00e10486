//! Tests of handshakes with modern and legacy clients.

use std::{net::IpAddr, sync::Arc};

use rustls::{
    CipherSuite, ClientConfig, ClientConnection, RootCertStore, SupportedProtocolVersion,
    crypto::CryptoProvider,
    version::{TLS12, TLS13},
};

use super::{session_info::EXPORTER_LABEL, *};

const FROM: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 7));

fn generated(algorithm: &'static rcgen::SignatureAlgorithm) -> (String, String) {
    self_signed(&rcgen::KeyPair::generate_for(algorithm).unwrap())
}

fn self_signed(key: &rcgen::KeyPair) -> (String, String) {
    let params = rcgen::CertificateParams::new(vec!["mail.example.test".into()]).unwrap();
    (params.self_signed(key).unwrap().pem(), key.serialize_pem())
}

fn pem((chain, key): &(String, String)) -> PemPair<'_> {
    (chain.as_bytes(), key.as_bytes())
}

/// A client's TLS version, cipher suites and ALPN protocols.
struct ClientProfile {
    version: &'static SupportedProtocolVersion,
    suites: fn(CipherSuite) -> bool,
    alpn: &'static [&'static [u8]],
}

const MODERN: ClientProfile = ClientProfile { version: &TLS13, suites: |_| true, alpn: &[] };

/// Performs a handshake as a mail client that trusts all server certificates. Returns the server's
/// session information, the certificate that the client received and the client's exporter value.
async fn connect(
    tls: &ServerTls,
    profile: &ClientProfile,
) -> std::io::Result<(TlsSessionInfo, Vec<u8>, Vec<u8>)> {
    let mut roots = RootCertStore::empty();
    for leaf in tls.0.certificates.read().leaves() {
        roots.add(leaf).unwrap();
    }
    let all = posthouse_net::tls::provider();
    let known = all.cipher_suites.iter().copied().filter(|suite| (profile.suites)(suite.suite()));
    let provider = Arc::new(CryptoProvider { cipher_suites: known.collect(), ..all });
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[profile.version])
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = profile.alpn.iter().map(|name| name.to_vec()).collect();
    let (theirs, ours) = tokio::io::duplex(64 * 1024);
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    let client = connector.connect("mail.example.test".try_into().unwrap(), theirs);
    let (client, server) = tokio::join!(client, tls.accept(ours, FROM));
    let (_, tls_info) = server?;
    let client = client?;
    let connection: &ClientConnection = client.get_ref().1;
    let served = connection.peer_certificates().unwrap().first().unwrap().to_vec();
    let exporter = connection.export_keying_material(vec![0; 32], EXPORTER_LABEL, Some(&[]));
    Ok((tls_info, served, exporter.unwrap()))
}

fn hash(certificate: &[u8]) -> Vec<u8> {
    ring::digest::digest(&ring::digest::SHA256, certificate).as_ref().to_vec()
}

#[test]
fn end_point_uses_the_hash_of_the_signature_rfc5929() {
    for (algorithm, length) in
        [(&rcgen::PKCS_ECDSA_P256_SHA256, 32), (&rcgen::PKCS_ECDSA_P384_SHA384, 48)]
    {
        let made = generated(algorithm);
        let tls = ServerTls::with_certificates(pem(&made), &[]).unwrap();
        assert_eq!(tls.end_point().len(), length);
    }
}

#[test]
fn mismatched_key_is_rejected_and_current_certificate_kept() {
    let (chain, key) = generated(&rcgen::PKCS_ECDSA_P256_SHA256);
    let (other, _) = generated(&rcgen::PKCS_ECDSA_P256_SHA256);
    let tls = ServerTls::new(chain.as_bytes(), key.as_bytes()).unwrap();
    let before = tls.end_point();
    assert!(tls.replace(other.as_bytes(), key.as_bytes()).is_err());
    assert!(tls.replace(b"", key.as_bytes()).is_err());
    assert_eq!(tls.end_point(), before);
}

#[tokio::test]
async fn exporter_matches_in_tls13_and_is_absent_in_tls12() {
    let made = generated(&rcgen::PKCS_ECDSA_P256_SHA256);
    let tls = ServerTls::with_certificates(pem(&made), &[]).unwrap();
    let (tls_info, _, exporter) = connect(&tls, &MODERN).await.unwrap();
    assert_eq!(tls_info.exporter.as_ref(), Some(&exporter));
    assert!(tls_info.end_point.is_some() && tls_info.certificate.is_none());
    let (other, ..) = connect(&tls, &MODERN).await.unwrap();
    assert_ne!(other.exporter, tls_info.exporter, "another connection");
    let old = ClientProfile { version: &TLS12, ..MODERN };
    assert!(connect(&tls, &old).await.unwrap().0.exporter.is_none());
}

#[tokio::test]
async fn client_gets_first_supported_certificate_and_its_binding() {
    let openssl_output = std::process::Command::new("openssl")
        .args(["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"])
        .output()
        .unwrap();
    let rsa = String::from_utf8(openssl_output.stdout).unwrap();
    let rsa = rcgen::KeyPair::from_pem(&rsa).unwrap();
    let (rsa, ecdsa) = (self_signed(&rsa), generated(&rcgen::PKCS_ECDSA_P256_SHA256));
    let only_rsa = ClientProfile {
        version: &TLS12,
        suites: |suite| suite == CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        alpn: &[],
    };
    let only_ecdsa = ClientProfile {
        version: &TLS12,
        suites: |suite| suite == CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
        alpn: &[],
    };
    for (first, second, kinds) in
        [(&ecdsa, &rsa, ["ECDSA", "RSA"]), (&rsa, &ecdsa, ["RSA", "ECDSA"])]
    {
        let tls = ServerTls::with_certificates(pem(first), &[pem(second)]).unwrap();
        assert_eq!(tls.key_types(), kinds);
        for (profile, expected) in [(&MODERN, first), (&only_rsa, &rsa), (&only_ecdsa, &ecdsa)] {
            let (tls_info, served, _) = connect(&tls, profile).await.unwrap();
            let expected = rustls_pki_types::pem::PemObject::from_pem_slice(expected.0.as_bytes());
            let expected: rustls_pki_types::CertificateDer<'_> = expected.unwrap();
            assert_eq!(served, expected.as_ref());
            assert_eq!(tls_info.end_point, Some(hash(&served)));
        }
    }
    // Without an RSA certificate, the handshake fails and the failure is recorded.
    let tls = ServerTls::with_certificates(pem(&ecdsa), &[]).unwrap();
    assert!(tls.handshake_failures().is_empty());
    for _ in 0..2 {
        assert!(connect(&tls, &only_rsa).await.is_err());
    }
    let failures = tls.handshake_failures();
    let found: Vec<_> = failures.iter().map(|one| (one.address, one.cause)).collect();
    assert_eq!(found, [(FROM, HandshakeFailureCause::NoCommonCipher)]);
    assert!(
        tls.is_incompatible_peer(FROM) && !tls.is_incompatible_peer(IpAddr::from([192, 0, 2, 8]))
    );
}

#[tokio::test]
async fn acme_challenge_is_served_only_while_pending() {
    let served = generated(&rcgen::PKCS_ECDSA_P256_SHA256);
    let tls = ServerTls::with_certificates(pem(&served), &[]).unwrap();
    let key = rcgen::KeyPair::generate().unwrap();
    let challenge_cert = rcgen::CertificateParams::new(vec!["mail.example.test".into()]).unwrap();
    let challenge_cert = challenge_cert.self_signed(&key).unwrap().der().to_vec();
    let validate = async |name: &'static str, protocol: &'static [u8]| {
        let mut roots = RootCertStore::empty();
        roots.add(challenge_cert.clone().into()).unwrap();
        roots.add(tls.0.certificates.read().leaves().remove(0)).unwrap();
        let mut config =
            ClientConfig::builder_with_provider(Arc::new(posthouse_net::tls::provider()))
                .with_safe_default_protocol_versions()
                .unwrap()
                .with_root_certificates(roots)
                .with_no_client_auth();
        config.alpn_protocols = vec![protocol.to_vec()];
        let (theirs, ours) = tokio::io::duplex(64 * 1024);
        let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
        let client = connector.connect(name.try_into().unwrap(), theirs);
        let (client, server) = tokio::join!(client, tls.accept_web(ours, FROM));
        let leaf = client.ok()?.get_ref().1.peer_certificates()?.first()?.to_vec();
        Some((leaf == challenge_cert, server.ok()?.is_none()))
    };
    assert_eq!(validate("mail.example.test", b"acme-tls/1").await, None, "nothing was asked");
    let pair = ("Mail.example.test".to_owned(), challenge_cert.clone(), key.serialize_der());
    tls.set_acme_challenges(vec![pair]).unwrap();
    assert_eq!(validate("mail.example.test", b"acme-tls/1").await, Some((true, true)));
    assert_eq!(validate("other.example.test", b"acme-tls/1").await, None);
    assert_eq!(validate("mail.example.test", b"h2").await, Some((false, false)));
    tls.set_acme_challenges(Vec::new()).unwrap();
    assert_eq!(validate("mail.example.test", b"acme-tls/1").await, None);
}
