//! DANE for outbound SMTP (RFC 7672). Only records that DNSSEC validates up to the root are used.
//! If this node's name server does not return DNSSEC signatures, DANE is skipped and no mail is
//! deferred.

use std::{net::SocketAddr, sync::Arc, time::Duration};

use hickory_resolver::{
    TokioResolver,
    config::{ConnectionConfig, NameServerConfig, ResolverConfig},
    net::runtime::TokioRuntimeProvider,
    proto::{
        dnssec::TrustAnchors,
        rr::{
            Name, RData, RecordType,
            rdata::tlsa::{CertUsage, Matching, Selector, TLSA},
        },
    },
};
use parking_lot::Mutex;
use ring::digest::{SHA256, SHA512, digest};
use rustls::{
    ClientConfig, DigitallySignedStruct, Error, RootCertStore, SignatureScheme,
    client::{
        WebPkiServerVerifier,
        danger::{HandshakeSignatureValid, ServerCertVerified, ServerCertVerifier},
    },
    crypto::{CryptoProvider, ring as provider, verify_tls12_signature, verify_tls13_signature},
};
use rustls_pki_types::{CertificateDer, ServerName, UnixTime};
use tokio::time::timeout;
use x509_parser::prelude::{FromDer, X509Certificate};

/// How long the result of the DNSSEC capability probe is cached.
const PROBE_TTL: Duration = Duration::from_secs(3600);
/// The timeout for each stage of the lookups for a host.
const DNS_TIMEOUT: Duration = Duration::from_secs(10);

/// The result of a DANE lookup for a mail host.
pub(super) enum DaneResult {
    /// The host has no usable, DNSSEC-signed TLSA records.
    NotApplicable,
    /// TLS is mandatory, and the certificate must verify with this configuration.
    Required(Arc<ClientConfig>),
    /// The zone is signed, but the TLSA records cannot be obtained at the moment.
    TempError(String),
}

struct DnssecProbe {
    server: SocketAddr,
    at: Duration,
    /// The validating resolver, or `None` if the name server does not return signatures.
    dns: Option<TokioResolver>,
}

/// Looks up TLSA records with DNSSEC validation.
#[derive(Default)]
pub(super) struct DaneResolver {
    /// Trust anchors that replace those of the root zone, for tests.
    anchors: Option<Arc<TrustAnchors>>,
    probe: Mutex<Option<DnssecProbe>>,
}

/// Returns the validated records of a name, or `None` if there are none or they are not signed.
async fn lookup_secure(
    dns: &TokioResolver,
    name: &str,
    kind: RecordType,
) -> Result<Option<Vec<RData>>, String> {
    let Ok(mut name) = Name::from_ascii(name) else { return Ok(None) };
    name.set_fqdn(true);
    match dns.lookup(name, kind).await {
        Ok(found) => {
            let records = found.answers().iter().filter(|record| record.data.record_type() == kind);
            let all: Vec<_> = records.collect();
            let is_signed = !all.is_empty() && all.iter().all(|record| record.proof.is_secure());
            Ok(is_signed.then(|| all.into_iter().map(|record| record.data.clone()).collect()))
        }
        Err(error) if error.is_no_records_found() => Ok(None),
        Err(error) => Err(error.to_string()),
    }
}

impl DaneResolver {
    pub(super) fn with_trust_anchors(anchors: Arc<TrustAnchors>) -> Self {
        Self { anchors: Some(anchors), ..Self::default() }
    }

    fn resolver(&self, server: SocketAddr) -> Option<TokioResolver> {
        let connections =
            [ConnectionConfig::udp(), ConnectionConfig::tcp()].map(|mut connection| {
                connection.port = server.port();
                connection
            });
        let config = NameServerConfig::new(server.ip(), true, connections.to_vec());
        let config = ResolverConfig::from_name_servers(vec![config]);
        let provider = TokioRuntimeProvider::default();
        let mut builder = TokioResolver::builder_with_config(config, provider);
        builder.options_mut().validate = true;
        if let Some(anchors) = &self.anchors {
            builder = builder.with_trust_anchor(anchors.clone());
        }
        builder.build().ok()
    }

    async fn dns(&self, server: SocketAddr, now: Duration) -> Option<TokioResolver> {
        if let Some(cached) = &*self.probe.lock()
            && cached.server == server
            && now.saturating_sub(cached.at) < PROBE_TTL
        {
            return cached.dns.clone();
        }
        let dns = self.resolver(server)?;
        // The root zone is known to be signed, so querying it shows whether the name server returns
        // DNSSEC signatures at all.
        let root = timeout(DNS_TIMEOUT, lookup_secure(&dns, ".", RecordType::DNSKEY)).await;
        let dns = matches!(root, Ok(Ok(Some(_)))).then_some(dns);
        if dns.is_none() {
            tracing::info!(target: "operation", %server, "the DNS resolver does not return DNSSEC signatures; DANE is disabled");
        }
        *self.probe.lock() = Some(DnssecProbe { server, at: now, dns: dns.clone() });
        dns
    }

    /// Determines whether DANE applies to a mail host of a domain.
    pub(super) async fn lookup(
        &self,
        server: Option<SocketAddr>,
        (domain, host): (&str, &str),
        now: Duration,
    ) -> DaneResult {
        let Some(server) = server else { return DaneResult::NotApplicable };
        let Some(dns) = self.dns(server, now).await else { return DaneResult::NotApplicable };
        if !timeout(DNS_TIMEOUT, is_signed(&dns, domain, host)).await.unwrap_or(false) {
            return DaneResult::NotApplicable;
        }
        // A timeout defers the mail, because an attacker could otherwise force a downgrade by
        // blocking this response.
        let timed_out = |_| DaneResult::TempError("the DNS lookup timed out".to_owned());
        timeout(DNS_TIMEOUT, lookup_tlsa(&dns, host)).await.unwrap_or_else(timed_out)
    }
}

/// Returns whether both the domain's MX records and the host's address records are signed.
async fn is_signed(dns: &TokioResolver, domain: &str, host: &str) -> bool {
    // DANE does not apply if the MX record is unsigned, because an attacker could have substituted
    // another host in it.
    if !matches!(lookup_secure(dns, domain, RecordType::MX).await, Ok(Some(_))) && domain != host {
        return false;
    }
    let mut is_signed = false;
    for kind in [RecordType::A, RecordType::AAAA] {
        is_signed |= matches!(lookup_secure(dns, host, kind).await, Ok(Some(_)));
    }
    is_signed
}

/// Looks up the TLSA records of a host whose address records are signed.
async fn lookup_tlsa(dns: &TokioResolver, host: &str) -> DaneResult {
    match lookup_secure(dns, &format!("_25._tcp.{host}"), RecordType::TLSA).await {
        Ok(None) => DaneResult::NotApplicable,
        Err(error) => DaneResult::TempError(error),
        Ok(Some(records)) => {
            let usable = records.into_iter().filter_map(|data| match data {
                RData::TLSA(record) => Some(record),
                _ => None,
            });
            // The other certificate usages do not apply to SMTP (RFC 7672 §3.1.3).
            let usable: Vec<TLSA> = usable
                .filter(|one| matches!(one.cert_usage, CertUsage::DaneEe | CertUsage::DaneTa))
                .collect();
            if usable.is_empty() {
                return DaneResult::NotApplicable;
            }
            config(usable)
                .map_or_else(|error| DaneResult::TempError(error.to_string()), DaneResult::Required)
        }
    }
}

fn config(records: Vec<TLSA>) -> Result<Arc<ClientConfig>, Error> {
    let provider = Arc::new(provider::default_provider());
    let verifier = Arc::new(DaneVerifier { records, provider: provider.clone() });
    let config = ClientConfig::builder_with_provider(provider)
        .with_protocol_versions(&[&rustls::version::TLS13, &rustls::version::TLS12])?
        .dangerous()
        .with_custom_certificate_verifier(verifier)
        .with_no_client_auth();
    Ok(Arc::new(config))
}

/// Accepts certificates that match one of the TLSA records.
#[derive(Debug)]
struct DaneVerifier {
    records: Vec<TLSA>,
    provider: Arc<CryptoProvider>,
}

/// Returns whether `records` authenticate a certificate that is presented together with the
/// certificate `ca`.
pub(crate) fn verify_certificate(records: Vec<TLSA>, end_entity: &[u8], ca: &[u8]) -> bool {
    let verifier = DaneVerifier { records, provider: Arc::new(provider::default_provider()) };
    ServerName::try_from("mx.test").is_ok_and(|name| {
        let intermediates = [ca.into()];
        verifier
            .verify_server_cert(&end_entity.into(), &intermediates, &name, &[], UnixTime::now())
            .is_ok()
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

impl ServerCertVerifier for DaneVerifier {
    fn verify_server_cert(
        &self,
        end_entity: &CertificateDer<'_>,
        intermediates: &[CertificateDer<'_>],
        name: &ServerName<'_>,
        ocsp: &[u8],
        now: UnixTime,
    ) -> Result<ServerCertVerified, Error> {
        let with_usage =
            |usage| self.records.iter().filter(move |record| record.cert_usage == usage);
        // With DANE-EE the record authenticates the key, so name and validity period are not
        // checked (RFC 7672 §3.1.1).
        if with_usage(CertUsage::DaneEe).any(|record| record_matches(record, end_entity)) {
            return Ok(ServerCertVerified::assertion());
        }
        for ca in intermediates {
            if !with_usage(CertUsage::DaneTa).any(|record| record_matches(record, ca)) {
                continue;
            }
            let mut roots = RootCertStore::empty();
            roots.add(ca.clone())?;
            let builder =
                WebPkiServerVerifier::builder_with_provider(Arc::new(roots), self.provider.clone());
            let verifier = builder.build().map_err(|error| Error::General(error.to_string()))?;
            return verifier.verify_server_cert(end_entity, intermediates, name, ocsp, now);
        }
        Err(Error::General(
            "the certificate does not match the TLSA records of the host (DANE)".to_owned(),
        ))
    }

    fn verify_tls12_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls12_signature(message, cert, dss, &self.provider.signature_verification_algorithms)
    }

    fn verify_tls13_signature(
        &self,
        message: &[u8],
        cert: &CertificateDer<'_>,
        dss: &DigitallySignedStruct,
    ) -> Result<HandshakeSignatureValid, Error> {
        verify_tls13_signature(message, cert, dss, &self.provider.signature_verification_algorithms)
    }

    fn supported_verify_schemes(&self) -> Vec<SignatureScheme> {
        self.provider.signature_verification_algorithms.supported_schemes()
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn only_certificate_matching_tlsa_record_is_trusted() {
        let generate =
            |name: &str| rcgen::generate_simple_self_signed(vec![name.to_owned()]).unwrap();
        let (right, other) = (generate("mx.test"), generate("mx.test"));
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
            let provider = Arc::new(provider::default_provider());
            let verifier = DaneVerifier { records: vec![record.clone()], provider };
            let check = |certificate: &CertificateDer<'_>| {
                let name = ServerName::try_from("else.test").unwrap();
                verifier.verify_server_cert(certificate, &[], &name, &[], UnixTime::now()).is_ok()
            };
            assert_eq!((check(&right), check(&other)), (trusted, false), "{record:?}");
        }
    }
}
