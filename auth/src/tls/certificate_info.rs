//! The details of a server certificate.

use data_encoding::HEXLOWER;
use ring::digest;
use rustls_pki_types::{CertificateDer, pem::PemObject};
use x509_parser::{extensions::GeneralName, prelude::FromDer, prelude::X509Certificate};

use super::TlsError;

/// The details of the leaf certificate of a chain.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct CertificateInfo {
    /// The DNS names for which the certificate is valid, including wildcards such as
    /// `*.example.com`.
    pub names: Vec<String>,
    /// The issuer name.
    pub issuer: String,
    /// The start and end of the validity period, in seconds since the Unix epoch.
    pub validity: (i64, i64),
    /// The SHA-256 fingerprint in hexadecimal.
    pub fingerprint: String,
    /// The SHA-256 hash of the public key, as used by DANE (RFC 6698 §2.1: selector 1, matching
    /// type 1).
    pub spki_hash: String,
}

/// The numbers of days before expiry at which administrators are notified, earliest first.
const NOTICE_DAYS: [i64; 3] = [30, 14, 3];
const DAY: i64 = 86_400;

impl CertificateInfo {
    /// Returns the last notice threshold that has been reached (30, 14 or 3 days), 0 if the
    /// certificate has expired, or `None` if no notice is due. Thresholds in the first three
    /// quarters of the lifetime are skipped, because a 90-day certificate is normally renewed 30
    /// days before it expires.
    pub fn expiry_urgency(&self, now: i64) -> Option<u8> {
        let (begin, end) = self.validity;
        if now >= end {
            return Some(0);
        }
        let is_reached = |days: &i64| days * DAY * 4 <= end - begin && end - now <= days * DAY;
        NOTICE_DAYS.into_iter().filter(is_reached).min().and_then(|days| u8::try_from(days).ok())
    }

    /// Returns whether the expiry notice for this urgency is critical, and its message.
    pub fn expiry_notice(&self, urgency: u8, now: i64) -> (bool, String) {
        let days = (self.validity.1 - now).max(0) / DAY;
        let names = self.names.first().map(|name| format!(" for {name}")).unwrap_or_default();
        let message = match (urgency, days) {
            (0, _) => format!("the TLS certificate{names} has expired, and clients reject it"),
            (_, 0) => format!("the TLS certificate{names} expires today"),
            (_, 1) => format!("the TLS certificate{names} expires tomorrow"),
            _ => format!("the TLS certificate{names} expires in {days} days"),
        };
        (urgency <= 3, message)
    }

    /// Parses the leaf certificate of a PEM chain.
    pub fn from_pem(chain_pem: &[u8]) -> Result<Self, TlsError> {
        let pem_error = |text: String| TlsError::Pem("certificate", text);
        let first = CertificateDer::pem_slice_iter(chain_pem).next();
        let der = first.ok_or_else(|| pem_error("it is empty".into()))?;
        let der = der.map_err(|error| pem_error(error.to_string()))?;
        let (_, certificate) =
            X509Certificate::from_der(&der).map_err(|error| pem_error(error.to_string()))?;
        let names = certificate.subject_alternative_name().ok().flatten();
        let names = names.map(|names| names.value.general_names.iter().filter_map(dns).collect());
        let validity = certificate.validity();
        let hash = |bytes: &[u8]| {
            let hash = digest::digest(&digest::SHA256, bytes);
            HEXLOWER.encode(hash.as_ref())
        };
        Ok(Self {
            names: names.unwrap_or_default(),
            issuer: certificate.issuer().to_string(),
            validity: (validity.not_before.timestamp(), validity.not_after.timestamp()),
            fingerprint: hash(&der),
            spki_hash: hash(certificate.public_key().raw),
        })
    }

    /// Returns whether the certificate is valid for this host. A wildcard matches one label
    /// (RFC 6125 §6.4).
    pub fn matches_host(&self, host: &str) -> bool {
        let parent = host.split_once('.').map(|(_, parent)| parent);
        self.names.iter().any(|name| match name.strip_prefix("*.") {
            Some(rest) => parent.is_some_and(|parent| parent.eq_ignore_ascii_case(rest)),
            None => name.eq_ignore_ascii_case(host),
        })
    }
}

fn dns(name: &GeneralName<'_>) -> Option<String> {
    match name {
        GeneralName::DNSName(name) => Some((*name).to_owned()),
        _ => None,
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn expiry_notices_start_in_last_quarter_of_lifetime() {
        let urgency_at = |lifetime: i64, left: i64| {
            let validity = (1_000 * DAY, (1_000 + lifetime) * DAY);
            let info = CertificateInfo {
                names: vec![],
                issuer: String::new(),
                validity,
                fingerprint: String::new(),
                spki_hash: String::new(),
            };
            info.expiry_urgency(validity.1 - left * DAY)
        };
        for (lifetime, left, urgency) in [
            (397, 31, None),
            (397, 30, Some(30)),
            (397, 15, Some(30)),
            (397, 14, Some(14)),
            (397, 3, Some(3)),
            (397, 1, Some(3)),
            (397, 0, Some(0)),
            (397, -9, Some(0)),
            (90, 30, None),
            (90, 14, Some(14)),
            (47, 14, None),
            (47, 3, Some(3)),
            (6, 1, None),
            (6, 0, Some(0)),
        ] {
            assert_eq!(urgency_at(lifetime, left), urgency, "{lifetime} days, {left} left");
        }
    }

    #[test]
    fn wildcard_matches_one_label() {
        let key = rcgen::KeyPair::generate().unwrap();
        let names = vec!["mail.example.test".into(), "*.example.org".into()];
        let certificate = rcgen::CertificateParams::new(names).unwrap().self_signed(&key).unwrap();
        let found = CertificateInfo::from_pem(certificate.pem().as_bytes()).unwrap();
        for (host, good) in [
            ("mail.example.test", true),
            ("MAIL.Example.Test", true),
            ("n1.example.test", false),
            ("n1.example.org", true),
            ("a.n1.example.org", false),
            ("example.org", false),
        ] {
            assert_eq!(found.matches_host(host), good, "{host}");
        }
        assert!(found.validity.0 < found.validity.1 && found.fingerprint.len() == 64);
        for broken in
            ["", "nothing", "-----BEGIN CERTIFICATE-----\nAAAA\n-----END CERTIFICATE-----"]
        {
            assert!(CertificateInfo::from_pem(broken.as_bytes()).is_err(), "{broken:?}");
        }
    }
}
