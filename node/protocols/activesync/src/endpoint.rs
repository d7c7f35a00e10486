//! The HTTP endpoint (MS-ASHTTP): reads a request, checks its device and encodes the response.

use std::{net::IpAddr, sync::Arc};

use axum::{
    Router,
    body::Body,
    extract::{Request, State},
    http::{HeaderName, HeaderValue, Method, StatusCode, header},
    response::{IntoResponse, Response},
};
use posthouse_auth::Identity;
use posthouse_devices::DeviceId;
use posthouse_directory::key;
use posthouse_items::ItemSession;

use crate::{
    ActiveSync, admission,
    commands::{self, Reply},
    diagnostics::{self, Exchange},
    error::{Error, Result, status},
    remote_wipe,
    request_line::{Command, RequestLine, Version},
    session::Session,
    wbxml::{self, DecodeError, Element},
};

const WBXML: &str = "application/vnd.ms-sync.wbxml";
const MULTIPART: &str = "application/vnd.ms-sync.multipart";
const CHALLENGE: &str = "Basic realm=\"Posthouse\", charset=\"UTF-8\"";
/// The version of Exchange whose protocol the server speaks.
const SERVER_VERSION: &str = "15.1";
const RETRY_AFTER_SECONDS: u32 = 30;
/// The size limit of a request, in addition to the message that it may carry.
const MAX_BODY: usize = 1 << 20;

/// Returns a router that serves every path, so the caller decides where it is mounted. Requests
/// must carry the client's [`IpAddr`] as an extension, and an [`Identity`] if they are
/// authenticated. The router limits the size of bodies itself.
pub fn router(server: Arc<ActiveSync>) -> Router {
    Router::new().fallback(serve).with_state(server)
}

async fn serve(State(server): State<Arc<ActiveSync>>, request: Request) -> Response {
    let (mut parts, body) = request.into_parts();
    if let Some(device) = remote_wipe::without_login(&server.devices, &parts) {
        // Unboxed, this future would enlarge every waiting Ping.
        return Box::pin(device.respond(&server.devices, body)).await;
    }
    let (identity, client) =
        (parts.extensions.remove::<Identity>(), parts.extensions.remove::<IpAddr>());
    let mut response = match (identity.zip(client), &parts.method) {
        _ if !server.directory.flag(key::ACTIVESYNC_ENABLED) => http_error(StatusCode::FORBIDDEN),
        (None, _) => http_error(StatusCode::UNAUTHORIZED),
        (_, &Method::OPTIONS) => capabilities(),
        (Some((identity, client)), &Method::POST) => {
            match RequestLine::parse(parts.uri.query().unwrap_or_default(), &parts.headers) {
                Ok(line) => {
                    // The headers refer to the connection's read buffer, which a Ping must not keep.
                    drop(parts);
                    let (service, DeviceId(salt)) =
                        (server.items.clone(), DeviceId::from_client_id(&line.device_id));
                    let items = ItemSession { service, identity, client, salt };
                    post(Session { server, items, line, is_quarantined: false }, body).await
                }
                Err(error) => encode(error_reply(Command::Sync, error)),
            }
        }
        _ => (StatusCode::METHOD_NOT_ALLOWED, [(header::ALLOW, "OPTIONS,POST")]).into_response(),
    };
    let name = HeaderName::from_static("ms-server-activesync");
    response.headers_mut().insert(name, HeaderValue::from_static(SERVER_VERSION));
    response
}

fn capabilities() -> Response {
    let commands: Vec<_> = Command::ALL.iter().map(|command| command.name()).collect();
    let fields = [
        ("allow", "OPTIONS,POST"),
        ("ms-asprotocolversions", Version::ANNOUNCED),
        ("ms-asprotocolcommands", &commands.join(",")),
        // Nine uses version 16.1 only with a server that has this field, as Exchange does.
        ("x-aspnet-version", "4.0.30319"),
    ];
    fields.into_response()
}

async fn post(mut session: Session, body: Body) -> Response {
    let clock = session.server.env.clock.clone();
    let started = clock.monotonic();
    let mut request = None;
    let result = async {
        // The body is read first, so that the connection remains usable after a refusal.
        let decoded = Box::pin(read_body(&session, body)).await;
        Box::pin(admission::check(&mut session)).await?;
        request = decoded?;
        commands::dispatch(&session, request.as_ref()).await
    };
    let result = result.await;
    let command = session.line.command;
    if let Err(Error::Unavailable(reason) | Error::Conversion(reason)) = &result {
        tracing::warn!(target: "warning", user = %session.account().name, command = command.name(), reason,
            "cannot execute an ActiveSync request");
    }
    let reply = result.or_else(|error| error_reply(command, error));
    let exchange = Exchange {
        request: request.as_ref(),
        response: if let Ok(Reply::Document(document)) = &reply { Some(document) } else { None },
        status: reply.as_ref().err().copied().unwrap_or(StatusCode::OK),
        duration: clock.monotonic().saturating_sub(started),
    };
    diagnostics::record(&session, &exchange);
    metrics::counter!("posthouse_activesync_requests_total", "command" => command.name())
        .increment(1);
    encode(reply)
}

async fn read_body(session: &Session, body: Body) -> Result<Option<Element>> {
    use Command::*;
    let command = session.line.command;
    let message = match command {
        SendMail | SmartReply | SmartForward | Sync => {
            session.server.directory.integer(key::MESSAGE_SIZE_LIMIT)
        }
        _ => 0,
    };
    let limit = usize::try_from(message).unwrap_or(0) + MAX_BODY;
    let bytes = posthouse_memory::receive(body.into_data_stream(), limit).await;
    let bytes = bytes.map_err(|_| Error::Status(status::INVALID_CONTENT))?;
    if bytes.is_empty() {
        return Ok(None);
    }
    match wbxml::decode(bytes) {
        Ok(root) if root.tag == command.root() => Ok(Some(root)),
        Err(DecodeError::Malformed) => Err(Error::Status(status::INVALID_WBXML)),
        _ => Err(Error::Malformed),
    }
}

/// Converts an error into a document with a common status code, or else into an HTTP status.
fn error_reply(command: Command, error: Error) -> Result<Reply, StatusCode> {
    let code = match error {
        Error::Http(status) => return Err(status),
        Error::Unavailable(_) => return Err(StatusCode::SERVICE_UNAVAILABLE),
        Error::Status(code) => code,
        Error::Malformed => status::INVALID_XML,
        Error::Conversion(_) => status::INVALID_CONTENT,
        Error::NoSuchFolder | Error::NoSuchItem => status::ITEM_NOT_FOUND,
        Error::FolderExists | Error::Conflict => status::SERVER_ERROR_RETRY_LATER,
        Error::OverQuota => status::MAILBOX_QUOTA_EXCEEDED,
        Error::Denied => status::ACCESS_DENIED,
    };
    Ok(Reply::Document(command.root().of([command.status().text(code)])))
}

fn encode(reply: Result<Reply, StatusCode>) -> Response {
    match reply {
        Ok(Reply::Empty) => StatusCode::OK.into_response(),
        Ok(Reply::Document(root)) => {
            ([(header::CONTENT_TYPE, WBXML)], wbxml::encode(&root)).into_response()
        }
        Ok(Reply::Multipart(parts)) => ([(header::CONTENT_TYPE, MULTIPART)], parts).into_response(),
        Err(status) => http_error(status),
    }
}

fn http_error(status: StatusCode) -> Response {
    let mut response = status.into_response();
    match status {
        StatusCode::UNAUTHORIZED => response
            .headers_mut()
            .insert(header::WWW_AUTHENTICATE, HeaderValue::from_static(CHALLENGE)),
        StatusCode::SERVICE_UNAVAILABLE => {
            response.headers_mut().insert(header::RETRY_AFTER, RETRY_AFTER_SECONDS.into())
        }
        _ => None,
    };
    response
}
