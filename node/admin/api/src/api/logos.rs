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
use posthouse_api_macros::operation;
use posthouse_api_types::AppearanceForm;
use posthouse_directory::{Appearance, Change};
use uuid::Uuid;

use super::{appearance::AppearanceScope, relay::apply_audited};
use crate::{Caller, HttpContext, Problem, problem::PathParams};

const MAX_LOGO_BYTES: usize = 100 << 10;
/// An SVG that is opened directly is a document. This policy prevents it from running scripts or
/// fetching resources, and gives it a unique origin.
const LOGO_CSP: &str =
    "default-src 'none'; style-src 'unsafe-inline'; img-src data:; frame-ancestors 'none'; sandbox";

/// Detects the media type from the content.
fn media_type(image: &[u8]) -> Option<&'static str> {
    if image.starts_with(b"\x89PNG\r\n\x1a\n") {
        return Some("image/png");
    }
    if image.starts_with(super::photos::JPEG_MAGIC) {
        return Some("image/jpeg");
    }
    let decoded = posthouse_text::decode(image, None, "").into_text().ok()?;
    let text = decoded.trim();
    (text.starts_with('<') && text.contains("<svg") && !text.contains("<html"))
        .then_some("image/svg+xml")
}

/// Returns a logo by the name in its URL.
#[operation(GET "/logos/{name}", Anonymous, tag = "appearance",
    responses((status = 200, content_type = "image/*", body = Vec<u8>)))]
async fn get_logo(
    State(context): State<Arc<HttpContext>>,
    PathParams(name): PathParams<String>,
) -> Result<Response, Problem> {
    let directory = &context.directory;
    let scope = directory.find_appearance(&name, |one| one.logo.as_ref() == Some(&name));
    let image = scope.and_then(|scope| STANDARD.decode(directory.logo(scope)?).ok());
    let found = image.and_then(|image| Some((media_type(&image)?, image)));
    let (content_type, image) = found.ok_or_else(|| Problem::not_found("logo"))?;
    let headers = [
        (header::CONTENT_TYPE, content_type),
        (header::CONTENT_SECURITY_POLICY, LOGO_CSP),
        (header::CONTENT_DISPOSITION, "attachment"),
        // The name is a hash of the content.
        (header::CACHE_CONTROL, "public, max-age=31536000, immutable"),
    ];
    Ok((headers, image).into_response())
}

/// Stores a logo. An empty image removes the current one.
async fn put(
    context: &HttpContext,
    caller: Caller,
    scope: AppearanceScope,
    image: &[u8],
) -> Result<Json<AppearanceForm>, Problem> {
    if image.len() > MAX_LOGO_BYTES {
        let text = format!("the logo is larger than {} KB", MAX_LOGO_BYTES >> 10);
        return Err(Problem::invalid("logo", text)
            .remedy("Use a smaller image: the logo is displayed 40 pixels high."));
    }
    let image = Some(image).filter(|image| !image.is_empty());
    if image.is_some_and(|image| media_type(image).is_none()) {
        return Err(Problem::invalid("logo", "the file is not a PNG, JPEG or SVG image")
            .remedy("Save the logo in one of these formats."));
    }
    let logo = image.map(|image| blake3::hash(image).to_hex().chars().take(32).collect());
    let appearance = Appearance { logo, ..context.directory.configured_appearance(scope.domain) };
    let text = image.map(|image| STANDARD.encode(image));
    let changes =
        vec![Appearance::set_logo(scope.domain, text.as_deref()), appearance.set(scope.domain)];
    let what = if image.is_some() { "was set" } else { "was removed" };
    apply_audited(
        context,
        caller,
        Change::All(changes),
        format!("the logo of {} {what}", scope.name),
    )
    .await?;
    Ok(Json(appearance.into()))
}

/// Sets the default logo for all domains: a PNG, JPEG or SVG of at most 100 KB. An empty body
/// removes it.
#[operation(PUT "/appearance/logo", Full, tag = "appearance",
    request_body(content_type = "application/octet-stream", content = Vec<u8>))]
async fn put_logo(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    body: Bytes,
) -> Result<Json<AppearanceForm>, Problem> {
    put(&context, caller, AppearanceScope::all(), &body).await
}

/// Sets the logo of a domain: a PNG, JPEG or SVG of at most 100 KB. An empty body removes it.
#[operation(PUT "/domains/{id}/appearance/logo", ChangeAccounts, tag = "appearance",
    request_body(content_type = "application/octet-stream", content = Vec<u8>))]
async fn put_domain_logo(
    State(context): State<Arc<HttpContext>>,
    caller: Caller,
    PathParams(id): PathParams<Uuid>,
    body: Bytes,
) -> Result<Json<AppearanceForm>, Problem> {
    let scope = AppearanceScope::domain(&context, &caller, id)?;
    put(&context, caller, scope, &body).await
}
