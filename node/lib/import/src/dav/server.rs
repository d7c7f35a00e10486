//! Sends requests to one WebDAV server. The password is sent only to the scheme, host and port that
//! the administrator configured.

use base64::{Engine, engine::general_purpose::STANDARD};
use bytes::Bytes;
use posthouse_remote_storage::{
    Error, Fault,
    http::{Client, Request, Response, header},
};
use zeroize::Zeroizing;

use super::{
    DavAccount,
    answer::{self, Resource, encoded},
};
use crate::{Fetched, Trouble, text::crlf};

const MAX_REDIRECTIONS: usize = 5;
/// Maximum size of a response, in bytes.
const MAX_ANSWER: usize = 64 << 20;

pub(super) struct Server {
    client: Client,
    origin: String,
    user: String,
    authorization: header::HeaderValue,
}

fn trouble(error: Error) -> Trouble {
    match error.fault {
        Fault::Away => Trouble::Passing(error.to_string()),
        Fault::TooLarge => Trouble::Folder(error.what),
        _ => Trouble::Lasting(error.to_string()),
    }
}

impl Server {
    pub(super) fn new(origin: String, account: &DavAccount) -> Result<Self, Trouble> {
        let client = Client::new(&origin, account.fingerprint.as_deref()).map_err(trouble)?;
        let pair = Zeroizing::new(format!("{}:{}", account.user, *account.password));
        let value = Zeroizing::new(format!("Basic {}", STANDARD.encode(&*pair)));
        let mut authorization = header::HeaderValue::from_str(&value)
            .map_err(|_| Trouble::Lasting("The password cannot be sent".into()))?;
        authorization.set_sensitive(true);
        Ok(Self { client, origin, user: account.user.clone(), authorization })
    }

    pub(super) fn url(&self, path: &str) -> String {
        format!("{}{path}", self.origin)
    }

    /// Resolves `href` against `base` and returns the path. Fails if `href` refers to another
    /// origin.
    pub(super) fn path(&self, base: &str, href: &str) -> Result<String, Trouble> {
        let scheme = self.origin.split('/').next().unwrap_or_default();
        let href = if href.starts_with("//") { format!("{scheme}{href}") } else { href.to_owned() };
        let path = match answer::split(&href) {
            Some((origin, path)) if origin == self.origin => path.to_owned(),
            Some((origin, _)) => {
                let origin: String = origin.chars().filter(|c| !c.is_control()).take(200).collect();
                return Err(Trouble::Lasting(format!(
                    "{} refers to {origin}, and the password is not sent there. If that is the right server, enter its URL",
                    self.origin
                )));
            }
            None if href.starts_with('/') => href,
            None => format!("{}/{href}", base.rsplit_once('/').map_or("", |(folder, _)| folder)),
        };
        // Some servers leave spaces and non-ASCII characters unencoded.
        Ok(encoded(&path, b"%/-._~!$&'()*+,;=:@?"))
    }

    async fn send(
        &self,
        method: &str,
        href: &str,
        depth: &str,
        body: Bytes,
    ) -> Result<Response<Bytes>, Trouble> {
        let mut path = self.path("/", href)?;
        for _ in 0..=MAX_REDIRECTIONS {
            let request = Request::builder()
                .method(method)
                .uri(&path)
                .header(header::AUTHORIZATION, self.authorization.clone())
                .header(header::CONTENT_TYPE, "application/xml; charset=utf-8")
                .header("depth", depth)
                .body(body.clone())
                .map_err(|error| Trouble::Folder(format!("Its address cannot be used: {error}")))?;
            let answer = self.client.send(request, MAX_ANSWER).await.map_err(trouble)?;
            let location = answer.headers().get(header::LOCATION).and_then(|to| to.to_str().ok());
            match (answer.status().as_u16(), location) {
                (301..=303 | 307 | 308, Some(to)) => path = self.path(&path, to)?,
                (401, _) => {
                    return Err(Trouble::Lasting(format!(
                        "{} does not let {} sign on. Check the name and the password, and that it takes Basic authentication",
                        self.origin, self.user
                    )));
                }
                (408 | 429 | 502..=504, _) => {
                    return Err(Trouble::Passing(format!(
                        "{} is busy: {}",
                        self.origin,
                        answer.status()
                    )));
                }
                _ => return Ok(answer),
            }
        }
        Err(Trouble::Folder("The server refers from one address to the next without end".into()))
    }

    /// Sends a PROPFIND or REPORT request and returns the resources in the response.
    pub(super) async fn ask(
        &self,
        method: &str,
        href: &str,
        depth: &str,
        body: String,
    ) -> Result<Vec<Resource>, Trouble> {
        let answer = self.send(method, href, depth, body.into()).await?;
        let why = match answer.status().as_u16() {
            207 => {
                match tokio::task::spawn_blocking(move || answer::resources(answer.body())).await {
                    Ok(Ok(found)) => return Ok(found),
                    Ok(Err(why)) => format!("The server's answer cannot be read: {why}"),
                    Err(error) => error.to_string(),
                }
            }
            403 => format!("{} may not read this. Give the right on the old server", self.user),
            404 => "The server has nothing there. Check the URL and the person's name".to_owned(),
            _ => format!("The server answers {}", answer.status()),
        };
        Err(Trouble::Folder(why))
    }

    /// Fetches one object.
    pub(super) async fn get(&self, path: &str) -> Result<Fetched, Trouble> {
        let answer = match self.send("GET", path, "0", Bytes::new()).await {
            Err(Trouble::Folder(why)) => return Ok(Fetched::Broken(why)),
            other => other?,
        };
        Ok(match answer.status().as_u16() {
            200 => Fetched::Bytes(crlf(answer.into_body())),
            404 | 410 => Fetched::Gone,
            _ => Fetched::Broken(format!("The server answers {}", answer.status())),
        })
    }
}
