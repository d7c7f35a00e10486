//! The inbound rules that reject or redirect a post for some local members of a list. They are
//! evaluated at distribution, because the members can change while a post awaits approval.
//!
//! A list replaces the envelope sender and may hide the author. Only the first list can therefore
//! test a post, and it tells the lists among its members which rules the post meets.

use std::{
    net::{IpAddr, Ipv4Addr},
    sync::Arc,
};

use posthouse_directory::DeliveryTarget;
use posthouse_filter::{
    rules::{ActiveMailRules, Decision, MailRule, MailScope, MemberRule, RuleInput},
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
    message::Instruction,
    queue::dkim::is_locally_submitted,
    transaction::Peer,
};

/// The rules that a post meets, except for their conditions on members.
#[derive(Default)]
pub(super) struct PostRules {
    ids: Vec<u64>,
    /// Those that single out members of this list.
    pub(super) for_members: Vec<MemberRule>,
}

impl PostRules {
    /// Returns what the lists among the members need to know.
    pub(super) fn instructions(&self) -> impl Iterator<Item = Instruction> {
        self.ids.iter().copied().map(Instruction::MemberRule)
    }
}

fn recorded_ids(header: &Header<'_>) -> Vec<u64> {
    let id = |one| match one {
        Instruction::MemberRule(id) => Some(id),
        _ => None,
    };
    Instruction::all(header).into_iter().filter_map(id).collect()
}

impl Mta {
    /// Evaluates the rules for a message that the list passes on to the addresses from `members`.
    pub(super) async fn list_member_rules(
        &self,
        list: &List,
        mail: &Incoming<'_>,
        members: impl FnOnce(&List) -> Result<Vec<String>> + Send + 'static,
    ) -> Result<PostRules> {
        if is_locally_submitted(&mail.header()) {
            return Ok(PostRules::default());
        }
        let rules = ActiveMailRules::load_routing(&self.directory, MailScope::Inbound, |_| None)?;
        if !rules.tests_members() {
            return Ok(PostRules::default());
        }
        let outer = mail.outer_list(&self.directory);
        let recorded = outer.as_ref().map(|_| recorded_ids(&mail.header()));
        let message = Arc::new(mail.message.0.to_vec());
        let files = match outer.is_none() && rules.tests_files() {
            true => unpack(&self.env, &message, true).await,
            false => Vec::new(),
        };
        let client = self.stored_client(&message).unwrap_or_else(|| Ipv4Addr::UNSPECIFIED.into());
        let sender = mail.envelope.sender.clone();
        let recipients: Vec<_> = outer.iter().chain([list]).map(|to| to.address.clone()).collect();
        let own = list.clone();
        let evaluate = move || -> Result<PostRules> {
            let directory = &own.directory;
            let targets = members(&own)?.into_iter().flat_map(|to| directory.resolve(&to).targets);
            let local = targets.filter(|one| matches!(one, DeliveryTarget::Mailbox(_)));
            let members: Vec<_> = local.filter_map(|one| member_address(directory, &one)).collect();
            let input =
                RuleInput::new(&message, client, &sender, &recipients).with_members(&members);
            let mut candidates = match &recorded {
                Some(ids) => rules.with_ids(ids),
                None => rules.member_candidates(&input, &files),
            };
            // The allow list takes precedence over a rule that rejects.
            if is_allow_listed(&message) {
                candidates.retain(|rule| rule.decision != Decision::Reject);
            }
            let ids = candidates.iter().copied().map(MailRule::id).collect();
            Ok(PostRules { ids, for_members: MemberRule::among(candidates, &input) })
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
