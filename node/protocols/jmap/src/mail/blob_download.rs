//! Blob download (RFC 8620 §6.2).

use std::sync::Arc;

use axum::{
    extract::{Path, Query, State},
    http::{HeaderMap, header},
    response::{IntoResponse, Response},
};
use posthouse_groupware::js::split_attachment_id;
use posthouse_net::percent::{AsciiSet, COMPONENT, utf8_percent_encode};
use serde::Deserialize;

use super::{
    DEFAULT_MEDIA_TYPE, MailAccount, blobs,
    http_error::{HttpError, acquire_permit},
    message::sniff_inline_type,
};
use crate::{
    groupware::attachments,
    server::{JmapContext, Viewer},
};

/// A Content Security Policy under which content has an opaque origin and runs no scripts, however
/// the browser interprets it.
pub(super) const SANDBOX_CSP: &str = "sandbox; default-src 'none'; style-src 'unsafe-inline'; img-src 'self'; frame-ancestors 'self'";
/// The Content Security Policy for inline PDFs. Browsers do not display a PDF in a sandbox, and
/// their PDF viewers have a separate origin.
const PDF_CSP: &str =
    "default-src 'none'; style-src 'unsafe-inline'; object-src 'self'; frame-ancestors 'self'";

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
    // A browser must not load a blob as a script, style sheet or similar resource. The web UI
    // trusts such resources from its own origin, but blobs are untrusted content.
    let destination =
        headers.get("sec-fetch-dest").and_then(|value| value.to_str().ok()).unwrap_or_default();
    if ["script", "work", "style", "xslt", "manifest"].iter().any(|word| destination.contains(word))
    {
        return Err(HttpError::not_found());
    }
    let _permit = acquire_permit(&context, &viewer, "downloads").await?;
    let bytes = if let Some(id) = split_attachment_id(&blob) {
        // The account may be that of a room, which has a calendar but no mail.
        let own = (account == "me").then(|| context.own_account(&viewer));
        let account = own.or_else(|| context.account(&viewer, &account));
        let account = account.ok_or_else(HttpError::not_found)?;
        attachments::read(&context, &viewer, &account, id).await?
    } else {
        let mail = MailAccount::from_id(&context, &viewer, &account).await?;
        blobs::read(&mail, &blob).await?
    };
    let bytes = bytes.ok_or_else(HttpError::not_found)?;
    // An unencoded plus sign in the media type, as in `image/svg+xml`, arrives as a space and is
    // restored here.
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
