//! Endpoints that set a user's password, enable or disable the user, and end a lockout.

use std::sync::Arc;

use axum::{extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{MustChange, NewPassword, NewState};
use posthouse_directory::{Account, AccountOrigin, AccountState, Change};
use posthouse_filter::rules::sending_lock;
use uuid::Uuid;

use super::accounts;
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams, validate};

pub(crate) fn external_password_error() -> Problem {
    Problem::new(
        StatusCode::CONFLICT,
        "mapped",
        "the password of this account is managed in the external directory",
    )
    .remedy("Change it in the directory.")
}

/// Sets the password of a local user.
#[operation(PUT "/users/{id}/password", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Set")))]
async fn set_password(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<NewPassword>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    if account.origin != AccountOrigin::Local {
        return Err(external_password_error());
    }
    let NewPassword { password, must_change } = &input;
    let auth = &context.auth;
    let problem = auth.new_password_problem(Some(&account), &[&account.name], password).await;
    if let Some(problem) = problem {
        return Err(Problem::invalid("password", problem));
    }
    let password = auth.new_password(password).await.must_change(*must_change);
    auth.put_password(caller.actor.clone(), &account, &password).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Sets or clears the requirement that a local user change the password at the next sign-in. The
/// web UI prompts for the change, and mail clients are rejected until it is made.
#[operation(PUT "/users/{id}/must-change-password", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Set")))]
async fn set_must_change(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<MustChange>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    let result =
        context.auth.set_must_change_password(caller.actor.clone(), &account, input.must_change);
    if result.await? { Ok(StatusCode::NO_CONTENT) } else { Err(external_password_error()) }
}

/// Validates an administrator's request to enable or disable an account and returns the new state.
pub(super) fn state(
    account: &Account,
    enabled: bool,
    because: &str,
) -> Result<AccountState, Problem> {
    if account.is_public() {
        return Err(Problem::invalid(
            "enabled",
            "this account holds the public folders of its domain and cannot be used to sign in",
        ));
    }
    if account.is_shared_mailbox() && account.origin == AccountOrigin::Local {
        return Err(Problem::invalid(
            "enabled",
            "this account is a shared mailbox and cannot be used to sign in",
        )
        .remedy("To block access, remove its members or delete the shared mailbox."));
    }
    let because = validate::line("because", because)?;
    Ok(match (enabled, because.is_empty()) {
        (true, _) => AccountState::Enabled,
        (false, true) => AccountState::Disabled("disabled by an administrator".to_owned()),
        (false, false) => AccountState::Disabled(because),
    })
}

/// Enables or disables a user. A disabled user cannot sign in; see `leaver-mail` for how the user's
/// mail is handled.
#[operation(PUT "/users/{id}/state", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Set")))]
async fn set_state(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<NewState>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    if input.enabled {
        super::removal::check_not_being_removed(&context, account.id)?;
    }
    let state = state(&account, input.enabled, &input.because)?;
    let change = Change::SetState { account: account.id, state };
    context.directory.change(caller.actor.clone(), change).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Ends a user's lockout after failed sign-ins, and lifts any block on sending to external
/// recipients.
#[operation(POST "/users/{id}/unlock", ChangeAccounts, tag = "users",
    responses((status = 204, description = "Unlocked")))]
async fn unlock_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    let name = context.directory.address_of(&account).unwrap_or_else(|| account.name.clone());
    context.auth.unlock(&name).await;
    let mut changes = vec![Change::Audit(format!("unlocked {name}"))];
    if sending_lock::is_locked(&context.directory, account.id) {
        changes.push(sending_lock::set_locked(account.id, false, context.env.clock.now()));
    }
    context.directory.change(caller.actor.clone(), Change::All(changes)).await?;
    Ok(StatusCode::NO_CONTENT)
}
