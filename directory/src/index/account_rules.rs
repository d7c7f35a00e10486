//! Keeps the account rules parsed, and evaluates them for an account.

use std::{collections::BTreeMap, sync::Arc};

use uuid::Uuid;

use super::Index;
use crate::{
    Account, AccountId, AccountOrigin, AccountRules, DocumentKey, DocumentSpace, DomainId, Rights,
    RuleDomain, RuleOutcome, RuleSet, RuleSubject, RuleTemplate, RuleValue, SourceId,
    UnreadableDocument,
};

type Parsed<T> = Result<Arc<T>, UnreadableDocument>;

/// The rules of all sources, and the templates that they can name.
#[derive(Clone, Default, PartialEq, Eq)]
pub(crate) struct StoredRules {
    pub(crate) sources: BTreeMap<SourceId, Parsed<RuleSet>>,
    templates: BTreeMap<Uuid, Parsed<RuleTemplate>>,
    /// Whether any rule sets more than a site, or is unreadable.
    pub(crate) set_user_values: bool,
}

impl StoredRules {
    /// Iterates over the readable rules.
    pub(crate) fn readable(&self) -> impl Iterator<Item = &Arc<RuleSet>> {
        self.sources.values().flatten()
    }
}

impl Index {
    /// Updates [`Index::rules`] for a document of the rules or of a template.
    pub(super) fn put_rules(&mut self, space: DocumentSpace, key: &[u8], text: Option<&Arc<str>>) {
        let Ok(id) = Uuid::from_slice(key) else { return };
        match (space, text) {
            (DocumentSpace::Template, Some(text)) => {
                let template = self.decode::<RuleTemplate>(key, text).map(Arc::new);
                self.rules.templates.insert(id, template);
            }
            (DocumentSpace::Template, None) => drop(self.rules.templates.remove(&id)),
            (_, Some(text)) => {
                let rules = self.decode::<AccountRules>(key, text);
                self.rules.sources.insert(SourceId(id), rules.map(|it| Arc::new(it.into())));
            }
            (_, None) => drop(self.rules.sources.remove(&SourceId(id))),
        }
        let mut all = self.rules.sources.values();
        self.rules.set_user_values =
            all.any(|rules| rules.as_ref().ok().is_none_or(|rules| rules.sets_user_values()));
    }

    /// Returns the part of a document on which the outcome of the rules depends for the account
    /// that is its key.
    pub(crate) fn rule_input(&self, space: DocumentSpace, key: &[u8]) -> Option<String> {
        match space {
            DocumentSpace::RuleExceptions => self.document(space, key).map(|it| it.to_string()),
            DocumentSpace::SourceAttributes => {
                let attributes = self.source_attributes.get(&AccountId::decode(key)?)?;
                Some(attributes.site_attribute.clone()).filter(|value| !value.is_empty())
            }
            _ => None,
        }
    }

    /// Calls `evaluate` with what `rules` need to know about an account.
    pub(crate) fn with_subject<T>(
        &self,
        account: &Account,
        rules: &RuleSet,
        evaluate: impl FnOnce(RuleSubject<'_>) -> T,
    ) -> T {
        let groups = match rules.groups().next() {
            // A dynamic group can depend on the site and the domain, so they must not depend on it.
            Some(_) => {
                Vec::from_iter(self.groups_where(account.id, |group| !self.is_dynamic(group.id)))
            }
            None => Vec::new(),
        };
        let attributes = self.source_attributes.get(&account.id);
        let site_attribute = attributes.map_or("", |attributes| &attributes.site_attribute);
        evaluate(RuleSubject { account, groups: &groups, site_attribute })
    }

    /// Returns the rules of an account's source, if it has any.
    pub(crate) fn rules_of(&self, account: &Account) -> Option<&Parsed<RuleSet>> {
        match &account.origin {
            AccountOrigin::Mapped { source, .. } => self.rules.sources.get(source),
            AccountOrigin::Local => None,
        }
    }

    /// See [`crate::Directory::rule_outcome`].
    pub(crate) fn rule_outcome(&self, user: AccountId) -> Result<RuleOutcome, UnreadableDocument> {
        let entry = self.rules.set_user_values.then(|| self.entry(user)).flatten();
        match entry.filter(|entry| entry.view().user().is_some()).and_then(|one| one.account()) {
            Some(account) => match self.rules_of(&account) {
                Some(rules) => self.outcome_under(&account, &rules.clone()?),
                None => Ok(RuleOutcome::default()),
            },
            None => Ok(RuleOutcome::default()),
        }
    }

    /// See [`crate::Directory::outcome_under`].
    pub(crate) fn outcome_under(
        &self,
        account: &Account,
        rules: &Arc<RuleSet>,
    ) -> Result<RuleOutcome, UnreadableDocument> {
        let mut outcome = RuleOutcome {
            rules: Some(rules.clone()),
            matching: self.with_subject(account, rules, |subject| rules.matching(subject)),
            ..RuleOutcome::default()
        };
        if account.user().is_none() {
            return Ok(outcome);
        }
        outcome.exceptions = self.get(account.id)?.unwrap_or_default();
        outcome.domain = self.ruled_domain(account, rules, &outcome.matching);
        outcome.home = Some(self.home(account, &outcome));
        outcome.template = self.ruled_template(&outcome)?;
        outcome.keeps_console =
            outcome.turns_off(RuleOutcome::CONSOLE) && self.rights(account.id) == Rights::Full;
        Ok(outcome)
    }

    pub(crate) fn has_domain(&self, domain: DomainId) -> bool {
        self.domain(domain).is_some()
    }

    /// Returns the domain of the source of a mapped account.
    pub(crate) fn source_domain(&self, account: &Account) -> Option<DomainId> {
        let AccountOrigin::Mapped { source, .. } = &account.origin else { return None };
        self.configuration.sources.iter().find(|one| one.id == *source).map(|one| one.domain)
    }

    /// Returns the domain of the first of the `matching` rules that yields one, with its index.
    pub(crate) fn ruled_domain(
        &self,
        account: &Account,
        rules: &RuleSet,
        matching: &[usize],
    ) -> Option<(usize, DomainId)> {
        let of_primary_address = || {
            let extra = self.extra_addresses_of(account.id);
            let primary = account.addresses.iter().find(|one| !extra.contains(one))?;
            Some(self.hosted_address(primary, self.source_domain(account)?)?.domain)
        };
        matching.iter().find_map(|index| {
            let domain = match rules.stored().rules.get(*index)?.domain? {
                RuleDomain::Fixed(domain) => self.domain(domain)?.id,
                RuleDomain::OfPrimaryAddress => of_primary_address()?,
            };
            Some((*index, domain))
        })
    }

    fn home(&self, account: &Account, outcome: &RuleOutcome) -> DomainId {
        if !account.state.is_in_use() || outcome.is_exempt(RuleValue::Domain) {
            return account.domain;
        }
        let manual = self.addressing(account.id).and_then(|one| one.manual.domain);
        let assigned = manual.or(outcome.domain.map(|(_, domain)| domain));
        assigned.or_else(|| self.source_domain(account)).unwrap_or(account.domain)
    }

    fn ruled_template(
        &self,
        outcome: &RuleOutcome,
    ) -> Result<Option<(usize, Arc<RuleTemplate>)>, UnreadableDocument> {
        for (index, rule) in outcome.matching_rules() {
            if let Some(template) = rule.template.and_then(|id| self.rules.templates.get(&id)) {
                let template = template.clone()?;
                if template.domain.is_none() || template.domain == outcome.home {
                    return Ok(Some((index, template)));
                }
            }
        }
        Ok(None)
    }
}
