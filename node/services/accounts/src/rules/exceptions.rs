//! The exceptions from the account rules that administrators make for single users.

use posthouse_api_types::{RuleExemptionsInput, UserRulesView};
use posthouse_auth::Service;
use posthouse_directory::{
    AccountId, AccountOrigin, AffectedAccounts, Change, Rights, RuleExceptions, RuleValue, User,
};
use uuid::Uuid;

use crate::{AccountError, AdminContext, account};

/// Replaces the values that no rule sets for a user.
pub async fn set_exemptions(
    context: &AdminContext,
    user: Uuid,
    input: &RuleExemptionsInput,
) -> Result<UserRulesView, AccountError> {
    let directory = &context.directory;
    let account = account::find_modifiable(context, "user", user)?;
    if context.caller.rights != Rights::Full {
        return Err(AccountError::forbidden(
            "only a full administrator can exempt users from rules",
        ));
    }
    if account.origin == AccountOrigin::Local {
        return Err(AccountError::invalid("exempt", "account rules do not apply to local users"));
    }
    if input.exempt.contains(&RuleValue::Site) {
        let problem = "to override the site of a rule, assign a site to the user";
        return Err(AccountError::invalid("exempt", problem));
    }
    // Saving replaces unreadable exceptions.
    let known = directory.get::<RuleExceptions>(account.id).ok().flatten().unwrap_or_default();
    let exceptions = RuleExceptions { exempt: input.exempt.iter().copied().collect(), ..known };
    let labels: Vec<_> = exceptions.exempt.iter().map(|value| value.label()).collect();
    let name = account::qualified_name(directory, &account);
    let text = match labels.is_empty() {
        true => format!("removed the exemptions of {name} from the account rules"),
        false => format!("exempted {name} from the account rules for: {}", labels.join(", ")),
    };
    let changes = vec![Change::put_unless_default(account.id, &exceptions), Change::Audit(text)];
    directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
    directory.follow_account_rules(AffectedAccounts::Only([account.id].into())).await;
    super::explain(context, user)
}

/// Returns the changes that turn protocols on or off for a user. Turning on a protocol that a rule
/// turns off makes an exception, and turning it off again ends the exception.
pub(crate) fn switch_protocols(
    context: &AdminContext,
    user: AccountId,
    switched: &[(Service, bool)],
) -> Result<Vec<Change>, AccountError> {
    let outcome = context.directory.rule_outcome(user)?;
    let mut exceptions = outcome.exceptions().clone();
    let mut own = context.auth.own_disabled_services(user);
    for &(service, is_enabled) in switched {
        let is_ruled = outcome.turns_off(service.keyword());
        own.set_enabled(service, is_enabled || is_ruled);
        if is_enabled && is_ruled {
            exceptions.protocols.insert(service.keyword().to_owned());
        } else {
            exceptions.protocols.remove(service.keyword());
        }
    }
    let has_changed = exceptions != *outcome.exceptions();
    let exceptions = has_changed.then(|| Change::put_unless_default(user, &exceptions));
    Ok(std::iter::once(own.put(user)).chain(exceptions).collect())
}

/// Returns whether a rule may set a user's limits, so that "unlimited" must be stored explicitly.
pub(crate) fn uses_templates(context: &AdminContext) -> bool {
    context.directory.has_account_rule(|rule| rule.template.is_some())
}

/// Converts an entered item quota to its stored form. 0 means unlimited, whatever the rules say.
pub(crate) fn own_item_quota(context: &AdminContext, given: Option<u64>) -> Option<u64> {
    match given? {
        0 => uses_templates(context).then_some(User::UNLIMITED),
        items => Some(items),
    }
}
