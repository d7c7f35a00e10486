//! API tokens, with which scripts use an administrator's rights.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::AdminRole;

/// An API token, without its secret. Times are in milliseconds since the Unix epoch.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ApiTokenView {
    /// The ID of the token.
    pub id: Uuid,
    /// The name, which the audit log shows.
    pub name: String,
    /// The ID of the owner.
    pub owner: Uuid,
    /// The owner's name and domain.
    pub owner_name: String,
    /// The role with which the token was created.
    pub role: AdminRole,
    /// The part of the role that the owner still has.
    pub effective_rights: AdminRole,
    /// The networks from which the token is accepted; empty for all.
    pub networks: Vec<String>,
    /// The time of creation.
    pub created: u64,
    /// The time from which the token is rejected.
    pub expires: u64,
    /// The time of the last use, which is recorded at most once an hour; null if there was none.
    pub last_used: Option<u64>,
    /// The client's IP address at that time.
    pub last_address: Option<String>,
}

/// An API token to create.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ApiTokenInput {
    /// The name, which must be unique among the owner's tokens.
    pub name: String,
    /// The role, which the owner's rights must include.
    pub role: AdminRole,
    /// The number of days until the token expires, up to 3650.
    #[serde(default = "ApiTokenInput::default_valid_days")]
    pub valid_days: u32,
    /// The addresses and networks from which the token is accepted; empty for all.
    #[serde(default)]
    pub networks: Vec<String>,
    /// The ID of the owner. The local command line must specify it; other callers own their tokens.
    pub owner: Option<Uuid>,
}

impl ApiTokenInput {
    /// Returns the default number of days for which a token is valid.
    pub const fn default_valid_days() -> u32 {
        365
    }
}

/// A new API token.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct CreatedApiToken {
    /// The properties of the token.
    #[serde(flatten)]
    pub details: ApiTokenView,
    /// The value for the header `Authorization: Bearer`. It cannot be retrieved again.
    pub token: String,
}
