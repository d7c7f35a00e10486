//! Certificates that users sign on with (SASL EXTERNAL), and authorities whose certificates are believed.

use std::sync::Arc;

use axum::{Json, extract::State, http::StatusCode};
use posthouse_auth::{CredentialId, RegisteredCertificate, Registrar, TrustedAuthority};
use posthouse_directory::{AccountId, key};
use serde::{Deserialize, Serialize};
use utoipa::{IntoParams, ToSchema};
use uuid::Uuid;

use super::{
    accounts,
    credentials::{self, Proof},
};
use crate::{
    Caller, Context, Input, Peer, Problem,
    problem::{At, Params},
};

/// A certificate that a user signs on with.
#[derive(Serialize, ToSchema)]
pub(crate) struct CertificateView {
    /// Its id here.
    id: Uuid,
    /// What it is called.
    label: String,
    /// Its subject.
    subject: String,
    /// SHA-256.
    fingerprint: String,
    /// When it was registered, in milliseconds since the Unix epoch.
    registered: u64,
    /// Until when it is good; missing where an older program registered it.
    ends: Option<u64>,
}

impl CertificateView {
    fn of((id, kept): (CredentialId, RegisteredCertificate)) -> Self {
        let fingerprint = kept.fingerprint();
        let RegisteredCertificate { label, subject, registered, ends, .. } = kept;
        Self { id: id.0, label, subject, fingerprint, registered, ends }
    }
}

/// A certificate to register.
#[derive(Deserialize, ToSchema)]
pub(crate) struct CertificateInput {
    /// In PEM.
    certificate: String,
    /// What to call it.
    #[serde(default)]
    label: String,
}

/// Which certificate.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct Which {
    /// Its id.
    certificate: Uuid,
}

/// Lists the certificates that are registered for a user.
#[utoipa::path(get, path = "/users/{id}/certificates", tag = "sign-on", params(("id" = Uuid, Path)),
    responses((status = 200, body = [CertificateView])))]
pub(crate) async fn list_certificates(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
) -> Result<Json<Vec<CertificateView>>, Problem> {
    let account = accounts::find(&context, &caller, "user", id)?;
    let registered = context.auth.certificates(account.id);
    Ok(Json(registered.into_iter().map(CertificateView::of).collect()))
}

/// Registers a certificate: whoever has its key signs on as the user from now on.
#[utoipa::path(post, path = "/users/{id}/certificates", tag = "sign-on", params(("id" = Uuid, Path)),
    request_body = CertificateInput, responses((status = 204, description = "Registered")))]
pub(crate) async fn register_certificate(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Input(input): Input<CertificateInput>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_to_change(&context, &caller, "user", id)?;
    let pem = input.certificate.as_bytes();
    let auth = &context.auth;
    let (actor, by) = (caller.actor.clone(), Registrar::Administrator);
    auth.register_certificate(actor, account.id, pem, &input.label, by).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Takes a certificate back; sessions that were begun with it end.
#[utoipa::path(delete, path = "/users/{id}/certificates", tag = "sign-on",
    params(("id" = Uuid, Path), Which), responses((status = 204, description = "Taken back")))]
pub(crate) async fn remove_certificate(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    Params(which): Params<Which>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_to_change(&context, &caller, "user", id)?;
    remove(&context, &caller, account.id, &which).await
}

async fn remove(
    context: &Context,
    caller: &Caller,
    account: AccountId,
    which: &Which,
) -> Result<StatusCode, Problem> {
    let certificate = CredentialId(which.certificate);
    if context.auth.remove_certificate(caller.actor.clone(), account, certificate).await? {
        Ok(StatusCode::NO_CONTENT)
    } else {
        Err(Problem::not_found("certificate"))
    }
}

/// The caller's certificates.
#[derive(Serialize, ToSchema)]
pub(crate) struct OwnCertificates {
    /// Whether mail programs are asked for certificates; otherwise nobody signs on with one.
    asked: bool,
    /// They.
    certificates: Vec<CertificateView>,
}

/// A certificate of one's own. Deliberately without Debug.
#[derive(Deserialize, ToSchema)]
pub(crate) struct OwnCertificateInput {
    /// In PEM.
    certificate: String,
    /// What to call it.
    #[serde(default)]
    label: String,
    /// Password of the account.
    #[schema(format = Password)]
    password: String,
    /// Code of the second factor, or a recovery code.
    #[serde(default)]
    code: String,
}

fn asked(context: &Context) -> bool {
    context.directory.setting(key::CLIENT_CERTIFICATES).as_deref() == Some("true")
}

/// The certificates that the caller signs on with.
#[utoipa::path(get, path = "/session/certificates", tag = "sign-on",
    responses((status = 200, body = OwnCertificates)))]
pub(crate) async fn own_certificates(
    State(context): State<Arc<Context>>,
    caller: Caller,
) -> Result<Json<OwnCertificates>, Problem> {
    let registered = context.auth.certificates(credentials::own(&caller)?.id);
    let certificates = registered.into_iter().map(CertificateView::of).collect();
    Ok(Json(OwnCertificates { asked: asked(&context), certificates }))
}

/// Registers a certificate that names the caller. The password is asked for, and the code where there is a second factor, so that an open browser
/// is not enough.
#[utoipa::path(post, path = "/session/certificates", tag = "sign-on",
    request_body = OwnCertificateInput, responses((status = 204, description = "Registered")))]
pub(crate) async fn register_own_certificate(
    State(context): State<Arc<Context>>,
    caller: Caller,
    peer: Peer,
    Input(input): Input<OwnCertificateInput>,
) -> Result<StatusCode, Problem> {
    let OwnCertificateInput { certificate, label, password, code } = input;
    let account = credentials::prove(&context, &caller, &peer, &Proof { password, code }).await?;
    let (auth, pem) = (&context.auth, certificate.as_bytes());
    let (actor, by) = (caller.actor.clone(), Registrar::Owner);
    auth.register_certificate(actor, account.id, pem, &label, by).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Takes back a certificate of the caller; sessions that were begun with it end.
#[utoipa::path(delete, path = "/session/certificates", tag = "sign-on", params(Which),
    responses((status = 204, description = "Taken back")))]
pub(crate) async fn remove_own_certificate(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Params(which): Params<Which>,
) -> Result<StatusCode, Problem> {
    let account = credentials::own(&caller)?;
    remove(&context, &caller, account.id, &which).await
}

/// Certificates with which programs sign on.
#[derive(Serialize, ToSchema)]
pub(crate) struct ClientCertificates {
    /// Whether mail programs are asked for certificates (setting `auth.certificates.ask`).
    asked: bool,
    /// Whose certificates are believed when they name a user.
    authorities: Vec<TrustedAuthorityView>,
    /// Registered certificates of users, those that end first; at most 200.
    registered: Vec<UserCertificate>,
    /// How many are registered.
    total: usize,
}

/// An authority whose certificates say who somebody is.
#[derive(Serialize, ToSchema)]
pub(crate) struct TrustedAuthorityView {
    /// Its subject.
    subject: String,
    /// SHA-256.
    fingerprint: String,
    /// Until when it is good, in milliseconds since the Unix epoch.
    ends: u64,
}

/// A certificate and whose it is.
#[derive(Serialize, ToSchema)]
pub(crate) struct UserCertificate {
    /// The user.
    user: Uuid,
    /// Its name.
    user_name: String,
    /// The certificate.
    certificate: CertificateView,
}

/// Authorities to believe.
#[derive(Deserialize, ToSchema)]
pub(crate) struct AuthorityInput {
    /// One certificate or several, in PEM.
    certificate: String,
}

/// Which authority.
#[derive(Deserialize, IntoParams)]
#[into_params(parameter_in = Query)]
pub(crate) struct WhichAuthority {
    /// Its SHA-256, as the list shows it.
    fingerprint: String,
}

/// Most registered certificates of an answer.
const SHOWN: usize = 200;

/// With which certificates programs sign on: authorities that are believed, and certificates of users.
#[utoipa::path(get, path = "/client-certificates", tag = "sign-on",
    responses((status = 200, body = ClientCertificates)))]
pub(crate) async fn client_certificates(
    State(context): State<Arc<Context>>,
) -> Json<ClientCertificates> {
    let authority = |one: TrustedAuthority| {
        let TrustedAuthority { subject, fingerprint, ends } = one;
        TrustedAuthorityView { subject, fingerprint, ends }
    };
    let mut all = context.auth.all_certificates();
    let total = all.len();
    all.sort_by_key(|(_, kept)| kept.ends.unwrap_or(u64::MAX));
    let view = |((account, id), kept)| {
        let found = context.directory.account(account)?;
        let user_name = context.directory.address_of(&found).unwrap_or_else(|| found.name.clone());
        let certificate = CertificateView::of((id, kept));
        Some(UserCertificate { user: account.0, user_name, certificate })
    };
    Json(ClientCertificates {
        asked: asked(&context),
        authorities: context.auth.authorities().into_iter().map(authority).collect(),
        registered: all.into_iter().take(SHOWN).filter_map(view).collect(),
        total,
    })
}

/// Believes the certificates of an authority from now on: whoever controls it can sign on as anybody.
#[utoipa::path(post, path = "/client-certificates/authorities", tag = "sign-on",
    request_body = AuthorityInput, responses((status = 204, description = "Believed")))]
pub(crate) async fn trust_authority(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Input(input): Input<AuthorityInput>,
) -> Result<StatusCode, Problem> {
    context.auth.trust_authorities(caller.actor, &input.certificate).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Believes an authority no longer.
#[utoipa::path(delete, path = "/client-certificates/authorities", tag = "sign-on", params(WhichAuthority),
    responses((status = 204, description = "Not believed")))]
pub(crate) async fn distrust_authority(
    State(context): State<Arc<Context>>,
    caller: Caller,
    Params(which): Params<WhichAuthority>,
) -> Result<StatusCode, Problem> {
    match context.auth.distrust_authority(caller.actor, &which.fingerprint).await? {
        true => Ok(StatusCode::NO_CONTENT),
        false => Err(Problem::not_found("authority")),
    }
}
