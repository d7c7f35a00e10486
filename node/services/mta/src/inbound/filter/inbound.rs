//! Checks a message from an external sender. All checks run concurrently.

use std::{fmt::Write, net::IpAddr, sync::Arc, time::Duration};

use hickory_resolver::TokioResolver;
use posthouse_cluster::Environment;
use posthouse_directory::{BayesTable, DomainId};
use posthouse_filter::{
    auth_results, bayes,
    bayes_training::salt,
    rules::{ActiveMailRules, RuleInput, SenderIdentity, SenderList},
    scan::{ScanRequest, ScanResult},
    sender_auth::{ConnectionInfo, SenderAuth, authenticate},
    spam_score::{self, RuleHit, ScoreInputs},
    verdict::{FilterAction, FilterResults, Thresholds, Verdict},
};
use posthouse_mime::Header;
use tokio::time::Instant;

use super::{
    ExternalFilter, FilterResult, FilterState, ScannerConfig, attachment_policy, not_scanned,
    reject,
};

/// The timeout for the DNS checks.
pub(super) const DNS_TIMEOUT: Duration = Duration::from_secs(5);
/// Maximum number of distinct link hosts that are looked up in URI DNSBLs.
const MAX_LINK_HOSTS: usize = 20;
/// The name and text of the note that explains why an allow list entry had no effect.
pub(super) const ALLOW_IGNORED: &str = "allow-list-ignored";
const ALLOW_IGNORED_TEXT: &str = "The sender is on the allow list, but the entry was ignored \
                                  because SPF and DKIM do not authenticate the sender.";

/// The allow and block lists and the Bayes database of a recipient domain.
#[derive(Default)]
pub(super) struct DomainPolicy {
    /// The id and name of the domain, or `None` if no recipient is in a local domain.
    pub(super) domain: Option<(DomainId, String)>,
    pub(super) senders: SenderList,
    pub(super) bayes: Option<Arc<BayesTable>>,
}

/// The connection details and local knowledge about a message, collected before any external
/// lookup.
pub(super) struct InboundCheck {
    pub(super) filter: Arc<FilterState>,
    pub(super) env: Environment,
    /// The resolver. It is `None` if the sender cannot be identified, in which case the message
    /// gets no spam score.
    pub(super) dns: Option<TokioResolver>,
    pub(super) client: IpAddr,
    pub(super) helo: String,
    pub(super) host: String,
    pub(super) sender: String,
    pub(super) recipients: Vec<String>,
    /// The `From` addresses and the envelope sender.
    pub(super) authors: Vec<String>,
    pub(super) reputation: ScoreInputs,
    pub(super) thresholds: Thresholds,
    pub(super) ip_dnsbls: Vec<String>,
    pub(super) uri_dnsbls: Vec<String>,
    /// The global allow and block lists.
    pub(super) senders: SenderList,
    pub(super) domains: Vec<DomainPolicy>,
    pub(super) rules: ActiveMailRules,
    pub(super) attachment_policy: attachment_policy::AttachmentPolicy,
    pub(super) scanner_config: ScannerConfig,
    pub(super) external_filter: Option<ExternalFilter>,
    pub(super) hit_spam_trap: bool,
    /// All recipients are role addresses, such as postmaster, which must always be reachable.
    pub(super) only_role_recipients: bool,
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
        let (dns_results, rated, scanned, found) = tokio::join!(
            self.run_dns_checks(&connection, &message),
            self.external_score(&request),
            self.scanner_config.scan(&self.filter, &request),
            attachment_policy::unpack(&self.env, &message),
        );
        let seen = RuleInput::new(&message, client, sender, &self.recipients);
        let (sender, reputation) = dns_results;
        let attachments =
            match self.attachment_policy.is_exempt(sender.authenticated_domain(), &self.authors) {
                true => attachment_policy::AttachmentVerdict::default(),
                false => self.attachment_policy.decide(found, &self.rules, &seen),
            };
        let mut opinions = FilterResults {
            reasons: rated.into_iter().chain(attachments.reasons).collect(),
            mail_rules: self.rules.evaluate(&seen),
            attachment: attachments.worst,
            trapped: self.hit_spam_trap,
            policy_override: sender.policy_override(
                &Header::parse(&message),
                &connection,
                reputation.has_local_from,
            ),
            ..FilterResults::default()
        };
        let scanner_unavailable = matches!(scanned, ScanResult::Deferred(_));
        match scanned {
            ScanResult::Infected(name) => opinions.virus = Some(name),
            ScanResult::Skipped(_) => {
                opinions.reasons.push(not_scanned("No virus scanner responded."))
            }
            ScanResult::Unchecked(reason) => {
                opinions.attachment = opinions.attachment.max(Some((FilterAction::Junk, reason)))
            }
            ScanResult::Clean | ScanResult::Deferred(_) => {}
        }
        let checked = CheckedMessage {
            message: &message,
            connection: &connection,
            sender: &sender,
            reputation: &reputation,
        };
        let (verdict, fields) = self.combined_verdict(checked, &opinions);
        let train_as_spam = match () {
            () if self.hit_spam_trap || reputation.dnsbl_hits > 1 => Some(true),
            () if reputation.is_known_correspondent && sender.authenticated_domain().is_some() => {
                Some(false)
            }
            () => None,
        };
        FilterResult { verdict, scanner_unavailable, fields, train_as_spam }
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
        let mildest = verdicts.iter().map(|(_, verdict)| verdict).min_by_key(|one| one.action);
        let mut verdict = mildest.cloned().unwrap_or_else(|| in_domain(&DomainPolicy::default()));
        let mut fields = verdict.header_field();
        if self.dns.is_some() {
            let results = auth_results::format_fields(checked.connection, checked.sender);
            fields =
                format!("{results}{}: {}\r\n{fields}", auth_results::CLIENT_FIELD, self.client);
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
        let CheckedMessage { message, connection, sender, reputation } = checked;
        if self.dns.is_some() {
            let table = policy.bayes.as_ref().zip(policy.domain.as_ref());
            let bayes_probability = table.and_then(|(bayes, (domain, _))| {
                bayes::spam_probability(bayes, &bayes::tokenize(message, &salt(*domain)))
            });
            let reputation = ScoreInputs { bayes_probability, ..reputation.clone() };
            opinions
                .reasons
                .splice(..0, spam_score::evaluate(message, connection, sender, &reputation));
        }
        let who = SenderIdentity {
            client: self.client,
            addresses: &self.authors,
            authenticated_domain: sender.authenticated_domain(),
        };
        opinions.list_match = policy.senders.check(&who).or_else(|| self.senders.check(&who));
        let mut verdict = Verdict::decide(sender, opinions, &self.thresholds);
        // A rejected sender must be able to reach postmaster (RFC 5321 §4.5.1).
        if self.only_role_recipients && !reject::is_virus(&verdict) {
            verdict.action = FilterAction::Accept;
        }
        let is_ignored = |list: &SenderList| list.allows_only_if_authenticated(&who);
        if verdict.action != FilterAction::Accept
            && (is_ignored(&policy.senders) || is_ignored(&self.senders))
        {
            verdict.reasons.push(RuleHit::custom(ALLOW_IGNORED, 0, ALLOW_IGNORED_TEXT));
        }
        verdict
    }

    async fn run_dns_checks(
        &self,
        connection: &ConnectionInfo<'_>,
        message: &[u8],
    ) -> (SenderAuth, ScoreInputs) {
        let Some(dns) = &self.dns else { return (SenderAuth::unknown(), self.reputation.clone()) };
        let (lists, deadline) = (&self.filter.dnsbl, Instant::now() + DNS_TIMEOUT);
        let links = match self.uri_dnsbls.is_empty() {
            true => Vec::new(),
            false => spam_score::link_domains(message, MAX_LINK_HOSTS),
        };
        let (sender, listed, links) = tokio::join!(
            authenticate(dns, connection, message, deadline),
            lists.check_address(dns, &self.ip_dnsbls, self.client, deadline),
            lists.check_hosts(dns, &self.uri_dnsbls, &links, deadline),
        );
        (
            sender,
            ScoreInputs {
                dnsbl_hits: listed.len(),
                uri_dnsbl_hits: links.len(),
                ..self.reputation.clone()
            },
        )
    }

    async fn external_score(&self, request: &ScanRequest<'_>) -> Option<RuleHit> {
        self.external_filter.as_ref()?.score(self.dns.as_ref(), request).await
    }
}
