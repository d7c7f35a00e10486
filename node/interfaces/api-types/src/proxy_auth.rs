//! The permission to sign in as other users.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// A user or group that may act as other users.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ProxyView {
    /// The ID of the user, or of the group whose members have the right.
    pub id: Uuid,
    /// The name of the user or group.
    pub name: String,
    /// `user` or `group`.
    pub kind: String,
    /// The allowed networks, separated by commas; empty for all networks.
    pub networks: String,
    /// The allowed services: `imap`, `pop3`, `smtp`, `ldap`. An empty list means all of them.
    pub services: Vec<String>,
    /// The users and groups whose identity the account may assume; a group stands for its members.
    /// If this list and `domains` are both empty, the account may act as any user.
    pub accounts: Vec<Uuid>,
    /// The names of `accounts` in the same order; an empty string for a removed account.
    pub account_names: Vec<String>,
    /// The domains whose users the account may act as.
    pub domains: Vec<Uuid>,
    /// The names of `domains` in the same order; an empty string for a removed domain.
    pub domain_names: Vec<String>,
}

/// The networks, services and users to which a proxy grant is restricted.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct ProxyInput {
    /// Comma-separated networks, addresses and network groups such as `@office`; empty for all
    /// networks.
    #[serde(default)]
    pub networks: String,
    /// The allowed services: `imap`, `pop3`, `smtp`, `ldap`. An empty list means all of them.
    #[serde(default)]
    pub services: Vec<String>,
    /// The users and groups whose identity the account may assume; a group stands for its direct
    /// and nested members. If this list and `domains` are both empty, the account may act as any
    /// user.
    #[serde(default)]
    pub accounts: Vec<Uuid>,
    /// The domains whose users the account may act as.
    #[serde(default)]
    pub domains: Vec<Uuid>,
}
