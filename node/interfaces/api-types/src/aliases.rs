//! Aliases.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use crate::accounts::{AccountInput, AccountView};

/// An alias.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AliasView {
    #[serde(flatten)]
    pub account: AccountView,
    /// The delivery targets: full addresses, or names in the alias's domain.
    pub targets: Vec<String>,
    /// The targets that do not exist, such as removed users.
    pub dead_targets: Vec<UnresolvedTarget>,
}

/// A local address that belongs to no account.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct UnresolvedTarget {
    /// The address.
    pub address: String,
    /// An explanation of why the address does not exist.
    pub why: String,
    /// The retained mailbox of the user who had the address.
    pub kept_mailbox: Option<Uuid>,
    /// When that user was removed, in milliseconds since the Unix epoch.
    pub removed: Option<u64>,
}

/// A page of aliases.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AliasPage {
    /// The aliases on this page.
    pub items: Vec<AliasView>,
    /// The total number of aliases.
    pub total: usize,
}

/// An alias to create or update.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct AliasInput {
    #[serde(flatten)]
    pub account: AccountInput,
    /// The delivery targets: full addresses, or names in the alias's domain.
    pub targets: Vec<String>,
}
