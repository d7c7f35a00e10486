//! Locates a domain and checks its controllers, clock and certificate before a join. The probe
//! needs no credentials.

use base64::{Engine, engine::general_purpose::STANDARD};
use futures_util::future::join_all;
use posthouse_cluster::Timestamp;
use posthouse_directory::{SourceSpec, SourceTls};
use ring::digest;
use rustls_pki_types::CertificateDer;

use super::{
    JoinError, JoinTarget,
    session::{RootDse, read_root_dse_anonymously},
};
use crate::{
    SourceError, connect,
    locate::{self, Controller},
    trust,
};

/// The maximum clock skew that Kerberos accepts, in seconds (RFC 4120 §8.2).
pub const MAX_SKEW: i64 = 300;

/// The result of probing a domain.
#[derive(Clone, Debug, Default)]
pub struct DomainProbe {
    /// The domain controllers as `host:port`, in the order in which they are tried.
    pub controllers: Vec<String>,
    /// The domain controller that was probed.
    pub controller: String,
    /// The default naming context. It is empty if the certificate is not trusted.
    pub base: String,
    /// This node's clock minus the domain controller's, in seconds. It is `None` if the certificate
    /// is not trusted.
    pub skew: Option<i64>,
    /// The certificate that the administrator can choose to trust.
    pub certificate: Option<CertificateInfo>,
    /// The earliest expiry in the presented chain, in seconds since the Unix epoch.
    pub chain_expiry: Option<i64>,
    /// Whether the certificate is trusted, or none is needed.
    pub trusted: bool,
    /// Why the certificate is not trusted.
    pub certificate_error: String,
    /// The remedy for `certificate_error`.
    pub remedy: String,
}

/// A certificate that an administrator can choose to trust.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    pub subject: String,
    pub issuer: String,
    /// The SHA-256 fingerprint, in colon-separated hexadecimal.
    pub fingerprint: String,
    /// The expiry, in seconds since the Unix epoch.
    pub not_after: i64,
    /// Whether this is a CA certificate, in which case the certificates that it issues later are
    /// also trusted.
    pub is_ca: bool,
    pub pem: String,
}

/// Chooses the protection for a domain: LDAPS, unless a domain controller answers on the LDAP port
/// without offering it. An attacker gains nothing by forcing that choice, because Kerberos sealing
/// authenticates the controller too.
pub async fn select_protection(target: &JoinTarget) -> SourceTls {
    // Whoever names the port of LDAPS asks for it.
    let ldaps_port = format!(":{}", locate::default_port(SourceTls::Ldaps));
    if target.controllers.iter().any(|controller| controller.trim().ends_with(&ldaps_port)) {
        return SourceTls::Ldaps;
    }
    let spec = |tls| SourceSpec { tls, ..target.to_source_spec("") };
    let (ldaps, plain) = (&spec(SourceTls::Ldaps), &spec(SourceTls::Kerberos));
    let lacks_tls = |controller: Controller| async move {
        let plain_controller = match controller.port == locate::default_port(ldaps.tls) {
            true => controller.at_port(locate::default_port(plain.tls)),
            false => controller.clone(),
        };
        let (over_tls, without_tls) = tokio::join!(
            read_root_dse_anonymously(ldaps, &controller),
            read_root_dse_anonymously(plain, &plain_controller)
        );
        without_tls.is_ok() && over_tls.is_err_and(|error| !is_certificate_error(&error))
    };
    let controllers = locate::controllers(ldaps).await.unwrap_or_default();
    match join_all(controllers.into_iter().map(lacks_tls)).await.contains(&true) {
        true => SourceTls::Kerberos,
        false => SourceTls::Ldaps,
    }
}

/// Probes the first domain controller that responds.
///
/// # Errors
/// Returns [`JoinError::Source`] if none is found or none responds.
pub async fn probe_domain(target: &JoinTarget, now: Timestamp) -> Result<DomainProbe, JoinError> {
    let (spec, started) = (target.to_source_spec(""), tokio::time::Instant::now());
    let controllers = locate::controllers(&spec).await?;
    let mut probe = DomainProbe {
        controllers: controllers.iter().map(ToString::to_string).collect(),
        ..DomainProbe::default()
    };
    let mut first_error = None;
    for controller in &controllers {
        match read_root_dse_anonymously(&spec, controller).await {
            Ok(root) => {
                probe.skew = skew(&root, now.after(started.elapsed()));
                probe.controller = controller.to_string();
                if target.tls != SourceTls::Kerberos
                    && let Ok((certificate, chain_expiry)) =
                        certificate_to_trust(target, controller).await
                {
                    (probe.certificate, probe.chain_expiry) = (Some(certificate), chain_expiry);
                }
                probe.trusted = true;
                probe.base = root.base;
                return Ok(probe);
            }
            Err(error) if is_certificate_error(&error) => {
                probe.controller = controller.to_string();
                let (certificate, chain_expiry) = certificate_to_trust(target, controller).await?;
                (probe.certificate, probe.chain_expiry) = (Some(certificate), chain_expiry);
                (probe.certificate_error, probe.remedy) =
                    (error.to_string(), error.remedy().to_owned());
                return Ok(probe);
            }
            Err(error) => {
                first_error.get_or_insert(error);
            }
        }
    }
    Err(JoinError::Source(first_error.unwrap_or_else(|| SourceError::NoControllers {
        domain: target.domain.clone(),
        cause: "none are configured".to_owned(),
    })))
}

/// Returns this node's clock minus the domain controller's, in seconds.
pub(crate) fn skew(root: &RootDse, now: Timestamp) -> Option<i64> {
    Some((now.0 / 1_000) as i64 - root.time?)
}

fn is_certificate_error(error: &SourceError) -> bool {
    matches!(error, SourceError::Certificate { .. })
}

/// Returns the certificate chain that a domain controller presents, leaf first.
pub(super) async fn fetch_chain(
    target: &JoinTarget,
    controller: &Controller,
) -> Result<Vec<CertificateDer<'static>>, SourceError> {
    let stream = connect::connect_tcp(controller).await?;
    let start_tls = target.tls == SourceTls::StartTls;
    let presented = trust::fetch_server_chain(stream, &controller.host, start_tls).await;
    presented.map_err(|cause| SourceError::Tls { host: controller.to_string(), cause })
}

/// Returns the certificate to offer to the administrator, and the earliest expiry in the chain. It
/// is the CA certificate if the server presents one, and otherwise the leaf.
async fn certificate_to_trust(
    target: &JoinTarget,
    controller: &Controller,
) -> Result<(CertificateInfo, Option<i64>), SourceError> {
    let failed = |cause: String| SourceError::Tls { host: controller.to_string(), cause };
    let chain = fetch_chain(target, controller).await?;
    let top = match chain.split_last() {
        Some((top, below)) if below.is_empty() || trust::is_ca(top) => top,
        _ => {
            chain.first().ok_or_else(|| failed("the server presented no certificate".to_owned()))?
        }
    };
    let described = describe(top)
        .ok_or_else(|| failed("the server certificate cannot be parsed".to_owned()))?;
    Ok((described, chain.iter().filter_map(certificate_expiry).min()))
}

/// Returns a certificate's notAfter time, in seconds since the Unix epoch.
pub(super) fn certificate_expiry(certificate: &CertificateDer<'_>) -> Option<i64> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    Some(parsed.validity().not_after.timestamp())
}

fn describe(certificate: &CertificateDer<'_>) -> Option<CertificateInfo> {
    let (_, parsed) = x509_parser::parse_x509_certificate(certificate).ok()?;
    let hash = digest::digest(&digest::SHA256, certificate);
    let bytes: Vec<String> = hash.as_ref().iter().map(|byte| format!("{byte:02X}")).collect();
    Some(CertificateInfo {
        subject: parsed.subject().to_string(),
        issuer: parsed.issuer().to_string(),
        fingerprint: bytes.join(":"),
        not_after: parsed.validity().not_after.timestamp(),
        is_ca: parsed.is_ca(),
        pem: to_pem(certificate),
    })
}

/// Encodes a certificate as PEM (RFC 7468).
pub fn to_pem(der: &[u8]) -> String {
    let text = STANDARD.encode(der);
    let lines: Vec<&str> =
        text.as_bytes().chunks(64).filter_map(|line| std::str::from_utf8(line).ok()).collect();
    format!("-----BEGIN CERTIFICATE-----\n{}\n-----END CERTIFICATE-----\n", lines.join("\n"))
}
