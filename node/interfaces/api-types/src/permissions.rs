//! What an administrator may do with one account.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

/// What the caller may do with an account. This depends on the roles of both.
#[derive(Clone, Copy, Debug, Serialize, Deserialize, ToSchema)]
pub struct AccountPermissions {
    /// Whether the caller may change and delete the account.
    pub change: bool,
    /// Whether the caller may reset the user's password.
    pub reset_password: bool,
    /// Whether the caller may unlock the user, and sign the user out.
    pub unlock: bool,
    /// Whether the caller may read the summaries of the user's mail rules and recoverable items.
    pub see_summaries: bool,
}
