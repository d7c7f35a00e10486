//! Domains.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// A mail domain.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct DomainView {
    /// The domain ID.
    pub id: Uuid,
    /// The domain name.
    pub name: String,
    /// Other names for the same domain.
    pub aliases: Vec<String>,
    /// Whether names without a domain belong to this domain. Exactly one domain is primary.
    pub primary: bool,
    /// Description for administrators.
    pub description: String,
    /// The number of accounts in the domain.
    pub accounts: usize,
    /// The number of users, including disabled users and shared mailboxes.
    #[serde(default)]
    pub users: usize,
    /// The maximum number of users, if it is limited.
    pub max_users: Option<u32>,
    /// The size limit in bytes for messages from users who have no limit of their own.
    pub max_message_bytes: Option<u64>,
}

/// A domain to create or update.
#[derive(Default, Serialize, Deserialize, ToSchema)]
pub struct DomainInput {
    /// The domain name. Changing it renames the domain and keeps the old name as an alias.
    pub name: String,
    /// Other names for the same domain.
    #[serde(default)]
    pub aliases: Vec<String>,
    /// Whether the domain becomes the primary domain.
    #[serde(default)]
    pub primary: bool,
    /// Description for administrators.
    #[serde(default)]
    pub description: String,
    /// The maximum number of users. 0 removes the limit. If this is omitted, the limit is kept.
    pub max_users: Option<u32>,
    /// The size limit in bytes for messages from users who have no limit of their own. 0 removes
    /// the limit. If this is omitted, the limit is kept.
    pub max_message_bytes: Option<u64>,
    /// Confirms the removal of domain aliases that are in use.
    #[serde(default, skip_serializing_if = "std::ops::Not::not")]
    pub force: bool,
}
