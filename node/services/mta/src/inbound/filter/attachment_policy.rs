//! The attachment policy, and the filtering of mail from local users and devices.

use std::{collections::BTreeMap, net::IpAddr, sync::Arc};

use posthouse_cluster::Environment;
use posthouse_directory::{DeliveryTarget, UnreadableDocument, key};
use posthouse_filter::{
    attachments::{self, Attachment, AttachmentKind},
    rules::{ActiveMailRules, Decision, RuleInput},
    scan::{ScanRequest, ScanResult},
    spam_score::RuleHit,
    verdict::{DecidedBy, FilterAction, Verdict},
};
use posthouse_mime::Header;

use super::{FilterResult, not_scanned, reputation};
use crate::{
    inbound::Mta,
    transaction::{AuthenticatedUser, Peer, Transaction},
};

/// The configured action for each attachment type, and the exemptions.
pub(super) struct AttachmentPolicy {
    /// Types that are not listed are allowed.
    actions: BTreeMap<AttachmentKind, FilterAction>,
    /// The addresses and domains that are exempt from the policy.
    exempt: Vec<String>,
    /// All recipients are exempt from the policy.
    recipients_exempt: bool,
}

/// The result of applying the policy to a message's attachments.
#[derive(Clone, Default)]
pub(super) struct AttachmentVerdict {
    /// The most severe action and the name of the attachment that caused it.
    pub(super) worst: Option<(FilterAction, String)>,
    /// The score entries for attachments that are allowed.
    pub(super) reasons: Vec<RuleHit>,
}

/// Returns false if the header shows that the message is a single text part and not a file.
fn may_have_attachments(message: &[u8]) -> bool {
    let header = Header::parse(message);
    let plain = |field| {
        let kind = header.text(&field).trim_start().to_ascii_lowercase();
        (kind.starts_with("text/plain") || kind.starts_with("text/html")) && !kind.contains("name")
    };
    let named = header.all("Content-Disposition").next().is_some();
    named || !header.all("Content-Type").all(plain)
}

/// Lists the attachments on a blocking thread, because a small archive can expand to a large size.
pub(super) async fn unpack(env: &Environment, message: &Arc<Vec<u8>>) -> Vec<Attachment> {
    if !may_have_attachments(message) {
        return Vec::new();
    }
    let message = message.clone();
    let unchecked = |_| vec![Attachment { name: String::new(), kind: AttachmentKind::Unchecked }];
    env.blocking(move || attachments::inspect(&message)).await.unwrap_or_else(unchecked)
}

impl AttachmentPolicy {
    /// Returns whether the recipients are exempt, or the message is authenticated as coming from an
    /// exempt sender.
    pub(super) fn is_exempt(&self, authenticated_domain: Option<&str>, authors: &[String]) -> bool {
        let matches_sender = |entry: &String| {
            let is_theirs = |address: &String| match entry.contains('@') {
                true => address.eq_ignore_ascii_case(entry),
                false => reputation::is_in_domain(address, entry),
            };
            authenticated_domain.is_some_and(|domain| {
                authors.iter().filter(|one| reputation::is_in_domain(one, domain)).any(is_theirs)
            })
        };
        self.recipients_exempt || self.exempt.iter().any(matches_sender)
    }

    /// Applies the policy to the attachments. A mail rule for an attachment type overrides the
    /// setting for that type.
    pub(super) fn decide(
        &self,
        found: Vec<Attachment>,
        rules: &ActiveMailRules,
        seen: &RuleInput<'_>,
    ) -> AttachmentVerdict {
        let first: BTreeMap<AttachmentKind, String> =
            found.into_iter().rev().map(|file| (file.kind, file.name)).collect();
        let mut files = AttachmentVerdict::default();
        for (kind, name) in first {
            let rule =
                rules.rule_for_attachment(seen, kind).map(|rule| (rule.decision, rule.points));
            let (action, points) = match (rule, self.actions.get(&kind)) {
                (None, None) | (Some((Decision::Accept, _)), _) => continue,
                (None, Some(action)) => (*action, 0),
                (Some((Decision::Score, points)), _) => (FilterAction::Accept, points),
                (Some((Decision::Junk, _)), _) => (FilterAction::Junk, 0),
                (Some((Decision::Reject, _)), _) => (FilterAction::Reject, 0),
            };
            if action == FilterAction::Accept {
                let text = format!("The message has the attachment {name:?} ({}).", kind.as_str());
                files.reasons.push(RuleHit::custom(
                    format!("attachment-{}", kind.as_str()),
                    points,
                    text,
                ));
            } else {
                files.worst = files.worst.max(Some((action, name)));
            }
        }
        files
    }
}

impl Mta {
    /// Returns the attachment policy for inbound mail.
    pub(super) fn attachment_policy(&self, transaction: &Transaction) -> AttachmentPolicy {
        let action = |(kind, name)| match self.directory.text(name).as_str() {
            "refuse" => (kind, FilterAction::Reject),
            "junk" => (kind, FilterAction::Junk),
            _ => (kind, FilterAction::Accept),
        };
        let actions = [
            (AttachmentKind::Executable, key::ATTACHMENTS_EXECUTABLES),
            (AttachmentKind::Macros, key::ATTACHMENTS_MACROS),
            (AttachmentKind::Encrypted, key::ATTACHMENTS_ENCRYPTED),
            (AttachmentKind::Unchecked, key::ATTACHMENTS_UNCHECKED),
            (AttachmentKind::Html, key::ATTACHMENTS_HTML),
        ];
        let text = self.directory.text(key::ATTACHMENTS_EXEMPT);
        let entries = text.split(',').map(str::trim).map(|entry| {
            let domain = entry.strip_prefix("*@").or_else(|| entry.strip_prefix('@'));
            domain.unwrap_or(entry).to_lowercase()
        });
        let exempt: Vec<String> = entries.filter(|entry| !entry.is_empty()).collect();
        let mut targets = transaction.recipients.iter().flat_map(|to| &to.targets);
        let may =
            |entry: &String, target| entry.contains('@') && self.target_belongs_to(target, entry);
        let recipients_exempt = !exempt.is_empty()
            && targets.all(|target| exempt.iter().any(|entry| may(entry, target)));
        AttachmentPolicy {
            actions: actions.into_iter().map(action).collect(),
            exempt,
            recipients_exempt,
        }
    }

    /// Checks mail from local users and devices for executables sent by users, attachments that
    /// mail rules match, and viruses. The message is rejected or annotated, but never filed as
    /// junk. Returns `None` if there is nothing to report.
    pub(super) async fn filter_outbound(
        &self,
        peer: &Peer,
        user: Option<&AuthenticatedUser>,
        transaction: &Transaction,
        message: &Arc<Vec<u8>>,
    ) -> Result<Option<FilterResult>, UnreadableDocument> {
        let scanners = self.scanner_config();
        if scanners.addresses.is_empty() && !may_have_attachments(message) {
            return Ok(None);
        }
        let own = user.map(|user| DeliveryTarget::Mailbox(user.account));
        let is_in =
            |address: &str| own.as_ref().is_some_and(|own| self.target_belongs_to(own, address));
        let rules =
            ActiveMailRules::load(&self.directory, true, |group| is_in(group).then_some(true))?;
        let mut policy = self.attachment_policy(transaction);
        // Devices such as printers are exempt from the check for executables. They have no queue to
        // keep a rejected message, and their file names, such as `log-host.example.com`, can
        // resemble those of executables.
        let is_device = user.is_none() && !self.is_trusted_relay(peer.address);
        let checks = !is_device && self.directory.flag(key::ATTACHMENTS_CHECK_SENT);
        policy.actions.retain(|kind, action| {
            checks && *kind == AttachmentKind::Executable && *action == FilterAction::Reject
        });
        let is_exempt = policy.recipients_exempt || policy.exempt.iter().any(|entry| is_in(entry));
        let found = async {
            match is_exempt || policy.actions.is_empty() && rules.is_empty() {
                true => Vec::new(),
                false => unpack(&self.env, message).await,
            }
        };
        let sender = transaction.sender().map(ToString::to_string).unwrap_or_default();
        let recipients: Vec<String> =
            transaction.recipients.iter().map(|to| to.address.to_string()).collect();
        let (client, helo) = (peer.address, peer.helo.as_str());
        let request = ScanRequest {
            client,
            client_name: None,
            helo,
            sender: &sender,
            recipients: &recipients,
            message,
        };
        let (found, scanned) = tokio::join!(found, scanners.scan(&self.filter, &request));
        let input = RuleInput::new(message, client, &sender, &recipients);
        Ok(outbound_result(policy.decide(found, &rules, &input), scanned, client, user))
    }
}

/// Combines the results of the checks on outbound mail. Returns `None` if there is nothing to
/// report.
fn outbound_result(
    attachments: AttachmentVerdict,
    scanned: ScanResult,
    client: IpAddr,
    user: Option<&AuthenticatedUser>,
) -> Option<FilterResult> {
    let AttachmentVerdict { worst, mut reasons } = attachments;
    let (mut refused, mut scanner_unavailable) = (None, false);
    match worst {
        Some((FilterAction::Reject, name)) => refused = Some(DecidedBy::Attachment(name)),
        Some((_, name)) => {
            reasons.push(RuleHit::custom(
                "attachment",
                0,
                format!("The message has the attachment {name:?}."),
            ));
        }
        None => {}
    }
    match scanned {
        ScanResult::Infected(name) => {
            let user = user.map(|user| &user.name);
            tracing::warn!(target: "security", ?user, from = %client, virus = name, "virus in a message from an internal client; check that computer");
            refused = Some(DecidedBy::Virus(name));
        }
        ScanResult::Deferred(_) => scanner_unavailable = true,
        ScanResult::Skipped(_) => reasons.push(not_scanned("No virus scanner responded.")),
        ScanResult::Unchecked(_) => {
            reasons.push(not_scanned("The virus scanner could not scan the whole message."));
        }
        ScanResult::Clean => {}
    }
    if refused.is_none() && reasons.is_empty() && !scanner_unavailable {
        return None;
    }
    let (action, decided_by) = refused
        .map_or((FilterAction::Accept, DecidedBy::SpamScore), |decided_by| {
            (FilterAction::Reject, decided_by)
        });
    let verdict = Verdict { action, points: 0, reasons, decided_by };
    Some(FilterResult {
        fields: verdict.header_field(),
        verdict,
        scanner_unavailable,
        train_as_spam: None,
    })
}
