//! The findings about a certificate from the future and about the expiry of the built-in CA.

use posthouse_alerts::{Finding, kind};
use posthouse_auth::CertificateInfo;
use posthouse_mime::utc;

use super::{CertificateContext, secret};
use crate::INTERNAL_CA_SECRET;

const DAY: i64 = 86_400;
/// The time that administrators get to distribute the renewed CA certificate.
const CA_NOTICE: i64 = 365 * DAY;
/// How long the notice stays after an earlier CA certificate has expired.
const CA_NOTICE_AFTER_EXPIRY: i64 = 30 * DAY;

pub(super) fn date(seconds: i64) -> String {
    utc::format(seconds, "%Y-%m-%d").unwrap_or_default()
}

pub(super) fn not_yet_valid(context: &CertificateContext) -> Option<Finding> {
    let now = context.env.clock.now().seconds() as i64;
    let presented = context.tls.certificate_info().filter(|info| info.validity.0 > now)?;
    let message = format!("the TLS certificate is not valid before {}", date(presented.validity.0));
    let remedy = "Check the clock. If it is correct, install another certificate or run posthouse \
        certificate reset.";
    Some(Finding::new(kind::CERTIFICATE_NOT_YET_VALID, &presented.fingerprint, message, remedy))
}

/// Reports the expiry of a certificate of the built-in CA, if clients depend on that CA.
pub(super) fn ca_expiry(context: &CertificateContext) -> Option<Finding> {
    let ca = secret(context, INTERNAL_CA_SECRET)?;
    let current = CertificateInfo::from_pem(ca.certificate.as_bytes()).ok()?;
    if context.tls.certificate_info()?.issuer != current.issuer {
        return None;
    }
    let now = context.env.clock.now().seconds() as i64;
    let end = current.validity.1;
    if end - now < CA_NOTICE {
        let message =
            format!("the certificate of the built-in CA is valid only until {}", date(end));
        let remedy = "Correct or confirm the clock. The CA is then renewed automatically; otherwise \
            see the log.";
        return Some(
            Finding::new(kind::CA_EXPIRY, "current", message, remedy).critical_if(end < now),
        );
    }
    let notice_period = now - CA_NOTICE_AFTER_EXPIRY..now + CA_NOTICE;
    let end = ca.earlier_expiries.into_iter().find(|end| notice_period.contains(end))?;
    let message = format!(
        "the built-in CA was renewed, and clients with its previous certificate trust it only until {}",
        date(end)
    );
    let remedy = "Download the CA certificate under System › TLS certificate, install it on the \
        clients, and then silence this alert.";
    Some(Finding::new(kind::CA_EXPIRY, "previous", message, remedy))
}
