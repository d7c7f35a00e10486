//! Finds the rules whose organisational unit has no account.
//!
//! A rule names its unit by the distinguished name, so this is how a renamed or moved unit shows.
//! Its users keep their domain, addresses and mailbox site until the rule has been corrected.

use std::collections::{BTreeSet, HashMap};

use super::{AccountRule, AffectedAccounts, RuleCondition, RuleDomain, addresses::expand_patterns};
use crate::{AccountOriginView, AccountView, Directory, RuleAddressing, RuleSet, SourceId};

/// The number of users from which their changes wait. With fewer, the last ones of a unit are more
/// likely to have been transferred.
const MIN_HELD_USERS: usize = 5;

impl Directory {
    /// Returns the indexes of the rules of a source whose unit has no account. It may examine all
    /// accounts of the source.
    pub fn empty_unit_rules(&self, source: SourceId, rules: &RuleSet) -> BTreeSet<usize> {
        let mut empty: BTreeSet<_> = unit_rules(rules).map(|(index, _)| index).collect();
        // An account whose entry is gone keeps the name that the unit had then.
        let entries = self.accounts_of(source);
        let mut present = entries.iter().filter(|entry| !entry.view().state.has_left_source());
        while !empty.is_empty()
            && let Some(entry) = present.next()
        {
            let Some(account) = entry.account() else { continue };
            let matching =
                self.read(|index| index.with_subject(&account, rules, |one| rules.matching(one)));
            empty.retain(|index| !matching.contains(index));
        }
        empty
    }
}

fn unit_rules(rules: &RuleSet) -> impl Iterator<Item = (usize, &AccountRule)> {
    let all = rules.stored().rules.iter().enumerate();
    all.filter(|(_, rule)| matches!(rule.condition, RuleCondition::OrganisationalUnit(_)))
}

/// Whether the users of each rule wait, by source and index. It is computed when first needed.
#[derive(Default)]
pub(super) struct EmptyUnits(HashMap<(SourceId, usize), bool>);

impl EmptyUnits {
    /// Returns whether `planned` takes a value from a user that the rule of an empty unit gave many.
    pub(super) fn hold_back(
        &mut self,
        directory: &Directory,
        user: &AccountView<'_>,
        planned: &RuleAddressing,
    ) -> bool {
        let AccountOriginView::Mapped { source, .. } = user.origin else { return false };
        let Ok(rules) = directory.account_rules(source) else { return false };
        let mut lost =
            unit_rules(&rules).filter(|(_, rule)| loses_value(directory, user, planned, rule));
        lost.any(|(index, rule)| {
            *self.0.entry((source, index)).or_insert_with(|| {
                directory.empty_unit_rules(source, &rules).contains(&index)
                    && count_losers(directory, source, rule) >= MIN_HELD_USERS
            })
        })
    }
}

/// Counts the users of a source who are about to lose a value that `rule` gives.
fn count_losers(directory: &Directory, source: SourceId, rule: &AccountRule) -> usize {
    let users = directory.accounts_of(source).iter().map(|entry| entry.id()).collect();
    let pending = directory.pending_addressing(AffectedAccounts::Only(users));
    pending
        .iter()
        .filter(|(user, planned)| loses_value(directory, &user.view(), planned, rule))
        .count()
}

/// Returns whether a user has a domain or an address that `rule` gives, and `planned` does not.
fn loses_value(
    directory: &Directory,
    user: &AccountView<'_>,
    planned: &RuleAddressing,
    rule: &AccountRule,
) -> bool {
    let stored = directory.addressing(user.id).rules;
    let has_domain = rule.domain.is_some_and(|domain| match domain {
        RuleDomain::Fixed(domain) => domain == user.domain,
        RuleDomain::OfPrimaryAddress => stored.domain.is_some(),
    });
    let given = directory.read(|index| expand_patterns(index, user, user.domain, &rule.addresses));
    let mut generated = stored.generated.iter().filter(|one| given.contains(&one.wanted));
    (has_domain && planned.domain != stored.domain)
        || generated.any(|one| planned.generated.iter().all(|new| new.wanted != one.wanted))
}
