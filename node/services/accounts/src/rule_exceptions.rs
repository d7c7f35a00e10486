//! Adds and removes a user's exception from the account rules. An exception is an exemption or the
//! user's own value, so the removal discards both.

use std::sync::Arc;

use posthouse_api_types::{InvalidField, RuleExemptionsInput, UserRulesView};
use posthouse_auth::DisabledServices;
use posthouse_directory::{
    Account, AccountKind, AccountOrigin, AffectedAccounts, Change, Disclaimer, MailLimits,
    ManualAddressing, RetentionPolicy, RetentionScope, Rights, RuleExceptions, RuleValue, User,
    Writes, note_write,
};
use uuid::Uuid;

use crate::{AccountError, AdminContext, account, rights::effective_rights, rules, sites, users};

/// Exempts a user from the rules for one value.
pub async fn add(
    context: &AdminContext,
    id: Uuid,
    value: RuleValue,
) -> Result<UserRulesView, AccountError> {
    find(context, id)?;
    let current = rules::explain(context, id)?;
    if current.exempt.contains(&value) {
        return Ok(current);
    }
    let exempt = [current.exempt, vec![value]].concat();
    rules::set_exemptions(context, id, &RuleExemptionsInput { exempt }).await
}

/// Lets the rules, or else the default, decide a value of a user again.
pub async fn remove(
    context: &AdminContext,
    id: Uuid,
    value: RuleValue,
) -> Result<UserRulesView, AccountError> {
    let user = find(context, id)?;
    let mut changes = discard_own_value(context, &user, value)?;
    if changes.is_empty() {
        note_write(Writes::Unchanged);
    } else {
        let name = account::qualified_name(&context.directory, &user);
        changes.push(Change::Audit(format!("removed the exception of {name}: {}", value.label())));
        context.directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
        context.directory.follow_account_rules(AffectedAccounts::Only([user.id].into())).await;
    }
    if matches!(value, RuleValue::QuotaBytes | RuleValue::QuotaItems) {
        // If the mailbox is unreachable, the node applies the quota later.
        let _ = users::create_mailbox(context, &*find(context, id)?).await;
    }
    let mut current = rules::explain(context, id)?;
    if !current.exempt.contains(&value) {
        return Ok(current);
    }
    current.exempt.retain(|other| *other != value);
    rules::set_exemptions(context, id, &RuleExemptionsInput { exempt: current.exempt }).await
}

fn find(context: &AdminContext, id: Uuid) -> Result<Arc<Account>, AccountError> {
    // Removing an exception can move the user to another domain.
    if context.caller.rights != Rights::Full {
        return Err(AccountError::forbidden("only full administrators can change exceptions"));
    }
    let user = account::find_modifiable(context, "user", id)?;
    if user.origin == AccountOrigin::Local {
        return Err(AccountError::invalid("id", "account rules do not apply to a local user"));
    }
    Ok(user)
}

/// Returns no changes if the user has no value of their own.
fn discard_own_value(
    context: &AdminContext,
    user: &Account,
    value: RuleValue,
) -> Result<Vec<Change>, AccountError> {
    Ok(match value {
        RuleValue::Template | RuleValue::Addresses | RuleValue::DevicePolicy => Vec::new(),
        RuleValue::Disclaimer => {
            check_not_exempt_sender(context, user)?;
            Vec::new()
        }
        RuleValue::Domain => discard_domain(context, user)?,
        RuleValue::QuotaBytes => edit_user(context, user, |own| own.quota_bytes = None),
        RuleValue::QuotaItems => edit_user(context, user, |own| own.quota_items = None),
        RuleValue::OwnDomainOnly => edit_limits(context, user, |own| own.own_domain_only = false)?,
        RuleValue::MaxMessageBytes => edit_limits(context, user, |own| own.message_bytes = None)?,
        RuleValue::Protocols => discard_protocols(context, user)?,
        RuleValue::Retention => {
            let own = context.directory.get::<RetentionPolicy>(user.id.0)?;
            let scope = RetentionScope::User(user.id);
            Vec::from_iter(own.map(|_| RetentionPolicy::default().set(scope)))
        }
        RuleValue::Site => sites::changes(context, user, Some(""))?,
    })
}

/// The domain's list can name a group of the user, so it is not edited here.
fn check_not_exempt_sender(context: &AdminContext, user: &Account) -> Result<(), AccountError> {
    let disclaimer = context.directory.get::<Disclaimer>(user.domain)?.unwrap_or_default();
    if !context.directory.is_listed(user.id, &disclaimer.exempt_senders) {
        return Ok(());
    }
    Err(InvalidField::new("value", "the domain's disclaimer lists the user as an exempt sender")
        .remedy("Remove the user, or the user's group, under Mail flow › Disclaimers.")
        .into())
}

fn discard_domain(context: &AdminContext, user: &Account) -> Result<Vec<Change>, AccountError> {
    let manual = context.directory.addressing(user.id).manual;
    if manual.domain.is_none() {
        return Ok(Vec::new());
    }
    if effective_rights(context, user) == Rights::OwnDomain {
        let text = "the user has the role of a domain administrator, which would move with it";
        return Err(InvalidField::new("value", text)
            .remedy("Remove the role, or the membership that confers it, first.")
            .into());
    }
    let manual = ManualAddressing { domain: None, ..manual };
    Ok(vec![Change::SetManualAddressing { account: user.id, manual }])
}

fn edit_user(context: &AdminContext, before: &Account, edit: fn(&mut User)) -> Vec<Change> {
    let mut after = before.clone();
    if let AccountKind::User(user) = &mut after.kind {
        edit(user);
    }
    if after == *before { Vec::new() } else { account::guarded_changes(context, before, after) }
}

fn edit_limits(
    context: &AdminContext,
    user: &Account,
    edit: fn(&mut MailLimits),
) -> Result<Vec<Change>, AccountError> {
    let mut limits = context.directory.own_mail_limits(user.id)?;
    edit(&mut limits);
    Ok(account::mail_limit_changes(context, user, limits))
}

/// Discards the protocols that were turned off for the user, and those that were turned on despite a
/// rule.
fn discard_protocols(context: &AdminContext, user: &Account) -> Result<Vec<Change>, AccountError> {
    let mut changes = Vec::new();
    if context.directory.get::<DisabledServices>(user.id)?.is_some() {
        changes.push(DisabledServices::default().put(user.id));
    }
    let mut exceptions = context.directory.get::<RuleExceptions>(user.id)?.unwrap_or_default();
    if !exceptions.protocols.is_empty() {
        exceptions.protocols.clear();
        changes.push(Change::put_unless_default(user.id, &exceptions));
    }
    Ok(changes)
}
