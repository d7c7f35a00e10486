//! Lets a rule follow its organisational unit when that is renamed or moved.
//!
//! Accounts are matched by their distinguished names. A sync finds the unit by its stable id and
//! corrects the name in the rule. The former name matches too until all accounts have the new one.

use std::collections::BTreeSet;

use serde::{Deserialize, Serialize};

use super::{AccountRule, AccountRules, RuleCondition, RuleSet, matcher::folded_rdns};
use crate::{Directory, SourceId};

/// The attribute and value that identify a unit under any name.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct UnitId {
    pub attribute: String,
    pub value: String,
}

/// What the syncs have found out about the unit of a rule.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct TrackedUnit {
    pub id: UnitId,
    /// The former names of the unit that stored accounts may still have.
    #[serde(default, skip_serializing_if = "Vec::is_empty")]
    pub former_names: Vec<String>,
}

/// A unit as the source has it now.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct FoundUnit {
    pub id: UnitId,
    pub dn: String,
}

/// The result of looking for the unit of each rule, by the name in the rule.
pub type UnitSurvey = std::collections::BTreeMap<String, Option<FoundUnit>>;

fn is_same_name(a: &str, b: &str) -> bool {
    folded_rdns(a) == folded_rdns(b)
}

impl AccountRule {
    /// Returns the distinguished name of the unit that the rule tests.
    pub fn unit_name(&self) -> Option<&str> {
        match &self.condition {
            RuleCondition::OrganisationalUnit(name) => Some(name),
            _ => None,
        }
    }

    pub(super) fn former_unit_names(&self) -> &[String] {
        self.unit.as_ref().map_or(&[], |unit| unit.former_names.as_slice())
    }

    fn follow_unit(&mut self, survey: &UnitSurvey) {
        let RuleCondition::OrganisationalUnit(name) = &mut self.condition else { return };
        let Some(found) = survey.get(name.as_str()) else { return };
        let mut former_names = self.unit.take().map(|unit| unit.former_names).unwrap_or_default();
        let Some(FoundUnit { id, dn }) = found else { return };
        if !is_same_name(name, dn) {
            former_names.push(std::mem::replace(name, dn.clone()));
        }
        self.unit = Some(TrackedUnit { id: id.clone(), former_names });
    }
}

impl AccountRules {
    /// Gives the rules the present ids and names of their units. A rule whose unit is gone keeps
    /// only the name.
    pub fn follow_units(&mut self, survey: &UnitSurvey) {
        self.rules.iter_mut().for_each(|rule| rule.follow_unit(survey));
    }

    /// Returns whether accounts may still have the former name of a unit.
    pub fn has_renamed_units(&self) -> bool {
        self.rules.iter().any(|rule| !rule.former_unit_names().is_empty())
    }

    /// Ends the matching by former names, which other units may take.
    pub fn forget_former_unit_names(&mut self) {
        let units = self.rules.iter_mut().flat_map(|rule| &mut rule.unit);
        units.for_each(|unit| unit.former_names.clear());
    }

    /// Copies what `stored` knows about the units that these edited rules name too.
    pub fn keep_units_of(&mut self, stored: &Self) {
        for rule in &mut self.rules {
            let Some(name) = rule.unit_name() else { continue };
            let is_same =
                |old: &&AccountRule| old.unit_name().is_some_and(|old| is_same_name(old, name));
            let known = stored.rules.iter().filter(is_same).find_map(|old| old.unit.clone());
            rule.unit = known;
        }
    }
}

impl Directory {
    /// Returns the indexes of the rules of a source whose unit has no account. It may examine all
    /// accounts of the source.
    pub fn empty_unit_rules(&self, source: SourceId, rules: &RuleSet) -> BTreeSet<usize> {
        let all = rules.stored().rules.iter().enumerate();
        let mut empty: BTreeSet<_> =
            all.filter_map(|(index, rule)| rule.unit_name().map(|_| index)).collect();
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

#[cfg(test)]
mod tests {
    use super::*;
    use crate::{
        Account, AccountKind, AccountOrigin, DomainId, RuleSubject, User,
        testing::{SOURCE, id},
    };

    const SALES: &str = "OU=Sales,OU=Nord,DC=a";

    fn rules_for(name: &str) -> AccountRules {
        let rule = AccountRule::for_site(RuleCondition::OrganisationalUnit(name.into()), "hq");
        AccountRules { default_site: None, rules: vec![rule] }
    }

    fn survey(name: &str, found: Option<&str>) -> UnitSurvey {
        let id = UnitId { attribute: "entryuuid".into(), value: "1".into() };
        [(name.to_owned(), found.map(|dn| FoundUnit { id, dn: dn.into() }))].into()
    }

    fn matches(rules: &AccountRules, unit: &str) -> bool {
        let dn = format!("CN=anna,OU=Team,{unit}");
        let origin = AccountOrigin::Mapped { source: SOURCE, key: vec![1], dn };
        let (domain, user) = (DomainId(uuid::Uuid::nil()), AccountKind::User(User::default()));
        let account = Account { origin, ..Account::new(id(1), domain, "anna", user) };
        let subject = RuleSubject { account: &account, groups: &[], site_attribute: "" };
        !RuleSet::from(rules.clone()).matching(subject).is_empty()
    }

    #[test]
    fn rule_matches_both_names_of_its_unit_until_all_accounts_have_the_new_one() {
        // The name under which the unit is found, and whether the original one matches afterwards.
        for (found, keeps_name) in [
            (Some("OU=Trade,OU=Nord,DC=a"), false),
            (Some("OU=Sales,OU=North,DC=a"), false),
            (Some("OU=Sales,DC=a"), false),
            (Some("ou=sales, ou=nord, dc=a"), true),
            (None, true),
        ] {
            let (mut stored, name) = (rules_for(SALES), found.unwrap_or(SALES));
            stored.follow_units(&survey(SALES, Some(SALES)));
            stored.follow_units(&survey(SALES, found));
            assert_eq!(stored.rules[0].unit.is_some(), found.is_some(), "{found:?}");
            assert_eq!(stored.has_renamed_units(), !keeps_name, "{found:?}");

            // An administrator saves the rules between two batches of the sync.
            let mut rules = rules_for(name);
            rules.keep_units_of(&stored);
            let units = [name, SALES, "OU=Other,DC=a"];
            assert_eq!(units.map(|unit| matches(&rules, unit)), [true, true, false], "{found:?}");
            rules.forget_former_unit_names();
            let expected = [true, keeps_name, false];
            assert_eq!(units.map(|unit| matches(&rules, unit)), expected, "{found:?}");
        }
    }

    #[test]
    fn rule_that_is_changed_to_another_unit_forgets_the_first() {
        let (mut stored, mut edited) = (rules_for(SALES), rules_for("OU=Other,DC=a"));
        stored.follow_units(&survey(SALES, Some(SALES)));
        edited.keep_units_of(&stored);
        assert_eq!(edited.rules[0].unit, None);
    }
}
