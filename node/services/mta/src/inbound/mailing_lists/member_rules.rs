//! The inbound rules that reject or redirect a post for some local members of a list. They are
//! evaluated at distribution, because the members can change while a post awaits approval.

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use posthouse_directory::DeliveryTarget;
use posthouse_filter::{
    rules::{ActiveMailRules, Decision, MailScope, MemberRule, RuleInput},
    verdict::is_allow_listed,
};
use posthouse_mime::Header;

use super::{List, Result, incoming::Incoming, unavailable};
use crate::{
    inbound::{
        Mta,
        filter::{attachment_policy::unpack, received::parse_client},
    },
    mail_flow::{member_address, target_address},
    queue::dkim::is_locally_submitted,
    transaction::Peer,
};

impl Mta {
    /// Returns the rules that single out members for this post.
    pub(super) async fn list_member_rules(
        &self,
        list: &List,
        mail: &Incoming<'_>,
    ) -> Result<Vec<MemberRule>> {
        if is_locally_submitted(&mail.header()) {
            return Ok(Vec::new());
        }
        let rules = ActiveMailRules::load_routing(&self.directory, MailScope::Inbound, |_| None)?;
        if !rules.tests_members() {
            return Ok(Vec::new());
        }
        let message = Arc::new(mail.message.0.to_vec());
        let files = match rules.tests_files() {
            true => unpack(&self.env, &message, true).await,
            false => Vec::new(),
        };
        let client = self.stored_client(&message).unwrap_or_else(|| Ipv4Addr::UNSPECIFIED.into());
        let sender = mail.envelope.sender.clone();
        let recipients = [list.address.clone()];
        let own = list.clone();
        let evaluate = move || -> Result<Vec<MemberRule>> {
            let mut members = own.subscribed_targets()?;
            members.retain(|one| matches!(one, DeliveryTarget::Mailbox(_)));
            let members: Vec<_> =
                members.iter().filter_map(|one| member_address(&own.directory, one)).collect();
            let input =
                RuleInput::new(&message, client, &sender, &recipients).with_members(&members);
            let mut matching = rules.member_rules(&input, &files);
            // The allow list takes precedence over a rule that rejects.
            if is_allow_listed(&message) {
                matching.retain(|one| one.rule.decision != Decision::Reject);
            }
            Ok(matching)
        };
        self.env.blocking(evaluate).await.map_err(unavailable)?
    }

    /// Returns the client that has sent a stored message, whose first Received field is our own.
    fn stored_client(&self, message: &[u8]) -> Option<IpAddr> {
        let header = Header::parse(message);
        let field = header.all("Received").next()?;
        let (address, helo) = parse_client(&header.text(&field))?;
        let peer = Peer { address, local: None, helo, extended: true, tls: None };
        Some(self.original_client(&peer, message).map_or(address, |(client, _)| client))
    }

    /// Returns the targets that get a post in place of a member's, each with its member address. A
    /// substitute has its own, so that it cannot unsubscribe the member.
    pub(super) fn after_member_rules(
        &self,
        rules: &[MemberRule],
        member: &str,
        target: DeliveryTarget,
    ) -> Vec<(String, DeliveryTarget)> {
        let own = if rules.is_empty() { Vec::new() } else { self.rules_for(rules, &target) };
        if own.is_empty() {
            return vec![(member.to_owned(), target)];
        }
        if own.iter().any(|rule| rule.decision == Decision::Reject) {
            return Vec::new();
        }
        let substitutes = own.iter().flat_map(|rule| self.redirect_targets(&rule.address));
        substitutes
            .map(|to| (target_address(&self.directory, &to).unwrap_or_default(), to))
            .collect()
    }
}
