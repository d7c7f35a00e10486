//! The warning about an expiring certificate, which the web UI and the alerts share.

use posthouse_alerts::{Finding, kind};
use posthouse_auth::{Authenticator, CertificateInfo};
use posthouse_directory::{Directory, key};

use super::{INTERNAL_CA_SECRET, KeyPair, SERVER_CERTIFICATE_SECRET};

/// A warning that the certificate presented to clients expires soon or has expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct ExpiryWarning {
    /// The fingerprint of the certificate.
    pub fingerprint: String,
    /// Whether clients are about to reject the certificate.
    pub critical: bool,
    /// The warning text.
    pub message: String,
    /// The remedy, which depends on where the certificate comes from.
    pub remedy: String,
}

impl ExpiryWarning {
    /// Returns `None` if the certificate does not expire soon. `now` is in seconds since the Unix
    /// epoch.
    pub fn for_certificate(
        presented: &CertificateInfo,
        directory: &Directory,
        auth: &Authenticator,
        now: i64,
    ) -> Option<Self> {
        let urgency = presented.expiry_urgency(now)?;
        let (critical, message) = presented.expiry_notice(urgency, now);
        let stored = |name: &str| {
            let pair = auth.secret(name).and_then(|bytes| KeyPair::from_bytes(&bytes).ok())?;
            CertificateInfo::from_pem(pair.certificate.as_bytes()).ok()
        };
        let is_installed = stored(SERVER_CERTIFICATE_SECRET)
            .is_some_and(|it| it.fingerprint == presented.fingerprint);
        let is_from_internal_ca =
            || stored(INTERNAL_CA_SECRET).is_some_and(|it| it.issuer == presented.issuer);
        let remedy = match () {
            () if is_installed && directory.flag(key::ACME) => {
                "The certificate is renewed automatically with ACME. System › TLS certificate \
                 shows why the renewal has not succeeded."
            }
            () if is_installed => {
                "Obtain a new certificate from your CA, and install it under System › TLS \
                 certificate or with posthouse certificate set."
            }
            () if is_from_internal_ca() => {
                "The node renews the certificate automatically. Its log shows why the renewal \
                 has not succeeded."
            }
            () => {
                "Replace custom-cert.pem and custom-key.pem in the tls folder of this node's \
                 data directory."
            }
        };
        let fingerprint = presented.fingerprint.clone();
        Some(Self { fingerprint, critical, message, remedy: remedy.to_owned() })
    }

    /// The subject is the fingerprint, so that a certificate that several nodes present is reported
    /// once.
    pub fn into_finding(self) -> Finding {
        Finding::new(kind::CERTIFICATE_EXPIRY, &self.fingerprint, self.message, &self.remedy)
            .critical_if(self.critical)
    }
}
