//! Finds the rules that cannot work as intended.

use posthouse_api_types::Template;
use posthouse_directory::{
    AccountRule, AccountRules, Directory, RuleCondition, RuleDomain, RuleSet, SourceSpec,
};

use crate::{sites::no_store_message, templates};

/// Describes the faults in the stored rules of a source. It examines all accounts of the source.
pub fn problems(directory: &Directory, source: &SourceSpec) -> Vec<String> {
    // Unreadable rules have their own finding.
    let Ok(rules) = directory.account_rules(source.id) else { return Vec::new() };
    let empty = directory.empty_unit_rules(source.id, &rules);
    let mut all = of_references(directory, rules.stored());
    all.extend(unmatched(&rules, |index| empty.contains(&index)));
    all
}

/// Counts an account for each rule that it matches.
pub(super) fn count(matches: &mut [usize], matching: &[usize]) {
    for index in matching {
        if let Some(count) = matches.get_mut(*index) {
            *count += 1;
        }
    }
}

/// Describes the rules that no account matches. `is_unmatched` gets the index of a rule.
pub(super) fn unmatched(rules: &RuleSet, is_unmatched: impl Fn(usize) -> bool) -> Vec<String> {
    let numbered = rules.stored().rules.iter().zip(1_usize..);
    let unmatched = numbered.filter(|(_, number)| is_unmatched(number - 1));
    let describe = |(rule, number): (&AccountRule, usize)| match &rule.condition {
        RuleCondition::OrganisationalUnit(unit) => {
            format!("rule {number}: no account is in {unit}")
        }
        _ => format!("rule {number}: no account matches"),
    };
    unmatched.map(describe).collect()
}

/// Describes the groups, templates, domains and sites that are missing or cannot be used.
pub(super) fn of_references(directory: &Directory, rules: &AccountRules) -> Vec<String> {
    let (placer, domains) = (directory.mailbox_placer(), directory.domains());
    let missing_site = |site: &Option<String>| {
        site.as_deref().filter(|site| !placer.has_store_in(site)).map(no_store_message)
    };
    let mut all = Vec::from_iter(missing_site(&rules.default_site));
    for (rule, number) in rules.rules.iter().zip(1_usize..) {
        let fixed = rule.domain.and_then(|domain| match domain {
            RuleDomain::Fixed(domain) => Some(domain),
            RuleDomain::OfPrimaryAddress => None,
        });
        let mut named = rule.addresses.iter().filter_map(|pattern| pattern.domain).chain(fixed);
        let lacks_domain = named.any(|id| domains.iter().all(|domain| domain.id != id));
        let problems = [
            missing_group(directory, rule).map(str::to_owned),
            template_problem(directory, rule),
            lacks_domain.then(|| "the domain does not exist".to_owned()),
            missing_site(&rule.site),
        ];
        all.extend(problems.into_iter().flatten().map(|text| format!("rule {number}: {text}")));
    }
    all
}

/// Explains why the group of a rule cannot match.
pub(crate) fn missing_group(directory: &Directory, rule: &AccountRule) -> Option<&'static str> {
    let group = rule.group()?;
    if directory.direct_members(group).is_none() {
        return Some("the group does not exist");
    }
    directory.is_dynamic_group(group).then_some("a rule cannot depend on a dynamic group")
}

fn template_problem(directory: &Directory, rule: &AccountRule) -> Option<String> {
    match directory.get::<Template>(rule.template?) {
        Ok(Some(template)) => {
            let (field, problem) = templates::unfit_for_rules(&template)?;
            Some(format!("the template {} sets {field}, but {problem}", template.name))
        }
        Ok(None) => Some("the template does not exist".to_owned()),
        Err(error) => Some(error.to_string()),
    }
}
