//! Creates and renews the built-in CA.

use std::{fs, path::Path};

use anyhow::{Context, Result};
use posthouse_datadir::{
    tls::{CA, CA_KEY},
    write_file,
};
use posthouse_directory::GuardedTime;
use rcgen::{BasicConstraints, CertificateParams, DnType, IsCa, Issuer, KeyPair, KeyUsagePurpose};
use time::{Duration, OffsetDateTime};
use x509_parser::pem::parse_x509_pem;

use super::{new_serial_number, read_key};

const VALIDITY: Duration = Duration::days(10 * 365);
/// This exceeds the validity of a server certificate, so none outlives its issuer.
const RENEW_BEFORE: Duration = Duration::days(2 * 365);

pub(super) fn load_or_create(folder: &Path) -> Result<Issuer<'static, KeyPair>> {
    let certificate_path = folder.join(CA);
    let key_path = folder.join(CA_KEY);
    if !(certificate_path.exists() && key_path.exists()) {
        let key = crate::generate_key()?;
        let certificate = params("Posthouse CA", OffsetDateTime::now_utc()).self_signed(&key)?;
        write_file(&key_path, key.serialize_pem().as_bytes(), true)?;
        write_file(&certificate_path, certificate.pem().as_bytes(), false)?;
    }
    let key = read_key(&key_path).context("the CA's key is damaged")?;
    Issuer::from_ca_cert_pem(&fs::read_to_string(certificate_path)?, key)
        .context("the CA is damaged")
}

/// Returns the renewed CA if its certificate expires soon or is not valid yet. The name and the key
/// stay the same, so clients that have the previous certificate accept what the new one issues.
pub(crate) fn renew_if_due(
    ca: &crate::KeyPair,
    now: OffsetDateTime,
) -> Result<Option<crate::KeyPair>> {
    let (_, pem) = parse_x509_pem(ca.certificate.as_bytes()).ok().context("the CA is damaged")?;
    let current = pem.parse_x509().context("the CA is damaged")?;
    let end = current.validity().not_after.to_datetime();
    if current.validity().not_before.to_datetime() <= now && end - now > RENEW_BEFORE {
        return Ok(None);
    }
    let name = current.subject().iter_common_name().next().context("the CA has no name")?;
    let key = KeyPair::from_pem(&ca.key).context("the CA's key is damaged")?;
    let mut renewed = ca.clone();
    renewed.certificate = params(name.as_str()?, now).self_signed(&key)?.pem();
    renewed.earlier_expiries.push(end.unix_timestamp());
    Ok(Some(renewed))
}

/// The validity starts at a fixed date, so that a CA that is created under a wrong clock is usable.
fn params(name: &str, now: OffsetDateTime) -> CertificateParams {
    let earliest =
        OffsetDateTime::UNIX_EPOCH + Duration::seconds(GuardedTime::EARLIEST.seconds() as i64);
    let mut params = CertificateParams::default();
    params.distinguished_name.push(DnType::CommonName, name);
    params.serial_number = Some(new_serial_number());
    params.is_ca = IsCa::Ca(BasicConstraints::Constrained(0));
    params.key_usages = vec![KeyUsagePurpose::KeyCertSign, KeyUsagePurpose::CrlSign];
    params.not_before = earliest.min(now - Duration::days(1));
    params.not_after = earliest.max(now) + VALIDITY;
    params
}

#[cfg(test)]
mod tests {
    use posthouse_auth::CertificateInfo;

    use super::*;

    #[test]
    fn expiring_or_future_ca_is_renewed_once_with_its_name_and_key() {
        let now = OffsetDateTime::now_utc();
        let key = KeyPair::generate().unwrap();
        for (start, is_due) in
            [(-1, false), (-2900, false), (-2950, true), (-4000, true), (9, true)]
        {
            let mut params = params("Earlier name", now);
            params.not_before = now + Duration::days(start);
            params.not_after = params.not_before + VALIDITY;
            let certificate = params.self_signed(&key).unwrap().pem();
            let old = CertificateInfo::from_pem(certificate.as_bytes()).unwrap();
            let ca = crate::KeyPair {
                certificate,
                key: key.serialize_pem().into(),
                ..Default::default()
            };
            let renewed = renew_if_due(&ca, now).unwrap();
            assert_eq!(renewed.is_some(), is_due, "{start}");
            let Some(renewed) = renewed else { continue };
            let new = CertificateInfo::from_pem(renewed.certificate.as_bytes()).unwrap();
            assert_eq!((new.issuer, new.spki_hash), (old.issuer, old.spki_hash));
            assert_eq!(renewed.earlier_expiries, [old.validity.1]);
            assert!(renew_if_due(&renewed, now).unwrap().is_none());
        }
    }
}
