//! Clients for external spam filters: rspamd over HTTP, and SpamAssassin over the spamd protocol.

pub(crate) mod rspamd;
mod spamassassin;

use posthouse_net::Stream;
use tokio::time::{Instant, timeout_at};

use super::{ScanRequest, ScannerAddress, ScannerProtocol};
use crate::spam_score::{JUNK_THRESHOLD, Points};

/// Maximum size of a response, in bytes.
const MAX_RESPONSE: usize = 1 << 20;
/// Maximum number of rule names that are kept.
const MAX_RULES: usize = 5;

/// The result of an external spam filter.
#[derive(Clone, Debug, PartialEq)]
pub struct ExternalScore {
    /// The scaled score. It reaches [`JUNK_THRESHOLD`] if and only if the filter classifies the
    /// message as spam.
    pub points: Points,
    /// The names of the rules that contributed most.
    pub rules: Vec<String>,
}

impl ExternalScore {
    /// Scales `score` so that `threshold` corresponds to [`JUNK_THRESHOLD`]. If the score
    /// contradicts the filter's verdict, as it can after an allow or block list match, the verdict
    /// wins.
    fn scaled(is_spam: bool, score: f64, threshold: f64, mut rules: Vec<(String, f64)>) -> Self {
        let share = if threshold > 0.0 { score / threshold } else { 0.0 };
        let points = (share * f64::from(JUNK_THRESHOLD)).clamp(-1_000.0, 1_000.0).round() as Points;
        let points = match is_spam {
            true => points.max(JUNK_THRESHOLD),
            false if share > 1.0 => 0,
            false => points.min(JUNK_THRESHOLD - 1),
        };
        rules.sort_by(|a, b| b.1.total_cmp(&a.1));
        let top_rules = rules.into_iter().filter(|(_, points)| *points > 0.0).take(MAX_RULES);
        Self { points, rules: top_rules.map(|(name, _)| name).collect() }
    }
}

/// Connects to the filter and requests a score, with a timeout at `deadline`.
pub async fn external_score(
    filter: &ScannerAddress,
    request: &ScanRequest<'_>,
    deadline: Instant,
) -> Result<ExternalScore, String> {
    let pending = async { query(filter, filter.connect().await?, request).await };
    timeout_at(deadline, pending).await.unwrap_or_else(|_| Err("timed out".to_owned()))
}

/// Requests a score over an open connection to a filter.
pub(crate) async fn query(
    filter: &ScannerAddress,
    stream: Box<dyn Stream>,
    request: &ScanRequest<'_>,
) -> Result<ExternalScore, String> {
    match filter.protocol {
        ScannerProtocol::Rspamd => rspamd::query(filter, stream, request).await,
        ScannerProtocol::Spamd => spamassassin::query(stream, request).await,
        _ => Err("not a spam filter".to_owned()),
    }
}
