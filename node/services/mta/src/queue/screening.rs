//! Applies delivery restrictions, the outbound and internal mail flow rules, and journaling to the
//! mail that the server sends on somebody's behalf: scheduling messages, forwards, automatic
//! replies, list posts, and bounces that return a message.
//!
//! No client can be refused at this point, so each recipient is decided on its own. One command
//! stores the whole result, which is never screened again.

use std::{collections::HashSet, net::Ipv4Addr, sync::Arc};

use posthouse_directory::{AccountId, DeliveryTarget, Directory, Forwarding, QueuedRecipientFlags};
use posthouse_filter::rules::{ActiveMailRules, Decision, MailRule, MailScope, RuleInput};
use posthouse_mime::Header;
use posthouse_store::{
    Message, NOTIFY_FAILURE, QueuedMailbox, RecipientKind, RelayRecipient,
    directive::{Directive, MailOrigin, MailOriginKind, RejectedRecipient},
};

use super::{
    QueueContext, active::ActiveEntry, delivery_id::delivery, local_delivery::STORE_TIMEOUT,
    srs_key,
};
use crate::{
    inbound::{filter::attachment_policy::unpack, hold::derive_id},
    journal::{Journaling, is_own_report, recipient_lines},
    mail_flow::{
        belongs_to, in_place_of, is_in_scope, permitted_recipients, restricted_sender,
        rule_recipient, target_address, targets_of, tested_addresses,
    },
    mailboxes::postmaster_account,
    tracking::{DiscardReason, EventKind, TrackingEvent},
};

const SCOPES: [MailScope; 2] = [MailScope::Outbound, MailScope::Internal];

/// A recipient, and the rules that match the message for it.
struct Destination {
    recipient: RelayRecipient,
    targets: Vec<DeliveryTarget>,
    /// The address through which the message has reached the recipient.
    given: String,
    /// The scopes of the recipient before any redirect.
    scopes: Vec<MailScope>,
    rules: Vec<MailRule>,
    is_redirected: bool,
}

impl Destination {
    fn rule(&self, decision: Decision) -> Option<&MailRule> {
        self.rules.iter().find(|rule| rule.decision == decision)
    }

    /// Replaces the targets that are in the scope of a redirecting rule.
    fn redirect(self, directory: &Directory, origin: &MailOrigin) -> Vec<Self> {
        let rules = || self.rules.iter().filter(|rule| rule.decision == Decision::Redirect);
        if rules().next().is_none() {
            return vec![self];
        }
        let is_kept = |target: &&DeliveryTarget| {
            !rules().any(|rule| is_in_scope(directory, target, rule.scope.unwrap_or_default()))
        };
        let kept = self.targets.iter().filter(is_kept);
        let kept = kept.filter_map(|target| target_address(directory, target));
        let added = rules().map(|rule| rule_recipient(directory, &rule.address));
        let notify = self.recipient.notify() & NOTIFY_FAILURE;
        let replacement = |address: String| Self {
            targets: targets_of(directory, &address),
            recipient: match origin.kind {
                // The original recipient of a post gets its unsubscribe link and its bounces.
                MailOriginKind::LocalPost | MailOriginKind::ExternalPost => {
                    RelayRecipient::new(address, None, notify)
                }
                _ => in_place_of(&self.recipient, address, notify),
            },
            given: self.given.clone(),
            scopes: self.scopes.clone(),
            rules: Vec::new(),
            is_redirected: true,
        };
        kept.chain(added).map(replacement).collect()
    }
}

/// The recipients of a message, by what the rules have decided.
#[derive(Default)]
struct Decisions {
    passed: Vec<Destination>,
    held: Vec<Destination>,
    /// The name of the first rule that holds the message.
    held_by: Option<String>,
    rejected: Vec<RejectedRecipient>,
    copies: Vec<String>,
}

impl Decisions {
    fn new(directory: &Directory, origin: &MailOrigin, destinations: Vec<Destination>) -> Self {
        // The postmaster's mailbox stores the held message.
        let can_hold = postmaster_account(directory).is_some();
        let mut all = Self::default();
        for to in destinations {
            let hold = to.rule(Decision::Hold).map(|rule| rule.name.clone());
            let reject = to.rule(Decision::Reject).map(|rule| rule.name.clone());
            if let Some(rule) = reject.or_else(|| hold.clone().filter(|_| !can_hold)) {
                // An author must not learn who is behind an address.
                let named = origin.author.and(to.recipient.original_address());
                let address = named.unwrap_or(&to.recipient.address).to_owned();
                all.rejected.push(RejectedRecipient { address, rule });
                continue;
            }
            for rule in to.rules.iter().filter(|rule| rule.decision == Decision::Copy) {
                if !all.copies.contains(&rule.address) {
                    all.copies.push(rule.address.clone());
                }
            }
            let list = if hold.is_some() { &mut all.held } else { &mut all.passed };
            list.extend(to.redirect(directory, origin));
            all.held_by = all.held_by.or(hold);
        }
        // The addresses of a spool entry must be distinct.
        let mut seen = HashSet::new();
        all.passed.retain(|to| seen.insert(to.recipient.address.clone()));
        all.held.retain(|to| seen.insert(to.recipient.address.clone()));
        all
    }
}

/// Turns decisions into spool recipients.
struct Plan<'a> {
    directory: &'a Directory,
    origin: &'a MailOrigin,
    journaling: Journaling,
}

impl Plan<'_> {
    fn recipients(&self, decisions: Decisions) -> Vec<RelayRecipient> {
        let Decisions { passed, held, held_by, rejected, copies } = decisions;
        let mut directives = Vec::new();
        if let Some(rule) = held_by.filter(|_| !held.is_empty()) {
            directives.push(Directive::Hold { rule, recipients: self.journaled(held) });
        }
        if !rejected.is_empty() {
            // The author of a post must not learn who the members are.
            let is_post = self.origin.kind == MailOriginKind::LocalPost;
            let author = self.origin.author.filter(|_| !is_post);
            directives.push(Directive::Reject { author, recipients: rejected });
        }
        if !copies.is_empty() {
            directives.push(Directive::Copy(copies));
        }
        directives.into_iter().map(Into::into).chain(self.journaled(passed)).collect()
    }

    /// Returns the spool recipients, preceded by the directive that journals the message for them.
    fn journaled(&self, destinations: Vec<Destination>) -> Vec<RelayRecipient> {
        let covers = |scope: &MailScope| self.journaling.scopes.contains(scope);
        let covers_inbound = |kind| self.origin.kind == kind && covers(&MailScope::Inbound);
        let is_covered = covers_inbound(MailOriginKind::ExternalPost)
            || destinations.iter().flat_map(|to| &to.scopes).any(covers);
        // The report of the inbound message has already named these recipients.
        let is_reported = covers_inbound(MailOriginKind::InboundForward);
        let recipients: Vec<String> = destinations
            .iter()
            .filter(|to| is_covered && (to.is_redirected || !is_reported))
            .flat_map(|to| recipient_lines(self.directory, "Recipient", &to.given, &to.targets))
            .collect();
        let to = self.journaling.address.clone();
        let journal =
            (!recipients.is_empty()).then(|| Directive::Journal { to, recipients }.into());
        journal.into_iter().chain(destinations.into_iter().map(|to| to.recipient)).collect()
    }
}

impl QueueContext {
    fn destination(&self, origin: &MailOrigin, recipient: RelayRecipient) -> Destination {
        let directory = &self.directory;
        let address = &recipient.address;
        let is_booking = origin.kind == MailOriginKind::Scheduling
            && self.itip.room_for_address(address).is_some();
        let mut targets = match recipient.kind() {
            _ if is_booking => Vec::new(),
            RecipientKind::Mailbox(QueuedMailbox { policy_applied, by_id, .. }) => {
                directory
                    .resolve_user(address, QueuedRecipientFlags { policy_applied, by_id })
                    .targets
            }
            _ => targets_of(directory, address),
        };
        if targets.is_empty() {
            targets.push(DeliveryTarget::Remote(address.clone()));
        }
        let original = recipient.original_address();
        let given = origin.via.as_deref().or(original).unwrap_or(address).to_owned();
        let mut scopes = SCOPES.to_vec();
        scopes.retain(|scope| targets.iter().any(|one| is_in_scope(directory, one, *scope)));
        Destination { recipient, targets, given, scopes, rules: Vec::new(), is_redirected: false }
    }

    /// Returns the journaling configuration for a message. A report is never journaled.
    pub(super) fn journaling_for(&self, message: &[u8]) -> Result<Journaling, String> {
        let secret = self.auth.as_ref().and_then(srs_key);
        if secret.is_some_and(|secret| is_own_report(&secret, &Header::parse(message))) {
            return Ok(Journaling::default());
        }
        Journaling::load(&self.directory).map_err(|error| error.to_string())
    }
}

impl ActiveEntry<'_> {
    /// Executes [`Directive::Screen`]. An error means that it must be retried.
    pub(super) async fn screen(
        &self,
        origin: MailOrigin,
        recipients: Vec<RelayRecipient>,
        message: Message,
    ) -> Result<(), String> {
        let context = self.context;
        let directory = &context.directory;
        let journaling = context.journaling_for(&message.0)?;
        let (recipients, excluded) = self.restrict(&origin, recipients)?;
        let mut destinations: Vec<_> =
            recipients.into_iter().map(|to| context.destination(&origin, to)).collect();
        for scope in SCOPES {
            self.match_rules(&origin, scope, &message, &mut destinations).await?;
        }
        let events = self.rule_events(&destinations);
        let plan = Plan { directory, origin: &origin, journaling };
        let relay = plan.recipients(Decisions::new(directory, &origin, destinations));
        let id = match origin.kind {
            // A sender may repeat a message on purpose, after its forward has failed.
            MailOriginKind::InboundForward => self.derived_id("screened"),
            _ => derive_id(delivery(self.store, self.entry), "screened"),
        };
        let stores = context.stores.with_timeout(STORE_TIMEOUT).without_archiving();
        let envelope = self.entry.envelope.clone();
        let spooled = stores.in_store(self.store).spool_batches(id, envelope, relay, message).await;
        spooled.map_err(|error| error.to_string())?;
        if let Some(tracker) = &context.tracker {
            events.into_iter().chain(excluded).for_each(|event| tracker.record(event));
        }
        Ok(())
    }

    /// Returns the recipients that the sender may reach, and the event that records the others.
    fn restrict(
        &self,
        origin: &MailOrigin,
        recipients: Vec<RelayRecipient>,
    ) -> Result<(Vec<RelayRecipient>, Option<TrackingEvent>), String> {
        let Some(sender) = restricted_sender(origin) else { return Ok((recipients, None)) };
        let directory = &self.context.directory;
        let (mut permitted, mut excluded) = (Vec::new(), Vec::new());
        for to in recipients {
            let all = directory.resolve(&to.address);
            let is_within_limits = || {
                directory.resolve_for(&to.address, sender).is_ok_and(|it| !it.is_forward_limited)
            };
            let is_direct = all.via.is_empty()
                && !all.diverted.iter().any(|user| directory.contains::<Forwarding>(*user))
                && (all.diverted.is_empty() || is_within_limits());
            // A user or room that is named directly was checked when it was invited, or is the
            // organiser, who must get all replies.
            if is_direct || self.context.itip.room_for_address(&to.address).is_some() {
                permitted.push(to);
                continue;
            }
            let remaining = permitted_recipients(directory, sender, to.clone());
            let remaining = remaining.map_err(|error| error.to_string())?;
            if remaining != [to] {
                let kept: HashSet<&String> = remaining.iter().map(|one| &one.address).collect();
                let addresses = all.targets.iter().filter_map(|one| target_address(directory, one));
                excluded.extend(addresses.filter(|address| !kept.contains(address)));
            }
            permitted.extend(remaining);
        }
        let event = (!excluded.is_empty()).then(|| {
            let event = TrackingEvent::for_entry(self.entry, self.context.env.clock.now());
            TrackingEvent { to: excluded, ..event }.discarded(DiscardReason::Restricted)
        });
        Ok((permitted, event))
    }

    /// Adds the matching rules of one scope to each destination in that scope.
    async fn match_rules(
        &self,
        origin: &MailOrigin,
        scope: MailScope,
        message: &Message,
        destinations: &mut [Destination],
    ) -> Result<(), String> {
        let QueueContext { directory, env, tracker, .. } = self.context;
        let membership =
            |group: &str| belongs_to(directory, AccountId(origin.author?.0), group).then_some(true);
        let rules = ActiveMailRules::load_routing(directory, scope, membership);
        let mut rules = rules.map_err(|error| error.to_string())?;
        if origin.kind == MailOriginKind::LocalPost {
            // The other rules have already decided about the post when it was sent to the list.
            rules.retain_recipient_rules();
        }
        if rules.is_empty() {
            return Ok(());
        }
        let files = match rules.tests_files() {
            true => unpack(env, &Arc::new(message.0.to_vec()), true).await,
            false => Vec::new(),
        };
        let tested = |to: &Destination| {
            tested_addresses(directory, (to.recipient.address.clone(), &to.targets), scope)
        };
        let tested: Vec<Vec<String>> = destinations.iter().map(tested).collect();
        let (message, sender) = (message.clone(), self.entry.envelope.sender.clone());
        let evaluate = move || {
            let mut input = RuleInput::new(&message.0, Ipv4Addr::LOCALHOST.into(), &sender, &[]);
            let mut matching = Vec::new();
            for addresses in &tested {
                input.set_recipients(addresses);
                matching.push(match addresses.is_empty() {
                    true => Vec::new(),
                    false => rules.matching_routing_rules(&input, &files),
                });
            }
            matching
        };
        let matching = env.blocking(evaluate).await?;
        if let Some(tracker) = tracker {
            let names: HashSet<_> = matching.iter().flatten().map(|rule| &rule.name).collect();
            tracker.record_rule_use(names.into_iter(), env.clock.now());
        }
        destinations.iter_mut().zip(matching).for_each(|(to, rules)| to.rules.extend(rules));
        Ok(())
    }

    /// Returns the tracking events for copies and redirects. Holds and rejections record their own.
    fn rule_events(&self, destinations: &[Destination]) -> Vec<TrackingEvent> {
        let now = self.context.env.clock.now();
        let mut events: Vec<TrackingEvent> = Vec::new();
        for to in destinations.iter().filter(|to| to.rule(Decision::Reject).is_none()) {
            for MailRule { name, decision, address, .. } in &to.rules {
                let action = match decision {
                    Decision::Copy => "sends a copy",
                    Decision::Redirect => "redirects the message",
                    _ => continue,
                };
                let text = format!("The mail flow rule {name:?} {action} to {address}.");
                let recipient = to.recipient.address.clone();
                match events.iter_mut().find(|event| event.text == text) {
                    Some(event) => event.to.push(recipient),
                    None => events.push(TrackingEvent {
                        what: EventKind::Sorted,
                        to: vec![recipient],
                        text,
                        ..TrackingEvent::for_entry(self.entry, now)
                    }),
                }
            }
        }
        events
    }
}
