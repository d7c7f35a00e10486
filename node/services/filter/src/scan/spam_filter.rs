//! Clients for external spam filters: rspamd over HTTP, and SpamAssassin over the spamd protocol.

use serde::Deserialize;
use tokio::{
    io::{AsyncReadExt, AsyncWriteExt},
    time::{Instant, timeout_at},
};

use super::{ScanRequest, ScannerAddress, ScannerProtocol, ScannerStream};
use crate::spam_score::Points;

/// Maximum size of a response, in bytes.
const MAX_RESPONSE: u64 = 1 << 20;
/// Maximum number of rule names that are kept.
const MAX_RULES: usize = 5;

/// The result of an external spam filter.
#[derive(Clone, Debug, PartialEq)]
pub struct ExternalScore {
    /// The score, scaled so that the filter's spam threshold corresponds to
    /// [`crate::spam_score::JUNK_THRESHOLD`].
    pub points: Points,
    /// The names of the rules that contributed most.
    pub rules: Vec<String>,
}

impl ExternalScore {
    fn scaled(points: f64, threshold: f64, mut rules: Vec<(String, f64)>) -> Self {
        let share = if threshold > 0.0 { points / threshold } else { 0.0 };
        rules.sort_by(|a, b| b.1.total_cmp(&a.1));
        let top_rules = rules.into_iter().filter(|(_, points)| *points > 0.0).take(MAX_RULES);
        let points =
            (share * f64::from(crate::spam_score::JUNK_THRESHOLD)).clamp(-1_000.0, 1_000.0);
        Self { points: points.round() as Points, rules: top_rules.map(|(name, _)| name).collect() }
    }
}

/// Connects to the filter and requests a score, with a timeout at `deadline`.
pub async fn external_score(
    filter: &ScannerAddress,
    request: &ScanRequest<'_>,
    deadline: Instant,
) -> Result<ExternalScore, String> {
    let pending = async { query(filter, filter.connect().await?, request).await };
    timeout_at(deadline, pending).await.unwrap_or_else(|_| Err("it takes too long".to_owned()))
}

/// Requests a score over an open connection to a filter.
pub(crate) async fn query(
    filter: &ScannerAddress,
    stream: Box<dyn ScannerStream>,
    request: &ScanRequest<'_>,
) -> Result<ExternalScore, String> {
    match filter.protocol {
        ScannerProtocol::Rspamd => rspamd(filter, stream, request).await,
        ScannerProtocol::Spamd => spamd(stream, request).await,
        _ => Err("it does not rate mail".to_owned()),
    }
}

async fn exchange(
    mut stream: Box<dyn ScannerStream>,
    head: &str,
    message: &[u8],
) -> Result<String, String> {
    let io_error = |error: std::io::Error| error.to_string();
    stream.write_all(head.as_bytes()).await.map_err(io_error)?;
    stream.write_all(message).await.map_err(io_error)?;
    stream.flush().await.map_err(io_error)?;
    let mut response = Vec::new();
    stream.take(MAX_RESPONSE).read_to_end(&mut response).await.map_err(io_error)?;
    Ok(String::from_utf8_lossy(&response).into_owned())
}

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

async fn rspamd(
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
    let (first, json) = response.split_once("\r\n\r\n").ok_or("its answer is not complete")?;
    if first.split(' ').nth(1) != Some("200") {
        return Err(first.lines().next().unwrap_or_default().to_owned());
    }
    let RspamdResponse { score, required_score, symbols } = serde_json::from_str(json)
        .map_err(|error| format!("its answer cannot be read: {error}"))?;
    let rules = symbols.into_iter().map(|(name, symbol)| (name, symbol.score));
    Ok(ExternalScore::scaled(score, required_score, rules.collect()))
}

async fn spamd(
    stream: Box<dyn ScannerStream>,
    request: &ScanRequest<'_>,
) -> Result<ExternalScore, String> {
    let head = format!("SYMBOLS SPAMC/1.5\r\nContent-length: {}\r\n\r\n", request.message.len());
    let response = exchange(stream, &head, request.message).await?;
    parse_spamd_response(&response)
        .ok_or_else(|| response.lines().next().unwrap_or("it says nothing").to_owned())
}

/// Parses `Spam: True ; 7.5 / 5.0`, and the rule names that follow the blank line.
fn parse_spamd_response(response: &str) -> Option<ExternalScore> {
    let (head, body) = response.split_once("\r\n\r\n")?;
    head.lines().next()?.contains(" 0 ").then_some(())?;
    let (_, scores) = head.lines().find_map(|line| line.strip_prefix("Spam: "))?.split_once(';')?;
    let (points, threshold) = scores.split_once('/')?;
    let names = body.trim().split(',').map(str::trim).filter(|name| !name.is_empty());
    let rules = names.map(|name| (name.to_owned(), 1.0)).collect();
    Some(ExternalScore::scaled(points.trim().parse().ok()?, threshold.trim().parse().ok()?, rules))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn spamd_score_is_scaled_by_its_threshold() {
        let response = "SPAMD/1.1 0 EX_OK\r\nContent-length: 9\r\nSpam: True ; 7.5 / 5.0\r\n\r\nBAYES_99,GTUBE\r\n";
        let score = parse_spamd_response(response).unwrap();
        assert_eq!((score.points, score.rules.len()), (90, 2));
        assert_eq!(parse_spamd_response("SPAMD/1.1 76 Bad header line\r\n\r\n"), None);
        assert_eq!(parse_spamd_response(""), None);
    }
}
