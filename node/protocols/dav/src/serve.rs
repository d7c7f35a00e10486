//! Serves DAV requests from the mailbox store, and enforces access control.
//!
//! The listener and authentication are outside this crate. A request either carries an [`Identity`]
//! or receives an authentication challenge.

mod busy;
mod collections;
mod company;
mod fault;
mod find;
mod mounts;
mod objects;
mod people;
mod place;
mod properties;
mod published;
mod report;
mod schedule;
mod viewer;
mod work;

use std::{ops::Deref, sync::Arc, time::Duration};

use axum::{
    Router,
    body::{Body, Bytes, to_bytes},
    extract::{Request, State},
    http::{HeaderMap, HeaderValue, Method, StatusCode, Uri, header},
    response::{IntoResponse, Response},
    routing::any,
};
use posthouse_auth::Identity;
use posthouse_calendar::Planner;
use posthouse_store::Request as Ask;

use crate::codec::{Headers, MAX_BODY, Path};
use fault::Fault;
use viewer::Viewer;

/// The maximum time until a response starts.
const ANSWER: Duration = Duration::from_secs(120);
/// The value of the `DAV` header (RFC 4791 §5.1, RFC 6352 §6.1, RFC 6638 §2). DAVx5 relies on it
/// during principal discovery.
const CLASSES: &str = "1, 3, access-control, calendar-access, calendar-auto-schedule, \
                       addressbook, extended-mkcol, calendarserver-sharing";
const METHODS: &str = "OPTIONS, GET, HEAD, PUT, DELETE, POST, COPY, MOVE, PROPFIND, PROPPATCH, \
                       MKCOL, MKCALENDAR, REPORT";

/// The dependencies of the DAV server.
pub struct Context {
    /// The calendar service, which also provides the directory and the stores.
    pub planner: Arc<Planner>,
    pub shared: Shared,
}

impl Deref for Context {
    type Target = Arc<Planner>;

    fn deref(&self) -> &Arc<Planner> {
        &self.planner
    }
}

/// The state that all requests share.
#[derive(Default)]
pub struct Shared {
    seen: mounts::Seen,
    downloads: published::Downloads,
}

/// A parsed request.
struct Call {
    viewer: Viewer,
    path: Path,
    /// The URI that the client requested, if it is outside `/dav/`.
    asked: Option<Uri>,
    headers: Headers,
    /// The media type of the body.
    kind: String,
    body: Bytes,
}

/// Returns the router for `/dav/` and the well-known URIs. A caller that forwards a request from
/// another path must put the original [`Uri`] into the request's extensions.
pub fn router(context: Arc<Context>) -> Router {
    Router::new()
        .route("/.well-known/caldav", any(found))
        .route("/.well-known/carddav", any(found))
        .route("/dav", any(answer))
        .route("/dav/", any(answer))
        .route("/dav/{*path}", any(answer))
        .with_state(context)
}

/// Redirects without authentication, because some clients otherwise abandon discovery.
async fn found() -> Response {
    (StatusCode::MOVED_PERMANENTLY, [(header::LOCATION, "/dav/")]).into_response()
}

async fn answer(State(context): State<Arc<Context>>, request: Request) -> Response {
    let answered = tokio::time::timeout(ANSWER, context.handle(request)).await;
    let mut response = match answered {
        Ok(Ok(response)) => response,
        Ok(Err(fault)) => fault.into_response(),
        Err(_) => Fault::Later("it takes too long".to_owned()).into_response(),
    };
    response.headers_mut().insert("dav", HeaderValue::from_static(CLASSES));
    response
}

fn path_of(uri: &Uri) -> Result<Path, Fault> {
    Path::parse(uri.path()).map_err(|bad| match bad {
        crate::codec::BadPath::Elsewhere => Fault::Status(404),
        crate::codec::BadPath::Name => Fault::Status(400),
    })
}

fn headers_of(headers: &HeaderMap) -> Result<Headers, Fault> {
    Ok(Headers::read(headers.iter().map(|(name, value)| (name.as_str(), value.as_bytes())))?)
}

fn type_of(headers: &HeaderMap) -> String {
    let kind = headers.get(header::CONTENT_TYPE).and_then(|kind| kind.to_str().ok());
    let kind = kind.unwrap_or_default().split(';').next().unwrap_or_default();
    kind.trim().to_ascii_lowercase()
}

impl Context {
    async fn handle(self: &Arc<Self>, request: Request) -> Result<Response, Fault> {
        let (parts, body) = request.into_parts();
        if parts.method == Method::OPTIONS {
            let allowed = [(header::ALLOW, METHODS)];
            return Ok((StatusCode::OK, allowed).into_response());
        }
        if let Some(rest) = parts.uri.path().strip_prefix(published::BELOW) {
            return self.published(&parts.method, rest, &headers_of(&parts.headers)?).await;
        }
        let identity = parts.extensions.get::<Identity>().ok_or(Fault::WhoAreYou)?;
        if self.stores.level() < Ask::OBJECTS_LEVEL {
            let text = "some nodes run a program that knows no calendars: update them all";
            return Err(Fault::Later(text.to_owned()));
        }
        let headers = headers_of(&parts.headers)?;
        let method = parts.method.as_str();
        let limit = match method {
            "PUT" => posthouse_groupware::MAX_SIZE,
            _ => MAX_BODY,
        };
        let path = path_of(&parts.uri)?;
        // Other users' homes are reported as missing. Shared folders appear in the viewer's own
        // home.
        if path.owner().is_some_and(|owner| owner != identity.account.id.0) {
            return Err(Fault::Status(404));
        }
        let call = Call {
            viewer: Viewer::new(identity),
            path,
            asked: parts.extensions.get::<Uri>().cloned(),
            headers,
            kind: type_of(&parts.headers),
            body: read(&parts.headers, body, limit).await?,
        };
        match method {
            "PROPFIND" => self.find(call).await,
            "PROPPATCH" => self.patch(call).await,
            "REPORT" => self.report(call).await,
            "GET" | "HEAD" => self.get(call).await,
            "PUT" => self.put(call).await,
            "DELETE" => self.delete(call).await,
            "MKCALENDAR" | "MKCOL" => self.make(call, method == "MKCALENDAR").await,
            "MOVE" | "COPY" => self.relocate(call, method == "COPY").await,
            "POST" => self.post(call).await,
            _ => Err(Fault::Status(405)),
        }
    }
}

/// Reads the whole body. If `Content-Length` exceeds the limit, the request is rejected before the
/// body is read.
async fn read(headers: &HeaderMap, body: Body, limit: usize) -> Result<Bytes, Fault> {
    let length = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok());
    if length.and_then(|length| length.parse::<usize>().ok()).is_some_and(|length| length > limit) {
        return Err(Fault::TooLarge);
    }
    to_bytes(body, limit).await.map_err(|_| Fault::TooLarge)
}

/// Builds a 207 Multi-Status response.
fn multistatus(body: Vec<u8>) -> Response {
    let kind = [(header::CONTENT_TYPE, "application/xml; charset=utf-8")];
    (StatusCode::MULTI_STATUS, kind, body).into_response()
}
