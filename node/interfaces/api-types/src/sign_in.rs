//! The two-factor policy, passkeys and the OpenID Connect provider.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// The users who must use two-factor authentication.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct TwoFactorPolicyInput {
    /// Whether the policy applies to all users.
    #[serde(default)]
    pub everyone: bool,
    /// Whether it applies to the users who have an administrative role.
    #[serde(default)]
    pub administrators: bool,
    /// The groups to whose direct and indirect members it applies.
    #[serde(default)]
    pub groups: Vec<Uuid>,
    /// The grace period in days, at most 365. It never postpones an existing requirement.
    pub grace_days: u32,
    /// Whether mail and calendar clients may still sign in with a Kerberos ticket.
    #[serde(default)]
    pub allow_kerberos: bool,
}

/// A user or group, and the end of its grace period.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct TwoFactorDeadline {
    /// The ID of the user or group.
    pub id: Uuid,
    /// Its name; empty for a deleted group.
    pub name: String,
    /// The end of the grace period, in milliseconds since the Unix epoch.
    pub enforced_from: u64,
}

/// The two-factor policy. Times are in milliseconds since the Unix epoch.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct TwoFactorPolicyView {
    /// From when all users need two factors; null if they do not.
    pub everyone: Option<u64>,
    /// From when administrators need two factors; null if they do not.
    pub administrators: Option<u64>,
    /// The groups whose members need two factors.
    pub groups: Vec<TwoFactorDeadline>,
    /// Whether mail and calendar clients may still sign in with a Kerberos ticket.
    pub allow_kerberos: bool,
    /// The first 500 enabled users to whom the policy applies and who have no second factor.
    pub unenrolled: Vec<TwoFactorDeadline>,
    /// The number of all such users.
    pub unenrolled_total: usize,
}

/// A registered passkey.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct PasskeyView {
    /// The ID of the passkey.
    pub id: Uuid,
    /// The name that its owner gave it.
    pub name: String,
    /// The host name at which it works.
    pub host: String,
    /// When it was registered, in milliseconds since the Unix epoch.
    pub created: u64,
}

/// The settings of the OpenID Connect provider, apart from the client secret.
#[derive(Clone, Serialize, Deserialize, ToSchema)]
#[serde(default, deny_unknown_fields)]
pub struct OidcSettings {
    /// The name on the sign-in button.
    pub name: String,
    /// Whether users can sign in. A trial sign-in works regardless.
    pub enabled: bool,
    /// The issuer URL, exactly as the provider states it.
    pub issuer: String,
    /// The client ID (application ID).
    pub client_id: String,
    /// The CAs of the provider's certificate in PEM format; empty for the system's CAs.
    pub ca: String,
    /// The scopes to request, separated by spaces.
    pub scopes: String,
    /// The claim that identifies a user permanently.
    pub subject_claim: String,
    /// The claim that is matched against login names at a user's first sign-in.
    pub login_claim: String,
    /// Whether the provider requires a second factor for every sign-in.
    pub enforces_mfa: bool,
    /// The audience of the access tokens of mail clients; empty to accept none.
    pub mail_audience: String,
    /// The scope that the access tokens of mail clients must have.
    pub mail_scope: String,
}

impl Default for OidcSettings {
    fn default() -> Self {
        Self {
            name: "OpenID Connect".to_owned(),
            enabled: false,
            issuer: String::new(),
            client_id: String::new(),
            ca: String::new(),
            scopes: "openid profile email".to_owned(),
            subject_claim: "sub".to_owned(),
            login_claim: "email".to_owned(),
            enforces_mfa: false,
            mail_audience: String::new(),
            mail_scope: String::new(),
        }
    }
}

/// The OpenID Connect provider. The client secret is never returned.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct OidcProviderView {
    /// Whether a provider is configured. If not, `settings` holds the defaults.
    pub configured: bool,
    /// The settings.
    pub settings: OidcSettings,
    /// The redirect URIs to register at the provider.
    pub redirect_uris: Vec<String>,
}

/// New settings of the OpenID Connect provider.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OidcProviderInput {
    /// The settings.
    pub settings: OidcSettings,
    /// The client secret; empty for a public client. If it is omitted, the stored secret is kept,
    /// provided that the issuer is unchanged.
    #[schema(format = Password)]
    pub client_secret: Option<String>,
}

/// The identity provider's user who may sign in to an account.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct OidcLinkInput {
    /// The value of the user's subject claim.
    pub subject: String,
}
