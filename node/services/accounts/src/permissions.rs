//! Tells a front end what an administrator may do, so that it offers nothing else. The answers come
//! from the checks that the operations themselves make.

use std::sync::Arc;

use posthouse_api_types::{AccountPermissions, AdminRole};
use posthouse_directory::{Account, AccountId, AccountOrigin, RetainedMailbox, Rights};
use uuid::Uuid;

use crate::{AccountError, AdminContext, Administrator, account};

const ROLES: [Rights; 5] =
    [Rights::None, Rights::OwnDomain, Rights::HelpDesk, Rights::ReadOnly, Rights::Full];

fn changes_accounts(caller: &Administrator) -> bool {
    matches!(caller.rights, Rights::OwnDomain | Rights::Full)
}

/// Returns the roles that an administrator may give to a user or group.
pub fn grantable_roles(caller: &Administrator) -> Vec<AdminRole> {
    let may_grant =
        |role: &Rights| changes_accounts(caller) && caller.check_can_grant(*role).is_ok();
    ROLES.into_iter().filter(may_grant).map(AdminRole::from).collect()
}

/// Returns whether the caller may change and delete a visible account.
pub fn may_change(context: &AdminContext, account: &Account) -> bool {
    changes_accounts(&context.caller) && account::check_can_modify(context, account).is_ok()
}

/// Fails unless the caller may open and dispose of a visible retained mailbox. If its domain is
/// unknown, so is the role that its user had.
pub fn check_can_open_retained(
    caller: &Administrator,
    retained: &RetainedMailbox,
) -> Result<(), AccountError> {
    if !changes_accounts(caller) {
        return Err(AccountError::forbidden("your role cannot open retained mailboxes"));
    }
    caller.check_can_grant(if retained.domain.is_some() { retained.rights } else { Rights::Full })
}

/// Returns what the caller may do with an account of any kind.
pub fn for_account(context: &AdminContext, id: Uuid) -> Result<AccountPermissions, AccountError> {
    let caller = &context.caller;
    let found = context.directory.account(AccountId(id)).filter(|one| caller.can_see(one.domain));
    let account = found.ok_or_else(|| AccountError::not_found("account"))?;
    let is_user = account.user().is_some();
    let is_in_reach = account::check_can_modify(context, &account).is_ok();
    let change = is_in_reach && changes_accounts(caller);
    let unlock = is_user && (change || (is_in_reach && caller.rights == Rights::HelpDesk));
    Ok(AccountPermissions {
        change,
        reset_password: unlock && account.origin == AccountOrigin::Local,
        unlock,
        see_summaries: is_user && (is_in_reach || reads_everything(caller)),
    })
}

fn reads_everything(caller: &Administrator) -> bool {
    caller.rights >= Rights::ReadOnly
}

/// Returns a user whose mailbox the caller may see in summary. Folder names say something about
/// their owner, so the lower roles see only those of the users whom they look after.
pub fn find_for_summary(context: &AdminContext, id: Uuid) -> Result<Arc<Account>, AccountError> {
    match reads_everything(&context.caller) {
        true => account::find(context, "user", id),
        false => account::find_modifiable(context, "user", id),
    }
}
