//! Converts a source's rules and out-of-office reply to those that the web UI edits.

use posthouse_filter::rules::{Action, Condition, MatchType, OutOfOffice, UserRule};
use posthouse_import::settings::{RuleAction, RuleComparison, RuleTest, SourceReply, SourceRule};

use super::LocalNames;

/// Maximum number of rules into which one source rule is split.
const MAX_SPLIT: usize = 16;

fn condition(test: &RuleTest) -> Condition {
    let how = match test.comparison {
        RuleComparison::Contains => MatchType::Contains,
        RuleComparison::Lacks => MatchType::Lacks,
        RuleComparison::Is => MatchType::Is,
        RuleComparison::Matches => MatchType::Matches,
        RuleComparison::Over => MatchType::Over,
    };
    Condition { field: test.field.clone(), how, text: test.text.clone() }
}

fn action(action: &RuleAction, names: &LocalNames<'_>) -> Result<Action, String> {
    let folder = |key: &String| names.get(key.as_str()).cloned().ok_or("its folder does not exist");
    Ok(match action {
        RuleAction::Move(key) => Action::Move(folder(key)?),
        RuleAction::Copy(key) => Action::Copy(folder(key)?),
        RuleAction::Delete => Action::Delete,
        RuleAction::MarkRead => Action::Read,
        RuleAction::Flag => Action::Flag,
        RuleAction::Redirect(address) => Action::Forward(address.clone()),
    })
}

/// Returns the local rules that together equal a source rule. A local rule needs either all of its
/// conditions or any of them, so one that mixes both becomes a rule for each combination. Sieve
/// performs an action only once, even if several of them apply.
pub(super) fn convert_rule(
    rule: &SourceRule,
    names: &LocalNames<'_>,
) -> Result<Vec<UserRule>, String> {
    let base = UserRule {
        name: rule.name.clone(),
        disabled: !rule.is_enabled,
        actions: rule.actions.iter().map(|one| action(one, names)).collect::<Result<_, _>>()?,
        go_on: !rule.stops,
        ..UserRule::default()
    };
    if let [group] = rule.conditions.as_slice() {
        let conditions = group.iter().map(condition).collect();
        return Ok(vec![UserRule { any: group.len() > 1, conditions, ..base }]);
    }
    let mut combinations = vec![Vec::new()];
    for group in &rule.conditions {
        if combinations.len() * group.len() > MAX_SPLIT {
            return Err(format!("its conditions have more than {MAX_SPLIT} combinations"));
        }
        let extended = |start: &Vec<Condition>| {
            Vec::from_iter(group.iter().map(|test| [start.clone(), vec![condition(test)]].concat()))
        };
        combinations = combinations.iter().flat_map(extended).collect();
    }
    let is_split = combinations.len() > 1;
    let one = |(conditions, number): (_, usize)| {
        let name = if is_split { format!("{} ({number})", rule.name) } else { rule.name.clone() };
        UserRule { name, conditions, ..base.clone() }
    };
    Ok(combinations.into_iter().zip(1..).map(one).collect())
}

/// Returns the local reply, which always has a text for internal senders.
pub(super) fn convert_reply(reply: &SourceReply) -> OutOfOffice {
    let internal = Some(&reply.internal).filter(|text| !text.plain.trim().is_empty());
    let Some(internal) = internal.or(reply.external.as_ref()) else {
        return OutOfOffice::default();
    };
    let external = reply.external.clone().filter(|text| text != internal).unwrap_or_default();
    let mut local = OutOfOffice {
        enabled: reply.is_enabled,
        subject: reply.subject.clone(),
        text: internal.plain.clone(),
        html: internal.html.clone(),
        outside: external.plain,
        outside_html: external.html,
        colleagues_only: reply.external.is_none(),
        ..OutOfOffice::default()
    };
    local.set_period(reply.period.0, reply.period.1);
    local
}
