//! ETRN (RFC 1985): a server that is back online requests the mail queued for its domain.

use std::{collections::HashMap, time::Duration};

use parking_lot::Mutex;
use posthouse_directory::{Actor, DomainId};
use posthouse_smtp_proto::Reply;
use posthouse_store::SpoolId;

use super::Mta;
use crate::queue::{ForwardingMode, flush_change};

/// The minimum interval between flushes of a domain, because unauthenticated clients can also send
/// ETRN.
const MIN_ETRN_INTERVAL: Duration = Duration::from_secs(60);
/// Maximum number of entries per store that one ETRN covers. The others follow the normal retry
/// schedule.
const MAX_FLUSHED_PER_STORE: u32 = 10_000;

/// The time of the last ETRN for each domain.
#[derive(Default)]
pub(super) struct EtrnThrottle(Mutex<HashMap<DomainId, Duration>>);

impl Mta {
    /// Retries all queued mail for a split domain. The reply does not reveal whether any mail is
    /// queued.
    pub async fn flush_domain(&self, name: &str) -> Reply {
        let domain = self.directory.domain_by_name(name);
        let Some(domain) = domain.filter(|domain| self.directory.is_split_domain(domain.id)) else {
            return Reply::EtrnNotAllowed;
        };
        let now = self.env.clock.monotonic();
        {
            let mut flushed = self.etrn_throttle.0.lock();
            let before = flushed.get(&domain.id);
            if before.is_some_and(|before| now.saturating_sub(*before) < MIN_ETRN_INTERVAL) {
                return Reply::QueueStarted;
            }
            flushed.insert(domain.id, now);
        }
        let policy = self.forwarding_policy(domain.id);
        if policy.is_ok_and(|policy| policy.mode != ForwardingMode::Immediate) {
            let flush = flush_change(Some(domain.id), self.env.clock.now());
            if self.directory.change(Actor::System("ETRN".into()), flush).await.is_err() {
                self.etrn_throttle.0.lock().remove(&domain.id);
                return Reply::StoreUnavailable;
            }
        }
        let is_for = |address: &str| {
            let host = address.rsplit_once('@').map(|(_, host)| host);
            host.and_then(|host| self.directory.domain_by_name(host))
                .is_some_and(|one| one.id == domain.id)
        };
        let mut tried = 0;
        for store in self.stores.all() {
            let after = SpoolId::base(store);
            let client = self.stores.in_store(store);
            let Ok(entries) = client.spool(after, MAX_FLUSHED_PER_STORE, None).await else {
                continue;
            };
            for entry in entries {
                if entry.recipients.iter().any(|to| is_for(&to.recipient.address)) {
                    tried += u32::from(client.retry_spooled(Some(entry.id)).await.is_ok());
                }
            }
        }
        tracing::info!(target: "mail", domain = domain.name, messages = tried, "ETRN received, flushing the queue for the domain");
        Reply::QueueStarted
    }
}
