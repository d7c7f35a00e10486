//! Lists, adds and removes the CAs that are trusted to issue client certificates.

use posthouse_directory::{Actor, Change, ChangeError, ChangeRefusal, SettingChange, key};
use posthouse_sources::join::pem;
use rustls_pki_types::{CertificateDer, pem::PemObject};

use super::{
    Certificates,
    judge::{self, Authorities},
    registry::Fingerprint,
};

/// A CA that is trusted to issue client certificates.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct TrustedAuthority {
    /// The subject name.
    pub subject: String,
    /// The SHA-256 fingerprint in hexadecimal.
    pub fingerprint: String,
    /// The expiry time, in milliseconds since the Unix epoch.
    pub ends: u64,
}

type Der = CertificateDer<'static>;

fn read(pem: &str) -> Vec<Der> {
    CertificateDer::pem_slice_iter(pem.as_bytes()).filter_map(Result::ok).collect()
}

fn shown(der: &Der) -> String {
    Fingerprint::of(der).hexadecimal()
}

impl Certificates {
    /// Returns the CAs that are trusted to issue client certificates.
    pub(crate) fn authorities(&self) -> Vec<TrustedAuthority> {
        let view = |der: &Der| {
            let facts = judge::facts(der).ok()?;
            let (subject, ends) = (facts.subject, facts.ends);
            Some(TrustedAuthority { subject, fingerprint: shown(der), ends })
        };
        read(&self.ground.people.text(key::CLIENT_AUTHORITIES)).iter().filter_map(view).collect()
    }

    /// Trusts the CAs in a PEM text. Anyone who controls one of them can authenticate as any user.
    pub(crate) async fn trust_authorities(
        &self,
        actor: Actor,
        pem: &str,
    ) -> Result<(), ChangeError> {
        let invalid = |text: &str| ChangeError::from(ChangeRefusal::Invalid(text.to_owned()));
        let mut all = read(&self.ground.people.text(key::CLIENT_AUTHORITIES));
        let new = read(pem);
        if new.is_empty() {
            return Err(invalid("this is no certificate in PEM"));
        }
        if new.iter().any(|der| !judge::facts(der).is_ok_and(|facts| facts.authority)) {
            return Err(invalid("this is the certificate of somebody, not of an authority"));
        }
        for der in new {
            if !all.contains(&der) {
                all.push(der);
            }
        }
        self.put_authorities(actor, &all).await
    }

    /// Removes a trusted CA. Open sessions are not affected. Returns `false` if the CA was not
    /// trusted.
    pub(crate) async fn distrust_authority(
        &self,
        actor: Actor,
        fingerprint: &str,
    ) -> Result<bool, ChangeError> {
        let mut all = read(&self.ground.people.text(key::CLIENT_AUTHORITIES));
        let before = all.len();
        all.retain(|der| shown(der) != fingerprint);
        if all.len() == before {
            return Ok(false);
        }
        self.put_authorities(actor, &all).await.map(|()| true)
    }

    async fn put_authorities(&self, actor: Actor, all: &[Der]) -> Result<(), ChangeError> {
        let pem: String = all.iter().map(|der| pem(der)).collect();
        if !all.is_empty() {
            Authorities::new(&pem).map_err(ChangeRefusal::Invalid)?;
        }
        let value = serde_json::Value::String(pem).to_string();
        let name = key::CLIENT_AUTHORITIES.to_owned();
        let value = (!all.is_empty()).then_some(value);
        self.ground.people.change(actor, Change::Set(SettingChange { name, value })).await
    }
}
