//! The data that the web UI needs before it renders. It is embedded in each page to save a request.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::State,
    http::{HeaderMap, Uri},
};
use posthouse_api_macros::operation;
use posthouse_api_types::logo_url;
use posthouse_auth::DeviceKind;
use posthouse_directory::{Appearance, Preferences, key};
use posthouse_documents::MailboxDocuments;
use posthouse_http::{Peer, headers};
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

use super::{negotiate, passkeys, session};
use crate::{Caller, HttpContext};

/// The initial data of the web UI.
#[derive(Serialize, ToSchema)]
pub(crate) struct BootstrapData {
    /// The server version; empty for unauthenticated clients.
    release: String,
    /// The appearance settings and enabled features of the user's domain or, before sign-in, of the
    /// domain that the requested host name belongs to. Unauthenticated clients get only what the
    /// sign-in page shows.
    appearance: Value,
    /// The signed-in caller.
    session: Option<session::CurrentUser>,
    /// The user's webmail preferences.
    preferences: Value,
    /// Whether single sign-on is available to this client.
    tickets: bool,
    /// Whether webmail should try single sign-on automatically from this client's network.
    automatic_sign_on: bool,
    /// The name of the identity provider, if users can sign in with OpenID Connect.
    identity_provider: Option<String>,
    /// The host name at which passkeys work.
    passkey_host: String,
    /// The days for which a user can stay signed in; null if that is not offered.
    stay_signed_in_days: Option<u64>,
    /// Whether the cluster was restored from a backup and has not been taken over.
    standby: bool,
}

impl BootstrapData {
    pub(crate) async fn new(
        context: &HttpContext,
        caller: Option<&Caller>,
        peer: &Peer,
        host: Option<&str>,
    ) -> Self {
        let directory = &context.directory;
        let user = caller.and_then(|caller| Some((caller.account.as_deref()?, caller.computer)));
        let domain_of_host = || {
            let host = host?.trim_end_matches('.').to_ascii_lowercase();
            directory.find_appearance(&host, |one| one.hosts.contains(&host))?
        };
        let domain = user.map(|(account, _)| account.domain).or_else(domain_of_host);
        let appearance = match domain {
            Some(domain) => directory.appearance(domain),
            None => directory.configured_appearance(None),
        };
        // The page must load even if the user's mailbox is unreachable.
        let stores = context.impatient_stores();
        let stored = match user {
            Some((account, _)) => {
                let documents = MailboxDocuments::new(directory, &stores, account.id);
                documents.get::<Preferences>(account.id).await.ok().flatten()
            }
            None => None,
        };
        Self {
            release: caller.map(|_| context.version.clone()).unwrap_or_default(),
            appearance: appearance_json(context, &appearance, user.map(|(_, computer)| computer)),
            session: caller.map(|caller| session::view(context, caller)),
            preferences: stored.map(|stored| stored.0.into()).unwrap_or_default(),
            tickets: negotiate::is_offered(context, peer),
            automatic_sign_on: negotiate::is_automatic(context, peer),
            identity_provider: context
                .auth
                .oidc_provider()
                .filter(|it| it.enabled)
                .map(|it| it.name),
            passkey_host: passkeys::host(context),
            standby: directory.is_on_standby(),
            stay_signed_in_days: (context.auth.persistent_session_length(domain))
                .map(|length| length.as_secs().div_ceil(24 * 60 * 60)),
        }
    }
}

/// Serialises the appearance settings, omitting unset values. `computer` is `None` for an
/// unauthenticated client.
fn appearance_json(
    context: &HttpContext,
    appearance: &Appearance,
    computer: Option<DeviceKind>,
) -> Value {
    let mut fields = vec![
        ("name", json!(appearance.name)),
        ("colour", json!(appearance.colour)),
        ("logo", json!(appearance.logo.as_deref().map(logo_url))),
        ("links", json!(appearance.links)),
        ("notice", json!(appearance.notice)),
        ("language", json!(appearance.language)),
    ];
    if let Some(computer) = computer {
        let remote_images = context.directory.flag(key::WEB_REMOTE_IMAGES);
        let allow = json!({
            "rules": appearance.allow.rules(),
            "forwardOutside": appearance.allow.forward_outside(),
            "remotePictures": appearance.allow.remote_pictures() && remote_images,
            "offline": appearance.allow.offline() && computer != DeviceKind::Public,
        });
        fields.extend([
            ("allow", allow),
            ("conversations", json!(appearance.conversations)),
            ("maxAttachmentBytes", json!(appearance.max_attachment_bytes)),
            ("signature", json!(appearance.signature)),
        ]);
    }
    fields.into_iter().filter(|(_, value)| !value.is_null()).collect()
}

/// Returns the initial data of the web UI.
///
/// The data is normally embedded in the page. The UI requests it after sign-in, and after following
/// a link from another site, because the browser then requested the page without the session
/// cookie.
#[operation(GET "/start", Anonymous, tag = "session")]
async fn start(
    State(context): State<Arc<HttpContext>>,
    caller: Option<Extension<Caller>>,
    peer: Peer,
    uri: Uri,
    request_headers: HeaderMap,
) -> Json<BootstrapData> {
    Json(
        BootstrapData::new(
            &context,
            caller.as_deref(),
            &peer,
            headers::host(&uri, &request_headers).as_deref(),
        )
        .await,
    )
}
