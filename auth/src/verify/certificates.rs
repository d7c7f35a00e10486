//! Authentication with a client certificate (EXTERNAL, RFC 4422 appendix A).
//!
//! The handshake proves only that the client holds the certificate's private key. It accepts any
//! certificate, so that a client with an invalid one can still use another mechanism and the log
//! can explain the problem. At login, a certificate is accepted if it is registered for a user, or
//! if it was issued by a trusted CA and names a user. Neither may have been revoked by a trusted CA.

mod registry;
mod revocation;
#[cfg(test)]
mod tests;
mod trusted_cas;
mod verify;

use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use posthouse_directory::{Account, AccountId, key};

use registry::{Fingerprint, FingerprintCache};
pub use registry::{RegisteredCertificate, Registrar};
pub(crate) use registry::{is_certificate, is_registered_by_administrator};
pub use revocation::RevocationStatus;
use rustls_pki_types::CertificateDer;
pub use trusted_cas::TrustedCa;

use crate::{
    AuthError, ClientChain, CredentialId, LoginOrigin, ServerTls, blocking_pool::BlockingPool,
    context::AuthContext, error::escaped, tls::ClientAuth,
};
use revocation::RevocationLists;
use verify::CaVerifier;

/// A node's state for client certificate authentication.
pub(crate) struct ClientCertificates {
    ctx: Arc<AuthContext>,
    cas: RwLock<ConfiguredCas>,
    registry: FingerprintCache,
    revocation_lists: RevocationLists,
    /// The TLS configurations of the listeners.
    listeners: Mutex<Vec<ServerTls>>,
}

/// The trusted CAs from the setting.
#[derive(Default)]
struct ConfiguredCas {
    /// The PEM text from which the verifier was built.
    pem: String,
    /// The verifier, or `None` if no CA is configured or the CAs are unusable.
    verifier: Option<Arc<CaVerifier>>,
}

impl ConfiguredCas {
    /// Rebuilds the verifier from a new PEM text. Returns `false` if the text is unchanged.
    fn update(&mut self, pem: &str) -> bool {
        let pem = pem.trim();
        if self.pem == pem {
            return false;
        }
        self.pem = pem.to_owned();
        let wanted = (!pem.is_empty()).then(|| CaVerifier::new(pem));
        self.verifier = wanted.and_then(|verifier| {
            let failed = |error: &String| {
                tracing::error!(target: "error", %error,
                    "cannot load the CAs for client certificates");
            };
            verifier.inspect_err(failed).ok().map(Arc::new)
        });
        true
    }
}

/// A certificate that names revocation lists, and the CAs that may have issued it.
struct RevocableCertificate {
    cas: Arc<CaVerifier>,
    chain: ClientChain,
    urls: Vec<String>,
}

impl RevocableCertificate {
    fn new(cas: Arc<CaVerifier>, chain: ClientChain) -> Option<Arc<Self>> {
        let urls = verify::distribution_points(chain.split()?.0);
        (!urls.is_empty()).then(|| Arc::new(Self { cas, chain, urls }))
    }
}

impl ClientCertificates {
    pub(crate) fn new(ctx: Arc<AuthContext>) -> Self {
        let (cas, registry) = (RwLock::default(), FingerprintCache::default());
        Self {
            ctx,
            cas,
            registry,
            revocation_lists: RevocationLists::default(),
            listeners: Mutex::default(),
        }
    }

    /// Invalidates the fingerprint cache after a credential change.
    pub(crate) fn invalidate_registry(&self) {
        self.registry.invalidate();
    }

    /// Applies the current settings to the verifier and the listeners.
    pub(crate) fn apply_settings(&self) {
        let enabled = self.ctx.directory.flag(key::CLIENT_CERTIFICATES);
        let pem = if enabled { self.ctx.directory.text(key::CLIENT_CAS) } else { String::new() };
        self.cas.write().update(&pem);
        let auth = match (enabled, &self.cas.read().verifier) {
            (false, _) => ClientAuth::Off,
            (true, None) => ClientAuth::Any(Vec::new()),
            (true, Some(ours)) => ClientAuth::Any(ours.verifier.root_hint_subjects().to_vec()),
        };
        for tls in self.listeners.lock().iter() {
            tls.set_client_auth(&auth);
        }
    }

    /// Returns whether certificate authentication is possible on this connection.
    pub(crate) fn can_authenticate(&self, origin: &LoginOrigin) -> bool {
        origin.certificate.is_some() && self.ctx.directory.flag(key::CLIENT_CERTIFICATES)
    }

    /// Returns the account that the client's certificate identifies, and the credential id if the
    /// certificate is registered.
    pub(crate) fn authenticate(
        &self,
        origin: &LoginOrigin,
    ) -> Result<(Arc<Account>, Option<CredentialId>), CertificateLoginError> {
        let none = || verify::certificate_error("the client did not present one");
        let chain = origin
            .certificate
            .as_ref()
            .ok_or_else(none)
            .map_err(CertificateLoginError::without_account)?;
        let (leaf, _) =
            chain.split().ok_or_else(none).map_err(CertificateLoginError::without_account)?;
        match self.find_registered(&Fingerprint::from_der(leaf)) {
            Some((account, id, stored)) => {
                let failed =
                    |reason| CertificateLoginError { reason, account: Some(account.clone()) };
                if self.outdated_since(account.id, &stored).is_some() {
                    let by_ca = self.authenticate_by_ca(origin, leaf);
                    return Ok((by_ca.map_err(|_| failed(AuthError::OutdatedCredential))?, None));
                }
                verify::check_validity_period(leaf, self.ctx.now()).map_err(failed)?;
                Ok((account, Some(id)))
            }
            None => Ok((
                self.authenticate_by_ca(origin, leaf)
                    .map_err(CertificateLoginError::without_account)?,
                None,
            )),
        }
    }

    /// Checks a certificate of a trusted CA against the first usable revocation list that it names.
    /// If it names some and none is usable, it is rejected.
    pub(crate) async fn check_revocation(
        &self,
        origin: &LoginOrigin,
        registered: Option<(AccountId, CredentialId)>,
        pool: &BlockingPool,
    ) -> Result<(), AuthError> {
        let cas = self.cas.read().verifier.clone();
        let Some((cas, chain)) = cas.zip(origin.certificate.clone()) else { return Ok(()) };
        let Some(issued) = RevocableCertificate::new(cas, chain) else { return Ok(()) };
        // Users can register certificates that they made themselves. Their URLs are never fetched.
        let is_trusted = self.is_trusted(&issued, pool).await?;
        if let Some((account, id)) = registered {
            self.check_issuer_is_kept(account, id, is_trusted).await?;
        }
        if is_trusted && self.is_revoked(&issued, pool).await? {
            return Err(verify::certificate_error("its CA has revoked it"));
        }
        Ok(())
    }

    /// See [`crate::Authenticator::revocation_status`].
    pub(crate) async fn revocation_status(
        &self,
        chain: &[CertificateDer<'static>],
        pool: &BlockingPool,
    ) -> RevocationStatus {
        // The CAs also apply while client certificates are not requested.
        let cas = CaVerifier::new(&self.ctx.directory.text(key::CLIENT_CAS)).ok().map(Arc::new);
        let issued = cas
            .zip(ClientChain::new(chain))
            .and_then(|(cas, chain)| RevocableCertificate::new(cas, chain));
        let Some(issued) = issued else { return RevocationStatus::Unchecked };
        if self.is_trusted(&issued, pool).await != Ok(true) {
            return RevocationStatus::Unchecked;
        }
        match self.is_revoked(&issued, pool).await {
            Ok(false) => RevocationStatus::NotRevoked,
            Ok(true) => RevocationStatus::Revoked,
            Err(_) => RevocationStatus::Unchecked,
        }
    }

    async fn is_trusted(
        &self,
        issued: &Arc<RevocableCertificate>,
        pool: &BlockingPool,
    ) -> Result<bool, AuthError> {
        let (issued, now) = (issued.clone(), self.ctx.now());
        let check = pool.run(move || issued.cas.is_issuer_of(&issued.chain, now));
        check.await.map_err(|_| AuthError::Busy)
    }

    /// Asks the first usable revocation list that a trusted certificate names.
    async fn is_revoked(
        &self,
        issued: &Arc<RevocableCertificate>,
        pool: &BlockingPool,
    ) -> Result<bool, AuthError> {
        let mut problems = Vec::new();
        for url in &issued.urls {
            let is_revoked = match self.revocation_lists.get(&self.ctx, url).await {
                Ok(list) => {
                    let (issued, now) = (issued.clone(), self.ctx.now());
                    let check = pool.run(move || issued.cas.is_revoked(&issued.chain, &list, now));
                    check.await.map_err(|_| AuthError::Busy)?
                }
                Err(error) => Err(error),
            };
            match is_revoked {
                Ok(is_revoked) => return Ok(is_revoked),
                Err(error) => problems.push(format!("{}: {error}", escaped(url))),
            }
        }
        let text = format!("none of its revocation lists is usable ({})", problems.join("; "));
        Err(verify::certificate_error(&text))
    }

    fn authenticate_by_ca(
        &self,
        origin: &LoginOrigin,
        leaf: &CertificateDer<'static>,
    ) -> Result<Arc<Account>, AuthError> {
        let cas = self.cas.read().verifier.clone();
        let unknown =
            || verify::certificate_error("it is not registered, and no trusted CA is configured");
        let cas = cas.ok_or_else(unknown)?;
        let chain = origin.certificate.as_ref().ok_or_else(unknown)?;
        cas.check(chain, self.ctx.now())?;
        verify::map_to_account(&*self.ctx.directory, leaf)
    }

    /// Returns the account and credential id if the certificate is registered.
    fn find_registered(
        &self,
        fingerprint: &Fingerprint,
    ) -> Option<(Arc<Account>, CredentialId, RegisteredCertificate)> {
        let (account, id) = self.registry.find(&*self.ctx.directory, fingerprint)?;
        // The cache may be stale, so the current document is checked.
        let stored: RegisteredCertificate = self.ctx.credential(account, id)?;
        if !stored.has_fingerprint(fingerprint) {
            return None;
        }
        Some((self.ctx.directory.account(account)?, id, stored))
    }
}

/// A failed certificate login, with the account if it is known.
pub(crate) struct CertificateLoginError {
    pub(crate) reason: AuthError,
    pub(crate) account: Option<Arc<Account>>,
}

impl CertificateLoginError {
    fn without_account(reason: AuthError) -> Self {
        Self { reason, account: None }
    }
}

impl ClientCertificates {
    /// Makes the listeners that use `tls` request client certificates whenever the settings enable
    /// them.
    pub(crate) fn register_tls_listener(&self, tls: ServerTls) {
        self.listeners.lock().push(tls);
        self.apply_settings();
    }
}
