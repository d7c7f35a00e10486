//! Tests of handshakes with modern and legacy clients.

use std::{net::IpAddr, sync::Arc};

use rustls::{
    CipherSuite, ClientConfig, ClientConnection, RootCertStore, SupportedProtocolVersion,
    crypto::{CryptoProvider, ring::default_provider},
    version::{TLS12, TLS13},
};

use super::{facts::EXPORTER_LABEL, *};

const FROM: IpAddr = IpAddr::V4(std::net::Ipv4Addr::new(192, 0, 2, 7));

fn made(algorithm: &'static rcgen::SignatureAlgorithm) -> (String, String) {
    certified(&rcgen::KeyPair::generate_for(algorithm).unwrap())
}

fn certified(key: &rcgen::KeyPair) -> (String, String) {
    let params = rcgen::CertificateParams::new(vec!["mail.example.test".into()]).unwrap();
    (params.self_signed(key).unwrap().pem(), key.serialize_pem())
}

fn pem((chain, key): &(String, String)) -> PemPair<'_> {
    (chain.as_bytes(), key.as_bytes())
}

/// A client's TLS version, cipher suites and ALPN protocols.
struct Knows {
    version: &'static SupportedProtocolVersion,
    suites: fn(CipherSuite) -> bool,
    alpn: &'static [&'static [u8]],
}

const MODERN: Knows = Knows { version: &TLS13, suites: |_| true, alpn: &[] };

/// Performs a handshake as a mail client that trusts all server certificates. Returns the server's
/// session information, the certificate that the client received and the client's exporter value.
async fn connect(tls: &ServerTls, knows: &Knows) -> std::io::Result<(TlsFacts, Vec<u8>, Vec<u8>)> {
    let mut roots = RootCertStore::empty();
    for leaf in tls.0.certificates.read().leaves() {
        roots.add(leaf).unwrap();
    }
    let all = default_provider();
    let known = all.cipher_suites.iter().copied().filter(|suite| (knows.suites)(suite.suite()));
    let provider = Arc::new(CryptoProvider { cipher_suites: known.collect(), ..all });
    let mut config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[knows.version])
        .unwrap()
        .with_root_certificates(roots)
        .with_no_client_auth();
    config.alpn_protocols = knows.alpn.iter().map(|name| name.to_vec()).collect();
    let (theirs, ours) = tokio::io::duplex(64 * 1024);
    let connector = tokio_rustls::TlsConnector::from(Arc::new(config));
    let client = connector.connect("mail.example.test".try_into().unwrap(), theirs);
    let (client, server) = tokio::join!(client, tls.accept(ours, FROM));
    let (_, facts) = server?;
    let client = client?;
    let connection: &ClientConnection = client.get_ref().1;
    let shown = connection.peer_certificates().unwrap().first().unwrap().to_vec();
    let exporter = connection.export_keying_material(vec![0; 32], EXPORTER_LABEL, Some(&[]));
    Ok((facts, shown, exporter.unwrap()))
}

fn hash(certificate: &[u8]) -> Vec<u8> {
    ring::digest::digest(&ring::digest::SHA256, certificate).as_ref().to_vec()
}

#[test]
fn end_point_uses_the_hash_of_the_signature_rfc5929() {
    for (algorithm, length) in
        [(&rcgen::PKCS_ECDSA_P256_SHA256, 32), (&rcgen::PKCS_ECDSA_P384_SHA384, 48)]
    {
        let made = made(algorithm);
        let tls = ServerTls::with(pem(&made), &[]).unwrap();
        assert_eq!(tls.end_point().len(), length);
    }
}

#[test]
fn a_key_of_another_certificate_is_refused_and_the_present_one_stays() {
    let (chain, key) = made(&rcgen::PKCS_ECDSA_P256_SHA256);
    let (other, _) = made(&rcgen::PKCS_ECDSA_P256_SHA256);
    let tls = ServerTls::new(chain.as_bytes(), key.as_bytes()).unwrap();
    let before = tls.end_point();
    assert!(tls.replace(other.as_bytes(), key.as_bytes()).is_err());
    assert!(tls.replace(b"", key.as_bytes()).is_err());
    assert_eq!(tls.end_point(), before);
}

#[tokio::test]
async fn both_ends_of_tls_13_know_the_same_exporter_and_older_versions_have_none() {
    let made = made(&rcgen::PKCS_ECDSA_P256_SHA256);
    let tls = ServerTls::with(pem(&made), &[]).unwrap();
    let (facts, _, exporter) = connect(&tls, &MODERN).await.unwrap();
    assert_eq!(facts.exporter.as_ref(), Some(&exporter));
    assert!(facts.end_point.is_some() && facts.certificate.is_none());
    let (other, ..) = connect(&tls, &MODERN).await.unwrap();
    assert_ne!(other.exporter, facts.exporter, "another connection");
    let old = Knows { version: &TLS12, ..MODERN };
    assert!(connect(&tls, &old).await.unwrap().0.exporter.is_none());
}

#[tokio::test]
async fn each_client_gets_the_first_certificate_that_it_can_use_and_is_bound_to_it() {
    let made_by_openssl = std::process::Command::new("openssl")
        .args(["genpkey", "-algorithm", "RSA", "-pkeyopt", "rsa_keygen_bits:2048"])
        .output()
        .unwrap();
    let rsa = String::from_utf8(made_by_openssl.stdout).unwrap();
    let rsa = rcgen::KeyPair::from_pem(&rsa).unwrap();
    let (rsa, ecdsa) = (certified(&rsa), made(&rcgen::PKCS_ECDSA_P256_SHA256));
    let only_rsa = Knows {
        version: &TLS12,
        suites: |suite| suite == CipherSuite::TLS_ECDHE_RSA_WITH_AES_128_GCM_SHA256,
        alpn: &[],
    };
    let only_ecdsa = Knows {
        version: &TLS12,
        suites: |suite| suite == CipherSuite::TLS_ECDHE_ECDSA_WITH_AES_256_GCM_SHA384,
        alpn: &[],
    };
    for (first, second, kinds) in
        [(&ecdsa, &rsa, ["ECDSA", "RSA"]), (&rsa, &ecdsa, ["RSA", "ECDSA"])]
    {
        let tls = ServerTls::with(pem(first), &[pem(second)]).unwrap();
        assert_eq!(tls.kinds(), kinds);
        for (knows, wanted) in [(&MODERN, first), (&only_rsa, &rsa), (&only_ecdsa, &ecdsa)] {
            let (facts, shown, _) = connect(&tls, knows).await.unwrap();
            let wanted = rustls_pki_types::pem::PemObject::from_pem_slice(wanted.0.as_bytes());
            let wanted: rustls_pki_types::CertificateDer<'_> = wanted.unwrap();
            assert_eq!(shown, wanted.as_ref());
            assert_eq!(facts.end_point, Some(hash(&shown)));
        }
    }
    // Without an RSA certificate, the handshake fails and the failure is recorded.
    let tls = ServerTls::with(pem(&ecdsa), &[]).unwrap();
    assert!(tls.misfits().is_empty());
    for _ in 0..2 {
        assert!(connect(&tls, &only_rsa).await.is_err());
    }
    let misfits = tls.misfits();
    let found: Vec<_> = misfits.iter().map(|one| (one.address, one.obstacle)).collect();
    assert_eq!(found, [(FROM, Obstacle::NothingInCommon)]);
    assert!(tls.has_failed_with(FROM) && !tls.has_failed_with(IpAddr::from([192, 0, 2, 8])));
}

#[tokio::test]
async fn an_authority_is_answered_at_the_port_of_the_pages_only_while_it_asks() {
    let shown = made(&rcgen::PKCS_ECDSA_P256_SHA256);
    let tls = ServerTls::with(pem(&shown), &[]).unwrap();
    let key = rcgen::KeyPair::generate().unwrap();
    let answer = rcgen::CertificateParams::new(vec!["mail.example.test".into()]).unwrap();
    let answer = answer.self_signed(&key).unwrap().der().to_vec();
    let ask = async |name: &'static str, protocol: &'static [u8]| {
        let mut roots = RootCertStore::empty();
        roots.add(answer.clone().into()).unwrap();
        roots.add(tls.0.certificates.read().leaves().remove(0)).unwrap();
        let mut config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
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
        Some((leaf == answer, server.ok()?.is_none()))
    };
    assert_eq!(ask("mail.example.test", b"acme-tls/1").await, None, "nothing was asked");
    let pair = ("Mail.example.test".to_owned(), answer.clone(), key.serialize_der());
    tls.answer_authority(vec![pair]).unwrap();
    assert_eq!(ask("mail.example.test", b"acme-tls/1").await, Some((true, true)));
    assert_eq!(ask("other.example.test", b"acme-tls/1").await, None);
    assert_eq!(ask("mail.example.test", b"h2").await, Some((false, false)));
    tls.answer_authority(Vec::new()).unwrap();
    assert_eq!(ask("mail.example.test", b"acme-tls/1").await, None);
}
