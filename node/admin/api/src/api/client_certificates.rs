//! Client certificates (SASL EXTERNAL) and the CAs that are trusted to issue them.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_api_macros::operation;
use posthouse_api_types::{
    CertificateInput, CertificateView, ClientCertificates, TrustedCaInput, TrustedCaView,
    UserCertificate,
};
use posthouse_auth::{CredentialId, RegisteredCertificate, Registrar, TrustedCa};
use posthouse_directory::{AccountId, key};
use posthouse_http::Peer;
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::{
    accounts,
    credentials::{self, ReauthenticationInput},
};
use crate::{
    Caller, HttpContext, Input, Problem,
    problem::{Params, PathParams},
};

fn certificate_view((id, stored): (CredentialId, RegisteredCertificate)) -> CertificateView {
    let fingerprint = stored.fingerprint();
    let RegisteredCertificate { label, subject, registered, ends, .. } = stored;
    CertificateView { id: id.0, label, subject, fingerprint, registered, ends }
}

/// Identifies a certificate.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CertificateParams {
    /// The ID of the registration.
    certificate: Uuid,
}

/// Lists the certificates that are registered for a user.
#[operation(GET "/users/{id}/certificates", SeeAccounts, tag = "authentication")]
async fn list_certificates(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<Json<Vec<CertificateView>>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    let registered = context.auth.certificates(account.id);
    Ok(Json(registered.into_iter().map(certificate_view).collect()))
}

/// Registers a client certificate. Anyone who has its private key can then sign in as the user.
#[operation(POST "/users/{id}/certificates", ChangeAccounts, tag = "authentication",
    responses((status = 204, description = "Registered")))]
async fn register_certificate(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Input(input): Input<CertificateInput>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    let pem = input.certificate.as_bytes();
    let auth = &context.auth;
    let (actor, by) = (caller.actor.clone(), Registrar::Administrator);
    auth.register_certificate(actor, account.id, pem, &input.label, by).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes a user's client certificate and ends the sessions that were started with it.
#[operation(DELETE "/users/{id}/certificates", ChangeAccounts, tag = "authentication",
    responses((status = 204, description = "Removed")))]
async fn remove_certificate(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    Params(params): Params<CertificateParams>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    remove(&context, &caller, account.id, &params).await
}

async fn remove(
    context: &HttpContext,
    caller: &Caller,
    account: AccountId,
    params: &CertificateParams,
) -> Result<StatusCode, Problem> {
    let certificate = CredentialId(params.certificate);
    if context.auth.remove_certificate(caller.actor.clone(), account, certificate).await? {
        Ok(StatusCode::NO_CONTENT)
    } else {
        Err(Problem::not_found("certificate"))
    }
}

/// The caller's certificates.
#[derive(Serialize, ToSchema)]
pub(crate) struct OwnCertificates {
    /// Whether mail clients are asked for a certificate. If not, users cannot sign in with one.
    asked: bool,
    /// The registered certificates.
    certificates: Vec<CertificateView>,
}

/// A certificate to register for the caller.
// This type holds a secret, so it must not implement `Debug`.
#[derive(Deserialize, ToSchema)]
pub(crate) struct OwnCertificateInput {
    /// The certificate in PEM format.
    certificate: String,
    /// A label for the certificate.
    #[serde(default)]
    label: String,
    /// Password of the account.
    #[schema(format = Password)]
    password: String,
    /// Code of the second factor, or a recovery code.
    #[serde(default)]
    code: String,
}

fn is_requested(context: &HttpContext) -> bool {
    context.directory.setting(key::CLIENT_CERTIFICATES).as_deref() == Some("true")
}

/// Lists the caller's client certificates.
#[operation(GET "/session/certificates", Authenticated, tag = "authentication")]
async fn own_certificates(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
) -> Result<Json<OwnCertificates>, Problem> {
    let registered = context.auth.certificates(credentials::caller_account(&caller)?.id);
    let certificates = registered.into_iter().map(certificate_view).collect();
    Ok(Json(OwnCertificates { asked: is_requested(&context), certificates }))
}

/// Registers a client certificate that names the caller. The password and any second-factor code
/// are required, so that an unattended browser is not sufficient.
#[operation(POST "/session/certificates", Authenticated, tag = "authentication",
    responses((status = 204, description = "Registered")))]
async fn register_own_certificate(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    Input(input): Input<OwnCertificateInput>,
) -> Result<StatusCode, Problem> {
    let OwnCertificateInput { certificate, label, password, code } = input;
    let account = credentials::reauthenticate(
        &context,
        &caller,
        &peer,
        &ReauthenticationInput { password, code },
    )
    .await?;
    let (auth, pem) = (&context.auth, certificate.as_bytes());
    let (actor, by) = (caller.actor.clone(), Registrar::Owner);
    auth.register_certificate(actor, account.id, pem, &label, by).await?;
    credentials::check_not_reset(&context, &account).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes one of the caller's client certificates and ends the sessions that were started with it.
#[operation(DELETE "/session/certificates", Authenticated, tag = "authentication",
    responses((status = 204, description = "Removed")))]
async fn remove_own_certificate(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<CertificateParams>,
) -> Result<StatusCode, Problem> {
    let account = credentials::caller_account(&caller)?;
    remove(&context, &caller, account.id, &params).await
}

/// Identifies a CA.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct CaParams {
    /// The SHA-256 fingerprint, as shown in the list.
    fingerprint: String,
}

/// The maximum number of registered certificates in a response.
const MAX_LISTED: usize = 200;

/// Lists the trusted CAs and the client certificates registered for users.
#[operation(GET "/client-certificates", Read, tag = "authentication")]
async fn client_certificates(State(context): State<Arc<HttpContext>>) -> Json<ClientCertificates> {
    let authority = |one: TrustedCa| {
        let TrustedCa { subject, fingerprint, not_after } = one;
        TrustedCaView { subject, fingerprint, ends: not_after }
    };
    let mut all = context.auth.all_certificates();
    let total = all.len();
    all.sort_by_key(|(_, stored)| stored.ends.unwrap_or(u64::MAX));
    let view = |((account, id), stored)| {
        let found = context.directory.account(account)?;
        let user_name = context.directory.address_of(&found).unwrap_or_else(|| found.name.clone());
        let certificate = certificate_view((id, stored));
        Some(UserCertificate { user: account.0, user_name, certificate })
    };
    Json(ClientCertificates {
        asked: is_requested(&context),
        authorities: context.auth.trusted_cas().into_iter().map(authority).collect(),
        registered: all.into_iter().take(MAX_LISTED).filter_map(view).collect(),
        total,
    })
}

/// Trusts a CA to issue client certificates. Anyone who controls the CA can sign in as any user.
#[operation(POST "/client-certificates/cas", Full,
    operation_id = "trust_client_ca", tag = "authentication",
    responses((status = 204, description = "Trusted")))]
async fn trust_authority(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<TrustedCaInput>,
) -> Result<StatusCode, Problem> {
    context.auth.trust_cas(caller.actor, &input.certificate).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Stops trusting a CA.
#[operation(DELETE "/client-certificates/cas", Full,
    operation_id = "distrust_client_ca", tag = "authentication",
    responses((status = 204, description = "No longer trusted")))]
async fn distrust_authority(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Params(params): Params<CaParams>,
) -> Result<StatusCode, Problem> {
    match context.auth.distrust_ca(caller.actor, &params.fingerprint).await? {
        true => Ok(StatusCode::NO_CONTENT),
        false => Err(Problem::not_found("certificate authority")),
    }
}
