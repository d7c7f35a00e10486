//! Stores the domains and addresses that the rules give users.

use std::collections::BTreeSet;

use super::{AffectedAccounts, RuleSet, RuleSubject, addresses::is_held_by, nested_members};
use crate::{
    AccountEntry, AccountId, AccountKind, AccountKindView, AccountOrigin, Actor, Change,
    ChangeError, Directory, DocumentKey, DocumentSpace, RuleAddressing,
};

/// The number of accounts that one directory change updates.
const ACCOUNTS_PER_CHANGE: usize = 200;

impl Directory {
    /// Brings the domains and addresses of these accounts into line with the rules. An account
    /// that is refused does not hold up the others, and the last refusal is returned.
    pub async fn apply_account_rules(&self, accounts: AffectedAccounts) -> Result<(), ChangeError> {
        if accounts.is_empty() {
            return Ok(());
        }
        let (guard, directory) = (self.defer_account_rules().await, self.clone());
        let plan = tokio::task::spawn_blocking(move || directory.addressing_changes(accounts));
        let changes = plan.await.map_err(|error| ChangeError::Unavailable(error.to_string()))?;
        drop(guard);
        let actor = || Actor::System("account rules".to_owned());
        let mut result = Ok(());
        for batch in changes.chunks(ACCOUNTS_PER_CHANGE) {
            match self.change(actor(), Change::All(batch.to_vec())).await {
                Ok(()) => continue,
                Err(ChangeError::Refused(_)) => {}
                Err(error) => return Err(error),
            }
            for change in batch {
                match self.change(actor(), change.clone()).await {
                    Err(refusal @ ChangeError::Refused(_)) => result = Err(refusal),
                    other => other?,
                }
            }
        }
        result
    }

    /// Works like [`Self::apply_account_rules`] after a write that has succeeded. A failure is only
    /// logged, because the leader's job applies the rules again.
    pub async fn follow_account_rules(&self, accounts: AffectedAccounts) {
        if let Err(error) = self.apply_account_rules(accounts).await {
            tracing::warn!(target: "warning", %error, "cannot apply the account rules yet");
        }
    }

    fn addressing_changes(&self, accounts: AffectedAccounts) -> Vec<Change> {
        self.pending_addressing(accounts)
            .into_iter()
            .map(|(entry, rules)| Change::SetRuleAddressing { account: entry.id(), rules })
            .collect()
    }

    /// Returns the users whose addressing must change, with the planned one.
    fn pending_addressing(
        &self,
        accounts: AffectedAccounts,
    ) -> Vec<(AccountEntry, RuleAddressing)> {
        let entries: Vec<AccountEntry> = match accounts {
            AffectedAccounts::All => {
                self.sources().iter().flat_map(|source| self.accounts_of(source.id)).collect()
            }
            AffectedAccounts::Only(ids) => {
                ids.into_iter().filter_map(|id| self.entry(id)).collect()
            }
        };
        // Nothing changes for a user whose rules are unreadable.
        let evaluate = |entry: AccountEntry| {
            let account = entry.view().user().is_some().then(|| entry.account()).flatten()?;
            let AccountOrigin::Mapped { source, .. } = account.origin else { return None };
            let outcome = self.outcome_under(&account, &self.account_rules(source).ok()?).ok()?;
            Some((entry, outcome))
        };
        let users: Vec<_> = entries.into_iter().filter_map(evaluate).collect();
        let planned = self.plan_addressing(&users);
        let planned = users.into_iter().map(|(entry, _)| entry).zip(planned);
        planned.filter(|(entry, rules)| self.is_pending(entry, rules)).collect()
    }

    /// Returns whether the planned addressing of an active user differs from the stored one, or
    /// contains an address that the user has lost.
    fn is_pending(&self, entry: &AccountEntry, rules: &RuleAddressing) -> bool {
        let (user, mut generated) = (entry.view(), rules.generated.iter());
        user.state.is_in_use()
            && (self.addressing(user.id).rules != *rules
                || self
                    .read(|index| generated.any(|one| !is_held_by(index, &one.address, user.id))))
    }

    /// Returns the change that must precede the sync of a new user, so that the account is created
    /// in the domain that the rules assign.
    pub fn initial_addressing(&self, rules: &RuleSet, subject: RuleSubject<'_>) -> Option<Change> {
        let account = subject.account;
        if account.user().is_none() || !rules.sets_user_values() {
            return None;
        }
        let matching = rules.matching(subject);
        let (_, domain) = self.read(|index| index.ruled_domain(account, rules, &matching))?;
        let rules = RuleAddressing { domain: Some(domain), generated: Vec::new() };
        (domain != account.domain)
            .then_some(Change::SetRuleAddressing { account: account.id, rules })
    }

    /// Adds the accounts for which the rules may decide differently once a source has committed
    /// `change`: those that it writes, and those that join or leave its groups.
    pub fn note_affected(&self, change: &Change, affected: &mut AffectedAccounts) {
        if !self.read(|index| index.rules.set_user_values) {
            return;
        }
        match change {
            Change::All(changes) => {
                changes.iter().for_each(|one| self.note_affected(one, affected))
            }
            Change::Sync(batch) => {
                for account in &batch.upserts {
                    match &account.kind {
                        AccountKind::Group(group) => {
                            self.note_members(account.id, &group.members, affected);
                        }
                        _ => affected.extend([account.id]),
                    }
                }
            }
            Change::RemoveAccount(group) => self.note_members(*group, &[], affected),
            Change::PutDocument { space: DocumentSpace::SourceAttributes, key, .. } => {
                affected.extend(AccountId::decode(key));
            }
            _ => {}
        }
    }

    fn note_members(&self, group: AccountId, after: &[AccountId], affected: &mut AffectedAccounts) {
        let before = BTreeSet::from_iter(self.direct_members(group).unwrap_or_default());
        for member in before.symmetric_difference(&after.iter().copied().collect()) {
            affected.extend(nested_members(*member, |group| self.direct_members(group)));
            affected.extend([*member]);
        }
    }

    /// Returns the direct members of a group, or `None` for any other account.
    pub fn direct_members(&self, group: AccountId) -> Option<Vec<AccountId>> {
        let entry = self.entry(group)?;
        let view = entry.view();
        matches!(view.kind, AccountKindView::Group(_)).then(|| view.members().collect())
    }
}
