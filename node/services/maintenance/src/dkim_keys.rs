//! Creates and rotates the DKIM keys of each domain, and creates the SRS secret. Only the leader of
//! the domain group does this.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, DomainId};
use posthouse_filter::dkim::DkimKeys;
use posthouse_jobs::{Job, Leadership, NodeState, fail_run};
use posthouse_mime::utc;
use posthouse_mta::{QueueContext, dkim_secret_name, ensure_srs_key};
use tokio_util::sync::CancellationToken;

const CHECK_INTERVAL: Duration = Duration::from_secs(20);
/// The interval at which DNS is checked for the records of the replacement keys.
const DNS_CHECK_INTERVAL: Duration = Duration::from_secs(1_800);
/// The age of the keys at which replacement keys are generated.
const ROTATION_MONTHS: i32 = 12;

/// Creates and rotates the keys until `stop` is cancelled.
pub(super) async fn run(parts: NodeState, sender: Arc<QueueContext>, stop: CancellationToken) {
    let mut last_dns_check: Option<Duration> = None;
    let mut job = Job::every(CHECK_INTERVAL, &parts.env)
        .only_on_leader(Leadership::Elected, &parts.directory, parts.node)
        .stop_between_runs(stop);
    while job.next_run().await {
        create_missing_keys(&parts).await;
        let now = parts.env.clock.monotonic();
        if last_dns_check.is_none_or(|at| now.saturating_sub(at) >= DNS_CHECK_INTERVAL) {
            last_dns_check = Some(now);
            let sender = &sender;
            rotate_keys(&parts, |domain, keys| async move {
                sender.are_keys_published(&domain, &keys).await
            })
            .await;
        }
    }
}

async fn create_missing_keys(parts: &NodeState) {
    if let Err(error) = ensure_srs_key(&parts.directory, &parts.auth).await {
        tracing::warn!(target: "warning", %error,
            "cannot create the SRS key for forwarded mail yet");
        fail_run(error);
    }
    for domain in parts.directory.domains() {
        // Keys that cannot be decrypted are not replaced, because their records are published in
        // DNS.
        if parts.directory.secret(&dkim_secret_name(domain.id)).is_some() {
            continue;
        }
        let stored = match generate(parts).await {
            Ok(keys) => store_keys(parts, domain.id, &keys).await,
            Err(error) => Err(error),
        };
        if let Err(error) = stored {
            tracing::warn!(target: "warning", domain = domain.name, error,
                "cannot create DKIM keys for the domain yet");
            fail_run(error);
        }
    }
}

/// Generates replacements for old DKIM keys. A replacement is activated only once it is published
/// in DNS, so that receivers can verify its signatures.
async fn rotate_keys<F: Future<Output = bool>>(
    parts: &NodeState,
    are_in_dns: impl Fn(String, DkimKeys) -> F,
) {
    let now = parts.env.clock.now();
    for domain in parts.directory.domains() {
        let secret = parts.auth.secret(&dkim_secret_name(domain.id));
        let Some(mut keys) =
            secret.and_then(|secret| serde_json::from_slice::<DkimKeys>(&secret).ok())
        else {
            continue;
        };
        let rotated = match keys.next.take() {
            Some(next) if are_in_dns(domain.name.clone(), (*next).clone()).await => Ok(*next),
            None if months_since(&keys.selector, now)
                .is_some_and(|months| months >= ROTATION_MONTHS) =>
            {
                generate(parts).await.map(|next| {
                    keys.next = Some(Box::new(next));
                    keys
                })
            }
            _ => continue,
        };
        let stored = match rotated {
            Ok(keys) => store_keys(parts, domain.id, &keys).await,
            Err(error) => Err(error),
        };
        if let Err(error) = stored {
            tracing::warn!(target: "warning", domain = domain.name, error,
                "cannot rotate the domain's DKIM keys yet");
            fail_run(error);
        }
    }
}

async fn generate(parts: &NodeState) -> Result<DkimKeys, String> {
    let selector = selector(parts.env.clock.now());
    parts.env.blocking(move || DkimKeys::generate(&selector)).await.flatten()
}

async fn store_keys(parts: &NodeState, domain: DomainId, keys: &DkimKeys) -> Result<(), String> {
    let sealed = serde_json::to_vec(keys).map_err(|error| error.to_string())?;
    let actor = Actor::System("DKIM key management".to_owned());
    let stored = parts.auth.put_secret(actor, &dkim_secret_name(domain), &sealed).await;
    stored.map(drop).map_err(|error| error.to_string())
}

fn year_and_month(at: Timestamp) -> (i32, i32) {
    let at = utc::date_time(at.seconds()).unwrap_or(utc::EPOCH);
    (at.year().into(), at.month().into())
}

/// Returns a selector that encodes the year and month, so that the age of a key is visible.
fn selector(at: Timestamp) -> String {
    let (year, month) = year_and_month(at);
    format!("ph{:02}{month:02}", year % 100)
}

/// Returns the age in months of the keys with this selector.
fn months_since(selector: &str, now: Timestamp) -> Option<i32> {
    let (year, month) = year_and_month(now);
    let digits = selector.strip_prefix("ph")?;
    let created: (i32, i32) = (digits.get(..2)?.parse().ok()?, digits.get(2..)?.parse().ok()?);
    Some((year % 100 - created.0) * 12 + month - created.1)
}

#[cfg(test)]
mod tests {
    use posthouse_testkit::TestNode;

    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn keys_are_created_once_per_domain() {
        let node = TestNode::builder().start().await;
        let parts = &node.state();
        let id = parts.directory.domains()[0].id;
        create_missing_keys(parts).await;
        let first = parts.auth.secret(&dkim_secret_name(id)).unwrap();
        create_missing_keys(parts).await;
        assert_eq!(parts.auth.secret(&dkim_secret_name(id)).unwrap(), first);
        let keys: DkimKeys = serde_json::from_slice(&first).unwrap();
        assert!(keys.selector.starts_with("ph") && keys.selector.len() == 6, "{}", keys.selector);
        assert_eq!(selector(Timestamp(1_798_000_000_000)), "ph2612");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn keys_rotate_once_successors_are_in_dns() {
        let node = TestNode::builder().start().await;
        let parts = &node.state();
        let id = parts.directory.domains()[0].id;
        let stored = || {
            let secret = parts.auth.secret(&dkim_secret_name(id)).unwrap();
            serde_json::from_slice::<DkimKeys>(&secret).unwrap()
        };
        store_keys(parts, id, &DkimKeys::generate("ph2001").unwrap()).await.unwrap();
        for _ in 0..2 {
            rotate_keys(parts, |_, _| async { false }).await;
            assert_eq!(stored().selector, "ph2001");
        }
        let next = stored().next.unwrap();
        assert_eq!(next.selector, selector(parts.env.clock.now()));
        rotate_keys(parts, |_, keys| async move { keys.selector != "ph2001" }).await;
        assert_eq!(stored().records(), next.records());
        assert!(stored().next.is_none());
        rotate_keys(parts, |_, _| async { true }).await;
        assert!(stored().next.is_none(), "keys of this month are not renewed");
        assert_eq!(months_since("ph2512", Timestamp(1_798_000_000_000)), Some(12));
        assert_eq!(months_since("other", Timestamp(1_798_000_000_000)), None);
    }
}
