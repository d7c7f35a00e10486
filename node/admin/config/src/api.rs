//! The requests and responses of the operations below `/config`.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// The configuration as a file.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ConfigExport {
    /// The TOML text.
    pub text: String,
}

/// A configuration file to compare or apply. It does not implement `Debug`, because it has secrets.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigInput {
    /// The TOML text.
    pub text: String,
    /// Whether to remove or reset what the file does not mention. Mailboxes are never deleted.
    #[serde(default)]
    pub prune: bool,
    /// The values of the file's secrets, by reference: `env:NAME` or `file:PATH`. The server reads
    /// neither variables nor files. A stored secret whose value is absent here stays as it is.
    #[serde(default)]
    pub secrets: BTreeMap<String, String>,
    /// The id of the plan that was approved. If it is given, a different plan is not applied.
    #[serde(default)]
    pub plan: Option<String>,
}

/// What applying a file would do.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ConfigPlan {
    /// Identifies the steps and the states that they start from.
    pub id: String,
    /// Whether applying the file would change something.
    pub changed: bool,
    /// The errors of the file, in the order of their lines. A file with errors is not applied.
    pub errors: Vec<ConfigError>,
    /// What to know before approving the steps, such as that one of them deletes mail.
    #[serde(default)]
    pub warnings: Vec<ConfigError>,
    /// The changes, in the order in which they are made.
    pub steps: Vec<ConfigStep>,
    /// What the server has, the file does not mention, and the steps leave as it is.
    pub unmanaged: Vec<UnmanagedConfig>,
    /// The references of the secrets that the steps need and the request did not supply.
    pub missing_secrets: Vec<String>,
}

/// An error in a configuration file, the refusal of one of its objects, or a warning about a step.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ConfigError {
    /// The line, counted from 1. An object that is to be removed has none.
    pub line: Option<usize>,
    /// The TOML key, such as `users."alice@example.com".quota_bytes`. Empty for a syntax error.
    pub key: String,
    /// What is wrong.
    pub message: String,
    /// What to do, such as the nearest known name.
    pub remedy: Option<String>,
}

/// What a step does to its object.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConfigAction {
    /// The object is created.
    Add,
    /// Fields of the object change.
    Change,
    /// The object is removed, or reset to its defaults.
    Remove,
}

/// The change of one object.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ConfigStep {
    /// The object's TOML key, such as `users."alice@example.com"` or `relay`.
    pub object: String,
    /// What happens to it.
    pub action: ConfigAction,
    /// The fields that differ.
    pub fields: Vec<ConfigFieldChange>,
}

/// The change of one field. Values are TOML text, and a secret appears only as its reference.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct ConfigFieldChange {
    /// The key within the object.
    pub field: String,
    /// The earlier value. It can be absent if it was the default.
    pub before: Option<String>,
    /// The later value. It can be absent if it is the default.
    pub after: Option<String>,
}

/// An object, or some of its fields, that only the server has.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
pub struct UnmanagedConfig {
    /// The object's TOML key.
    pub object: String,
    /// The fields that the file does not mention. Empty if it does not mention the object.
    pub fields: Vec<String>,
    /// Why pruning does not remove it either, such as that it has a mailbox.
    pub protection: Option<String>,
}

/// The result of applying a file, or the next part of a long plan.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ConfigOutcome {
    /// Whether this request changed something.
    pub changed: bool,
    /// The changes that this request made.
    pub applied: Vec<ConfigStep>,
    /// The errors of the file, or the refusal at which the run stopped.
    pub errors: Vec<ConfigError>,
    /// The warnings of the plan with which this request began.
    #[serde(default)]
    pub warnings: Vec<ConfigError>,
    /// Whether the run stopped for a reason outside the file, such as a lost quorum, so that
    /// repeating it can help.
    pub interrupted: bool,
    /// The references of the secrets without which nothing was applied.
    pub missing_secrets: Vec<String>,
    /// The number of steps that remain.
    pub remaining: usize,
    /// If the request ran out of time: the id of the plan with which the next one continues.
    pub next_plan: Option<String>,
}
