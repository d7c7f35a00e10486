//! Blob upload and download (RFC 8620 §6.1, §6.2).

use std::sync::Arc;

use axum::{
    Json,
    body::Body,
    extract::{Path, Query, State},
    http::{HeaderMap, HeaderValue, StatusCode, header},
    response::{IntoResponse, Response},
};
use futures_util::StreamExt;
use posthouse_net::percent::{AsciiSet, COMPONENT, utf8_percent_encode};
use serde::Deserialize;
use serde_json::json;
use tokio::sync::OwnedSemaphorePermit;

use super::{MailAccount, PERMIT_TIMEOUT, blobs, max_message_size, message::sniff_inline_type};
use crate::{
    codec::{MethodError, RequestError, limits},
    server::{JmapContext, Viewer, problem_response},
};

/// A Content Security Policy under which content has an opaque origin and runs no scripts, however
/// the browser interprets it.
pub(super) const SANDBOX_CSP: &str = "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src 'self'; frame-ancestors 'self'";
/// The Content Security Policy for inline PDFs. Browsers do not display a PDF in a sandbox, and
/// their PDF viewers have a separate origin.
const PDF_CSP: &str =
    "default-src 'none'; style-src 'unsafe-inline'; object-src 'self'; frame-ancestors 'self'";
const DEFAULT_MEDIA_TYPE: &str = "application/octet-stream";

/// An error response from a route outside the API endpoint.
pub(super) enum HttpError {
    Status(StatusCode, String),
    Limit(StatusCode, &'static str),
}

impl HttpError {
    /// Returns the 404 error. It is identical for resources that do not exist and for resources
    /// that are not shared.
    pub(super) fn not_found() -> Self {
        Self::Status(StatusCode::NOT_FOUND, "there is no such thing".into())
    }
}

impl From<MethodError> for HttpError {
    fn from(error: MethodError) -> Self {
        let status = match error.kind {
            "accountNotFound" => return Self::not_found(),
            "serverUnavailable" => StatusCode::SERVICE_UNAVAILABLE,
            "requestTooLarge" => StatusCode::PAYLOAD_TOO_LARGE,
            _ => StatusCode::INTERNAL_SERVER_ERROR,
        };
        Self::Status(status, error.description)
    }
}

impl IntoResponse for HttpError {
    fn into_response(self) -> Response {
        match self {
            Self::Status(status, detail) => problem_response(status, &detail),
            Self::Limit(status, name) => {
                let body =
                    RequestError::Limit(name).to_problem_details(status.as_u16()).to_string();
                (status, [(header::CONTENT_TYPE, "application/problem+json")], body).into_response()
            }
        }
    }
}

pub(super) async fn acquire_permit(
    context: &JmapContext,
    viewer: &Viewer,
    operation: &'static str,
) -> Result<OwnedSemaphorePermit, HttpError> {
    let permit = context
        .shared
        .limiter
        .acquire(viewer.id(), (operation, limits::MAX_CONCURRENT), PERMIT_TIMEOUT)
        .await;
    permit.ok_or_else(|| {
        HttpError::Status(StatusCode::TOO_MANY_REQUESTS, format!("too many {operation} at once"))
    })
}

pub(super) async fn upload(
    State(context): State<Arc<JmapContext>>,
    viewer: Viewer,
    Path(account): Path<String>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, HttpError> {
    let account = MailAccount::from_id(&context, &viewer, &account).await?.account;
    let text = |name| headers.get(name).and_then(|value: &HeaderValue| value.to_str().ok());
    let (max, too_large) = (max_message_size(&context), || {
        HttpError::Limit(StatusCode::PAYLOAD_TOO_LARGE, "maxSizeUpload")
    });
    if text(header::CONTENT_LENGTH).and_then(|length| length.parse::<usize>().ok()) > Some(max) {
        return Err(too_large());
    }
    let busy = |_| HttpError::Limit(StatusCode::TOO_MANY_REQUESTS, "maxConcurrentUpload");
    let _permit = acquire_permit(&context, &viewer, "uploads").await.map_err(busy)?;
    let (mut bytes, mut chunks) = (Vec::new(), body.into_data_stream());
    while let Some(chunk) = chunks.next().await {
        let chunk = chunk.map_err(|_| {
            HttpError::Status(StatusCode::BAD_REQUEST, "the upload broke off".into())
        })?;
        if bytes.len() + chunk.len() > max {
            return Err(too_large());
        }
        bytes.extend_from_slice(&chunk);
    }
    let size = bytes.len();
    let id = blobs::store(&context, &viewer, bytes.into()).await.map_err(MethodError::from)?;
    let kind = text(header::CONTENT_TYPE).unwrap_or(DEFAULT_MEDIA_TYPE);
    let response = json!({ "accountId": account.id(), "blobId": id, "type": kind, "size": size });
    Ok((StatusCode::CREATED, Json(response)).into_response())
}

#[derive(Deserialize)]
pub(super) struct DownloadParams {
    #[serde(rename = "type")]
    kind: Option<String>,
    save: Option<String>,
}

pub(super) async fn download(
    State(context): State<Arc<JmapContext>>,
    viewer: Viewer,
    Path((account, blob, name)): Path<(String, String, String)>,
    Query(params): Query<DownloadParams>,
    headers: HeaderMap,
) -> Result<Response, HttpError> {
    // The web UI trusts scripts and styles from its own origin, but blobs are untrusted content.
    let destination =
        headers.get("sec-fetch-dest").and_then(|value| value.to_str().ok()).unwrap_or_default();
    if ["script", "work", "style", "xslt", "manifest"].iter().any(|word| destination.contains(word))
    {
        return Err(HttpError::not_found());
    }
    let _permit = acquire_permit(&context, &viewer, "downloads").await?;
    let mail = MailAccount::from_id(&context, &viewer, &account).await?;
    let bytes = blobs::read(&mail, &blob).await?.ok_or_else(HttpError::not_found)?;
    // An unencoded plus sign arrives as a space.
    let kind =
        params.kind.map(|kind| if kind.contains(';') { kind } else { kind.replace(' ', "+") });
    let is_type =
        |kind: &&str| kind.contains('/') && kind.bytes().all(|c| (b' '..=b'~').contains(&c));
    let kind = kind.as_deref().filter(is_type).unwrap_or(DEFAULT_MEDIA_TYPE);
    let is_inline = params.save.is_none() && sniff_inline_type(&bytes) == Some(kind);
    let disposition = format!(
        "{}; {}",
        if is_inline { "inline" } else { "attachment" },
        filename_parameters(&name)
    );
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_DISPOSITION, &disposition),
        (
            header::CONTENT_SECURITY_POLICY,
            if is_inline && kind == "application/pdf" { PDF_CSP } else { SANDBOX_CSP },
        ),
        (header::X_CONTENT_TYPE_OPTIONS, "nosniff"),
        (header::X_FRAME_OPTIONS, "SAMEORIGIN"),
    ];
    Ok((headers, bytes).into_response())
}

/// Formats the file name parameters of Content-Disposition (RFC 6266). Path separators are
/// replaced, as are the bidirectional control characters that could disguise the extension.
fn filename_parameters(name: &str) -> String {
    let is_forbidden = |c: char| {
        c.is_control()
            || matches!(c, '/' | '\\' | '"' | '\u{202a}'..='\u{202e}' | '\u{2066}'..='\u{2069}')
    };
    let name =
        name[name.ceil_char_boundary(name.len().saturating_sub(240))..].replace(is_forbidden, "_");
    const ENCODED: &AsciiSet = &COMPONENT.add(b'~');
    let plain = name.replace(|c: char| !c.is_ascii() || c == '%', "_");
    format!("filename=\"{plain}\"; filename*=UTF-8''{}", utf8_percent_encode(&name, ENCODED))
}
