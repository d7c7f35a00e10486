//! Serves the files of the web UI, and adds the middleware that wraps every router.

use std::{borrow::Cow, collections::HashMap, io::Write, sync::Arc, time::Duration};

use axum::{
    Router,
    body::Bytes,
    extract::{DefaultBodyLimit, Request},
    http::{HeaderMap, HeaderValue, Method, StatusCode, header, request::Parts},
    middleware,
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use flate2::{Compression, write::GzEncoder};
use parking_lot::Mutex;
use posthouse_api_types::{API_PREFIX, MAX_BODY};
use tower_http::{
    compression::{
        CompressionLayer,
        predicate::{DefaultPredicate, NotForContentType, Predicate},
    },
    timeout::{RequestBodyTimeoutLayer, TimeoutLayer},
};

use crate::{
    Caller, HttpContext, Peer, Problem,
    api::BootstrapData,
    headers, problem,
    ui_routing::{AdminPort, UiRoute},
};

/// The maximum time until a response starts.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);

/// The maximum time between two reads of a request body.
const BODY_READ_TIMEOUT: Duration = Duration::from_secs(20);

/// The placeholder for the CSP nonce in a page. It is replaced in every response.
const NONCE_PLACEHOLDER: &str = "posthouse-nonce";

/// The placeholder for [`BootstrapData`] in a page.
const BOOTSTRAP_PLACEHOLDER: &str = "posthouse-start";

/// A file of the web UI.
pub struct StaticFile {
    pub data: Cow<'static, [u8]>,
    /// The SHA-256 hash of `data`, from which the entity tag is derived.
    pub sha256: [u8; 32],
}

/// The pages and static files of the admin console and webmail.
pub struct WebUi {
    lookup: fn(&str) -> Option<StaticFile>,
    admin_html: String,
    webmail_html: String,
    /// Compressed files by name, so that each file is compressed only once.
    gzip_cache: Mutex<HashMap<String, Bytes>>,
}

impl WebUi {
    /// Creates a web UI whose files `lookup` returns by relative path. The path comes from the
    /// request and is not normalised.
    pub fn new(lookup: fn(&str) -> Option<StaticFile>) -> Self {
        let text_of = |name| String::from_utf8(lookup(name)?.data.into_owned()).ok();
        let admin_html = text_of("index.html")
            .unwrap_or_else(|| "<!doctype html><title>Posthouse</title>".to_owned());
        // A binary without the web UI has only the placeholder page.
        let webmail_html = text_of("mail.html").unwrap_or_else(|| admin_html.clone());
        Self { lookup, admin_html, webmail_html, gzip_cache: Mutex::default() }
    }
}

/// Wraps an API with the set-up UI, the security headers and the limits. A path that the API does
/// not know serves a static file, or else the start page, which routes on the client.
pub fn with_web_ui(api: Router, ui: &'static WebUi) -> Router {
    with_common_layers(api, ui, None)
}

/// Works like [`with_web_ui`]. With a context, the node is configured and serves both the admin
/// console and webmail.
pub(crate) fn with_common_layers(
    api: Router,
    ui: &'static WebUi,
    context: Option<Arc<HttpContext>>,
) -> Router {
    let compress =
        DefaultPredicate::new().and(NotForContentType::const_new("application/x-ndjson"));
    api.fallback(move |request: Parts| file(ui, context.clone(), request))
        .layer(DefaultBodyLimit::max(MAX_BODY))
        .layer(RequestBodyTimeoutLayer::new(BODY_READ_TIMEOUT))
        .layer(TimeoutLayer::with_status_code(StatusCode::SERVICE_UNAVAILABLE, RESPONSE_TIMEOUT))
        .layer(middleware::from_fn(problem::wrap_errors))
        .layer(CompressionLayer::new().compress_when(compress))
        .layer(middleware::from_fn(headers::add))
        .layer(middleware::from_fn(count_responses))
}

async fn count_responses(request: Request, next: middleware::Next) -> Response {
    let response = next.run(request).await;
    let class = match response.status().as_u16() {
        ..300 => "2xx",
        300..400 => "3xx",
        400..500 => "4xx",
        _ => "5xx",
    };
    metrics::counter!("posthouse_http_responses_total", "class" => class).increment(1);
    response
}

async fn file(ui: &WebUi, context: Option<Arc<HttpContext>>, request: Parts) -> Response {
    let path = request.uri.path();
    if path.starts_with(API_PREFIX) {
        return Problem::not_found("operation").into_response();
    }
    if !matches!(request.method, Method::GET | Method::HEAD) {
        return StatusCode::METHOD_NOT_ALLOWED.into_response();
    }
    let name = path.trim_start_matches('/');
    if is_protocol_path(name) {
        return StatusCode::NOT_FOUND.into_response();
    }
    match ((ui.lookup)(name).filter(|_| !name.ends_with(".html")), context) {
        (Some(file), _) if name == "sw.js" => {
            let policy = [(header::CONTENT_SECURITY_POLICY, headers::WORKER_POLICY)];
            (policy, asset(ui, name, file, &request.headers).await).into_response()
        }
        (Some(file), _) => asset(ui, name, file, &request.headers).await,
        (None, _) if name.starts_with("assets/") => StatusCode::NOT_FOUND.into_response(),
        (None, Some(context)) => serve_app(ui, &context, &request),
        (None, None) => page(&ui.admin_html, None),
    }
}

/// Serves the admin console or webmail, depending on the path, or redirects to the right one.
fn serve_app(ui: &WebUi, context: &HttpContext, request: &Parts) -> Response {
    let Parts { uri, headers: request_headers, extensions, .. } = request;
    let host = headers::host(uri, request_headers);
    let port = extensions.get::<AdminPort>().copied();
    let text = match UiRoute::from_path(uri.path(), port, host.as_deref().unwrap_or(&context.host))
    {
        UiRoute::AdminConsole => &ui.admin_html,
        UiRoute::Webmail => &ui.webmail_html,
        UiRoute::Redirect(location) => {
            let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
            // The redirect is temporary, because an update can be reverted.
            return (StatusCode::FOUND, [(header::LOCATION, location + &query)]).into_response();
        }
    };
    let peer = extensions.get::<Peer>().cloned().unwrap_or_else(Peer::unknown);
    let caller = Caller::from_cookie(context, &peer, request_headers);
    page(text, Some(BootstrapData::new(context, caller.as_ref(), &peer, host.as_deref())))
}

/// Returns whether a path belongs to a client protocol, for which an HTML page would be the wrong
/// response.
fn is_protocol_path(name: &str) -> bool {
    let first = name.split('/').next().unwrap_or_default().to_ascii_lowercase();
    [".well-known", "autodiscover", "microsoft-server-activesync", "ews", "jmap"]
        .contains(&first.as_str())
}

fn page(text: &str, start: Option<BootstrapData>) -> Response {
    let nonce = STANDARD.encode(rand::random::<[u8; 18]>());
    let Ok(policy) = HeaderValue::from_str(&headers::page_policy(&nonce)) else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    let kind = HeaderValue::from_static("text/html; charset=utf-8");
    let headers = [(header::CONTENT_TYPE, kind), (header::CONTENT_SECURITY_POLICY, policy)];
    let start = escape_attribute(&serde_json::to_string(&start).unwrap_or_default());
    // Replace the nonce first, so that it is never inserted into user-supplied text.
    (headers, text.replace(NONCE_PLACEHOLDER, &nonce).replacen(BOOTSTRAP_PLACEHOLDER, &start, 1))
        .into_response()
}

/// Escapes text for use as an HTML attribute value.
fn escape_attribute(text: &str) -> String {
    let special = [('&', "&amp;"), ('"', "&quot;"), ('\'', "&#39;"), ('<', "&lt;"), ('>', "&gt;")];
    special.into_iter().fold(text.to_owned(), |text, (one, written)| text.replace(one, written))
}

/// Serves a static file. Names under `assets/` contain a content hash, so those files can be cached
/// indefinitely.
async fn asset(ui: &WebUi, name: &str, file: StaticFile, request: &HeaderMap) -> Response {
    let tag = format!("\"{}\"", STANDARD.encode(file.sha256));
    let cache_control = if name.starts_with("assets/") {
        "public, max-age=31536000, immutable"
    } else if name == "sw.js" || name.contains("manifest") {
        // Browsers must notice an update immediately.
        "no-cache"
    } else {
        "public, max-age=3600"
    };
    let same = request
        .get_all(header::IF_NONE_MATCH)
        .iter()
        .filter_map(|value| value.to_str().ok())
        .any(|value| value.split(',').any(|one| one.trim().trim_start_matches("W/") == tag));
    let fixed = [(header::ETAG, tag), (header::CACHE_CONTROL, cache_control.to_owned())];
    if same {
        return (StatusCode::NOT_MODIFIED, fixed).into_response();
    }
    let kind = mime_guess::from_path(name).first_or_octet_stream();
    let is_text =
        kind.type_() == "text" || kind.subtype() == "javascript" || kind.subtype() == "svg";
    let kind = [(header::CONTENT_TYPE, kind.to_string())];
    if is_text
        && accepts_gzip(request)
        && let Some(compressed) = gzip_cached(ui, name, file.data.clone()).await
    {
        let encoding = [(header::CONTENT_ENCODING, "gzip"), (header::VARY, "accept-encoding")];
        return (fixed, kind, encoding, compressed).into_response();
    }
    (fixed, kind, file.data).into_response()
}

/// Returns whether `Accept-Encoding` lists plain `gzip`, as browsers send it. The compression layer
/// handles headers with q-values.
fn accepts_gzip(request: &HeaderMap) -> bool {
    let accepted = request.get(header::ACCEPT_ENCODING).and_then(|value| value.to_str().ok());
    accepted.is_some_and(|accepted| accepted.split(',').any(|one| one.trim() == "gzip"))
}

async fn gzip_cached(ui: &WebUi, name: &str, data: Cow<'static, [u8]>) -> Option<Bytes> {
    if let Some(known) = ui.gzip_cache.lock().get(name) {
        return Some(known.clone());
    }
    let compress = move || {
        let mut encoder = GzEncoder::new(Vec::new(), Compression::best());
        encoder.write_all(&data).and_then(|()| encoder.finish())
    };
    let compressed = Bytes::from(tokio::task::spawn_blocking(compress).await.ok()?.ok()?);
    ui.gzip_cache.lock().insert(name.to_owned(), compressed.clone());
    Some(compressed)
}
