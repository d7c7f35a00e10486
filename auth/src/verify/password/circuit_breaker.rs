//! Circuit breakers for domain controllers. An unresponsive controller is skipped and probed
//! periodically, so that logins do not wait for it.

use std::{collections::HashSet, future::Future, sync::Arc};

use parking_lot::Mutex;
use posthouse_cluster::Backoff;
use posthouse_sources::Controller;

/// The delays before the probes.
const PROBE_BACKOFF: Backoff = Backoff::from_secs(1, 8);
/// The number of failed probes after which the breaker closes anyway, so that logins try the
/// controller again. Reaching it takes about an hour.
const MAX_PROBES: u32 = 450;
/// The maximum number of open breakers.
const MAX_OPEN: usize = 256;

/// The controllers whose circuit breakers are open.
#[derive(Clone, Default)]
pub(super) struct CircuitBreakers(Arc<Mutex<HashSet<Controller>>>);

impl CircuitBreakers {
    pub(super) fn is_open(&self, controller: &Controller) -> bool {
        self.0.lock().contains(controller)
    }

    /// Opens the breaker for a controller, so that logins skip the controller until `probe`
    /// succeeds.
    pub(super) fn open<F, Fut>(&self, controller: &Controller, probe: F)
    where
        F: Fn() -> Fut + Send + 'static,
        Fut: Future<Output = bool> + Send,
    {
        {
            let mut open = self.0.lock();
            if open.len() >= MAX_OPEN || !open.insert(controller.clone()) {
                return;
            }
        }
        tracing::warn!(target: "warning", %controller,
            "domain controller not responding; temporarily skipped");
        let (breakers, controller) = (Arc::downgrade(&self.0), controller.clone());
        tokio::spawn(async move {
            for probes in 0..MAX_PROBES {
                tokio::time::sleep(PROBE_BACKOFF.delay(probes)).await;
                if breakers.strong_count() == 0 || probe().await {
                    break;
                }
            }
            if let Some(open) = breakers.upgrade() {
                open.lock().remove(&controller);
                tracing::info!(target: "operation", %controller, "domain controller back in use");
            }
        });
    }
}
