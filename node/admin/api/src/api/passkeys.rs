//! Registers and removes passkeys, and signs users in with them. Binary values are in Base64url.

use std::sync::Arc;

use axum::{
    Json,
    extract::State,
    http::{HeaderMap, StatusCode},
    response::Response,
};
use base64::{Engine, engine::general_purpose::URL_SAFE_NO_PAD};
use posthouse_api_macros::operation;
use posthouse_api_types::PasskeyView;
use posthouse_auth::{
    AuthError, AuthenticatorResponse, PASSKEY_ALGORITHMS, Passkey, PasskeyAssertion,
    PasskeyRegistration,
};
use posthouse_directory::{Account, AccountId, Change, new_id};
use posthouse_http::Peer;
use serde::{Deserialize, Serialize};
use utoipa::ToSchema;
use uuid::Uuid;

use super::{
    accounts,
    credentials::{
        ReauthenticationInput, caller_account, check_not_last_factor, check_not_reset,
        reauthenticate,
    },
    relay::apply_audited,
    session::{CurrentUser, login_error, session_client, start_session},
};
use crate::{Caller, HttpContext, Input, Problem, admin_factor, problem::PathParams};

const MAX_PASSKEYS: usize = 20;
const MAX_NAME_CHARS: usize = 64;

/// The parameters for `navigator.credentials.get`.
#[derive(Serialize, ToSchema)]
pub(crate) struct PasskeyChallenge {
    /// The challenge, which is valid once and for ten minutes.
    challenge: String,
    /// The relying party ID.
    host: String,
}

/// The parameters for `navigator.credentials.create`.
#[derive(Serialize, ToSchema)]
pub(crate) struct PasskeyCreation {
    #[serde(flatten)]
    request: PasskeyChallenge,
    /// The user handle.
    user_handle: String,
    /// The supported COSE algorithms, in order of preference.
    algorithms: Vec<i32>,
    /// The credential IDs of the user's passkeys.
    existing: Vec<String>,
}

/// The fields that every response of an authenticator has.
#[derive(Deserialize, ToSchema)]
pub(crate) struct AuthenticatorInput {
    /// The credential ID.
    credential_id: String,
    /// The field `clientDataJSON`.
    client_data: String,
    /// The authenticator data.
    authenticator_data: String,
}

/// A new passkey.
#[derive(Deserialize, ToSchema)]
pub(crate) struct PasskeyInput {
    /// A name, such as that of the device.
    name: String,
    /// The authenticator's response.
    response: AuthenticatorInput,
    /// The result of `getPublicKeyAlgorithm`.
    algorithm: i32,
    /// The result of `getPublicKey`.
    public_key: String,
}

/// A sign-in with a passkey.
#[derive(Deserialize, ToSchema)]
pub(crate) struct PasskeyLoginInput {
    /// The authenticator's response.
    response: AuthenticatorInput,
    /// The user handle.
    user_handle: String,
    /// The signature.
    signature: String,
    /// The account password. It is required after a reset or a change in an external directory, and
    /// while the account's state cannot be read there. The sign-in then fails with `password_required`.
    #[serde(default)]
    password: String,
    /// Whether this is a public computer, as for a sign-in with a password.
    public: Option<bool>,
    /// Whether to stay signed in, as for a sign-in with a password.
    #[serde(default)]
    stay_signed_in: bool,
}

/// Decodes a field. An invalid one becomes empty, and then fails verification like any wrong value.
fn decode(text: &str) -> Vec<u8> {
    URL_SAFE_NO_PAD.decode(text).unwrap_or_default()
}

impl From<AuthenticatorInput> for AuthenticatorResponse {
    fn from(input: AuthenticatorInput) -> Self {
        Self {
            credential_id: decode(&input.credential_id),
            client_data: decode(&input.client_data),
            authenticator_data: decode(&input.authenticator_data),
        }
    }
}

/// Returns the relying party ID, which is the host name of the public URL.
pub(crate) fn host(context: &HttpContext) -> String {
    context.public_origin().map_or_else(|| context.host.clone(), |(host, _)| host).to_lowercase()
}

fn challenge(context: &HttpContext, account: Option<AccountId>) -> PasskeyChallenge {
    PasskeyChallenge { challenge: context.auth.passkey_challenge(account), host: host(context) }
}

pub(super) fn view((id, passkey): (Uuid, Passkey)) -> PasskeyView {
    PasskeyView { id, name: passkey.name, host: passkey.host, created: passkey.created.0 }
}

/// Starts a sign-in with a passkey.
#[operation(POST "/session/passkey", Anonymous, without_quorum, tag = "session")]
async fn begin_passkey_sign_in(State(context): State<Arc<HttpContext>>) -> Json<PasskeyChallenge> {
    Json(challenge(&context, None))
}

/// Signs in with a passkey and sets the session cookie.
#[operation(PUT "/session/passkey", Anonymous, without_quorum, tag = "session",
    responses((status = 200, body = CurrentUser)))]
async fn sign_in_with_passkey(
    State(context): State<Arc<HttpContext>>,
    peer: Peer,
    headers: HeaderMap,
    Input(input): Input<PasskeyLoginInput>,
) -> Result<Response, Problem> {
    let assertion = PasskeyAssertion {
        response: input.response.into(),
        user_handle: decode(&input.user_handle),
        signature: decode(&input.signature),
        password: input.password.into(),
    };
    let identity = context.auth.verify_passkey(&host(&context), &assertion, &peer.origin()).await;
    let identity = identity.map_err(|reason| passkey_error(&reason))?;
    let client = session_client(&context, &peer, input.public, input.stay_signed_in);
    start_session(&context, client, &peer, &headers, identity).await
}

fn passkey_error(reason: &AuthError) -> Problem {
    match reason {
        AuthError::OutdatedCredential => Problem::new(
            StatusCode::UNAUTHORIZED,
            "password_required",
            "the passkey needs your current password",
        )
        .remedy("Enter your password, and use the passkey again."),
        AuthError::WrongPassword => login_error(reason),
        _ => login_error(reason).remedy(
            "The passkey may have been removed. Sign in another way, or ask your administrator.",
        ),
    }
}

/// Starts the registration of a passkey for the caller, whose identity must be confirmed.
#[operation(POST "/session/passkeys/challenge", Authenticated, tag = "credentials")]
async fn begin_passkey_registration(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    peer: Peer,
    Input(input): Input<ReauthenticationInput>,
) -> Result<Json<PasskeyCreation>, Problem> {
    admin_factor::check_can_change_factors(&context, &caller)?;
    let account = reauthenticate(&context, &caller, &peer, &input).await?.id;
    let existing = context.auth.passkeys(account);
    if existing.len() >= MAX_PASSKEYS {
        let message = format!("an account can have at most {MAX_PASSKEYS} passkeys");
        return Err(Problem::invalid("name", message));
    }
    let encode = |(_, passkey): (Uuid, Passkey)| URL_SAFE_NO_PAD.encode(passkey.credential_id);
    Ok(Json(PasskeyCreation {
        request: challenge(&context, Some(account)),
        user_handle: URL_SAFE_NO_PAD.encode(account.0),
        algorithms: PASSKEY_ALGORITHMS.to_vec(),
        existing: existing.into_iter().map(encode).collect(),
    }))
}

/// Registers a passkey for the caller.
#[operation(POST "/session/passkeys", Authenticated, tag = "credentials",
    responses((status = 201, body = PasskeyView)))]
async fn register_passkey(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    Input(input): Input<PasskeyInput>,
) -> Result<(StatusCode, Json<PasskeyView>), Problem> {
    admin_factor::check_can_change_factors(&context, &caller)?;
    let (account, name) = (caller_account(&caller)?, input.name.trim());
    if !(1..=MAX_NAME_CHARS).contains(&name.chars().count()) || name.contains(char::is_control) {
        let message = format!("enter a name of at most {MAX_NAME_CHARS} characters");
        return Err(Problem::invalid("name", message));
    }
    let registration = PasskeyRegistration {
        response: input.response.into(),
        algorithm: input.algorithm,
        public_key: decode(&input.public_key),
    };
    let passkey =
        context.auth.register_passkey(account.id, name, &host(&context), registration).await;
    let passkey = passkey.map_err(|reason| {
        tracing::warn!(target: "security", name = ?account.name, %reason, "passkey not registered");
        Problem::invalid("response", reason.to_string())
    })?;
    let (id, text) = (new_id(), format!("added the passkey {name:?} for {}", account.name));
    apply_audited(&context, caller.clone(), Change::put((account.id.0, id), &passkey), text)
        .await?;
    check_not_reset(&context, &account).await?;
    admin_factor::announce_factor(&context, &caller, &account).await;
    Ok((StatusCode::CREATED, Json(view((id, passkey)))))
}

async fn remove(
    context: &HttpContext,
    caller: Caller,
    account: &Account,
    id: Uuid,
) -> Result<StatusCode, Problem> {
    let key = (account.id.0, id);
    if !context.directory.contains::<Passkey>(key) {
        return Err(Problem::not_found("passkey"));
    }
    let text = format!("removed a passkey of {}", account.name);
    apply_audited(context, caller, Change::remove::<Passkey>(key), text).await?;
    Ok(StatusCode::NO_CONTENT)
}

/// Removes one of the caller's passkeys, and ends the sessions that were started with it.
#[operation(DELETE "/session/passkeys/{id}", Authenticated, tag = "credentials",
    responses((status = 204, description = "Removed")))]
async fn remove_own_passkey(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
) -> Result<StatusCode, Problem> {
    let account = caller_account(&caller)?;
    admin_factor::check_can_change_factors(&context, &caller)?;
    check_not_last_factor(&context, account.id)?;
    remove(&context, caller, &account, id).await
}

/// Removes a user's passkey, and ends the sessions that were started with it.
#[operation(DELETE "/users/{id}/passkeys/{credential}", ChangeAccounts, tag = "credentials",
    responses((status = 204, description = "Removed")))]
async fn remove_passkey(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams((id, credential)): PathParams<(Uuid, Uuid)>,
) -> Result<StatusCode, Problem> {
    let account = accounts::find_modifiable(&context, &caller, "user", id)?;
    remove(&context, caller, &account, credential).await
}
