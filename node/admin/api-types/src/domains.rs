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
}
