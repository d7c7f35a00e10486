//! The second step of a sign-in that the two-factor policy does not accept yet. The browser holds
//! the first step in a cookie that grants no other access.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{AppendHeaders, IntoResponse, Response},
};
use posthouse_api_macros::operation;
use posthouse_auth::{PendingLogin, SecondStep, SessionClient};
use posthouse_directory::Actor;
use posthouse_http::Peer;

use super::{
    credentials::{NewTotpView, RecoveryCodes, TotpCodeInput, begin_enrolment, wrong_code},
    session::{CurrentUser, login_error, start_session},
};
use crate::{Caller, HttpContext, Input, Problem, access, admin_factor, cookie::Cookie};

/// Returns the error that tells the browser which step is missing.
pub(super) fn problem(step: SecondStep) -> Problem {
    let (code, remedy) = match step {
        SecondStep::Code => {
            ("second_step_code", "Enter the code from your authenticator app, or a recovery code.")
        }
        SecondStep::Enrolment => ("second_step_enrolment", "Set up an authenticator app."),
        SecondStep::Passkey => (
            "second_step_passkey",
            "Sign in with your passkey. If you have lost it, ask your administrator to remove it.",
        ),
    };
    let message = "your account requires two-factor authentication";
    Problem::new(StatusCode::UNAUTHORIZED, code, message).remedy(remedy)
}

/// Returns the response that asks for `step` instead of starting a session.
pub(super) fn suspend(context: &HttpContext, login: &PendingLogin, step: SecondStep) -> Response {
    let token = context.auth.suspend_login(login);
    (Cookie::PENDING_LOGIN.for_login_step(&token), problem(step)).into_response()
}

/// Returns the browser's pending sign-in, provided that `step` is the one that it needs. In
/// particular, a password is not sufficient to replace a second factor.
fn resume(
    context: &HttpContext,
    peer: &Peer,
    headers: &HeaderMap,
    step: SecondStep,
) -> Result<PendingLogin, Problem> {
    let token = Cookie::PENDING_LOGIN.read(headers);
    let login = token.and_then(|token| context.auth.resume_login(token, &peer.origin()));
    let login = login.ok_or_else(|| {
        Problem::new(StatusCode::UNAUTHORIZED, "sign_on_failed", "the sign-in has timed out")
            .remedy("Sign in again.")
    })?;
    if step == SecondStep::Enrolment && login.identity.is_password_in_doubt() {
        return Err(access::password_in_doubt());
    }
    match context.auth.second_step(login.identity.account.id) {
        needed if needed == step => Ok(login),
        needed => Err(problem(needed)),
    }
}

/// Completes a sign-in after the error `second_step_code`, and sets the session cookie.
#[operation(POST "/session/second-step/code", Anonymous, without_quorum, tag = "session",
    responses((status = 200, body = CurrentUser)))]
async fn complete_sign_in(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    headers: HeaderMap,
    Input(input): Input<TotpCodeInput>,
) -> Result<Response, Problem> {
    let PendingLogin { identity, device } = resume(&context, &peer, &headers, SecondStep::Code)?;
    let identity = context.auth.complete_login(identity, &input.code, &peer.origin()).await;
    let identity =
        identity.map_err(|it| if it.is_temporary() { login_error(&it) } else { wrong_code() })?;
    let client = SessionClient { address: peer.address(), computer: device };
    start_session(&context, client, &peer, &headers, identity).await
}

/// Starts setting up an authenticator app after the error `second_step_enrolment`.
#[operation(POST "/session/second-step/enrolment", Anonymous, tag = "session",
    responses((status = 201, body = NewTotpView)))]
async fn begin_required_enrolment(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    headers: HeaderMap,
) -> Result<(StatusCode, Json<NewTotpView>), Problem> {
    let login = resume(&context, &peer, &headers, SecondStep::Enrolment)?;
    let caller = Caller::from_identity(&context, login.identity.clone(), &peer, &headers);
    admin_factor::check_can_change_factors(&context, &caller)?;
    begin_enrolment(&context, &login.identity.account).await
}

/// Enables the authenticator app with its first code, and sets the session cookie.
#[operation(PUT "/session/second-step/enrolment", Anonymous, tag = "session",
    responses((status = 200, body = RecoveryCodes)))]
async fn confirm_required_enrolment(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    headers: HeaderMap,
    Input(input): Input<TotpCodeInput>,
) -> Result<Response, Problem> {
    let PendingLogin { identity, device } =
        resume(&context, &peer, &headers, SecondStep::Enrolment)?;
    let caller = Caller::from_identity(&context, identity.clone(), &peer, &headers);
    admin_factor::check_can_change_factors(&context, &caller)?;
    let account = identity.account.id;
    let confirmed =
        context.auth.confirm_totp(Actor::Account(account), account, &input.code).await?;
    let recovery_codes = confirmed.ok_or_else(wrong_code)?;
    admin_factor::announce_factor(&context, &caller, &identity.account).await;
    let client = SessionClient { address: peer.address(), computer: device };
    let identity = context.auth.after_totp_enrolment(identity);
    // The recovery codes are shown only once, so they are returned even if no session can be started.
    let session = start_session(&context, client, &peer, &headers, identity).await.ok();
    let cookie = session.and_then(|session| session.headers().get(header::SET_COOKIE).cloned());
    let cookie = cookie.map(|cookie| (header::SET_COOKIE, cookie));
    Ok((AppendHeaders(cookie), Json(RecoveryCodes { recovery_codes })).into_response())
}
