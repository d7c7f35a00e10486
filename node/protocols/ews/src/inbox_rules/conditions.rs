//! Translates between the predicates of a rule and its stored conditions.
//!
//! In EWS all predicates must hold, each for any of its values, and no exception may hold. A stored
//! rule needs either all of its conditions or any of them, so it cannot mix the two.

use posthouse_ews_types::rules::{self, Comparison, PREDICATES, Test};
use posthouse_filter::rules::{
    Condition,
    MatchType::{self, Contains, Is, Lacks, Over},
    UserRule,
};

use super::{Invalid, effective, mailboxes};
use crate::xml::{Element, ElementExt, Xml, t};

fn match_type(comparison: Comparison) -> MatchType {
    match comparison {
        Comparison::Contains => Contains,
        Comparison::Is => Is,
        Comparison::Over => Over,
    }
}

fn predicates() -> impl Iterator<Item = (&'static str, &'static [&'static str], MatchType)> {
    PREDICATES.into_iter().map(|(name, fields, comparison)| (name, fields, match_type(comparison)))
}

/// Returns a rule with the `Conditions` and `Exceptions` of an element.
pub(crate) fn parse(element: &Element) -> Result<UserRule, Invalid> {
    let mut groups = Vec::new();
    for predicate in effective(element, "Conditions") {
        groups.push(alternatives(predicate, "Condition")?);
    }
    for predicate in effective(element, "Exceptions") {
        for condition in alternatives(predicate, "Exception")? {
            if condition.how != Contains {
                return Err(Invalid::unsupported(&format!("Exception:{}", predicate.local_name())));
            }
            groups.push(vec![Condition { how: Lacks, ..condition }]);
        }
    }
    let any = groups.iter().any(|group| group.len() > 1);
    if any && groups.len() > 1 {
        let text = "A condition with alternatives cannot be combined with other conditions or \
            with exceptions. Make one rule for each alternative.";
        return Err(Invalid::new("Conditions", "UnsupportedRule", text));
    }
    Ok(UserRule { any, conditions: groups.concat(), ..UserRule::default() })
}

/// Returns the conditions of which one must hold for a predicate. There is at least one.
fn alternatives(predicate: &Element, prefix: &str) -> Result<Vec<Condition>, Invalid> {
    let path = format!("{prefix}:{}", predicate.local_name());
    let tests = rules::alternatives(predicate).ok_or_else(|| Invalid::unsupported(&path))?;
    let condition = |test: Test| Condition {
        field: test.field.into(),
        how: match_type(test.comparison),
        text: test.text,
    };
    let all: Vec<_> = tests.into_iter().map(condition).collect();
    if all.is_empty() || all.iter().any(|one| one.validation_error().is_some()) {
        return Err(Invalid::new(&path, "InvalidValue", &format!("{path} has an invalid value.")));
    }
    Ok(all)
}

/// Returns `Conditions` and `Exceptions`, or `None` if they cannot express the rule.
pub(crate) fn render(rule: &UserRule) -> Option<Vec<Xml>> {
    if rule.any && rule.conditions.len() > 1 {
        let all: Vec<_> = rule.conditions.iter().collect();
        let predicate = predicates().find_map(|row| predicate(row, row.2, &all))?;
        return Some(vec![t("Conditions").with(predicate)]);
    }
    let mut conditions = Vec::new();
    let mut exceptions = Vec::new();
    let mut shown = 0;
    for row @ (_, fields, how) in predicates() {
        let [field] = fields else { continue };
        let select = |how| {
            let all = rule.conditions.iter();
            all.filter(|one| one.tests_field(field) && one.how == how).collect::<Vec<_>>()
        };
        // Two values of one predicate would be alternatives.
        if let [required] = *select(how) {
            conditions.extend(predicate(row, how, &[required]));
            shown += 1;
        }
        if how == Contains {
            let excluded = select(Lacks);
            exceptions.extend(predicate(row, Lacks, &excluded));
            shown += excluded.len();
        }
    }
    let lists = [t("Conditions").list(conditions), t("Exceptions").list(exceptions)];
    (shown == rule.conditions.len()).then(|| lists.into_iter().flatten().collect())
}

/// Returns a predicate if the conditions test exactly its fields for each value, and all by `how`.
fn predicate(
    (name, fields, _): (&'static str, &[&str], MatchType),
    how: MatchType,
    conditions: &[&Condition],
) -> Option<Xml> {
    let mut values = Vec::new();
    for chunk in conditions.chunks(fields.len()) {
        let text = chunk.first()?.text.as_str();
        let is_tested = |field: &&str| {
            chunk.iter().any(|one| one.tests_field(field) && one.how == how && one.text == text)
        };
        values.push(fields.iter().all(is_tested).then_some(text.trim())?);
    }
    match (how, &*values) {
        (Over, [size]) => Some(t(name).with(t("MinimumSize").text(size.parse::<i32>().ok()?))),
        (Over, _) => None,
        (Is, _) => mailboxes(name, values.iter().copied()),
        _ => t(name).list(values.iter().map(|text| t("String").text(text))),
    }
}
