//! The mail flow rules that decide where a message goes: all rules for outbound and internal mail,
//! and those that copy or redirect inbound mail.
//!
//! The results of rules do not pass through the rules again. The queue applies them only to the mail
//! that the server generates.

use std::sync::Arc;

use posthouse_directory::DeliveryTarget;
use posthouse_filter::{
    rules::{ActiveMailRules, Decision, MailRule, MailScope, MemberRule, RuleInput, is_external},
    verdict::{DecidedBy, FilterAction},
};
use posthouse_smtp_proto::{Rejection, Reply};
use posthouse_store::NOTIFY_SUCCESS;
use posthouse_store::directive::{MailOrigin, MailOriginKind};

use super::{
    Mta, delivery_plan::DeliveryPlan, filter::attachment_policy::unpack, mail::InboundMail,
};
use crate::{
    mail_flow::{
        is_in_scope, member_addresses, rule_recipient, screened, targets_of, tested_addresses,
    },
    mailboxes::postmaster_account,
    transaction::Recipient,
};

/// What the routing rules have decided about a message.
#[derive(Default)]
pub(super) struct RuleEffects {
    /// The scopes to which the message belongs. It can be both outbound and internal.
    pub(super) scopes: Vec<MailScope>,
    /// The name of the rule that holds the message.
    pub(super) held_by: Option<String>,
    /// The addresses that get a copy.
    pub(super) copies: Vec<String>,
    /// Whether a rule has replaced recipients.
    pub(super) is_redirected: bool,
    /// The rules that apply only to some members of a group or an alias.
    pub(super) for_members: Vec<MemberRule>,
    /// The members whose mail these rules have redirected.
    pub(super) replaced: Vec<DeliveryTarget>,
    /// The targets that get it instead.
    pub(super) substitutes: Vec<DeliveryTarget>,
    /// The explanations for message tracking.
    pub(super) notes: Vec<String>,
}

impl Mta {
    /// Returns the rules that match the message as it was received. Each scope is evaluated on its
    /// own, so that an exception for internal mail cannot exempt the external recipients.
    pub(super) async fn match_routing_rules(
        &self,
        mail: &mut InboundMail<'_>,
    ) -> Result<Vec<MailRule>, Reply> {
        mail.rules.scopes = self.scopes(mail);
        let mut matching: Vec<MailRule> = Vec::new();
        for scope in mail.rules.scopes.clone() {
            let (for_all, for_members) = self.match_in_scope(mail, scope).await?;
            matching.extend(for_all);
            mail.rules.for_members.extend(for_members);
        }
        if let Some(tracker) = &self.tracker {
            let used = matching.iter().chain(mail.rules.for_members.iter().map(|one| &one.rule));
            tracker.record_rule_use(used.map(|rule| &rule.name), self.env.clock.now());
        }
        Ok(matching)
    }

    fn scopes(&self, mail: &InboundMail<'_>) -> Vec<MailScope> {
        let mut scopes = match self.has_local_origin(mail) {
            true => vec![MailScope::Outbound, MailScope::Internal],
            false => vec![MailScope::Inbound],
        };
        scopes
            .retain(|scope| mail.transaction.recipients.iter().any(|to| self.reaches(to, *scope)));
        scopes
    }

    /// Returns whether a user or a listed device has sent the message.
    pub(super) fn has_local_origin(&self, mail: &InboundMail<'_>) -> bool {
        mail.user.is_some()
            || mail.collected.is_none() && self.is_device(mail.peer, &mail.transaction.message)
    }

    fn reaches(&self, recipient: &Recipient, scope: MailScope) -> bool {
        recipient.targets.iter().any(|target| is_in_scope(&self.directory, target, scope))
    }

    async fn match_in_scope(
        &self,
        mail: &InboundMail<'_>,
        scope: MailScope,
    ) -> Result<(Vec<MailRule>, Vec<MemberRule>), Reply> {
        let transaction = &mail.transaction;
        let membership = |group: &str| match scope {
            MailScope::Inbound => self.recipients_in_group(transaction, group),
            MailScope::Outbound | MailScope::Internal => {
                let sender = DeliveryTarget::Mailbox(mail.user?.account);
                self.target_belongs_to(&sender, group).then_some(true)
            }
        };
        let rules = ActiveMailRules::load_routing(&self.directory, scope, membership);
        let rules = rules.map_err(|_| Reply::ConfigurationError)?;
        if rules.is_empty() {
            return Ok((Vec::new(), Vec::new()));
        }
        let message = Arc::new(transaction.message.clone());
        let files = match rules.tests_files() {
            true => unpack(&self.env, &message, true).await,
            false => Vec::new(),
        };
        let client = self.original_client(mail.peer, &message).filter(|_| mail.user.is_none());
        let client = mail.collected.map_or(client, |collected| collected.original_client(&message));
        let client = client.map_or(mail.peer.address, |(address, _)| address);
        let sender = transaction.sender().map(ToString::to_string).unwrap_or_default();
        let tested = |to: &Recipient| {
            tested_addresses(&self.directory, (to.address.to_string(), &to.targets), scope)
        };
        let recipients: Vec<_> = transaction.recipients.iter().flat_map(tested).collect();
        let members = match scope {
            MailScope::Inbound => {
                member_addresses(&self.directory, &rules, &transaction.recipients)
            }
            MailScope::Outbound | MailScope::Internal => Vec::new(),
        };
        let evaluate = move || {
            let input =
                RuleInput::new(&message, client, &sender, &recipients).with_members(&members);
            let for_members =
                if members.is_empty() { Vec::new() } else { rules.member_rules(&input, &files) };
            (rules.matching_routing_rules(&input, &files), for_members)
        };
        self.env.blocking(evaluate).await.map_err(|_| Reply::FilterTimeout)
    }

    /// Applies the matching rules to a message that has passed the filter.
    pub(super) fn apply_routing_rules(
        &self,
        mail: &mut InboundMail<'_>,
        rules: &[MailRule],
    ) -> Result<(), Rejection> {
        // Message tracking must not attribute the rejection to the filter.
        self.check_rejection(mail, rules).inspect_err(|_| mail.verdict = None)?;
        self.apply_member_rules(mail).inspect_err(|_| mail.verdict = None)?;
        let is_spam = mail.verdict.as_ref().is_some_and(|one| one.action != FilterAction::Accept);
        let effects = &mut mail.rules;
        for MailRule { name, decision, address, .. } in rules {
            let action = match decision {
                Decision::Copy if is_spam => "makes no copy of junk or held mail".to_owned(),
                Decision::Copy => {
                    effects
                        .copies
                        .extend((!effects.copies.contains(address)).then(|| address.clone()));
                    format!("sends a copy to {address}")
                }
                Decision::Redirect => format!("redirects the message to {address}"),
                Decision::Hold => {
                    effects.held_by.get_or_insert_with(|| name.clone());
                    "holds the message".to_owned()
                }
                _ => "accepts the message".to_owned(),
            };
            effects.notes.push(format!("the mail flow rule {name:?} {action}"));
        }
        let redirects: Vec<_> =
            rules.iter().filter(|rule| rule.decision == Decision::Redirect).collect();
        if !redirects.is_empty() {
            mail.transaction.recipients.iter_mut().for_each(|to| self.redirect(to, &redirects));
            mail.rules.is_redirected = true;
            self.replan(mail);
        }
        Ok(())
    }

    /// Leaves the external targets of inbound mail to the queue, which applies the outbound rules to
    /// them. Those rules must not refuse the message for its local recipients.
    pub(super) fn screen_inbound_forwards(&self, mail: &InboundMail<'_>, plan: &mut DeliveryPlan) {
        if mail.rules.is_redirected || !mail.rules.scopes.contains(&MailScope::Inbound) {
            return;
        }
        let directory = &self.directory;
        let is_forward = |address: &String| {
            is_external(directory, address)
                && !mail.rules.substitutes.contains(&DeliveryTarget::Remote(address.clone()))
        };
        let forwards = plan.relay.extract_if(.., |to| is_forward(&to.address)).collect();
        let origin = MailOrigin { kind: MailOriginKind::InboundForward, author: None, via: None };
        plan.relay.extend(screened(directory, origin, forwards));
    }

    fn check_rejection(&self, mail: &InboundMail<'_>, rules: &[MailRule]) -> Result<(), Rejection> {
        let rejects = |rule: &&MailRule| match rule.decision {
            // The postmaster's mailbox stores the held message.
            Decision::Hold => postmaster_account(&self.directory).is_none(),
            decision => decision == Decision::Reject,
        };
        if let Some(rule) = rules.iter().find(rejects) {
            return Err(Rejection::new(Reply::RuleRejected, rule.name.clone()));
        }
        // The other server may send the message back, and the rule would then match again.
        let sends_on = rules.iter().any(|rule| rule.decision.has_address());
        if sends_on && self.has_returned_too_often(&mail.transaction) {
            return Err(Reply::Loop.into());
        }
        // The release from the quarantine adds no copy, so the sender must keep the message.
        let is_unscanned = mail
            .verdict
            .as_ref()
            .is_some_and(|one| matches!(one.decided_by, DecidedBy::NotScanned));
        if is_unscanned && rules.iter().any(|rule| rule.decision == Decision::Copy) {
            return Err(Reply::ScannerUnavailable.into());
        }
        Ok(())
    }

    /// Replaces the targets that are in the scope of a rule, as if the recipient were an alias.
    fn redirect(&self, recipient: &mut Recipient, rules: &[&MailRule]) {
        let applies = |rule: &MailRule, target: &DeliveryTarget| {
            is_in_scope(&self.directory, target, rule.scope.unwrap_or_default())
        };
        let applying =
            rules.iter().filter(|rule| recipient.targets.iter().any(|one| applies(rule, one)));
        let added: Vec<_> =
            applying.flat_map(|rule| self.redirect_targets(&rule.address)).collect();
        if !added.is_empty() {
            recipient.targets.retain(|one| !rules.iter().any(|rule| applies(rule, one)));
            recipient.targets.extend(added);
            // To issue a success DSN, the queue would deliver to the original address.
            recipient.notify &= !NOTIFY_SUCCESS;
        }
    }

    pub(super) fn redirect_targets(&self, address: &str) -> Vec<DeliveryTarget> {
        targets_of(&self.directory, &rule_recipient(&self.directory, address))
    }
}
