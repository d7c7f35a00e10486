//! Downloads and parses an Internet calendar, within limits and from permitted addresses only.

use std::net::{IpAddr, SocketAddr};

use bytes::Bytes;
use hyper::{
    Response, StatusCode,
    header::{self, HeaderName},
};
use posthouse_calendar::CalendarError;
use posthouse_directory::{key, parse_networks};
use posthouse_filter::public_host::{ip_literal, public_addresses};
use posthouse_groupware::{
    InvalidObjectError, TimeZones,
    feed::{self, Feed},
};
use posthouse_import::text_file;
use posthouse_text::Encoding;

use crate::{
    FeedError, InternetCalendars,
    browser::{self, Session},
    feed_url::FeedUrl,
    subscription::Validators,
};

pub(crate) const MAX_SIZE: usize = 10 << 20;
pub(crate) const MAX_EVENTS: usize = 10_000;
const MAX_REDIRECTS: usize = 5;
/// Longer validators are ignored, because they are stored.
const MAX_VALIDATOR_LENGTH: usize = 256;

/// A version of an Internet calendar.
pub(crate) struct Download {
    pub(crate) feed: Feed,
    pub(crate) validators: Validators,
}

impl InternetCalendars {
    /// Returns `None` if the calendar is still the version that `known` identifies.
    pub(crate) async fn download(
        &self,
        url: &FeedUrl,
        known: &Validators,
    ) -> Result<Option<Download>, FeedError> {
        let response = tokio::time::timeout(self.timeout, self.fetch(url.clone(), known)).await;
        let response = response.map_err(|_| FeedError::Timeout)??;
        match response.status() {
            StatusCode::OK => {}
            StatusCode::NOT_MODIFIED if *known != Validators::default() => return Ok(None),
            StatusCode::UNAUTHORIZED | StatusCode::FORBIDDEN => {
                return Err(FeedError::AccessDenied);
            }
            StatusCode::NOT_FOUND | StatusCode::GONE => return Err(FeedError::NotFound),
            other => return Err(FeedError::Status(other.as_u16())),
        }
        let validators = Validators {
            etag: validator(&response, header::ETAG),
            last_modified: validator(&response, header::LAST_MODIFIED),
        };
        let host = url.host().to_owned();
        let parsed = self.calendar.compute(false, move |service| {
            Ok::<_, CalendarError>(parse(&response, &host, &service.zones, service.now()))
        });
        let feed = parsed.await.map_err(|_| FeedError::NotStored)??;
        Ok(Some(Download { feed, validators }))
    }

    /// Follows redirects, and checks the address of each.
    async fn fetch(
        &self,
        mut url: FeedUrl,
        known: &Validators,
    ) -> Result<Response<Bytes>, FeedError> {
        let mut session = Session::default();
        for _ in 0..=MAX_REDIRECTS {
            let response = self.fetch_once(&url, known, &session).await?;
            if !matches!(response.status().as_u16(), 301 | 302 | 303 | 307 | 308) {
                return Ok(response);
            }
            session.keep_cookies(url.host(), response.headers());
            let location = response.headers().get(header::LOCATION);
            let location = location.and_then(|value| str::from_utf8(value.as_bytes()).ok());
            url = location.and_then(|target| url.redirected(target)).ok_or(FeedError::Redirect)?;
        }
        Err(FeedError::Redirect)
    }

    async fn fetch_once(
        &self,
        url: &FeedUrl,
        known: &Validators,
        session: &Session,
    ) -> Result<Response<Bytes>, FeedError> {
        let mut request = session.add_headers(url.host(), url.request());
        if let Some(etag) = &known.etag {
            request = request.header(header::IF_NONE_MATCH, etag);
        }
        if let Some(date) = &known.last_modified {
            request = request.header(header::IF_MODIFIED_SINCE, date);
        }
        let request = request.body(String::new()).map_err(|_| FeedError::InvalidUrl)?;
        let addresses = self.permitted_addresses(url.host()).await?;
        let addresses = addresses.into_iter().map(|one| SocketAddr::new(one, url.port())).collect();
        self.transport.send(addresses, request).await
    }

    /// Resolves a host once, and returns those of its addresses that the administrator has allowed,
    /// or else the public ones.
    async fn permitted_addresses(&self, host: &str) -> Result<Vec<IpAddr>, FeedError> {
        let found = match ip_literal(host) {
            Some(address) => vec![address],
            None => self.transport.resolve(host.to_owned()).await,
        };
        if found.is_empty() {
            return Err(FeedError::UnknownHost);
        }
        let directory = &self.calendar.directory;
        let allowed = directory.text(key::INTERNET_CALENDAR_NETWORKS);
        let allowed = parse_networks(&allowed).unwrap_or_default();
        let mut permitted = found.clone();
        permitted.retain(|one| allowed.iter().any(|network| network.contains(&one.to_canonical())));
        if permitted.is_empty() {
            let found = &found;
            let resolve = |name: String| async move {
                if name == host { found.clone() } else { self.transport.resolve(name).await }
            };
            permitted = public_addresses(directory, &self.calendar.host, host, resolve).await;
        }
        if permitted.is_empty() { Err(FeedError::InternalAddress) } else { Ok(permitted) }
    }
}

fn validator(response: &Response<Bytes>, name: HeaderName) -> Option<String> {
    let value = response.headers().get(name)?.to_str().ok()?;
    (value.len() <= MAX_VALIDATOR_LENGTH).then(|| value.to_owned())
}

/// Returns the charset in Content-Type. Web servers add a default there without looking at the
/// file, so it does not apply to valid UTF-8.
fn declared_charset(response: &Response<Bytes>, body: &[u8]) -> Option<&'static Encoding> {
    let content_type = response.headers().get(header::CONTENT_TYPE)?.to_str().ok()?.to_lowercase();
    let name = content_type.split_once("charset=")?.1.split(';').next()?.trim_matches(['"', ' ']);
    posthouse_text::charset(name).ok().filter(|_| str::from_utf8(body).is_err())
}

fn parse(
    response: &Response<Bytes>,
    host: &str,
    zones: &TimeZones,
    now: i64,
) -> Result<Feed, FeedError> {
    let body = browser::decompress(response.body())?;
    let file = text_file::read(&body, declared_charset(response, &body), host);
    let text = file.map_err(|_| FeedError::NotCalendar)?.text;
    if feed::count_events(text.as_bytes()) > MAX_EVENTS {
        return Err(FeedError::TooManyEvents);
    }
    let feed = feed::read(text.as_bytes(), zones, now).map_err(|error| match error {
        InvalidObjectError::Truncated(_) => FeedError::Incomplete,
        InvalidObjectError::TooLarge | InvalidObjectError::TooManyLines => FeedError::TooLarge,
        _ => FeedError::NotCalendar,
    })?;
    match feed.events.len() {
        // An empty calendar is valid, but one that has become unreadable must not erase the events.
        0 if feed.skipped > 0 => Err(FeedError::NoReadableEvent),
        0..=MAX_EVENTS => Ok(feed),
        _ => Err(FeedError::TooManyEvents),
    }
}
