//! Filters mail before it is accepted, so that a rejected sender is notified by the sending server.
//!
//! Mail from external senders undergoes all checks. Mail from local users and devices is checked
//! only for its attachments and for viruses.

pub(crate) mod attachment_policy;
mod auto_training;
mod block_lists;
mod disinfection;
mod external_filter;
mod greylist;
mod inbound;
mod internal_score;
pub(crate) mod received;
mod reject;
pub(super) mod reputation;
mod returned_post;

use std::{cell::LazyCell, net::IpAddr, sync::Arc, time::Duration};

use bytes::Bytes;
use posthouse_directory::{
    AccountId, DeliveryTarget, Directory, DomainId, Feature, UnreadableDocument, key, name,
};
use posthouse_filter::{
    auth_results,
    bayes_training::{BayesTableCache, TrainingQueue, training_sample},
    dnsbl::{DnsblClient, DnsblKind},
    rules::{ActiveMailRules, MailScope, resolved_sender_list},
    scan::{ScanRequest, ScanResult, ScannerAddress},
    spam_score::{Points, ScoreInputs, ScoringConfig},
    verdict::{DecidedBy, DmarcEnforcement, FilterAction, Thresholds, Verdict},
};
use posthouse_mime::{Header, MailAddress};
use posthouse_smtp_proto::{Rejection, Reply};
use tokio::{
    runtime::Handle,
    time::{Instant, timeout},
};
use uuid::Uuid;

use super::{
    Mta, collected::CollectedMail, mail::InboundMail, mailing_lists::List,
    recipient::is_report_address,
};
use crate::{
    folder_selector::MAX_AUTHORS,
    mail_flow::{belongs_to, member_addresses, tested_addresses},
    message::log_id,
    reverse_dns::CheckedNames,
    transaction::{AuthenticatedUser, Peer, Recipient, Transaction},
    unpack::unpack,
};
use external_filter::ExternalFilter;
use inbound::{DomainPolicy, InboundCheck};
use reject::rejection;

/// The timeout for virus scanners and external spam filters.
const SCAN_TIMEOUT: Duration = Duration::from_secs(15);
/// Larger messages are filtered on a blocking thread, because hashing and parsing them would stall
/// other connections.
const MAX_INLINE_BYTES: usize = 256 << 10;

/// The filter state that persists between messages.
#[derive(Default)]
pub(crate) struct FilterState {
    pub(crate) dnsbl: DnsblClient,
    pub(crate) scanners: super::virus_scan::VirusScanners,
    pub(super) checked_names: CheckedNames,
    pub(super) bayes_tables: BayesTableCache,
    pub(super) trainer: Option<TrainingQueue>,
    pub(super) greylist_writes: greylist::WriteBudget,
}

/// The configured virus scanners.
pub(super) struct ScannerConfig {
    pub(super) addresses: Vec<ScannerAddress>,
    uses_builtin: bool,
    /// How long mail is deferred while the scanners are unavailable. `None` means indefinitely.
    max_outage: Option<Duration>,
    directory: Directory,
}

impl ScannerConfig {
    fn is_empty(&self) -> bool {
        self.addresses.is_empty() && !self.uses_builtin
    }

    /// Scans a message. If no scanner is configured, the message counts as clean.
    pub(super) async fn scan(&self, filter: &FilterState, request: &ScanRequest<'_>) -> ScanResult {
        if self.is_empty() {
            return ScanResult::Clean;
        }
        // Scanners infer the file type from the first bytes, which the sender must not control.
        // ClamAV, for example, skips a message that begins like an audio file.
        let return_path = format!("Return-Path: <{}>\r\n", request.sender);
        let message = Bytes::from(prepend_fields(&return_path, request.message));
        let request = ScanRequest { message: &message, ..*request };
        let Self { addresses, uses_builtin, max_outage, directory } = self;
        let deadline = Instant::now() + SCAN_TIMEOUT;
        let result =
            filter.scanners.scan(addresses, *uses_builtin, &request, *max_outage, deadline).await;
        // A scanner may not decode everything that local delivery unpacks.
        let Some(unpacked) = unpack(directory, &message).await else { return result };
        let request = ScanRequest { message: &unpacked.message, ..request };
        result.combine_forms(
            filter.scanners.scan(addresses, *uses_builtin, &request, *max_outage, deadline).await,
        )
    }
}

/// Returns a copy of the message that begins with `fields`. A leading mbox separator line is
/// removed, as it is on delivery, because it would otherwise end the header.
fn prepend_fields(fields: &str, message: &[u8]) -> Vec<u8> {
    let mbox = Header::parse(message).lines().next().and_then(Result::err).map_or(0, <[u8]>::len);
    [fields.as_bytes(), message.get(mbox..).unwrap_or_default()].concat()
}

/// The result of filtering a message.
struct FilterResult {
    verdict: Verdict,
    /// No scanner responded, so the client must retry.
    scanner_unavailable: bool,
    /// The scan of this external message is overdue, so it is held if the quarantine can take it.
    is_scan_overdue: bool,
    /// The header fields that record the result in the message.
    fields: String,
    /// Whether the message is certainly spam, even without user feedback.
    train_as_spam: bool,
    /// The message without the attachments that were removed, if there are any.
    modified: Option<Vec<u8>>,
    /// The sender, if the message can be greylisted.
    greylist_source: Option<greylist::UnknownSender>,
}

impl FilterResult {
    /// Holds a message instead of deferring it again. Its header fields stay as they are, so that it
    /// reaches the folder that the other checks have chosen when it is released.
    fn hold_unscanned(&mut self) {
        self.scanner_unavailable = false;
        if self.verdict.action < FilterAction::Hold {
            self.verdict.action = FilterAction::Hold;
            self.verdict.decided_by = DecidedBy::NotScanned;
        }
    }
}

impl Mta {
    /// Filters a message and prepends the result fields to it.
    pub(super) async fn filter(&self, mail: &mut InboundMail<'_>) -> Result<(), Rejection> {
        let transaction = &mut mail.transaction;
        self.strip_forged_results(&mut transaction.message);
        let message = Arc::new(std::mem::take(&mut transaction.message));
        let result = self.evaluate(mail.peer, mail.user, mail.collected, transaction, &message);
        let result =
            timeout(self.filter_timeout, result).await.unwrap_or(Err(Reply::FilterTimeout));
        let Ok(Some(mut result)) = result else {
            transaction.message = Arc::unwrap_or_clone(message);
            return result.map(drop).map_err(Rejection::from);
        };
        if result.verdict.action == FilterAction::Hold && !self.can_hold(mail.user, &mail.plan) {
            result.verdict.action = FilterAction::Reject;
        }
        if result.is_scan_overdue
            && self.can_hold(mail.user, &mail.plan)
            && self.directory.supports(Feature::UnscannedHold)
        {
            result.hold_unscanned();
        }
        transaction.message =
            [result.fields.as_bytes(), result.modified.as_deref().unwrap_or(&message)].concat();
        let rejection = rejection(&result);
        // A message that is deferred because no scanner was available has no verdict to record.
        let is_decided = rejection.is_none() || result.verdict.action == FilterAction::Reject;
        let is_greylisted = match &result.greylist_source {
            Some(sender) if rejection.is_none() && !self.is_exempt_client(mail.peer.address) => {
                self.is_greylisted(sender, &result.verdict, transaction).await
            }
            _ => false,
        };
        // A deferred message is judged again when it returns, perhaps differently.
        if is_greylisted {
            result.verdict.reasons.push(self.greylist_note());
        } else if is_decided {
            self.auto_train(&log_id(mail.delivery), &result, transaction, &message).await;
        }
        mail.verdict = is_decided.then_some(result.verdict);
        if is_greylisted {
            return Err(Reply::Greylisted.into());
        }
        rejection.map_or(Ok(()), Err)
    }

    /// Removes the fields that claim to be filter results of this cluster.
    fn strip_forged_results(&self, message: &mut Vec<u8>) {
        terminate_header(message);
        if let Some(stripped) =
            auth_results::strip_forged(message, |host| self.is_cluster_host(host))
        {
            *message = stripped;
            terminate_header(message);
        }
    }

    /// Returns whether `host` is a node of this cluster.
    fn is_cluster_host(&self, host: &str) -> bool {
        let same = |name: &str| name.eq_ignore_ascii_case(host);
        same(&self.host) || self.directory.nodes().iter().any(|node| same(&node.host))
    }

    /// Runs the checks that apply to the client. Returns `None` if there is nothing to report.
    async fn evaluate(
        &self,
        peer: &Peer,
        user: Option<&AuthenticatedUser>,
        collected: Option<CollectedMail<'_>>,
        transaction: &Transaction,
        message: &Arc<Vec<u8>>,
    ) -> Result<Option<FilterResult>, Reply> {
        let origin = match collected {
            Some(collected) if collected.origin.is_old => None,
            Some(collected) => collected.original_client(message),
            None => user.is_none().then(|| self.original_client(peer, message)).flatten(),
        };
        if user.is_some() || collected.is_none() && self.is_device(peer, message) {
            let result = self.filter_outbound(peer, user, transaction, message).await;
            let result = result.map_err(|_| Reply::ConfigurationError)?;
            let result = self.score_internal(peer, transaction, message, result).await;
            return result.map_err(|_| Reply::ConfigurationError);
        }
        let check = self.inbound_check(peer, origin, transaction, message).await;
        let mut check = check.map_err(|_| Reply::ConfigurationError)?;
        if let Some(collected) = collected {
            check.adapt_to_collected(collected, message);
        }
        let message = message.clone();
        // The size is multiplied by the number of recipient domains, because the message is
        // tokenised once for each domain.
        if message.len().saturating_mul(check.domains.len()) <= MAX_INLINE_BYTES {
            return Ok(Some(check.run(message).await));
        }
        let handle = Handle::current();
        let result = self.env.blocking(move || handle.block_on(check.run(message))).await;
        result.map(Some).map_err(|_| Reply::FilterTimeout)
    }

    /// Trains the Bayes filter on certain spam. A rejected message is not stored, so its
    /// tokens are kept in case an administrator reclassifies it.
    async fn auto_train(
        &self,
        id: &str,
        result: &FilterResult,
        to: &Transaction,
        message: &Arc<Vec<u8>>,
    ) {
        let domains = || self.recipient_domains(to).into_iter().map(|(domain, _)| domain);
        if let Some(trainer) = self.filter.trainer.as_ref().filter(|_| result.train_as_spam) {
            let message = Bytes::copy_from_slice(message);
            domains().for_each(|domain| trainer.submit_spam(domain, message.clone()));
        }
        let Verdict { action, decided_by, .. } = &result.verdict;
        if let Some(tracker) = &self.tracker
            && *action == FilterAction::Reject
            && !matches!(decided_by, DecidedBy::Virus(_) | DecidedBy::Attachment(_))
        {
            let (domains, message) = (domains(), message.clone());
            let sample = move |domain| training_sample(domain, &message, true);
            let tokenise = move || domains.map(sample).collect();
            tracker.store_tokens(id, self.env.blocking(tokenise).await.unwrap_or_default());
        }
    }

    /// Collects the input for checking inbound mail. Without `origin` the sender cannot be
    /// identified, and the DNS checks are skipped.
    async fn inbound_check(
        &self,
        peer: &Peer,
        origin: Option<(IpAddr, String)>,
        transaction: &Transaction,
        message: &[u8],
    ) -> Result<InboundCheck, UnreadableDocument> {
        let dns = origin.as_ref().and_then(|_| self.dns());
        let posted_to = if dns.is_some() { self.posted_to(message).await } else { Vec::new() };
        let (client, helo) = origin.unwrap_or_else(|| (peer.address, peer.helo.clone()));
        let sender = transaction.sender().map(ToString::to_string).unwrap_or_default();
        let header = Header::parse(message);
        let from: Vec<MailAddress> = header.addresses("From").collect();
        let reputation = ScoreInputs { posted_to, ..self.sender_reputation(&header, &from) };
        let authors = from.iter().filter_map(reputation::format_address).take(MAX_AUTHORS);
        let authors = authors.chain([sender.clone()]);
        let authors: Vec<String> = authors.filter(|address| !address.is_empty()).collect();
        let scoring = ScoringConfig::load(&self.directory)?;
        let mut domains = Vec::new();
        let addressed = self.recipient_domains(transaction);
        let reached = self.other_mailbox_domains(transaction, &addressed);
        for (id, name) in addressed.into_iter().chain(reached.iter().cloned()) {
            let is_indirect = reached.iter().any(|(other, _)| *other == id);
            let bayes =
                self.filter.bayes_tables.get(&self.directory, id, self.env.clock.monotonic());
            let (bayes, senders) = (bayes.await, resolved_sender_list(&self.directory, id.0)?);
            domains.push(DomainPolicy { domain: Some((id, name)), senders, bayes, is_indirect });
        }
        let has = |group: &str| self.recipients_in_group(transaction, group);
        let rules = ActiveMailRules::load(&self.directory, false, has)?;
        let tested = |to: &Recipient| {
            let given = to.address.to_string();
            match to.targets.is_empty() {
                true => vec![given],
                false => {
                    tested_addresses(&self.directory, (given, &to.targets), MailScope::Inbound)
                }
            }
        };
        let raters = ScannerAddress::parse_list(&self.directory.text(key::FILTER_EXTERNAL_SCORER))
            .unwrap_or_default();
        Ok(InboundCheck {
            filter: self.filter.clone(),
            env: self.env.clone(),
            directory: self.directory.clone(),
            tracker: self.tracker.clone(),
            dns,
            client,
            is_direct: client == peer.address,
            helo,
            host: self.host.clone(),
            sender,
            recipients: transaction.recipients.iter().map(|to| to.address.to_string()).collect(),
            tested_recipients: transaction.recipients.iter().flat_map(tested).collect(),
            members: member_addresses(&self.directory, &rules, &transaction.recipients),
            mailboxes: mailboxes_of(transaction),
            authors,
            reputation,
            thresholds: self.spam_thresholds(),
            ip_dnsbls: scoring.enabled_zones(&self.directory, DnsblKind::Addresses),
            uri_dnsbls: scoring.enabled_zones(&self.directory, DnsblKind::Domains),
            scoring,
            senders: resolved_sender_list(&self.directory, Uuid::nil())?,
            domains,
            rules,
            attachment_policy: self.attachment_policy(transaction),
            scanner_config: self.scanner_config(),
            options: self.inbound_options(),
            external_filter: raters.into_iter().next().map(|address| ExternalFilter {
                address,
                host: self.host.clone(),
                uses_tls: peer.tls.is_some(),
                received_at: self.env.clock.now(),
            }),
            hit_spam_trap: transaction.recipients.iter().any(|to| {
                to.targets.is_empty() && !is_report_address(&self.directory, &to.address)
            }),
            is_collected: false,
            is_sender_unknown: false,
            only_role_recipients: transaction
                .recipients
                .iter()
                .all(|to| name::is_role(to.address.local())),
        })
    }

    pub(super) fn scanner_config(&self) -> ScannerConfig {
        let addresses = ScannerAddress::parse_list(&self.directory.text(key::FILTER_SCANNERS))
            .unwrap_or_default();
        let minutes = self.directory.integer(key::FILTER_SCANNER_TIMEOUT);
        ScannerConfig {
            addresses,
            uses_builtin: self.uses_builtin_scanner(),
            max_outage: (minutes > 0).then(|| Duration::from_secs(minutes * 60)),
            directory: self.directory.clone(),
        }
    }

    /// Returns the domains of the mailboxes that the message reaches from the `addressed` ones.
    fn other_mailbox_domains(
        &self,
        transaction: &Transaction,
        addressed: &[(DomainId, String)],
    ) -> Vec<(DomainId, String)> {
        let is_in = |target: &DeliveryTarget, domain: DomainId| match target {
            DeliveryTarget::Mailbox(id) => {
                self.directory.entry(*id).is_some_and(|entry| entry.view().domain == domain)
            }
            DeliveryTarget::Remote(_) => false,
        };
        let mut others = self.directory.domains();
        others.retain(|domain| addressed.iter().all(|(id, _)| *id != domain.id));
        let direct = || transaction.recipients.iter().flat_map(|to| &to.targets);
        let subscribers =
            LazyCell::new(|| List::local_members(&self.directory, direct().cloned().collect()));
        others.retain(|domain| direct().chain(&*subscribers).any(|to| is_in(to, domain.id)));
        others.iter().map(|domain| (domain.id, domain.name.clone())).collect()
    }

    /// Returns the id and name of each distinct local recipient domain.
    fn recipient_domains(&self, transaction: &Transaction) -> Vec<(DomainId, String)> {
        let named = transaction.recipients.iter().map(|to| to.address.domain());
        let found = named.filter_map(|name| self.directory.domain_by_name(name));
        let mut domains: Vec<_> = found.map(|domain| (domain.id, domain.name.clone())).collect();
        domains.sort_by_key(|(id, _)| id.0);
        domains.dedup();
        domains
    }

    fn spam_thresholds(&self) -> Thresholds {
        let points = |name| {
            let points = Points::try_from(self.directory.integer(name)).unwrap_or(0);
            (points > 0).then_some(points * 10)
        };
        let dmarc_enforcement = match self.directory.text(key::FILTER_DMARC_POLICY).as_str() {
            "nothing" => DmarcEnforcement::ScoreOnly,
            "junk" => DmarcEnforcement::QuarantineOnly,
            "hold" => DmarcEnforcement::Hold,
            _ => DmarcEnforcement::Full,
        };
        Thresholds {
            junk: points(key::FILTER_JUNK_SCORE),
            reject: points(key::FILTER_REJECT_SCORE),
            holds_spam: self.directory.flag(key::QUARANTINE_SPAM),
            holds_viruses: self.directory.flag(key::QUARANTINE_VIRUSES),
            dmarc_enforcement,
        }
    }

    /// Returns whether an address is a spam trap.
    pub(super) fn is_spam_trap(&self, address: &str) -> bool {
        let traps = self.directory.text(key::FILTER_SPAM_TRAPS);
        traps.split(',').any(|trap| trap.trim().eq_ignore_ascii_case(address))
    }

    /// Returns whether a group contains all recipients or only some, and `None` if it contains none.
    pub(super) fn recipients_in_group(
        &self,
        transaction: &Transaction,
        group: &str,
    ) -> Option<bool> {
        let targets = || transaction.recipients.iter().flat_map(|to| &to.targets);
        let is_in = |target: &DeliveryTarget| self.target_belongs_to(target, group);
        targets().any(is_in).then(|| targets().all(is_in))
    }

    /// Returns whether the target mailbox belongs to the account with this address, or to a member
    /// of the group with this address.
    pub(super) fn target_belongs_to(&self, target: &DeliveryTarget, address: &str) -> bool {
        let DeliveryTarget::Mailbox(account) = target else { return false };
        belongs_to(&self.directory, *account, address)
    }
}

/// Returns the distinct mailboxes that the recipients lead to.
fn mailboxes_of(transaction: &Transaction) -> Vec<AccountId> {
    let mailbox = |target: &DeliveryTarget| match target {
        DeliveryTarget::Mailbox(id) => Some(*id),
        DeliveryTarget::Remote(_) => None,
    };
    let targets = transaction.recipients.iter().flat_map(|to| &to.targets);
    let mut mailboxes: Vec<AccountId> = targets.filter_map(mailbox).collect();
    mailboxes.sort_unstable();
    mailboxes.dedup();
    mailboxes
}

/// Inserts the empty line after the header if it is missing.
///
/// Without that line, adding or removing a field could turn lines that the filter treated as body
/// text into unchecked header fields. A sender could then forge the fields with which this server
/// marks mail from its own users.
fn terminate_header(message: &mut Vec<u8>) {
    let header = Header::parse(message);
    let end = header.bytes().len();
    if !header.has_blank_line() && end < message.len() {
        message.splice(end..end, *b"\r\n");
    }
}
