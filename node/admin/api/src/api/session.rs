//! Login, logout and the caller's own session, password and failed logins.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_accounts::{permissions, user_state};
use posthouse_api_macros::operation;
use posthouse_api_types::{AdminRole, FailureView};
use posthouse_auth::{
    AuthError, DeviceKind, Identity, PasswordChangeError, PendingLogin, SecondStep, SessionClient,
    WebSessionId,
};
use posthouse_directory::{Account, AccountOrigin, Change, ChangeError, Rights, key};
use posthouse_http::Peer;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{second_step, two_factor_policy};
use crate::{
    Caller, HttpContext, Input, Problem, caller::session_token, cookie::Cookie,
    help_desk::Confidential,
};

/// A sign-in request.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Deserialize, ToSchema)]
pub(crate) struct LoginInput {
    /// Login name, address, or `DOMAIN\name`.
    name: String,
    /// Password.
    #[schema(format = Password)]
    password: String,
    /// A second-factor code or a recovery code. If one is required but missing, the error code is
    /// `second_factor`.
    #[serde(default)]
    code: String,
    /// A new password to set while signing in. It is required after the error `password_expired`.
    #[serde(default)]
    #[schema(format = Password)]
    new_password: String,
    /// Whether this is a public computer. If true, the session ends when the browser closes or
    /// after 15 minutes of inactivity. If false, it survives a browser restart. If omitted, it ends
    /// when the browser closes.
    public: Option<bool>,
    /// Whether the session lasts for `http.persistent_session_days`. It has no effect if that
    /// setting is 0, or on a public computer.
    #[serde(default)]
    stay_signed_in: bool,
}

/// The signed-in caller.
#[derive(Serialize, ToSchema)]
pub(crate) struct CurrentUser {
    /// The account ID; null for the local command line.
    id: Option<Uuid>,
    /// Login name.
    name: String,
    /// The display name.
    display_name: String,
    /// The primary address.
    mail: String,
    /// The account's domain.
    domain: Option<Uuid>,
    /// The caller's administrative rights.
    rights: AdminRole,
    /// The roles that the caller may give to users and groups.
    grantable_roles: Vec<AdminRole>,
    /// The authentication mechanism.
    mechanism: String,
    /// Whether the password is stored locally and can be changed here.
    local_password: bool,
    /// Whether the password can be changed here, wherever it is stored.
    can_change_password: bool,
    /// The server version.
    version: String,
    /// Host name of this node.
    host: String,
    /// The host name that users enter in their clients: the client host name, or else `host`.
    client_host: String,
    /// The public URL without a trailing slash; null unless it or the client host name is set.
    public_url: Option<String>,
    /// The idle timeout of the session in seconds, if it has one.
    idle_seconds: Option<u64>,
    /// Whether this is a public computer, on which nothing is stored in the browser.
    public: bool,
    /// Whether the caller may search the archive.
    searches_archive: bool,
    /// The caller's IP address as the node sees it; null for the local command line.
    address: Option<String>,
    /// Whether the account has administrative or archive search rights that do not apply, because
    /// the setting `admin.networks` does not include the caller's IP address.
    outside_admin_networks: bool,
    /// Whether the account has administrative or archive search rights that do not apply, because
    /// the user has stayed signed in for longer than `http.session_seconds`.
    admin_rights_expired: bool,
    /// Whether the account has administrative or archive search rights that do not apply, because
    /// the user has signed in without a second factor.
    admin_needs_second_factor: bool,
    /// The time by which the user must set up two-factor authentication, in milliseconds since the
    /// Unix epoch; null if that is not necessary.
    two_factor_due: Option<u64>,
}

pub(super) fn view(context: &HttpContext, caller: &Caller) -> CurrentUser {
    let account = caller.account.as_deref();
    let user = account.and_then(|account| account.user());
    let limits = account.map(|one| context.auth.session_timeouts(one.domain, caller.computer));
    CurrentUser {
        id: account.map(|account| account.id.0),
        name: account.map_or("command line", |account| &account.name).to_owned(),
        display_name: account.map(|account| account.display_name.clone()).unwrap_or_default(),
        mail: account.and_then(|account| context.directory.address_of(account)).unwrap_or_default(),
        domain: account.map(|account| account.domain.0),
        // The admin console offers its pages for repairs only to a user with rights.
        rights: caller.rights.max(caller.repair_rights).into(),
        grantable_roles: permissions::grantable_roles(&caller.administrator()),
        mechanism: caller.mechanism.clone(),
        local_password: user.is_some_and(|user| user.password.is_some()),
        can_change_password: account.is_some_and(|one| context.auth.can_change_password(one)),
        version: context.version.clone(),
        host: context.host.clone(),
        client_host: context.directory.host_for_clients(&context.host),
        public_url: context.public_origin().map(|_| context.public_url()),
        idle_seconds: limits.and_then(|limits| limits.idle).map(|idle| idle.as_secs()),
        public: caller.computer == DeviceKind::Public,
        searches_archive: !caller.outside_admin_networks
            && !caller.admin_rights_expired
            && !caller.needs_second_factor
            && account.is_some_and(|one| {
                posthouse_archive::SearchRight::for_account(&context.directory, one.id).is_some()
            }),
        address: caller.address.map(|address| address.to_string()),
        outside_admin_networks: caller.outside_admin_networks,
        admin_rights_expired: caller.admin_rights_expired,
        admin_needs_second_factor: caller.needs_second_factor,
        two_factor_due: account
            .and_then(|account| two_factor_policy::enrolment_deadline(context, account.id))
            // A session that outlasts the deadline has had a second factor at the identity provider.
            .filter(|deadline| *deadline > context.env.clock.now().0),
    }
}

/// Signs in with a name and password and sets the session cookie. Besides `sign_on_failed`, the
/// error code can be `second_factor` (also send the code), `password_expired` (also send a new
/// password; the remedy states the password policy) or `password_expired_elsewhere` (the password
/// can be changed only in the external directory). If the two-factor policy asks for more, any way
/// of signing in fails with `second_step_code`, `second_step_enrolment` or `second_step_passkey`.
#[operation(POST "/session", Anonymous, without_quorum, operation_id = "sign_on", tag = "session",
    responses((status = 200, body = CurrentUser)))]
async fn login(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    headers: HeaderMap,
    Input(form): Input<LoginInput>,
) -> Result<Response, Problem> {
    let LoginInput { name, password, code, new_password, public, stay_signed_in } = &form;
    let (auth, origin) = (&context.auth, peer.origin());
    // The password alone must not be sufficient to change it if a passkey is required.
    let account = context.directory.user_by_login(&auth.qualify_name(name, &origin));
    let needs_passkey = account.is_some_and(|account| {
        auth.is_two_factor_enforced(account.id)
            && auth.second_step(account.id) == SecondStep::Passkey
    });
    let identity = if new_password.is_empty() || needs_passkey {
        let verified = auth.verify_web_login(name, password, Some(code), &origin).await;
        verified.map_err(|reason| {
            if needs_passkey && reason == AuthError::PasswordExpired {
                return second_step::problem(SecondStep::Passkey);
            }
            password_expired_error(&context, &auth.qualify_name(name, &origin), &reason)
                .unwrap_or_else(|| login_error(&reason))
        })
    } else {
        let renewed = auth.change_password(name, password, new_password, Some(code), &origin).await;
        renewed.map_err(|failure| password_change_error(failure, ("password", "new_password")))
    };
    let client = session_client(&context, &peer, *public, *stay_signed_in);
    start_session(&context, client, &peer, &headers, identity?).await
}

/// Describes a browser that has declared whether it is on a public computer, or has not.
pub(super) fn session_client(
    context: &HttpContext,
    peer: &Peer,
    public: Option<bool>,
    stay_signed_in: bool,
) -> SessionClient {
    let is_persistent =
        stay_signed_in && context.directory.integer(key::WEB_PERSISTENT_SESSION) > 0;
    let computer = match public {
        Some(true) => DeviceKind::Public,
        _ if is_persistent => DeviceKind::Persistent,
        Some(false) => DeviceKind::Own,
        None => DeviceKind::Unknown,
    };
    SessionClient { address: peer.address(), computer }
}

/// Returns the error for a password that is correct but can only be used to set a new one.
fn password_expired_error(
    context: &HttpContext,
    name: &str,
    reason: &AuthError,
) -> Option<Problem> {
    if *reason != AuthError::PasswordExpired {
        return None;
    }
    let problem = |code| {
        let text = "the password has expired or must be changed";
        Problem::new(StatusCode::UNAUTHORIZED, code, text)
    };
    let account = context.directory.user_by_login(name)?;
    Some(if !context.auth.can_change_password(&account) {
        problem("password_expired_elsewhere").remedy(
            "Change it on a computer that is joined to the domain, or contact your administrator.",
        )
    } else if account.origin == AccountOrigin::Local {
        let rules = context.auth.password_rules().requirements().join(", ");
        problem("password_expired").remedy(format!("Choose a new password: {rules}."))
    } else {
        problem("password_expired").remedy("Choose a new password.")
    })
}

/// Converts a failed password change to an error. `old` and `new` name the two password fields.
fn password_change_error(failure: PasswordChangeError, (old, new): (&str, &str)) -> Problem {
    match failure {
        PasswordChangeError::Refused(AuthError::NewPassword(text)) => Problem::invalid(new, text),
        PasswordChangeError::Refused(reason) => password_error(&reason, old),
        PasswordChangeError::Failed(error) => error.into(),
    }
}

/// Converts a failed check of the password in `field`. A wrong code is the fault of its own field.
pub(super) fn password_error(reason: &AuthError, field: &str) -> Problem {
    let problem = login_error(reason);
    if *reason == AuthError::SecondFactorWrong { problem } else { problem.field(field) }
}

/// Converts a failed login to an error. A client without the correct password learns no more than
/// [`AuthError::client_message`]; the authenticator records the full reason.
pub(crate) fn login_error(reason: &AuthError) -> Problem {
    if reason.is_temporary() {
        return Problem::new(
            StatusCode::SERVICE_UNAVAILABLE,
            "unavailable",
            reason.client_message(),
        )
        .remedy("Try again in a moment, or ask your administrator.");
    }
    if *reason == AuthError::SecondFactorWanted {
        let text = "a two-factor authentication code is required";
        return Problem::new(StatusCode::UNAUTHORIZED, "second_factor", text)
            .remedy("Enter the code from your authenticator app, or a recovery code.");
    }
    if *reason == AuthError::SecondFactorWrong {
        let text = "the code is incorrect or has already been used";
        return Problem::new(StatusCode::UNAUTHORIZED, "sign_on_failed", text)
            .field("code")
            .remedy(
                "Each code works only once. Wait for the next code in your authenticator app, and \
             enter it.",
            );
    }
    let code = match reason {
        AuthError::NotAvailable(_) => "not_available",
        _ => "sign_on_failed",
    };
    Problem::new(StatusCode::UNAUTHORIZED, code, reason.client_message()).remedy(
        "Check your user name and password. After several failed attempts, the account is locked \
         for a few minutes.",
    )
}

/// Starts a session with a fresh token. Any session that the browser presented is ended, to prevent
/// session fixation. If the two-factor policy asks for more, the response is an error instead.
pub(crate) async fn start_session(
    context: &HttpContext,
    seat: SessionClient,
    peer: &Peer,
    headers: &HeaderMap,
    identity: Identity,
) -> Result<Response, Problem> {
    if let Some(step) = context.auth.missing_step(&identity) {
        let login = PendingLogin { identity, device: seat.computer };
        return Ok(second_step::suspend(context, &login, step));
    }
    if let Some(old) = session_token(headers) {
        context.auth.end_session(old).await;
    }
    let cookie =
        new_cookie(context, &identity, seat).await.map_err(|reason| login_error(&reason))?;
    let caller = Caller::from_identity(context, identity, peer, headers);
    let caller = Caller { computer: seat.computer, ..caller };
    if caller.rights > Rights::None {
        let text = format!("signed in as an administrator from {}", seat.address);
        audit(context, &caller, text).await?;
    } else if caller.outside_admin_networks || caller.needs_second_factor {
        let text = format!("signed in without administrative rights from {}", seat.address);
        audit(context, &caller, text).await?;
    }
    Ok(([(header::SET_COOKIE, cookie)], Json(view(context, &caller))).into_response())
}

/// Writes a login to the audit log. Without a quorum, or on a full disk, the login succeeds and
/// only the node's log records it.
async fn audit(context: &HttpContext, caller: &Caller, text: String) -> Result<(), Problem> {
    let who = posthouse_accounts::account::actor_name(&context.directory, &caller.actor);
    tracing::info!(target: "security", %who, what = ?text, "administrative action");
    if context.directory.read_only_reason().is_some() {
        return Ok(());
    }
    match context.directory.change(caller.actor.clone(), Change::Audit(text)).await {
        Ok(()) => Ok(()),
        Err(ChangeError::Refused(refusal)) => Err(refusal.into()),
        Err(error) => {
            tracing::warn!(target: "security", %who, %error, "cannot write to the audit log");
            Ok(())
        }
    }
}

/// Creates a session and returns its cookie.
async fn new_cookie(
    context: &HttpContext,
    identity: &Identity,
    seat: SessionClient,
) -> Result<String, AuthError> {
    let token = context.auth.create_session(identity, seat).await?;
    let length = context.auth.session_timeouts(identity.account.domain, seat.computer).length;
    let survives_restart = matches!(seat.computer, DeviceKind::Own | DeviceKind::Persistent);
    Ok(Cookie::SESSION.format(&token, survives_restart.then_some(length.as_secs())))
}

/// Returns the client address and the computer type (public or private) of the current session, so
/// that a replacement session can inherit them.
pub(crate) fn seat(context: &HttpContext, peer: &Peer, headers: &HeaderMap) -> SessionClient {
    let computer = session_token(headers).map(|one| context.auth.session_device(one));
    SessionClient { address: peer.address(), computer: computer.unwrap_or_default() }
}

/// Returns the signed-in caller.
#[operation(GET "/session", Authenticated, tag = "session")]
async fn who_am_i(State(context): State<Arc<HttpContext>>, caller: Caller) -> Json<CurrentUser> {
    Json(view(&context, &caller))
}

/// Reports user activity, which resets the session's idle timer. Every operation that changes
/// something also resets it, while read-only operations do not.
#[operation(POST "/session/activity", Authenticated, without_quorum, tag = "session",
    responses((status = 204, description = "Activity recorded")))]
async fn activity() -> StatusCode {
    // Nothing is left to do, because the access middleware has already reset the idle timer.
    StatusCode::NO_CONTENT
}

/// Signs out.
#[operation(DELETE "/session", Authenticated, without_quorum, operation_id = "sign_off",
    tag = "session", responses((status = 204, description = "Signed out")))]
async fn logout(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    headers: HeaderMap,
) -> Response {
    if let Some(token) = session_token(&headers) {
        context.auth.end_session(token).await;
        if let Some((account, id)) = caller.account.zip(WebSessionId::from_token(token)) {
            posthouse_push::remove_session_subscriptions(
                &context.directory,
                &context.stores,
                account.id,
                id,
            )
            .await;
        }
    }
    (StatusCode::NO_CONTENT, [(header::SET_COOKIE, Cookie::SESSION.format("", Some(0)))])
        .into_response()
}

/// Lists the failed sign-ins to the caller's account, newest first, so that the user can detect
/// attempts by others.
#[operation(GET "/session/failures", Authenticated, tag = "session")]
async fn own_failures(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Json<Vec<FailureView>> {
    const MAX_LISTED: usize = 50;
    let Some(account) = caller.account.as_deref() else { return Json(Vec::new()) };
    // Search by a name that no other account shares, so that other users' failures are not
    // disclosed. The search also finds attempts made under the account's other names.
    let Some(name) = unique_name(&context, account) else { return Json(Vec::new()) };
    let mut failures = context.nodes.login_failures(Some(&name), MAX_LISTED).await.items;
    // A user who is enabled again must not read an administrator's reason either.
    failures.iter_mut().for_each(Confidential::conceal);
    Json(failures)
}

fn unique_name(context: &HttpContext, account: &Account) -> Option<String> {
    let known = account.user().map(|user| user.login_names.clone()).unwrap_or_default();
    let names = context.directory.address_of(account).into_iter().chain([account.name.clone()]);
    names.chain(known).find(|name| {
        context.directory.user_by_login(name).is_some_and(|owner| owner.id == account.id)
    })
}

/// A request to change the caller's password.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Deserialize, ToSchema)]
pub(crate) struct OwnPassword {
    /// The current password.
    #[schema(format = Password)]
    old: String,
    /// The new password.
    #[schema(format = Password)]
    new: String,
    /// A second-factor code or a recovery code. If one is required but missing, the error code is
    /// `second_factor`.
    #[serde(default)]
    code: String,
}

/// The status of the caller's password, for the password change form.
#[derive(Serialize, ToSchema)]
pub(crate) struct OwnPasswordView {
    /// Whether the password can be changed here.
    can_change: bool,
    /// Whether the password is stored in an external directory, which has its own policy.
    in_directory: bool,
    /// The requirements for a new password, one phrase each; empty if an external directory sets
    /// them.
    rules: Vec<String>,
    /// The minimum length of a local user's password, even if the caller is not a local user. The
    /// admin console's password generator needs it.
    local_min_length: u64,
    /// When the password was set, in milliseconds since the Unix epoch, if known.
    changed: Option<u64>,
    /// When the password expires, in milliseconds since the Unix epoch, if ever.
    expires: Option<u64>,
}

/// Returns whether the caller's password can be changed here, and the requirements for a new one.
#[operation(GET "/session/password", Authenticated, tag = "session")]
async fn own_password(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<OwnPasswordView>, Problem> {
    let account = caller.account.as_deref().ok_or_else(|| Problem::not_found("account"))?;
    let in_directory = account.origin != AccountOrigin::Local;
    let state = context.auth.password_state(account);
    let rules =
        if in_directory { Vec::new() } else { context.auth.password_rules().requirements() };
    Ok(Json(OwnPasswordView {
        can_change: context.auth.can_change_password(account),
        in_directory,
        rules,
        local_min_length: context.auth.password_rules().min_length,
        changed: state.set_at.map(|at| at.0),
        expires: state.expires.map(|at| at.0),
    }))
}

/// Changes the caller's password, in the external directory if it is stored there and the source
/// allows it. The current password is required, so that an unattended browser is not sufficient.
/// All sessions of the account end, and this browser gets a new one.
#[operation(PUT "/session/password", Authenticated, tag = "session",
    responses((status = 204, description = "Changed")))]
async fn change_own_password(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    headers: HeaderMap,
    Input(form): Input<OwnPassword>,
) -> Result<Response, Problem> {
    let account = caller.account.as_deref().ok_or_else(|| Problem::not_found("account"))?;
    if !context.auth.can_change_password(account) {
        return Err(user_state::external_password_error().into());
    }
    let name = context.directory.address_of(account).unwrap_or_else(|| account.name.clone());
    // Several users can share an address, so verify that this one resolves to the caller before
    // changing the password by address.
    if context.directory.user_by_login(&name).is_none_or(|found| found.id != account.id) {
        return Err(login_error(&AuthError::WrongPassword).field("old"));
    }
    let OwnPassword { old, new, code } = &form;
    let renewed = context.auth.change_password(&name, old, new, Some(code), &peer.origin()).await;
    let identity = renewed.map_err(|failure| password_change_error(failure, ("old", "new")))?;
    let cookie = replace_session(
        &context,
        &identity,
        seat(&context, &peer, &headers),
        "the password was changed",
    )
    .await?;
    Ok((StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)]).into_response())
}

/// Creates a session to replace one that an action has just ended, and returns its cookie. `done`
/// describes that action, so that an error here can state that the action itself succeeded.
pub(super) async fn replace_session(
    context: &HttpContext,
    identity: &Identity,
    seat: SessionClient,
    done: &str,
) -> Result<String, Problem> {
    match new_cookie(context, identity, seat).await {
        Ok(cookie) => Ok(cookie),
        Err(_) => {
            let text = format!("{done}, but the session in this browser could not be renewed");
            let problem = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text);
            Err(problem.remedy("Sign in again."))
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn wrong_code_is_not_blamed_on_the_password() {
        for (reason, field) in
            [(AuthError::WrongPassword, "old"), (AuthError::SecondFactorWrong, "code")]
        {
            assert_eq!(password_error(&reason, "old").field.as_deref(), Some(field), "{reason}");
        }
    }
}
