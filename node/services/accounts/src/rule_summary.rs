//! Describes a user's mail rules without their content. The name of a rule is omitted too, because
//! users name a rule after the sender or subject that it matches.

use posthouse_api_types::{RuleActionSummary, RuleSummary, UserRulesSummary};
use posthouse_documents::MailboxDocuments;
use posthouse_filter::rules::{self, Action, UserRule, UserRules};
use posthouse_mailbox::MailboxRules;
use uuid::Uuid;

use crate::{AccountError, AdminContext, permissions};

pub async fn of_user(context: &AdminContext, id: Uuid) -> Result<UserRulesSummary, AccountError> {
    let user = permissions::find_for_summary(context, id)?.id;
    let documents = MailboxDocuments::new(&context.directory, &context.stores, user);
    let scripts = MailboxRules::load(&context.directory, documents).await?.in_force();
    let active = rules::active_script(&scripts);
    let generated = active.and_then(|script| UserRules::from_script(&script.text));
    let has_custom_script = active.is_some() && generated.is_none();
    let generated = generated.unwrap_or_default();
    let [away_starts_at, away_ends_at] = generated.away.formatted_period();
    Ok(UserRulesSummary {
        rules: generated.rules.into_iter().map(summarise_rule).collect(),
        has_custom_script,
        forwards: rules::forwards(&scripts),
        away_enabled: generated.away.enabled,
        away_starts_at,
        away_ends_at,
    })
}

fn summarise_rule(rule: UserRule) -> RuleSummary {
    RuleSummary {
        enabled: !rule.disabled,
        conditions: rule.conditions.len(),
        actions: rule.actions.into_iter().map(summarise_action).collect(),
    }
}

fn summarise_action(action: Action) -> RuleActionSummary {
    match action {
        Action::Move(folder) => RuleActionSummary::Move { folder },
        Action::Copy(folder) => RuleActionSummary::Copy { folder },
        Action::Read => RuleActionSummary::Read,
        Action::Flag => RuleActionSummary::Flag,
        Action::Forward(to) => RuleActionSummary::Forward { to },
        Action::Delete => RuleActionSummary::Delete,
    }
}
