//! The ValidateCert command: validates the certificates of S/MIME signatures against the system's
//! root certificates.

use std::time::Duration;

use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_smime::{CertificateError, SYSTEM_ROOTS, validate_certificate};
use rustls::{
    RootCertStore,
    pki_types::{CertificateDer, UnixTime},
};

use crate::{
    error::{Error, Result, status::SUCCESS},
    session::Session,
    wbxml::{Element, Tag, tags::validate_cert as tag},
};

/// The maximum number of certificates to validate, and of certificates in the chain.
const MAX_CERTIFICATES: usize = 20;

const PROTOCOL_ERROR: u16 = 2;
const INVALID_SIGNATURE: u16 = 3;
const UNTRUSTED: u16 = 4;
const INVALID_CHAIN: u16 = 5;
const NOT_FOR_SIGNING_MAIL: u16 = 6;
const EXPIRED: u16 = 7;
const MALFORMED: u16 = 10;
const WRONG_ROLE: u16 = 11;
const REVOCATION_UNKNOWN: u16 = 16;

pub(crate) async fn handle(session: &Session, request: &Element) -> Result<Element> {
    let (request, now) = (request.clone(), session.now());
    session.server.calendar.compute(false, move |_| respond(&request, &SYSTEM_ROOTS, now)).await
}

fn respond(request: &Element, roots: &RootCertStore, now: i64) -> Result<Element> {
    let certificates = decode_all(request, tag::Certificates)?;
    let chain = decode_all(request, tag::CertificateChain)?;
    if certificates.is_empty() {
        return Err(Error::Status(PROTOCOL_ERROR));
    }
    // The server fetches no revocation lists, so it cannot confirm that a certificate is not on one.
    let valid =
        if request.flag_of(tag::CheckCrl) == Some(true) { REVOCATION_UNKNOWN } else { SUCCESS };
    let now = UnixTime::since_unix_epoch(Duration::from_secs(now.try_into().unwrap_or(0)));
    let results = certificates.iter().map(|certificate| {
        let status =
            validate_certificate(certificate, &chain, roots, now).err().map_or(valid, status_of);
        tag::Certificate.of([tag::Status.text(status)])
    });
    Ok(tag::ValidateCert.of([tag::Status.text(SUCCESS)]).with_all(results))
}

/// Decodes a list of certificates. Invalid base64 gives an empty certificate, which fails by itself.
fn decode_all(request: &Element, list: Tag) -> Result<Vec<CertificateDer<'static>>> {
    let all = request.child(list).map(Element::children).unwrap_or_default();
    if all.len() > MAX_CERTIFICATES {
        return Err(Error::Status(PROTOCOL_ERROR));
    }
    let decode =
        |one: &Element| STANDARD.decode(one.as_text().split_whitespace().collect::<String>());
    Ok(all.iter().map(|one| decode(one).unwrap_or_default().into()).collect())
}

fn status_of(error: CertificateError) -> u16 {
    match error {
        CertificateError::Malformed => MALFORMED,
        CertificateError::Path(error) => path_status(error),
        CertificateError::KeyUsage => NOT_FOR_SIGNING_MAIL,
    }
}

fn path_status(error: webpki::Error) -> u16 {
    use webpki::Error::*;
    match error {
        UnknownIssuer => UNTRUSTED,
        CertExpired { .. } | CertNotValidYet { .. } | InvalidCertValidity => EXPIRED,
        RequiredEkuNotFoundContext(_) => NOT_FOR_SIGNING_MAIL,
        CaUsedAsEndEntity | EndEntityUsedAsCa => WRONG_ROLE,
        InvalidSignatureForPublicKey
        | SignatureAlgorithmMismatch
        | UnsupportedSignatureAlgorithmContext(_)
        | UnsupportedSignatureAlgorithmForPublicKeyContext(_) => INVALID_SIGNATURE,
        _ => INVALID_CHAIN,
    }
}

#[cfg(test)]
mod tests {
    use rcgen::{
        BasicConstraints, CertificateParams, CertifiedIssuer, DnType, ExtendedKeyUsagePurpose,
        IsCa, KeyPair, KeyUsagePurpose, date_time_ymd,
    };

    use super::*;

    fn authority(name: &str) -> CertificateParams {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params
    }

    #[test]
    fn status_states_what_was_checked() {
        let key = || KeyPair::generate().unwrap();
        let root = CertifiedIssuer::self_signed(authority("Root"), key()).unwrap();
        let issuer = CertifiedIssuer::signed_by(authority("Issuer"), key(), &root).unwrap();
        let mut roots = RootCertStore::empty();
        roots.add(root.der().clone()).unwrap();
        let issue = |change: fn(&mut CertificateParams)| {
            let mut params = CertificateParams::default();
            params.extended_key_usages = vec![ExtendedKeyUsagePurpose::EmailProtection];
            change(&mut params);
            params.signed_by(&key(), &issuer).unwrap().der().to_vec()
        };
        let status = |certificate: &[u8], has_chain: bool, checks_crl: bool| {
            let encode = |der: &[u8]| tag::Certificate.text(STANDARD.encode(der));
            let request = tag::ValidateCert.of([
                tag::CertificateChain.of(has_chain.then(|| encode(issuer.der()))),
                tag::Certificates.of([encode(certificate)]),
                tag::CheckCrl.flag(checks_crl),
            ]);
            let response = respond(&request, &roots, 1_800_000_000).unwrap();
            response.child(tag::Certificate).unwrap().parse::<u16>(tag::Status).unwrap()
        };
        let valid = issue(|_| {});
        assert_eq!(status(&valid, true, false), SUCCESS);
        assert_eq!(status(&valid, true, true), REVOCATION_UNKNOWN);
        assert_eq!(status(&valid, false, false), UNTRUSTED);
        let mut altered = valid;
        *altered.last_mut().unwrap() ^= 1;
        for (certificate, expected) in [
            (altered, INVALID_SIGNATURE),
            (issue(|one| one.not_after = date_time_ymd(2020, 1, 1)), EXPIRED),
            (
                issue(|one| one.extended_key_usages = vec![ExtendedKeyUsagePurpose::ServerAuth]),
                NOT_FOR_SIGNING_MAIL,
            ),
            (
                issue(|one| one.key_usages = vec![KeyUsagePurpose::KeyAgreement]),
                NOT_FOR_SIGNING_MAIL,
            ),
            (issuer.der().to_vec(), WRONG_ROLE),
            (b"text".to_vec(), MALFORMED),
        ] {
            assert_eq!(status(&certificate, true, true), expected);
        }
        assert_eq!(respond(&tag::ValidateCert.empty(), &roots, 0), Err(Error::Status(2)));
    }
}
