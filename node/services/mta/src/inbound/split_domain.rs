//! Split-domain routing: recipients in a local domain may be hosted on another server, during a
//! migration or because this server is a backup MX. They are verified with a callout during RCPT,
//! which avoids backscatter.

use std::time::Duration;

use parking_lot::Mutex;
use posthouse_cache::Cache;
use posthouse_directory::{
    AccountFilter, DeliveryTarget, DomainId, Relay, UnreadableDocument, name,
};
use posthouse_smtp_proto::{Address, Reply};

use super::Mta;
use crate::queue::{CalloutResult, ForwardingMode, ForwardingPolicy, Prober};

/// How long callout results are cached.
const POSITIVE_TTL: Duration = Duration::from_secs(24 * 3600);
const NEGATIVE_TTL: Duration = Duration::from_secs(600);
/// Maximum number of cached callout results.
const MAX_CACHE_ENTRIES: usize = 50_000;

/// The cached callout results and their times.
pub(super) type CalloutCache = Mutex<Cache<String, (Duration, bool), MAX_CACHE_ENTRIES>>;

impl Mta {
    /// Resolves an address in a local domain that has no local recipient. Returns `None` if the
    /// domain has no other server, or if the address is in an alias that is not forwarded.
    pub(super) async fn resolve_split_domain(
        &self,
        address: &Address,
    ) -> Option<Result<Vec<DeliveryTarget>, Reply>> {
        let domain = self.directory.domain_by_name(address.domain())?;
        let Ok(relay) = self.directory.split_domain_host(domain.id).transpose()? else {
            return Some(Err(Reply::ConfigurationError));
        };
        let Ok(policy) = self.forwarding_policy(domain.id) else {
            return Some(Err(Reply::ConfigurationError));
        };
        if policy.exclude_aliases && name::domain(address.domain()).as_ref() != Some(&domain.name) {
            return None;
        }
        let text = address.to_string();
        let accept = || Ok(vec![DeliveryTarget::Remote(text.clone())]);
        let now = self.env.clock.monotonic();
        let cached = self.callout_cache.lock().get(&text.to_lowercase()).copied();
        let fresh = cached.filter(|(at, exists)| {
            now.saturating_sub(*at) < if *exists { POSITIVE_TTL } else { NEGATIVE_TTL }
        });
        if let Some((_, exists)) = fresh {
            return Some(if exists { accept() } else { Err(Reply::NoSuchMailbox) });
        }
        Some(match self.callout(relay, &text).await {
            CalloutResult::Accepted => {
                self.callout_cache.lock().insert(text.to_lowercase(), (now, true));
                accept()
            }
            CalloutResult::Rejected(_) => {
                self.callout_cache.lock().insert(text.to_lowercase(), (now, false));
                Err(Reply::NoSuchMailbox)
            }
            // While the other server is unavailable, a recipient is accepted if an earlier callout
            // verified it. A backup MX accepts all recipients, because its purpose is to queue mail
            // during such an outage. The same holds for a server that is online only at times.
            CalloutResult::Unavailable(_)
                if cached.is_some_and(|(_, exists)| exists)
                    || policy.mode != ForwardingMode::Immediate
                    || self.is_backup_mx(domain.id) =>
            {
                accept()
            }
            CalloutResult::Unavailable(reason) => {
                tracing::warn!(target: "warning", to = text, why = reason, "recipient verification failed: the split-domain server is unavailable");
                Err(Reply::CalloutFailed)
            }
        })
    }

    pub(super) fn forwarding_policy(
        &self,
        domain: DomainId,
    ) -> Result<ForwardingPolicy, UnreadableDocument> {
        self.directory.get(domain).map(Option::unwrap_or_default)
    }

    async fn callout(&self, relay: Relay, address: &str) -> CalloutResult {
        match &self.resolver {
            Some(resolver) => {
                Prober { resolver, auth: &self.auth, host: &self.host }
                    .verify_recipient(relay, address)
                    .await
            }
            None => CalloutResult::Unavailable("no DNS resolver is available".to_owned()),
        }
    }

    /// Returns whether the domain has no local users.
    fn is_backup_mx(&self, domain: DomainId) -> bool {
        let listing = AccountFilter {
            domain: Some(domain),
            kind: Some("user"),
            limit: 1,
            ..AccountFilter::default()
        };
        self.directory.list(&listing).1 == 0
    }
}
