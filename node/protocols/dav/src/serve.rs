//! Answers over the mailbox store: who may do what, and what it leads to.
//!
//! The listener and the sign-on are somebody else's. What comes here carries an [`Identity`], or is asked for one.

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

/// Longest time until an answer starts.
const ANSWER: Duration = Duration::from_secs(120);
/// What clients can expect (RFC 4791 §5.1, 6352 §6.1, 6638 §2). DAVx5 looks for a principal by it.
const CLASSES: &str = "1, 3, access-control, calendar-access, calendar-auto-schedule, \
                       addressbook, extended-mkcol, calendarserver-sharing";
const METHODS: &str = "OPTIONS, GET, HEAD, PUT, DELETE, POST, COPY, MOVE, PROPFIND, PROPPATCH, \
                       MKCOL, MKCALENDAR, REPORT";

/// What is needed of the rest of the node.
pub struct Context {
    /// Calendars and address books, and with them the directory and the stores.
    pub planner: Arc<Planner>,
    /// What all requests have in common.
    pub shared: Shared,
}

impl Deref for Context {
    type Target = Arc<Planner>;

    fn deref(&self) -> &Arc<Planner> {
        &self.planner
    }
}

/// What is remembered from one request to the next.
#[derive(Default)]
pub struct Shared {
    seen: mounts::Seen,
    downloads: published::Downloads,
}

/// A request, taken apart.
struct Call {
    viewer: Viewer,
    path: Path,
    /// What was asked for, where that is outside `/dav/`.
    asked: Option<Uri>,
    headers: Headers,
    /// Type of the body.
    kind: String,
    body: Bytes,
}

/// Everything below `/dav/`, and what leads there. Whoever sends a request here from another path puts that [`Uri`] into its extensions.
pub fn router(context: Arc<Context>) -> Router {
    Router::new()
        .route("/.well-known/caldav", any(found))
        .route("/.well-known/carddav", any(found))
        .route("/dav", any(answer))
        .route("/dav/", any(answer))
        .route("/dav/{*path}", any(answer))
        .with_state(context)
}

/// Also without a password: some programs give up otherwise.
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
        // the homes of others do not exist: what they share is in one's own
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

/// The whole body. One that is too large is refused before it came, where the client says so.
async fn read(headers: &HeaderMap, body: Body, limit: usize) -> Result<Bytes, Fault> {
    let length = headers.get(header::CONTENT_LENGTH).and_then(|length| length.to_str().ok());
    if length.and_then(|length| length.parse::<usize>().ok()).is_some_and(|length| length > limit) {
        return Err(Fault::TooLarge);
    }
    to_bytes(body, limit).await.map_err(|_| Fault::TooLarge)
}

/// A 207.
fn multistatus(body: Vec<u8>) -> Response {
    let kind = [(header::CONTENT_TYPE, "application/xml; charset=utf-8")];
    (StatusCode::MULTI_STATUS, kind, body).into_response()
}
