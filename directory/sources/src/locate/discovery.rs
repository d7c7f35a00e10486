//! Discovers domain controllers through DNS, orders them by site and caches the result.

use std::{
    collections::{HashMap, HashSet},
    sync::{Arc, LazyLock},
    time::Duration,
};

use parking_lot::Mutex;
use posthouse_directory::SourceSpec;
use tokio::time::Instant;

use super::{site, srv};
use crate::SourceError;

/// How long a DNS result is cached. If DNS is unavailable afterwards, the stale result stays in
/// use.
const CACHE_TTL: Duration = Duration::from_secs(60);
/// How long a failed server is tried only after all others.
const FAILURE_BACKOFF: Duration = Duration::from_mins(1);

/// The host names of a domain's controllers in groups of equal distance, nearest first: this node's
/// site, the next closest site, and all others.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub(super) struct DiscoveredHosts(Vec<Vec<String>>);

/// The results by domain, with the time of each lookup.
type DiscoveryCache = HashMap<String, (Instant, Arc<DiscoveredHosts>)>;

static CACHE: LazyLock<Mutex<DiscoveryCache>> = LazyLock::new(Mutex::default);
static FAILED_HOSTS: LazyLock<Mutex<HashMap<String, Instant>>> = LazyLock::new(Mutex::default);

/// Returns the controllers of a domain, from the cache if possible.
pub(super) async fn discover(spec: &SourceSpec) -> Result<Arc<DiscoveredHosts>, SourceError> {
    let domain = spec.directory_domain.trim_end_matches('.').to_lowercase();
    let cached = CACHE.lock().get(&domain).cloned();
    if let Some((at, found)) = &cached
        && at.elapsed() < CACHE_TTL
    {
        return Ok(found.clone());
    }
    let found = match (query_dns(spec, &domain).await, cached) {
        (Ok(found), _) => Arc::new(found),
        (Err(_), Some((_, cached))) => cached,
        (Err(cause), None) => return Err(SourceError::NoControllers { domain, cause }),
    };
    CACHE.lock().insert(domain, (Instant::now(), found.clone()));
    Ok(found)
}

async fn query_dns(spec: &SourceSpec, domain: &str) -> Result<DiscoveredHosts, String> {
    let named = srv::lookup_hosts(&format!("_ldap._tcp.{domain}")).await?;
    let has_records = !named.is_empty();
    let is_in_domain = |host: &String| spec.is_controller_name(host);
    let all: Vec<String> = named.into_iter().filter(is_in_domain).collect();
    if all.is_empty() {
        return Err(match has_records {
            false => "DNS has no SRV records for them".to_owned(),
            true => {
                "the SRV records list only hosts in other domains; specify the domain controllers"
                    .to_owned()
            }
        });
    }
    let mut groups = Vec::new();
    // A read-only controller is listed only under its site (MS-ADTS §6.3.2.3).
    for site in site::sites(spec, &all).await {
        // A site without a domain controller has no such records.
        let name = format!("_ldap._tcp.{site}._sites.dc._msdcs.{domain}");
        let hosts = srv::lookup_hosts(&name).await.unwrap_or_default();
        groups.push(hosts.into_iter().filter(is_in_domain).collect());
    }
    groups.push(all);
    Ok(DiscoveredHosts::new(groups))
}

/// Records that a server failed, so that others are preferred for `FAILURE_BACKOFF`.
pub(super) fn mark_failed(host: &str) {
    let mut all = FAILED_HOSTS.lock();
    all.retain(|_, at| at.elapsed() < FAILURE_BACKOFF);
    all.insert(host.to_lowercase(), Instant::now());
}

impl DiscoveredHosts {
    /// Keeps each host in the nearest of its groups.
    fn new(mut groups: Vec<Vec<String>>) -> Self {
        let mut seen = HashSet::new();
        groups.iter_mut().for_each(|group| group.retain(|host| seen.insert(host.to_lowercase())));
        Self(groups)
    }

    /// Returns the hosts by distance, followed by those that failed recently. `last`, the host that
    /// responded most recently, comes first within its group.
    pub(super) fn ordered(&self, last: Option<&str>) -> Vec<String> {
        let failed_hosts = FAILED_HOSTS.lock();
        let has_failed = |host: &&String| {
            let at = failed_hosts.get(&host.to_lowercase());
            at.is_some_and(|at| at.elapsed() < FAILURE_BACKOFF)
        };
        let is_last = |host: &&String| last.is_some_and(|last| last.eq_ignore_ascii_case(host));
        let mut order = Vec::new();
        for group in &self.0 {
            let (first, rest): (Vec<_>, Vec<_>) =
                group.iter().filter(|host| !has_failed(host)).partition(is_last);
            order.extend(first.into_iter().chain(rest).cloned());
        }
        order.extend(self.0.iter().flatten().filter(has_failed).cloned());
        order
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn names(text: &str) -> Vec<String> {
        text.split_whitespace().map(str::to_owned).collect()
    }

    #[tokio::test(start_paused = true)]
    async fn near_controllers_come_first_and_failed_ones_last() {
        let found = DiscoveredHosts::new(vec![names("b1 b2 B1"), names("a1 b2 c1 b1")]);
        let order = |last: Option<&str>| found.ordered(last).join(" ");
        assert_eq!(order(None), "b1 b2 a1 c1");
        assert_eq!(order(Some("B2")), "b2 b1 a1 c1");
        assert_eq!(order(Some("c1")), "b1 b2 c1 a1", "a near one is better than the last one");
        mark_failed("b1");
        mark_failed("b2");
        assert_eq!(order(Some("c1")), "c1 a1 b1 b2");
        tokio::time::advance(FAILURE_BACKOFF).await;
        assert_eq!(order(Some("c1")), "b1 b2 c1 a1", "they are tried again");
    }

    #[test]
    fn own_site_comes_before_the_next_closest_one_that_responded_last() {
        let found = DiscoveredHosts::new(vec![names("rodc"), names("hub"), names("far hub")]);
        assert_eq!(found.ordered(Some("hub")), ["rodc", "hub", "far"]);
    }
}
