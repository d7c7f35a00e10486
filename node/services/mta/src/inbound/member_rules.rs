//! The inbound rules that reject or redirect a message for some members of a group or an alias. The
//! other members get it as usual.

use posthouse_directory::{DeliveryTarget, name};
use posthouse_filter::{
    rules::{Decision, MailRule, MemberRule},
    verdict::{DecidedBy, FilterAction},
};
use posthouse_smtp_proto::{Rejection, Reply};
use posthouse_store::NOTIFY_SUCCESS;

use super::{Mta, mail::InboundMail, routing_rules::RuleEffects};
use crate::{mail_flow::member_address, transaction::Recipient};

impl Mta {
    pub(super) fn apply_member_rules(&self, mail: &mut InboundMail<'_>) -> Result<(), Rejection> {
        let mut rules = std::mem::take(&mut mail.rules.for_members);
        let is_allowed = mail.verdict.as_ref().is_some_and(|verdict| {
            verdict.action == FilterAction::Accept
                && matches!(verdict.decided_by, DecidedBy::SenderList)
        });
        // The allow list takes precedence over a rule that rejects.
        rules.retain(|one| !is_allowed || one.rule.decision != Decision::Reject);
        if rules.is_empty() {
            return Ok(());
        }
        for recipient in mail.transaction.recipients.iter_mut().filter(|to| to.targets.len() > 1) {
            self.apply_to_members(&rules, recipient, &mut mail.rules)?;
        }
        if !mail.rules.replaced.is_empty() && self.has_returned_too_often(&mail.transaction) {
            return Err(Reply::Loop.into());
        }
        mail.rules.notes.extend(rules.iter().map(|one| note(&one.rule)));
        self.replan(mail);
        Ok(())
    }

    /// Rejects the message if no target remains, because the sender would not learn of it otherwise.
    fn apply_to_members(
        &self,
        rules: &[MemberRule],
        recipient: &mut Recipient,
        effects: &mut RuleEffects,
    ) -> Result<(), Rejection> {
        let (mut targets, mut excluded, mut rejected_by) = (Vec::new(), Vec::new(), None);
        for target in recipient.targets.iter().cloned() {
            let own = self.rules_for(rules, &target);
            if let Some(rule) = own.iter().find(|rule| rule.decision == Decision::Reject) {
                rejected_by = Some(rule.name.clone());
                excluded.push(target);
            } else if own.is_empty() {
                targets.push(target);
            } else {
                let added: Vec<_> =
                    own.iter().flat_map(|rule| self.redirect_targets(&rule.address)).collect();
                targets.extend_from_slice(&added);
                effects.substitutes.extend(added);
                effects.replaced.push(target);
            }
        }
        if let Some(rule) = rejected_by.filter(|_| targets.is_empty()) {
            // Postmaster must be reachable (RFC 5321 §4.5.1).
            let is_role = name::is_role(recipient.address.local());
            return if is_role { Ok(()) } else { Err(Rejection::new(Reply::RuleRejected, rule)) };
        }
        if targets != recipient.targets {
            recipient.targets = targets;
            recipient.excluded.extend(excluded);
            // To issue a success DSN, the queue would deliver to the whole group.
            recipient.notify &= !NOTIFY_SUCCESS;
        }
        Ok(())
    }

    pub(super) fn rules_for<'r>(
        &self,
        rules: &'r [MemberRule],
        target: &DeliveryTarget,
    ) -> Vec<&'r MailRule> {
        let Some(address) = member_address(&self.directory, target) else { return Vec::new() };
        rules.iter().filter(|one| one.members.contains(&address)).map(|one| &one.rule).collect()
    }
}

fn note(MailRule { name, decision, address, .. }: &MailRule) -> String {
    match decision {
        Decision::Reject => format!("the mail flow rule {name:?} leaves out some members"),
        _ => format!("the mail flow rule {name:?} redirects the mail of some members to {address}"),
    }
}
