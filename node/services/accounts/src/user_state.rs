//! Sets a user's password, enables or disables the user, and ends a lockout.

use posthouse_api_types::{InvalidField, MustChange, NewPassword, NewState, validate};
use posthouse_directory::{Account, AccountOrigin, AccountState, Change};
use posthouse_filter::rules::sending_lock;
use uuid::Uuid;

use crate::{AccountError, AdminContext, Conflict, account, removal};

pub fn external_password_error() -> AccountError {
    AccountError::conflict(
        Conflict::Mapped,
        "the password of this account is managed in the external directory",
        "Change it in the directory.",
    )
}

/// Validates an administrator's request to enable or disable an account and returns the new state.
pub(crate) fn state(
    account: &Account,
    enabled: bool,
    because: &str,
) -> Result<AccountState, AccountError> {
    if account.is_public() {
        return Err(AccountError::invalid(
            "enabled",
            "this account holds the public folders of its domain and cannot be used to sign in",
        ));
    }
    if account.is_shared_mailbox() && account.origin == AccountOrigin::Local {
        return Err(InvalidField::new(
            "enabled",
            "this account is a shared mailbox and cannot be used to sign in",
        )
        .remedy("To block access, remove its members or delete the shared mailbox.")
        .into());
    }
    let because = validate::line("because", because)?;
    Ok(match (enabled, because.is_empty()) {
        (true, _) => AccountState::Enabled,
        (false, true) => AccountState::Disabled("disabled by an administrator".to_owned()),
        (false, false) => AccountState::Disabled(because),
    })
}

/// Sets the password of a local user.
pub async fn set_password(
    context: &AdminContext,
    id: Uuid,
    input: &NewPassword,
) -> Result<(), AccountError> {
    let account = account::find_modifiable(context, "user", id)?;
    if account.origin != AccountOrigin::Local {
        return Err(external_password_error());
    }
    let NewPassword { password, must_change } = input;
    let auth = &context.auth;
    let problem = auth.new_password_problem(Some(&account), &[&account.name], password).await;
    if let Some(problem) = problem {
        return Err(AccountError::invalid("password", problem));
    }
    let password = auth.new_password(password).await.must_change(*must_change);
    auth.put_password(context.caller.actor.clone(), &account, &password).await?;
    Ok(())
}

/// Sets or clears the requirement that a local user change the password at the next sign-in.
pub async fn set_must_change(
    context: &AdminContext,
    id: Uuid,
    input: &MustChange,
) -> Result<(), AccountError> {
    let account = account::find_modifiable(context, "user", id)?;
    let result = context.auth.set_must_change_password(
        context.caller.actor.clone(),
        &account,
        input.must_change,
    );
    if result.await? { Ok(()) } else { Err(external_password_error()) }
}

/// Enables or disables a user.
pub async fn set_state(
    context: &AdminContext,
    id: Uuid,
    input: &NewState,
) -> Result<(), AccountError> {
    let account = account::find_modifiable(context, "user", id)?;
    if input.enabled {
        removal::check_not_being_removed(context, account.id)?;
    }
    let state = state(&account, input.enabled, &input.because)?;
    let change = Change::SetState { account: account.id, state };
    context.directory.change(context.caller.actor.clone(), change).await?;
    Ok(())
}

/// Ends a user's lockout, and lifts any block on sending to external recipients.
pub async fn unlock_user(context: &AdminContext, id: Uuid) -> Result<(), AccountError> {
    let account = account::find_modifiable(context, "user", id)?;
    let name = context.directory.address_of(&account).unwrap_or_else(|| account.name.clone());
    context.auth.unlock(&name).await;
    let mut changes = vec![Change::Audit(format!("unlocked {name}"))];
    if sending_lock::is_locked(&context.directory, account.id) {
        changes.push(sending_lock::set_locked(account.id, false, context.env.clock.now()));
    }
    context.directory.change(context.caller.actor.clone(), Change::All(changes)).await?;
    Ok(())
}
