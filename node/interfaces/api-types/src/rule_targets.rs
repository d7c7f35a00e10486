//! The accounts to which mail flow rules and journaling send mail.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

/// An account whose deletion would leave a mail flow rule or journaling without a recipient.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct RuleTarget {
    /// The ID of the user, group or alias.
    pub account: Uuid,
    /// The address to which the mail is sent.
    pub address: String,
    /// Whether this is the journal address. Otherwise a rule copies or redirects mail to it.
    pub journaling: bool,
    /// The name of the rule. It is absent for journaling, and for a domain administrator.
    pub rule: Option<String>,
}
