//! App passwords, two-factor authentication, lockouts and access rules.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// An app password. The password itself is shown only once, when it is created.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AppPasswordView {
    /// The ID of the app password.
    pub id: Uuid,
    /// The name of the app password.
    pub name: String,
    /// The services for which it is valid: `imap`, `pop3`, `smtp`, `ldap`, `dav`, `jmap`, `http`.
    /// An empty list means all except `http`.
    pub services: Vec<String>,
    /// The creation time, in milliseconds since the Unix epoch.
    pub created: u64,
    /// The time of the last use, which can lag by up to an hour.
    pub last_used: Option<u64>,
    /// The client address of the last use.
    pub last_address: Option<String>,
    /// The service of the last use.
    pub last_service: Option<String>,
}

/// A user's credentials other than the account password.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct CredentialsView {
    /// The app passwords, newest first.
    pub app_passwords: Vec<AppPasswordView>,
    /// Whether the web UI requires a second factor.
    pub totp: bool,
    /// The number of unused recovery codes.
    pub recovery_codes: usize,
    /// The passkeys, oldest first.
    #[serde(default)]
    pub passkeys: Vec<crate::PasskeyView>,
    /// The identity provider's user who may sign in to the account.
    pub oidc_subject: Option<String>,
}

/// An app password to create.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AppPasswordInput {
    /// A name, such as that of the device.
    pub name: String,
    /// The services for which it is valid: `imap`, `pop3`, `smtp`, `ldap`, `dav`, `jmap`, `http`.
    /// An empty list means all except `http`.
    #[serde(default)]
    pub services: Vec<String>,
}

/// A new app password, which is shown only once.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct NewAppPassword {
    /// The ID of the app password.
    pub id: Uuid,
    /// The password to enter in the client.
    pub password: String,
}

/// The user or IP address to unlock.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct UnlockInput {
    /// A user name or an IP address.
    pub name: String,
}

/// Restricts the networks from which a service may be used. Rules for one of the user's groups take
/// precedence over rules for all users. The client address must be in a network of at least one
/// applicable rule.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AccessRuleInput {
    /// The rule name.
    pub name: String,
    /// The services: `imap`, `pop3`, `smtp`, `ldap`, `dav`, `jmap`, `http`. An empty list means all
    /// services.
    #[serde(default)]
    pub services: Vec<String>,
    /// The group to whose members the rule applies. The default is all users.
    #[serde(default)]
    pub group: Option<Uuid>,
    /// The allowed networks, such as `192.0.2.0/24`, and network groups, such as `@office`. An
    /// empty list allows no network.
    #[serde(default)]
    pub networks: Vec<String>,
    /// Whether the rule is disabled.
    #[serde(default)]
    pub disabled: bool,
}

/// An access rule.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AccessRuleView {
    /// The rule ID.
    pub id: Uuid,
    /// The rule name.
    pub name: String,
    /// The services; empty for all services.
    pub services: Vec<String>,
    /// The group to whose members the rule applies; null for all users.
    pub group: Option<Uuid>,
    /// The group name; null if the group was removed.
    pub group_name: Option<String>,
    /// The allowed networks.
    pub networks: Vec<String>,
    /// Whether the rule is disabled.
    pub disabled: bool,
}
