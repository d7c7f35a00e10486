//! OpenID Connect: the stored configuration, and the validation of the provider's tokens.

pub(crate) mod client;
pub(crate) mod jwt;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Document, DocumentSpace};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use uuid::Uuid;

use crate::{AuthError, error::escaped};

/// The tolerated difference between the clocks of the provider and this node.
const MAX_CLOCK_SKEW_SECS: f64 = 120.0;

/// The identity provider of the cluster.
#[derive(Clone, Default, PartialEq, Eq, Serialize, Deserialize)]
#[serde(default)]
pub struct OidcProvider {
    /// The name on the sign-in button.
    pub name: String,
    /// Whether users can sign in. A trial sign-in works regardless.
    pub enabled: bool,
    /// The issuer identifier, which must equal the claim `iss`.
    pub issuer: String,
    pub client_id: String,
    /// The client secret, encrypted by the vault. It is empty for a public client.
    pub sealed_secret: Vec<u8>,
    /// The CAs of the provider's certificate in PEM format, or empty for the system's CAs.
    pub ca: String,
    /// The scopes to request, separated by spaces.
    pub scopes: String,
    /// The claim that identifies a user permanently.
    pub subject_claim: String,
    /// The claim whose value is matched against login names at a user's first sign-in.
    pub login_claim: String,
    /// Whether the provider requires a second factor for every sign-in.
    pub enforces_mfa: bool,
    /// The audience of the access tokens of mail clients.
    pub mail_audience: String,
    /// The scope that the access tokens of mail clients must have.
    pub mail_scope: String,
}

impl Document for OidcProvider {
    const SPACE: DocumentSpace = DocumentSpace::OidcProvider;
    type Key = Uuid;
}

impl OidcProvider {
    /// The key of the only document.
    pub const KEY: Uuid = Uuid::nil();
    /// The context under which the vault encrypts [`Self::sealed_secret`].
    pub const SECRET_CONTEXT: &'static str = "oidc.client_secret";

    pub(crate) fn accepts_mail_clients(&self) -> bool {
        self.enabled && !self.mail_audience.is_empty() && !self.mail_scope.is_empty()
    }

    /// Returns whether a user who is given a former user's name also gets the same subject. AD FS
    /// derives `sub` from the Windows account name.
    pub(crate) fn reuses_subjects(&self) -> bool {
        self.subject_claim == "sub"
            && self.issuer.trim_end_matches('/').to_ascii_lowercase().ends_with("/adfs")
    }

    pub(crate) fn discovery_url(&self) -> String {
        format!("{}/.well-known/openid-configuration", self.issuer.trim_end_matches('/'))
    }

    /// Returns the link for the user whose subject claim has this value.
    pub fn link(&self, subject: &str) -> OidcLink {
        let (issuer, claim) = (self.issuer.clone(), self.subject_claim.clone());
        OidcLink { issuer, claim, subject: subject.to_owned() }
    }
}

/// The provider's user who may sign in to an account. The link has no effect after the issuer or the
/// subject claim has changed.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct OidcLink {
    pub issuer: String,
    pub claim: String,
    pub subject: String,
}

impl Document for OidcLink {
    const SPACE: DocumentSpace = DocumentSpace::OidcLink;
    type Key = AccountId;
}

pub(crate) fn rejected(reason: impl Into<String>) -> AuthError {
    AuthError::Token(reason.into())
}

/// The claims of a token whose signature has been verified.
#[derive(Debug, Deserialize)]
pub(crate) struct Claims(pub(crate) Map<String, Value>);

impl Claims {
    pub(crate) fn text(&self, name: &str) -> Option<&str> {
        self.0.get(name)?.as_str().filter(|text| !text.is_empty())
    }

    /// Returns the values of a claim that is a string or an array of strings.
    fn list(&self, name: &str) -> Vec<&str> {
        match self.0.get(name) {
            Some(Value::Array(values)) => values.iter().filter_map(Value::as_str).collect(),
            _ => Vec::from_iter(self.text(name)),
        }
    }

    /// Checks the issuer, the audience and the validity period (RFC 7519 §4.1).
    pub(crate) fn check(
        &self,
        issuer: &str,
        audience: &str,
        now: Timestamp,
    ) -> Result<(), AuthError> {
        let actual = self.text("iss").unwrap_or_default();
        if actual != issuer {
            return Err(rejected(format!(
                "it is from another issuer or tenant: {}",
                escaped(actual)
            )));
        }
        let audiences = self.list("aud");
        if !audiences.contains(&audience) {
            let actual = escaped(&audiences.join(", "));
            return Err(rejected(format!("it is for another audience: {actual}")));
        }
        let (time, now) = (|name: &str| self.0.get(name)?.as_f64(), now.seconds() as f64);
        if time("exp").is_none_or(|expires| expires + MAX_CLOCK_SKEW_SECS <= now) {
            return Err(rejected("it has expired"));
        }
        if time("nbf").is_some_and(|start| start - MAX_CLOCK_SKEW_SECS > now) {
            return Err(rejected("it is not valid yet; check the clocks"));
        }
        Ok(())
    }

    /// Checks that an ID token responds to this client's request (OpenID Connect Core §3.1.3.7).
    pub(crate) fn check_request(&self, client_id: &str, nonce: &str) -> Result<(), AuthError> {
        if self.text("azp").is_some_and(|party| party != client_id) {
            return Err(rejected("it was issued to another client"));
        }
        if self.text("nonce") != Some(nonce) {
            return Err(rejected("it belongs to another sign-in"));
        }
        Ok(())
    }

    /// Returns whether an access token has a scope. An ID token has none. Entra ID omits the
    /// application's URI that precedes the scope in a request.
    pub(crate) fn has_scope(&self, required: &str) -> bool {
        let short = required.rsplit('/').next().unwrap_or(required);
        let has = |claim, scope| {
            self.list(claim).iter().flat_map(|text| text.split(' ')).any(|one| one == scope)
        };
        has("scope", required) || has("scp", required) || has("scp", short)
    }

    /// Returns whether the provider reports several factors (RFC 8176).
    pub(crate) fn is_multi_factor(&self) -> bool {
        self.list("amr").contains(&"mfa")
    }

    /// Returns the Windows security identifier of the user, if the provider sends it. The claim
    /// `sid` can also identify a session.
    pub(crate) fn windows_sid(&self) -> Option<&str> {
        let mut values = ["primarysid", "sid"].into_iter().filter_map(|claim| self.text(claim));
        values.find(|value| value.starts_with("S-1-5-21-"))
    }

    /// Returns the login name in `claim`. Users can often enter any email address at a provider, so
    /// an address counts only if the provider has verified it.
    pub(crate) fn login_name(&self, claim: &str) -> Result<&str, AuthError> {
        let name = self.text(claim).ok_or_else(|| rejected(format!("it has no claim {claim}")))?;
        if claim == "email" && self.0.get("email_verified") != Some(&Value::Bool(true)) {
            return Err(rejected(
                "the provider has not verified the email address; see Trust Email in Keycloak, or \
                 email_verified in the scope mapping of authentik",
            ));
        }
        Ok(name)
    }
}
