//! Obtains certificates through ACME (RFC 8555). One node places the order, and every node responds
//! to the CA's challenges. All nodes then install the certificate in the same way as one that an
//! administrator uploads.

#[cfg(test)]
mod ca_tests;
pub(super) mod challenges;
mod http;
mod order;
mod renewal;
#[cfg(test)]
mod tests;

use std::{sync::Arc, time::Duration};

use anyhow::Result;
use instant_acme::ChallengeType;
use posthouse_auth::{CertificateInfo, ServerTls};
use posthouse_cluster::{Backoff, Timestamp};
use posthouse_directory::{Actor, key};
use posthouse_jobs::{Job, Leadership, NodeState};

use crate::{ACME_STATE_SECRET, AcmeNames, AcmeState, KeyPair, SERVER_CERTIFICATE_SECRET};
use http::AcmeHttpClient;
use order::{AcmeConfig, AcmeError, ChallengePublisher};
use renewal::{Renewal, RenewalInfo};

/// The interval at which the need for a certificate is checked.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// The time allowed for the challenge responses to reach all nodes.
const CHALLENGE_PROPAGATION_DELAY: Duration = Duration::from_secs(5);
/// The delays after consecutive failures. The last delay repeats. CAs limit failures per hour and
/// per week.
const BACKOFF: Backoff =
    Backoff::Schedule(&[minutes(15), minutes(60), minutes(6 * 60), minutes(24 * 60)]);

const fn minutes(count: u64) -> Duration {
    Duration::from_secs(count * 60)
}

/// Runs until the future is dropped.
pub(super) async fn run(parts: NodeState) {
    let job = Job::every(CHECK_INTERVAL, &parts.env);
    let mut job = job.only_on_leader(Leadership::WithLease, &parts.directory, parts.node);
    let manager = AcmeManager { parts, propagation_delay: CHALLENGE_PROPAGATION_DELAY };
    let mut renewal_info = RenewalInfo::default();
    while job.next_run().await {
        manager.order_if_due(&mut renewal_info).await;
    }
}

struct AcmeManager {
    parts: NodeState,
    propagation_delay: Duration,
}

impl AcmeManager {
    /// Orders a certificate if one is needed and an attempt is due.
    async fn order_if_due(&self, renewal_info: &mut RenewalInfo) {
        let directory = &self.parts.directory;
        if !directory.flag(key::ACME) {
            return;
        }
        let config = self.current_config();
        let sealed = directory.secret(SERVER_CERTIFICATE_SECRET);
        let current = self.parts.auth.secret(SERVER_CERTIFICATE_SECRET);
        let current = current.and_then(|bytes| KeyPair::from_bytes(&bytes).ok());
        let requested = self.requested_renewal(&config, current.as_ref(), renewal_info).await;
        let stored = self.parts.auth.secret(ACME_STATE_SECRET);
        let mut state = stored.map(|bytes| AcmeState::from_bytes(&bytes)).unwrap_or_default();
        let now = self.parts.env.clock.now();
        let needed = !config.names.is_empty()
            && (requested >= Renewal::Due || needs_certificate(current.as_ref(), &config, now));
        if !(needed || order::contact_changed(&config, &state))
            || !is_attempt_due(&state, &config, now)
        {
            return;
        }
        if state.last_request != config.fingerprint() {
            (state.last_request, state.failures) = (config.fingerprint(), 0);
        }
        // If this node crashes during the order, the next leader must not retry immediately.
        state.next = now.after(BACKOFF.delay(0)).0;
        if self.save_state(&state).await.is_err() {
            return;
        }
        let (pair, mut failure) = match needed {
            true => {
                self.order_with_fallback(&config, current.as_ref(), requested, &mut state).await
            }
            false => (None, None),
        };
        if failure.is_none() && order::contact_changed(&config, &state) {
            failure = order::update_contact(&config, &mut state).await.err();
        }
        state.clear_challenges();
        if let Some(pair) = pair
            && let Err(error) = self.install(&pair, sealed.as_ref()).await
        {
            tracing::error!(target: "error", "cannot save the ACME certificate: {error:#}");
            return;
        }
        match failure {
            Some(failure) => {
                let backoff = retry_delay(state.failures, current.as_ref());
                self.record_failure(&failure, backoff, &mut state);
            }
            None => {
                (state.failures, state.next) = (0, 0);
                state.problem.clear();
            }
        }
        if let Err(error) = self.save_state(&state).await {
            tracing::error!(target: "error", "cannot save the ACME order status: {error:#}");
        }
    }

    /// Returns how urgently the CA wants the current certificate to be renewed.
    async fn requested_renewal(
        &self,
        config: &AcmeConfig,
        current: Option<&KeyPair>,
        info: &mut RenewalInfo,
    ) -> Renewal {
        let Some((pair, parsed)) = current.zip(parse_if_from_ca(current, config)) else {
            return Renewal::NotDue;
        };
        let now = self.parts.env.clock.now();
        if info.is_stale(&parsed, now)
            && let Ok(https) = AcmeHttpClient::new(&config.ca_pem)
            && let Err(error) =
                info.refresh(&https, &config.directory, &pair.certificate, now).await
        {
            tracing::warn!(target: "warning", "cannot fetch ACME renewal information: {error:#}");
        }
        info.renewal(now)
    }

    /// Orders a certificate. One failed authorization invalidates a whole order (RFC 8555 §7.1.6),
    /// so the order is repeated without the failing names where [`fallback_names`] allows it. The
    /// first error is returned even if a later order succeeds, because names are still missing.
    async fn order_with_fallback(
        &self,
        config: &AcmeConfig,
        current: Option<&KeyPair>,
        requested: Renewal,
        state: &mut AcmeState,
    ) -> (Option<KeyPair>, Option<AcmeError>) {
        let (mut config, mut first_failure) = (config.clone(), None);
        // The CA may report only the first of several failing names. Every round removes a name.
        loop {
            let failure = match self.order(&config, current, state).await {
                Ok(pair) => return (Some(pair), first_failure),
                Err(failure) => failure,
            };
            if !failure.retry_after.is_zero() || state.asks_consent {
                return (None, Some(failure));
            }
            let names = current.and_then(parse).and_then(|parsed| {
                let renewal = Renewal::by_lifetime(&parsed, self.parts.env.clock.now());
                fallback_names(
                    &parsed,
                    renewal.max(requested),
                    &config.names,
                    &failure.failed_names,
                )
            });
            first_failure.get_or_insert(failure);
            let Some(names) = names else { return (None, first_failure) };
            config.names = names;
        }
    }

    /// Places one order and validates the issued certificate.
    async fn order(
        &self,
        config: &AcmeConfig,
        current: Option<&KeyPair>,
        state: &mut AcmeState,
    ) -> Result<KeyPair, AcmeError> {
        let pair = order::order(config, current, state, self).await?;
        match certificate_problem(&pair, config, self.parts.env.clock.now()) {
            None => Ok(pair),
            Some(problem) => Err(AcmeError { problem, ..AcmeError::default() }),
        }
    }

    /// Installs the certificate, unless an administrator has disabled ACME or installed another
    /// certificate in the meantime. `before` is the encrypted certificate that was installed when
    /// the order was placed.
    async fn install(&self, pair: &KeyPair, before: Option<&Arc<Vec<u8>>>) -> Result<()> {
        let directory = &self.parts.directory;
        if !directory.flag(key::ACME)
            || directory.secret(SERVER_CERTIFICATE_SECRET).as_ref() != before
        {
            tracing::info!(target: "config",
                "an ACME certificate was issued but is no longer needed");
            return Ok(());
        }
        let actor = Actor::System("certificate authority".into());
        self.parts.auth.put_secret(actor, SERVER_CERTIFICATE_SECRET, &pair.to_bytes()).await?;
        tracing::info!(target: "config", "an ACME certificate was issued and is being activated");
        Ok(())
    }

    fn record_failure(&self, failure: &AcmeError, backoff: Duration, state: &mut AcmeState) {
        let delay = backoff.max(failure.retry_after);
        state.failures = state.failures.saturating_add(1);
        state.next = self.parts.env.clock.now().after(delay).0;
        tracing::warn!(target: "warning", minutes = delay.as_secs() / 60,
            "ACME certificate order failed: {}", failure.problem);
        state.problem.clone_from(&failure.problem);
    }

    async fn save_state(&self, state: &AcmeState) -> Result<()> {
        let actor = Actor::System("ACME certificate orders".into());
        Ok(self.parts.auth.put_secret(actor, ACME_STATE_SECRET, &state.to_bytes()).await?)
    }

    fn current_config(&self) -> AcmeConfig {
        let directory = &self.parts.directory;
        AcmeConfig {
            directory: directory.text(key::ACME_DIRECTORY),
            names: AcmeNames::from_settings(directory).names,
            contact: directory.text(key::ACME_CONTACT),
            ca_pem: directory.text(key::ACME_CAS),
            challenge: match directory.text(key::ACME_CHALLENGE).as_str() {
                "http-01" => ChallengeType::Http01,
                _ => ChallengeType::TlsAlpn01,
            },
        }
    }
}

fn parse(pair: &KeyPair) -> Option<CertificateInfo> {
    CertificateInfo::from_pem(pair.certificate.as_bytes()).ok()
}

/// Parses the shared certificate if it was ordered from the configured CA.
fn parse_if_from_ca(current: Option<&KeyPair>, config: &AcmeConfig) -> Option<CertificateInfo> {
    current.filter(|pair| pair.ordered.as_ref() == Some(&config.directory)).and_then(parse)
}

fn is_due_for_renewal(parsed: &CertificateInfo, now: Timestamp) -> bool {
    Renewal::by_lifetime(parsed, now) >= Renewal::Due
}

/// Returns the backoff after a failure. It is shortened for a short-lived certificate, so that
/// several attempts fall into the last sixth of its lifetime.
fn retry_delay(failures: u32, current: Option<&KeyPair>) -> Duration {
    let validity = current.and_then(parse).map(|parsed| parsed.validity);
    let lifetime = validity.and_then(|(begin, end)| u64::try_from(end - begin).ok());
    BACKOFF.delay(failures).min(Duration::from_secs(lifetime.unwrap_or(u64::MAX) / 24))
}

/// Returns whether the shared certificate is missing, is not from the configured CA, lacks a name
/// or is due for renewal.
fn needs_certificate(current: Option<&KeyPair>, config: &AcmeConfig, now: Timestamp) -> bool {
    let Some(parsed) = parse_if_from_ca(current, config) else { return true };
    is_due_for_renewal(&parsed, now) || !config.names.iter().all(|name| parsed.matches_host(name))
}

/// Returns the names for another order after an order for `ordered` has failed, or `None` if a
/// certificate with fewer names would be no better than the current one.
fn fallback_names(
    current: &CertificateInfo,
    renewal: Renewal,
    ordered: &[String],
    failed: &[String],
) -> Option<Vec<String>> {
    let is_covered = |name: &String| current.matches_host(name);
    let (omitted, names): (Vec<_>, Vec<_>) =
        ordered.iter().cloned().partition(|name| match failed {
            // If the CA blames no name, the new names are the likely cause.
            [] => !is_covered(name),
            failed => failed.iter().any(|other| other.eq_ignore_ascii_case(name)),
        });
    let is_better = match omitted.iter().any(is_covered) {
        // A brief outage must not remove a name that clients are using.
        true => renewal == Renewal::Overdue,
        false => renewal >= Renewal::Due || !names.iter().all(is_covered),
    };
    (is_better && !omitted.is_empty() && !names.is_empty()).then_some(names)
}

/// Returns why a newly issued certificate is unusable, with advice for the administrator.
fn certificate_problem(pair: &KeyPair, config: &AcmeConfig, now: Timestamp) -> Option<String> {
    if let Err(error) = ServerTls::new(pair.certificate.as_bytes(), pair.key.as_bytes()) {
        return Some(format!("the CA issued a certificate that cannot be used: {error}"));
    }
    let Some(parsed) = parse_if_from_ca(Some(pair), config) else {
        return Some("the CA issued a certificate that cannot be read".into());
    };
    if is_due_for_renewal(&parsed, now) {
        return Some(
            "the CA issued a certificate that is about to expire according to this node's clock. \
             Check the clock"
                .into(),
        );
    }
    let missing = config.names.iter().filter(|name| !parsed.matches_host(name)).cloned();
    let missing = missing.collect::<Vec<_>>().join(", ");
    (!missing.is_empty()).then(|| {
        format!(
            "the CA issued a certificate without {missing}. List in tls.acme.names only names \
             that the CA certifies"
        )
    })
}

/// Returns whether an order may be attempted now. A configuration change cancels the retry delay.
fn is_attempt_due(state: &AcmeState, config: &AcmeConfig, now: Timestamp) -> bool {
    let longest = BACKOFF.max_delay();
    // A retry time beyond seven times the longest backoff can only result from a wrong clock, and
    // is ignored.
    let is_plausible = state.next <= now.after(longest * 7).0;
    let terms_accepted = !(state.asks_consent && state.directory == config.directory);
    terms_accepted
        && (state.last_request != config.fingerprint() || now.0 >= state.next || !is_plausible)
}

impl ChallengePublisher for AcmeManager {
    async fn publish(&self, state: &AcmeState) -> Result<()> {
        self.save_state(state).await?;
        self.parts.env.clock.sleep(self.propagation_delay).await;
        Ok(())
    }
}
