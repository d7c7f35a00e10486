use std::time::Duration;

use super::*;

const DAY: Duration = Duration::from_secs(24 * 3600);
const NOW: Timestamp = Timestamp(1_790_000_000_000);

fn roots(authority: &CertificateAuthority) -> rustls::RootCertStore {
    let mut roots = rustls::RootCertStore::empty();
    roots.add(authority.certificate_der().to_vec().into()).unwrap();
    roots
}

#[test]
fn ca_and_key_round_trip_and_reject_corruption() {
    let authority = CertificateAuthority::generate("Example GmbH", NOW).unwrap();
    let bytes = authority.to_bytes();
    let again = CertificateAuthority::from_bytes(&bytes).unwrap();
    assert_eq!(again.fingerprint(), authority.fingerprint());
    assert_eq!(format!("{again:?}"), "Authority");
    let other = CertificateAuthority::generate("Example GmbH", NOW).unwrap();
    assert_ne!(other.fingerprint(), authority.fingerprint());
    let mut mixed = bytes[..bytes.len() - authority.certificate.len()].to_vec();
    mixed.extend_from_slice(&other.certificate);
    assert!(CertificateAuthority::from_bytes(&mixed).is_err());
    for cut in 0..bytes.len() {
        assert!(CertificateAuthority::from_bytes(&bytes[..cut]).is_err(), "{cut}");
    }
    let key = NodeKey::generate().unwrap();
    let again = NodeKey::from_bytes(&key.to_bytes()).unwrap();
    assert_eq!(again.public_key_hash(), key.public_key_hash());
    assert_eq!(format!("{again:?}"), "NodeKey");
    assert!(NodeKey::from_bytes(b"").is_err());
}

#[test]
fn certificate_identifies_node_and_renews_in_last_third() {
    let authority = CertificateAuthority::generate("Example", NOW).unwrap();
    let key = NodeKey::generate().unwrap();
    let issued = authority.issue_certificate(key.public_key(), NodeId(7), NOW, VALIDITY).unwrap();
    let found = verify_node_certificate(&issued.clone().into(), &roots(&authority), NOW).unwrap();
    assert_eq!(found, NodeIdentity { node: NodeId(7), key: key.public_key_hash() });
    assert_eq!(time_left(&issued, NOW), VALIDITY);
    assert!(!renewal_due(&issued, NOW.after(DAY * 19)));
    assert!(renewal_due(&issued, NOW.after(DAY * 20)));
    assert_eq!(time_left(&issued, NOW.after(DAY * 31)), Duration::ZERO);
    assert!(renewal_due(b"not a certificate", NOW));
    // The certificate is issued while the clock is a year ahead, and checked after the clock is
    // corrected.
    let ahead =
        authority.issue_certificate(key.public_key(), NodeId(7), NOW.after(DAY * 365), VALIDITY);
    assert!(renewal_due(&ahead.unwrap(), NOW));
    assert!(authority.issue_certificate(b"not a key", NodeId(7), NOW, VALIDITY).is_err());
}

#[test]
fn one_day_clock_skew_is_tolerated_and_more_is_reported() {
    let authority = CertificateAuthority::generate("Example", NOW).unwrap();
    let key = NodeKey::generate().unwrap();
    let issued = authority.issue_certificate(key.public_key(), NodeId(7), NOW, VALIDITY).unwrap();
    let at = |now| verify_node_certificate(&issued.clone().into(), &roots(&authority), now);
    for now in [Timestamp(NOW.0 - DAY.as_millis() as u64), NOW.after(DAY)] {
        assert!(at(now).is_ok(), "{now:?}");
    }
    assert_eq!(at(NOW.after(DAY * 33)), Err(NodeCertError::Expired { days: 3 }));
    assert_eq!(
        at(Timestamp(NOW.0 - 5 * DAY.as_millis() as u64)),
        Err(NodeCertError::NotYetValid { days: 3 })
    );
    for problem in [NodeCertError::Expired { days: 3 }, NodeCertError::NotYetValid { days: 3 }] {
        assert!(problem.to_string().contains("clock"));
    }
}

#[test]
fn foreign_and_ca_certificates_are_rejected_as_nodes() {
    let authority = CertificateAuthority::generate("Example", NOW).unwrap();
    let other = CertificateAuthority::generate("Example", NOW).unwrap();
    let key = NodeKey::generate().unwrap();
    let issued = other.issue_certificate(key.public_key(), NodeId(7), NOW, VALIDITY).unwrap();
    assert_eq!(
        verify_node_certificate(&issued.into(), &roots(&authority), NOW),
        Err(NodeCertError::UnknownIssuer)
    );
    let own = authority.certificate_der().to_vec();
    assert!(verify_node_certificate(&own.into(), &roots(&authority), NOW).is_err());
    assert_eq!(
        verify_node_certificate(&b"nothing"[..].into(), &roots(&authority), NOW),
        Err(NodeCertError::NoNodeId)
    );
}

#[test]
fn dates_of_the_ca_do_not_affect_node_certificates() {
    for created in [Timestamp(0), NOW.after(DAY * 4000)] {
        let authority = CertificateAuthority::generate("Example", created).unwrap();
        let key = NodeKey::generate().unwrap();
        let issued =
            authority.issue_certificate(key.public_key(), NodeId(7), NOW, VALIDITY).unwrap();
        assert!(verify_node_certificate(&issued.into(), &roots(&authority), NOW).is_ok());
    }
}
