//! The data that the web UI needs before it renders. It is embedded in each page to save a request.

use std::sync::Arc;

use axum::{
    Extension, Json,
    extract::State,
    http::{HeaderMap, Uri},
};
use posthouse_auth::Computer;
use posthouse_directory::{Appearance, Space, key};
use serde::Serialize;
use serde_json::{Value, json};
use utoipa::ToSchema;

use super::{logos, negotiate, session};
use crate::{Caller, Context, Peer, headers};

/// The initial data of the web UI.
#[derive(Serialize, ToSchema)]
pub(crate) struct Start {
    /// The server version; empty for unauthenticated clients.
    release: String,
    /// The appearance and permissions of the user's domain, or else of the host name.
    /// Unauthenticated clients get only what the sign-in page shows.
    appearance: Value,
    /// The signed-in caller.
    session: Option<session::WhoAmI>,
    /// The user's webmail preferences.
    preferences: Value,
    /// Whether single sign-on is available to this client.
    tickets: bool,
}

impl Start {
    pub(crate) fn of(
        context: &Context,
        caller: Option<&Caller>,
        peer: &Peer,
        host: Option<&str>,
    ) -> Self {
        let directory = &context.directory;
        let user = caller.and_then(|caller| Some((caller.account.as_deref()?, caller.computer)));
        let of_host = || {
            let host = host?.trim_end_matches('.').to_ascii_lowercase();
            directory.appearance_with(&host, |one| one.hosts.contains(&host))?
        };
        let look = match user.map(|(account, _)| account.domain).or_else(of_host) {
            Some(domain) => directory.appearance(domain),
            None => directory.appearance_set(None),
        };
        let kept =
            user.and_then(|(one, _)| directory.document(Space::Preferences, one.id.0.as_bytes()));
        Self {
            release: caller.map(|_| context.version.clone()).unwrap_or_default(),
            appearance: shown(context, &look, user.map(|(_, computer)| computer)),
            session: caller.map(|caller| session::view(context, caller)),
            preferences: kept.and_then(|text| serde_json::from_str(&text).ok()).unwrap_or_default(),
            tickets: negotiate::is_offered(context, peer),
        }
    }
}

/// Serialises the appearance settings, omitting unset values. `computer` is `None` for an
/// unauthenticated client.
fn shown(context: &Context, look: &Appearance, computer: Option<Computer>) -> Value {
    let mut fields = vec![
        ("name", json!(look.name)),
        ("colour", json!(look.colour)),
        ("logo", json!(look.logo.as_deref().map(logos::address))),
        ("links", json!(look.links)),
        ("notice", json!(look.notice)),
        ("language", json!(look.language)),
    ];
    if let Some(computer) = computer {
        let pictures = context.directory.flag(key::WEB_REMOTE_PICTURES);
        let allow = json!({
            "rules": look.allow.rules(),
            "forwardOutside": look.allow.forward_outside(),
            "remotePictures": look.allow.remote_pictures() && pictures,
            "offline": look.allow.offline() && computer != Computer::Public,
        });
        fields.extend([
            ("allow", allow),
            ("conversations", json!(look.conversations)),
            ("maxAttachmentBytes", json!(look.max_attachment_bytes)),
            ("signature", json!(look.signature)),
        ]);
    }
    fields.into_iter().filter(|(_, value)| !value.is_null()).collect()
}

/// Returns the initial data of the web UI. The UI requests it after signing in, and when it was
/// opened by a link on another site, because such a request carries no cookie.
#[utoipa::path(get, path = "/start", tag = "session", responses((status = 200, body = Start)))]
pub(crate) async fn start(
    State(context): State<Arc<Context>>,
    caller: Option<Extension<Caller>>,
    peer: Peer,
    uri: Uri,
    sent: HeaderMap,
) -> Json<Start> {
    Json(Start::of(&context, caller.as_deref(), &peer, headers::host(&uri, &sent).as_deref()))
}
