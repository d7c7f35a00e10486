//! The HTTP endpoint: reads a request, executes its operation and encodes the response.

use std::{net::IpAddr, sync::Arc};

use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    http::{Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_auth::Identity;
use posthouse_directory::{Directory, key};

use crate::{
    Ews,
    error::{Error, Result},
    operations::{self, Reply},
    people,
    session::Session,
    soap, trace,
    xml::{Element, ElementExt, Xml},
};

const CHALLENGE: &str = "Basic realm=\"Posthouse\", charset=\"UTF-8\"";
/// The size limit of a request, in addition to the message that it may carry.
const MAX_BODY: usize = 2 << 20;
/// A larger request is parsed on a blocking thread.
const MAX_INLINE_BYTES: usize = 128 << 10;

/// Returns a router that serves every path, so the caller decides where it is mounted. Requests
/// must carry the client's [`IpAddr`] as an extension, and an [`Identity`] if they are
/// authenticated. The router limits the size of bodies itself.
pub fn router(server: Arc<Ews>) -> Router {
    Router::new().fallback(serve).with_state(server)
}

pub(crate) fn is_enabled(directory: &Directory) -> bool {
    directory.flag(key::EWS_ENABLED)
}

async fn serve(State(server): State<Arc<Ews>>, request: Request) -> Response {
    let (mut parts, body) = request.into_parts();
    if !is_enabled(&server.items.directory) {
        let text = "Exchange Web Services are disabled on this server.\n";
        return (StatusCode::FORBIDDEN, text).into_response();
    }
    let (Some(identity), Some(client)) =
        (parts.extensions.remove::<Identity>(), parts.extensions.remove::<IpAddr>())
    else {
        return (StatusCode::UNAUTHORIZED, [(header::WWW_AUTHENTICATE, CHALLENGE)]).into_response();
    };
    let session = Session::new(server, identity, client);
    let user_agent = parts.headers.get(header::USER_AGENT).and_then(|agent| agent.to_str().ok());
    match parts.method {
        Method::POST => post(session, user_agent.unwrap_or_default(), body).await,
        Method::GET if parts.uri.path().to_ascii_lowercase().ends_with("/getuserphoto") => {
            people::photo_by_url(&session, parts.uri.query().unwrap_or_default()).await
        }
        // Clients check the URL and the password with this request.
        Method::GET | Method::HEAD => "Exchange Web Services\n".into_response(),
        _ => (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "GET, HEAD, POST")]).into_response(),
    }
}

async fn post(mut session: Session, user_agent: &str, body: Body) -> Response {
    let started = session.service.env.clock.monotonic();
    let envelope = match read_envelope(&session, body).await {
        Ok(envelope) => envelope,
        Err(error) => return fault(&session, &error),
    };
    session.header = envelope.child_named("Header").cloned();
    let request = match check_impersonation(&session).and(soap::operation(&envelope)) {
        Ok(request) => request,
        Err(error) => return fault(&session, &error),
    };
    let reply = operations::execute(&session, request).await;
    let response = if let Reply::Document(document) = &reply { Some(document) } else { None };
    let duration = session.service.env.clock.monotonic().saturating_sub(started);
    trace::record(&session, &trace::Exchange { user_agent, request, response, duration });
    let now = session.service.env.clock.now();
    session.sent.lock().drain(..).for_each(|request| session.service.answered.add(request, now));
    match reply {
        Reply::Document(document) => encode(document).into_response(),
        Reply::Stream(body) => {
            ([("content-type", soap::CONTENT_TYPE), ("x-accel-buffering", "no")], body)
                .into_response()
        }
    }
}

async fn read_envelope(session: &Session, body: Body) -> Result<Element> {
    let message = session.service.directory.integer(key::MESSAGE_SIZE_LIMIT);
    // Base64 with line breaks enlarges a message by less than half.
    let limit = usize::try_from(message + message / 2).unwrap_or(0) + MAX_BODY;
    let too_large = || format!("The request is incomplete or larger than {limit} bytes.");
    let bytes = posthouse_memory::receive(body.into_data_stream(), limit).await;
    let bytes = bytes.map_err(|_| Error::new("ErrorMessageSizeExceeded", too_large()))?;
    let is_small = bytes.len() <= MAX_INLINE_BYTES;
    let parse = move || Element::parse_up_to(&bytes, limit);
    let parsed = match is_small {
        true => parse(),
        false => session.service.env.blocking(parse).await.map_err(|_| Error::BUSY)?,
    };
    parsed.map_err(|error| Error::of("ErrorSchemaValidation", error.reason()))
}

/// Refuses a request in another user's name, which would otherwise act on the wrong mailbox.
fn check_impersonation(session: &Session) -> Result<()> {
    let header = session.header.as_ref();
    let Some(target) = header.and_then(|header| header.child_named("ExchangeImpersonation")) else {
        return Ok(());
    };
    let name = target.list("ConnectingSID").next().map(|id| id.text().trim().to_owned());
    match name.and_then(|name| session.account_named(&name)) == Some(session.account().id) {
        true => Ok(()),
        false => Err(Error::of("ErrorImpersonateUserDenied", "Impersonation is not supported.")),
    }
}

/// SOAP prescribes the status 500, after which Outlook asks its user for the password.
fn fault(session: &Session, error: &Error) -> Response {
    let fault = soap::fault(error);
    trace::record_fault(session, &fault);
    (StatusCode::BAD_REQUEST, encode(fault)).into_response()
}

fn encode(body: Xml) -> impl IntoResponse {
    ([(header::CONTENT_TYPE, soap::CONTENT_TYPE)], soap::document(body))
}
