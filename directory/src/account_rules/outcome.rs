//! What the rules decide for one account.

use std::sync::Arc;

use super::{
    AccountRule, AddressPattern, DevicePolicy, RuleDisclaimer, RuleExceptions, RuleSet,
    RuleTemplate, RuleValue,
};
use crate::{DomainId, RetentionPolicy, User};

/// The values that the rules give an account, less those from which the account is exempt. The
/// default is the outcome of no rules.
#[derive(Clone, Debug, Default)]
pub struct RuleOutcome {
    pub(crate) rules: Option<Arc<RuleSet>>,
    /// The indexes of the rules whose conditions the account meets.
    pub(crate) matching: Vec<usize>,
    /// The domain, and the index of the rule that assigns it.
    pub(crate) domain: Option<(usize, DomainId)>,
    /// The domain to which the account belongs once the rules have been applied.
    pub(crate) home: Option<DomainId>,
    /// The template, and the index of the rule that assigns it.
    pub(crate) template: Option<(usize, Arc<RuleTemplate>)>,
    pub(crate) exceptions: RuleExceptions,
    /// Whether the user keeps the admin console whatever the template says.
    pub(crate) keeps_console: bool,
}

impl RuleOutcome {
    /// The keyword of the protocol of the admin console.
    pub(crate) const CONSOLE: &'static str = "http";

    /// Returns the indexes of the rules whose conditions the account meets.
    pub fn matching(&self) -> &[usize] {
        &self.matching
    }

    pub fn exceptions(&self) -> &RuleExceptions {
        &self.exceptions
    }

    /// Returns the domain to which a user belongs once the rules have been applied.
    pub fn home(&self) -> Option<DomainId> {
        self.home
    }

    /// Returns whether no rule may set a value. The template stands for all of its values.
    pub fn is_exempt(&self, value: RuleValue) -> bool {
        use RuleValue::{MaxMessageBytes, OwnDomainOnly, Protocols, QuotaBytes, QuotaItems};
        let exempt = &self.exceptions.exempt;
        let is_of_template =
            matches!(value, QuotaBytes | QuotaItems | OwnDomainOnly | MaxMessageBytes | Protocols);
        exempt.contains(&value) || (is_of_template && exempt.contains(&RuleValue::Template))
    }

    pub(crate) fn matching_rules(&self) -> impl Iterator<Item = (usize, &AccountRule)> {
        let rules = self.rules.as_deref().map_or(&[][..], |rules| &rules.stored().rules);
        self.matching.iter().filter_map(move |index| Some((*index, rules.get(*index)?)))
    }

    /// Returns the rule that sets a value and its index, even if the account is exempt.
    pub fn rule_of(&self, value: RuleValue) -> Option<(usize, &AccountRule)> {
        let first = |sets: fn(&AccountRule) -> bool| {
            self.matching_rules().find(|(_, rule)| sets(rule)).map(|(index, _)| index)
        };
        let of_template = |sets: fn(&RuleTemplate) -> bool| {
            self.template.as_ref().filter(|(_, template)| sets(template)).map(|(index, _)| *index)
        };
        let wanted = match value {
            RuleValue::Template => of_template(|_| true),
            RuleValue::Domain => self.domain.map(|(index, _)| index),
            RuleValue::Addresses => first(|rule| !rule.addresses.is_empty())
                .or_else(|| of_template(|one| !one.addresses.is_empty())),
            RuleValue::QuotaBytes => of_template(|one| one.quota_bytes.is_some()),
            RuleValue::QuotaItems => of_template(|one| one.quota_items.is_some()),
            RuleValue::OwnDomainOnly => of_template(|one| one.own_domain_only),
            RuleValue::MaxMessageBytes => of_template(|one| one.max_message_bytes > Some(0)),
            RuleValue::Protocols => of_template(|one| one.protocols.values().any(|is_on| !is_on)),
            RuleValue::Retention => first(|rule| rule.retention.is_some()),
            RuleValue::DevicePolicy => first(|rule| rule.device_policy.is_some()),
            RuleValue::Disclaimer => first(|rule| rule.disclaimer.is_some()),
            RuleValue::Site => first(|rule| rule.site.is_some()),
        }?;
        self.matching_rules().find(|(index, _)| *index == wanted)
    }

    fn rule(&self, value: RuleValue) -> Option<&AccountRule> {
        self.rule_of(value).filter(|_| !self.is_exempt(value)).map(|(_, rule)| rule)
    }

    fn template_for(&self, value: RuleValue) -> Option<&RuleTemplate> {
        self.template.as_ref().filter(|_| !self.is_exempt(value)).map(|(_, template)| &**template)
    }

    pub fn template(&self) -> Option<&RuleTemplate> {
        self.template_for(RuleValue::Template)
    }

    /// Returns the patterns of the rules, without those of the template.
    pub(crate) fn patterns(&self) -> &[AddressPattern] {
        self.rule(RuleValue::Addresses).map_or(&[], |rule| rule.addresses.as_slice())
    }

    /// Returns the size and item limits of a user's mailbox. `default` is the global size limit.
    pub fn quota(&self, user: &User, default: u64) -> (Option<u64>, Option<u64>) {
        let bytes = self.template_for(RuleValue::QuotaBytes).and_then(|one| one.quota_bytes);
        let items = self.template_for(RuleValue::QuotaItems).and_then(|one| one.quota_items);
        user.quota(bytes.unwrap_or(default), items)
    }

    pub fn own_domain_only(&self) -> bool {
        self.template_for(RuleValue::OwnDomainOnly).is_some_and(|one| one.own_domain_only)
    }

    pub fn message_bytes(&self) -> Option<u64> {
        self.template_for(RuleValue::MaxMessageBytes)?.max_message_bytes.filter(|bytes| *bytes > 0)
    }

    /// Returns whether the template turns a protocol off, regardless of
    /// [`RuleExceptions::protocols`].
    pub fn turns_off(&self, keyword: &str) -> bool {
        let template = self.template_for(RuleValue::Protocols);
        template.is_some_and(|one| one.protocols.get(keyword) == Some(&false))
            && !(self.keeps_console && keyword == Self::CONSOLE)
    }

    /// Returns whether the user cannot sign in with a protocol because of the rules.
    pub fn disables(&self, keyword: &str) -> bool {
        self.turns_off(keyword) && !self.exceptions.protocols.contains(keyword)
    }

    /// Returns the policy that a user's own one inherits from, given that of the domain.
    pub fn retention_over(&self, domain: RetentionPolicy) -> RetentionPolicy {
        match self.rule(RuleValue::Retention).and_then(|rule| rule.retention.clone()) {
            Some(ruled) => {
                RetentionPolicy { recoverable_items: None, ..ruled }.with_defaults(domain)
            }
            None => domain,
        }
    }

    pub fn device_policy(&self) -> Option<DevicePolicy> {
        self.rule(RuleValue::DevicePolicy)?.device_policy
    }

    pub fn disclaimer(&self) -> Option<&RuleDisclaimer> {
        self.rule(RuleValue::Disclaimer)?.disclaimer.as_ref()
    }

    /// Returns the site of a rule, or else the default site.
    pub fn site(&self) -> Option<&str> {
        let ruled = self.rule_of(RuleValue::Site).and_then(|(_, rule)| rule.site.as_deref());
        ruled.or(self.rules.as_ref()?.stored().default_site.as_deref())
    }

    /// Returns whether two outcomes for one account certainly give it the same value, provided
    /// that it stays in its domain.
    pub fn agrees_with(&self, other: &Self, value: RuleValue) -> bool {
        let retention = |rule: &AccountRule| rule.retention.clone();
        match value {
            RuleValue::Domain | RuleValue::Addresses => false,
            RuleValue::Template
            | RuleValue::QuotaBytes
            | RuleValue::QuotaItems
            | RuleValue::OwnDomainOnly
            | RuleValue::MaxMessageBytes
            | RuleValue::Protocols => self.template() == other.template(),
            RuleValue::Retention => {
                self.rule(value).and_then(retention) == other.rule(value).and_then(retention)
            }
            RuleValue::DevicePolicy => self.device_policy() == other.device_policy(),
            RuleValue::Disclaimer => self.disclaimer() == other.disclaimer(),
            RuleValue::Site => self.site() == other.site(),
        }
    }
}
