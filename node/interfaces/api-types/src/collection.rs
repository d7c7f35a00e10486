//! Mailboxes at a provider from which mail is collected.

pub use posthouse_directory::collection::{
    CollectionResult, CollectionSettings, CollectionTest, Protocol, Sorting, SortingRule, TlsMode,
};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// A mailbox at a provider, and the result of its last run.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct CollectionAccountView {
    /// The ID of the account.
    pub id: Uuid,
    /// The settings.
    pub settings: CollectionSettings,
    /// The result of the last run that has ended.
    pub last_result: Option<CollectionResult>,
}

/// A mailbox at a provider from which to collect mail.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CollectionAccountInput {
    /// The settings.
    pub settings: CollectionSettings,
    /// The password. It can be omitted while the server, the user and the TLS settings are unchanged.
    #[serde(default)]
    pub password: Option<String>,
}

/// An account to test, which need not be saved.
#[derive(Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct CollectionTestInput {
    /// The saved account whose password is used if `account` has none.
    #[serde(default)]
    pub id: Option<Uuid>,
    /// The account.
    pub account: CollectionAccountInput,
}

/// The outcome of a request to collect mail now.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct CollectionRun {
    /// The result; absent if a run is still in progress.
    pub result: Option<CollectionResult>,
}
