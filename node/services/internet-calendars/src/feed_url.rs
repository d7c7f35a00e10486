//! The URL of an Internet calendar.

use base64::{Engine, engine::general_purpose::STANDARD};
use hyper::{Request, header, http::request::Builder};
use posthouse_net::percent;
use url::{Position, Url};

use crate::FeedError;

const MAX_LENGTH: usize = 4096;

/// A valid HTTP or HTTPS URL. This type holds a secret, so it must not implement `Debug`.
#[derive(Clone)]
pub(crate) struct FeedUrl(Url);

impl FeedUrl {
    /// Parses what a user has entered. `webcal` means HTTPS, so that a secret is never sent
    /// unencrypted unless the user asks for it.
    pub(crate) fn parse(text: &str) -> Result<Self, FeedError> {
        let (scheme, rest) = text.trim().split_once("://").ok_or(FeedError::InvalidUrl)?;
        let is_webcal = ["webcal", "webcals"].iter().any(|one| scheme.eq_ignore_ascii_case(one));
        let scheme = if is_webcal { "https" } else { scheme };
        Self::new(Url::parse(&format!("{scheme}://{rest}")).map_err(|_| FeedError::InvalidUrl)?)
    }

    fn new(mut url: Url) -> Result<Self, FeedError> {
        url.set_fragment(None);
        if !matches!(url.scheme(), "http" | "https") || url.as_str().len() > MAX_LENGTH {
            return Err(FeedError::InvalidUrl);
        }
        // Otherwise users could make the mail server talk to the SMTP or SSH port of any host.
        match url.port() {
            None | Some(80 | 443 | 1024..) => Ok(Self(url)),
            Some(_) => Err(FeedError::ReservedPort),
        }
    }

    /// Returns the target of a redirect, which must not downgrade HTTPS to HTTP.
    pub(crate) fn redirected(&self, location: &str) -> Option<Self> {
        let target = Self::new(self.0.join(location).ok()?).ok()?;
        (target.0.scheme() == "https" || self.0.scheme() == "http").then_some(target)
    }

    pub(crate) fn as_str(&self) -> &str {
        self.0.as_str()
    }

    /// Returns the host name, or an IP address in the form that the URL uses.
    pub(crate) fn host(&self) -> &str {
        self.0.host_str().unwrap_or_default()
    }

    pub(crate) fn port(&self) -> u16 {
        self.0.port_or_known_default().unwrap_or_default()
    }

    /// Starts a GET request with an absolute target. Credentials in the URL become Basic
    /// authentication. A redirect to another server drops them, because its URL has none.
    pub(crate) fn request(&self) -> Builder {
        let url = &self.0;
        let request = Request::get(format!("{}://{}", url.scheme(), &url[Position::BeforeHost..]));
        if url.username().is_empty() && url.password().is_none() {
            return request;
        }
        let password = percent::decode(url.password().unwrap_or_default());
        let credentials =
            STANDARD.encode(format!("{}:{password}", percent::decode(url.username())));
        request.header(header::AUTHORIZATION, format!("Basic {credentials}"))
    }
}
