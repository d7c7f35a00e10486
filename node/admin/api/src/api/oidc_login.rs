//! Sign-in and trial sign-in with OpenID Connect.
//!
//! The provider redirects the browser to the start page of webmail or the admin console, whose script
//! passes the code on. Every request here is therefore same-origin: it carries the `SameSite=Strict`
//! cookies and needs no exemption from the CSRF check.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_api_macros::operation;
use posthouse_auth::{AuthError, DeviceKind, OidcFlow, OidcRequest, SessionClient};
use posthouse_directory::AccountId;
use posthouse_http::Peer;
use serde::{Deserialize, Serialize};
use serde_json::Value;
use utoipa::ToSchema;

use super::{
    credentials::caller_account,
    session::{CurrentUser, login_error, session_client, start_session},
};
use crate::{Caller, HttpContext, Input, Problem, cookie::Cookie};

/// The start of a sign-in at the identity provider.
#[derive(Deserialize, ToSchema)]
pub(crate) struct OidcStartInput {
    /// Whether the browser returns to the admin console instead of webmail.
    #[serde(default)]
    console: bool,
    /// Whether this is a public computer, as for a sign-in with a password.
    public: Option<bool>,
    /// Whether to stay signed in, as for a sign-in with a password.
    #[serde(default)]
    stay_signed_in: bool,
}

/// Where the browser must go to sign in.
#[derive(Serialize, ToSchema)]
pub(crate) struct OidcRedirect {
    /// The URL at the identity provider.
    url: String,
}

/// The parameters with which the identity provider has sent the browser back.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Deserialize, ToSchema)]
pub(crate) struct OidcResponseInput {
    /// The parameter `state`.
    state: String,
    /// The authorization code.
    code: String,
}

/// The outcome of a trial sign-in.
#[derive(Serialize, ToSchema)]
pub(crate) struct OidcTrialView {
    /// The claims of the ID token.
    claims: Value,
    /// The value of the subject claim, if the token has it.
    subject: Option<String>,
    /// Whether the sign-in counts as two-factor authentication.
    multi_factor: bool,
    /// The account that this user would sign in to.
    account: Option<String>,
    /// The reason why there is no such account.
    problem: Option<String>,
}

pub(super) fn redirect_uri(origin: &str, is_console: bool) -> String {
    format!("{origin}{}", if is_console { "/admin/" } else { "/" })
}

/// Converts a failure to an error. The reason for a rejected token is disclosed, because it concerns
/// only the user who has just signed in at the provider, and an administrator needs it.
fn failure(reason: AuthError) -> Problem {
    match reason {
        AuthError::Token(_) => {
            Problem::new(StatusCode::UNAUTHORIZED, "sign_on_failed", reason.to_string())
        }
        _ => login_error(&reason),
    }
    .remedy("Try again. If the problem persists, show this message to your administrator.")
}

async fn start(
    context: &HttpContext,
    headers: &HeaderMap,
    (is_console, device): (bool, DeviceKind),
    trial_by: Option<AccountId>,
) -> Result<Response, Problem> {
    // The browser must return to the origin that holds the cookie. The CSRF check has compared that
    // origin with the requested host, and the provider accepts only registered ones.
    let origin = headers.get(header::ORIGIN).and_then(|origin| origin.to_str().ok());
    let origin = origin.map_or_else(|| context.public_url(), str::to_owned);
    let request = OidcRequest { redirect_uri: redirect_uri(&origin, is_console), device, trial_by };
    let (url, flow) = context.auth.start_oidc(request).await.map_err(failure)?;
    Ok((Cookie::OIDC_FLOW.for_login_step(&flow), Json(OidcRedirect { url })).into_response())
}

fn resume(
    context: &HttpContext,
    (peer, headers): (&Peer, &HeaderMap),
    state: &str,
    trial_by: Option<AccountId>,
) -> Result<OidcFlow, Problem> {
    let sealed = Cookie::OIDC_FLOW.read(headers).unwrap_or_default();
    let flow = context.auth.resume_oidc(sealed, state, &peer.origin()).map_err(failure)?;
    if flow.request.trial_by != trial_by {
        return Err(failure(AuthError::Token("it belongs to another sign-in".to_owned())));
    }
    Ok(flow)
}

/// Starts a sign-in at the identity provider.
#[operation(POST "/session/oidc", Anonymous, without_quorum, tag = "session",
    responses((status = 200, body = OidcRedirect)))]
async fn begin_oidc_sign_in(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    headers: HeaderMap,
    Input(input): Input<OidcStartInput>,
) -> Result<Response, Problem> {
    let device = session_client(&context, &peer, input.public, input.stay_signed_in).computer;
    start(&context, &headers, (input.console, device), None).await
}

/// Completes a sign-in at the identity provider and sets the session cookie.
#[operation(PUT "/session/oidc", Anonymous, without_quorum, tag = "session",
    responses((status = 200, body = CurrentUser)))]
async fn finish_oidc_sign_in(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    headers: HeaderMap,
    Input(input): Input<OidcResponseInput>,
) -> Result<Response, Problem> {
    let flow = resume(&context, (&peer, &headers), &input.state, None)?;
    let identity = context.auth.finish_oidc(&flow, &input.code, &peer.origin()).await;
    let client = SessionClient { address: peer.address(), computer: flow.request.device };
    start_session(&context, client, &peer, &headers, identity.map_err(failure)?).await
}

/// Starts a trial sign-in, which works while the provider is disabled.
#[operation(POST "/oidc/trial", Full, without_quorum, tag = "credentials",
    responses((status = 200, body = OidcRedirect)))]
async fn begin_oidc_trial(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    headers: HeaderMap,
) -> Result<Response, Problem> {
    start(&context, &headers, (true, DeviceKind::Unknown), Some(caller_account(&caller)?.id)).await
}

/// Completes a trial sign-in and returns the claims. No account is linked and no session is started.
#[operation(PUT "/oidc/trial", Full, without_quorum, tag = "credentials")]
async fn finish_oidc_trial(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    headers: HeaderMap,
    Input(input): Input<OidcResponseInput>,
) -> Result<Json<OidcTrialView>, Problem> {
    let administrator = Some(caller_account(&caller)?.id);
    let flow = resume(&context, (&peer, &headers), &input.state, administrator)?;
    let trial = context.auth.finish_oidc_trial(&flow, &input.code).await;
    let trial = trial.map_err(|reason| Problem::invalid("code", reason.to_string()))?;
    let account = trial.account.as_ref().ok();
    Ok(Json(OidcTrialView {
        claims: trial.claims.into(),
        subject: trial.subject,
        multi_factor: trial.is_multi_factor,
        account: account.map(|it| context.directory.address_of(it).unwrap_or(it.name.clone())),
        problem: trial.account.err().map(|reason| reason.to_string()),
    }))
}
