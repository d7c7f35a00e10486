//! The account rules of directory connections: editing, previewing and explaining them.

mod exceptions;
pub(crate) mod form;
mod preview;
mod problems;
mod settings;
#[cfg(test)]
mod tests;

use posthouse_api_types::{AccountRulesView, InvalidField, UserRulesView};
use posthouse_directory::{
    AccountOrigin, AccountRules, Directory, RuleValue, SourceId, SourceSpec,
};
use uuid::Uuid;

use crate::{AccountError, AdminContext, account};
pub use exceptions::set_exemptions;
pub(crate) use exceptions::{own_item_quota, switch_protocols, uses_templates};
pub use preview::preview;
pub(crate) use problems::missing_group;
pub use problems::problems;
use settings::{Case, Settings};

/// Returns the rules of a source.
pub fn get(directory: &Directory, source: SourceId) -> Result<AccountRulesView, AccountError> {
    Ok(form::view(directory, directory.account_rules(source)?.stored()))
}

/// Replaces the rules of a source. The users of a large source get their domains, addresses and
/// shorter retention periods after it has returned.
pub async fn set(
    context: &AdminContext,
    source: &SourceSpec,
    input: &AccountRulesView,
) -> Result<AccountRulesView, AccountError> {
    let directory = &context.directory;
    let rules = form::parse(directory, source, input)?;
    check(directory, &rules)?;
    let text = format!("changed the account rules of the directory connection {}", source.name);
    directory.save_account_rules(context.caller.actor.clone(), source.id, &rules, text).await?;
    Ok(form::view(directory, &rules))
}

/// Fails if the rules refer to something that does not exist or cannot be used.
fn check(directory: &Directory, rules: &AccountRules) -> Result<(), InvalidField> {
    match problems::of_references(directory, rules).into_iter().next() {
        Some(problem) => Err(InvalidField::new("rules", problem)),
        None => Ok(()),
    }
}

/// Returns each value that rules can set as it applies to a user, with the reason.
pub fn explain(context: &AdminContext, user: Uuid) -> Result<UserRulesView, AccountError> {
    let directory = &context.directory;
    let account = account::find(context, "user", user)?;
    let source = match account.origin {
        AccountOrigin::Mapped { source, .. } => Some(source),
        AccountOrigin::Local => None,
    };
    let rules = source.map(|source| directory.account_rules(source)).transpose()?;
    let outcome = directory.outcome_under(&account, &rules.unwrap_or_default())?;
    let generated = directory.addressing(account.id).rules.generated;
    let case = Case {
        account: &account,
        domain: account.domain,
        outcome: &outcome,
        generated: &generated,
    };
    let mut settings = Settings::new(context);
    let explained = RuleValue::ALL.into_iter().map(|value| settings.explain(case, value));
    Ok(UserRulesView {
        source: source.map(|source| source.0),
        settings: explained.collect::<Result<_, _>>()?,
        exempt: outcome.exceptions().exempt.iter().copied().collect(),
    })
}
