//! Limits concurrent connections per destination and tracks dead destinations.

use std::{collections::HashMap, sync::Arc, time::Duration};

use parking_lot::Mutex;
use tokio::sync::{OwnedSemaphorePermit, Semaphore};

use super::retry::DeliveryFailure;

/// Maximum number of concurrent connections to all next hops.
pub const MAX_CONNECTIONS: usize = 32;
/// Maximum number of concurrent connections to one domain.
pub const MAX_CONNECTIONS_PER_DOMAIN: usize = 4;
/// How long a domain whose hosts were unreachable is skipped. Mail that becomes due in this period
/// is deferred without waiting for the same timeout again.
const DEAD_INTERVAL: Duration = Duration::from_secs(60);
/// The number of tracked domains at which idle ones are evicted.
const MAX_DOMAINS: usize = 10_000;

struct Destination {
    permits: Arc<Semaphore>,
    dead: Option<(Duration, DeliveryFailure)>,
}

pub(super) struct Destinations {
    total: Arc<Semaphore>,
    domains: Mutex<HashMap<String, Destination>>,
}

/// A permit for one connection, released on drop.
pub(super) struct ConnectionPermit {
    _domain: OwnedSemaphorePermit,
    _total: OwnedSemaphorePermit,
}

impl Default for Destinations {
    fn default() -> Self {
        Self { total: Arc::new(Semaphore::new(MAX_CONNECTIONS)), domains: Mutex::default() }
    }
}

impl Destinations {
    /// Waits for a connection permit. Returns the cached failure if the domain is marked dead.
    /// `now` reads the monotonic clock.
    pub(super) async fn acquire(
        &self,
        domain: &str,
        now: impl Fn() -> Duration,
    ) -> Result<ConnectionPermit, DeliveryFailure> {
        let permits = self.permits(domain, now())?;
        let domain_permit = permits.acquire_owned().await;
        // The domain may have been marked dead during the wait.
        self.permits(domain, now())?;
        let total = self.total.clone().acquire_owned().await;
        match (domain_permit, total) {
            (Ok(domain), Ok(total)) => Ok(ConnectionPermit { _domain: domain, _total: total }),
            _ => Err(DeliveryFailure::local("4.3.2", "the service is shutting down")),
        }
    }

    fn permits(&self, domain: &str, now: Duration) -> Result<Arc<Semaphore>, DeliveryFailure> {
        let mut domains = self.domains.lock();
        if domains.len() >= MAX_DOMAINS {
            domains.retain(|_, destination| {
                destination.permits.available_permits() < MAX_CONNECTIONS_PER_DOMAIN
            });
        }
        let destination = domains.entry(domain.to_owned()).or_insert_with(|| Destination {
            permits: Arc::new(Semaphore::new(MAX_CONNECTIONS_PER_DOMAIN)),
            dead: None,
        });
        match &destination.dead {
            Some((until, failure)) if now < *until => Err(failure.clone()),
            _ => Ok(destination.permits.clone()),
        }
    }

    /// Marks a domain as dead because none of its hosts was reachable.
    pub(super) fn mark_dead(&self, domain: &str, now: Duration, failure: &DeliveryFailure) {
        if let Some(destination) = self.domains.lock().get_mut(domain) {
            destination.dead = Some((now + DEAD_INTERVAL, failure.clone()));
        }
    }

    /// Clears the dead mark, so that the domain is tried immediately.
    pub(super) fn mark_alive(&self, domain: &str) {
        if let Some(destination) = self.domains.lock().get_mut(domain) {
            destination.dead = None;
        }
    }
}
