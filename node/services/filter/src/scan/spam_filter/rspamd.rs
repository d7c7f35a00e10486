//! The `/checkv2` request of rspamd. It uses HTTP/1.0, so the response ends with the connection.

use serde::Deserialize;

use super::{ExternalScore, exchange};
use crate::scan::{ScanRequest, ScannerAddress, ScannerStream};

/// The default score at which rspamd marks a message as spam. The response does not include it.
const DEFAULT_SPAM_THRESHOLD: f64 = 6.0;

/// Removes control characters, so that a value cannot end its header line.
fn strip_control(text: &str) -> String {
    text.chars().filter(|c| !c.is_control()).collect()
}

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
    stream: Box<dyn ScannerStream>,
    request: &ScanRequest<'_>,
) -> Result<ExternalScore, String> {
    let mut head = format!(
        "POST /checkv2 HTTP/1.0\r\nHost: {}\r\nContent-Length: {}\r\nIP: {}\r\nHelo: {}\r\nFrom: {}\r\n",
        filter.address,
        request.message.len(),
        request.client,
        strip_control(request.helo),
        strip_control(request.sender),
    );
    if let Some(name) = request.client_name {
        head += &format!("Hostname: {}\r\n", strip_control(name));
    }
    for recipient in request.recipients {
        head += &format!("Rcpt: {}\r\n", strip_control(recipient));
    }
    let response = exchange(stream, &(head + "\r\n"), request.message).await?;
    let (first, json) = response.split_once("\r\n\r\n").ok_or("incomplete response")?;
    if first.split(' ').nth(1) != Some("200") {
        return Err(first.lines().next().unwrap_or_default().to_owned());
    }
    let RspamdResponse { action, score, required_score, symbols } =
        serde_json::from_str(json).map_err(|error| format!("malformed response: {error}"))?;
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
