//! Serves DAV requests from the mailbox store, and enforces access control.
//!
//! The listener and authentication are outside this crate. A request either carries an [`Identity`]
//! or receives an authentication challenge.

mod address_list;
mod error;
mod etag;
mod mkcalendar;
mod mounts;
mod object_lookup;
mod objects;
mod post;
mod principals;
mod properties;
mod propfind;
mod proppatch;
mod proxies;
mod published;
mod report;
mod resource;
mod response_builder;
mod schedule_outbox;
mod time_zone;
mod view;
mod viewer;
mod workers;
mod working_hours;

use std::{ops::Deref, sync::Arc, time::Duration};

use axum::{
    Router,
    body::{Body, Bytes},
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header},
    response::{IntoResponse, Response},
    routing::any,
};
use posthouse_auth::Identity;
use posthouse_calendar::{CalendarService, SchedulingAgent};
use posthouse_mailbox::FolderCache;

use crate::codec::{DavHeaders, DavPath, MAX_BODY_SIZE};
use error::DavError;
use viewer::Viewer;

/// The maximum time until a response starts.
const RESPONSE_TIMEOUT: Duration = Duration::from_secs(120);
/// The value of the `DAV` header (RFC 4791 §5.1, RFC 6352 §6.1, RFC 6638 §2). DAVx5 relies on it
/// during principal discovery.
const COMPLIANCE_CLASSES: &str = "1, 3, access-control, calendar-access, calendar-auto-schedule, \
                       addressbook, extended-mkcol, calendarserver-sharing, calendar-proxy, \
                       calendar-availability, inbox-availability";
const ALLOWED_METHODS: &str = "OPTIONS, GET, HEAD, PUT, DELETE, POST, COPY, MOVE, PROPFIND, PROPPATCH, \
                       MKCOL, MKCALENDAR, REPORT";

/// The dependencies of the DAV server.
pub struct DavContext {
    /// The calendar service, which also provides the directory and the stores.
    pub service: Arc<CalendarService>,
    pub shared: DavState,
}

impl Deref for DavContext {
    type Target = Arc<CalendarService>;

    fn deref(&self) -> &Arc<CalendarService> {
        &self.service
    }
}

/// The state that all requests share.
#[derive(Default)]
pub struct DavState {
    folder_cache: mounts::SharedFolderCache,
    node_cache: Option<FolderCache>,
    downloads: published::DownloadPermits,
}

impl DavState {
    /// Returns a state that lists the shared folders of an unreachable store from `cache`.
    pub fn with_folder_cache(cache: FolderCache) -> Self {
        Self { node_cache: Some(cache), ..Self::default() }
    }
}

/// A parsed request.
struct DavRequest {
    viewer: Viewer,
    path: DavPath,
    /// The URI that the client requested, if it is outside `/dav/`.
    original_uri: Option<Uri>,
    headers: DavHeaders,
    scheduling_agent: SchedulingAgent,
    discards_attachments: bool,
    /// The media type of the body.
    content_type: String,
    /// The charset parameter of the media type.
    charset: Option<String>,
    body: Bytes,
}

/// Returns the router for `/dav/` and the well-known URIs. A caller that forwards a request from
/// another path must put the original [`Uri`] into the request's extensions.
pub fn router(context: Arc<DavContext>) -> Router {
    Router::new()
        .route("/.well-known/caldav", any(redirect_well_known))
        .route("/.well-known/carddav", any(redirect_well_known))
        .route("/dav", any(handle_request))
        .route("/dav/", any(handle_request))
        .route("/dav/{*path}", any(handle_request))
        .with_state(context)
}

/// Redirects without authentication, because some clients otherwise abandon discovery.
async fn redirect_well_known() -> Response {
    (StatusCode::MOVED_PERMANENTLY, [(header::LOCATION, "/dav/")]).into_response()
}

async fn handle_request(State(context): State<Arc<DavContext>>, request: Request) -> Response {
    let result = tokio::time::timeout(RESPONSE_TIMEOUT, context.handle(request)).await;
    let mut response = match result {
        Ok(Ok(response)) => response,
        Ok(Err(error)) => error.into_response(),
        Err(_) => DavError::Transient("the request timed out".to_owned()).into_response(),
    };
    response.headers_mut().insert("dav", HeaderValue::from_static(COMPLIANCE_CLASSES));
    response
}

fn parse_path(uri: &Uri) -> Result<DavPath, DavError> {
    DavPath::parse(uri.path()).map_err(|bad| match bad {
        crate::codec::PathError::NotFound => DavError::Status(404),
        crate::codec::PathError::InvalidName => DavError::Status(400),
    })
}

fn parse_headers(headers: &HeaderMap) -> Result<DavHeaders, DavError> {
    Ok(DavHeaders::parse(headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes())))?)
}

/// Recognises the Outlook add-in CalDav Synchronizer.
fn scheduling_agent(headers: &HeaderMap) -> SchedulingAgent {
    match headers.get(header::USER_AGENT) {
        Some(name) if name.as_bytes().starts_with(b"CalDavSynchronizer") => {
            SchedulingAgent::Outlook
        }
        _ => SchedulingAgent::Server,
    }
}

/// Recognises the client that neither shows the attachments of an event nor sends them all back.
fn discards_attachments(headers: &HeaderMap) -> bool {
    headers.get(header::USER_AGENT).is_some_and(|name| name.as_bytes().starts_with(b"DAVx5"))
}

/// Recognises the clients that list the calendars in all homes together. They would show a proxy's
/// calendars twice, because the viewer's own home has them too.
fn merges_homes(headers: &HeaderMap) -> bool {
    let name = headers.get(header::USER_AGENT).map(HeaderValue::as_bytes).unwrap_or_default();
    name.starts_with(b"CalDavSynchronizer") || name.starts_with(b"DAVx5")
}

fn media_type(headers: &HeaderMap) -> String {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    let kind = kind.unwrap_or_default().split(';').next().unwrap_or_default();
    kind.trim().to_ascii_lowercase()
}

fn charset(headers: &HeaderMap) -> Option<String> {
    let parameters = headers.get(header::CONTENT_TYPE)?.to_str().ok()?.split(';');
    let mut parameters = parameters.filter_map(|parameter| parameter.split_once('='));
    let (_, value) = parameters.find(|(name, _)| name.trim().eq_ignore_ascii_case("charset"))?;
    Some(value.trim().trim_matches('"').to_owned())
}

impl DavContext {
    async fn handle(self: &Arc<Self>, request: Request) -> Result<Response, DavError> {
        let (parts, body) = request.into_parts();
        if parts.method == Method::OPTIONS {
            let allowed = [(header::ALLOW, ALLOWED_METHODS)];
            return Ok((StatusCode::OK, allowed).into_response());
        }
        if let Some(rest) = parts.uri.path().strip_prefix(published::PATH_PREFIX) {
            return self.get_published(&parts.method, rest, &parse_headers(&parts.headers)?).await;
        }
        let identity = parts.extensions.get::<Identity>().ok_or(DavError::Unauthenticated)?;
        let headers = parse_headers(&parts.headers)?;
        let method = parts.method.as_str();
        let limit = match method {
            "PUT" => posthouse_groupware::MAX_SIZE,
            _ => MAX_BODY_SIZE,
        };
        let path = parse_path(&parts.uri)?;
        let viewer =
            Viewer { uses_proxies: !merges_homes(&parts.headers), ..Viewer::new(identity) };
        self.check_home(&viewer, &path).await?;
        let dav_request = DavRequest {
            viewer,
            path,
            original_uri: parts.extensions.get::<Uri>().cloned(),
            headers,
            scheduling_agent: scheduling_agent(&parts.headers),
            discards_attachments: discards_attachments(&parts.headers),
            content_type: media_type(&parts.headers),
            charset: charset(&parts.headers),
            body: read_body(&parts.headers, body, limit).await?,
        };
        match method {
            "PROPFIND" => self.propfind(dav_request).await,
            "PROPPATCH" => self.proppatch(dav_request).await,
            "REPORT" => self.report(dav_request).await,
            "GET" | "HEAD" => self.get(dav_request).await,
            "PUT" => self.put(dav_request).await,
            "DELETE" => self.delete(dav_request).await,
            "MKCALENDAR" | "MKCOL" => self.mkcol(dav_request, method == "MKCALENDAR").await,
            "MOVE" | "COPY" => self.copy_or_move(dav_request, method == "COPY").await,
            "POST" => self.post(dav_request).await,
            _ => Err(DavError::Status(405)),
        }
    }
}

/// Reads the whole body. If `Content-Length` exceeds the limit, the request is rejected before the
/// body is read.
async fn read_body(headers: &HeaderMap, body: Body, limit: usize) -> Result<Bytes, DavError> {
    let length = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok());
    if length.and_then(|length| length.parse::<usize>().ok()).is_some_and(|length| length > limit) {
        return Err(DavError::RequestTooLarge);
    }
    let bytes = posthouse_memory::receive(body.into_data_stream(), limit).await;
    bytes.map_err(|_| DavError::RequestTooLarge)
}

/// Builds a 207 Multi-Status response.
fn multistatus(body: Vec<u8>) -> Response {
    let kind = [(header::CONTENT_TYPE, "application/xml; charset=utf-8")];
    (StatusCode::MULTI_STATUS, kind, body).into_response()
}
