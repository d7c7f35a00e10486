//! Reads the account rules, and the settings that users derive from them.

use std::sync::Arc;

use tokio::sync::OwnedMutexGuard;

use crate::{
    Account, AccountId, AccountOriginView, AccountRule, AccountRules, Change, DevicePolicy,
    Directory, MailLimits, Rights, RuleOutcome, RuleSet, SourceId, SourceSpec, UnreadableDocument,
    key,
};

impl Directory {
    /// Returns the rules of a source.
    pub fn account_rules(&self, source: SourceId) -> Result<Arc<RuleSet>, UnreadableDocument> {
        let stored = self.read(|index| index.rules.sources.get(&source).cloned());
        stored.unwrap_or_else(|| Ok(Arc::default()))
    }

    /// Returns the change that gives a new source without rules those of the removed source from
    /// which its first sync takes over `accounts`. They would otherwise lose their domains,
    /// restrictions and retention periods.
    pub fn inherit_account_rules(
        &self,
        source: &SourceSpec,
        accounts: impl IntoIterator<Item = AccountId>,
    ) -> Option<Change> {
        let mut removed = self.read(|index| index.rules.sources.clone());
        for present in self.sources() {
            removed.remove(&present.id);
        }
        let own = self.account_rules(source.id).ok()?;
        if removed.is_empty() || !own.stored().rules.is_empty() {
            return None;
        }
        let former = accounts.into_iter().find_map(|id| {
            let entry = self.entry(id)?;
            let AccountOriginView::Mapped { source, .. } = entry.view().origin else { return None };
            removed.get(&source)?.clone().ok()
        })?;
        let AccountRules { default_site, rules } = former.stored().clone();
        let default_site = own.stored().default_site.clone().or(default_site);
        let text = format!("gave {} the account rules of a removed connection", source.name);
        let put = Change::put(source.id, &AccountRules { default_site, rules });
        self.accounts_of(source.id).is_empty().then(|| Change::All(vec![put, Change::Audit(text)]))
    }

    /// Keeps this node from evaluating the rules for addresses until the guard is dropped. A sync
    /// holds it between its batches, where a user may be stored but the user's groups not yet.
    pub async fn defer_account_rules(&self) -> OwnedMutexGuard<()> {
        self.inner.live.rule_lock.clone().lock_owned().await
    }

    /// Returns whether a readable rule of any source satisfies `predicate`.
    pub fn has_account_rule(&self, predicate: impl Fn(&AccountRule) -> bool) -> bool {
        self.read(|index| {
            index.rules.readable().any(|rules| rules.stored().rules.iter().any(&predicate))
        })
    }

    /// Returns what the stored rules decide for a user, other than the site.
    pub fn rule_outcome(&self, user: AccountId) -> Result<RuleOutcome, UnreadableDocument> {
        self.read(|index| index.rule_outcome(user))
    }

    /// Returns what `rules` would decide for a user or room of their source.
    pub fn outcome_under(
        &self,
        account: &Account,
        rules: &Arc<RuleSet>,
    ) -> Result<RuleOutcome, UnreadableDocument> {
        self.read(|index| index.outcome_under(account, rules))
    }

    /// Works like [`Self::mail_limits`], with `outcome` in place of that of the stored rules.
    pub fn mail_limits_under(
        &self,
        user: AccountId,
        outcome: &RuleOutcome,
    ) -> Result<MailLimits, UnreadableDocument> {
        self.read(|index| index.mail_limits_under(user, outcome))
    }

    /// Returns those of `keywords` whose protocols the rules turn off for a user. Unreadable rules
    /// leave only the admin console to full administrators, who can repair them.
    pub fn protocols_disabled_by_rules<'a>(
        &self,
        user: AccountId,
        keywords: impl Iterator<Item = &'a str>,
    ) -> Vec<String> {
        let outcome = self.rule_outcome(user);
        let disabled = keywords.filter(|keyword| match &outcome {
            Ok(outcome) => outcome.disables(keyword),
            Err(_) => *keyword != RuleOutcome::CONSOLE || self.rights(user) != Rights::Full,
        });
        disabled.map(str::to_owned).collect()
    }

    /// Returns the device policy of the users to whom no rule gives one.
    pub fn default_device_policy(&self) -> DevicePolicy {
        DevicePolicy {
            pin_required: self.flag(key::ACTIVESYNC_PIN_REQUIRED),
            pin_min_length: self.integer(key::ACTIVESYNC_PIN_MIN_LENGTH),
            allow_simple_pin: self.flag(key::ACTIVESYNC_SIMPLE_PIN),
            lock_minutes: self.integer(key::ACTIVESYNC_LOCK_MINUTES),
            encryption_required: self.flag(key::ACTIVESYNC_ENCRYPTION_REQUIRED),
        }
    }

    /// Returns the device policy of a user. While the rules are unreadable, no device can sign in.
    pub fn device_policy(&self, user: AccountId) -> DevicePolicy {
        let ruled = self.rule_outcome(user).ok().and_then(|outcome| outcome.device_policy());
        ruled.unwrap_or_else(|| self.default_device_policy())
    }
}
