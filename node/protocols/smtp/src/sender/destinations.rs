//! Limits concurrent connections per destination and tracks dead destinations.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::outcome::Failure;

/// Maximum number of concurrent connections to all next hops.
pub(crate) const MAX_TOTAL: usize = 32;
/// Maximum number of concurrent connections to one domain.
pub(crate) const MAX_PER_DOMAIN: usize = 4;
/// How long a domain whose hosts were unreachable is skipped. Mail that becomes due in this period
/// is deferred without waiting for the same timeout again.
const DEAD: Duration = Duration::from_secs(60);
/// The number of tracked domains at which idle ones are evicted.
const MAX_DOMAINS: usize = 10_000;

struct Destination {
    permits: Arc<Semaphore>,
    dead: Option<(Duration, Failure)>,
}

pub(super) struct Destinations {
    total: Arc<Semaphore>,
    domains: Mutex<HashMap<String, Destination>>,
}

/// A permit for one connection, released on drop.
pub(super) struct Place {
    _domain: OwnedSemaphorePermit,
    _total: OwnedSemaphorePermit,
}

impl Default for Destinations {
    fn default() -> Self {
        Self { total: Arc::new(Semaphore::new(MAX_TOTAL)), domains: Mutex::default() }
    }
}

impl Destinations {
    /// Waits for a connection permit. Returns the cached failure if the domain is marked dead.
    /// `now` reads the monotonic clock.
    pub(super) async fn place(
        &self,
        domain: &str,
        now: impl Fn() -> Duration,
    ) -> Result<Place, Failure> {
        let permits = self.permits(domain, now())?;
        let own = permits.acquire_owned().await;
        // The domain may have been marked dead during the wait.
        self.permits(domain, now())?;
        let total = self.total.clone().acquire_owned().await;
        match (own, total) {
            (Ok(domain), Ok(total)) => Ok(Place { _domain: domain, _total: total }),
            _ => Err(Failure::own("4.3.2", "the service is stopping")),
        }
    }

    fn permits(&self, domain: &str, now: Duration) -> Result<Arc<Semaphore>, Failure> {
        let mut domains = self.domains.lock();
        if domains.len() >= MAX_DOMAINS {
            domains.retain(|_, known| known.permits.available_permits() < MAX_PER_DOMAIN);
        }
        let known = domains.entry(domain.to_owned()).or_insert_with(|| Destination {
            permits: Arc::new(Semaphore::new(MAX_PER_DOMAIN)),
            dead: None,
        });
        match &known.dead {
            Some((until, failure)) if now < *until => Err(failure.clone()),
            _ => Ok(known.permits.clone()),
        }
    }

    /// Marks a domain as dead because none of its hosts was reachable.
    pub(super) fn dead(&self, domain: &str, now: Duration, failure: &Failure) {
        if let Some(known) = self.domains.lock().get_mut(domain) {
            known.dead = Some((now + DEAD, failure.clone()));
        }
    }

    /// Clears the dead mark, so that the domain is tried immediately.
    pub(super) fn alive(&self, domain: &str) {
        if let Some(known) = self.domains.lock().get_mut(domain) {
            known.dead = None;
        }
    }
}
