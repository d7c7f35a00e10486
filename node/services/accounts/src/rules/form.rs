//! Converts rules between their stored form and that of the API.

use posthouse_api_types::{
    AccountRuleView, AccountRulesView, InvalidField, RuleRetention, SiteRuleKind, validate,
};
use posthouse_directory::{
    AccountId, AccountRule, AccountRules, AddressPattern, DevicePolicy, Directory, DomainId,
    RetentionPolicy, RuleAttribute, RuleCondition, RuleDisclaimer, RuleDomain, RuleTemplate,
    SourceKind, SourceSpec, dn,
};
use posthouse_mta::disclaimer::{reject_exchange_attributes, validate_html, validate_placeholders};
use posthouse_retention::expiry::RetentionRules;

use crate::account;

const MAX_RULES: usize = 100;
const MAX_PATTERNS: usize = 10;
const MAX_DISCLAIMER_BYTES: usize = 16 << 10;

/// The kinds of conditions that test an attribute.
const ATTRIBUTES: [(SiteRuleKind, RuleAttribute); 6] = [
    (SiteRuleKind::Office, RuleAttribute::Office),
    (SiteRuleKind::Department, RuleAttribute::Department),
    (SiteRuleKind::Company, RuleAttribute::Company),
    (SiteRuleKind::PostalAddress, RuleAttribute::PostalAddress),
    (SiteRuleKind::SiteAttribute, RuleAttribute::Custom),
    (SiteRuleKind::Title, RuleAttribute::Title),
];

pub(super) fn view(directory: &Directory, rules: &AccountRules) -> AccountRulesView {
    AccountRulesView {
        default_site: rules.default_site.clone().unwrap_or_default(),
        rules: rules.rules.iter().map(|rule| rule_view(directory, rule)).collect(),
    }
}

pub(crate) fn rule_view(directory: &Directory, rule: &AccountRule) -> AccountRuleView {
    let (kind, value) = match &rule.condition {
        RuleCondition::Everyone => (SiteRuleKind::Everyone, String::new()),
        RuleCondition::OrganisationalUnit(unit) => (SiteRuleKind::Ou, unit.clone()),
        RuleCondition::Group(id) => (SiteRuleKind::Group, id.0.to_string()),
        RuleCondition::Attribute { attribute, pattern } => {
            let known = ATTRIBUTES.iter().find(|(_, known)| known == attribute);
            (known.map_or(SiteRuleKind::SiteAttribute, |(kind, _)| *kind), pattern.clone())
        }
    };
    let group = rule.group().and_then(|group| directory.entry(group));
    let template = rule.template.and_then(|id| directory.get::<RuleTemplate>(id).ok().flatten());
    let domain = match rule.domain {
        Some(RuleDomain::Fixed(domain)) => Some(domain),
        Some(RuleDomain::OfPrimaryAddress) | None => None,
    };
    let pattern = |pattern: &AddressPattern| match pattern.domain {
        Some(domain) => format!("{}@{}", pattern.local, account::domain_name(directory, domain)),
        None => pattern.local.clone(),
    };
    AccountRuleView {
        name: rule.name.clone(),
        kind,
        value,
        group_name: group.map(|group| group.view().name.to_owned()),
        template: rule.template,
        template_name: template.map(|template| template.name),
        domain: domain.map(|domain| domain.0),
        domain_name: domain.map(|domain| account::domain_name(directory, domain)),
        domain_from_address: rule.domain == Some(RuleDomain::OfPrimaryAddress),
        addresses: rule.addresses.iter().map(pattern).collect(),
        retention: rule.retention.clone().map(Into::into),
        device_policy: rule.device_policy,
        disclaimer: rule.disclaimer.clone(),
        site: rule.site.clone().unwrap_or_default(),
    }
}

fn invalid(message: impl Into<String>) -> InvalidField {
    InvalidField::new("rules", message)
}

/// Converts rules to their stored form. Whether their sites, groups and templates exist is not
/// checked, so that rules which have become invalid can still be previewed.
pub(super) fn parse(
    directory: &Directory,
    source: &SourceSpec,
    input: &AccountRulesView,
) -> Result<AccountRules, InvalidField> {
    let mut rules =
        parse_list(&input.default_site, &input.rules, |rule| parse_rule(directory, source, rule))?;
    rules.keep_units_of(directory.site_rules(source.id).stored());
    Ok(rules)
}

/// Parses each rule with `parse`, and names the rule in an error.
pub(crate) fn parse_list<T>(
    default_site: &str,
    rules: &[T],
    parse: impl Fn(&T) -> Result<AccountRule, InvalidField>,
) -> Result<AccountRules, InvalidField> {
    check_count(rules.len())?;
    let rules = rules.iter().zip(1_usize..).map(|(rule, number)| {
        parse(rule).map_err(|error| invalid(format!("rule {number}: {}", error.message)))
    });
    let default_site = validate::line("default_site", default_site)?;
    Ok(AccountRules {
        default_site: Some(default_site).filter(|site| !site.is_empty()),
        rules: rules.collect::<Result<_, _>>()?,
    })
}

pub(crate) fn check_count(rules: usize) -> Result<(), InvalidField> {
    match rules > MAX_RULES {
        true => Err(invalid(format!("at most {MAX_RULES} rules are allowed"))),
        false => Ok(()),
    }
}

fn parse_rule(
    directory: &Directory,
    source: &SourceSpec,
    input: &AccountRuleView,
) -> Result<AccountRule, InvalidField> {
    let domain = match (input.domain, input.domain_from_address) {
        (Some(_), true) => return Err(invalid("choose a domain or that of the address, not both")),
        (Some(domain), false) => Some(RuleDomain::Fixed(DomainId(domain))),
        (None, true) => Some(RuleDomain::OfPrimaryAddress),
        (None, false) => None,
    };
    let rule = AccountRule {
        condition: parse_condition(source, input.kind, &input.value)?,
        site: Some(validate::line("site", &input.site)?).filter(|site| !site.is_empty()),
        name: validate::line("name", &input.name)?,
        template: input.template,
        domain,
        addresses: parse_patterns(directory, &input.addresses)?,
        retention: input.retention.clone().map(parse_retention).transpose()?,
        device_policy: input.device_policy.map(check_device_policy).transpose()?,
        disclaimer: input.disclaimer.as_ref().map(parse_disclaimer).transpose()?,
        unit: None,
    };
    match rule.site.is_some() || rule.sets_user_values() {
        true => Ok(rule),
        false => Err(invalid("the rule sets no value")),
    }
}

pub(crate) fn parse_condition(
    source: &SourceSpec,
    kind: SiteRuleKind,
    value: &str,
) -> Result<RuleCondition, InvalidField> {
    let value = validate::line("value", value)?;
    let attribute = ATTRIBUTES.iter().find(|(known, _)| *known == kind);
    match (kind, attribute) {
        (SiteRuleKind::Everyone, _) if value.is_empty() => Ok(RuleCondition::Everyone),
        (SiteRuleKind::Everyone, _) => Err(invalid("a rule for everyone takes no value")),
        _ if value.is_empty() => Err(invalid("the condition needs a value")),
        (SiteRuleKind::Ou | SiteRuleKind::SiteAttribute, _) if source.kind == SourceKind::Scim => {
            Err(invalid("a SCIM connection has no organisational units or custom attribute"))
        }
        (_, Some(&(_, attribute))) => Ok(RuleCondition::Attribute { attribute, pattern: value }),
        (SiteRuleKind::Group, _) => {
            let id = value.parse().map_err(|_| invalid("the value must be the ID of a group"))?;
            Ok(RuleCondition::Group(AccountId(id)))
        }
        _ if is_full_name(&value, source) => Ok(RuleCondition::OrganisationalUnit(value)),
        _ => {
            Err(invalid("enter the full distinguished name, such as OU=Hamburg,DC=example,DC=com"))
        }
    }
}

/// Returns whether a text can be a complete distinguished name. In Active Directory, all of them end
/// with a domain component.
fn is_full_name(text: &str, source: &SourceSpec) -> bool {
    let root = dn::parse(text).and_then(|mut rdns| rdns.pop());
    root.is_some_and(|root| source.kind != SourceKind::ActiveDirectory || root.attribute == "dc")
}

fn parse_patterns(
    directory: &Directory,
    texts: &[String],
) -> Result<Vec<AddressPattern>, InvalidField> {
    if texts.len() > MAX_PATTERNS {
        return Err(invalid(format!("at most {MAX_PATTERNS} address patterns are allowed")));
    }
    let parse = |text: &String| {
        let find_domain = |host: &str| directory.domain_by_name(host).map(|domain| domain.id);
        AddressPattern::parse(text, find_domain).ok_or_else(|| {
            invalid(format!(
                "{text:?} is not a valid address pattern in a hosted domain, such as \
                 {{given}}.{{surname}}"
            ))
        })
    };
    validate::lines("addresses", texts)?.iter().map(parse).collect()
}

fn parse_retention(input: RuleRetention) -> Result<RetentionPolicy, InvalidField> {
    let RuleRetention { junk, trash, sent, all, folders } = input;
    let rules = RetentionRules { bin: None, junk, trash, sent, all, folders };
    rules.validate(true).map_err(|error| invalid(error.to_string()))
}

fn check_device_policy(policy: DevicePolicy) -> Result<DevicePolicy, InvalidField> {
    if !(1..=16).contains(&policy.pin_min_length) {
        return Err(invalid("the minimum length of the PIN must be from 1 to 16"));
    }
    if policy.lock_minutes > 60 {
        return Err(invalid("the time until a device locks itself must not exceed 60 minutes"));
    }
    Ok(policy)
}

fn parse_disclaimer(input: &RuleDisclaimer) -> Result<RuleDisclaimer, InvalidField> {
    let text = validate::bounded("text", &input.text, MAX_DISCLAIMER_BYTES, true)?;
    let html = validate::bounded("html", &input.html, MAX_DISCLAIMER_BYTES, true)?;
    validate_placeholders(&text).map_err(invalid)?;
    validate_html(&html).map_err(invalid)?;
    for template in [&text, &html] {
        reject_exchange_attributes(template).map_err(invalid)?;
    }
    Ok(RuleDisclaimer { text, html, external_only: input.external_only })
}
