//! Validates and stores the site rules of a source.

use posthouse_api_types::{InvalidField, SiteRuleKind, SiteRuleView, SiteRulesView, validate};
use posthouse_directory::{
    AccountId, Change, Directory, SiteAttribute, SiteCondition, SiteRule, SiteRules, SourceKind,
    SourceSpec, dn,
};

use super::check_site;
use crate::{AccountError, AdminContext, account};

const MAX_RULES: usize = 100;

pub fn view(directory: &Directory, rules: &SiteRules) -> SiteRulesView {
    SiteRulesView {
        default_site: rules.default_site.clone().unwrap_or_default(),
        rules: rules.rules.iter().map(|rule| rule_view(directory, rule)).collect(),
    }
}

fn rule_view(directory: &Directory, rule: &SiteRule) -> SiteRuleView {
    let (kind, value, group) = match &rule.condition {
        SiteCondition::OrganisationalUnit(unit) => (SiteRuleKind::Ou, unit.clone(), None),
        SiteCondition::Group(id) => (SiteRuleKind::Group, id.0.to_string(), directory.account(*id)),
        SiteCondition::Attribute { attribute, pattern } => {
            let kind = match attribute {
                SiteAttribute::Office => SiteRuleKind::Office,
                SiteAttribute::Department => SiteRuleKind::Department,
                SiteAttribute::Company => SiteRuleKind::Company,
                SiteAttribute::PostalAddress => SiteRuleKind::PostalAddress,
                SiteAttribute::Custom => SiteRuleKind::SiteAttribute,
            };
            (kind, pattern.clone(), None)
        }
    };
    let group_name = group.map(|group| group.name.clone());
    SiteRuleView { kind, value, group_name, site: rule.site.clone() }
}

/// Converts rules to their stored form. Whether their sites and groups exist is not checked, so
/// that rules which have become invalid can still be previewed.
pub fn parse(source: &SourceSpec, input: &SiteRulesView) -> Result<SiteRules, AccountError> {
    if input.rules.len() > MAX_RULES {
        return Err(AccountError::invalid(
            "rules",
            format!("at most {MAX_RULES} rules are allowed"),
        ));
    }
    let rules = input.rules.iter().zip(1..).map(|(rule, number): (_, usize)| {
        parse_rule(source, rule).map_err(|error| {
            InvalidField::new("rules", format!("rule {number}: {}", error.message))
        })
    });
    let default_site = validate::line("default_site", &input.default_site)?;
    Ok(SiteRules {
        default_site: Some(default_site).filter(|site| !site.is_empty()),
        rules: rules.collect::<Result<_, _>>()?,
    })
}

fn parse_rule(source: &SourceSpec, rule: &SiteRuleView) -> Result<SiteRule, InvalidField> {
    let invalid = |message: &str| InvalidField::new("rules", message);
    let value = validate::line("value", &rule.value)?;
    let site = validate::line("site", &rule.site)?;
    if value.is_empty() || site.is_empty() {
        return Err(invalid("a value and a site are required"));
    }
    let attribute = |attribute| SiteCondition::Attribute { attribute, pattern: value.clone() };
    let condition = match rule.kind {
        SiteRuleKind::Ou | SiteRuleKind::SiteAttribute if source.kind == SourceKind::Scim => {
            return Err(invalid(
                "a SCIM connection has no organisational units or custom attribute",
            ));
        }
        SiteRuleKind::Ou if !is_full_name(&value, source) => {
            return Err(invalid(
                "enter the full distinguished name, such as OU=Hamburg,DC=example,DC=com",
            ));
        }
        SiteRuleKind::Ou => SiteCondition::OrganisationalUnit(value.clone()),
        SiteRuleKind::Group => {
            let id = value.parse().map_err(|_| invalid("the value must be the ID of a group"))?;
            SiteCondition::Group(AccountId(id))
        }
        SiteRuleKind::Office => attribute(SiteAttribute::Office),
        SiteRuleKind::Department => attribute(SiteAttribute::Department),
        SiteRuleKind::Company => attribute(SiteAttribute::Company),
        SiteRuleKind::PostalAddress => attribute(SiteAttribute::PostalAddress),
        SiteRuleKind::SiteAttribute => attribute(SiteAttribute::Custom),
    };
    Ok(SiteRule { condition, site })
}

/// Returns whether a text can be a complete distinguished name. In Active Directory, all of them end
/// with a domain component.
fn is_full_name(text: &str, source: &SourceSpec) -> bool {
    let root = dn::parse(text).and_then(|mut rdns| rdns.pop());
    root.is_some_and(|root| source.kind != SourceKind::ActiveDirectory || root.attribute == "dc")
}

/// Returns the change that stores the rules of a source. It moves no mailbox.
pub fn change(
    context: &AdminContext,
    source: &SourceSpec,
    input: &SiteRulesView,
) -> Result<Change, AccountError> {
    let rules = parse(source, input)?;
    let placer = context.directory.mailbox_placer();
    if let Some(site) = &rules.default_site {
        check_site(&placer, "default_site", site)?;
    }
    for rule in &rules.rules {
        check_site(&placer, "rules", &rule.site)?;
    }
    if let Some(warning) = missing_groups(context, &rules).next() {
        return Err(AccountError::invalid("rules", warning));
    }
    let text = format!("changed the site rules of the directory connection {}", source.name);
    Ok(Change::All(vec![Change::put_unless_default(source.id, &rules), Change::Audit(text)]))
}

/// Describes the rules whose groups do not exist.
pub(super) fn missing_groups(
    context: &AdminContext,
    rules: &SiteRules,
) -> impl Iterator<Item = String> {
    rules.rules.iter().zip(1_usize..).filter_map(|(rule, number)| match rule.condition {
        SiteCondition::Group(id) if account::find(context, "group", id.0).is_err() => {
            Some(format!("rule {number}: the group does not exist"))
        }
        SiteCondition::Group(id) if context.directory.is_dynamic_group(id) => {
            Some(format!("rule {number}: a site cannot depend on a dynamic group"))
        }
        _ => None,
    })
}
