//! Logs the connections that are refused under the PROXY protocol, with a rate limit.

use std::{
    collections::HashMap,
    mem::{Discriminant, discriminant},
    time::Duration,
};

use parking_lot::Mutex;
use tokio::time::Instant;

use super::Endpoints;
use crate::proxy_header::ProxyError;

/// The minimum interval between two warnings with the same reason.
const INTERVAL: Duration = Duration::from_secs(60);

/// The log of one listener. Each reason has its own rate limit, so that a scanner cannot hide the
/// warning about a misconfigured proxy.
pub(super) struct RefusalLog {
    protocol: &'static str,
    last_warnings: Mutex<HashMap<Discriminant<ProxyError>, Instant>>,
}

impl RefusalLog {
    pub(super) fn new(protocol: &'static str) -> Self {
        Self { protocol, last_warnings: Mutex::default() }
    }

    pub(super) fn record(&self, endpoints: Endpoints, error: &ProxyError) {
        let (protocol, port) = (self.protocol, endpoints.local.port());
        let address = endpoints.remote.ip().to_canonical();
        // A TCP health check without a header connects and closes, which is not a fault.
        if !matches!(error, ProxyError::Closed(_)) && self.is_due(error) {
            tracing::warn!(target: "security", protocol, port, %address, "connection refused: {error}");
        } else {
            tracing::debug!(target: "debug", protocol, port, %address, "connection refused: {error}");
        }
    }

    fn is_due(&self, error: &ProxyError) -> bool {
        let mut last_warnings = self.last_warnings.lock();
        let reason = discriminant(error);
        let is_due = last_warnings.get(&reason).is_none_or(|last| last.elapsed() >= INTERVAL);
        if is_due {
            last_warnings.insert(reason, Instant::now());
        }
        is_due
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(start_paused = true)]
    async fn each_reason_is_logged_once_per_interval() {
        let log = RefusalLog::new("test");
        assert!(log.is_due(&ProxyError::Untrusted));
        assert!(!log.is_due(&ProxyError::Untrusted));
        assert!(log.is_due(&ProxyError::Version1));
        tokio::time::advance(INTERVAL).await;
        assert!(log.is_due(&ProxyError::Untrusted));
    }
}
