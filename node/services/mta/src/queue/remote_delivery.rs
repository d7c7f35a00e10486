//! One delivery attempt to the mail hosts of a domain.

use std::sync::Arc;

use posthouse_directory::RelayDkim;
use posthouse_filter::auth_results;
use posthouse_memory::{LARGE_BYTES, SENDING};

use super::{
    QueueContext,
    client::ClientError,
    list_delivery::ListPost,
    mx_lookup::{Candidate, Candidates},
    recipient_status::RecipientStatuses,
    relay::RelayTarget,
    retry::{DeliveryFailure, DeliveryOutcome},
    tls_policy::TlsPolicy,
    transaction::{DomainDelivery, run_transactions},
};
use crate::{message::strip_delivery_fields, partner_tls::PartnerPolicy, sent_ids};

/// Maximum number of addresses tried in one attempt. Addresses without a route do not count.
pub const MAX_ADDRESSES: usize = 16;
/// Maximum number of SMTP sessions in one attempt that leave recipients undelivered.
pub const MAX_SESSIONS: usize = 2;
/// Maximum number of hosts in one attempt that fail or refuse the session before a transaction
/// starts.
const MAX_REFUSED_SESSIONS: usize = 5;
/// Maximum number of reconnections in one attempt to hosts that disconnect after invalid
/// recipients.
pub const MAX_RECONNECTS: usize = 20;

/// How informative a failure is for the sender, from a missing route up to a host's reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum FailureRank {
    NoRoute,
    Unreachable,
    Broken,
    Reply,
}

impl FailureRank {
    const fn from_error(error: &ClientError) -> Self {
        match error {
            ClientError::NoRoute(_) => Self::NoRoute,
            ClientError::Unreachable(_) => Self::Unreachable,
            ClientError::Refused(_) => Self::Reply,
            _ => Self::Broken,
        }
    }
}

/// The most informative failure so far. Among failures of equal rank, the last one is kept.
struct BestFailure(FailureRank, DeliveryFailure);

impl BestFailure {
    fn add(&mut self, rank: FailureRank, failure: DeliveryFailure) {
        if rank >= self.0 {
            *self = Self(rank, failure);
        }
    }
}

/// The progress of one delivery attempt across the hosts of a domain.
struct Attempt<'a> {
    hosts: &'a [String],
    relay: Option<&'a RelayTarget>,
    partner: Option<&'a PartnerPolicy>,
    candidates: Candidates<'a>,
    cause: BestFailure,
    /// The count for [`MAX_ADDRESSES`].
    tried: usize,
    /// The count for [`MAX_SESSIONS`].
    sessions: usize,
    /// The count for [`MAX_REFUSED_SESSIONS`].
    refused: usize,
    /// The count for [`MAX_RECONNECTS`].
    reconnects: usize,
    /// At least one host was reachable.
    reached: bool,
}

impl<'a> Attempt<'a> {
    fn new(
        context: &'a QueueContext,
        hosts: &'a [String],
        relay: Option<&'a RelayTarget>,
        partner: Option<&'a PartnerPolicy>,
    ) -> Self {
        let failure =
            DeliveryFailure::local("4.4.1", "no mail server was available for a delivery attempt");
        Self {
            hosts,
            relay,
            partner,
            candidates: Candidates::new(context, hosts, relay.map(|relay| relay.port)),
            cause: BestFailure(FailureRank::NoRoute, failure),
            tried: 0,
            sessions: 0,
            refused: 0,
            reconnects: 0,
            reached: false,
        }
    }

    fn is_within_limits(&self) -> bool {
        self.tried < MAX_ADDRESSES
            && self.sessions < MAX_SESSIONS
            && self.refused < MAX_REFUSED_SESSIONS
    }

    /// Records an SMTP session. `is_resumable` means that it made progress but left recipients
    /// without a reply.
    fn record_session(
        &mut self,
        candidate: Candidate,
        result: Result<(), DeliveryFailure>,
        is_resumable: bool,
    ) {
        self.reached = true;
        if result.is_err() && is_resumable && self.reconnects < MAX_RECONNECTS {
            // The host disconnects clients that name too many unknown recipients, so the session is
            // resumed on a new connection.
            self.candidates.push_front(candidate);
            self.reconnects += 1;
        } else {
            self.candidates.mark_responded();
            self.tried += 1;
            self.sessions += 1;
        }
        if let Err(failure) = result {
            self.cause.add(FailureRank::Broken, failure);
        }
    }

    fn record_connect_error(&mut self, candidate: &Candidate, error: &ClientError) {
        // A failed handshake still counts as reaching the host. The domain must not be marked dead,
        // because messages that are being retried may get through in plaintext.
        self.reached |= matches!(error, ClientError::Handshake(_));
        let rank = FailureRank::from_error(error);
        self.tried += usize::from(rank > FailureRank::NoRoute);
        self.refused += usize::from(rank > FailureRank::Unreachable);
        let mut failure = connect_failure(candidate, error);
        if let Some(partner) = self.partner.filter(|_| rank > FailureRank::Unreachable) {
            failure.text = format!("{} ({partner})", failure.text);
        }
        self.cause.add(rank, failure);
    }
}

impl QueueContext {
    /// Tries the domain's hosts in order and records the result for each recipient.
    pub(super) async fn deliver_remote(&self, job: &DomainDelivery<'_>) {
        let mut statuses = RecipientStatuses::new(job.states.len());
        let share = self.acquire_list_share(&job.active.entry.envelope.sender, job.domain);
        let Some(_share) = self.stop.run_until_cancelled(share).await else { return };
        let rest = self.try_domain(job, &mut statuses).await;
        statuses.decide_remaining(&rest);
        job.record_decided(&mut statuses).await;
    }

    /// Tries the domain's hosts and returns the result for the recipients that no host has decided.
    async fn try_domain(
        &self,
        job: &DomainDelivery<'_>,
        statuses: &mut RecipientStatuses,
    ) -> DeliveryOutcome {
        let sender = &job.active.entry.envelope.sender;
        let mut relay = match self.stop.run_until_cancelled(self.relay(job.domain, sender)).await {
            None => return DeliveryOutcome::NotAttempted,
            Some(Ok(relay)) => relay,
            Some(Err(text)) => {
                let text = format!("the smart host cannot be used: {text}");
                return DeliveryOutcome::Deferred(DeliveryFailure::local("4.3.5", text));
            }
        };
        let partner = match self.partner_policy(job.domain, relay.as_mut()) {
            Ok(partner) => partner,
            Err(error) => {
                return DeliveryOutcome::Deferred(DeliveryFailure::local(
                    "4.3.5",
                    error.to_string(),
                ));
            }
        };
        let hosts = match &relay {
            Some(relay) => Ok(vec![relay.host.clone()]),
            None => self.lookup_mx(job.domain).await,
        };
        let hosts = match hosts {
            Ok(hosts) => hosts,
            Err(outcome) => return outcome,
        };
        // The transfer keeps the stored message and the signed one. It waits without a connection
        // permit, which small mail needs.
        let size = job.active.entry.size as usize;
        let memory = SENDING.reserve(if size < LARGE_BYTES { 0 } else { 2 * size });
        let Some(_memory) = self.stop.run_until_cancelled(memory).await else {
            return DeliveryOutcome::NotAttempted;
        };
        let clock = || self.env.clock.monotonic();
        let permit = tokio::select! {
            permit = self.destinations.acquire(job.domain, clock) => permit,
            () = self.stop.cancelled() => return DeliveryOutcome::NotAttempted,
        };
        match permit {
            Ok(permit) => *job.permit.lock() = Some(permit),
            Err(failure) => return DeliveryOutcome::Deferred(failure),
        }
        if !job.active.acquire_lease(job.states).await {
            return DeliveryOutcome::NotAttempted;
        }
        // The message is loaded only now, because many deliveries may have been waiting for a
        // permit.
        match job.active.message_for(job.domain).await {
            Ok(message) => {
                let message = strip_delivery_fields(&message.0);
                sent_ids::record(&self.directory, sender, message, self.env.clock.now()).await;
                let dkim = relay.as_ref().map_or(RelayDkim::Both, |relay| relay.dkim);
                let post = match self.list_post(sender, message, dkim).await {
                    Ok(post) => post,
                    Err(outcome) => return outcome,
                };
                // Each copy of a post is signed when it is complete.
                let dkim = if post.is_some() { RelayDkim::None } else { dkim };
                let signatures = self.dkim_signatures(message, sender, dkim).await;
                // Internal header fields must not leave this server.
                let own = auth_results::strip_internal(message);
                let message = [signatures.as_bytes(), own.as_deref().unwrap_or(message)].concat();
                let attempt = Attempt::new(self, &hosts, relay.as_ref(), partner.as_ref());
                self.try_hosts(attempt, job, (&message, post.as_ref()), statuses).await
            }
            Err(error) => error.into(),
        }
    }

    async fn try_hosts(
        &self,
        mut attempt: Attempt<'_>,
        job: &DomainDelivery<'_>,
        message: (&[u8], Option<&Arc<ListPost>>),
        statuses: &mut RecipientStatuses,
    ) -> DeliveryOutcome {
        while attempt.is_within_limits() {
            let Some(candidate) = attempt.candidates.next().await else { break };
            let host = candidate.host.clone();
            let connected = match attempt.relay {
                Some(relay) => self.connect_relay(candidate.address, relay).await,
                None => match self.tls_policy(job.domain, &candidate.host, attempt.partner).await {
                    TlsPolicy::Opportunistic => {
                        let is_first_attempt = job.states.iter().any(|state| state.attempts == 0);
                        self.connect_opportunistic(&candidate, is_first_attempt).await
                    }
                    TlsPolicy::Required { tls, server_name } => {
                        self.connect_with_tls(&candidate, tls, server_name).await
                    }
                    TlsPolicy::Defer(failure) => {
                        attempt.tried += 1;
                        attempt.cause.add(FailureRank::Reply, failure);
                        continue;
                    }
                },
            };
            match connected {
                Ok(client) => {
                    let progress = statuses.progress();
                    let result = run_transactions(client, &host, job, message, statuses).await;
                    let is_resumable =
                        statuses.progress() > progress && statuses.any_awaiting_reply();
                    attempt.record_session(candidate, result, is_resumable);
                }
                // The MX list has led back to this host, which is therefore a backup MX. The
                // preferred hosts have not accepted the message, so it stays in the queue.
                Err(ClientError::Loop)
                    if attempt.hosts.first().is_none_or(|best| **best != *host) =>
                {
                    break;
                }
                Err(ClientError::Loop) => {
                    let text = "mail for this domain loops back to this server";
                    return DeliveryOutcome::Failed(DeliveryFailure::local("5.4.6", text));
                }
                Err(error) => attempt.record_connect_error(&candidate, &error),
            }
            if statuses.all_decided() || !job.active.may_continue() {
                break;
            }
        }
        if attempt.reached {
            self.destinations.mark_alive(job.domain);
        }
        if statuses.all_decided() || !job.active.may_continue() {
            return DeliveryOutcome::NotAttempted;
        }
        self.failure_outcome(attempt, job.domain)
    }

    /// Returns the result for the recipients that no host has decided, and marks the destination as
    /// dead if no host was reachable.
    fn failure_outcome(&self, attempt: Attempt<'_>, domain: &str) -> DeliveryOutcome {
        let Attempt { hosts, relay, partner, candidates, mut cause, reached, .. } = attempt;
        if candidates.without_address.len() == hosts.len() {
            let hosts = hosts.join(", ");
            // This is a local configuration error, which an administrator can fix while the mail is
            // queued.
            if relay.is_some() {
                let text = format!("the smart host {hosts} has no usable IP address");
                return DeliveryOutcome::Deferred(DeliveryFailure::local("4.4.4", text));
            }
            let text = format!("no mail server of the domain has a usable IP address: {hosts}");
            return DeliveryOutcome::Failed(DeliveryFailure::local("5.4.4", text));
        }
        if let Some(text) = candidates.dns_error {
            let text = format!("temporary DNS failure for a mail server: {text}");
            cause.add(FailureRank::NoRoute, DeliveryFailure::local("4.4.3", text));
        }
        // A host that fails the administrator's policy is not dead, and the policy can change.
        let fails_policy = partner.is_some() && cause.0 > FailureRank::Unreachable;
        if !reached && !fails_policy {
            self.destinations.mark_dead(domain, self.env.clock.monotonic(), &cause.1);
        }
        DeliveryOutcome::Deferred(cause.1)
    }
}

fn connect_failure(candidate: &Candidate, error: &ClientError) -> DeliveryFailure {
    let Candidate { host, address } = candidate;
    let text = format!("{host} ({address}): {error}");
    let text = text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(400).collect();
    let remote = matches!(error, ClientError::Refused(_)).then(|| host.to_string());
    let status = if matches!(error, ClientError::Handshake(_)) { "4.7.5" } else { "4.4.1" };
    DeliveryFailure { status: status.to_owned(), text, remote }
}
