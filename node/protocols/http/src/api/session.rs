//! Signing on and off, and what belongs to the caller.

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

/// Name and password. Deliberately without Debug.
#[derive(Deserialize, ToSchema)]
pub(crate) struct SignOn {
    /// Login name, address, or `DOMAIN\name`.
    name: String,
    /// Password.
    #[schema(format = Password)]
    password: String,
    /// Code of the second factor, or a recovery code; asked for with `second_factor` when it is missing.
    #[serde(default)]
    code: String,
    /// Changes the password to this one in the same step. Asked for with `password_expired`: then there is no other way to a session.
    #[serde(default)]
    #[schema(format = Password)]
    new_password: String,
    /// Whether others use this computer: then the session ends with the browser, and after a quarter of an hour without a key or a
    /// click. With `false` it outlasts the browser; without a word it ends with it.
    public: Option<bool>,
}

/// Who is signed on.
#[derive(Serialize, ToSchema)]
pub(crate) struct WhoAmI {
    /// The account; missing for the command line of this machine.
    id: Option<Uuid>,
    /// Login name.
    name: String,
    /// How the account is shown.
    display_name: String,
    /// Its address.
    mail: String,
    /// The account's domain.
    domain: Option<Uuid>,
    /// What may be administered.
    rights: RightsName,
    /// How it was proven.
    mechanism: String,
    /// Whether the password lives here and can be changed here.
    local_password: bool,
    /// Whether the password can be changed here, wherever it lives.
    can_change_password: bool,
    /// Version of the program.
    version: String,
    /// Host name of this node.
    host: String,
    /// Seconds without a key or a click after which the session ends, if it does.
    idle_seconds: Option<u64>,
    /// Whether others use this computer: nothing is kept in its browser.
    public: bool,
    /// Whether the archive may be searched.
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

/// Signs on with name and password; sets the session cookie. Besides `sign_on_failed` the answer can be `second_factor` (send the code,
/// too), `password_expired` (send a new password, too; the remedy says what it must be like) and `password_expired_elsewhere` (it can
/// only be changed in the directory).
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

/// The password is right, and good for nothing but for changing it.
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

/// Why a password stays as it was; `fields` are those of the old and of the new one.
fn not_changed(unchanged: Unchanged, (old, new): (&str, &str)) -> Problem {
    match unchanged {
        Unchanged::Refused(Reason::NewPassword(text)) => Problem::invalid(new, text),
        Unchanged::Refused(reason) => refused(&reason).field(old),
        Unchanged::Failed(error) => error.into(),
    }
}

/// The client learns no more than [`Reason::public`]; the reason is recorded by the authenticator.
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

/// Always a fresh token; a session that the browser brought along ends (session fixation).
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

/// Writes a sign-in into the audit log. Without a majority, or on a full disk, the sign-in succeeds and only the node's log
/// records it.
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

/// Begins a session.
async fn new_cookie(context: &Context, identity: &Identity, seat: Seat) -> Result<String, Reason> {
    let token = context.auth.create_session(identity, seat).await?;
    let length = context.auth.session_terms(identity.account.domain, seat.computer).length;
    Ok(cookie(&token, (seat.computer == Computer::Own).then_some(length.as_secs())))
}

/// Where the session of a request is, for the one that takes its place.
pub(crate) fn seat(context: &Context, peer: &Peer, headers: &HeaderMap) -> Seat {
    let computer = access::session_token(headers).map(|one| context.auth.session_computer(one));
    Seat { address: peer.address(), computer: computer.unwrap_or_default() }
}

fn cookie(token: &str, max_age: Option<u64>) -> String {
    let age = max_age.map(|age| format!("; Max-Age={age}")).unwrap_or_default();
    format!("{}={token}; Path=/; Secure; HttpOnly; SameSite=Strict{age}", access::COOKIE)
}

/// Who is signed on.
#[utoipa::path(get, path = "/session", tag = "session", responses((status = 200, body = WhoAmI)))]
pub(crate) async fn who_am_i(State(context): State<Arc<Context>>, caller: Caller) -> Json<WhoAmI> {
    Json(view(&context, &caller))
}

/// Says that somebody has pressed a key or clicked: the idle time of the session begins anew. So it does with every operation that changes
/// something, and with nothing that only reads.
#[utoipa::path(post, path = "/session/activity", tag = "session", responses((status = 204, description = "Noted")))]
pub(crate) async fn activity() -> StatusCode {
    // noted where the request was let in
    StatusCode::NO_CONTENT
}

/// Signs off.
#[utoipa::path(delete, path = "/session", tag = "session", responses((status = 204, description = "Signed off")))]
pub(crate) async fn sign_off(State(context): State<Arc<Context>>, headers: HeaderMap) -> Response {
    if let Some(token) = access::session_token(&headers) {
        context.auth.end_session(token).await;
    }
    (StatusCode::NO_CONTENT, [(header::SET_COOKIE, cookie("", Some(0)))]).into_response()
}

/// The caller's own failed sign-ons, newest first: somebody else may be trying.
#[utoipa::path(get, path = "/session/failures", tag = "session",
    responses((status = 200, body = Vec<FailureView>)))]
pub(crate) async fn own_failures(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Json<Vec<FailureView>> {
    const SHOWN: usize = 50;
    let Some(account) = caller.account.as_deref() else { return Json(Vec::new()) };
    // A name that nobody else has; the authenticator finds what was tried under the account's other names.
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

/// Old and new password. Deliberately without Debug.
#[derive(Deserialize, ToSchema)]
pub(crate) struct OwnPassword {
    /// Password until now.
    #[schema(format = Password)]
    old: String,
    /// Password from now on.
    #[schema(format = Password)]
    new: String,
    /// Code of the second factor, or a recovery code; asked for with `second_factor` when it is missing.
    #[serde(default)]
    code: String,
}

/// How it stands with the caller's password, for the form that changes it.
#[derive(Serialize, ToSchema)]
pub(crate) struct OwnPasswordView {
    /// Whether it can be changed here.
    can_change: bool,
    /// Whether it lives in an external directory, which has rules of its own.
    in_directory: bool,
    /// What a new one must be like, a phrase each; empty where a directory decides.
    rules: Vec<String>,
    /// When it was set, in milliseconds since the Unix epoch, if that is known.
    changed: Option<u64>,
    /// When it must be changed, in milliseconds since the Unix epoch, if ever.
    expires: Option<u64>,
}

/// How it stands with the caller's password: whether it can be changed here, and what a new one must be like.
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

/// Changes the caller's own password, in the external directory if it lives there and the source allows it. The one until now is asked for,
/// so that an open browser is not enough. All sessions of the account end; this browser gets a new one.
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
    // before anything is changed: an address can be that of several people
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

/// The cookie of a new session in place of one that `done` has ended. The error does not look as if nothing had been done.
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
