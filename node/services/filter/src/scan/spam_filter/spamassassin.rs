//! The `SYMBOLS` request of spamd, the SpamAssassin daemon.

use posthouse_net::Stream;
use tokio::io::{AsyncReadExt, AsyncWriteExt};

use super::{ExternalScore, MAX_RESPONSE};
use crate::scan::ScanRequest;

pub(super) async fn query(
    mut stream: Box<dyn Stream>,
    request: &ScanRequest<'_>,
) -> Result<ExternalScore, String> {
    let head = format!("SYMBOLS SPAMC/1.5\r\nContent-length: {}\r\n\r\n", request.message.len());
    let io_error = |error: std::io::Error| error.to_string();
    stream.write_all(head.as_bytes()).await.map_err(io_error)?;
    stream.write_all(request.message).await.map_err(io_error)?;
    stream.flush().await.map_err(io_error)?;
    let mut response = Vec::new();
    stream.take(MAX_RESPONSE as u64).read_to_end(&mut response).await.map_err(io_error)?;
    let response = String::from_utf8_lossy(&response);
    parse_spamd_response(&response)
        .ok_or_else(|| response.lines().next().unwrap_or("empty response").to_owned())
}

/// Parses `Spam: True ; 7.5 / 5.0`, and the rule names that follow the blank line.
fn parse_spamd_response(response: &str) -> Option<ExternalScore> {
    let (head, body) = response.split_once("\r\n\r\n")?;
    head.lines().next()?.contains(" 0 ").then_some(())?;
    let (verdict, scores) =
        head.lines().find_map(|line| line.strip_prefix("Spam: "))?.split_once(';')?;
    let (points, threshold) = scores.split_once('/')?;
    let names = body.trim().split(',').map(str::trim).filter(|name| !name.is_empty());
    let rules = names.map(|name| (name.to_owned(), 1.0)).collect();
    let (points, threshold) = (points.trim().parse().ok()?, threshold.trim().parse().ok()?);
    let is_spam = ["true", "yes"].iter().any(|word| verdict.trim().eq_ignore_ascii_case(word));
    Some(ExternalScore::scaled(is_spam, points, threshold, rules))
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
