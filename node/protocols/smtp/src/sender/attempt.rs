//! One delivery attempt to the mail hosts of a domain.

use std::sync::Arc;

use posthouse_directory::{RelayDkim, RelayTls};
use posthouse_filter::results;

use super::{
    SenderContext,
    candidates::{Candidate, Candidates},
    client::{Client, HopError},
    dane::Vouched,
    decisions::Decisions,
    outcome::{Failure, Outcome},
    relay::RelayTo,
    resolver::NextHops,
    transaction::{Job, transact},
};
use crate::message::strip_last_hop;

/// Maximum number of addresses tried in one attempt. Addresses without a route do not count.
pub(crate) const MAX_ADDRESSES: usize = 16;
/// Maximum number of SMTP sessions in one attempt that leave recipients undelivered.
pub(crate) const MAX_SESSIONS: usize = 2;
/// Maximum number of hosts in one attempt that fail or refuse the session before a transaction
/// starts.
const MAX_TURNED_AWAY: usize = 5;
/// Maximum number of reconnections in one attempt to hosts that disconnect after invalid
/// recipients.
pub(crate) const MAX_REPEATED: usize = 20;

/// How informative a failure is for the sender, from a missing route up to a host's reply.
#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
enum Weight {
    NoRoute,
    Unreachable,
    Broken,
    Answer,
}

impl Weight {
    const fn of(error: &HopError) -> Self {
        match error {
            HopError::NoRoute(_) => Self::NoRoute,
            HopError::Unreachable(_) => Self::Unreachable,
            HopError::Refused(_) => Self::Answer,
            _ => Self::Broken,
        }
    }
}

/// The TLS requirement for a connection.
enum Demanded {
    /// TLS is used if it is available.
    Nothing,
    /// TLS is mandatory, and the certificate must verify with this configuration.
    Key(Arc<rustls::ClientConfig>),
    /// Mail must not be sent to this host, at least for now.
    Otherwise(Failure),
}

/// The most informative failure so far. Among failures of equal rank, the last one is kept.
struct Cause(Weight, Failure);

impl Cause {
    fn add(&mut self, weight: Weight, failure: Failure) {
        if weight >= self.0 {
            *self = Self(weight, failure);
        }
    }
}

impl SenderContext {
    /// Tries the domain's hosts in order and records the result for each recipient.
    pub(super) async fn attempt(&self, job: &Job<'_>) {
        let mut decisions = Decisions::new(job.states.len());
        let rest = self.try_domain(job, &mut decisions).await;
        decisions.make_rest(&rest);
        job.settle(&mut decisions).await;
    }

    /// Tries the domain's hosts and returns the result for the recipients that no host has decided.
    async fn try_domain(&self, job: &Job<'_>, decisions: &mut Decisions) -> Outcome {
        let relay = match self.relay(job.domain, &job.work.entry.envelope.sender) {
            Ok(relay) => relay,
            Err(text) => {
                let text = format!("the relay host cannot be used: {text}");
                return Outcome::Deferred(Failure::own("4.3.5", text));
            }
        };
        let hosts = match &relay {
            Some(relay) => Ok(vec![relay.host.clone()]),
            None => self.hosts(job.domain).await,
        };
        let hosts = match hosts {
            Ok(hosts) => hosts,
            Err(outcome) => return outcome,
        };
        let clock = || self.env.clock.monotonic();
        let place = tokio::select! {
            place = self.destinations.place(job.domain, clock) => place,
            () = self.stop.cancelled() => return Outcome::Untried,
        };
        match place {
            Ok(place) => *job.place.lock() = Some(place),
            Err(failure) => return Outcome::Deferred(failure),
        }
        if !job.work.hold(job.states).await {
            return Outcome::Untried;
        }
        // The message is loaded only now, because many deliveries may have been waiting for a
        // permit.
        match job.work.message().await {
            Ok(message) => {
                let message = strip_last_hop(&message.0);
                let dkim = relay.as_ref().map_or(RelayDkim::Both, |relay| relay.dkim);
                let signatures = self.signatures(message, dkim).await;
                // Internal header fields must not leave this server.
                let own = results::without_own(message);
                let message = [signatures.as_bytes(), own.as_deref().unwrap_or(message)].concat();
                self.try_hosts((&hosts, relay.as_ref()), job, &message, decisions).await
            }
            Err(unread) => unread.into(),
        }
    }

    async fn try_hosts(
        &self,
        (hosts, relay): (&[String], Option<&RelayTo>),
        job: &Job<'_>,
        message: &[u8],
        decisions: &mut Decisions,
    ) -> Outcome {
        let mut candidates = Candidates::new(self, hosts, relay.map(|relay| relay.port));
        let mut cause = Cause(Weight::NoRoute, Failure::own("4.4.1", "no host could be tried"));
        let (mut tried, mut sessions, mut turned_away) = (0, 0, 0);
        let (mut repeated, mut reached) = (0, false);
        while tried < MAX_ADDRESSES && sessions < MAX_SESSIONS && turned_away < MAX_TURNED_AWAY {
            let Some(candidate) = candidates.next().await else { break };
            let host = candidate.host.clone();
            let connected = match relay {
                Some(relay) => {
                    Client::connect_relay(candidate.address, &self.host, relay, &self.stop).await
                }
                None => match self.demanded(job.domain, &candidate.host).await {
                    Demanded::Nothing => self.connect(&candidate, job).await,
                    Demanded::Key(tls) => self.connect_proven(&candidate, tls).await,
                    Demanded::Otherwise(failure) => {
                        tried += 1;
                        cause.add(Weight::Answer, failure);
                        continue;
                    }
                },
            };
            match connected {
                Ok(client) => {
                    reached = true;
                    let known = decisions.known();
                    let ended = transact(client, &host, job, message, decisions).await;
                    let helped = decisions.known() > known;
                    let goes_on = helped && decisions.are_missing() && repeated < MAX_REPEATED;
                    if ended.is_err() && goes_on {
                        // The host disconnects clients that name too many unknown recipients, so
                        // the session is resumed on a new connection.
                        candidates.again(candidate);
                        repeated += 1;
                    } else {
                        candidates.answered();
                        (tried, sessions) = (tried + 1, sessions + 1);
                    }
                    if let Err(failure) = ended {
                        cause.add(Weight::Broken, failure);
                    }
                }
                // This host is a backup MX, and the preferred hosts do not accept the message at
                // the moment.
                Err(HopError::Ourselves) if hosts.first().is_none_or(|best| **best != *host) => {
                    break;
                }
                Err(HopError::Ourselves) => {
                    let text = "mail for this domain comes back to this host";
                    return Outcome::Failed(Failure::own("5.4.6", text));
                }
                Err(error) => {
                    // The host is reachable, and messages that have been tried before may still get
                    // through in plaintext.
                    reached |= matches!(error, HopError::Handshake(_));
                    let weight = Weight::of(&error);
                    tried += usize::from(weight > Weight::NoRoute);
                    turned_away += usize::from(weight > Weight::Unreachable);
                    cause.add(weight, failed(&candidate, &error));
                }
            }
            if decisions.are_made() || !job.work.goes_on() {
                break;
            }
        }
        if reached {
            self.destinations.alive(job.domain);
        }
        if decisions.are_made() || !job.work.goes_on() {
            return Outcome::Untried;
        }
        if candidates.missing.len() == hosts.len() {
            let hosts = hosts.join(", ");
            // This is a local configuration error, which an administrator can fix while the mail is
            // queued.
            if relay.is_some() {
                let text = format!("the relay host {hosts} has no address that can be used");
                return Outcome::Deferred(Failure::own("4.4.4", text));
            }
            let text =
                format!("no mail host of the domain has an address that can be used: {hosts}");
            return Outcome::Failed(Failure::own("5.4.4", text));
        }
        if let Some(text) = candidates.unknown {
            let text = format!("DNS has no answer for a mail host at the moment: {text}");
            cause.add(Weight::NoRoute, Failure::own("4.4.3", text));
        }
        if !reached {
            self.destinations.dead(job.domain, self.env.clock.monotonic(), &cause.1);
        }
        Outcome::Deferred(cause.1)
    }

    /// Returns the TLS policy for a host of `domain`. DANE takes precedence over MTA-STS
    /// (RFC 8461 §2).
    async fn demanded(&self, domain: &str, host: &str) -> Demanded {
        let now = self.env.clock.monotonic();
        let server = self.resolver.first_address();
        match self.dane.vouches(server, (domain, host), now).await {
            Vouched::By(tls) => return Demanded::Key(tls),
            Vouched::Unknown(text) => {
                let text = format!("{host}: DNS does not say now by which key it is known: {text}");
                return Demanded::Otherwise(Failure::own("4.7.5", text));
            }
            Vouched::Not => {}
        }
        let Some(policy) = self.policy(domain).await.filter(|policy| policy.enforce) else {
            return Demanded::Nothing;
        };
        if !policy.allows(host) {
            let text =
                format!("the policy of {domain} (MTA-STS) does not name its mail host {host}");
            return Demanded::Otherwise(Failure::own("4.7.5", text));
        }
        match self.sts.tls() {
            Ok(tls) => Demanded::Key(tls),
            Err(text) => Demanded::Otherwise(Failure::own("4.7.5", text)),
        }
    }

    /// Connects with mandatory TLS and certificate verification.
    async fn connect_proven(
        &self,
        to: &Candidate,
        tls: Arc<rustls::ClientConfig>,
    ) -> Result<Client, HopError> {
        let relay = RelayTo {
            host: to.host.to_string(),
            port: to.address.port(),
            protection: RelayTls::StartTls,
            tls,
            account: None,
            dkim: RelayDkim::Both,
            talk: None,
        };
        Client::connect_relay(to.address, &self.host, &relay, &self.stop).await
    }

    async fn hosts(&self, domain: &str) -> Result<Vec<String>, Outcome> {
        if domain.starts_with('[') {
            return Ok(vec![domain.to_owned()]);
        }
        let failed = |status: &str, text: &str| Err(Outcome::Failed(Failure::own(status, text)));
        match self.resolver.next_hops(domain, &self.host).await {
            NextHops::Hosts(hosts) => Ok(hosts),
            NextHops::NullMx => failed("5.1.10", "the domain takes no mail (null MX)"),
            NextHops::NoDomain => {
                failed("5.1.2", "there is no such domain, or it has no mail host")
            }
            NextHops::Loop => failed("5.4.6", "mail for this domain comes back to this host"),
            NextHops::Unavailable(text) => {
                let text = format!("DNS has no answer for the domain at the moment: {text}");
                Err(Outcome::Deferred(Failure::own("4.4.3", text)))
            }
        }
    }

    /// Connects with opportunistic TLS. Falls back to plaintext if the host refuses STARTTLS, or if
    /// handshakes with it have been failing since an earlier attempt.
    async fn connect(&self, to: &Candidate, job: &Job<'_>) -> Result<Client, HopError> {
        let connect = |tls| Client::connect(to.address, &to.host, &self.host, tls, &self.stop);
        let reason = match connect(Some(self.tls.clone())).await {
            Err(HopError::NoTls(reason)) => reason,
            Err(HopError::Handshake(reason)) => {
                let lasting = self.handshakes.failed(&to.host, self.env.clock.monotonic());
                if !lasting || job.states.iter().any(|state| state.attempts == 0) {
                    return Err(HopError::Handshake(reason));
                }
                reason
            }
            Ok(client) => {
                if client.tls.is_some() {
                    self.handshakes.worked(&to.host);
                }
                return Ok(client);
            }
            error => return error,
        };
        let Candidate { host, address } = to;
        tracing::warn!(target: "warning", %host, %address, ?reason, "STARTTLS failed, sending in clear");
        connect(None).await
    }
}

fn failed(candidate: &Candidate, error: &HopError) -> Failure {
    let Candidate { host, address } = candidate;
    let text = format!("{host} ({address}): {error}");
    let text = text.chars().map(|c| if c.is_control() { ' ' } else { c }).take(400).collect();
    let remote = matches!(error, HopError::Refused(_)).then(|| host.to_string());
    let status = if matches!(error, HopError::Handshake(_)) { "4.7.5" } else { "4.4.1" };
    Failure { status: status.to_owned(), text, remote }
}
