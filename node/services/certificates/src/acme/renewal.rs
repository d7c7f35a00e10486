//! Decides when a certificate is renewed: in the last third of its lifetime, or earlier if the CA
//! requests it through ACME Renewal Information (ARI, RFC 9773), for example after a revocation.

use std::time::Duration;

use anyhow::{Context, Result, anyhow, ensure};
use hyper::{Request, header};
use instant_acme::{BodyWrapper, CertificateIdentifier, HttpClient};
use posthouse_auth::CertificateInfo;
use posthouse_cluster::Timestamp;
use rustls_pki_types::{CertificateDer, Der, pem::PemObject};
use serde_json::Value;
use x509_parser::extensions::ParsedExtension;

use super::minutes;

/// The interval between ARI requests if the CA suggests none or a request fails (RFC 9773 §4.3.3).
const DEFAULT_POLL_INTERVAL: Duration = minutes(6 * 60);

/// How urgently a certificate must be renewed.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub(super) enum Renewal {
    NotDue,
    Due,
    /// The certificate must be replaced even if its successor covers fewer names.
    Overdue,
}

impl Renewal {
    /// A certificate is due in the last third of its lifetime, and overdue in the last sixth.
    pub(super) fn by_lifetime(certificate: &CertificateInfo, now: Timestamp) -> Self {
        let (begin, end) = certificate.validity;
        match end - unix_seconds(now) {
            left if left * 6 < end - begin => Self::Overdue,
            left if left * 3 < end - begin => Self::Due,
            _ => Self::NotDue,
        }
    }
}

/// The renewal window that the CA suggests for the current certificate. It is not stored, because a
/// new leader can request it again.
#[derive(Default)]
pub(super) struct RenewalInfo {
    /// The fingerprint of the certificate to which the window applies.
    fingerprint: String,
    /// The start and end of the window, in seconds since the Unix epoch.
    window: Option<(i64, i64)>,
    /// The time of the next request, in milliseconds since the Unix epoch.
    next_request: u64,
}

impl RenewalInfo {
    /// Selects the current certificate, and returns whether its window should be requested now.
    pub(super) fn is_stale(&mut self, certificate: &CertificateInfo, now: Timestamp) -> bool {
        if self.fingerprint != certificate.fingerprint {
            // A CA that requests the immediate renewal of every certificate must not cause an
            // endless series of orders.
            let was_requested = self.window.is_some_and(|(start, _)| start <= unix_seconds(now));
            let next_request = if was_requested { now.after(DEFAULT_POLL_INTERVAL).0 } else { 0 };
            let fingerprint = certificate.fingerprint.clone();
            *self = Self { fingerprint, window: None, next_request };
        }
        // RFC 9773 §4.3 forbids requests for expired certificates.
        now.0 >= self.next_request && unix_seconds(now) < certificate.validity.1
    }

    /// Requests the window. If the request fails, the previous window remains in effect.
    pub(super) async fn refresh(
        &mut self,
        http: &impl HttpClient,
        directory: &str,
        chain_pem: &str,
        now: Timestamp,
    ) -> Result<()> {
        self.next_request = now.after(DEFAULT_POLL_INTERVAL).0;
        let (directory, _) = get_json(http, directory).await?;
        let Some(url) = directory["renewalInfo"].as_str() else { return Ok(()) };
        let id = certificate_id(chain_pem).context("the certificate has no authority key ID")?;
        let (info, retry_after) =
            get_json(http, &format!("{}/{id}", url.trim_end_matches('/'))).await?;
        let [start, end] = ["start", "end"].map(|name| {
            let time = info["suggestedWindow"][name].as_str()?.parse().ok();
            time.map(jiff::Timestamp::as_second)
        });
        let window = start.zip(end).filter(|(start, end)| start < end);
        self.window = Some(window.context("the renewal window is invalid")?);
        if let Some(delay) = retry_after {
            self.next_request = now.after(delay.clamp(minutes(1), minutes(24 * 60))).0;
        }
        Ok(())
    }

    /// Returns the urgency that follows from the window.
    pub(super) fn renewal(&self, now: Timestamp) -> Renewal {
        let Some((start, end)) = self.window else { return Renewal::NotDue };
        // RFC 9773 §4.2 asks for a random time in the window. The fingerprint is a random value
        // that stays the same across requests and leaders.
        let random = self.fingerprint.get(..4).and_then(|hex| i64::from_str_radix(hex, 16).ok());
        let selected = start + (end - start) * random.unwrap_or(0) / 0x1_0000;
        match unix_seconds(now) {
            now if now >= end => Renewal::Overdue,
            now if now >= selected => Renewal::Due,
            _ => Renewal::NotDue,
        }
    }
}

/// Returns the identifier of the leaf certificate for ARI requests and for the `replaces` field of
/// an order (RFC 9773 §4.1).
pub(super) fn certificate_id(chain_pem: &str) -> Option<CertificateIdentifier<'static>> {
    let der = CertificateDer::from_pem_slice(chain_pem.as_bytes()).ok()?;
    let (_, certificate) = x509_parser::parse_x509_certificate(&der).ok()?;
    let key_id = certificate.extensions().iter().find_map(|it| match it.parsed_extension() {
        ParsedExtension::AuthorityKeyIdentifier(authority) => authority.key_identifier.as_ref(),
        _ => None,
    })?;
    let serial = Der::from_slice(certificate.raw_serial());
    Some(CertificateIdentifier::new(Der::from_slice(key_id.0), serial))
}

/// Fetches a JSON document, and returns it with the `Retry-After` delay of the response.
async fn get_json(http: &impl HttpClient, url: &str) -> Result<(Value, Option<Duration>)> {
    let mut response = http.request(Request::get(url).body(BodyWrapper::default())?).await?;
    let status = response.parts.status;
    ensure!(status.is_success(), "{url} responded with {status}");
    let body = response.body.into_bytes().await.map_err(|error| anyhow!("{error}"))?;
    let retry_after = response.parts.headers.get(header::RETRY_AFTER);
    let seconds = retry_after.and_then(|value| value.to_str().ok()?.parse().ok());
    Ok((serde_json::from_slice(&body)?, seconds.map(Duration::from_secs)))
}

fn unix_seconds(time: Timestamp) -> i64 {
    (time.0 / 1000) as i64
}
