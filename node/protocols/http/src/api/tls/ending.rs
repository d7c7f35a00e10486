//! The warning about an expiring certificate, which the web UI and the notification mail share.

use posthouse_auth::{Authenticator, Presented};
use posthouse_directory::{Directory, key};

use super::{CLIENT_AUTHORITY, CLIENT_CERTIFICATE, KeyPair};

/// A warning that the certificate presented to clients expires soon or has expired.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Ending {
    /// See [`CertificateInfo::expiry_urgency`].
    pub urgency: u8,
    /// Whether clients are about to reject the certificate.
    pub grave: bool,
    /// The warning text.
    pub message: String,
    /// The remedy, which depends on where the certificate comes from.
    pub remedy: String,
}

impl Ending {
    /// Returns `None` if the certificate does not expire soon. `now` is in seconds since the Unix
    /// epoch.
    pub fn of(
        shown: &Presented,
        directory: &Directory,
        auth: &Authenticator,
        now: i64,
    ) -> Option<Self> {
        let urgency = shown.urgency(now)?;
        let (grave, message) = shown.notice(urgency, now);
        let kept = |name: &str| {
            let pair = auth.secret(name).and_then(|bytes| KeyPair::from_bytes(&bytes).ok())?;
            Presented::read(pair.certificate.as_bytes()).ok()
        };
        let is_given =
            kept(CLIENT_CERTIFICATE).is_some_and(|it| it.fingerprint == shown.fingerprint);
        let is_own = || kept(CLIENT_AUTHORITY).is_some_and(|it| it.issuer == shown.issuer);
        let remedy = match () {
            () if is_given && directory.flag(key::ACME) => {
                "Another one is ordered by itself. The page Certificate says what is in the way."
            }
            () if is_given => {
                "Get a new one from the authority, and give it on the page Certificate or by posthouse certificate set."
            }
            () if is_own() => {
                "The node makes another one by itself. Its log says what is in the way."
            }
            () => {
                "Put a new one into the files custom-cert.pem and custom-key.pem of this node, in the folder tls of its data folder."
            }
        };
        Some(Self { urgency, grave, message, remedy: remedy.to_owned() })
    }
}
