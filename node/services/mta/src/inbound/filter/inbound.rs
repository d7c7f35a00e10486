//! Checks a message from an external sender. All checks run concurrently.

use std::{fmt::Write, net::IpAddr, sync::Arc, time::Duration};

use hickory_resolver::TokioResolver;
use posthouse_cluster::Environment;
use posthouse_directory::{AccountId, BayesTable, Directory, DomainId, key, parse_hosts};
use posthouse_filter::{
    addresses::is_public,
    attachments::{self, Attachment, Removal},
    auth_results, bayes,
    bayes_training::salt,
    rules::{ActiveMailRules, RuleInput, SenderIdentity, SenderList},
    scan::{ScanRequest, ScanResult},
    sender_auth::{AuthResult, ConnectionInfo, SenderAuth, authenticate, check_spf},
    spam_score::{self, RuleHit, ScoreInputs, ScoringConfig},
    verdict::{FilterAction, FilterResults, Thresholds, Verdict},
};
use posthouse_mime::Header;
use tokio::time::{Instant, timeout};

use super::{
    ExternalFilter, FilterResult, FilterState, SCAN_TIMEOUT, ScannerConfig, attachment_policy,
    auto_training::is_certain_spam, greylist, reject, reputation::is_in_domain,
};
use crate::{
    DnsRouter,
    inbound::{Mta, collected::CollectedMail},
    reverse_dns::ReverseDnsError,
};

/// The timeout for the DNS checks.
pub(super) const DNS_TIMEOUT: Duration = Duration::from_secs(5);
/// The timeout for the client's name. Many reverse zones never answer, so it is shorter than that
/// of a query, after which the resolver would count its own name server as unresponsive.
const NAME_TIMEOUT: Duration = Duration::from_secs(3);
/// The name and text of the note that explains why an allow list entry had no effect.
pub(super) const ALLOW_IGNORED: &str = "allow-list-ignored";
const ALLOW_IGNORED_TEXT: &str = "The sender is on the allow list, but the entry was ignored \
                                  because SPF and DKIM do not authenticate the sender.";

/// The rules that say nothing about mail from local users, which is not authenticated in DNS and
/// whose header the server completes.
const EXTERNAL_ONLY_RULES: [&str; 5] =
    ["unproven", "helo-address", "helo-ours", "no-date", "no-id"];

/// The rules that say nothing about a message whose sending server is unknown.
const CLIENT_RULES: [&str; 3] = ["unproven", "helo-address", "helo-ours"];

/// The optional treatments of external mail.
pub(super) struct InboundOptions {
    /// The action for mail that fails SPF.
    spf_fail: Option<FilterAction>,
    /// The partner domains that are exempt from the external mark, or `None` if nothing is marked.
    unmarked_domains: Option<Vec<String>>,
    removes_infected: bool,
    /// The domains of the forwarders whose ARC seals are trusted.
    trusted_sealers: Vec<String>,
}

impl Mta {
    pub(super) fn inbound_options(&self) -> InboundOptions {
        let hosts = |setting| parse_hosts(&self.directory.text(setting)).unwrap_or_default();
        let partners = || hosts(key::FILTER_PARTNER_DOMAINS);
        InboundOptions {
            spf_fail: match self.directory.text(key::FILTER_SPF_FAIL).as_str() {
                "junk" => Some(FilterAction::Junk),
                "hold" => Some(FilterAction::Hold),
                "refuse" => Some(FilterAction::Reject),
                _ => None,
            },
            unmarked_domains: self.directory.flag(key::FILTER_MARK_EXTERNAL).then(partners),
            removes_infected: self.directory.flag(key::ATTACHMENTS_REMOVE_INFECTED),
            trusted_sealers: hosts(key::FILTER_TRUSTED_ARC_SEALERS),
        }
    }
}

impl InboundOptions {
    /// Forwarding breaks SPF, so a failure does not count if DKIM authenticates the author.
    fn spf_action(&self, sender: &SenderAuth) -> Option<FilterAction> {
        self.spf_fail.filter(|_| {
            sender.spf.outcome == AuthResult::Fail && sender.authenticated_domain().is_none()
        })
    }

    fn marks_as_external(&self, sender: &SenderAuth) -> bool {
        let is_sender = |partner: &String| {
            sender.authenticated_domain().is_some_and(|domain| is_in_domain(domain, partner))
        };
        self.unmarked_domains.as_ref().is_some_and(|partners| !partners.iter().any(is_sender))
    }
}

/// The allow and block lists and the Bayes database of a recipient domain.
#[derive(Default)]
pub(super) struct DomainPolicy {
    /// The id and name of the domain, or `None` if no recipient is in a local domain.
    pub(super) domain: Option<(DomainId, String)>,
    pub(super) senders: SenderList,
    pub(super) bayes: Option<Arc<BayesTable>>,
    /// No recipient is in the domain, but an alias, a group or a list leads to one of its mailboxes.
    pub(super) is_indirect: bool,
}

/// The connection details and local knowledge about a message, collected before any external
/// lookup.
pub(super) struct InboundCheck {
    pub(super) filter: Arc<FilterState>,
    pub(super) env: Environment,
    pub(super) directory: Directory,
    pub(super) tracker: Option<crate::tracking::MessageTracker>,
    /// The resolver. It is `None` if the sender cannot be identified, in which case the message
    /// gets no spam score.
    pub(super) dns: Option<DnsRouter>,
    pub(super) client: IpAddr,
    /// The client has connected to this server, and not to a gateway or a provider.
    pub(super) is_direct: bool,
    pub(super) helo: String,
    pub(super) host: String,
    pub(super) sender: String,
    pub(super) recipients: Vec<String>,
    /// The values that the `recipient` condition of a rule tests.
    pub(super) tested_recipients: Vec<String>,
    /// See [`RuleInput::with_members`].
    pub(super) members: Vec<String>,
    /// The distinct mailboxes that receive the message.
    pub(super) mailboxes: Vec<AccountId>,
    /// The `From` addresses and the envelope sender.
    pub(super) authors: Vec<String>,
    pub(super) reputation: ScoreInputs,
    pub(super) thresholds: Thresholds,
    pub(super) scoring: ScoringConfig,
    pub(super) ip_dnsbls: Vec<String>,
    pub(super) uri_dnsbls: Vec<String>,
    /// The global allow and block lists.
    pub(super) senders: SenderList,
    pub(super) domains: Vec<DomainPolicy>,
    pub(super) rules: ActiveMailRules,
    pub(super) attachment_policy: attachment_policy::AttachmentPolicy,
    pub(super) scanner_config: ScannerConfig,
    pub(super) options: InboundOptions,
    pub(super) external_filter: Option<ExternalFilter>,
    pub(super) hit_spam_trap: bool,
    /// All recipients are role addresses, such as postmaster, which must always be reachable.
    pub(super) only_role_recipients: bool,
    /// The message comes from a provider's mailbox, so it can no longer be rejected.
    pub(super) is_collected: bool,
    /// The provider has not recorded the envelope sender.
    pub(super) is_sender_unknown: bool,
}

/// What reverse DNS says about the client.
enum ClientName {
    Confirmed(String),
    /// The address is public, and has no name that resolves to it.
    Missing,
    /// DNS has failed, or the address is private.
    Unknown,
}

impl ClientName {
    fn confirmed(&self) -> Option<&str> {
        match self {
            Self::Confirmed(name) => Some(name),
            Self::Missing | Self::Unknown => None,
        }
    }
}

/// A message and what the DNS checks found out about its sender.
#[derive(Clone, Copy)]
struct CheckedMessage<'a> {
    message: &'a [u8],
    connection: &'a ConnectionInfo<'a>,
    sender: &'a SenderAuth,
    reputation: &'a ScoreInputs,
}

impl InboundCheck {
    pub(super) fn adapt_to_collected(&mut self, collected: CollectedMail<'_>, message: &[u8]) {
        self.is_collected = true;
        self.is_direct = false;
        self.is_sender_unknown = !collected.has_return_path;
        if collected.origin.is_old {
            // An external filter would make its own DNS checks.
            self.external_filter = None;
        }
        // Such mail cannot be authenticated, so that is no sign of a forgery.
        if collected.origin.is_old || collected.is_from_hosted_domain(message) {
            self.reputation.has_local_from = false;
        }
    }

    pub(super) async fn run(self, message: Arc<Vec<u8>>) -> FilterResult {
        let (client, helo, sender) = (self.client, self.helo.as_str(), self.sender.as_str());
        let connection = ConnectionInfo { client, helo, host: &self.host, sender };
        let request = ScanRequest {
            client,
            client_name: None,
            helo,
            sender,
            recipients: &self.recipients,
            message: &message,
        };
        let (dns_results, (client_name, mut rated), scanned, found) = tokio::join!(
            self.run_dns_checks(&connection, &message),
            self.name_and_external_score(&request),
            self.scanner_config.scan(&self.filter, &request),
            attachment_policy::unpack(&self.env, &message, self.rules.tests_file_names_or_types()),
        );
        let disinfection = match &scanned {
            ScanResult::Infected(threat) if self.options.removes_infected => {
                self.disinfect(&request, &message, threat).await
            }
            _ => None,
        };
        let scanned = if disinfection.is_some() { ScanResult::Clean } else { scanned };
        let (infected, virus_removed) = disinfection.map(|one| (one.removals, one.reason)).unzip();
        let seen = RuleInput::new(&message, client, sender, &self.tested_recipients)
            .with_members(&self.members);
        let (sender, mut reputation) = dns_results;
        reputation.lacks_reverse_name = matches!(client_name, ClientName::Missing);
        if let Some(hit) = rated.as_mut().filter(|_| reputation.has_decisive_listing(&sender)) {
            hit.points = hit.points.max(0);
        }
        let attachments =
            self.check_attachments(&found, &sender, &seen, infected.unwrap_or_default());
        let modified = (!attachments.removals.is_empty())
            .then(|| attachments::remove(&message, &attachments.removals));
        let notes = rated.into_iter().chain(sender.forwarder_note()).chain(virus_removed);
        let mut opinions = FilterResults {
            reasons: notes.chain(attachments.reasons).collect(),
            mail_rules: self.rules.evaluate(&seen),
            attachment: attachments.worst,
            trapped: self.hit_spam_trap,
            spf_action: self.options.spf_action(&sender),
            policy_override: sender.policy_override(
                &Header::parse(&message),
                &connection,
                &reputation.posted_to,
            ),
            ..FilterResults::default()
        };
        if let Some(tracker) = &self.tracker {
            let names = opinions.mail_rules.names().chain(&attachments.rules);
            tracker.record_rule_use(names, self.env.clock.now());
        }
        let is_scan_overdue = matches!(scanned, ScanResult::Overdue(_));
        let scanner_unavailable = is_scan_overdue || matches!(scanned, ScanResult::Deferred(_));
        match scanned {
            ScanResult::Infected(name) => opinions.virus = Some(name),
            ScanResult::Unchecked(reason) => {
                opinions.attachment = opinions.attachment.max(Some((FilterAction::Junk, reason)))
            }
            ScanResult::Clean | ScanResult::Deferred(_) | ScanResult::Overdue(_) => {}
        }
        let checked = CheckedMessage {
            message: &message,
            connection: &connection,
            sender: &sender,
            reputation: &reputation,
        };
        let (verdict, fields) = self.combined_verdict(checked, &opinions);
        let train_as_spam =
            is_certain_spam(&reputation, &sender, self.hit_spam_trap, verdict.action);
        // A failure of DNS must not turn a correspondent into an unknown sender.
        let is_undecided =
            [sender.spf.outcome, sender.dmarc.outcome].contains(&AuthResult::TempError);
        let may_be_known =
            reputation.is_known(&sender) || reputation.is_known_correspondent && is_undecided;
        // A gateway would retry even spam, and a printer on the local network may never retry.
        let may_be_delayed = self.is_direct && is_public(client) && !may_be_known;
        let greylist_source = may_be_delayed.then(|| {
            greylist::UnknownSender::new(
                client,
                client_name.confirmed(),
                &sender,
                self.authors.clone(),
            )
        });
        FilterResult {
            verdict,
            scanner_unavailable,
            is_scan_overdue,
            fields,
            train_as_spam,
            modified,
            greylist_source,
        }
    }

    fn check_attachments(
        &self,
        found: &[Attachment],
        sender: &SenderAuth,
        seen: &RuleInput<'_>,
        infected: Vec<Removal>,
    ) -> attachment_policy::AttachmentVerdict {
        let is_exempt =
            self.attachment_policy.is_exempt(sender.authenticated_domain(), &self.authors);
        self.attachment_policy.decide(
            if is_exempt { &[] } else { found },
            &self.rules,
            seen,
            infected,
        )
    }

    /// Returns the verdict for all recipient domains and the header fields that record it.
    fn combined_verdict(
        &self,
        checked: CheckedMessage<'_>,
        opinions: &FilterResults,
    ) -> (Verdict, String) {
        let in_domain = |policy: &DomainPolicy| self.verdict(policy, checked, opinions.clone());
        let verdicts: Vec<_> = self.domains.iter().map(|one| (one, in_domain(one))).collect();
        // There is one SMTP reply for all recipients, so the mildest verdict applies. Domains with
        // a stricter verdict file the message as junk.
        let addressed = verdicts.iter().filter(|(policy, _)| !policy.is_indirect);
        let mildest = addressed.map(|(_, verdict)| verdict).min_by_key(|one| one.action);
        let mut verdict = mildest.cloned().unwrap_or_else(|| in_domain(&DomainPolicy::default()));
        let mut fields = verdict.header_field();
        if self.dns.is_some() {
            let results = auth_results::format_fields(checked.connection, checked.sender);
            fields =
                format!("{results}{}: {}\r\n{fields}", auth_results::CLIENT_FIELD, self.client);
        }
        if self.options.marks_as_external(checked.sender) {
            let _ = write!(fields, "{}: yes\r\n", auth_results::EXTERNAL_FIELD);
        }
        for (policy, own) in verdicts {
            if let Some((id, name)) = &policy.domain
                && verdict.action == FilterAction::Accept
                && own.action > FilterAction::Accept
            {
                let _ = write!(fields, "{}: {}\r\n", auth_results::JUNK_IN_FIELD, id.0);
                let mut text = format!(
                    "In the domain {name}, the message goes to the Junk folder. {}",
                    own.decided_by.explanation()
                );
                if own.reasons.iter().any(|reason| reason.name == ALLOW_IGNORED) {
                    let _ = write!(text, " {ALLOW_IGNORED_TEXT}");
                }
                verdict.reasons.push(RuleHit::custom(format!("junk-in-{name}"), 0, text));
            }
        }
        (verdict, fields)
    }

    /// Returns the verdict for one domain.
    fn verdict(
        &self,
        policy: &DomainPolicy,
        checked: CheckedMessage<'_>,
        mut opinions: FilterResults,
    ) -> Verdict {
        let sender = checked.sender;
        if self.dns.is_some() {
            opinions.reasons.splice(..0, self.score(policy, checked));
        } else if self.is_collected {
            let mut hits = self.score(policy, checked);
            hits.retain(|hit| !CLIENT_RULES.contains(&&*hit.name));
            opinions.reasons.splice(..0, hits);
        }
        let who = SenderIdentity {
            client: self.client,
            addresses: &self.authors,
            authenticated_domain: sender.authenticated_domain(),
        };
        opinions.list_match = policy.senders.check(&who).or_else(|| self.senders.check(&who));
        let attachment = opinions.attachment.clone();
        let mut verdict = Verdict::decide(sender, opinions, &self.thresholds);
        if self.is_collected {
            verdict.accept_as(FilterAction::Hold, attachment);
        } else if self.only_role_recipients && !reject::is_virus(&verdict) {
            // A rejected sender must be able to reach postmaster (RFC 5321 §4.5.1).
            verdict.accept_as(FilterAction::Junk, attachment);
        }
        let is_ignored = |list: &SenderList| list.allows_only_if_authenticated(&who);
        if verdict.action != FilterAction::Accept
            && (is_ignored(&policy.senders) || is_ignored(&self.senders))
        {
            verdict.reasons.push(RuleHit::custom(ALLOW_IGNORED, 0, ALLOW_IGNORED_TEXT));
        }
        verdict
    }

    /// Returns the scoring rules that match the message in one domain.
    fn score(&self, policy: &DomainPolicy, checked: CheckedMessage<'_>) -> Vec<RuleHit> {
        let CheckedMessage { message, connection, sender, reputation } = checked;
        let table = policy.bayes.as_ref().zip(policy.domain.as_ref());
        let bayes_probability = table.and_then(|(bayes, (domain, _))| {
            bayes::spam_probability(bayes, message, &salt(*domain), &self.mailboxes)
        });
        let reputation = ScoreInputs { bayes_probability, ..reputation.clone() };
        let hits = spam_score::evaluate(message, connection, sender, &reputation);
        self.scoring.apply(hits, &reputation.listings)
    }

    /// Returns the scoring rules that match the content of a message from a local user or device.
    pub(super) fn content_score(&self, policy: &DomainPolicy, message: &[u8]) -> Vec<RuleHit> {
        let Self { client, helo, host, sender, .. } = self;
        let connection = &ConnectionInfo { client: *client, helo, host, sender };
        let (sender, reputation) = (&SenderAuth::unknown(), &ScoreInputs::default());
        let mut hits =
            self.score(policy, CheckedMessage { message, connection, sender, reputation });
        hits.retain(|hit| !EXTERNAL_ONLY_RULES.contains(&&*hit.name));
        hits
    }

    async fn run_dns_checks(
        &self,
        connection: &ConnectionInfo<'_>,
        message: &[u8],
    ) -> (SenderAuth, ScoreInputs) {
        let Some(dns) = self.client_resolver() else {
            return (SenderAuth::unknown(), self.reputation.clone());
        };
        let deadline = Instant::now() + DNS_TIMEOUT;
        tokio::join!(
            self.authenticate_sender(&dns, connection, message, deadline),
            self.with_listings(message, deadline),
        )
    }

    /// If the envelope sender is unknown, the author stands in for it. Only a pass counts then,
    /// because the real one may be in another domain.
    async fn authenticate_sender(
        &self,
        dns: &TokioResolver,
        connection: &ConnectionInfo<'_>,
        message: &[u8],
        deadline: Instant,
    ) -> SenderAuth {
        let mut connection = *connection;
        if self.is_sender_unknown
            && let Some(author) = self.authors.first()
            && let Some((_, domain)) = author.rsplit_once('@')
            && check_spf(dns, self.client, &self.helo, domain, deadline).await == AuthResult::Pass
        {
            connection.sender = author;
        }
        let mut sender = authenticate(dns, &connection, message, deadline).await;
        sender.accept_forwarder(&self.options.trusted_sealers);
        sender
    }

    fn client_resolver(&self) -> Option<TokioResolver> {
        self.dns.as_ref()?.for_client(self.client).first()
    }

    /// Only an external filter has a use for the name of a private address.
    async fn client_name(&self) -> ClientName {
        let is_needed = is_public(self.client) || self.external_filter.is_some();
        let Some(dns) = self.dns.as_ref().filter(|_| is_needed) else { return ClientName::Unknown };
        let (resolver, now) = (dns.for_client(self.client), self.env.clock.monotonic());
        let lookup = self.filter.checked_names.confirmed_name(&resolver, self.client, now);
        match timeout(NAME_TIMEOUT, lookup).await {
            Ok(Ok(name)) => ClientName::Confirmed(name),
            Ok(Err(ReverseDnsError::NoName | ReverseDnsError::Mismatch))
                if is_public(self.client) =>
            {
                ClientName::Missing
            }
            _ => ClientName::Unknown,
        }
    }

    /// The external filter is told the client's name, so it waits for that lookup only.
    async fn name_and_external_score(
        &self,
        request: &ScanRequest<'_>,
    ) -> (ClientName, Option<RuleHit>) {
        let deadline = Instant::now() + SCAN_TIMEOUT;
        let name = self.client_name().await;
        let Some(filter) = &self.external_filter else { return (name, None) };
        let score = filter.score(name.confirmed(), request, deadline).await;
        (name, Some(score))
    }
}
