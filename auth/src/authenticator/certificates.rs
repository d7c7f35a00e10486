//! Client certificate management for the web UI and the CLI.

use posthouse_directory::{AccountId, Actor, ChangeError};
use rustls_pki_types::CertificateDer;

use crate::{
    Authenticator, CredentialId, RegisteredCertificate, Registrar, RevocationStatus, ServerTls,
    TrustedCa,
};

impl Authenticator {
    /// Makes the listeners that use `tls` request client certificates whenever the settings enable
    /// them.
    pub fn register_tls_listener(&self, tls: ServerTls) {
        self.inner.certificates.register_tls_listener(tls);
    }

    /// Returns the registered certificates of an account.
    pub fn certificates(&self, account: AccountId) -> Vec<(CredentialId, RegisteredCertificate)> {
        self.inner.certificates.for_account(account)
    }

    /// Returns the registered certificates of all accounts.
    pub fn all_certificates(&self) -> Vec<((AccountId, CredentialId), RegisteredCertificate)> {
        self.inner.certificates.all()
    }

    /// Registers a certificate (PEM or DER) for an account. Anyone who holds its private key can
    /// then authenticate as that account.
    pub async fn register_certificate(
        &self,
        actor: Actor,
        account: AccountId,
        certificate: &[u8],
        label: &str,
        by: Registrar,
    ) -> Result<CredentialId, ChangeError> {
        self.inner.certificates.register(actor, account, certificate, label, by).await
    }

    /// Removes a registered certificate and ends the sessions that were authenticated with it.
    /// Returns `false` if the id is unknown.
    pub async fn remove_certificate(
        &self,
        actor: Actor,
        account: AccountId,
        id: CredentialId,
    ) -> Result<bool, ChangeError> {
        self.inner.certificates.remove(actor, account, id).await
    }

    /// Checks whether a trusted CA has revoked the first certificate of `chain`. Other CAs are not
    /// asked, because whoever sends a certificate could choose one that reports when it is read.
    pub async fn revocation_status(&self, chain: &[CertificateDer<'static>]) -> RevocationStatus {
        self.inner.certificates.revocation_status(chain, &self.inner.kerberos_pool).await
    }

    /// Returns the CAs that are trusted to issue client certificates.
    pub fn trusted_cas(&self) -> Vec<TrustedCa> {
        self.inner.certificates.trusted_cas()
    }

    /// Trusts the CAs in a PEM text to issue client certificates. Anyone who controls one of them
    /// can authenticate as any user.
    pub async fn trust_cas(&self, actor: Actor, pem: &str) -> Result<(), ChangeError> {
        self.inner.certificates.trust_cas(actor, pem).await
    }

    /// Removes a trusted CA. Its sessions end within an hour. Returns `false` if the CA was not
    /// trusted.
    pub async fn distrust_ca(&self, actor: Actor, fingerprint: &str) -> Result<bool, ChangeError> {
        self.inner.certificates.distrust_ca(actor, fingerprint).await
    }
}
