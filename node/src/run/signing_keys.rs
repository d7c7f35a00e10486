//! Creates and rotates the DKIM keys of each domain, and creates the SRS secret. Only the leader of
//! the domain group does this.

use std::{sync::Arc, time::Duration};

use posthouse_cluster::{NodeId, Timestamp};
use posthouse_directory::{Actor, DomainId};
use posthouse_filter::sign::Keys;
use posthouse_provisioning::Parts;
use posthouse_smtp::{SRS_SECRET, SenderContext, secret_name};
use tokio_util::sync::CancellationToken;

const PAUSE: Duration = Duration::from_secs(20);
/// The interval at which DNS is checked for the successor keys.
const ASKED: Duration = Duration::from_secs(1_800);
/// The age at which successor keys are generated.
const MONTHS: i32 = 12;

/// Runs until `stop` is cancelled.
pub(super) async fn run(parts: Parts, sender: Arc<SenderContext>, stop: CancellationToken) {
    let mut asked: Option<Duration> = None;
    loop {
        tokio::select! {
            () = stop.cancelled() => return,
            () = parts.env.clock.sleep(PAUSE) => {}
        }
        if parts.directory.leader() != Some(NodeId(parts.node)) {
            continue;
        }
        make_missing(&parts).await;
        let now = parts.env.clock.monotonic();
        if asked.is_none_or(|at| now.saturating_sub(at) >= ASKED) {
            asked = Some(now);
            let sender = &sender;
            renew(&parts, |domain, keys| async move { sender.are_in_dns(&domain, &keys).await })
                .await;
        }
    }
}

async fn make_missing(parts: &Parts) {
    if parts.directory.secret(SRS_SECRET).is_none() {
        let random = &parts.env.random;
        let key = [random.u128().to_le_bytes(), random.u128().to_le_bytes()].concat();
        let actor = Actor::System("key for senders of what is passed on".to_owned());
        if let Err(error) = parts.auth.put_secret(actor, SRS_SECRET, &key).await {
            tracing::warn!(target: "warning", %error, "there is no key yet for senders of what is passed on");
        }
    }
    for domain in parts.directory.domains() {
        // Keys that cannot be decrypted are not replaced, because their records are published in
        // DNS.
        if parts.directory.secret(&secret_name(domain.id)).is_some() {
            continue;
        }
        let put = match generate(parts).await {
            Ok(keys) => put(parts, domain.id, &keys).await,
            Err(error) => Err(error),
        };
        if let Err(error) = put {
            tracing::warn!(target: "warning", domain = domain.name, error, "the domain has no keys for signing its mail yet");
        }
    }
}

/// Generates successors for old keys, and activates the successors once DNS publishes them, so that
/// receivers can verify their signatures.
async fn renew<F: Future<Output = bool>>(parts: &Parts, are_in_dns: impl Fn(String, Keys) -> F) {
    let now = parts.env.clock.now();
    for domain in parts.directory.domains() {
        let secret = parts.auth.secret(&secret_name(domain.id));
        let Some(mut keys) = secret.and_then(|secret| serde_json::from_slice::<Keys>(&secret).ok())
        else {
            continue;
        };
        let renewed = match keys.next.take() {
            Some(next) if are_in_dns(domain.name.clone(), (*next).clone()).await => Ok(*next),
            None if months_since(&keys.selector, now).is_some_and(|months| months >= MONTHS) => {
                generate(parts).await.map(|next| {
                    keys.next = Some(Box::new(next));
                    keys
                })
            }
            _ => continue,
        };
        let put = match renewed {
            Ok(keys) => put(parts, domain.id, &keys).await,
            Err(error) => Err(error),
        };
        if let Err(error) = put {
            tracing::warn!(target: "warning", domain = domain.name, error, "the keys for signing its mail are not renewed yet");
        }
    }
}

async fn generate(parts: &Parts) -> Result<Keys, String> {
    let selector = selector(parts.env.clock.now());
    parts.env.blocking(move || Keys::generate(&selector)).await.flatten()
}

async fn put(parts: &Parts, domain: DomainId, keys: &Keys) -> Result<(), String> {
    let sealed = serde_json::to_vec(keys).map_err(|error| error.to_string())?;
    let actor = Actor::System("keys for signing mail".to_owned());
    let put = parts.auth.put_secret(actor, &secret_name(domain), &sealed).await;
    put.map(drop).map_err(|error| error.to_string())
}

fn year_and_month(at: Timestamp) -> (i32, i32) {
    let at = time::OffsetDateTime::from_unix_timestamp(at.seconds() as i64);
    let at = at.unwrap_or(time::OffsetDateTime::UNIX_EPOCH);
    (at.year(), i32::from(u8::from(at.month())))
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
    let made: (i32, i32) = (digits.get(..2)?.parse().ok()?, digits.get(2..)?.parse().ok()?);
    Some((year % 100 - made.0) * 12 + month - made.1)
}

#[cfg(test)]
mod tests {
    use super::*;

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn each_domain_gets_keys_once() {
        let folder = tempfile::tempdir().unwrap();
        let open = super::super::testing::node(folder.path()).await;
        let parts = &open.parts;
        let id = parts.directory.domains()[0].id;
        make_missing(parts).await;
        let first = parts.auth.secret(&secret_name(id)).unwrap();
        make_missing(parts).await;
        assert_eq!(parts.auth.secret(&secret_name(id)).unwrap(), first);
        let keys: Keys = serde_json::from_slice(&first).unwrap();
        assert!(keys.selector.starts_with("ph") && keys.selector.len() == 6, "{}", keys.selector);
        assert_eq!(selector(Timestamp(1_798_000_000_000)), "ph2612");
    }

    #[tokio::test(flavor = "multi_thread", worker_threads = 2)]
    async fn old_keys_are_followed_by_others_as_soon_as_dns_has_them() {
        let folder = tempfile::tempdir().unwrap();
        let open = super::super::testing::node(folder.path()).await;
        let parts = &open.parts;
        let id = parts.directory.domains()[0].id;
        let stored = || {
            let secret = parts.auth.secret(&secret_name(id)).unwrap();
            serde_json::from_slice::<Keys>(&secret).unwrap()
        };
        put(parts, id, &Keys::generate("ph2001").unwrap()).await.unwrap();
        for _ in 0..2 {
            renew(parts, |_, _| async { false }).await;
            assert_eq!(stored().selector, "ph2001");
        }
        let next = stored().next.unwrap();
        assert_eq!(next.selector, selector(parts.env.clock.now()));
        renew(parts, |_, keys| async move { keys.selector != "ph2001" }).await;
        assert_eq!(stored().records(), next.records());
        assert!(stored().next.is_none());
        renew(parts, |_, _| async { true }).await;
        assert!(stored().next.is_none(), "keys of this month are not renewed");
        assert_eq!(months_since("ph2512", Timestamp(1_798_000_000_000)), Some(12));
        assert_eq!(months_since("other", Timestamp(1_798_000_000_000)), None);
    }
}
