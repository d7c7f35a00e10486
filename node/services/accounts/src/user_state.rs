//! Sets a user's password, enables, disables or signs out the user, and ends a lockout.

use posthouse_api_types::{AccountStateInput, InvalidField, MustChange, NewPassword, validate};
use posthouse_auth::BlockKind;
use posthouse_directory::{
    Account, AccountId, AccountOrigin, AccountState, Change, ChangeError, ChangeRefusedError,
    Rights,
};
use posthouse_filter::rules::sending_lock;
use uuid::Uuid;

use crate::{
    AccountError, AdminContext, Conflict, account, directory_state,
    procedures::{ProcedureContext, report_lasting_access},
    removal,
};

/// Where a change has taken effect.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Applied {
    /// The change is in the replicated directory.
    Everywhere,
    /// The directory is not writable, so the change is among this node's [`Blocks`].
    Locally,
}

pub fn external_password_error() -> AccountError {
    AccountError::conflict(
        Conflict::Mapped,
        "the password of this account is managed in the external directory",
        "Change it in the directory.",
    )
}

/// Validates an administrator's request to enable or disable an account and returns the new state.
pub(crate) fn state(
    context: &AdminContext,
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
    let is_empty = because.is_empty();
    let disabled = AccountState::Disabled(because);
    let is_reserved = context.directory.is_reserved_for_sync(account, &disabled);
    Ok(match (enabled, is_empty || is_reserved) {
        (true, _) => AccountState::Enabled,
        (false, true) => AccountState::Disabled("disabled by an administrator".to_owned()),
        (false, false) => disabled,
    })
}

/// Resets the password of a local user. The help desk may not read mail, so it sets only a one-time
/// password, and never unnoticed.
pub async fn set_password(
    services: &ProcedureContext<'_>,
    id: Uuid,
    input: &NewPassword,
) -> Result<(), AccountError> {
    let (context, mta) = (&services.admin, services.mta);
    let account = account::find_modifiable(context, "user", id)?;
    if account.origin != AccountOrigin::Local {
        return Err(external_password_error());
    }
    let NewPassword { password, must_change } = input;
    let auth = &context.auth;
    let problem = auth.new_password_problem(&account, password).await;
    if let Some(problem) = problem {
        return Err(AccountError::invalid("password", problem));
    }
    let actor = &context.caller.actor;
    let mut password = auth.new_password(password).await.must_change(*must_change);
    if context.caller.rights != Rights::Full {
        // The notice comes first, because a client that disconnects cancels the remaining steps.
        mta.notify_password_reset(&account, &account::actor_name(&context.directory, actor)).await;
    }
    if context.caller.rights == Rights::HelpDesk {
        password = password.one_time();
    }
    auth.reset_password(actor.clone(), &account, &password).await?;
    // Only now can the old password add nothing more.
    report_lasting_access(services, id).await;
    Ok(())
}

/// Sets or clears the requirement that a local user change the password at the next sign-in.
pub async fn set_must_change(
    context: &AdminContext,
    id: Uuid,
    input: &MustChange,
) -> Result<(), AccountError> {
    let account = account::find_modifiable(context, "user", id)?;
    if context.caller.rights == Rights::HelpDesk && !input.must_change {
        return Err(AccountError::forbidden("the help desk cannot waive a password change"));
    }
    let result = context.auth.set_must_change_password(
        context.caller.actor.clone(),
        &account,
        input.must_change,
    );
    if result.await? { Ok(()) } else { Err(external_password_error()) }
}

/// Enables or disables a user. If the directory is not writable, disabling imposes a block, and
/// enabling can only lift one.
pub async fn set_state(
    context: &AdminContext,
    id: Uuid,
    input: &AccountStateInput,
) -> Result<Applied, AccountError> {
    let account = account::find_modifiable(context, "user", id)?;
    if input.enabled {
        removal::check_not_being_removed(context, account.id)?;
        directory_state::check_can_enable(context, &account)?;
    }
    match state(context, &account, input.enabled, &input.because)?.reason() {
        None => enable(context, account.id).await,
        Some(reason) => disable(context, account.id, reason.to_owned()).await,
    }
}

/// Lifts the blocks that were placed without a quorum, of which the directory knows nothing yet.
pub(crate) async fn lift_local_blocks(
    context: &AdminContext,
    account: AccountId,
) -> Result<(), AccountError> {
    if context.auth.blocks().lift(account, &context.caller.actor).await? {
        posthouse_directory::note_write(posthouse_directory::Writes::Changed);
    }
    Ok(())
}

async fn enable(context: &AdminContext, account: AccountId) -> Result<Applied, AccountError> {
    let actor = &context.caller.actor;
    let change = Change::SetState { account, state: AccountState::Enabled };
    let Err(error) = context.directory.change(actor.clone(), change).await else {
        lift_local_blocks(context, account).await?;
        return Ok(Applied::Everywhere);
    };
    let replicated = context.directory.replicated_account(account);
    let is_enabled = replicated.is_some_and(|account| account.state.is_in_use());
    if is_enabled && context.auth.blocks().lift(account, actor).await? {
        return Ok(Applied::Locally);
    }
    Err(error.into())
}

async fn disable(
    context: &AdminContext,
    account: AccountId,
    reason: String,
) -> Result<Applied, AccountError> {
    let change = Change::SetState { account, state: AccountState::Disabled(reason.clone()) };
    let Err(error) = context.directory.change(context.caller.actor.clone(), change).await else {
        return Ok(Applied::Everywhere);
    };
    check_can_block(error)?;
    if is_last_administrator(context, account) {
        return Err(ChangeRefusedError::LastAdministrator.into());
    }
    block(context, account, BlockKind::Disable { reason }).await
}

/// Ends all sessions of a user. If the directory is not writable, it imposes a block that does so.
pub async fn sign_out(context: &AdminContext, id: Uuid) -> Result<Applied, AccountError> {
    let account = account::find_modifiable(context, "user", id)?.id;
    let Err(error) = context.auth.sign_out(context.caller.actor.clone(), account).await else {
        return Ok(Applied::Everywhere);
    };
    check_can_block(error)?;
    block(context, account, context.auth.pending_sign_out(account)).await
}

/// Returns the error of a change unless a block can take its place.
fn check_can_block(error: ChangeError) -> Result<(), ChangeError> {
    if matches!(error, ChangeError::Refused(_)) { Err(error) } else { Ok(()) }
}

/// Returns whether the directory would refuse to disable the account after the pending blocks.
fn is_last_administrator(context: &AdminContext, account: AccountId) -> bool {
    let directory = &context.directory;
    let is_another = |user: Account| {
        user.id != account
            && directory.effective_state(&user) == AccountState::Enabled
            && directory.rights(user.id) == Rights::Full
    };
    directory.rights(account) == Rights::Full && !directory.users().any(is_another)
}

async fn block(
    context: &AdminContext,
    account: AccountId,
    kind: BlockKind,
) -> Result<Applied, AccountError> {
    let block = context.auth.new_block(account, kind, context.caller.actor.clone());
    context.auth.blocks().merge(vec![block]).await?;
    Ok(Applied::Locally)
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
