//! Login, logout and the caller's own session, password and failed logins.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_auth::{Computer, Identity, Reason, Seat, Unchanged};
use posthouse_directory::{Account, Change, ChangeError, Origin, Rights};
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{
    accounts::RightsName,
    failures::{self, FailureView},
};
use crate::{Caller, Context, Input, Peer, Problem, access};

/// A sign-in request.
#[derive(Deserialize, ToSchema)]
pub(crate) struct SignOn {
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
}

/// The signed-in caller.
#[derive(Serialize, ToSchema)]
pub(crate) struct WhoAmI {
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
    rights: RightsName,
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
    /// The idle timeout of the session in seconds, if it has one.
    idle_seconds: Option<u64>,
    /// Whether this is a public computer, on which nothing is stored in the browser.
    public: bool,
    /// Whether the caller may search the archive.
    searches_archive: bool,
}

pub(super) fn view(context: &Context, caller: &Caller) -> WhoAmI {
    let account = caller.account.as_deref();
    let user = account.and_then(|account| account.user());
    let terms = account.map(|one| context.auth.session_terms(one.domain, caller.computer));
    WhoAmI {
        id: account.map(|account| account.id.0),
        name: account.map_or("command line", |account| &account.name).to_owned(),
        display_name: account.map(|account| account.display_name.clone()).unwrap_or_default(),
        mail: account.and_then(|account| context.directory.address_of(account)).unwrap_or_default(),
        domain: account.map(|account| account.domain.0),
        rights: caller.rights.into(),
        mechanism: caller.mechanism.clone(),
        local_password: user.is_some_and(|user| user.password.is_some()),
        can_change_password: account.is_some_and(|one| context.auth.can_change_password(one)),
        version: context.version.clone(),
        host: context.host.clone(),
        idle_seconds: terms.and_then(|terms| terms.idle).map(|idle| idle.as_secs()),
        public: caller.computer == Computer::Public,
        searches_archive: account
            .is_some_and(|one| posthouse_archive::Right::of(&context.directory, one.id).is_some()),
    }
}

/// Signs in with a name and password and sets the session cookie. Besides `sign_on_failed`, the
/// error code can be `second_factor` (also send the code), `password_expired` (also send a new
/// password; the remedy states the password policy) or `password_expired_elsewhere` (the password
/// can be changed only in the external directory).
#[utoipa::path(post, path = "/session", tag = "session", request_body = SignOn,
    responses((status = 200, body = WhoAmI)))]
pub(crate) async fn sign_on(
    State(context): State<Arc<Context>>,
    peer: Peer,
    headers: HeaderMap,
    Input(form): Input<SignOn>,
) -> Result<Response, Problem> {
    let SignOn { name, password, code, new_password, public } = &form;
    let (auth, origin) = (&context.auth, peer.origin());
    let identity = if new_password.is_empty() {
        let proven = auth.web_password(name, password, Some(code), &origin).await;
        proven.map_err(|reason| {
            expired(&context, &auth.full_name(name, &origin), &reason)
                .unwrap_or_else(|| refused(&reason))
        })
    } else {
        let renewed = auth.renew_password(name, password, new_password, Some(code), &origin).await;
        renewed.map_err(|unchanged| not_changed(unchanged, ("password", "new_password")))
    };
    let identity = identity?;
    let computer = match public {
        Some(true) => Computer::Public,
        Some(false) => Computer::Own,
        None => Computer::Unknown,
    };
    start_session(&context, Seat { address: peer.address(), computer }, &headers, identity).await
}

/// Returns the error for a password that is correct but can only be used to set a new one.
fn expired(context: &Context, name: &str, reason: &Reason) -> Option<Problem> {
    if *reason != Reason::PasswordExpired {
        return None;
    }
    let problem = |code| {
        let text = "the password has expired or must be changed";
        Problem::new(StatusCode::UNAUTHORIZED, code, text)
    };
    let account = context.directory.login(name)?;
    Some(if !context.auth.can_change_password(&account) {
        problem("password_expired_elsewhere")
            .remedy("Change it at a computer of the domain, or ask your administrator.")
    } else if account.origin == Origin::Local {
        let rules = context.auth.password_rules().phrases().join(", ");
        problem("password_expired").remedy(format!("Choose a new one: {rules}."))
    } else {
        problem("password_expired").remedy("Choose a new one.")
    })
}

/// Converts a failed password change to an error. `old` and `new` name the two password fields.
fn not_changed(unchanged: Unchanged, (old, new): (&str, &str)) -> Problem {
    match unchanged {
        Unchanged::Refused(Reason::NewPassword(text)) => Problem::invalid(new, text),
        Unchanged::Refused(reason) => refused(&reason).field(old),
        Unchanged::Failed(error) => error.into(),
    }
}

/// Converts a failed login to an error. The client learns no more than
/// [`AuthError::client_message`]; the authenticator records the full reason.
pub(crate) fn refused(reason: &Reason) -> Problem {
    if reason.is_temporary() {
        return Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", reason.public())
            .remedy("Try again in a moment, or ask your administrator.");
    }
    if *reason == Reason::SecondFactorWanted {
        let text = "the code of the second factor is wanted";
        return Problem::new(StatusCode::UNAUTHORIZED, "second_factor", text)
            .remedy("Type the code that your telephone shows, or a recovery code.");
    }
    let code = match reason {
        Reason::NotAvailable(_) => "not_available",
        _ => "sign_on_failed",
    };
    Problem::new(StatusCode::UNAUTHORIZED, code, reason.public()).remedy(
        "Check name and password. After several failures the account is locked for some minutes.",
    )
}

/// Starts a session with a fresh token. Any session that the browser presented is ended, to prevent
/// session fixation.
pub(crate) async fn start_session(
    context: &Context,
    seat: Seat,
    headers: &HeaderMap,
    identity: Identity,
) -> Result<Response, Problem> {
    if let Some(old) = access::session_token(headers) {
        context.auth.end_session(old).await;
    }
    let cookie = new_cookie(context, &identity, seat).await.map_err(|reason| refused(&reason))?;
    let caller = Caller { computer: seat.computer, ..Caller::from_identity(identity) };
    if caller.rights > Rights::None {
        let text = format!("signed on as administrator from {}", seat.address);
        note(context, &caller, text).await?;
    }
    Ok(([(header::SET_COOKIE, cookie)], Json(view(context, &caller))).into_response())
}

/// Writes a login to the audit log. Without a quorum, or on a full disk, the login succeeds and
/// only the node's log records it.
async fn note(context: &Context, caller: &Caller, text: String) -> Result<(), Problem> {
    tracing::info!(target: "security", who = ?caller.actor, what = ?text, "administration");
    if !context.directory.has_quorum() {
        return Ok(());
    }
    match context.directory.change(caller.actor.clone(), Change::Audit(text)).await {
        Ok(()) => Ok(()),
        Err(ChangeError::Refused(refusal)) => Err(refusal.into()),
        Err(error) => {
            tracing::warn!(target: "security", who = ?caller.actor, %error, "not in the audit log");
            Ok(())
        }
    }
}

/// Creates a session and returns its cookie.
async fn new_cookie(context: &Context, identity: &Identity, seat: Seat) -> Result<String, Reason> {
    let token = context.auth.create_session(identity, seat).await?;
    let length = context.auth.session_terms(identity.account.domain, seat.computer).length;
    Ok(cookie(&token, (seat.computer == Computer::Own).then_some(length.as_secs())))
}

/// Returns the client address and computer type of the request's session, for the session that
/// replaces it.
pub(crate) fn seat(context: &Context, peer: &Peer, headers: &HeaderMap) -> Seat {
    let computer = access::session_token(headers).map(|one| context.auth.session_computer(one));
    Seat { address: peer.address(), computer: computer.unwrap_or_default() }
}

fn cookie(token: &str, max_age: Option<u64>) -> String {
    let age = max_age.map(|age| format!("; Max-Age={age}")).unwrap_or_default();
    format!("{}={token}; Path=/; Secure; HttpOnly; SameSite=Strict{age}", access::COOKIE)
}

/// Returns the signed-in caller.
#[utoipa::path(get, path = "/session", tag = "session", responses((status = 200, body = WhoAmI)))]
pub(crate) async fn who_am_i(State(context): State<Arc<Context>>, caller: Caller) -> Json<WhoAmI> {
    Json(view(&context, &caller))
}

/// Reports user activity, which resets the session's idle timer. Every operation that changes
/// something also resets it, while read-only operations do not.
#[utoipa::path(post, path = "/session/activity", tag = "session", responses((status = 204, description = "Noted")))]
pub(crate) async fn activity() -> StatusCode {
    // The access middleware has already recorded the activity.
    StatusCode::NO_CONTENT
}

/// Signs out.
#[utoipa::path(delete, path = "/session", tag = "session", responses((status = 204, description = "Signed off")))]
pub(crate) async fn sign_off(State(context): State<Arc<Context>>, headers: HeaderMap) -> Response {
    if let Some(token) = access::session_token(&headers) {
        context.auth.end_session(token).await;
    }
    (StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie("", Some(0)))]).into_response()
}

/// Lists the failed sign-ins to the caller's account, newest first, so that the user can detect
/// attempts by others.
#[utoipa::path(get, path = "/session/failures", tag = "session",
    responses((status = 200, body = Vec<FailureView>)))]
pub(crate) async fn own_failures(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Json<Vec<FailureView>> {
    const SHOWN: usize = 50;
    let Some(account) = caller.account.as_deref() else { return Json(Vec::new()) };
    // Use a name that no other account shares. The authenticator also finds attempts under the
    // account's other names.
    let Some(name) = unique_name(&context, account) else { return Json(Vec::new()) };
    Json(failures::everywhere(&context, Some(&name), SHOWN).await.items)
}

fn unique_name(context: &Context, account: &Account) -> Option<String> {
    let known = account.user().map(|user| user.login_names.clone()).unwrap_or_default();
    let names = context.directory.address_of(account).into_iter().chain([account.name.clone()]);
    names
        .chain(known)
        .find(|name| context.directory.login(name).is_some_and(|owner| owner.id == account.id))
}

/// A request to change the caller's password.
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
    /// When the password was set, in milliseconds since the Unix epoch, if known.
    changed: Option<u64>,
    /// When the password expires, in milliseconds since the Unix epoch, if ever.
    expires: Option<u64>,
}

/// Returns whether the caller's password can be changed here, and the requirements for a new one.
#[utoipa::path(get, path = "/session/password", tag = "session",
    responses((status = 200, body = OwnPasswordView)))]
pub(crate) async fn own_password(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Result<Json<OwnPasswordView>, Problem> {
    let account = caller.account.as_deref().ok_or_else(|| Problem::not_found("account"))?;
    let in_directory = account.origin != Origin::Local;
    let state = context.auth.password_state(account);
    let rules = if in_directory { Vec::new() } else { context.auth.password_rules().phrases() };
    Ok(Json(OwnPasswordView {
        can_change: context.auth.can_change_password(account),
        in_directory,
        rules,
        changed: state.set.map(|at| at.0),
        expires: state.expires.map(|at| at.0),
    }))
}

/// Changes the caller's password, in the external directory if it is stored there and the source
/// allows it. The current password is required, so that an unattended browser is not sufficient.
/// All sessions of the account end, and this browser gets a new one.
#[utoipa::path(put, path = "/session/password", tag = "session", request_body = OwnPassword,
    responses((status = 204, description = "Changed")))]
pub(crate) async fn change_own_password(
    State(context): State<Arc<Context>>,
    caller: Caller,
    peer: Peer,
    headers: HeaderMap,
    Input(form): Input<OwnPassword>,
) -> Result<Response, Problem> {
    let account = caller.account.as_deref().ok_or_else(|| Problem::not_found("account"))?;
    if !context.auth.can_change_password(account) {
        return Err(super::people::password_elsewhere());
    }
    let name = context.directory.address_of(account).unwrap_or_else(|| account.name.clone());
    // Check this before changing anything, because several users can share an address.
    if context.directory.login(&name).is_none_or(|found| found.id != account.id) {
        return Err(refused(&Reason::WrongPassword).field("old"));
    }
    let OwnPassword { old, new, code } = &form;
    let renewed = context.auth.renew_password(&name, old, new, Some(code), &peer.origin()).await;
    let identity = renewed.map_err(|unchanged| not_changed(unchanged, ("old", "new")))?;
    let cookie = next_session(
        &context,
        &identity,
        seat(&context, &peer, &headers),
        "the password was changed",
    )
    .await?;
    Ok((StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie)]).into_response())
}

/// Returns the cookie of a new session to replace one that was ended by the action described in
/// `done`. The error makes clear that the action itself succeeded.
pub(super) async fn next_session(
    context: &Context,
    identity: &Identity,
    seat: Seat,
    done: &str,
) -> Result<String, Problem> {
    match new_cookie(context, identity, seat).await {
        Ok(cookie) => Ok(cookie),
        Err(_) => {
            let text = format!("{done}, but this browser could not be signed on again");
            let problem = Problem::new(StatusCode::SERVICE_UNAVAILABLE, "unavailable", text);
            Err(problem.remedy("Sign on anew."))
        }
    }
}
