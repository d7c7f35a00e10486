//! DANE for outbound SMTP (RFC 7672): finds the TLSA records of a mail host and verifies its
//! certificate against them.

use std::sync::Arc;

use hickory_resolver::proto::rr::{
    RData, RecordType,
    rdata::tlsa::{CertUsage, Matching, Selector, TLSA},
};
use posthouse_net::tls::{self, ServerCertificate};
use ring::digest::{SHA256, SHA512, digest};
use rustls::{
    ClientConfig, Error, RootCertStore,
    client::{verify_server_cert_signed_by_trust_anchor, verify_server_name},
    server::ParsedCertificate,
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use x509_parser::prelude::{FromDer, X509Certificate};

use super::dnssec::{DnssecAnswer, ValidatingResolver};

/// The result of a DANE lookup for a mail host.
pub(super) enum DaneResult {
    /// The host has no DNSSEC-signed TLSA records.
    NotApplicable,
    /// All TLSA records are unusable. TLS is mandatory, but the host cannot be authenticated
    /// (RFC 7672 §2.2).
    Unusable,
    /// TLS is mandatory, and the certificate must verify with this configuration. The TLSA base
    /// domain is the name for SNI (RFC 7672 §8.1).
    Required { tls: Arc<ClientConfig>, base_domain: String },
}

/// Determines whether DANE applies to a mail host of a domain. An error is temporary, and mail must
/// not be sent to the host.
pub(super) async fn lookup(
    dns: &ValidatingResolver,
    domain: &str,
    host: &str,
) -> Result<DaneResult, String> {
    let expanded_domain = match dns.lookup(domain, RecordType::MX).await? {
        DnssecAnswer::Secure { owner, .. } => owner,
        _ if domain == host => domain.to_owned(),
        // An attacker could have substituted another host in an unsigned MX record.
        DnssecAnswer::Insecure => return Ok(DaneResult::NotApplicable),
        DnssecAnswer::NoRecords => return Err(format!("{domain} has no MX record for the host")),
    };
    for base_domain in base_domains(dns, host).await? {
        let answer = dns.lookup(&format!("_25._tcp.{base_domain}"), RecordType::TLSA).await?;
        let DnssecAnswer::Secure { records, .. } = answer else { continue };
        let records: Vec<TLSA> = records.into_iter().filter_map(usable_record).collect();
        if records.is_empty() {
            return Ok(DaneResult::Unusable);
        }
        let names = [base_domain.as_str(), host, domain, expanded_domain.as_str()];
        let verifier = DaneVerifier::new(records, &names);
        let tls = tls::with_verifier(move |server| verifier.verify(&server));
        return Ok(DaneResult::Required { tls: tls.map_err(|e| e.to_string())?, base_domain });
    }
    Ok(DaneResult::NotApplicable)
}

/// Returns the names at which the TLSA records of a host are looked up, in order (RFC 7672 §2.2.2).
/// There are none for a host in an unsigned zone, whose name servers may fail on TLSA queries.
async fn base_domains(dns: &ValidatingResolver, host: &str) -> Result<Vec<String>, String> {
    let mut address = dns.lookup(host, RecordType::A).await;
    if !matches!(address, Ok(DnssecAnswer::Secure { .. } | DnssecAnswer::Insecure)) {
        // The records of one address family suffice to show whether the zone is signed.
        address = match dns.lookup(host, RecordType::AAAA).await {
            Ok(DnssecAnswer::NoRecords) => address,
            other => other,
        };
    }
    Ok(match address? {
        DnssecAnswer::Secure { owner, .. } if owner != host => vec![owner, host.to_owned()],
        DnssecAnswer::Secure { owner, .. } => vec![owner],
        // The host may be a signed alias of a name in an unsigned zone.
        _ => match dns.lookup(host, RecordType::CNAME).await? {
            DnssecAnswer::Secure { .. } => vec![host.to_owned()],
            _ => Vec::new(),
        },
    })
}

/// Returns the record if its parameters apply to SMTP (RFC 7672 §3.1.3) and its data is well-formed.
fn usable_record(data: RData) -> Option<TLSA> {
    let RData::TLSA(record) = data else { return None };
    let is_usable = matches!(record.cert_usage, CertUsage::DaneEe | CertUsage::DaneTa)
        && matches!(record.selector, Selector::Full | Selector::Spki)
        && matches!(
            (record.matching, record.cert_data.len()),
            (Matching::Raw, 1..) | (Matching::Sha256, 32) | (Matching::Sha512, 64)
        );
    is_usable.then_some(record)
}

/// Accepts certificates that match one of the TLSA records.
struct DaneVerifier {
    records: Vec<TLSA>,
    /// With DANE-TA, the certificate must be valid for one of these names (RFC 7672 §3.2.2).
    names: Vec<ServerName<'static>>,
}

impl DaneVerifier {
    fn new(records: Vec<TLSA>, names: &[&str]) -> Self {
        let names = names.iter().filter_map(|name| ServerName::try_from((*name).to_owned()).ok());
        Self { records, names: names.collect() }
    }

    fn verify(&self, server: &ServerCertificate<'_>) -> Result<(), Error> {
        let with_usage =
            |usage| self.records.iter().filter(move |record| record.cert_usage == usage);
        // With DANE-EE the record authenticates the key, so name and validity period are not
        // checked (RFC 7672 §3.1.1).
        if with_usage(CertUsage::DaneEe).any(|record| record_matches(record, server.end_entity)) {
            return Ok(());
        }
        let anchors = server
            .intermediates
            .iter()
            .filter(|ca| with_usage(CertUsage::DaneTa).any(|record| record_matches(record, ca)));
        let mut roots = RootCertStore::empty();
        roots.add_parsable_certificates(anchors.cloned());
        if roots.is_empty() {
            let text = "the certificate does not match the TLSA records of the host (DANE)";
            return Err(Error::General(text.to_owned()));
        }
        let parsed = ParsedCertificate::try_from(server.end_entity)?;
        let (chain, algorithms) = (server.intermediates, server.algorithms.all);
        verify_server_cert_signed_by_trust_anchor(&parsed, &roots, chain, server.now, algorithms)?;
        if self.names.iter().any(|name| verify_server_name(&parsed, name).is_ok()) {
            return Ok(());
        }
        let text = "the certificate is valid for neither the host nor the mail domain (DANE)";
        Err(Error::General(text.to_owned()))
    }
}

/// Returns whether `records` authenticate a certificate that is presented together with the
/// certificate `ca`.
pub(crate) fn verify_certificate(records: Vec<TLSA>, end_entity: &[u8], ca: &[u8]) -> bool {
    let verifier = DaneVerifier::new(records, &["mx.test"]);
    verifier.names.first().is_some_and(|server_name| {
        let server = ServerCertificate {
            end_entity: &end_entity.into(),
            intermediates: &[ca.into()],
            server_name,
            now: UnixTime::now(),
            algorithms: posthouse_net::tls::provider().signature_verification_algorithms,
        };
        verifier.verify(&server).is_ok()
    })
}

/// Returns whether a TLSA record matches the certificate.
fn record_matches(record: &TLSA, certificate: &CertificateDer<'_>) -> bool {
    let whole = certificate.as_ref();
    let chosen = match record.selector {
        Selector::Full => Some(whole),
        Selector::Spki => X509Certificate::from_der(whole)
            .ok()
            .map(|(_, parsed)| parsed.tbs_certificate.subject_pki.raw),
        _ => None,
    };
    let Some(chosen) = chosen else { return false };
    match record.matching {
        Matching::Raw => record.cert_data == chosen,
        Matching::Sha256 => record.cert_data == digest(&SHA256, chosen).as_ref(),
        Matching::Sha512 => record.cert_data == digest(&SHA512, chosen).as_ref(),
        _ => false,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_certificate_matching_tlsa_record_is_trusted() {
        let generate =
            |name: &str| rcgen::generate_simple_self_signed(vec![name.to_owned()]).unwrap();
        let (right, other) = (generate("else.test"), generate("else.test"));
        let (right, other) = (right.cert.der().clone(), other.cert.der().clone());
        let key = X509Certificate::from_der(&right).unwrap().1.tbs_certificate.subject_pki.raw;
        let record = |usage, selector, matching, data: &[u8]| {
            TLSA::new(usage, selector, matching, data.to_vec())
        };
        use CertUsage::{DaneEe, DaneTa};
        use Matching::{Raw, Sha256, Sha512};
        use Selector::{Full, Spki};
        for (record, trusted) in [
            (record(DaneEe, Spki, Sha256, digest(&SHA256, key).as_ref()), true),
            (record(DaneEe, Full, Sha512, digest(&SHA512, &right).as_ref()), true),
            (record(DaneEe, Full, Raw, &right), true),
            (record(DaneEe, Spki, Sha256, digest(&SHA256, &right).as_ref()), false),
            (record(DaneTa, Spki, Sha256, digest(&SHA256, key).as_ref()), false),
        ] {
            let check = |certificate: &CertificateDer<'_>| {
                verify_certificate(vec![record.clone()], certificate, b"")
            };
            assert_eq!((check(&right), check(&other)), (trusted, false), "{record:?}");
        }
    }
}
