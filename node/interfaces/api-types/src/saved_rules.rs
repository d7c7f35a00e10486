//! The response to a request that replaces account rules.

use serde::{Deserialize, Serialize};
use utoipa::ToSchema;

use crate::{AccountRuleView, AccountRulesPreview, AccountRulesView};

/// The account rules of a directory connection as they were saved, or as they were sent for a
/// `dry_run`.
#[derive(Serialize, Deserialize, ToSchema)]
pub struct SavedAccountRules {
    /// The site of the accounts to which no rule gives one; empty for none.
    pub default_site: String,
    /// The rules.
    pub rules: Vec<AccountRuleView>,
    /// What saving would change. Only a `dry_run` has it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub preview: Option<AccountRulesPreview>,
}

impl SavedAccountRules {
    pub fn new(rules: AccountRulesView, preview: Option<AccountRulesPreview>) -> Self {
        Self { default_site: rules.default_site, rules: rules.rules, preview }
    }
}
