//! Configures the OpenID Connect provider, and links its users to accounts.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{OidcLinkInput, OidcProviderInput, OidcProviderView, OidcSettings};
use posthouse_auth::{OidcLink, OidcProvider};
use posthouse_directory::Change;
use uuid::Uuid;

use super::{accounts, oidc_login::redirect_uri, relay::apply_audited};
use crate::{Caller, HttpContext, Input, Problem, problem::PathParams};

const MAX_FIELD_LEN: usize = 512;
/// Claims that a provider can reassign to another person, who would then inherit the mailbox.
const UNSTABLE_CLAIMS: [&str; 5] = ["email", "name", "preferred_username", "unique_name", "upn"];

fn view(context: &HttpContext) -> OidcProviderView {
    let settings = context.auth.oidc_provider().map(|provider| OidcSettings {
        name: provider.name,
        enabled: provider.enabled,
        issuer: provider.issuer,
        client_id: provider.client_id,
        ca: provider.ca,
        scopes: provider.scopes,
        subject_claim: provider.subject_claim,
        login_claim: provider.login_claim,
        enforces_mfa: provider.enforces_mfa,
        mail_audience: provider.mail_audience,
        mail_scope: provider.mail_scope,
    });
    let origin = context.public_url();
    OidcProviderView {
        configured: settings.is_some(),
        settings: settings.unwrap_or_default(),
        redirect_uris: vec![redirect_uri(&origin, false), redirect_uri(&origin, true)],
    }
}

fn optional(field: &str, text: &str) -> Result<String, Problem> {
    let text = text.trim();
    if text.len() > MAX_FIELD_LEN || text.contains(char::is_control) {
        let message = format!("enter one line of at most {MAX_FIELD_LEN} characters");
        return Err(Problem::invalid(field, message));
    }
    Ok(text.to_owned())
}

fn required(field: &str, text: &str) -> Result<String, Problem> {
    let text = Some(optional(field, text)?).filter(|text| !text.is_empty());
    text.ok_or_else(|| Problem::invalid(field, format!("a value for {field} is required")))
}

fn parse(settings: &OidcSettings) -> Result<OidcProvider, Problem> {
    let provider = OidcProvider {
        name: required("name", &settings.name)?,
        enabled: settings.enabled,
        issuer: required("issuer", &settings.issuer)?,
        client_id: required("client_id", &settings.client_id)?,
        sealed_secret: Vec::new(),
        ca: settings.ca.trim().to_owned(),
        scopes: required("scopes", &settings.scopes)?,
        subject_claim: required("subject_claim", &settings.subject_claim)?,
        login_claim: required("login_claim", &settings.login_claim)?,
        enforces_mfa: settings.enforces_mfa,
        mail_audience: optional("mail_audience", &settings.mail_audience)?,
        mail_scope: optional("mail_scope", &settings.mail_scope)?,
    };
    let (field, message) = if !provider.issuer.starts_with("https://") {
        ("issuer", "the issuer must begin with https://")
    } else if provider.scopes.split(' ').all(|scope| scope != "openid") {
        ("scopes", "the scopes must include openid")
    } else if UNSTABLE_CLAIMS.contains(&provider.subject_claim.as_str()) {
        ("subject_claim", "this claim can change; use a permanent identifier such as sub or oid")
    } else if provider.mail_audience.is_empty() != provider.mail_scope.is_empty() {
        ("mail_scope", "mail clients need both an audience and a scope")
    } else {
        return Ok(provider);
    };
    Err(Problem::invalid(field, message))
}

/// Returns the settings of the OpenID Connect provider.
#[operation(GET "/oidc", Read, tag = "credentials")]
async fn oidc_provider(State(context): State<Arc<HttpContext>>) -> Json<OidcProviderView> {
    Json(view(&context))
}

/// Configures the OpenID Connect provider. A new issuer or CA is checked by fetching the provider's
/// metadata and keys.
#[operation(PUT "/oidc", Full, tag = "credentials")]
async fn set_oidc_provider(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<OidcProviderInput>,
) -> Result<Json<OidcProviderView>, Problem> {
    let mut provider = parse(&input.settings)?;
    let old = context.auth.oidc_provider().filter(|old| old.issuer == provider.issuer);
    if old.as_ref().is_none_or(|old| old.ca != provider.ca) {
        let checked = context.auth.check_oidc_provider(&provider).await;
        checked.map_err(|reason| Problem::invalid("issuer", reason))?;
    }
    let stored = old.map(|old| old.sealed_secret).unwrap_or_default();
    provider.sealed_secret = match input.client_secret.as_deref().map(str::trim) {
        Some("") => Vec::new(),
        Some(secret) => context.reseal(OidcProvider::SECRET_CONTEXT, secret, &stored),
        // The stored secret must not be sent to another server.
        None => stored,
    };
    let state = if provider.enabled { "enabled" } else { "disabled" };
    let text = format!("configured the identity provider {} ({state})", provider.issuer);
    apply_audited(&context, caller, Change::put(OidcProvider::KEY, &provider), text).await?;
    Ok(Json(view(&context)))
}

/// Removes the OpenID Connect provider. The links remain, and apply again if the same issuer is
/// configured.
#[operation(DELETE "/oidc", Full, tag = "credentials", responses((status = 204)))]
async fn remove_oidc_provider(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<StatusCode, Problem> {
    let text = "removed the identity provider".to_owned();
    apply_audited(&context, caller, Change::remove::<OidcProvider>(OidcProvider::KEY), text)
        .await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Lets a user of the identity provider sign in to this account. Administrators must be linked in
/// this way; other users are linked at their first sign-in.
#[operation(PUT "/users/{id}/oidc-link", Full, tag = "credentials", responses((status = 204)))]
async fn link_oidc_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<OidcLinkInput>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    let provider = context.auth.oidc_provider();
    let provider = provider.ok_or_else(|| Problem::not_found("identity provider"))?;
    let link = provider.link(&required("subject", &input.subject)?);
    let others = context.auth.linked_accounts(&link).into_iter().filter(|id| *id != account.id);
    if let Some(other) = others.filter_map(|id| context.directory.account(id)).next() {
        let message = format!("this user is already linked to the account {}", other.name);
        return Err(Problem::invalid("subject", message).remedy("Remove that link first."));
    }
    let text = format!("linked {} to the identity provider's user {}", account.name, link.subject);
    apply_audited(&context, caller, Change::put(account.id, &link), text).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes an account's link to the identity provider. Open sessions continue.
#[operation(DELETE "/users/{id}/oidc-link", Full, tag = "credentials", responses((status = 204)))]
async fn unlink_oidc_user(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    if !context.directory.contains::<OidcLink>(account.id) {
        return Err(Problem::not_found("link to the identity provider"));
    }
    let text = format!("unlinked {} from the identity provider", account.name);
    apply_audited(&context, caller, Change::remove::<OidcLink>(account.id), text).await?;
    Ok(StatusCode::NO_CONTENT)
}
