//! Gives an existing user, such as one from Active Directory, the quotas, the forwarding and the
//! disabled state of a row.

use posthouse_accounts::{
    AccountError, AdminContext, account,
    user_patch::{self, UserChange},
};
use posthouse_api_types::{ImportRow, ImportSettings, RowState};
use posthouse_directory::{Account, AccountState};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{UserRule, UserRules, WEB_UI_SCRIPT};
use posthouse_mailbox::MailboxRules;
use serde_json::json;

use super::{forwarding, invalid};

pub(super) struct ExistingUser<'a> {
    pub(super) context: &'a AdminContext,
    pub(super) account: &'a Account,
}

impl ExistingUser<'_> {
    /// Reduces the settings of a row to those that the user lacks, and applies them unless this is
    /// a preview.
    pub(super) async fn update(
        &self,
        row: &mut ImportRow,
        is_preview: bool,
    ) -> Result<(), AccountError> {
        self.remove_present(&mut row.settings);
        let rules = self.plan_forwarding(row).await?;
        let ImportSettings { disabled, quota_bytes, quota_items, .. } = row.settings;
        let changes_account = disabled || quota_bytes.or(quota_items).is_some();
        if !changes_account && rules.is_none() {
            return Ok(());
        }
        account::check_can_modify(self.context, self.account)?;
        if is_preview {
            row.state = RowState::Outdated;
            return Ok(());
        }
        if changes_account {
            let enabled = disabled.then_some(false);
            let change =
                json!({"enabled": enabled, "quota_bytes": quota_bytes, "quota_items": quota_items});
            let change: UserChange = serde_json::from_value(change)
                .map_err(|error| invalid("text", error.to_string()))?;
            user_patch::apply(self.context, self.account.id.0, &change).await?;
        }
        if let Some(rules) = rules {
            forwarding::store(self.context, self.account, rules).await?;
        }
        row.state = RowState::Updated;
        Ok(())
    }

    fn remove_present(&self, settings: &mut ImportSettings) {
        let (bytes, items) = self.context.directory.quota(self.account);
        settings.quota_bytes.take_if(|wanted| *wanted == bytes.unwrap_or(0));
        settings.quota_items.take_if(|wanted| *wanted == items.unwrap_or(0));
        let is_enabled = self.account.state == AccountState::Enabled;
        settings.disabled &= is_enabled;
        // The rules of a disabled user may not forward, so the mail must stay in the inbox.
        settings.forward_only &= is_enabled || self.account.is_shared_mailbox();
    }

    /// Returns the user's rules with the row's forwarding as the first one. If it is not added, it
    /// is removed from the row.
    async fn plan_forwarding(
        &self,
        row: &mut ImportRow,
    ) -> Result<Option<UserRules>, AccountError> {
        if row.settings.forward_to.is_empty() {
            return Ok(None);
        }
        let rule = UserRule::forwarding(&row.settings.forward_to, row.settings.forward_only);
        let obstacle = match self.stored_rules().await? {
            None => Some("the user's Sieve scripts were edited manually"),
            Some(stored) if stored.rules.contains(&rule) => None,
            Some(stored) if stored.rules.iter().any(UserRule::is_forwarding) => {
                Some("the user already has another forwarding rule")
            }
            Some(mut stored) => {
                stored.rules.insert(0, rule);
                return Ok(Some(stored));
            }
        };
        row.warnings.extend(obstacle.map(|reason| format!("forwarding is not set: {reason}")));
        row.settings.forward_to.clear();
        row.settings.forward_only = false;
        Ok(None)
    }

    /// Returns the rules, or `None` if storing them would turn a script on or off.
    async fn stored_rules(&self) -> Result<Option<UserRules>, AccountError> {
        let AdminContext { directory, stores, .. } = self.context;
        let documents = MailboxDocuments::new(directory, stores, self.account.id);
        let scripts = MailboxRules::load(directory, documents).await?.in_force();
        if scripts.iter().any(|script| script.active && script.name != WEB_UI_SCRIPT) {
            return Ok(None);
        }
        let Some(script) = scripts.iter().find(|script| script.name == WEB_UI_SCRIPT) else {
            return Ok(Some(UserRules::default()));
        };
        let stored = UserRules::from_script(&script.text);
        Ok(stored.filter(|stored| script.active || *stored == UserRules::default()))
    }
}
