//! `posthouse mail-flow`: the administrator's mail flow rules.

use anyhow::{Context, Result, ensure};
use clap::{Args, Subcommand};
use posthouse_directory::name;
use posthouse_filter::{
    api::MailRuleUse,
    rules::{Condition, Decision, MailRule, MailScope},
};
use serde::{Deserialize, Serialize};
use serde_json::{Value, json};

use super::{CliSession, output::TableColumn, time::format_utc};

const PATH: &str = "mail-rules";

const ACTIONS: [(&str, Decision); 8] = [
    ("accept", Decision::Accept),
    ("junk", Decision::Junk),
    ("hold", Decision::Hold),
    ("reject", Decision::Reject),
    ("remove", Decision::Remove),
    ("score", Decision::Score),
    ("copy", Decision::Copy),
    ("redirect", Decision::Redirect),
];

const COLUMNS: &[TableColumn<(MailRule, Option<u64>)>] = &[
    ("NAME", |(rule, _)| json!(rule.name)),
    ("CONDITIONS", |(rule, _)| json!(format_conditions(rule))),
    ("ACTION", |(rule, _)| json!(action_name(rule.decision))),
    ("MAIL", |(rule, _)| match rule.scope {
        Some(scope) => json!(scope),
        None => json!(if rule.sent { "outgoing" } else { "incoming" }),
    }),
    ("ENABLED", |(rule, _)| json!(!rule.disabled)),
    ("LAST USED", |(_, last_used)| json!(last_used.map(format_utc))),
    ("TO", |(rule, _)| json!(rule.address)),
];

#[derive(Serialize, Deserialize)]
struct MailRules {
    rules: Vec<MailRule>,
}

/// A mail flow rule.
#[derive(Debug, Args)]
pub struct MailFlowRuleArguments {
    /// The name of the rule.
    name: String,
    /// A condition as "FIELD COMPARISON VALUE". The comparisons are contains, lacks, is, matches,
    /// regex, exists, missing and over. Can be repeated.
    #[arg(long = "if", value_name = "CONDITION", required = true, value_parser = parse_condition)]
    conditions: Vec<Condition>,
    /// Apply the rule if one condition is met, instead of all.
    #[arg(long)]
    any: bool,
    /// The action: accept, junk, hold, reject, remove (the attachment), score, copy or redirect.
    #[arg(long, value_parser = parse_action)]
    action: Decision,
    /// The amount that the action score adds to the spam score.
    #[arg(long, default_value_t = 0.0, allow_negative_numbers = true)]
    score: f32,
    /// The address for the actions copy and redirect.
    #[arg(long, value_name = "ADDRESS")]
    to: Option<String>,
    /// The mail to which the rule applies: inbound (the default), outbound or internal.
    #[arg(long, value_parser = parse_scope, conflicts_with = "outgoing")]
    scope: Option<MailScope>,
    /// Apply the rule to attachments that your users and devices send.
    #[arg(long)]
    outgoing: bool,
    /// Insert the rule at this position, counted from 1. Defaults to the end.
    #[arg(long)]
    position: Option<usize>,
}

impl MailFlowRuleArguments {
    fn into_rule(self) -> MailRule {
        MailRule {
            name: self.name,
            disabled: false,
            sent: self.outgoing,
            any: self.any,
            conditions: self.conditions,
            decision: self.action,
            points: (self.score * 10.0).round() as i32,
            scope: self.scope,
            address: self.to.unwrap_or_default(),
        }
    }
}

#[derive(Debug, Subcommand)]
pub enum MailFlowCommand {
    /// List the rules in the order in which they apply.
    List,
    /// Add a rule.
    #[command(
        after_help = "Example:\n  posthouse mail-flow add Videos --if 'attachment-type matches video/*' --action remove"
    )]
    Add(MailFlowRuleArguments),
    /// Remove a rule.
    Remove {
        /// The name of the rule.
        name: String,
    },
}

pub(super) async fn mail_flow(session: &CliSession, command: MailFlowCommand) -> Result<()> {
    let stored = session.get_as::<MailRules>(PATH).await?;
    let mut rules = stored.body.rules;
    let text = match command {
        MailFlowCommand::List => return list(session, &stored.json, rules).await,
        MailFlowCommand::Add(arguments) => {
            let index =
                arguments.position.map_or(usize::MAX, |from_one| from_one.saturating_sub(1));
            let rule = arguments.into_rule();
            if is_stored(&rule, &rules)? {
                session.override_changed(false);
                let text = format!("The rule {:?} already exists.", rule.name);
                return session.print_state(&text, &stored.json);
            }
            let text = format!("The rule {:?} was added.", rule.name);
            rules.insert(index.min(rules.len()), rule);
            text
        }
        MailFlowCommand::Remove { name } => {
            let index = rules.iter().position(|rule| rule.name == name);
            rules.remove(index.with_context(|| {
                format!("no rule is named {name:?}: see posthouse mail-flow list")
            })?);
            format!("The rule {name:?} was removed.")
        }
    };
    let response = session.put(PATH, &MailRules { rules }).await?;
    session.print_success(&text, &response)
}

/// Returns whether `rules` has this rule, and fails if it has a different one of that name. The
/// position is not compared, because the rules that are added later move it.
fn is_stored(rule: &MailRule, rules: &[MailRule]) -> Result<bool> {
    let comparable = |rule: &MailRule| MailRule {
        name: String::new(),
        scope: Some(rule.scope.unwrap_or_default()),
        address: String::new(),
        ..rule.clone()
    };
    let named: Vec<_> = rules.iter().filter(|old| name::is_same(&old.name, &rule.name)).collect();
    let is_stored = named.iter().any(|old| {
        name::is_same(&old.address, &rule.address) && comparable(old) == comparable(rule)
    });
    ensure!(
        is_stored || named.is_empty(),
        "a different rule named {:?} already exists: remove it first, or choose another name",
        rule.name
    );
    Ok(is_stored)
}

async fn list(session: &CliSession, response: &Value, rules: Vec<MailRule>) -> Result<()> {
    let usage = session.get_as::<MailRuleUse>("mail-rules/last-use").await?.body;
    for node in &usage.unresponsive {
        eprintln!("{node} did not respond, so a rule may have been used more recently.");
    }
    let with_last_use = |rule: MailRule| {
        let last_used = usage.last_used.get(&rule.name).copied();
        (rule, last_used)
    };
    let rows: Vec<_> = rules.into_iter().map(with_last_use).collect();
    session.print_rows(response, &rows, None, COLUMNS)
}

fn parse_condition(text: &str) -> Result<Condition, String> {
    let mut words = text.trim().splitn(3, ' ').map(str::to_owned);
    let (field, how) = words.next().zip(words.next()).ok_or("expected FIELD COMPARISON VALUE")?;
    let how =
        serde_json::from_value(json!(how)).map_err(|_| format!("{how:?} is not a comparison"))?;
    Ok(Condition { field, how, text: words.next().unwrap_or_default() })
}

pub(super) fn parse_scope(text: &str) -> Result<MailScope, &'static str> {
    serde_json::from_value(json!(text)).map_err(|_| "expected inbound, outbound or internal")
}

fn parse_action(text: &str) -> Result<Decision, String> {
    let found = ACTIONS.iter().find(|(name, _)| *name == text).map(|(_, action)| *action);
    found.ok_or_else(|| format!("expected one of {}", ACTIONS.map(|(name, _)| name).join(", ")))
}

fn action_name(action: Decision) -> Option<&'static str> {
    ACTIONS.iter().find(|(_, one)| *one == action).map(|(name, _)| *name)
}

fn format_conditions(rule: &MailRule) -> String {
    let format = |Condition { field, how, text }: &Condition| {
        format!("{field} {} {text}", json!(how).as_str().unwrap_or_default())
    };
    let conditions: Vec<String> = rule.conditions.iter().map(format).collect();
    conditions.join(if rule.any { " or " } else { " and " })
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn same_rule_is_recognised_and_another_of_its_name_is_refused() {
        let stored = [MailRule { name: "Offers".to_owned(), ..MailRule::default() }];
        for (rule, expected) in [
            (json!({ "name": "Offers" }), Some(true)),
            (json!({ "name": "offers", "scope": "inbound" }), Some(true)),
            (json!({ "name": "Offers", "scope": "outbound" }), None),
            (json!({ "name": "offers", "decision": "junk" }), None),
            (json!({ "name": "Offers", "address": "a@b.test" }), None),
            (json!({ "name": "Videos" }), Some(false)),
        ] {
            let rule: MailRule = serde_json::from_value(rule).unwrap();
            assert_eq!(is_stored(&rule, &stored).ok(), expected, "{rule:?}");
        }
    }
}
