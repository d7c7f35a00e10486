//! App passwords and second factors, for users themselves and for administrators. The module also
//! handles access rules and unlocking.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode, header},
    response::{AppendHeaders, IntoResponse, Response},
};
use posthouse_accounts::user_state;
use posthouse_api_macros::operation;
use posthouse_api_types::{
    AccessRuleInput, AccessRuleView, AppPasswordInput, AppPasswordView, CredentialsView,
    NewAppPassword, PendingAccessChange, UnlockInput,
};
use posthouse_auth::{AccessRule, CredentialId, Network, Service, TotpState};
use posthouse_directory::{Account, AccountId, Actor, Change, DocumentSpace};
use posthouse_http::Peer;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{accounts, networks, passkeys, session};
use crate::{
    Caller, HttpContext, Input, Problem, admin_factor, caller::session_token, problem::PathParams,
};

/// An app password to create for the caller.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Deserialize, ToSchema)]
pub(crate) struct OwnAppPasswordInput {
    /// A name, such as that of the device.
    name: String,
    /// The services for which it is valid: `imap`, `pop3`, `smtp`, `ldap`, `dav`, `jmap`, `http`.
    /// An empty list means all except `http`.
    #[serde(default)]
    services: Vec<String>,
    /// Password of the account.
    #[schema(format = Password)]
    password: String,
    /// Code of the second factor, or a recovery code.
    #[serde(default)]
    code: String,
}

/// The secret of a second factor that is being set up. It is shown only once.
#[derive(Serialize, ToSchema)]
pub(crate) struct NewTotpView {
    /// The secret in Base32, for manual entry in the authenticator app.
    secret: String,
    /// The URI to scan as a QR code.
    uri: String,
}

/// The account password and, if required, a second-factor code.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Deserialize, ToSchema)]
pub(crate) struct ReauthenticationInput {
    /// The password. It may be empty for ten minutes after a sign-in with a passkey or at the
    /// identity provider.
    #[schema(format = Password)]
    pub(super) password: String,
    /// Code of the second factor, or a recovery code.
    #[serde(default)]
    pub(super) code: String,
}

/// A code of the second factor.
#[derive(Deserialize, ToSchema)]
pub(crate) struct TotpCodeInput {
    /// The code.
    pub(super) code: String,
}

/// Recovery codes, shown once.
#[derive(Serialize, ToSchema)]
pub(crate) struct RecoveryCodes {
    /// The codes. Each can be used once instead of a second-factor code.
    pub(super) recovery_codes: Vec<String>,
}

fn view(context: &HttpContext, account: AccountId) -> CredentialsView {
    let TotpState { enabled, recovery_codes } = context.auth.totp(account);
    let stored = context.auth.app_passwords(account).into_iter();
    let app_passwords = stored
        .map(|one| AppPasswordView {
            id: one.id.0,
            name: one.name,
            services: one.services,
            created: one.created.0,
            last_used: one.last_use.as_ref().map(|last| last.at.0),
            last_address: one.last_use.as_ref().map(|last| last.address.to_string()),
            last_service: one.last_use.map(|last| last.service),
        })
        .collect();
    let passkeys = context.auth.passkeys(account).into_iter().map(passkeys::view).collect();
    let oidc_subject = context.auth.oidc_subject(account);
    CredentialsView { app_passwords, totp: enabled, recovery_codes, passkeys, oidc_subject }
}

pub(super) fn caller_account(caller: &Caller) -> Result<Arc<Account>, Problem> {
    caller.account.clone().ok_or_else(|| Problem::not_found("account"))
}

async fn issue_app_password(
    context: &HttpContext,
    caller: &Caller,
    account: AccountId,
    input: AppPasswordInput,
) -> Result<(StatusCode, Json<NewAppPassword>), Problem> {
    let AppPasswordInput { name, services } = input;
    let created = context.auth.create_app_password(caller.actor.clone(), account, &name, services);
    let (id, text) = created.await?;
    let password = text.to_string();
    Ok((StatusCode::CREATED, Json(NewAppPassword { id: id.0, password })))
}

async fn revoke(
    context: &HttpContext,
    caller: &Caller,
    account: AccountId,
    id: Uuid,
) -> Result<StatusCode, Problem> {
    let id = CredentialId(id);
    if context.auth.revoke_app_password(caller.actor.clone(), account, id).await? {
        Ok(StatusCode::NO_CONTENT)
    } else {
        Err(Problem::not_found("app password"))
    }
}

/// Returns the caller's app passwords and second-factor status.
#[operation(GET "/session/credentials", Authenticated, tag = "credentials")]
async fn own_credentials(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<CredentialsView>, Problem> {
    Ok(Json(view(&context, caller_account(&caller)?.id)))
}

/// Creates an app password for the caller. The account password and any second-factor code are
/// required, so that an unattended browser is not sufficient.
#[operation(POST "/session/app-passwords", Authenticated, tag = "credentials",
    responses((status = 201, body = NewAppPassword)))]
async fn make_own_app_password(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    Input(input): Input<OwnAppPasswordInput>,
) -> Result<(StatusCode, Json<NewAppPassword>), Problem> {
    let OwnAppPasswordInput { name, services, password, code } = input;
    let account =
        reauthenticate(&context, &caller, &peer, &ReauthenticationInput { password, code }).await?;
    let input = AppPasswordInput { name, services };
    let created = issue_app_password(&context, &caller, account.id, input).await?;
    check_not_reset(&context, &account).await?;
    Ok(created)
}

/// Fails if the user's password was reset while the request was creating a credential.
pub(super) async fn check_not_reset(context: &HttpContext, user: &Account) -> Result<(), Problem> {
    match context.auth.revoke_if_reset(user).await? {
        true => Err(Problem::unauthenticated()),
        false => Ok(()),
    }
}

/// Revokes one of the caller's app passwords.
#[operation(DELETE "/session/app-passwords/{id}", Authenticated, tag = "credentials",
    responses((status = 204, description = "Revoked")))]
async fn revoke_own_app_password(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let account = caller_account(&caller)?;
    revoke(&context, &caller, account.id, id).await
}

/// Starts setting up the caller's second factor. The password is required, so that an unattended
/// browser is not sufficient.
#[operation(POST "/session/totp", Authenticated, tag = "credentials",
    responses((status = 201, body = NewTotpView)))]
async fn begin_totp(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    Input(input): Input<ReauthenticationInput>,
) -> Result<(StatusCode, Json<NewTotpView>), Problem> {
    admin_factor::check_can_change_factors(&context, &caller)?;
    let account = reauthenticate(&context, &caller, &peer, &input).await?;
    begin_enrolment(&context, &account).await
}

pub(super) async fn begin_enrolment(
    context: &HttpContext,
    account: &Account,
) -> Result<(StatusCode, Json<NewTotpView>), Problem> {
    let name = context.directory.address_of(account).unwrap_or_else(|| account.name.clone());
    let new = context.auth.begin_totp(Actor::Account(account.id), account, &name).await?;
    let view = NewTotpView { secret: new.secret.to_string(), uri: new.uri.to_string() };
    Ok((StatusCode::CREATED, Json(view)))
}

/// Enables the caller's second factor with a code from the authenticator app. All other sessions of
/// the account end, and this browser stays signed in.
#[operation(PUT "/session/totp", Authenticated, tag = "credentials",
    responses((status = 200, body = RecoveryCodes)))]
async fn confirm_totp(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    headers: HeaderMap,
    Input(input): Input<TotpCodeInput>,
) -> Result<Response, Problem> {
    let account = caller_account(&caller)?;
    admin_factor::check_can_change_factors(&context, &caller)?;
    let token = session_token(&headers);
    let current = token.and_then(|token| context.auth.session(token, peer.address()));
    let confirmed = context.auth.confirm_totp(caller.actor.clone(), account.id, &input.code);
    match confirmed.await? {
        Some(recovery_codes) => {
            admin_factor::announce_factor(&context, &caller, &account).await;
            // The recovery codes are shown only once, so return them even if no new session can be
            // created.
            let cookie = match current {
                Some(identity) => {
                    let identity = context.auth.after_totp_enrolment(identity);
                    let seat = session::seat(&context, &peer, &headers);
                    session::replace_session(
                        &context,
                        &identity,
                        seat,
                        "two-factor authentication is enabled",
                    )
                    .await
                    .ok()
                }
                None => None,
            };
            let cookie = cookie.into_iter().map(|cookie| (header::SET_COOKIE, cookie));
            Ok((AppendHeaders(cookie), Json(RecoveryCodes { recovery_codes })).into_response())
        }
        None => Err(wrong_code()),
    }
}

pub(super) fn wrong_code() -> Problem {
    Problem::invalid("code", "the code is incorrect").remedy(
        "Check the clock on your phone, and enter the code that the authenticator app shows now.",
    )
}

/// Fails if the two-factor policy applies to an account that has exactly one second factor.
pub(super) fn check_not_last_factor(
    context: &HttpContext,
    account: AccountId,
) -> Result<(), Problem> {
    let auth = &context.auth;
    let factors = auth.passkeys(account).len() + usize::from(auth.totp(account).enabled);
    if factors == 1 && auth.is_two_factor_enforced(account) {
        let message = "your account requires two-factor authentication";
        let problem = Problem::new(StatusCode::CONFLICT, "refused", message);
        return Err(
            problem.remedy("Add a passkey or an authenticator app before you remove this one.")
        );
    }
    Ok(())
}

/// Disables the caller's second factor. The password and a code are required.
#[operation(POST "/session/totp/off", Authenticated, tag = "credentials",
    responses((status = 204, description = "Disabled")))]
async fn remove_own_totp(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    Input(input): Input<ReauthenticationInput>,
) -> Result<StatusCode, Problem> {
    check_not_last_factor(&context, caller_account(&caller)?.id)?;
    let account = reauthenticate(&context, &caller, &peer, &input).await?;
    context.auth.remove_totp(caller.actor.clone(), account.id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Verifies the caller's password and second factor again, to guard against the use of an
/// unattended browser.
pub(super) async fn reauthenticate(
    context: &HttpContext,
    caller: &Caller,
    peer: &Peer,
    input: &ReauthenticationInput,
) -> Result<Arc<Account>, Problem> {
    let account = caller_account(caller)?;
    if input.password.is_empty() {
        let message = "your identity must be confirmed";
        let remedy = "Enter your password. If you have none, sign out, sign in again, and repeat \
            this within ten minutes.";
        let problem = Problem::new(StatusCode::UNAUTHORIZED, "sign_on_failed", message);
        let problem = problem.field("password").remedy(remedy);
        return if caller.is_recent_passwordless { Ok(account) } else { Err(problem) };
    }
    let name = context.directory.address_of(&account).unwrap_or_else(|| account.name.clone());
    let code = Some(input.code.as_str());
    let verified =
        context.auth.verify_web_login(&name, &input.password, code, &peer.origin()).await;
    let identity = verified.map_err(|reason| session::password_error(&reason, "password"))?;
    if identity.account.id == account.id { Ok(account) } else { Err(Problem::unauthenticated()) }
}

/// Ends all web and mail client sessions of the caller on all nodes, including this session.
#[operation(POST "/session/sign-out", Authenticated, tag = "credentials",
    responses((status = 204, description = "Sessions ended")))]
async fn sign_out_everywhere(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<StatusCode, Problem> {
    let account = caller_account(&caller)?;
    context.auth.sign_out(caller.actor.clone(), account.id).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Returns a user's app passwords and second-factor status.
#[operation(GET "/users/{id}/credentials", SeeAccounts, tag = "credentials")]
async fn list_credentials(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<CredentialsView>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    Ok(Json(view(&context, account.id)))
}

/// Creates an app password for a user, for example for a device without a keyboard.
#[operation(POST "/users/{id}/app-passwords", ChangeAccounts, tag = "credentials",
    responses((status = 201, body = NewAppPassword)))]
async fn make_app_password(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<AppPasswordInput>,
) -> Result<(StatusCode, Json<NewAppPassword>), Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    issue_app_password(&context, &caller, account.id, input).await
}

/// Revokes a user's app password.
#[operation(DELETE "/users/{id}/app-passwords/{credential}", ChangeAccounts, tag = "credentials",
    responses((status = 204, description = "Revoked")))]
async fn revoke_app_password(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, credential)): PathParams<(Uuid, Uuid)>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    revoke(&context, &caller, account.id, credential).await
}

/// Disables a user's second factor, for example when both the phone and the recovery codes are
/// lost.
#[operation(DELETE "/users/{id}/totp", ChangeAccounts, tag = "credentials",
    responses((status = 204, description = "Disabled")))]
async fn remove_totp(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    if context.auth.remove_totp(caller.actor.clone(), account.id).await? {
        Ok(StatusCode::NO_CONTENT)
    } else {
        Err(Problem::not_found("second factor"))
    }
}

/// Ends all web and mail client sessions of a user on all nodes. A node without a quorum starts with
/// the nodes that it can reach.
#[operation(POST "/users/{id}/sign-out", ChangeAccounts, without_quorum, tag = "credentials",
    responses((status = 204, description = "Sessions ended"),
        (status = 202, body = PendingAccessChange, description = "Ended on the reachable nodes")))]
async fn sign_out_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Response, Problem> {
    let applied = user_state::sign_out(&context.admin(&caller), id).await?;
    Ok(super::user_state::share(&context, applied).await)
}

/// Ends the lockout of a user or an IP address on all nodes.
#[operation(POST "/unlock", Full, tag = "credentials",
    responses((status = 204, description = "Unlocked")))]
async fn unlock(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<UnlockInput>,
) -> Result<StatusCode, Problem> {
    let name = input.name.trim();
    let address = name.parse::<std::net::IpAddr>().is_ok();
    if !address && context.directory.user_by_login(name).is_none() {
        return Err(Problem::not_found("user or address").field("name"));
    }
    context.auth.unlock(name).await;
    let line = Change::Audit(format!("unlocked {}", name.escape_debug()));
    context.directory.change(caller.actor.clone(), line).await?;
    Ok(StatusCode::NO_CONTENT)
}

fn access_rule_view(context: &HttpContext, id: Uuid, rule: AccessRule) -> AccessRuleView {
    let AccessRule { name, services, group, networks, disabled } = rule;
    let known = group.and_then(|group| context.directory.account(AccountId(group)));
    let group_name = known.map(|group| group.name.clone());
    AccessRuleView { id, name, services, group, group_name, networks, disabled }
}

/// Lists access rules.
#[operation(GET "/access-rules", Read, tag = "credentials")]
async fn list_access_rules(State(context): State<Arc<HttpContext>>) -> Json<Vec<AccessRuleView>> {
    let broken = |_| AccessRule { name: "(unreadable rule)".to_owned(), ..AccessRule::default() };
    let rules = context.directory.scan::<AccessRule>(&[]).into_iter();
    Json(
        rules
            .map(|(id, rule)| access_rule_view(&context, id, rule.unwrap_or_else(broken)))
            .collect(),
    )
}

/// Creates an access rule.
#[operation(POST "/access-rules", Full, tag = "credentials",
    responses((status = 201, body = AccessRuleView)))]
async fn create_access_rule(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    Input(input): Input<AccessRuleInput>,
) -> Result<(StatusCode, Json<AccessRuleView>), Problem> {
    let id = posthouse_directory::new_id();
    Ok((StatusCode::CREATED, put_rule(&context, &caller, &peer, id, input).await?))
}

/// Updates an access rule. Open sessions that the rule forbids are ended.
#[operation(PUT "/access-rules/{id}", Full, tag = "credentials")]
async fn update_access_rule(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<AccessRuleInput>,
) -> Result<Json<AccessRuleView>, Problem> {
    if !context.directory.contains::<AccessRule>(id) {
        return Err(Problem::not_found("access rule"));
    }
    put_rule(&context, &caller, &peer, id, input).await
}

/// Removes an access rule.
#[operation(DELETE "/access-rules/{id}", Full, tag = "credentials",
    responses((status = 204, description = "Removed")))]
async fn remove_access_rule(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    if !context.directory.contains::<AccessRule>(id) {
        return Err(Problem::not_found("access rule"));
    }
    let change = Change::remove::<AccessRule>(id);
    context.directory.change(caller.actor.clone(), change).await?;
    Ok(StatusCode::NO_CONTENT)
}

async fn put_rule(
    context: &HttpContext,
    caller: &Caller,
    peer: &Peer,
    id: Uuid,
    input: AccessRuleInput,
) -> Result<Json<AccessRuleView>, Problem> {
    let AccessRuleInput { name, services, group, networks, disabled } = input;
    let rule = AccessRule { name: name.trim().to_owned(), services, group, networks, disabled };
    if let Some((field, problem)) = rule.problem() {
        return Err(Problem::invalid(field, problem));
    }
    if let Some(group) = rule.group
        && context.directory.account(AccountId(group)).is_none()
    {
        return Err(Problem::not_found("group").field("group"));
    }
    let client_address = peer.address();
    let covers_web_ui = rule.services.is_empty()
        || rule.services.iter().any(|word| word == Service::Http.keyword());
    let list = rule.networks.join(", ");
    networks::check(context, &list)?;
    let expanded = context.directory.expand_network_groups(&list);
    let inside = expanded
        .split(',')
        .filter_map(Network::parse)
        .any(|network| network.contains(client_address));
    if caller.account.is_some() && covers_web_ui && !rule.disabled && !inside {
        return Err(Problem::invalid(
            "networks",
            "this rule could lock you out of the admin console",
        )
        .remedy(format!(
            "Add a network that contains your address {client_address}, or use the command line."
        )));
    }
    let text = serde_json::to_string(&rule).map_err(|e| Problem::internal(&e.to_string()))?;
    let (space, key) = (DocumentSpace::AccessRule, id.as_bytes().to_vec());
    let change = Change::PutDocument { space, key, value: Some(text) };
    context.directory.change(caller.actor.clone(), change).await?;
    Ok(Json(access_rule_view(context, id, rule)))
}
