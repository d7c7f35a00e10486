//! Builds and inspects CA and node certificates.

use std::time::Duration;

use ::time::OffsetDateTime;
use data_encoding::HEXLOWER;
use rcgen::{
    BasicConstraints, CertificateParams, DnType, ExtendedKeyUsagePurpose, IsCa, Issuer, KeyPair,
    KeyUsagePurpose, PublicKeyData, SanType, SerialNumber, SubjectPublicKeyInfo,
};
use rustls::pki_types::CertificateDer;
use x509_parser::{certificate::X509Certificate, extensions::GeneralName, prelude::FromDer};

use super::{CLOCK_SKEW_ALLOWANCE, CaError, sha256};
use crate::{NodeId, Timestamp};

/// A certificate is renewed when its remaining validity is at most its lifetime divided by this
/// value.
const RENEWAL_DIVISOR: i64 = 3;
/// The maximum length of the cluster name in a certificate (RFC 5280 ub-common-name).
const MAX_COMMON_NAME: usize = 64;

/// The prefix of the node id in a certificate's subject alternative name.
const NODE_URI_PREFIX: &str = "urn:posthouse:node:";

fn node_uri(node: NodeId) -> String {
    format!("{NODE_URI_PREFIX}{}", node.0)
}

/// Builds a self-signed CA certificate.
pub(super) fn authority(
    cluster: &str,
    key: &KeyPair,
    now: Timestamp,
    validity: Duration,
) -> Result<Vec<u8>, CaError> {
    let name: String = cluster.chars().filter(|c| !c.is_control()).take(MAX_COMMON_NAME).collect();
    let mut params = base_params(now, validity)?;
    params.distinguished_name.push(DnType::OrganizationName, "Posthouse cluster");
    params.distinguished_name.push(DnType::CommonName, name);
    // A hash of the key is added to the subject name, because two CAs of one cluster, as during a
    // rotation, must have different names.
    let serial = sha256(key.public_key_raw());
    params.distinguished_name.push(
        DnType::CustomDnType(vec![2, 5, 4, 5]),
        HEXLOWER.encode(serial.get(..8).unwrap_or_default()),
    );
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::DigitalSignature];
    Ok(params.self_signed(key)?.der().to_vec())
}

/// Issues a node certificate.
pub(super) fn node(
    authority: &[u8],
    authority_key: &KeyPair,
    public_key: &[u8],
    node: NodeId,
    now: Timestamp,
    validity: Duration,
) -> Result<Vec<u8>, CaError> {
    let public = SubjectPublicKeyInfo::from_der(public_key).map_err(|_| CaError::PublicKey)?;
    if public.algorithm() != &rcgen::PKCS_ED25519 {
        return Err(CaError::PublicKey);
    }
    let issuer = Issuer::from_ca_cert_der(&CertificateDer::from(authority), authority_key)?;
    let mut params = base_params(now, validity)?;
    params.distinguished_name.push(DnType::CommonName, node.to_string());
    params.subject_alt_names = vec![SanType::URI(node_uri(node).try_into()?)];
    params.key_usages = vec![KeyUsagePurpose::DigitalSignature];
    params.extended_key_usages =
        vec![ExtendedKeyUsagePurpose::ServerAuth, ExtendedKeyUsagePurpose::ClientAuth];
    params.use_authority_key_identifier_extension = true;
    Ok(params.signed_by(&public, &issuer)?.der().to_vec())
}

fn base_params(now: Timestamp, validity: Duration) -> Result<CertificateParams, CaError> {
    let mut params = CertificateParams::default();
    params.distinguished_name = rcgen::DistinguishedName::new();
    let date = |seconds: u64| {
        OffsetDateTime::from_unix_timestamp(i64::try_from(seconds).unwrap_or(i64::MAX))
            .map_err(|_| CaError::Failed("the system clock is out of range".into()))
    };
    params.not_before = date(now.seconds().saturating_sub(CLOCK_SKEW_ALLOWANCE.as_secs()))?;
    params.not_after = date(now.seconds().saturating_add(validity.as_secs()))?;
    let mut serial = [0; 16];
    ring::rand::SecureRandom::fill(&ring::rand::SystemRandom::new(), &mut serial)
        .map_err(|_| CaError::Failed("the random number generator failed".into()))?;
    if let Some(first) = serial.first_mut() {
        *first &= 0x7f;
    }
    params.serial_number = Some(SerialNumber::from_slice(&serial));
    Ok(params)
}

/// Returns the public key (SubjectPublicKeyInfo, DER) of a certificate.
pub(super) fn public_key(certificate: &[u8]) -> Option<Vec<u8>> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    Some(certificate.public_key().raw.to_vec())
}

/// Returns the start and end of a certificate's validity, in seconds since the Unix epoch.
pub(super) fn validity(certificate: &[u8]) -> Option<(i64, i64)> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let validity = certificate.validity();
    Some((validity.not_before.timestamp(), validity.not_after.timestamp()))
}

/// Returns the node id and the public key in a certificate.
pub(super) fn parse_node(certificate: &[u8]) -> Option<(NodeId, Vec<u8>)> {
    let (_, certificate) = X509Certificate::from_der(certificate).ok()?;
    let names = certificate.subject_alternative_name().ok()??;
    let [GeneralName::URI(url)] = names.value.general_names.as_slice() else { return None };
    let number: u64 = url.strip_prefix(NODE_URI_PREFIX)?.parse().ok()?;
    // Only the canonical spelling of the id is accepted.
    let node = (node_uri(NodeId(number)) == *url).then_some(NodeId(number))?;
    Some((node, certificate.public_key().raw.to_vec()))
}

/// Returns whether a certificate (DER) names this CA (DER) as its issuer. Each CA has a unique
/// name. The signature is not verified, so the result is only for selection and display.
pub fn issued_by(certificate: &[u8], authority: &[u8]) -> bool {
    let Ok((_, certificate)) = X509Certificate::from_der(certificate) else { return false };
    let Ok((_, authority)) = X509Certificate::from_der(authority) else { return false };
    certificate.issuer().as_raw() == authority.subject().as_raw()
}

/// Returns the remaining validity of a certificate (DER), or zero if it has expired or cannot be
/// parsed.
pub fn time_left(certificate: &[u8], now: Timestamp) -> Duration {
    let Some((_, end)) = validity(certificate) else { return Duration::ZERO };
    let left = end.saturating_sub(now.seconds() as i64);
    Duration::from_secs(u64::try_from(left).unwrap_or(0))
}

/// Returns whether a certificate (DER) should be renewed: at most a third of its lifetime remains,
/// or it is not valid yet. The latter happens if it was issued while the clock was ahead; peers
/// would reject it until its start date.
pub fn renewal_due(certificate: &[u8], now: Timestamp) -> bool {
    let Some((start, end)) = validity(certificate) else { return true };
    if start > now.seconds() as i64 {
        return true;
    }
    let life = end.saturating_sub(start).saturating_sub(CLOCK_SKEW_ALLOWANCE.as_secs() as i64);
    end.saturating_sub(now.seconds() as i64) <= life / RENEWAL_DIVISOR
}
