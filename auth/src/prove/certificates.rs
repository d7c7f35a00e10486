//! Authentication with a client certificate (EXTERNAL, RFC 4422 appendix A).
//!
//! The handshake proves only that the client holds the certificate's private key. It accepts any
//! certificate, so that a client with an invalid one can still use another mechanism and the log
//! can explain the problem. At login, a certificate is accepted if it is registered for a user, or
//! if it was issued by a trusted CA and names a user.

mod judge;
mod registry;
#[cfg(test)]
mod tests;
mod trusted;

use std::sync::Arc;

use parking_lot::{Mutex, RwLock};
use posthouse_directory::{Account, key};

pub(crate) use registry::is_certificate;
use registry::{Fingerprint, Registry};
pub use registry::{RegisteredCertificate, Registrar};
pub use trusted::TrustedAuthority;

use crate::{CredentialId, Origin, Reason, ServerTls, ground::Ground, tls::ClientAuth};
use judge::Authorities;

/// A node's state for client certificate authentication.
pub(crate) struct Certificates {
    ground: Arc<Ground>,
    authorities: RwLock<Configured>,
    registry: Registry,
    /// The TLS configurations of the listeners.
    listeners: Mutex<Vec<ServerTls>>,
}

/// The trusted CAs from the setting.
#[derive(Default)]
struct Configured {
    /// The PEM text from which the verifier was built.
    pem: String,
    /// The verifier, or `None` if no CA is configured or the CAs are unusable.
    made: Option<Arc<Authorities>>,
}

impl Configured {
    /// Rebuilds the verifier from a new PEM text. Returns `false` if the text is unchanged.
    fn follow(&mut self, pem: &str) -> bool {
        let pem = pem.trim();
        if self.pem == pem {
            return false;
        }
        self.pem = pem.to_owned();
        let wanted = (!pem.is_empty()).then(|| Authorities::new(pem));
        self.made = wanted.and_then(|made| {
            let failed = |error: &String| {
                tracing::error!(target: "error", %error, "the authorities of client certificates cannot be used");
            };
            made.inspect_err(failed).ok().map(Arc::new)
        });
        true
    }
}

impl Certificates {
    pub(crate) fn new(ground: Arc<Ground>) -> Self {
        let (authorities, registry) = (RwLock::default(), Registry::default());
        Self { ground, authorities, registry, listeners: Mutex::default() }
    }

    /// Invalidates the fingerprint cache after a credential change.
    pub(crate) fn forget(&self) {
        self.registry.forget();
    }

    /// Applies the current settings to the verifier and the listeners.
    pub(crate) fn follow(&self) {
        let asked = self.ground.people.flag(key::CLIENT_CERTIFICATES);
        let pem =
            if asked { self.ground.people.text(key::CLIENT_AUTHORITIES) } else { String::new() };
        self.authorities.write().follow(&pem);
        let auth = match (asked, &self.authorities.read().made) {
            (false, _) => ClientAuth::Off,
            (true, None) => ClientAuth::Any(Vec::new()),
            (true, Some(ours)) => ClientAuth::Any(ours.verifier.root_hint_subjects().to_vec()),
        };
        for tls in self.listeners.lock().iter() {
            tls.ask_clients(&auth);
        }
    }

    /// Returns whether certificate authentication is possible on this connection.
    pub(crate) fn may_sign_on(&self, origin: &Origin) -> bool {
        origin.certificate.is_some() && self.ground.people.flag(key::CLIENT_CERTIFICATES)
    }

    /// Returns the account that the client's certificate identifies, and the credential id if the
    /// certificate is registered.
    pub(crate) fn whose(
        &self,
        origin: &Origin,
    ) -> Result<(Arc<Account>, Option<CredentialId>), Failed> {
        let none = || judge::refused("the client showed none");
        let chain = origin.certificate.as_ref().ok_or_else(none).map_err(Failed::early)?;
        let (own, _) = chain.split().ok_or_else(none).map_err(Failed::early)?;
        match self.registered(&Fingerprint::of(own)) {
            Some((account, id)) => {
                let failed = |reason| Failed { reason, account: Some(account.clone()) };
                judge::check_time(own, self.ground.now()).map_err(failed)?;
                Ok((account, Some(id)))
            }
            None => Ok((self.by_authority(origin, own).map_err(Failed::early)?, None)),
        }
    }

    fn by_authority(
        &self,
        origin: &Origin,
        own: &rustls_pki_types::CertificateDer<'static>,
    ) -> Result<Arc<Account>, Reason> {
        let authorities = self.authorities.read().made.clone();
        let unknown =
            || judge::refused("it is not registered, and there is no authority to believe");
        let authorities = authorities.ok_or_else(unknown)?;
        let chain = origin.certificate.as_ref().ok_or_else(unknown)?;
        authorities.check(chain, self.ground.now())?;
        judge::named(&*self.ground.people, own)
    }

    /// Returns the account and credential id if the certificate is registered.
    fn registered(&self, fingerprint: &Fingerprint) -> Option<(Arc<Account>, CredentialId)> {
        let (account, id) = self.registry.find(&*self.ground.people, fingerprint)?;
        // The cache may be stale, so the current document is checked.
        let kept: RegisteredCertificate = self.ground.credential(account, id)?;
        if !kept.is(fingerprint) {
            return None;
        }
        Some((self.ground.people.account(account)?, id))
    }
}

/// A failed certificate login, with the account if it is known.
pub(crate) struct Failed {
    pub(crate) reason: Reason,
    pub(crate) account: Option<Arc<Account>>,
}

impl Failed {
    fn early(reason: Reason) -> Self {
        Self { reason, account: None }
    }
}

impl Certificates {
    /// Makes the listeners that use `tls` request client certificates whenever the settings enable
    /// them.
    pub(crate) fn follow_with(&self, tls: ServerTls) {
        self.listeners.lock().push(tls);
        self.follow();
    }
}
