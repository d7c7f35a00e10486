//! Shows what a list of rules would change.

use std::{collections::BTreeMap, sync::Arc};

use posthouse_api_types::{
    AccountRuleChanges, AccountRulesPreview, AccountRulesView, RuleChangeCount, RuleRetention,
    UserSetting, UserSettingChange,
};
use posthouse_directory::{
    Account, AccountEntry, AccountKindView, Directory, DomainId, RuleAddressing, RuleOutcome,
    RuleSet, RuleTemplate, RuleValue, SourceSpec, UnreadableDocument,
};

use super::{
    form, problems,
    settings::{Case, Settings},
};
use crate::{AccountError, AdminContext, account};

const MAX_PAGE_SIZE: usize = 1_000;
/// The number of users that a warning names.
const MAX_NAMES: usize = 5;
const FORMER_PERIODS: &str = "longer former retention periods stay in force for leavers, and for \
    users whose group, entry or domain has changed in the last 30 days";

/// Compares the stored rules of a source with `input`, for all of its users and rooms. It returns
/// `limit` of the accounts that would change, from `offset`.
pub fn preview(
    context: &AdminContext,
    source: &SourceSpec,
    input: &AccountRulesView,
    offset: usize,
    limit: usize,
) -> Result<AccountRulesPreview, AccountError> {
    let directory = &context.directory;
    let proposed = Arc::new(RuleSet::from(form::parse(directory, source, input)?));
    let stored = directory.account_rules(source.id);
    let accounts = evaluate(directory, source, &proposed)?;
    let mut comparison = Comparison {
        directory,
        settings: Settings::new(context),
        stored: stored.clone().unwrap_or_default(),
        blocked: Vec::new(),
    };
    let page = offset..offset.saturating_add(limit.min(MAX_PAGE_SIZE));
    let mut matches = vec![0; input.rules.len()];
    let (mut items, mut total, mut shorter_retention) = (Vec::new(), 0, 0);
    let mut counts = BTreeMap::<RuleValue, usize>::new();
    for ((entry, outcome), planned) in accounts.iter().zip(directory.plan_addressing(&accounts)) {
        problems::count(&mut matches, outcome.matching());
        let Some(account) = entry.account() else { continue };
        let changes = comparison.changes(&account, outcome, &planned)?;
        if changes.is_empty() {
            continue;
        }
        changes.iter().for_each(|change| *counts.entry(change.after.value()).or_default() += 1);
        shorter_retention += usize::from(changes.iter().any(shortens_retention));
        if page.contains(&total) {
            let name = account::qualified_name(directory, &account);
            items.push(AccountRuleChanges { id: account.id.0, name, changes });
        }
        total += 1;
    }
    let mut warnings = Vec::from_iter(stored.err().map(|error| error.to_string()));
    warnings.extend(problems::of_references(directory, proposed.stored()));
    warnings.extend(problems::unmatched(&proposed, |index| matches.get(index) == Some(&0)));
    warnings.extend(limited_templates(directory, &proposed));
    warnings.extend(consequences(&comparison.blocked, shorter_retention));
    if shorter_retention > 0 {
        warnings.push(FORMER_PERIODS.to_owned());
    }
    let counts = counts.into_iter().map(|(value, accounts)| RuleChangeCount { value, accounts });
    let (accounts, counts) = (accounts.len(), counts.collect());
    Ok(AccountRulesPreview { items, total, accounts, counts, matches, shorter_retention, warnings })
}

/// Returns the users and rooms of a source, with what `rules` decide for them.
fn evaluate(
    directory: &Directory,
    source: &SourceSpec,
    rules: &Arc<RuleSet>,
) -> Result<Vec<(AccountEntry, RuleOutcome)>, UnreadableDocument> {
    let mut entries = directory.accounts_of(source.id);
    entries.retain(|entry| {
        matches!(entry.view().kind, AccountKindView::User(_) | AccountKindView::Resource(_))
    });
    let evaluate = |entry: AccountEntry| {
        let outcome = directory.outcome_under(&entry.account()?, rules);
        Some(outcome.map(|outcome| (entry, outcome)))
    };
    entries.into_iter().filter_map(evaluate).collect()
}

struct Comparison<'a> {
    directory: &'a Directory,
    settings: Settings<'a>,
    stored: Arc<RuleSet>,
    /// The users who cannot move, because their name is taken in the new domain.
    blocked: Vec<String>,
}

impl Comparison<'_> {
    fn changes(
        &mut self,
        account: &Account,
        outcome: &RuleOutcome,
        planned: &RuleAddressing,
    ) -> Result<Vec<UserSettingChange>, UnreadableDocument> {
        let present = self.directory.outcome_under(account, &self.stored).unwrap_or_default();
        let generated = self.directory.addressing(account.id).rules.generated;
        let before =
            Case { account, domain: account.domain, outcome: &present, generated: &generated };
        let domain = self.destination(account, outcome);
        let generated = if account.state.is_in_use() { &planned.generated } else { &generated };
        let after = Case { account, domain, outcome, generated };
        let may_differ = |value: &RuleValue| match value {
            RuleValue::Site => !present.agrees_with(outcome, *value),
            _ if account.user().is_none() => false,
            RuleValue::Addresses => before.generated != after.generated,
            RuleValue::Domain => domain != account.domain,
            _ => domain != account.domain || !present.agrees_with(outcome, *value),
        };
        let mut changes = Vec::new();
        for value in RuleValue::ALL.into_iter().filter(may_differ) {
            let before = self.settings.effective(before, value)?;
            let after = self.settings.effective(after, value)?;
            if before != after {
                let rule = outcome.rule_of(value).map(|(index, _)| index + 1);
                changes.push(UserSettingChange { before, after, rule });
            }
        }
        Ok(changes)
    }

    /// Returns the domain in which an account would end up.
    fn destination(&mut self, account: &Account, outcome: &RuleOutcome) -> DomainId {
        let Some(home) = outcome.home().filter(|home| *home != account.domain) else {
            return account.domain;
        };
        let namesakes = self.directory.entries_by_name(home, &account.name);
        let mut namesakes = namesakes.iter().map(AccountEntry::view);
        // An account whose entry is gone gives up its name.
        if namesakes.any(|other| other.user().is_some() && !other.state.has_left_source()) {
            self.blocked.push(account::qualified_name(self.directory, account));
            return account.domain;
        }
        home
    }
}

fn limited_templates(directory: &Directory, rules: &RuleSet) -> Vec<String> {
    let numbered = rules.stored().rules.iter().zip(1_usize..);
    let warnings = numbered.filter_map(|(rule, number)| {
        let template = directory.get::<RuleTemplate>(rule.template?).ok()??;
        let domain = account::domain_name(directory, template.domain?);
        Some(format!("rule {number}: the template applies only to the users of {domain}"))
    });
    warnings.collect()
}

fn consequences(blocked: &[String], shorter_retention: usize) -> impl Iterator<Item = String> {
    let names = blocked.iter().take(MAX_NAMES).cloned().collect::<Vec<_>>().join(", ");
    let blocked = (!blocked.is_empty()).then(|| {
        let count = blocked.len();
        format!(
            "users who cannot move, as their name is taken in the new domain: {count} ({names})"
        )
    });
    let retention = (shorter_retention > 0).then(|| {
        format!("users whose mail would be deleted earlier than now: {shorter_retention}")
    });
    blocked.into_iter().chain(retention)
}

/// Returns whether the mail of any folder would expire earlier.
fn shortens_retention(change: &UserSettingChange) -> bool {
    let (UserSetting::Retention(before), UserSetting::Retention(after)) =
        (&change.before, &change.after)
    else {
        return false;
    };
    let folders = || before.folders.keys().chain(after.folders.keys());
    let periods = |policy: &RuleRetention| -> Vec<u32> {
        let named = folders().map(|name| policy.folders.get(name).copied());
        let each = [policy.junk, policy.trash, policy.sent, None].into_iter().chain(named);
        each.map(|days| days.or(policy.all).filter(|days| *days > 0).unwrap_or(u32::MAX)).collect()
    };
    periods(after).into_iter().zip(periods(before)).any(|(after, before)| after < before)
}
