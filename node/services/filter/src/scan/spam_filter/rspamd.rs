//! The `/checkv2` request of rspamd. It uses HTTP/1.0, so the response ends with the connection.

use serde::Deserialize;

use super::{ExternalScore, exchange};
use crate::scan::{ScanRequest, ScannerAddress, ScannerStream};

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
    score: f64,
    required_score: f64,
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
    for recipient in request.recipients {
        head += &format!("Rcpt: {}\r\n", strip_control(recipient));
    }
    let response = exchange(stream, &(head + "\r\n"), request.message).await?;
    let (first, json) = response.split_once("\r\n\r\n").ok_or("incomplete response")?;
    if first.split(' ').nth(1) != Some("200") {
        return Err(first.lines().next().unwrap_or_default().to_owned());
    }
    let RspamdResponse { score, required_score, symbols } =
        serde_json::from_str(json).map_err(|error| format!("malformed response: {error}"))?;
    let rules = symbols.into_iter().map(|(name, symbol)| (name, symbol.score));
    Ok(ExternalScore::scaled(score, required_score, rules.collect()))
}
