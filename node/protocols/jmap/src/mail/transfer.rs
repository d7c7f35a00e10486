//! Blob upload and download (RFC 8620 §6.1, §6.2).

use std::{sync::Arc, time::Duration};

use axum::{
    Json,
    body::Body,
    extract::{Path, Query, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use futures_util::StreamExt;
use serde::Deserialize;
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;

use super::{Mail, blobs, message::shown_type, most_bytes};
use crate::{
    codec::{MethodError, RequestError, limits},
    serve::{Context, Viewer, problem},
};

/// The maximum time to wait for a concurrency permit.
pub(super) const PATIENCE: Duration = Duration::from_secs(30);
/// A Content Security Policy under which content has an opaque origin and runs no scripts, however
/// the browser interprets it.
pub(super) const INERT: &str = "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src 'self'; frame-ancestors 'self'";
/// The Content Security Policy for inline PDFs. Browsers do not display a PDF in a sandbox, and
/// their PDF viewers have a separate origin.
const FOR_PDF: &str =
    "default-src 'none'; style-src 'unsafe-inline'; object-src 'self'; frame-ancestors 'self'";
const UNKNOWN: &str = "application/octet-stream";

/// An error response from a route outside the API endpoint.
pub(super) enum Failure {
    Plain(StatusCode, String),
    Limit(StatusCode, &'static str),
}

impl Failure {
    /// Returns the 404 error. It is identical for resources that do not exist and for resources
    /// that are not shared.
    pub(super) fn not_found() -> Self {
        Self::Plain(StatusCode::NOT_FOUND, "there is no such thing".into())
    }
}

impl From<MethodError> for Failure {
    fn from(error: MethodError) -> Self {
        let status = match error.kind {
            "accountNotFound" => return Self::not_found(),
            "serverUnavailable" => StatusCode::SERVICE_UNAVAILABLE,
            "requestTooLarge" => StatusCode::PAYLOAD_TOO_LARGE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::Plain(status, error.description)
    }
}

impl IntoResponse for Failure {
    fn into_response(self) -> Response {
        match self {
            Self::Plain(status, detail) => problem(status, &detail),
            Self::Limit(status, name) => {
                let body = RequestError::Limit(name).problem(status.as_u16()).to_string();
                (status, [(header::CONTENT_TYPE, "application/problem+json")], body).into_response()
            }
        }
    }
}

pub(super) async fn turn(
    context: &Context,
    viewer: &Viewer,
    work: &'static str,
) -> Result<OwnedSemaphorePermit, Failure> {
    let turn = context.shared.turns.take(viewer.id(), (work, limits::AT_ONCE), PATIENCE).await;
    turn.ok_or_else(|| {
        Failure::Plain(StatusCode::TOO_MANY_REQUESTS, format!("too many {work} at once"))
    })
}

pub(super) async fn upload(
    State(context): State<Arc<Context>>,
    viewer: Viewer,
    Path(account): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Failure> {
    let account = Mail::named(&context, &viewer, &account).await?.account;
    let text = |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    let (most, too_large) =
        (most_bytes(&context), || Failure::Limit(StatusCode::PAYLOAD_TOO_LARGE, "maxSizeUpload"));
    if text(header::CONTENT_LENGTH).and_then(|length| length.parse::<usize>().ok()) > Some(most) {
        return Err(too_large());
    }
    let busy = |_| Failure::Limit(StatusCode::TOO_MANY_REQUESTS, "maxConcurrentUpload");
    let _turn = turn(&context, &viewer, "uploads").await.map_err(busy)?;
    let (mut bytes, mut pieces) = (Vec::new(), body.into_data_stream());
    while let Some(piece) = pieces.next().await {
        let piece = piece
            .map_err(|_| Failure::Plain(StatusCode::BAD_REQUEST, "the upload broke off".into()))?;
        if bytes.len() + piece.len() > most {
            return Err(too_large());
        }
        bytes.extend_from_slice(&piece);
    }
    let size = bytes.len();
    let id = blobs::store(&context, &viewer, bytes.into()).await.map_err(MethodError::from)?;
    let kind = text(header::CONTENT_TYPE).unwrap_or(UNKNOWN);
    let told = json!({ "accountId": account.id(), "blobId": id, "type": kind, "size": size });
    Ok((StatusCode::CREATED, Json(told)).into_response())
}

#[derive(Deserialize)]
pub(super) struct Wishes {
    #[serde(rename = "type")]
    kind: Option<String>,
    save: Option<String>,
}

pub(super) async fn download(
    State(context): State<Arc<Context>>,
    viewer: Viewer,
    Path((account, blob, name)): Path<(String, String, String)>,
    Query(wishes): Query<Wishes>,
    headers: HeaderMap,
) -> Result<Response, Failure> {
    // The web UI trusts scripts and styles from its own origin, but blobs are untrusted content.
    let purpose =
        headers.get("sec-fetch-dest").and_then(|value| value.to_str().ok()).unwrap_or_default();
    if ["script", "work", "style", "xslt", "manifest"].iter().any(|word| purpose.contains(word)) {
        return Err(Failure::not_found());
    }
    let _turn = turn(&context, &viewer, "downloads").await?;
    let mail = Mail::named(&context, &viewer, &account).await?;
    let bytes = blobs::read(&mail, &blob).await?.ok_or_else(Failure::not_found)?;
    // An unencoded plus sign arrives as a space.
    let kind =
        wishes.kind.map(|kind| if kind.contains(';') { kind } else { kind.replace(' ', "+") });
    let is_type =
        |kind: &&str| kind.contains('/') && kind.bytes().all(|c| (b' '..=b'~').contains(&c));
    let kind = kind.as_deref().filter(is_type).unwrap_or(UNKNOWN);
    let is_shown = wishes.save.is_none() && shown_type(&bytes) == Some(kind);
    let disposition =
        format!("{}; {}", if is_shown { "inline" } else { "attachment" }, file_name(&name));
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_DISPOSITION, &disposition),
        (
            header::CONTENT_SECURITY_POLICY,
            if is_shown && kind == "application/pdf" { FOR_PDF } else { INERT },
        ),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::X_FRAME_OPTIONS, "SAMEORIGIN"),
    ];
    Ok((headers, bytes).into_response())
}

/// Formats the file name parameters of Content-Disposition (RFC 6266). Path separators are
/// replaced, as are the bidirectional control characters that could disguise the extension.
fn file_name(name: &str) -> String {
    let is_odd = |c: char| {
        c.is_control()
            || matches!(c, '/' | '\\' | '"' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    let name = name[name.ceil_char_boundary(name.len().saturating_sub(240))..].replace(is_odd, "_");
    let encoded = |byte: u8| match byte.is_ascii_alphanumeric() || b".-_".contains(&byte) {
        true => char::from(byte).to_string(),
        false => format!("%{byte:02X}"),
    };
    let plain = name.replace(|c: char| !c.is_ascii() || c == '%', "_");
    format!(
        "filename=\"{plain}\"; filename*=UTF-8''{}",
        name.bytes().map(encoded).collect::<String>()
    )
}
