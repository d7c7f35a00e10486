//! Certificates that are registered for users. Each is a credential document that holds a
//! fingerprint.

use std::{collections::HashMap, sync::Arc};

use base64::{Engine, engine::general_purpose::STANDARD};
use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Actor, Change, ChangeError, ChangeRefusal, Space};
use ring::digest::{SHA256, digest};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde::{Deserialize, Serialize};

use super::{Certificates, judge};
use crate::{CredentialId, Reason, credential, people::People};

/// The type tag that identifies a credential document as a certificate.
const KIND: &str = "certificate";
/// The maximum length of a certificate's label, in characters.
const MAX_LABEL: usize = 100;
/// The maximum number of certificates per account.
const MAX_PER_ACCOUNT: usize = 20;

/// The SHA-256 fingerprint of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Fingerprint([u8; 32]);

impl Fingerprint {
    pub(super) fn of(certificate: &CertificateDer<'_>) -> Self {
        let mut hash = [0; 32];
        hash.copy_from_slice(digest(&SHA256, certificate.as_ref()).as_ref());
        Self(hash)
    }

    fn text(&self) -> String {
        STANDARD.encode(self.0)
    }

    /// Formats the fingerprint as colon-separated hexadecimal, as common tools do.
    pub(super) fn hexadecimal(&self) -> String {
        digits(&self.0)
    }
}

fn digits(bytes: &[u8]) -> String {
    let digits: Vec<_> = bytes.iter().map(|byte| format!("{byte:02X}")).collect();
    digits.join(":")
}

/// A certificate with which a user may authenticate.
#[derive(Clone, Debug, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct RegisteredCertificate {
    kind: String,
    /// The SHA-256 fingerprint in base64.
    fingerprint: String,
    /// The label chosen by the owner.
    pub label: String,
    /// The subject name.
    pub subject: String,
    /// The registration time, in milliseconds since the Unix epoch.
    pub registered: u64,
    /// The expiry time. It is missing if an older release registered the certificate.
    pub ends: Option<u64>,
}

impl RegisteredCertificate {
    pub(super) fn is(&self, fingerprint: &Fingerprint) -> bool {
        self.kind == KIND && self.fingerprint == fingerprint.text()
    }

    /// Returns the SHA-256 fingerprint in hexadecimal.
    pub fn fingerprint(&self) -> String {
        digits(&STANDARD.decode(&self.fingerprint).unwrap_or_default())
    }
}

/// The role of the user who registers a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Registrar {
    /// The owner of the account.
    Owner,
    /// An administrator who may modify the account.
    Administrator,
}

/// A cache of all registered fingerprints, which is invalidated when credentials change.
#[derive(Default)]
pub(super) struct Registry(Mutex<Remembered>);

#[derive(Default)]
struct Remembered {
    known: Option<Arc<Known>>,
    /// The number of invalidations so far.
    changes: u64,
}

/// Maps fingerprints to credentials. `None` marks a certificate that is registered for several
/// accounts, which concurrent registrations can cause. Such a certificate authenticates nobody.
type Known = HashMap<String, Option<(AccountId, CredentialId)>>;

impl Registry {
    pub(super) fn forget(&self) {
        let mut remembered = self.0.lock();
        remembered.known = None;
        remembered.changes += 1;
    }

    pub(super) fn find(
        &self,
        people: &dyn People,
        fingerprint: &Fingerprint,
    ) -> Option<(AccountId, CredentialId)> {
        let (known, changes) = {
            let remembered = self.0.lock();
            (remembered.known.clone(), remembered.changes)
        };
        let known = known.unwrap_or_else(|| {
            let read = Arc::new(read(people));
            let mut remembered = self.0.lock();
            if remembered.changes == changes {
                remembered.known = Some(read.clone());
            }
            read
        });
        known.get(&fingerprint.text()).copied().flatten()
    }
}

/// Returns the certificates among the credentials whose keys begin with `prefix`.
fn registered(
    people: &dyn People,
    prefix: &[u8],
) -> impl Iterator<Item = ((AccountId, CredentialId), RegisteredCertificate)> + use<> {
    let certificate = |(key, text): (Vec<u8>, Arc<str>)| {
        let of = credential::free(&key)?;
        let kept: RegisteredCertificate = serde_json::from_str(&text).ok()?;
        (kept.kind == KIND).then_some((of, kept))
    };
    people.documents(Space::Credential, prefix).into_iter().filter_map(certificate)
}

fn read(people: &dyn People) -> Known {
    let mut known = Known::new();
    for (found, certificate) in registered(people, &[]) {
        let kept = known.entry(certificate.fingerprint).or_insert(Some(found));
        if kept.is_some_and(|(account, _)| account != found.0) {
            tracing::error!(
                target: "error", account = %found.0.0,
                "a certificate is registered for several accounts: nobody signs on with it until only one has it"
            );
            *kept = None;
        }
    }
    known
}

/// Returns whether a credential document is a registered certificate.
pub(crate) fn is_certificate(text: &str) -> bool {
    serde_json::from_str::<RegisteredCertificate>(text).is_ok_and(|kept| kept.kind == KIND)
}

impl Certificates {
    /// Returns the registered certificates of an account.
    pub(crate) fn of(&self, account: AccountId) -> Vec<(CredentialId, RegisteredCertificate)> {
        let of = registered(&*self.ground.people, account.0.as_bytes());
        of.map(|((_, id), kept)| (id, kept)).collect()
    }

    /// Returns the registered certificates of all accounts.
    pub(crate) fn all(&self) -> Vec<((AccountId, CredentialId), RegisteredCertificate)> {
        registered(&*self.ground.people, &[]).collect()
    }

    /// Registers a certificate (PEM or DER) for an account. Anyone who holds its private key can
    /// then authenticate as that account.
    ///
    /// Certificates are public, and registration does not prove possession of the key. A
    /// certificate that names another user is therefore always rejected, and only an administrator
    /// may register one that names no user. Otherwise a user could register other users'
    /// certificates, and their mail clients would be logged in to that user's mailbox.
    pub(crate) async fn register(
        &self,
        actor: Actor,
        account: AccountId,
        certificate: &[u8],
        label: &str,
        by: Registrar,
    ) -> Result<CredentialId, ChangeError> {
        let invalid = |text: String| ChangeError::from(ChangeRefusal::Invalid(text));
        let der = CertificateDer::from_pem_slice(certificate)
            .unwrap_or_else(|_| CertificateDer::from(certificate.to_vec()));
        let facts = judge::facts(&der)
            .map_err(|_| invalid("this is no certificate in PEM or DER".to_owned()))?;
        let other_names = match (judge::named(&*self.ground.people, &der), by) {
            (Ok(named), _) if named.id == account => None,
            (Err(Reason::NotMapped(_)), Registrar::Administrator) => None,
            (Err(Reason::NotMapped(_)), Registrar::Owner) => Some(
                "the certificate does not name you by your login name or address; ask an administrator to register it for you",
            ),
            _ => Some(
                "the certificate names somebody else, or several users; use one that names this user alone",
            ),
        };
        if let Some(problem) = other_names {
            return Err(invalid(problem.to_owned()));
        }
        let fingerprint = Fingerprint::of(&der);
        let people = &self.ground.people;
        if read(&**people).contains_key(&fingerprint.text()) {
            return Err(invalid("the certificate is registered already".to_owned()));
        }
        if self.of(account).len() >= MAX_PER_ACCOUNT {
            return Err(invalid(format!("an account has {MAX_PER_ACCOUNT} certificates at most")));
        }
        let Timestamp(registered) = self.ground.now();
        let label = label.chars().filter(|c| !c.is_control()).take(MAX_LABEL).collect();
        let kind = KIND.to_owned();
        let fingerprint = fingerprint.text();
        let (subject, ends) = (facts.subject, Some(facts.ends));
        let kept = RegisteredCertificate { kind, fingerprint, label, subject, registered, ends };
        let id = CredentialId(posthouse_directory::fresh_id());
        let change = credential::put(account, id, Some(&kept))
            .ok_or_else(|| invalid("it cannot be written".to_owned()))?;
        people.change(actor, change).await?;
        self.forget();
        Ok(id)
    }

    /// Removes a registered certificate and ends the sessions that were authenticated with it.
    /// Returns `false` if the id is unknown.
    pub(crate) async fn remove(
        &self,
        actor: Actor,
        account: AccountId,
        id: CredentialId,
    ) -> Result<bool, ChangeError> {
        if !self.of(account).iter().any(|(known, _)| *known == id) {
            return Ok(false);
        }
        let key = credential::document_key(account, id);
        let change = Change::PutDocument { space: Space::Credential, key, value: None };
        self.ground.people.change(actor, change).await.map(|()| true)
    }
}
