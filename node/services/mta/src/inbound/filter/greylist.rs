//! Greylists suspicious mail (RFC 6647). The decision follows the message data, because it needs the
//! spam score. The state is kept in the directory, so a retry counts at every node.

use std::{net::IpAddr, time::Duration};

use parking_lot::Mutex;
use posthouse_cluster::Timestamp;
use posthouse_directory::{Actor, Change, key, name};
use posthouse_filter::{
    dnsbl::listable_domain,
    rules::{ListMatch, SenderIdentity, resolved_sender_list},
    sender_auth::{AuthResult, SenderAuth},
    spam_score::RuleHit,
    verdict::{DecidedBy, FilterAction, Verdict},
};
use posthouse_store::MailboxId;
use tokio::time::timeout;

use super::mailboxes_of;
use crate::{
    folder_selector::FolderSelector,
    inbound::{Mta, dns_records::REPORT_LOCAL_PART},
    sent_ids::quoted_by_report,
    transaction::{Recipient, Transaction},
};

/// The ephemeral space with the time of the first attempt of each deferred message.
const ATTEMPTS: &str = "greylist attempts";
/// The ephemeral space with the time at which each source last passed.
const PASSED: &str = "greylist passed";
/// How long after the first attempt a retry is recognised.
const RETRY_WINDOW: Duration = Duration::from_hours(24);
/// How long a source that has retried is not delayed. It covers monthly mail.
const PASS_DURATION: Duration = Duration::from_hours(42 * 24);
/// The age at which further mail extends a pass.
const PASS_RENEWAL: Duration = Duration::from_hours(7 * 24);
/// How long a client waits for the directory.
const WRITE_TIMEOUT: Duration = Duration::from_secs(2);
/// External senders cause these writes, so a flood of spam must not flood the directory's log.
const MAX_WRITES_PER_MINUTE: u32 = 60;

/// A sender who is not an authenticated correspondent.
pub(super) struct UnknownSender {
    source: Source,
    client: IpAddr,
    /// The `From` addresses and the envelope sender.
    addresses: Vec<String>,
    authenticated_domain: Option<String>,
}

impl UnknownSender {
    pub(super) fn new(
        client: IpAddr,
        client_name: Option<&str>,
        sender: &SenderAuth,
        addresses: Vec<String>,
    ) -> Self {
        let authenticated_domain = sender.authenticated_domain().map(str::to_owned);
        Self {
            source: Source::new(client, client_name, sender),
            client,
            addresses,
            authenticated_domain,
        }
    }
}

/// The server that offers a message, in a form that is the same for its retry.
#[derive(Clone, Debug, PartialEq, Eq)]
enum Source {
    /// Large senders retry from other networks, all of which their SPF record lists.
    SpfDomain(String),
    /// The registrable domain of the confirmed reverse name. It identifies a pool of servers when
    /// SPF does not, as for forwarded mail and bounces.
    Pool(String),
    /// The first 24 bits of an IPv4 address, or the first 64 of an IPv6 address.
    Network(Vec<u8>),
}

impl Source {
    fn new(client: IpAddr, client_name: Option<&str>, sender: &SenderAuth) -> Self {
        if sender.spf.outcome == AuthResult::Pass && !sender.spf.is_helo_identity {
            return Self::SpfDomain(sender.spf.domain.to_lowercase());
        }
        if let Some(domain) = client_name.and_then(listable_domain) {
            return Self::Pool(domain);
        }
        Self::Network(match client.to_canonical() {
            IpAddr::V4(address) => address.octets()[..3].to_vec(),
            IpAddr::V6(address) => address.octets()[..8].to_vec(),
        })
    }

    /// Returns a hash of the source and of `parts`, which keeps addresses out of the directory.
    fn key(&self, parts: &[&str]) -> Vec<u8> {
        let mut hasher = blake3::Hasher::new();
        match self {
            Self::SpfDomain(domain) => hasher.update(b"d").update(domain.as_bytes()),
            Self::Pool(domain) => hasher.update(b"p").update(domain.as_bytes()),
            Self::Network(prefix) => hasher.update(b"n").update(prefix),
        };
        for part in parts {
            hasher.update(b"\n").update(part.to_lowercase().as_bytes());
        }
        hasher.finalize().as_bytes()[..16].to_vec()
    }
}

/// The current minute on the monotonic clock, and the number of writes in it.
#[derive(Default)]
pub(in crate::inbound) struct WriteBudget(Mutex<(u64, u32)>);

impl WriteBudget {
    fn take(&self, now: Duration) -> bool {
        let minute = now.as_secs() / 60;
        let mut state = self.0.lock();
        if state.0 != minute {
            *state = (minute, 0);
        }
        state.1 = state.1.saturating_add(1);
        state.1 <= MAX_WRITES_PER_MINUTE
    }
}

impl Mta {
    /// Returns whether a message is to be deferred. It never is unless its retry can be recognised.
    pub(super) async fn is_greylisted(
        &self,
        unknown: &UnknownSender,
        verdict: &Verdict,
        transaction: &Transaction,
    ) -> bool {
        if !self.is_suspicious(verdict) || self.is_expected(unknown, transaction).await {
            return false;
        }
        let source = &unknown.source;
        // Some bulk senders change the local part with each attempt, and would never be accepted.
        let domain = transaction.sender().map_or("", |address| address.domain());
        let pass = source.key(&[domain]);
        let pass_age = self.greylist_age(PASSED, &pass);
        if pass_age.is_some_and(|age| age < PASS_RENEWAL) {
            return false;
        }
        if pass_age.is_none() {
            // One recipient stands for all, so that a message causes one write. A retry may name
            // them in another order.
            let recipients = transaction.recipients.iter();
            let recipient = recipients.map(|to| to.address.to_string().to_lowercase()).min();
            let attempt = source.key(&[domain, &recipient.unwrap_or_default()]);
            let delay = Duration::from_secs(self.directory.integer(key::FILTER_GREYLIST_DELAY));
            match self.greylist_age(ATTEMPTS, &attempt) {
                None => return self.record_greylist_time(ATTEMPTS, attempt, RETRY_WINDOW).await,
                Some(age) if age < delay => return true,
                Some(_) => {}
            }
        }
        self.record_greylist_time(PASSED, pass, PASS_DURATION).await;
        false
    }

    /// Mail that is rejected or held gains nothing from a delay, and an allow list or a mail flow
    /// rule is the administrator's decision.
    fn is_suspicious(&self, verdict: &Verdict) -> bool {
        let threshold = self.directory.integer(key::FILTER_GREYLIST_SCORE);
        threshold > 0
            && u64::try_from(verdict.points).is_ok_and(|points| points >= threshold * 10)
            && verdict.action <= FilterAction::Junk
            && !matches!(verdict.decided_by, DecidedBy::SenderList | DecidedBy::Rule(_))
    }

    /// Returns whether the recipients want the message whatever its score.
    async fn is_expected(&self, unknown: &UnknownSender, transaction: &Transaction) -> bool {
        let is_service = |to: &Recipient| {
            let local = to.address.local();
            name::is_role(local) || local.eq_ignore_ascii_case(REPORT_LOCAL_PART)
        };
        let is_wanted = transaction.recipients.iter().all(is_service)
            || self.is_allowed_by_recipient(unknown, transaction).await;
        is_wanted || self.is_bounce_of_own_mail(transaction).await
    }

    /// There is one reply for all recipients, so the allow list of one user or domain is enough.
    /// A user's list that cannot be read may allow the sender.
    async fn is_allowed_by_recipient(
        &self,
        unknown: &UnknownSender,
        transaction: &Transaction,
    ) -> bool {
        let who = SenderIdentity {
            client: unknown.client,
            addresses: &unknown.addresses,
            authenticated_domain: unknown.authenticated_domain.as_deref(),
        };
        let is_allowed_in_domain = self.recipient_domains(transaction).iter().any(|(id, _)| {
            let list = resolved_sender_list(&self.directory, id.0);
            list.is_ok_and(|list| list.check(&who) == Some(ListMatch::Allowed))
        });
        let mailboxes = mailboxes_of(transaction).iter().map(|id| MailboxId(id.0)).collect();
        let mut users = FolderSelector::new(&transaction.message);
        is_allowed_in_domain
            || users.load(&self.directory, &self.stores, mailboxes).await.is_err()
            || users.is_allowed_by_any(&who)
    }

    /// A bounce has one recipient. If the Sent folder cannot be read, the bounce counts as genuine.
    async fn is_bounce_of_own_mail(&self, transaction: &Transaction) -> bool {
        let (None, [recipient]) = (transaction.sender(), transaction.recipients.as_slice()) else {
            return false;
        };
        if self.decode_srs(&recipient.address).is_some() {
            return true;
        }
        let message = transaction.message.clone();
        let ids = self.env.blocking(move || quoted_by_report(&message)).await.unwrap_or_default();
        self.has_sent(&recipient.address.to_string(), &ids).await.unwrap_or(true)
    }

    /// Returns the note with which message tracking explains a deferral.
    pub(super) fn greylist_note(&self) -> RuleHit {
        let threshold = self.directory.integer(key::FILTER_GREYLIST_SCORE);
        let delay = self.directory.integer(key::FILTER_GREYLIST_DELAY);
        let text = format!(
            "The message was deferred because its sender is not an authenticated correspondent and \
             its spam score is at least {threshold}. A retry is accepted from {delay} seconds after \
             the first attempt."
        );
        RuleHit::custom("greylisted", 0, text)
    }

    /// An entry from a node whose clock is ahead counts as old, so that it cannot defer mail for long.
    fn greylist_age(&self, space: &str, key: &[u8]) -> Option<Duration> {
        let value = self.directory.ephemeral(space, key)?;
        let recorded = Timestamp(u64::from_be_bytes(*value.first_chunk()?));
        Some(Duration::from_millis(self.env.clock.now().0.abs_diff(recorded.0)))
    }

    /// Stores the current time, and returns whether that has succeeded.
    async fn record_greylist_time(&self, space: &str, key: Vec<u8>, lifetime: Duration) -> bool {
        let clock = &self.env.clock;
        if !self.directory.has_quorum() || !self.filter.greylist_writes.take(clock.monotonic()) {
            return false;
        }
        let now = clock.now();
        let change = Change::PutEphemeral {
            space: space.to_owned(),
            key,
            value: Some(now.0.to_be_bytes().to_vec()),
            expires: now.after(lifetime),
            only_new: false,
        };
        let write = self.directory.change(Actor::System("greylisting".to_owned()), change);
        matches!(timeout(WRITE_TIMEOUT, write).await, Ok(Ok(())))
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn source_is_the_network_unless_spf_passes() {
        let source = |client: &str, outcome| {
            let mut sender = SenderAuth::unknown();
            sender.spf.outcome = outcome;
            Source::new(client.parse().unwrap(), None, &sender)
        };
        for (first, second, spf, is_same) in [
            ("192.0.2.1", "::ffff:192.0.2.200", AuthResult::None, true),
            ("192.0.2.1", "198.51.100.1", AuthResult::SoftFail, false),
            ("2001:db8::1", "2001:db8::ffff:0:0:1", AuthResult::None, true),
            ("2001:db8::1", "2001:db8:0:1::1", AuthResult::None, false),
            ("192.0.2.1", "2001:db8::1", AuthResult::Pass, true),
        ] {
            assert_eq!(source(first, spf) == source(second, spf), is_same, "{first} {second}");
        }
    }

    #[test]
    fn writes_are_limited_per_minute() {
        let budget = WriteBudget::default();
        for seconds in [59, 60] {
            let granted = (0..100).filter(|_| budget.take(Duration::from_secs(seconds))).count();
            assert_eq!(granted, MAX_WRITES_PER_MINUTE as usize);
        }
    }
}
