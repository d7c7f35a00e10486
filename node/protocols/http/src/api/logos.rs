//! Company logos. A logo can be fetched by name without authentication, because the sign-in page
//! shows it.

use std::sync::Arc;

use axum::{
    Json,
    body::Bytes,
    extract::State,
    http::header,
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_directory::{Appearance, Change};
use uuid::Uuid;

use super::{
    API_PREFIX,
    appearance::{AppearanceForm, Whose},
    relay::keep,
};
use crate::{Caller, Context, Problem, problem::At};

const MAX_LOGO: usize = 100 << 10;
/// An SVG that is opened directly is a document. This policy prevents it from running scripts or
/// fetching resources, and gives it a unique origin.
const POLICY: &str =
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'; sandbox";

/// Returns the URL path of a logo.
pub(super) fn address(name: &str) -> String {
    format!("{API_PREFIX}/logos/{name}")
}

/// Detects the media type from the content.
fn kind(picture: &[u8]) -> Option<&'static str> {
    if picture.starts_with(b"\x89PNG\r\n\x1a\n") {
        return Some("image/png");
    }
    if picture.starts_with(super::photos::JPEG) {
        return Some("image/jpeg");
    }
    let text = std::str::from_utf8(picture).ok()?.trim_start_matches('\u{feff}').trim();
    (text.starts_with('<') && text.contains("<svg") && !text.contains("<html"))
        .then_some("image/svg+xml")
}

/// Returns a logo by the name in its URL.
#[utoipa::path(get, path = "/logos/{name}", tag = "appearance", params(("name" = String, Path)),
    responses((status = 200, content_type = "image/*", body = Vec<u8>)))]
pub(crate) async fn get_logo(
    State(context): State<Arc<Context>>,
    At(name): At<String>,
) -> Result<Response, Problem> {
    let directory = &context.directory;
    let whose = directory.appearance_with(&name, |one| one.logo.as_ref() == Some(&name));
    let picture = whose.and_then(|whose| STANDARD.decode(directory.logo(whose)?).ok());
    let found = picture.and_then(|picture| Some((kind(&picture)?, picture)));
    let (kind, picture) = found.ok_or_else(|| Problem::not_found("logo"))?;
    let headers = [
        (header::CONTENT_TYPE, kind),
        (header::CONTENT_SECURITY_POLICY, POLICY),
        (header::CONTENT_DISPOSITION, "attachment"),
        // The name is a hash of the content.
        (header::CACHE_CONTROL, "public, max-age=31536000, immutable"),
    ];
    Ok((headers, picture).into_response())
}

/// Stores a logo. An empty image removes the current one.
async fn put(
    context: &Context,
    caller: Caller,
    whose: Whose,
    picture: &[u8],
) -> Result<Json<AppearanceForm>, Problem> {
    if picture.len() > MAX_LOGO {
        let text = format!("the logo is larger than {} KB", MAX_LOGO >> 10);
        return Err(
            Problem::invalid("logo", text).remedy("Save it smaller: it is shown 40 points high.")
        );
    }
    let picture = Some(picture).filter(|picture| !picture.is_empty());
    if picture.is_some_and(|picture| kind(picture).is_none()) {
        return Err(Problem::invalid("logo", "this is no PNG, JPEG or SVG")
            .remedy("Save the logo as one of these."));
    }
    let logo = picture.map(|picture| blake3::hash(picture).to_hex().chars().take(32).collect());
    let look = Appearance { logo, ..context.directory.appearance_set(whose.domain) };
    let text = picture.map(|picture| STANDARD.encode(picture));
    let changes = vec![Appearance::set_logo(whose.domain, text.as_deref()), look.set(whose.domain)];
    let what = if picture.is_some() { "was set" } else { "is gone" };
    keep(context, caller, Change::All(changes), format!("the logo of {} {what}", whose.name))
        .await?;
    Ok(Json(look.into()))
}

/// Sets the default logo for all domains: a PNG, JPEG or SVG of at most 100 KB. An empty body
/// removes it.
#[utoipa::path(put, path = "/appearance/logo", tag = "appearance",
    request_body(content_type = "application/octet-stream", content = Vec<u8>),
    responses((status = 200, body = AppearanceForm)))]
pub(crate) async fn put_logo(
    State(context): State<Arc<Context>>,
    caller: Caller,
    body: Bytes,
) -> Result<Json<AppearanceForm>, Problem> {
    put(&context, caller, Whose::all(), &body).await
}

/// Sets the logo of a domain: a PNG, JPEG or SVG of at most 100 KB. An empty body removes it.
#[utoipa::path(put, path = "/domains/{id}/appearance/logo", tag = "appearance", params(("id" = Uuid, Path)),
    request_body(content_type = "application/octet-stream", content = Vec<u8>),
    responses((status = 200, body = AppearanceForm)))]
pub(crate) async fn put_domain_logo(
    State(context): State<Arc<Context>>,
    caller: Caller,
    At(id): At<Uuid>,
    body: Bytes,
) -> Result<Json<AppearanceForm>, Problem> {
    let whose = Whose::domain(&context, &caller, id)?;
    put(&context, caller, whose, &body).await
}
