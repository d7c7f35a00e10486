//! What can be done with a user besides changing it: password, state, lock-out.

use std::sync::Arc;

use axum::{extract::State, http::StatusCode};
use posthouse_directory::{Account, Change, Origin, State as AccountState};
use posthouse_filter::rules::sending;
use serde::Deserialize;
use utoipa::ToSchema;
use uuid::Uuid;

use super::accounts;
use crate::{Caller, Context, Input, Problem, problem::At, validate};

/// A new password. Deliberately without Debug.
#[derive(Deserialize, ToSchema)]
pub(crate) struct NewPassword {
    /// The password.
    #[schema(format = Password)]
    password: String,
    /// Whether the user must choose another one at the next sign-on.
    #[serde(default)]
    must_change: bool,
}

/// Whether a new password is asked for at the next sign-on.
#[derive(Deserialize, ToSchema)]
pub(crate) struct MustChange {
    /// Whether it is.
    must_change: bool,
}

/// Enabled or not.
#[derive(Deserialize, ToSchema)]
pub(crate) struct NewState {
    /// Whether the account may be used.
    enabled: bool,
    /// Why not; `disabled by an administrator` if missing.
    #[serde(default)]
    because: String,
}

pub(crate) fn password_elsewhere() -> Problem {
    Problem::new(
        StatusCode::CONFLICT,
        "mapped",
        "the password of this account lives in the external directory",
    )
    .remedy("Change it there.")
}

/// Sets the password of a local user.
#[utoipa::path(put, path = "/users/{id}/password", tag = "users", params(("id" = Uuid, Path)),
    request_body = NewPassword, responses((status = 204, description = "Set")))]
pub(crate) async fn set_password(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<NewPassword>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_to_change(&context, &caller, "user", id)?;
    if account.origin != Origin::Local {
        return Err(password_elsewhere());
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

/// Asks a local user for a new password at the next sign-on, or no longer. The pages ask for it; mail programs are refused until then.
#[utoipa::path(put, path = "/users/{id}/must-change-password", tag = "users", params(("id" = Uuid, Path)),
    request_body = MustChange, responses((status = 204, description = "Set")))]
pub(crate) async fn set_must_change(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<MustChange>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_to_change(&context, &caller, "user", id)?;
    let asked =
        context.auth.ask_for_new_password(caller.actor.clone(), &account, input.must_change);
    if asked.await? { Ok(StatusCode::NO_CONTENT) } else { Err(password_elsewhere()) }
}

/// The state of an account by the word of an administrator.
pub(super) fn state(
    account: &Account,
    enabled: bool,
    because: &str,
) -> Result<AccountState, Problem> {
    if account.is_public() {
        return Err(Problem::invalid(
            "enabled",
            "this account has the public folders of its domain: nobody signs on as it",
        ));
    }
    if account.is_shared_mailbox() && account.origin == Origin::Local {
        return Err(Problem::invalid("enabled", "this is a shared mailbox: nobody signs on as it")
            .remedy("To close it, take its members out, or remove it."));
    }
    let because = validate::line("because", because)?;
    Ok(match (enabled, because.is_empty()) {
        (true, _) => AccountState::Enabled,
        (false, true) => AccountState::Disabled("disabled by an administrator".to_owned()),
        (false, false) => AccountState::Disabled(because),
    })
}

/// Enables or disables a user. A disabled one cannot sign on; see `leaver-mail` for the mail.
#[utoipa::path(put, path = "/users/{id}/state", tag = "users", params(("id" = Uuid, Path)),
    request_body = NewState, responses((status = 204, description = "Set")))]
pub(crate) async fn set_state(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<NewState>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_to_change(&context, &caller, "user", id)?;
    if input.enabled {
        super::removal::check_staying(&context, account.id)?;
    }
    let state = state(&account, input.enabled, &input.because)?;
    let change = Change::SetState { account: account.id, state };
    context.directory.change(caller.actor.clone(), change).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Ends the lock-out of a user after failed sign-ons, and the lock of his mail to outside.
#[utoipa::path(post, path = "/users/{id}/unlock", tag = "users", params(("id" = Uuid, Path)),
    responses((status = 204, description = "Unlocked")))]
pub(crate) async fn unlock_user(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_to_change(&context, &caller, "user", id)?;
    let name = context.directory.address_of(&account).unwrap_or_else(|| account.name.clone());
    context.auth.unlock(&name).await;
    let mut changes = vec![Change::Audit(format!("unlocked {name}"))];
    if sending::is_locked(&context.directory, account.id) {
        changes.push(sending::set_locked(account.id, false, context.env.clock.now()));
    }
    context.directory.change(caller.actor.clone(), Change::All(changes)).await?;
    Ok(StatusCode::NO_CONTENT)
}
