//! Serves the HTML documents and static files of the web UI.

use std::{borrow::Cow, collections::HashMap, io::Write};

use axum::{
    body::Bytes,
    http::{HeaderMap, HeaderValue, Method, StatusCode, header, request::Parts},
    response::{IntoResponse, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use flate2::{Compression, write::GzEncoder};
use parking_lot::Mutex;
use posthouse_mime::html::escape_html;

use crate::{
    headers,
    ui_routing::{AdminPort, UiRoute},
};

/// The placeholder for the CSP nonce in a page. It is replaced in every response.
const NONCE_PLACEHOLDER: &str = "posthouse-nonce";

/// The placeholder for the bootstrap data in a page.
const BOOTSTRAP_PLACEHOLDER: &str = "posthouse-start";

/// A file of the web UI.
pub struct StaticFile {
    pub data: Cow<'static, [u8]>,
    /// The SHA-256 hash of `data`, from which the entity tag is derived.
    pub sha256: [u8; 32],
}

/// The HTML documents and static files of the admin console and webmail.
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
        // A binary that was built without the web UI has neither file, so both pages fall back to
        // the placeholder above.
        let webmail_html = text_of("mail.html").unwrap_or_else(|| admin_html.clone());
        Self { lookup, admin_html, webmail_html, gzip_cache: Mutex::default() }
    }

    /// Serves the static file at the request's path. Any other path outside `assets/` gets the
    /// response of `page`, because the web UI routes on the client.
    pub async fn serve(&self, request: &Parts, page: impl Future<Output = Response>) -> Response {
        if !matches!(request.method, Method::GET | Method::HEAD) {
            return StatusCode::METHOD_NOT_ALLOWED.into_response();
        }
        let name = request.uri.path().trim_start_matches('/');
        if is_protocol_path(name) {
            return StatusCode::NOT_FOUND.into_response();
        }
        match (self.lookup)(name).filter(|_| !name.ends_with(".html")) {
            Some(file) if name == "sw.js" => {
                let policy = [(header::CONTENT_SECURITY_POLICY, headers::WORKER_POLICY)];
                (policy, asset(self, name, file, &request.headers).await).into_response()
            }
            Some(file) => asset(self, name, file, &request.headers).await,
            None if name.starts_with("assets/") => StatusCode::NOT_FOUND.into_response(),
            None => page.await,
        }
    }

    /// Returns the page of a node that is not set up yet. It has no bootstrap data.
    pub fn setup_page(&self) -> Response {
        page(&self.admin_html, "null")
    }

    /// Returns the admin console or webmail, depending on the path, or redirects to the right one
    /// at `host`. `bootstrap_json` returns the data that is embedded in the page.
    pub async fn app_page(
        &self,
        request: &Parts,
        host: &str,
        bootstrap_json: impl Future<Output = String>,
    ) -> Response {
        let Parts { uri, extensions, .. } = request;
        let port = extensions.get::<AdminPort>().copied();
        match UiRoute::from_path(uri.path(), port, host) {
            UiRoute::AdminConsole => page(&self.admin_html, &bootstrap_json.await),
            UiRoute::Webmail => page(&self.webmail_html, &bootstrap_json.await),
            UiRoute::Redirect(location) => {
                let query = uri.query().map(|query| format!("?{query}")).unwrap_or_default();
                // The redirect is temporary, because the ports can be changed.
                (StatusCode::FOUND, [(header::LOCATION, (location + &query).into_bytes())])
                    .into_response()
            }
        }
    }
}

/// Returns whether a path belongs to a client protocol, for which an HTML page would be the wrong
/// response.
fn is_protocol_path(name: &str) -> bool {
    let first = name.split('/').next().unwrap_or_default().to_ascii_lowercase();
    [".well-known", "autodiscover", "microsoft-server-activesync", "ews", "jmap", "freebusy"]
        .contains(&first.as_str())
}

fn page(text: &str, bootstrap_json: &str) -> Response {
    let nonce = STANDARD.encode(rand::random::<[u8; 18]>());
    let Ok(policy) = HeaderValue::from_str(&headers::page_policy(&nonce)) else {
        return StatusCode::INTERNAL_SERVER_ERROR.into_response();
    };
    let kind = HeaderValue::from_static("text/html; charset=utf-8");
    let headers = [(header::CONTENT_TYPE, kind), (header::CONTENT_SECURITY_POLICY, policy)];
    let start = escape_attribute(bootstrap_json);
    // Replace the nonce first, so that it is never inserted into user-supplied text.
    (headers, text.replace(NONCE_PLACEHOLDER, &nonce).replacen(BOOTSTRAP_PLACEHOLDER, &start, 1))
        .into_response()
}

/// Escapes text for use as an HTML attribute value.
fn escape_attribute(text: &str) -> String {
    escape_html(text).replace('\'', "&#39;")
}

/// Serves a static file. Names under `assets/` contain a content hash, so those files can be cached
/// indefinitely.
async fn asset(ui: &WebUi, name: &str, file: StaticFile, request: &HeaderMap) -> Response {
    let tag = format!("\"{}\"", STANDARD.encode(file.sha256));
    let cache_control = if name.starts_with("assets/") {
        "public, max-age=31536000, immutable"
    } else if name == "sw.js" || name.contains("manifest") {
        // The service worker and the manifest are revalidated on every use, so that browsers notice
        // an update immediately.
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
