//! Signing on with a client certificate (EXTERNAL, RFC 4422 appendix A).
//!
//! The handshake proves only that the client has the key of the certificate that it shows; any certificate will do there, so
//! that a client with a wrong one can still sign on otherwise and the log can say what is wrong with it. At the sign-on a
//! certificate is believed if it is registered for a user, or if an authority of ours made it and it names a user.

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

/// What a node knows of client certificates.
pub(crate) struct Certificates {
    ground: Arc<Ground>,
    authorities: RwLock<Configured>,
    registry: Registry,
    /// TLS of our listeners.
    listeners: Mutex<Vec<ServerTls>>,
}

/// The authorities of the setting.
#[derive(Default)]
struct Configured {
    /// What they were made from.
    pem: String,
    /// `None`: there are none, or they cannot be used.
    made: Option<Arc<Authorities>>,
}

impl Configured {
    /// Takes another text into use; false if it is the same.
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

    /// Credentials changed.
    pub(crate) fn forget(&self) {
        self.registry.forget();
    }

    /// Takes the settings into use.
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

    /// Whether a certificate may sign on over a connection.
    pub(crate) fn may_sign_on(&self, origin: &Origin) -> bool {
        origin.certificate.is_some() && self.ground.people.flag(key::CLIENT_CERTIFICATES)
    }

    /// Who the client's certificate says it is.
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

    /// Whose certificate this is, if it is registered.
    fn registered(&self, fingerprint: &Fingerprint) -> Option<(Arc<Account>, CredentialId)> {
        let (account, id) = self.registry.find(&*self.ground.people, fingerprint)?;
        // as of now, whatever was remembered
        let kept: RegisteredCertificate = self.ground.credential(account, id)?;
        if !kept.is(fingerprint) {
            return None;
        }
        Some((self.ground.people.account(account)?, id))
    }
}

/// A certificate that did not sign on, and whose it would have been.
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
    /// Lets listeners that use `tls` ask their clients for certificates while settings want it.
    pub(crate) fn follow_with(&self, tls: ServerTls) {
        self.listeners.lock().push(tls);
        self.follow();
    }
}
