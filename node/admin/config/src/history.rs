//! The requests and responses of the configuration's history and of the pinned file.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::api::{ConfigError, ConfigStep, UnmanagedConfig};

/// A page of the configuration's history.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ConfigHistory {
    /// The changes, newest first.
    pub changes: Vec<ConfigChange>,
    /// The value of `before` that returns the next page, if there is one.
    pub next: Option<u64>,
    /// Why the latest changes could not be recorded, and may be missing.
    pub warning: Option<String>,
}

/// A recorded change of one object.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ConfigChange {
    /// The number of the change. Later changes have higher numbers.
    pub id: u64,
    /// When the change was made, or else noticed, in milliseconds since the Unix epoch.
    pub at: u64,
    /// Who made it, if the audit log leaves no doubt.
    pub who: Option<String>,
    /// The object and its differences.
    pub step: ConfigStep,
    /// Whether long values or further fields were left out of the differences.
    pub shortened: bool,
    /// Whether the states are stored. Those of a very large object are not.
    pub restorable: bool,
}

/// One of the two states that a change has.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq, Serialize, Deserialize, ToSchema)]
#[serde(rename_all = "snake_case")]
pub enum ConfigSide {
    /// The state before the change.
    #[default]
    Before,
    /// The state after the change.
    After,
}

/// The state of an object to put back. It does not implement `Debug`, because it has secrets.
#[derive(Clone, Default, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigRestoreInput {
    /// Which state of the change.
    #[serde(default)]
    pub state: ConfigSide,
    /// The values of the secrets that the plan lists as missing, by reference.
    #[serde(default)]
    pub secrets: BTreeMap<String, String>,
    /// The id of the plan that was approved. If it is given, a different plan is not applied.
    #[serde(default)]
    pub plan: Option<String>,
}

/// A configuration file to pin.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
#[serde(deny_unknown_fields)]
pub struct ConfigPinInput {
    /// The TOML text.
    pub text: String,
    /// Whether the file is the whole configuration, so that whatever it does not mention is a
    /// difference too. That is the default; `false` is for a partial file.
    #[serde(default = "whole_file")]
    pub prune: bool,
}

const fn whole_file() -> bool {
    true
}

/// The pinned file, and how the configuration differs from it now.
#[derive(Clone, Debug, Serialize, Deserialize, ToSchema)]
pub struct ConfigPin {
    /// The TOML text.
    pub text: String,
    /// Whether the file is the whole configuration.
    pub prune: bool,
    /// When it was pinned, in milliseconds since the Unix epoch.
    pub at: u64,
    /// Who pinned it.
    pub who: String,
    /// Whether there are errors, steps or unmanaged objects.
    pub differs: bool,
    /// Why the file can no longer be applied, such as that it refers to a removed object.
    pub errors: Vec<ConfigError>,
    /// What applying the file would change: `before` is the server's value, `after` the file's.
    pub steps: Vec<ConfigStep>,
    /// What only the server has and pruning does not remove. It is empty for a partial file.
    pub unmanaged: Vec<UnmanagedConfig>,
}

/// The state of the pin, and the result of changing it.
#[derive(Clone, Debug, Default, Serialize, Deserialize, ToSchema)]
pub struct ConfigPinStatus {
    /// Whether this request pinned, replaced or unpinned a file.
    pub changed: bool,
    /// The errors for which the request's file was not pinned.
    pub errors: Vec<ConfigError>,
    /// The pinned file. It is absent if there is none, or if there are errors.
    pub pin: Option<ConfigPin>,
}
