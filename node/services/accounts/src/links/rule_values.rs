//! Turns the values that the account rules give a user into the user's own.

use posthouse_directory::{
    Account, AccountKind, Change, Directory, MailLimits, RetentionPolicy, RetentionScope,
    RuleOutcome, User, key,
};

use crate::{AccountError, AdminContext};

/// Returns the changes that keep a user's quotas, restrictions and retention once no rule applies.
/// They must precede [`Change::MakeLocal`].
pub(super) fn keep(context: &AdminContext, account: &Account) -> Result<Vec<Change>, AccountError> {
    let (directory, id) = (&context.directory, account.id);
    let outcome = directory.rule_outcome(id)?;
    let mut changes = Vec::from_iter(keep_quotas(directory, account));
    changes.extend(keep_retention(directory, account, &outcome)?);
    let own = directory.own_mail_limits(id)?;
    let limits = MailLimits {
        own_domain_only: own.own_domain_only || outcome.own_domain_only(),
        message_bytes: own.message_bytes.or(outcome.message_bytes()),
    };
    changes.extend((limits != own).then(|| limits.set(id)));
    let disabled = context.auth.disabled_services(id);
    changes.extend((disabled != context.auth.own_disabled_services(id)).then(|| disabled.put(id)));
    Ok(changes)
}

fn keep_quotas(directory: &Directory, account: &Account) -> Option<Change> {
    let (bytes, items) = directory.quota(account);
    let mut stored = directory.replicated_account(account.id)?;
    let AccountKind::User(user) = &mut stored.kind else { return None };
    let without_rules = RuleOutcome::default().quota(user, directory.integer(key::QUOTA_BYTES));
    if bytes != without_rules.0 {
        user.quota_bytes = Some(bytes.unwrap_or(User::UNLIMITED));
    }
    if items != without_rules.1 {
        user.quota_items = items;
    }
    ((bytes, items) != without_rules).then(|| Change::PutAccount(Box::new(stored)))
}

fn keep_retention(
    directory: &Directory,
    account: &Account,
    outcome: &RuleOutcome,
) -> Result<Option<Change>, AccountError> {
    let scope = RetentionScope::User(account.id);
    let own = directory.configured_retention(scope)?;
    let kept = own.clone().with_defaults(outcome.retention_over(RetentionPolicy::default()));
    // An own value would override the longer periods that are still in force.
    let mut effective = directory.retention(account.id)?;
    effective.folders.retain(|name, _| kept.folders.contains_key(name));
    let kept = RetentionPolicy {
        recoverable_items: None,
        junk: kept.junk.and(effective.junk),
        trash: kept.trash.and(effective.trash),
        sent: kept.sent.and(effective.sent),
        all: kept.all.map(|_| effective.all.unwrap_or(0)),
        folders: effective.folders,
    };
    Ok((kept != own).then(|| kept.set(scope)))
}
