//! Certificates that are registered for users. Each is a credential document that holds a
//! fingerprint.

use std::{collections::HashMap, sync::Arc};

use base64::{Engine, engine::general_purpose::STANDARD};
use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{
    AccountId, Actor, Change, ChangeError, ChangeRefusedError, DocumentSpace, Feature,
};
use ring::digest::{SHA256, digest};
use rustls_pki_types::{CertificateDer, pem::PemObject};
use serde::{Deserialize, Serialize};

use super::{ClientCertificates, verify};
use crate::{
    AuthError, CredentialId,
    credential::{self, PasswordGeneration},
    directory_access::DirectoryAccess,
};

/// The type tag that identifies a credential document as a certificate.
const KIND: &str = "certificate";
/// The maximum length of a certificate's label, in characters.
const MAX_LABEL_CHARS: usize = 100;
/// The maximum number of certificates per account.
const MAX_PER_ACCOUNT: usize = 20;

/// The SHA-256 fingerprint of a certificate.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Hash)]
pub(super) struct Fingerprint([u8; 32]);

impl Fingerprint {
    pub(super) fn from_der(certificate: &CertificateDer<'_>) -> Self {
        let mut hash = [0; 32];
        hash.copy_from_slice(digest(&SHA256, certificate.as_ref()).as_ref());
        Self(hash)
    }

    fn to_base64(self) -> String {
        STANDARD.encode(self.0)
    }

    /// Formats the fingerprint as colon-separated hexadecimal, as common tools do.
    pub(super) fn to_hex(self) -> String {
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
    /// Whether an administrator registered it, so that it does not depend on the user's password.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    by_administrator: bool,
    /// Whether a login has shown that a trusted CA issued it.
    #[serde(skip_serializing_if = "std::ops::Not::not")]
    has_trusted_issuer: bool,
    #[serde(skip_serializing_if = "PasswordGeneration::is_first")]
    password_generation: PasswordGeneration,
}

impl RegisteredCertificate {
    pub(super) fn has_fingerprint(&self, fingerprint: &Fingerprint) -> bool {
        self.kind == KIND && self.fingerprint == fingerprint.to_base64()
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
pub(super) struct FingerprintCache(Mutex<CacheState>);

#[derive(Default)]
struct CacheState {
    index: Option<Arc<FingerprintIndex>>,
    /// The number of invalidations so far.
    generation: u64,
}

/// Maps fingerprints to credentials. `None` marks a certificate that is registered for several
/// accounts, which concurrent registrations can cause. Such a certificate authenticates nobody.
type FingerprintIndex = HashMap<String, Option<(AccountId, CredentialId)>>;

impl FingerprintCache {
    pub(super) fn invalidate(&self) {
        let mut state = self.0.lock();
        state.index = None;
        state.generation += 1;
    }

    pub(super) fn find(
        &self,
        directory: &dyn DirectoryAccess,
        fingerprint: &Fingerprint,
    ) -> Option<(AccountId, CredentialId)> {
        let (index, generation) = {
            let state = self.0.lock();
            (state.index.clone(), state.generation)
        };
        let index = index.unwrap_or_else(|| {
            let read = Arc::new(read(directory));
            let mut state = self.0.lock();
            if state.generation == generation {
                state.index = Some(read.clone());
            }
            read
        });
        index.get(&fingerprint.to_base64()).copied().flatten()
    }
}

/// Returns the certificates among the credentials whose keys begin with `prefix`.
fn registered(
    directory: &dyn DirectoryAccess,
    prefix: &[u8],
) -> impl Iterator<Item = ((AccountId, CredentialId), RegisteredCertificate)> + use<> {
    let certificate = |(key, text): (Vec<u8>, Arc<str>)| {
        let of = credential::parse_random_key(&key)?;
        let stored: RegisteredCertificate = serde_json::from_str(&text).ok()?;
        (stored.kind == KIND).then_some((of, stored))
    };
    directory.documents(DocumentSpace::Credential, prefix).into_iter().filter_map(certificate)
}

fn read(directory: &dyn DirectoryAccess) -> FingerprintIndex {
    let mut index = FingerprintIndex::new();
    for (found, certificate) in registered(directory, &[]) {
        let stored = index.entry(certificate.fingerprint).or_insert(Some(found));
        if stored.is_some_and(|(account, _)| account != found.0) {
            tracing::error!(
                target: "error", account = %found.0.0,
                "a client certificate is registered for several accounts and is rejected until \
                 only one has it"
            );
            *stored = None;
        }
    }
    index
}

/// Returns whether a credential document is a registered certificate.
pub(crate) fn is_certificate(text: &str) -> bool {
    serde_json::from_str::<RegisteredCertificate>(text).is_ok_and(|stored| stored.kind == KIND)
}

/// Returns whether a credential document is a certificate that does not depend on the password.
pub(crate) fn is_registered_by_administrator(text: &str) -> bool {
    serde_json::from_str::<RegisteredCertificate>(text).is_ok_and(|stored| stored.by_administrator)
}

impl ClientCertificates {
    /// Returns the registered certificates of an account.
    pub(crate) fn for_account(
        &self,
        account: AccountId,
    ) -> Vec<(CredentialId, RegisteredCertificate)> {
        let of = registered(&*self.ctx.directory, account.0.as_bytes());
        of.map(|((_, id), stored)| (id, self.with_effective_end(account, stored))).collect()
    }

    /// Returns when a change of the owner's password has ended a registration.
    pub(super) fn outdated_since(
        &self,
        account: AccountId,
        stored: &RegisteredCertificate,
    ) -> Option<Timestamp> {
        let since = self.ctx.outdated_since(account, stored.password_generation);
        since.filter(|_| !stored.by_administrator)
    }

    /// Remembers that a registered certificate has a trusted issuer, and requires that from then on.
    /// Otherwise a client could evade the revocation check by omitting an intermediate CA.
    pub(super) async fn check_issuer_is_kept(
        &self,
        account: AccountId,
        id: CredentialId,
        is_trusted: bool,
    ) -> Result<(), AuthError> {
        let stored: RegisteredCertificate = (self.ctx.credential(account, id))
            .ok_or_else(|| verify::certificate_error("it is no longer registered"))?;
        if stored.has_trusted_issuer && !is_trusted {
            return Err(verify::certificate_error(
                "its chain no longer leads to a trusted CA, so its revocation cannot be checked",
            ));
        }
        let directory = &self.ctx.directory;
        let can_write = directory.is_writable() && directory.supports(Feature::CertificateIssuer);
        if is_trusted && !stored.has_trusted_issuer && can_write {
            let stored = RegisteredCertificate { has_trusted_issuer: true, ..stored };
            let change =
                Change::All(Vec::from_iter(credential::put_credential(account, id, Some(&stored))));
            if let Err(error) =
                directory.change(Actor::System("authentication".to_owned()), change).await
            {
                tracing::debug!(target: "debug", %error, "cannot record a certificate's issuer");
            }
        }
        Ok(())
    }

    fn with_effective_end(
        &self,
        account: AccountId,
        stored: RegisteredCertificate,
    ) -> RegisteredCertificate {
        let outdated = self.outdated_since(account, &stored).map(|Timestamp(at)| at);
        RegisteredCertificate { ends: outdated.into_iter().chain(stored.ends).min(), ..stored }
    }

    /// Returns the registered certificates of all accounts.
    pub(crate) fn all(&self) -> Vec<((AccountId, CredentialId), RegisteredCertificate)> {
        let all = registered(&*self.ctx.directory, &[]);
        all.map(|(ids, stored)| (ids, self.with_effective_end(ids.0, stored))).collect()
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
        registrar: Registrar,
    ) -> Result<CredentialId, ChangeError> {
        let invalid = |text: String| ChangeError::from(ChangeRefusedError::Invalid(text));
        let der = CertificateDer::from_pem_slice(certificate)
            .unwrap_or_else(|_| CertificateDer::from(certificate.to_vec()));
        let summary = verify::summarise(&der)
            .map_err(|_| invalid("this is not a certificate in PEM or DER format".to_owned()))?;
        let other_names = match (verify::map_to_account(&*self.ctx.directory, &der), registrar) {
            (Ok(named), _) if named.id == account => None,
            (Err(AuthError::NotMapped(_)), Registrar::Administrator) => None,
            (Err(AuthError::NotMapped(_)), Registrar::Owner) => Some(
                "the certificate does not contain your login name or email address; ask an \
                 administrator to register it for you",
            ),
            _ => Some(
                "the certificate identifies another user or several users; use one that \
                 identifies only this user",
            ),
        };
        if let Some(problem) = other_names {
            return Err(invalid(problem.to_owned()));
        }
        let fingerprint = Fingerprint::from_der(&der);
        let directory = &self.ctx.directory;
        if read(&**directory).contains_key(&fingerprint.to_base64()) {
            return Err(invalid(
                "the certificate is already registered; remove it first".to_owned(),
            ));
        }
        if self.for_account(account).len() >= MAX_PER_ACCOUNT {
            return Err(invalid(format!(
                "an account can have at most {MAX_PER_ACCOUNT} certificates"
            )));
        }
        let Timestamp(registered) = self.ctx.now();
        let label = label.chars().filter(|c| !c.is_control()).take(MAX_LABEL_CHARS).collect();
        let kind = KIND.to_owned();
        let fingerprint = fingerprint.to_base64();
        let (subject, ends) = (summary.subject, Some(summary.not_after));
        let stored = RegisteredCertificate {
            kind,
            fingerprint,
            label,
            subject,
            registered,
            ends,
            has_trusted_issuer: false,
            by_administrator: registrar == Registrar::Administrator,
            password_generation: self.ctx.password_generation(account),
        };
        let id = CredentialId(posthouse_directory::new_id());
        let change = credential::put_credential(account, id, Some(&stored))
            .ok_or_else(|| invalid("cannot encode the certificate record".to_owned()))?;
        directory.change(actor, change).await?;
        self.invalidate_registry();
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
        if !self.for_account(account).iter().any(|(existing, _)| *existing == id) {
            return Ok(false);
        }
        let key = credential::document_key(account, id);
        let change = Change::PutDocument { space: DocumentSpace::Credential, key, value: None };
        self.ctx.directory.change(actor, change).await.map(|()| true)
    }
}
