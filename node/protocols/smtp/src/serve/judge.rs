//! Filters mail before it is accepted, so that a rejected sender is notified by the sending server.
//!
//! Mail from external senders undergoes all checks. Mail from local users and devices is checked
//! only for its attachments and for viruses.

mod case;
mod files;
mod known;
mod refusal;
pub(crate) mod trace;

use std::{net::IpAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use posthouse_directory::{DomainId, Target, hosts, key, name};
use posthouse_filter::{
    lessons::{Lessons, Tables, lesson},
    lists::Lists,
    rating::{Points, Reason},
    rules::{InUse, senders_in_use},
    scan::{Letter, Place, Scanned, Scanners},
    verdict::{Action, By, Limits, Obey, Verdict},
};
use posthouse_mime::{Header, MailAddress};
use tokio::{
    runtime::Handle,
    time::{Instant, timeout},
};
use uuid::Uuid;

use super::{
    Context, connection::Peer, networks::is_own, placing::MAX_AUTHORS, recipient::is_for_reports,
};
use crate::{
    codec::{Refused, Reply},
    session::{Transaction, User},
};
use case::{Case, Wishes};
use refusal::refusal;

/// The timeout for virus scanners and external spam filters.
const SCANNING: Duration = Duration::from_secs(15);
/// Larger messages are filtered on a blocking thread, because hashing and parsing them would stall
/// other connections.
const LARGE: usize = 256 << 10;
/// Maximum number of trusted relays that are skipped in the Received fields.
const MAX_TRUSTED: usize = 10;

/// The filter state that persists between messages.
#[derive(Default)]
pub(crate) struct Filter {
    pub(crate) lists: Lists,
    pub(crate) scanners: Scanners,
    pub(super) tables: Tables,
    pub(super) lessons: Option<Lessons>,
}

/// The configured virus scanners.
pub(super) struct Scanning {
    pub(super) places: Vec<Place>,
    /// How long mail is deferred while the scanners are unavailable. `None` means indefinitely.
    patience: Option<Duration>,
}

impl Scanning {
    /// Scans a message. If no scanner is configured, the message counts as clean.
    async fn scan(&self, filter: &Filter, letter: &Letter<'_>) -> Scanned {
        if self.places.is_empty() {
            return Scanned::Clean;
        }
        filter.scanners.scan(&self.places, letter, self.patience, Instant::now() + SCANNING).await
    }
}

fn not_scanned(why: &str) -> Reason {
    Reason::own("not-scanned", 0, why)
}

/// The result of filtering a message.
struct Judged {
    verdict: Verdict,
    /// No scanner responded, so the client must retry.
    not_now: bool,
    /// The header fields that record the result in the message.
    fields: String,
    /// Whether to train on the message as spam or as ham, if its class is certain without user
    /// feedback.
    teaches: Option<bool>,
}

impl Context {
    /// Filters a message and prepends the result fields to it. The error contains the rejection for
    /// the client.
    pub(super) async fn judge(
        &self,
        peer: &Peer,
        (user, id): (Option<&User>, &str),
        transaction: &mut Transaction,
    ) -> Result<Option<Verdict>, (Refused, Option<Verdict>)> {
        let message = Arc::new(std::mem::take(&mut transaction.message));
        let judged = self.look_at(peer, user, transaction, &message);
        let judged = timeout(self.timeouts.judging, judged).await.unwrap_or(Err(Reply::NotJudged));
        if let Ok(Some(judged)) = &judged {
            self.learn(id, judged, transaction, &message).await;
        }
        let judged = match judged {
            Ok(Some(judged)) => judged,
            other => {
                transaction.message = Arc::unwrap_or_clone(message);
                return other.map(|_| None).map_err(|reply| (reply.into(), None));
            }
        };
        transaction.message = [judged.fields.as_bytes(), &message].concat();
        match refusal(&judged) {
            // If the scanner was unavailable, there is no verdict yet.
            Some(refused) => {
                Err((refused, Some(judged.verdict).filter(|one| one.action == Action::Refuse)))
            }
            None => Ok(Some(judged.verdict)),
        }
    }

    /// Runs the checks that apply to the client. Returns `None` if there is nothing to report.
    async fn look_at(
        &self,
        peer: &Peer,
        user: Option<&User>,
        transaction: &Transaction,
        message: &Arc<Vec<u8>>,
    ) -> Result<Option<Judged>, Reply> {
        let origin = user.is_none().then(|| self.came_from(peer, message)).flatten();
        let is_device = || self.may_send(peer.address) || !self.passes_on(peer.address);
        if user.is_some() || origin.is_none() && is_device() {
            return Ok(self.inspect(peer, user, transaction, message).await);
        }
        let case = self.case((peer, origin), transaction, message).await;
        let message = message.clone();
        // The message is tokenised separately for each domain.
        if message.len().saturating_mul(case.domains.len()) <= LARGE {
            return Ok(Some(case.judge(message).await));
        }
        let handle = Handle::current();
        let judged = self.env.blocking(move || handle.block_on(case.judge(message))).await;
        judged.map(Some).map_err(|_| Reply::NotJudged)
    }

    /// Trains the Bayes filter if the class is certain. A rejected message is not stored, so its
    /// tokens are kept in case an administrator reclassifies it.
    async fn learn(&self, id: &str, judged: &Judged, to: &Transaction, message: &Arc<Vec<u8>>) {
        let domains = || self.domains_of(to).into_iter().map(|(domain, _)| domain);
        if let (Some(lessons), Some(is_spam)) = (&self.filter.lessons, judged.teaches) {
            let message = Bytes::copy_from_slice(message);
            domains().for_each(|domain| lessons.message(domain, message.clone(), is_spam));
        }
        let Verdict { action, by, .. } = &judged.verdict;
        if let Some(history) = &self.history
            && *action == Action::Refuse
            && !matches!(by, By::Virus(_) | By::File(_))
        {
            let (domains, message) = (domains(), message.clone());
            let cut = move || domains.map(|domain| lesson(domain, &message, true)).collect();
            history.keep(id, self.env.blocking(cut).await.unwrap_or_default());
        }
    }

    /// Collects the input for checking inbound mail. Without `origin` the sender cannot be
    /// identified, and the DNS checks are skipped.
    async fn case(
        &self,
        (peer, origin): (&Peer, Option<(IpAddr, String)>),
        transaction: &Transaction,
        message: &[u8],
    ) -> Case {
        let dns = origin.as_ref().and_then(|_| self.resolver.as_ref()?.first());
        let (client, helo) = origin.unwrap_or_else(|| (peer.address, peer.helo.clone()));
        let sender = transaction.sender().map(ToString::to_string).unwrap_or_default();
        let header = Header::of(message);
        let from: Vec<MailAddress> = header.addresses("From").collect();
        let known = self.known(&from);
        let authors = from.iter().filter_map(known::written).take(MAX_AUTHORS);
        let authors = authors.chain([sender.clone()]);
        let authors: Vec<String> = authors.filter(|address| !address.is_empty()).collect();
        let list = |name| hosts(&self.directory.text(name)).unwrap_or_default();
        let mut domains = Vec::new();
        for (id, name) in self.domains_of(transaction) {
            let learnt = self.filter.tables.of(&self.directory, id, self.env.clock.monotonic());
            let (learnt, senders) = (learnt.await, senders_in_use(&self.directory, id.0));
            domains.push(Wishes { domain: Some((id, name)), senders, learnt });
        }
        let has = |group: &str| {
            let targets = || transaction.recipients.iter().flat_map(|to| &to.targets);
            let is_in = |target: &Target| self.reaches(target, group);
            targets().any(is_in).then(|| targets().all(is_in))
        };
        let raters = Place::list(&self.directory.text(key::FILTER_RATER)).unwrap_or_default();
        Case {
            filter: self.filter.clone(),
            env: self.env.clone(),
            dns,
            client,
            helo,
            host: self.host.clone(),
            sender,
            recipients: transaction.recipients.iter().map(|to| to.address.to_string()).collect(),
            authors,
            known,
            limits: self.limits(),
            address_lists: list(key::FILTER_ADDRESS_LISTS),
            link_lists: list(key::FILTER_LINK_LISTS),
            senders: senders_in_use(&self.directory, Uuid::nil()),
            domains,
            rules: InUse::of(&self.directory, false, has),
            files: self.files(transaction),
            scanning: self.scanning(),
            rater: raters.into_iter().next(),
            trapped: transaction
                .recipients
                .iter()
                .any(|to| to.targets.is_empty() && !is_for_reports(&self.directory, &to.address)),
            is_for_roles: transaction.recipients.iter().all(|to| name::is_role(to.address.local())),
        }
    }

    pub(super) fn scanning(&self) -> Scanning {
        let places = Place::list(&self.directory.text(key::FILTER_SCANNERS)).unwrap_or_default();
        let minutes = self.directory.integer(key::FILTER_SCANNER_PATIENCE);
        Scanning { places, patience: (minutes > 0).then(|| Duration::from_secs(minutes * 60)) }
    }

    /// Returns the id and name of each distinct local recipient domain.
    fn domains_of(&self, transaction: &Transaction) -> Vec<(DomainId, String)> {
        let named = transaction.recipients.iter().map(|to| to.address.domain());
        let found = named.filter_map(|name| self.directory.domain_named(name));
        let mut domains: Vec<_> = found.map(|domain| (domain.id, domain.name.clone())).collect();
        domains.sort_by_key(|(id, _)| id.0);
        domains.dedup();
        domains
    }

    /// Returns the IP address and HELO name of the original client. For mail from a trusted relay
    /// they are taken from the Received fields.
    fn came_from(&self, peer: &Peer, message: &[u8]) -> Option<(IpAddr, String)> {
        if self.passes_on(peer.address) {
            let header = Header::of(message);
            // A gateway may pass a message to itself, so the first untrusted address counts.
            for field in header.all("Received").take(MAX_TRUSTED) {
                let (address, helo) = trace::hop(&header.text(&field))?;
                if !is_own(address) && !self.passes_on(address) {
                    return Some((address, helo));
                }
            }
            return None;
        }
        (!is_own(peer.address) && !self.may_send(peer.address))
            .then(|| (peer.address, peer.helo.clone()))
    }

    fn limits(&self) -> Limits {
        let points = |name| {
            let points = Points::try_from(self.directory.integer(name)).unwrap_or(0);
            (points > 0).then_some(points * 10)
        };
        let obey = match self.directory.text(key::FILTER_POLICY).as_str() {
            "nothing" => Obey::Nothing,
            "junk" => Obey::Junk,
            _ => Obey::Domain,
        };
        Limits { junk: points(key::FILTER_JUNK), refuse: points(key::FILTER_REFUSE), obey }
    }

    /// Returns whether an address is a spam trap.
    pub(super) fn is_trap(&self, address: &str) -> bool {
        let traps = self.directory.text(key::FILTER_TRAPS);
        traps.split(',').any(|trap| trap.trim().eq_ignore_ascii_case(address))
    }

    /// Returns whether the target mailbox belongs to the account with this address, or to a member
    /// of the group with this address.
    fn reaches(&self, target: &Target, address: &str) -> bool {
        let Target::Mailbox(account) = target else { return false };
        let named = self.directory.with_address(address);
        let groups = self.directory.memberships(*account);
        named.iter().any(|one| one.id == *account || groups.contains(&one.id))
    }
}
