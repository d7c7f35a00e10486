//! Lists, adds and removes the CAs that are trusted to issue client certificates.

use posthouse_directory::{Actor, Change, ChangeError, ChangeRefusedError, SettingChange, key};
use posthouse_sources::join::to_pem;
use rustls_pki_types::{CertificateDer, pem::PemObject};

use super::{
    ClientCertificates,
    registry::Fingerprint,
    verify::{self, CaVerifier},
};

/// A CA that is trusted to issue client certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustedCa {
    /// The subject name.
    pub subject: String,
    /// The SHA-256 fingerprint in hexadecimal.
    pub fingerprint: String,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub not_after: u64,
}

type Der = CertificateDer<'static>;

fn parse_pem(pem: &str) -> Vec<Der> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).filter_map(Result::ok).collect()
}

fn fingerprint_hex(der: &Der) -> String {
    Fingerprint::from_der(der).to_hex()
}

impl ClientCertificates {
    /// Returns the CAs that are trusted to issue client certificates.
    pub(crate) fn trusted_cas(&self) -> Vec<TrustedCa> {
        let view = |der: &Der| {
            let summary = verify::summarise(der).ok()?;
            let (subject, not_after) = (summary.subject, summary.not_after);
            Some(TrustedCa { subject, fingerprint: fingerprint_hex(der), not_after })
        };
        parse_pem(&self.ctx.directory.text(key::CLIENT_CAS)).iter().filter_map(view).collect()
    }

    /// Trusts the CAs in a PEM text. Anyone who controls one of them can authenticate as any user.
    pub(crate) async fn trust_cas(&self, actor: Actor, pem: &str) -> Result<(), ChangeError> {
        let invalid = |text: &str| ChangeError::from(ChangeRefusedError::Invalid(text.to_owned()));
        let mut all = parse_pem(&self.ctx.directory.text(key::CLIENT_CAS));
        let new = parse_pem(pem);
        if new.is_empty() {
            return Err(invalid("this is not a certificate in PEM format"));
        }
        if new.iter().any(|der| !verify::summarise(der).is_ok_and(|summary| summary.is_ca)) {
            return Err(invalid("this is an end-entity certificate, not a CA certificate"));
        }
        for der in new {
            if !all.contains(&der) {
                all.push(der);
            }
        }
        self.store_cas(actor, &all).await
    }

    /// Removes a trusted CA. Its sessions end within an hour. Returns `false` if the CA was not
    /// trusted.
    pub(crate) async fn distrust_ca(
        &self,
        actor: Actor,
        fingerprint: &str,
    ) -> Result<bool, ChangeError> {
        let mut all = parse_pem(&self.ctx.directory.text(key::CLIENT_CAS));
        let before = all.len();
        all.retain(|der| fingerprint_hex(der) != fingerprint);
        if all.len() == before {
            return Ok(false);
        }
        self.store_cas(actor, &all).await.map(|()| true)
    }

    async fn store_cas(&self, actor: Actor, all: &[Der]) -> Result<(), ChangeError> {
        let pem: String = all.iter().map(|der| to_pem(der)).collect();
        if !all.is_empty() {
            CaVerifier::new(&pem).map_err(ChangeRefusedError::Invalid)?;
        }
        let value = serde_json::Value::String(pem).to_string();
        let name = key::CLIENT_CAS.to_owned();
        let value = (!all.is_empty()).then_some(value);
        self.ctx.directory.change(actor, Change::Set(SettingChange { name, value })).await
    }
}
