//! Web sign-in with OpenID Connect, by the authorization code flow with PKCE (RFC 7636).

use std::sync::Arc;

use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use posthouse_directory::{Account, AccountId};
use posthouse_net::percent;
use ring::digest::{SHA256, digest};
use serde::{Deserialize, Serialize};
use serde_json::{Map, Value};
use zeroize::Zeroizing;

use crate::{
    AuthError, Authenticator, DeviceKind, Identity, LoginOrigin, Mechanism, OidcLink, OidcProvider,
    verify::oidc::{Claims, client::Metadata, rejected},
};

const FLOW_PURPOSE: &str = "OpenID Connect flow";

/// What a browser asks for when it starts a sign-in.
#[derive(Serialize, Deserialize)]
pub struct OidcRequest {
    pub redirect_uri: String,
    pub device: DeviceKind,
    /// The administrator who is testing the configuration, if this is a trial.
    pub trial_by: Option<AccountId>,
}

/// A sign-in in progress. The browser keeps it in an encrypted cookie.
#[derive(Serialize, Deserialize)]
pub struct OidcFlow {
    pub request: OidcRequest,
    state: String,
    nonce: String,
    verifier: String,
}

/// The outcome of a trial sign-in.
pub struct OidcTrial {
    pub claims: Map<String, Value>,
    pub subject: Option<String>,
    pub is_multi_factor: bool,
    /// The account that a real sign-in would open, or the reason why there is none.
    pub account: Result<Arc<Account>, AuthError>,
}

fn random_text() -> String {
    URL_SAFE_NO_PAD.encode(rand::random::<[u8; 32]>())
}

impl Authenticator {
    /// Returns the identity provider, whether it is enabled or not.
    pub fn oidc_provider(&self) -> Option<OidcProvider> {
        self.inner.oidc_provider()
    }

    /// Checks that a provider publishes usable metadata and keys.
    pub async fn check_oidc_provider(&self, provider: &OidcProvider) -> Result<(), String> {
        Metadata::fetch(provider).await.map(drop)
    }

    /// Returns the provider's user who is linked to an account.
    pub fn oidc_subject(&self, account: AccountId) -> Option<String> {
        self.inner.linked_subject(&self.oidc_provider()?, account).ok()?
    }

    /// Returns the accounts that have this link.
    pub fn linked_accounts(&self, link: &OidcLink) -> Vec<AccountId> {
        self.inner.linked_accounts(link)
    }

    fn provider_for(&self, request: &OidcRequest) -> Result<OidcProvider, AuthError> {
        let provider = self.oidc_provider().filter(|it| it.enabled || request.trial_by.is_some());
        provider.ok_or_else(|| AuthError::NotAvailable(Mechanism::OpenId.name().to_owned()))
    }

    /// Returns the URL to which the browser must go, and the encrypted [`OidcFlow`].
    pub async fn start_oidc(&self, request: OidcRequest) -> Result<(String, String), AuthError> {
        let provider = self.provider_for(&request)?;
        let endpoint = &self.inner.oidc_metadata(&provider).await?.authorization_endpoint;
        let flow = OidcFlow {
            request,
            state: random_text(),
            nonce: random_text(),
            verifier: random_text(),
        };
        let query = percent::encode_pairs(&[
            ("response_type", "code"),
            ("client_id", &provider.client_id),
            ("redirect_uri", &flow.request.redirect_uri),
            ("scope", &provider.scopes),
            ("state", &flow.state),
            ("nonce", &flow.nonce),
            ("code_challenge", &URL_SAFE_NO_PAD.encode(digest(&SHA256, flow.verifier.as_bytes()))),
            ("code_challenge_method", "S256"),
        ]);
        let separator = if endpoint.contains('?') { '&' } else { '?' };
        Ok((format!("{endpoint}{separator}{query}"), self.inner.seal_token(FLOW_PURPOSE, &flow)))
    }

    /// Decrypts the flow to which the provider's response with `state` belongs.
    pub fn resume_oidc(
        &self,
        sealed: &str,
        state: &str,
        origin: &LoginOrigin,
    ) -> Result<OidcFlow, AuthError> {
        let flow = self.inner.open_token::<OidcFlow>(FLOW_PURPOSE, sealed);
        flow.filter(|flow| flow.state == state).ok_or_else(|| {
            let reason = rejected("the sign-in has timed out, or was not started in this browser");
            self.inner.record_unnamed_failure(reason, Mechanism::OpenId, origin)
        })
    }

    /// Redeems the code and verifies the ID token.
    async fn redeem(
        &self,
        flow: &OidcFlow,
        code: &str,
    ) -> Result<(OidcProvider, Claims), AuthError> {
        let (inner, provider) = (&self.inner, self.provider_for(&flow.request)?);
        let secret = self.unseal(OidcProvider::SECRET_CONTEXT, &provider.sealed_secret);
        let secret = secret.and_then(|secret| String::from_utf8(secret).ok()).map(Zeroizing::new);
        let mut form = vec![
            ("grant_type", "authorization_code"),
            ("code", code),
            ("client_id", &provider.client_id),
            ("redirect_uri", &flow.request.redirect_uri),
            ("code_verifier", &flow.verifier),
        ];
        form.extend(secret.as_ref().map(|secret| ("client_secret", secret.as_str())));
        let token = inner.oidc_metadata(&provider).await?.redeem(&form, &provider.ca).await?;
        let (claims, _) = inner.verify_signature(&provider, &token).await?;
        claims.check(&provider.issuer, &provider.client_id, inner.now())?;
        claims.check_request(&provider.client_id, &flow.nonce)?;
        // The provider should refuse a second use of the code, but the flow does not rely on that.
        if !inner.consume_token(&inner.used_values, &flow.nonce).await {
            return Err(rejected("the sign-in was replayed"));
        }
        Ok((provider, claims))
    }

    /// Completes a sign-in with the code that the provider has given to the browser.
    pub async fn finish_oidc(
        &self,
        flow: &OidcFlow,
        code: &str,
        origin: &LoginOrigin,
    ) -> Result<Identity, AuthError> {
        let (inner, mechanism) = (&self.inner, Mechanism::OpenId);
        let redeemed = self.redeem(flow, code).await;
        let (provider, claims) =
            redeemed.map_err(|reason| inner.record_unnamed_failure(reason, mechanism, origin))?;
        let account = inner.match_account(&provider, &claims).ok().map(|found| found.account);
        let result = inner.admit_token_user(&provider, &claims, mechanism, origin).await;
        inner.record_outcome(result, account, mechanism, origin)
    }

    /// Completes a trial sign-in, which neither links an account nor starts a session.
    pub async fn finish_oidc_trial(
        &self,
        flow: &OidcFlow,
        code: &str,
    ) -> Result<OidcTrial, AuthError> {
        let (provider, claims) = self.redeem(flow, code).await?;
        Ok(OidcTrial {
            subject: claims.text(&provider.subject_claim).map(str::to_owned),
            is_multi_factor: provider.enforces_mfa || claims.is_multi_factor(),
            account: self.inner.match_account(&provider, &claims).map(|found| found.account),
            claims: claims.0,
        })
    }
}
