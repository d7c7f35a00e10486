//! What feed servers expect of a browser: its header fields, cookies and gzip.

use std::{borrow::Cow, collections::BTreeMap, io::Read};

use flate2::read::MultiGzDecoder;
use hyper::{HeaderMap, header, http::request::Builder};

use crate::{FeedError, download::MAX_SIZE};

/// Microsoft 365 sends a client to an error page unless it names a known browser.
const USER_AGENT: &str = "Mozilla/5.0 (X11; Linux x86_64) AppleWebKit/537.36 (KHTML, like Gecko) \
    Chrome/139.0.0.0 Safari/537.36 Posthouse";
const GZIP_MAGIC: &[u8] = b"\x1f\x8b";

/// The state of one download. Some servers set a cookie and then redirect to a page that needs it.
#[derive(Default)]
pub(crate) struct Session {
    /// The cookies by host and name. Only the host that set a cookie gets it back.
    cookies: BTreeMap<(String, String), String>,
}

impl Session {
    pub(crate) fn add_headers(&self, host: &str, request: Builder) -> Builder {
        let request = request
            .header(header::USER_AGENT, USER_AGENT)
            .header(header::ACCEPT, "text/calendar, */*;q=0.5")
            .header(header::ACCEPT_LANGUAGE, "en, *;q=0.5")
            .header(header::ACCEPT_ENCODING, "gzip");
        let own = self.cookies.iter().filter(|((owner, _), _)| owner == host);
        let own: Vec<String> = own.map(|((_, name), value)| format!("{name}={value}")).collect();
        if own.is_empty() { request } else { request.header(header::COOKIE, own.join("; ")) }
    }

    pub(crate) fn keep_cookies(&mut self, host: &str, response: &HeaderMap) {
        let fields = response.get_all(header::SET_COOKIE).iter();
        let pairs = fields.filter_map(|one| one.to_str().ok()?.split(';').next()?.split_once('='));
        for (name, value) in pairs {
            self.cookies.insert((host.to_owned(), name.trim().to_owned()), value.trim().to_owned());
        }
    }
}

/// Decompresses a body in gzip format. The content decides, because object stores often omit
/// `Content-Encoding`.
pub(crate) fn decompress(body: &[u8]) -> Result<Cow<'_, [u8]>, FeedError> {
    if !body.starts_with(GZIP_MAGIC) {
        return Ok(Cow::Borrowed(body));
    }
    let mut content = Vec::new();
    let mut limited = MultiGzDecoder::new(body).take(MAX_SIZE as u64 + 1);
    limited.read_to_end(&mut content).map_err(|_| FeedError::Incomplete)?;
    if content.len() > MAX_SIZE { Err(FeedError::TooLarge) } else { Ok(Cow::Owned(content)) }
}
