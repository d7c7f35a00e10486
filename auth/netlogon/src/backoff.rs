//! Exponential backoff for failed domain controllers, so that logins do not each wait for a timeout
//! on the same controller.

use std::time::Duration;

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_cluster::Backoff;
use tokio::time::Instant;

use crate::DomainController;

const BACKOFF: Backoff = Backoff::from_secs(1, 8);
/// How long after its backoff a controller still counts as having failed.
const FAILURE_MEMORY: Duration = Duration::from_secs(45);
/// The maximum number of controllers that are tracked.
const MAX_CONTROLLERS: usize = 256;

struct BackoffEntry {
    until: Instant,
    retries: u32,
    reason: String,
}

/// The backoff state of the controllers that have failed.
#[derive(Default)]
pub(crate) struct ControllerBackoff(Mutex<Cache<DomainController, BackoffEntry, MAX_CONTROLLERS>>);

impl ControllerBackoff {
    /// Returns the last error of a controller that is currently in backoff.
    pub(crate) fn active_reason(
        &self,
        controller: &DomainController,
        now: Instant,
    ) -> Option<String> {
        let entries = self.0.lock();
        let entry = entries.get(controller).filter(|entry| entry.until > now);
        entry.map(|entry| entry.reason.clone())
    }

    /// Returns whether the controller has failed recently and has not responded since.
    pub(crate) fn has_failed(&self, controller: &DomainController, now: Instant) -> bool {
        self.0.lock().get(controller).is_some_and(|entry| now < entry.until + FAILURE_MEMORY)
    }

    pub(crate) fn record_failure(
        &self,
        controller: DomainController,
        reason: String,
        now: Instant,
    ) {
        let mut entries = self.0.lock();
        let retries = entries.get(&controller).map_or(0, |entry| entry.retries.saturating_add(1));
        entries.insert(
            controller,
            BackoffEntry { until: now + BACKOFF.delay(retries), retries, reason },
        );
    }

    pub(crate) fn reset(&self, controller: &DomainController) {
        self.0.lock().remove(controller);
    }

    pub(crate) fn reset_all(&self) {
        self.0.lock().clear();
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn backoff_grows_until_controller_responds() {
        let (backoff, controller) = (ControllerBackoff::default(), DomainController::new("dc1"));
        let mut now = Instant::now();
        let fail = |now| backoff.record_failure(controller.clone(), "gone".to_owned(), now);
        for delay in [1, 2, 4, 8, 8] {
            fail(now);
            let end = now + Duration::from_secs(delay);
            let before = end - Duration::from_millis(1);
            assert_eq!(
                backoff.active_reason(&controller, before).as_deref(),
                Some("gone"),
                "{delay}"
            );
            assert_eq!(backoff.active_reason(&controller, end), None, "{delay}");
            now = end;
        }
        fail(now);
        assert!(backoff.has_failed(&controller, now));
        backoff.reset(&controller);
        assert!(!backoff.has_failed(&controller, now));
        assert_eq!(backoff.active_reason(&controller, now), None);
        fail(now);
        assert_eq!(
            backoff.active_reason(&controller, now + BACKOFF.delay(0)),
            None,
            "the backoff did not restart"
        );
    }
}
