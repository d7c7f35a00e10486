//! The `/checkv2` request of rspamd.

use bytes::Bytes;
use http_body_util::Full;
use hyper::{Request, StatusCode};
use posthouse_net::{Stream, http};
use serde::Deserialize;

use super::{ExternalScore, MAX_RESPONSE};
use crate::scan::{ScanRequest, ScannerAddress};

/// The default score at which rspamd marks a message as spam. The response does not include it.
const DEFAULT_SPAM_THRESHOLD: f64 = 6.0;

#[derive(Deserialize)]
struct Symbol {
    #[serde(default)]
    score: f64,
}

#[derive(Deserialize)]
struct RspamdResponse {
    #[serde(default)]
    action: String,
    score: f64,
    /// The score at which rspamd rejects a message. It is null if that action is disabled.
    required_score: Option<f64>,
    #[serde(default)]
    symbols: std::collections::BTreeMap<String, Symbol>,
}

pub(super) async fn query(
    filter: &ScannerAddress,
    stream: Box<dyn Stream>,
    request: &ScanRequest<'_>,
) -> Result<ExternalScore, String> {
    let client = request.client.to_string();
    let fields = [
        ("Host", &*filter.address),
        ("IP", &*client),
        ("Helo", request.helo),
        ("From", request.sender),
    ];
    let name = request.client_name.map(|name| ("Hostname", name));
    let recipients = request.recipients.iter().map(|recipient| ("Rcpt", recipient.as_str()));
    let mut post = Request::post("/checkv2");
    for (name, value) in fields.into_iter().chain(name).chain(recipients) {
        // An invalid value would fail the request, with which a sender could evade the filter.
        // Only a value that is given as bytes may be more than ASCII.
        post = post.header(name, value.replace(char::is_control, "").into_bytes());
    }
    let message = Full::new(Bytes::copy_from_slice(request.message));
    let post = post.body(message).map_err(|error| error.to_string())?;
    let exchange = async {
        let response = http::handshake(stream).await?.send_request(post).await?;
        http::read_body(response, MAX_RESPONSE, None).await
    };
    let response = exchange.await.map_err(|error| error.to_string())?;
    if response.status() != StatusCode::OK {
        return Err(format!("HTTP status {}", response.status()));
    }
    parse_response(response.body())
}

pub(crate) fn parse_response(json: &[u8]) -> Result<ExternalScore, String> {
    let RspamdResponse { action, score, required_score, symbols } =
        serde_json::from_slice(json).map_err(|error| format!("malformed response: {error}"))?;
    let rules = symbols.into_iter().map(|(name, symbol)| (name, symbol.score));
    let is_spam = match action.as_str() {
        "add header" | "rewrite subject" | "reject" | "quarantine" | "discard" => true,
        // Greylisting and rate limits replace the action that the score would have selected.
        "soft reject" => score >= DEFAULT_SPAM_THRESHOLD,
        _ => false,
    };
    // The score of other mail counts for less, because the built-in checks score many of the same
    // properties again.
    let threshold = required_score.filter(|_| !is_spam).unwrap_or(DEFAULT_SPAM_THRESHOLD);
    Ok(ExternalScore::scaled(is_spam, score, threshold, rules.collect()))
}
