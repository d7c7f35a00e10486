//! Renders mail for display. This is the only rendering path: the server sanitises the message and
//! serves it from a separate URL with its own Content Security Policy.

mod css;
mod document;
mod links;
mod pictures;
mod plain;
mod remote;
mod tags;
#[cfg(test)]
mod tests;
mod tidy;

use std::sync::Arc;

use axum::{
    extract::{Path, Query, State},
    http::{HeaderValue, header},
    response::{Html, IntoResponse, Response},
};
use posthouse_store::{Email, FolderUse};
use serde::Deserialize;

pub(super) use document::{Document, Look, quoted, survey, words};
pub(super) use pictures::{Place, Survey};
pub use remote::Web;
pub(super) use remote::picture;
pub(super) use tags::escaped;

use super::{
    Mail, blobs,
    message::Letter,
    transfer::{Failure, turn},
    work::apart,
};
use crate::{
    codec::MethodError,
    serve::{Context, Viewer},
};

/// Forbids scripts and external resources. `allow-same-origin` lets the web UI read the height of
/// the frame and lets image requests carry the session cookie.
const POLICY: &str = "sandbox allow-same-origin allow-popups allow-popups-to-escape-sandbox; default-src 'none'; \
    style-src 'unsafe-inline'; img-src 'self' data:; form-action 'none'; base-uri 'none'; frame-ancestors 'self'";

#[derive(Default, Deserialize)]
#[serde(default)]
pub(super) struct Wishes {
    remote: u8,
    dark: u8,
    whole: u8,
    print: u8,
    thread: u8,
    lang: String,
}

pub(super) async fn answer(
    State(context): State<Arc<Context>>,
    viewer: Viewer,
    Path((account, id)): Path<(String, String)>,
    Query(wishes): Query<Wishes>,
) -> Result<Response, Failure> {
    let _turn = turn(&context, &viewer, "views").await?;
    let mail = Mail::named(&context, &viewer, &account).await?;
    let email = mail.email(&id).await?.ok_or_else(Failure::not_found)?;
    let Wishes { remote, dark, whole, print, thread, lang } = wishes;
    let look = Look {
        remote: remote > 0,
        dark,
        whole: whole > 0,
        print: print > 0,
        is_german: lang.starts_with("de"),
    };
    let emails =
        if look.print && thread > 0 { conversation(&mail, email).await? } else { vec![email] };
    let mut document = Document::new(look, emails.len() > 1);
    for email in emails {
        let Some(bytes) = mail.bytes(&email).await? else { continue };
        let place = mail.place(blobs::of_email(email.id));
        let add = move || {
            document.add(&Letter::read(bytes), &place);
            document
        };
        document = apart(&context, &viewer, add).await?;
    }
    // The browser's print dialogue counts as a modal.
    let policy = look.print.then(|| POLICY.replacen("sandbox ", "sandbox allow-modals ", 1));
    let policy = policy.map(|policy| [(header::CONTENT_SECURITY_POLICY, policy)]);
    Ok((policy, Html(document.finish())).into_response())
}

/// Adds the security headers for framing. Error responses need them too, because a message may have
/// been deleted by the time the frame requests it.
pub(super) async fn framed(mut response: Response) -> Response {
    for (name, value) in [
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::X_FRAME_OPTIONS, "SAMEORIGIN"),
        (header::X_DNS_PREFETCH_CONTROL, "off"),
    ] {
        response.headers_mut().entry(name).or_insert(HeaderValue::from_static(value));
    }
    response
}

/// Returns the thread of an email in order. Messages in Trash, Junk and Drafts are omitted unless
/// they are in the same folder as the email.
async fn conversation(mail: &Mail, email: Email) -> Result<Vec<Email>, MethodError> {
    let ids =
        mail.emails.threads(vec![email.thread]).await?.value.pop().map(|thread| thread.emails);
    let mut all = mail.emails.get(ids.unwrap_or_else(|| vec![email.id]), false).await?.value;
    let mut aside = mail.emails.folders().await?.value;
    aside.retain(|one| {
        matches!(one.folder.purpose, FolderUse::Trash | FolderUse::Junk | FolderUse::Drafts)
    });
    all.retain(|one| {
        one.folder == email.folder || aside.iter().all(|aside| aside.folder.id != one.folder)
    });
    Ok(all)
}
