//! Renders mail for display. This is the only rendering path: the server sanitises the message and
//! serves it from a separate URL with its own Content Security Policy.

mod document;
mod image_proxy;
mod images;
mod labels;
#[cfg(test)]
mod tests;

use std::sync::Arc;

use axum::{
    body::Bytes,
    extract::{Path, Query, State},
    http::{HeaderValue, header},
    response::{Html, IntoResponse, Response},
};
use posthouse_store::{Email, FolderUse};
use serde::Deserialize;

pub(super) use document::{
    ViewDocument, ViewOptions, find_image_references, quoted_html, single_line_text,
};
pub(super) use image_proxy::{allowed_targets, handle_remote_image};
pub(super) use images::{ImageReferences, MessageLocation};
use labels::Labels;

use super::{
    MailAccount, blobs,
    blocking::run_blocking,
    email::looks_like_message,
    http_error::{HttpError, acquire_permit},
    ids,
    message::ParsedMessage,
};
use crate::{
    codec::MethodError,
    server::{JmapContext, Viewer},
};

/// Forbids scripts and external resources. `allow-same-origin` lets the web UI read the height of
/// the frame and lets image requests carry the session cookie.
const VIEW_CSP: &str = "sandbox allow-same-origin allow-popups allow-popups-to-escape-sandbox; default-src 'none'; \
    style-src 'unsafe-inline'; img-src 'self' data:; form-action 'none'; base-uri 'none'; frame-ancestors 'self'";

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct ViewParams {
    remote: u8,
    dark: u8,
    whole: u8,
    print: u8,
    thread: u8,
    lang: String,
}

pub(super) async fn handle_view(
    State(context): State<Arc<JmapContext>>,
    viewer: Viewer,
    Path((account, id)): Path<(String, String)>,
    Query(params): Query<ViewParams>,
) -> Result<Response, HttpError> {
    let _permit = acquire_permit(&context, &viewer, "views").await?;
    let mail = MailAccount::from_id(&context, &viewer, &account).await?;
    let ViewParams { remote, dark, whole, print, thread, lang } = params;
    let options = ViewOptions {
        remote_images: remote > 0,
        dark,
        untruncated: whole > 0,
        print: print > 0,
        labels: Labels::for_language(&lang),
    };
    let document = match ids::parse_email(&id) {
        Some(_) => render_email(&mail, &id, options, options.print && thread > 0).await?,
        None => render_blob(&mail, id, options).await?,
    };
    // The print view needs `allow-modals`, because the sandbox blocks the browser's print dialogue
    // as a modal.
    let policy = options.print.then(|| VIEW_CSP.replacen("sandbox ", "sandbox allow-modals ", 1));
    let policy = policy.map(|policy| [(header::CONTENT_SECURITY_POLICY, policy)]);
    Ok((policy, Html(document.finish())).into_response())
}

async fn render_email(
    mail: &MailAccount,
    id: &str,
    options: ViewOptions,
    with_thread: bool,
) -> Result<ViewDocument, HttpError> {
    let email = mail.email(id).await?.ok_or_else(HttpError::not_found)?;
    let emails = if with_thread { printable_thread(mail, email).await? } else { vec![email] };
    let mut document = ViewDocument::new(options, emails.len() > 1);
    for email in emails {
        let Some(bytes) = mail.message_bytes(&email).await? else { continue };
        document = append(mail, document, blobs::email_blob_id(email.id), bytes).await?;
    }
    Ok(document)
}

/// Renders a message that is not an email of its own, such as an attached message.
async fn render_blob(
    mail: &MailAccount,
    blob: String,
    options: ViewOptions,
) -> Result<ViewDocument, HttpError> {
    let bytes = blobs::read(mail, &blob).await?.filter(|bytes| looks_like_message(bytes));
    let bytes = bytes.ok_or_else(HttpError::not_found)?;
    Ok(append(mail, ViewDocument::new(options, false), blob, bytes).await?)
}

async fn append(
    mail: &MailAccount,
    mut document: ViewDocument,
    blob: String,
    bytes: Bytes,
) -> Result<ViewDocument, MethodError> {
    let location = mail.message_location(blob);
    let add = move || {
        document.add(&ParsedMessage::parse(bytes), &location);
        document
    };
    run_blocking(&mail.context, &mail.viewer, add).await
}

/// Adds the security headers with which the web UI can show a response in a frame. Error responses
/// need them too, because a message may have been deleted by the time the frame requests it.
pub(super) async fn add_frame_headers(mut response: Response) -> Response {
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, VIEW_CSP),
        (header::X_FRAME_OPTIONS, "SAMEORIGIN"),
        (header::X_DNS_PREFETCH_CONTROL, "off"),
    ] {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// Returns the thread of an email in order. Messages in Trash, Junk and Drafts are omitted unless
/// they are in the same folder as the email.
async fn printable_thread(mail: &MailAccount, email: Email) -> Result<Vec<Email>, MethodError> {
    let ids =
        mail.emails.threads(vec![email.thread]).await?.value.pop().map(|thread| thread.emails);
    let mut all = mail.emails.get(ids.unwrap_or_else(|| vec![email.id]), false).await?.value;
    let mut excluded = mail.emails.folders().await?.value;
    excluded.retain(|one| {
        matches!(one.folder.purpose, FolderUse::Trash | FolderUse::Junk | FolderUse::Drafts)
    });
    all.retain(|one| {
        one.folder == email.folder
            || excluded.iter().all(|excluded| excluded.folder.id != one.folder)
    });
    Ok(all)
}
