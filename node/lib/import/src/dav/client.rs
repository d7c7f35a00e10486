//! Sends requests to one WebDAV server. The password is sent only to the scheme, host and port that
//! the administrator configured.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use posthouse_net::percent::{AsciiSet, COMPONENT, utf8_percent_encode};
use posthouse_remote_storage::{
    StorageError, StorageErrorKind,
    http::{HttpClient, Request, Response, header},
};
use zeroize::Zeroizing;

use super::{
    DavAccount,
    multistatus::{self, DavResource},
};
use crate::{FetchResult, SourceError, text::object_to_crlf};

/// The characters to encode in a path with its query. Existing escapes stay as they are.
const PATH_AND_QUERY: &AsciiSet = &COMPONENT
    .remove(b'%')
    .remove(b'/')
    .remove(b'!')
    .remove(b'$')
    .remove(b'&')
    .remove(b'\'')
    .remove(b'(')
    .remove(b')')
    .remove(b'*')
    .remove(b'+')
    .remove(b',')
    .remove(b';')
    .remove(b'=')
    .remove(b':')
    .remove(b'@')
    .remove(b'?');

const MAX_REDIRECTS: usize = 5;
/// Maximum size of a response, in bytes.
const MAX_RESPONSE: usize = 64 << 20;

pub(super) struct DavClient {
    client: HttpClient,
    origin: String,
    user: String,
    authorization: header::HeaderValue,
}

fn to_source_error(error: StorageError) -> SourceError {
    match error.kind {
        StorageErrorKind::Unavailable => SourceError::Transient(error.to_string()),
        StorageErrorKind::TooLarge => SourceError::FolderUnreadable(error.message),
        _ => SourceError::Permanent(error.to_string()),
    }
}

impl DavClient {
    pub(super) fn new(origin: String, account: &DavAccount) -> Result<Self, SourceError> {
        let client =
            HttpClient::new(&origin, account.fingerprint.as_deref()).map_err(to_source_error)?;
        let client = client.with_older_ciphers(account.older_ciphers);
        let pair = Zeroizing::new(format!("{}:{}", account.user, *account.password));
        let value = Zeroizing::new(format!("Basic {}", STANDARD.encode(&*pair)));
        let mut authorization = header::HeaderValue::from_str(&value).map_err(|_| {
            SourceError::Permanent("The credentials cannot be sent in an HTTP header".into())
        })?;
        authorization.set_sensitive(true);
        Ok(Self { client, origin, user: account.user.clone(), authorization })
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("{}{path}", self.origin)
    }

    /// Resolves `href` against `base` and returns the path. Fails if `href` refers to another
    /// origin.
    pub(super) fn resolve(&self, base: &str, href: &str) -> Result<String, SourceError> {
        let scheme = self.origin.split('/').next().unwrap_or_default();
        let href = if href.starts_with("//") { format!("{scheme}{href}") } else { href.to_owned() };
        let path = match multistatus::split_url(&href) {
            Some((origin, path)) if origin == self.origin => path.to_owned(),
            Some((origin, _)) => {
                let origin: String = origin.chars().filter(|c| !c.is_control()).take(200).collect();
                return Err(SourceError::Permanent(format!(
                    "{} redirects to {origin}, and the password is not sent to a different \
                     server. If that is the correct server, enter its URL",
                    self.origin
                )));
            }
            None if href.starts_with('/') => href,
            None => format!("{}/{href}", base.rsplit_once('/').map_or("", |(folder, _)| folder)),
        };
        // Some servers leave spaces and non-ASCII characters unencoded.
        Ok(utf8_percent_encode(&path, PATH_AND_QUERY).to_string())
    }

    async fn send(
        &self,
        method: &str,
        href: &str,
        depth: &str,
        body: Bytes,
    ) -> Result<Response<Bytes>, SourceError> {
        let mut path = self.resolve("/", href)?;
        for _ in 0..=MAX_REDIRECTS {
            let request = Request::builder()
                .method(method)
                .uri(&path)
                .header(header::AUTHORIZATION, self.authorization.clone())
                .header(header::CONTENT_TYPE, "application/xml; charset=utf-8")
                .header("depth", depth)
                .body(body.clone())
                .map_err(|error| {
                    SourceError::FolderUnreadable(format!(
                        "The URL of the resource is invalid: {error}"
                    ))
                })?;
            let response =
                self.client.send(request, MAX_RESPONSE).await.map_err(to_source_error)?;
            let location = response.headers().get(header::LOCATION).and_then(|to| to.to_str().ok());
            match (response.status().as_u16(), location) {
                (301..=303 | 307 | 308, Some(to)) => path = self.resolve(&path, to)?,
                (401, _) => {
                    return Err(SourceError::Permanent(format!(
                        "{} rejected the login of {}. Check the user name and password, and that \
                         the server accepts Basic authentication",
                        self.origin, self.user
                    )));
                }
                (408 | 429 | 502..=504, _) => {
                    return Err(SourceError::Transient(format!(
                        "{} is temporarily unavailable: {}",
                        self.origin,
                        response.status()
                    )));
                }
                _ => return Ok(response),
            }
        }
        Err(SourceError::FolderUnreadable("The server sent too many redirects".into()))
    }

    /// Sends a PROPFIND or REPORT request and returns the resources in the response.
    pub(super) async fn multistatus(
        &self,
        method: &str,
        href: &str,
        depth: &str,
        body: String,
    ) -> Result<Vec<DavResource>, SourceError> {
        let response = self.send(method, href, depth, body.into()).await?;
        let reason = match response.status().as_u16() {
            207 => {
                match tokio::task::spawn_blocking(move || {
                    multistatus::parse_multistatus(response.body())
                })
                .await
                {
                    Ok(Ok(found)) => return Ok(found),
                    Ok(Err(reason)) => format!("The server's response cannot be parsed: {reason}"),
                    Err(error) => error.to_string(),
                }
            }
            403 => format!(
                "{} does not have read access. Grant the permission on the old server",
                self.user
            ),
            404 => "The resource was not found on the server. Check the URL and the user name"
                .to_owned(),
            _ => format!("The server responded with {}", response.status()),
        };
        Err(SourceError::FolderUnreadable(reason))
    }

    /// Fetches one object.
    pub(super) async fn get(&self, path: &str) -> Result<FetchResult, SourceError> {
        let response = match self.send("GET", path, "0", Bytes::new()).await {
            Err(SourceError::FolderUnreadable(reason)) => {
                return Ok(FetchResult::Unreadable(reason));
            }
            other => other?,
        };
        Ok(match response.status().as_u16() {
            200 => FetchResult::Bytes(object_to_crlf(response.into_body())),
            404 | 410 => FetchResult::Gone,
            _ => {
                FetchResult::Unreadable(format!("The server responded with {}", response.status()))
            }
        })
    }
}
