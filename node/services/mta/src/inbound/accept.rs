//! Accepts a message with a single store request for all recipients.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet, HashSet},
    time::Duration,
};

use bytes::Bytes;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{AccountId, DeliveryTarget};
use posthouse_filter::{auth_results, reports, rules::has_rules, verdict::Verdict};
use posthouse_mime::{Field, Header, decode_words};
use posthouse_smtp_proto::{Address, BodyType, Rejection, Reply};
use posthouse_store::{
    DeliveryId, Envelope, FolderDelivery, LocalRecipient, MailboxId, Message, Refusal,
    RelayRecipient, Request, Response, StoreError, Stores,
};

use super::{
    Mta, events,
    provenance::provenance,
    recipient::{is_room, store_error_reply},
    submit::SubmissionState,
};
use crate::{
    folder_selector::FolderSelector,
    mailboxes::{create_mailboxes, parse_remote},
    message::{
        DEVICE_FIELD, ReceivedField, complete_submission, dedup_key, has_long_line, log_id,
        with_trace, wrap_long_lines,
    },
    rate_limit::fingerprint,
    spool_flags::{FLAG_ACCOUNT_ID, FLAG_LEAVER_RESOLVED, FLAG_MAILBOX, NOTIFY_SUCCESS},
    tracking::TrackingEvent,
    transaction::{AuthenticatedUser, Peer, Recipient, Transaction},
};

/// One in this many outbound messages is used to train the Bayes filter as ham.
const HAM_SAMPLE_RATE: u64 = 10;
/// How often a message may have passed through this cluster and still be sent out again by an alias
/// or a forward. One return occurs when a remote recipient sends it back. More indicate a loop.
const MAX_RETURNS: usize = 2;
/// Maximum number of mailboxes and remote addresses of one message after groups and aliases are
/// expanded.
pub const MAX_TARGETS: usize = 20_000;
/// Maximum number of rounds of creating mailboxes, spooling full ones and choosing another store
/// before the client gets a temporary failure.
const MAX_ROUNDS: usize = 8;
/// Below this cluster level, nodes accept local parts of at most `LEGACY_MAX_LOCAL_PART` bytes.
const MIN_LEVEL_LONG_LOCAL_PARTS: u32 = 5;
const LEGACY_MAX_LOCAL_PART: usize = 64;
/// Below this level, nodes parse local parts such as `ken..sato` only if they are quoted.
const MIN_LEVEL_LOOSE_DOTS: u32 = 7;
/// Below this level, nodes do not know that `Delivered-To` applies to only some of the mailboxes.
const MIN_LEVEL_DELIVERED_TO: u32 = 7;
/// The timeout for one store, which is longer than a leader election.
const STORE_TIMEOUT: Duration = Duration::from_secs(4);

/// The result of accepting a message.
#[derive(Debug)]
pub struct Accepted {
    pub reply: Reply,
    /// The id of the message in the log and in message tracking.
    pub id: String,
}

/// The envelope recipient through which a mailbox was reached.
#[derive(Clone, Debug)]
struct MailboxRecipient {
    address: String,
    notify: u8,
    /// The `Delivered-To` value for this mailbox.
    delivered_to: Option<String>,
}

/// The destinations of a message.
#[derive(Clone, Debug, Default)]
struct DeliveryPlan {
    local: BTreeMap<MailboxId, MailboxRecipient>,
    relay: Vec<RelayRecipient>,
    relayed: HashSet<String>,
    /// The message has calendar content, which the queue applies to calendars at delivery.
    is_meeting: bool,
    /// The `Delivered-To` value of the shared copy. A mailbox that needs a different value gets its
    /// own copy through the spool.
    delivered_to: Option<String>,
}

impl DeliveryPlan {
    fn relay(&mut self, recipient: RelayRecipient) {
        if self.relayed.insert(recipient.address.clone()) {
            self.relay.push(recipient);
        }
    }

    /// Builds the plan. `old_address` returns the address of a user whose copy goes to the old
    /// server.
    fn from_transaction(
        transaction: &Transaction,
        old_address: impl Fn(AccountId, &Address) -> Option<String>,
    ) -> Self {
        let mut plan = Self::default();
        for recipient in &transaction.recipients {
            if plan.len() > MAX_TARGETS {
                return plan;
            }
            let relay = |address: String| RelayRecipient {
                original: recipient.original.clone().or_else(|| {
                    let given = recipient.address.to_string();
                    (given != address && given.is_ascii()).then(|| format!("rfc822;{given}"))
                }),
                address,
                notify: recipient.notify,
            };
            let alone = recipient.targets.len() == 1;
            for target in &recipient.targets {
                if let DeliveryTarget::Mailbox(account) = target
                    && let Some(address) = old_address(*account, &recipient.address)
                {
                    plan.relay(relay(address));
                    continue;
                }
                match target {
                    // A success DSN is required, and the queue delivers the message and issues the
                    // DSN atomically.
                    DeliveryTarget::Mailbox(_)
                        if alone && recipient.notify & NOTIFY_SUCCESS != 0 =>
                    {
                        plan.relay(relay(recipient.address.to_string()));
                    }
                    DeliveryTarget::Mailbox(account) => {
                        let (address, notify) = (recipient.address.to_string(), recipient.notify);
                        let rcpt = MailboxRecipient { address, notify, delivered_to: None };
                        plan.local.entry(MailboxId(account.0)).or_insert(rcpt);
                    }
                    DeliveryTarget::Remote(address) => plan.relay(relay(address.clone())),
                }
            }
        }
        plan
    }

    fn local(&self) -> Vec<LocalRecipient> {
        let recipient = |(mailbox, rcpt): (&MailboxId, &MailboxRecipient)| LocalRecipient {
            mailbox: *mailbox,
            address: rcpt.address.clone(),
        };
        self.local.iter().map(recipient).collect()
    }

    fn len(&self) -> usize {
        self.local.len() + self.relay.len()
    }
}

/// Inserts the empty line after the header if it is missing. Otherwise adding or removing a field
/// could turn lines that the filter took for body text into header fields that it never checked,
/// including those by which this server marks mail of its own users.
fn terminate_header(message: &mut Vec<u8>) {
    let header = Header::parse(message);
    let end = header.bytes().len();
    if !header.has_blank_line() && end < message.len() {
        message.splice(end..end, *b"\r\n");
    }
}

impl Mta {
    /// Accepts or rejects a message. It is accepted only after a quorum has it on disk.
    pub async fn accept(
        &self,
        peer: &Peer,
        user: Option<&AuthenticatedUser>,
        transaction: Transaction,
    ) -> Result<Accepted, Rejection> {
        self.process(peer, user, transaction, None).await
    }

    pub(super) async fn process(
        &self,
        peer: &Peer,
        user: Option<&AuthenticatedUser>,
        mut transaction: Transaction,
        mut submission: Option<&mut SubmissionState>,
    ) -> Result<Accepted, Rejection> {
        let size = transaction.message.len();
        let allowed = self.restrict_unless_report(user, &mut transaction).map_err(Rejection::from);
        if user.is_some() {
            self.route_to_rooms(&mut transaction);
        }
        self.drop_success_dsn_if_returned(&mut transaction);
        let mut plan = self.plan(&transaction);
        self.assign_delivered_to(&mut plan);
        let delivery = match submission {
            // The store deduplicates submissions itself.
            Some(_) => DeliveryId(self.env.random.u128()),
            None => self.delivery_id(&plan, &transaction),
        };
        let id = log_id(delivery);
        let (delivered_to, external) = (plan.delivered_to.clone(), self.external_recipients(&plan));
        // The fingerprint is taken before filtering adds header fields.
        let counted = user
            .filter(|_| !external.is_empty())
            .map(|user| (user.account, fingerprint(&external, &transaction.message)));
        terminate_header(&mut transaction.message);
        let forged =
            auth_results::strip_forged(&transaction.message, |host| self.is_cluster_host(host));
        if let Some(forged) = forged {
            transaction.message = forged;
            terminate_header(&mut transaction.message);
        }
        let (verdict, allowed) = match allowed {
            Ok(()) => match self.filter_message(peer, (user, &id), &mut transaction).await {
                Ok(verdict) => (verdict, Ok(())),
                Err((refused, verdict)) => (verdict, Err(refused)),
            },
            refused => (None, refused),
        };
        let (verdict, allowed) = match (allowed, counted) {
            (Ok(()), Some((account, message))) => {
                let allowed =
                    self.outbound_limiter.count(account, external.len() as u64, message).await;
                (verdict.filter(|_| allowed.is_ok()), allowed)
            }
            (allowed, _) => (verdict, allowed),
        };
        if user.is_none() && !external.is_empty() && self.may_relay(peer.address) {
            transaction.message = [DEVICE_FIELD.as_bytes(), &transaction.message].concat();
        }
        let at = submission.as_ref().and_then(|submission| submission.date_override);
        let at = at.unwrap_or_else(|| self.env.clock.now());
        let prepared = match allowed {
            Ok(()) => {
                self.prepare(peer, user, (&id, at), delivered_to.as_deref(), &transaction).await
            }
            Err(refused) => Err(refused),
        };
        let author =
            user.zip(prepared.as_ref().ok()).and_then(|(user, message)| self.author(user, message));
        let filed_in = submission.as_ref().and_then(|submission| submission.filed_in);
        let unfiled = author.as_deref().filter(|author| Some(MailboxId(author.id.0)) != filed_in);
        plan.relay.extend(unfiled.and_then(|author| self.sent_copy(author)));
        let audit_entry =
            user.and_then(|user| self.audit_entry(user, author.as_deref(), &transaction.message));
        let stores = self.stores.with_provenance(|| provenance(Some(peer), user, &transaction));
        let (reply, detail) = match (prepared, submission.as_deref_mut()) {
            (Ok(message), Some(submission)) => match self.spool_all(plan) {
                Ok(recipients) => {
                    let spooled = (envelope(&transaction, &message), recipients);
                    let reply = self
                        .store_submission(
                            (&stores, submission),
                            (delivery, audit_entry.clone()),
                            spooled,
                            message,
                        )
                        .await;
                    (reply, submission.hold_detail().filter(|_| !reply.is_error()))
                }
                Err(reply) => (reply, None),
            },
            (Ok(message), None) if plan.len() == 0 => (self.ingest_report(message).await, None),
            (Ok(message), None) => {
                (self.deliver(&stores, &transaction, plan, delivery, message).await, None)
            }
            (Err(Rejection { reply, detail }), _) => (reply, detail),
        };
        let refused = Rejection { reply, detail };
        self.log_transaction(peer, user, &transaction, (&id, size, &refused, verdict.as_ref()));
        if !reply.is_error() {
            match user {
                Some(user) => {
                    self.train_on_outbound(user, external, &transaction);
                    let was_sent =
                        submission.is_none_or(|submission| submission.was_sent_now(delivery));
                    if let Some(audit_entry) = audit_entry.filter(|_| was_sent) {
                        self.record_audit_entry(audit_entry);
                    }
                }
                None => self.harvest_guard.reset(peer.address),
            }
        }
        match reply.is_error() {
            true => Err(refused),
            false => Ok(Accepted { reply, id }),
        }
    }

    /// Routes internal invitations for rooms through the spool, where the rooms reply
    /// automatically. All other mail goes to the rooms' managers.
    fn route_to_rooms(&self, transaction: &mut Transaction) {
        if self.stores.level() < Request::OBJECTS_LEVEL
            || !posthouse_mime::may_have_calendar(&transaction.message)
        {
            return;
        }
        for recipient in &mut transaction.recipients {
            let address = recipient.address.to_string();
            if is_room(&self.directory, &address) {
                recipient.targets = vec![DeliveryTarget::Remote(address)];
            }
        }
    }

    /// Parses a DMARC or TLS report and records it for administrators. No mailbox receives the
    /// message.
    async fn ingest_report(&self, message: Vec<u8>) -> Reply {
        let found = self.env.blocking(move || reports::parse(&message)).await.ok().flatten();
        let Some(mut found) = found else { return Reply::NotAReport };
        // A report dated in the future would cause all others to expire.
        found.until = found.until.min(self.env.clock.now().seconds());
        if let Some(tracker) = &self.tracker {
            tracker.record_report(found);
        }
        Reply::Accepted
    }

    /// Records the result of a transaction in the log, in message tracking and in the metrics.
    fn log_transaction(
        &self,
        peer: &Peer,
        user: Option<&AuthenticatedUser>,
        transaction: &Transaction,
        (id, size, refused, verdict): (&str, usize, &Rejection, Option<&Verdict>),
    ) {
        let reply = refused.reply;
        let sender = transaction.sender().map(ToString::to_string).unwrap_or_default();
        let all = transaction.recipients.iter().map(|to| to.address.to_string());
        let recipients: Vec<_> = all.clone().take(10).collect();
        let count = transaction.recipients.len();
        let name = user.map(|user| &user.name);
        let outcome = events::event_kind(reply).as_str();
        tracing::info!(target: "mail", id, ?sender, ?recipients, count, size, from = %peer.address, user = ?name,
            helo = ?peer.helo, code = reply.code(), "message {outcome}");
        metrics::counter!("posthouse_smtp_messages_total", "outcome" => outcome).increment(1);
        let selector = verdict.map(|_| FolderSelector::new(&transaction.message));
        let header = Header::parse(&transaction.message);
        let subject = header.all("Subject").next().map(|field| header.text(&field));
        let (code, _, text) = reply.parts();
        let detail =
            refused.detail.as_ref().map(|detail| format!(": {detail}")).unwrap_or_default();
        let event = TrackingEvent {
            id: id.to_owned(),
            at: self.env.clock.now().0,
            what: events::event_kind(reply),
            cause: events::cause(reply),
            author: selector
                .as_ref()
                .and_then(FolderSelector::authenticated_author)
                .unwrap_or_default()
                .to_owned(),
            from: sender,
            to: all.collect(),
            host: if user.is_some() { String::new() } else { peer.address.to_string() },
            user: name.cloned().unwrap_or_default(),
            subject: decode_words(subject.as_deref().unwrap_or_default()).trim().to_owned(),
            size: size as u64,
            text: format!("{code} {text}{detail}"),
            ..TrackingEvent::default()
        };
        self.record(event.with_verdict(verdict));
    }

    /// Returns the recipients of the plan that are outside the local domains.
    fn external_recipients(&self, plan: &DeliveryPlan) -> Vec<String> {
        let addresses = plan.relay.iter().map(|recipient| &recipient.address);
        let is_external = |address: &&String| {
            let host = address.rsplit_once('@').map(|(_, host)| host);
            host.is_some_and(|host| self.directory.domain_by_name(host).is_none())
        };
        addresses.filter(is_external).cloned().collect()
    }

    /// Records the external recipients as known correspondents and uses a sample of outbound mail
    /// as ham.
    fn train_on_outbound(
        &self,
        user: &AuthenticatedUser,
        external: Vec<String>,
        transaction: &Transaction,
    ) {
        let Some(trainer) = &self.filter.trainer else { return };
        if external.is_empty() {
            return;
        }
        trainer.add_correspondents(external);
        let domain = self.directory.account(user.account).map(|account| account.domain);
        if let Some(domain) =
            domain.filter(|_| self.env.random.u64().is_multiple_of(HAM_SAMPLE_RATE))
        {
            trainer.submit_message(domain, Bytes::copy_from_slice(&transaction.message), false);
        }
    }

    /// Returns whether `host` is a node of this cluster.
    fn is_cluster_host(&self, host: &str) -> bool {
        let same = |name: &str| name.eq_ignore_ascii_case(host);
        same(&self.host) || self.directory.nodes().iter().any(|node| same(&node.host))
    }

    /// Returns the delivery id. For purely local mail it derives from the content, so any node
    /// recognises a client's retry after a lost reply. Relayed mail gets a random id, because a
    /// message that failed remotely may be resent on purpose and must not count as a duplicate.
    fn delivery_id(&self, plan: &DeliveryPlan, transaction: &Transaction) -> DeliveryId {
        let same = plan.relay.is_empty().then(|| {
            let recipients = transaction.recipients.iter().map(|r| r.address.to_string()).collect();
            let sender = transaction.sender().map(ToString::to_string).unwrap_or_default();
            dedup_key(&sender, recipients, &transaction.message, self.env.clock.now())
        });
        DeliveryId(same.flatten().unwrap_or_else(|| self.env.random.u128()))
    }

    /// Chooses the `Delivered-To` value for each mailbox. No user may see another recipient's
    /// address there, because it could be a Bcc. If there are several addresses, the field is
    /// omitted for a user's primary address, so that most mailboxes share one copy.
    fn assign_delivered_to(&self, plan: &mut DeliveryPlan) {
        if self.stores.level() < MIN_LEVEL_DELIVERED_TO {
            return;
        }
        let addresses: BTreeSet<&str> =
            plan.local.values().map(|rcpt| rcpt.address.as_str()).collect();
        let one = addresses.len() == 1;
        let mut counts: BTreeMap<Option<String>, usize> = BTreeMap::new();
        for (mailbox, rcpt) in &mut plan.local {
            let own = !one && self.is_primary_address(*mailbox, &rcpt.address);
            rcpt.delivered_to = (!own).then(|| rcpt.address.clone());
            *counts.entry(rcpt.delivered_to.clone()).or_default() += 1;
        }
        let most_common =
            counts.into_iter().max_by_key(|(delivered_to, count)| (*count, delivered_to.is_none()));
        plan.delivered_to = most_common.and_then(|(delivered_to, _)| delivered_to);
    }

    fn is_primary_address(&self, mailbox: MailboxId, address: &str) -> bool {
        let account = self.directory.account(AccountId(mailbox.0));
        let main = account.and_then(|account| self.directory.address_of(&account));
        main.is_some_and(|main| main.to_lowercase() == address.to_lowercase())
    }

    /// Returns the message in the form in which it is stored.
    async fn prepare(
        &self,
        peer: &Peer,
        user: Option<&AuthenticatedUser>,
        (id, at): (&str, Timestamp),
        delivered_to: Option<&str>,
        transaction: &Transaction,
    ) -> Result<Vec<u8>, Rejection> {
        let sender = transaction.sender().map(ToString::to_string);
        let recipient = match transaction.recipients.as_slice() {
            [only] => Some(only.address.to_string()),
            _ => None,
        };
        let trace = ReceivedField {
            helo: peer.helo.clone(),
            address: user.is_none().then_some(peer.address),
            host: self.host.clone(),
            protocol: protocol_name(transaction.mail.parameters.utf8, peer, user.is_some()),
            tls: peer.tls.clone(),
            id: id.to_owned(),
            recipient,
            at,
        };
        let envelope_sender = sender.clone().unwrap_or_default();
        let Some(user) = user else {
            if self.is_forwarding_loop(transaction) {
                return Err(Reply::Loop.into());
            }
            return Ok(with_trace(&envelope_sender, delivered_to, &trace, &transaction.message));
        };
        let done =
            complete_submission(&transaction.message, sender.as_deref(), &self.host, id, at)?;
        let unowned = done.originators.iter().find(|a| !self.may_send_from(user.account, a));
        if let Some(unowned) = unowned {
            tracing::info!(target: "security", user = ?user.name, claimed = ?unowned, "From or Sender of somebody else");
            let detail = Some(self.explain_unowned_address(user.account, unowned));
            return Err(Rejection { reply: Reply::FromNotOwned, detail });
        }
        let mut message =
            self.ensure_sender_field(user.account, &done.originators, done.message)?;
        if has_long_line(&message) {
            let shortened = self.env.blocking(move || wrap_long_lines(message)).await;
            message = shortened.map_err(|_| Reply::StoreUnavailable)?;
        }
        Ok(with_trace(&envelope_sender, delivered_to, &trace, &message))
    }

    /// Returns a reply detail that names an address the user may not send from and suggests what an
    /// administrator can do.
    pub fn explain_unowned_address(&self, user: AccountId, address: &str) -> String {
        let is_free = || {
            let host = address.rsplit_once('@').map(|(_, host)| host);
            host.and_then(|host| self.directory.domain_by_name(host)).is_some()
                && self.directory.accounts_by_address(address).is_empty()
        };
        match self.directory.group_to_send_as(user, address) {
            Some(group) => format!(
                "{address}; an administrator can let the members of the group {group} send as it"
            ),
            None if is_free() => format!("{address}; an administrator can give it to your account"),
            None => address.to_owned(),
        }
    }

    /// Returns whether a message that would leave the local domains again has returned too often.
    fn is_forwarding_loop(&self, transaction: &Transaction) -> bool {
        let mut targets = transaction.recipients.iter().flat_map(|recipient| &recipient.targets);
        targets.any(|target| matches!(target, DeliveryTarget::Remote(_)))
            && self.count_own_hops(transaction) > MAX_RETURNS
    }

    /// Builds the delivery plan. Mail for a user who has not been cut over goes to the old server,
    /// unless that server has sent it back. Such mail is delivered locally, so a forward that was
    /// set up there too early causes no loop.
    fn plan(&self, transaction: &Transaction) -> DeliveryPlan {
        let returns = LazyCell::new(|| self.count_own_hops(transaction));
        DeliveryPlan::from_transaction(transaction, |account, given| {
            let address = self.directory.old_server_address(account)?;
            let is_own = self.directory.is_address_of(account, &given.to_string());
            // Mail for a group may return once, when a user on the old server forwards it to a
            // local group.
            (*returns < if is_own { 1 } else { MAX_RETURNS }).then_some(address)
        })
    }

    /// Drops the success DSN for mail that the old server has returned. To issue that DSN, the
    /// queue would resolve the address again and send the mail back there.
    fn drop_success_dsn_if_returned(&self, transaction: &mut Transaction) {
        let is_owed = |recipient: &Recipient| match recipient.targets[..] {
            [DeliveryTarget::Mailbox(only)] if recipient.notify & NOTIFY_SUCCESS != 0 => {
                self.directory.old_server_address(only).is_some()
            }
            _ => false,
        };
        if transaction.recipients.iter().any(is_owed) && self.count_own_hops(transaction) > 0 {
            let owed = transaction.recipients.iter_mut().filter(|recipient| is_owed(recipient));
            owed.for_each(|recipient| recipient.notify &= !NOTIFY_SUCCESS);
        }
    }

    /// Returns how often the message has passed through this cluster before.
    fn count_own_hops(&self, transaction: &Transaction) -> usize {
        let header = Header::parse(&transaction.message);
        let mut hosts: BTreeSet<String> =
            self.directory.nodes().into_iter().map(|node| node.host.to_lowercase()).collect();
        hosts.insert(self.host.to_lowercase());
        let ours = |field: &Field<'_>| {
            received_by(&header.text(field)).is_some_and(|by| hosts.contains(&by))
        };
        header.all("Received").filter(ours).count()
    }

    /// Delivers a message that the server generated, without modifying it.
    pub(super) async fn deliver_system_message(&self, transaction: &Transaction) -> Reply {
        let delivery = DeliveryId(self.env.random.u128());
        let message = transaction.message.clone();
        let stores = self.stores.with_provenance(|| provenance(None, None, transaction));
        self.deliver(&stores, transaction, self.plan(transaction), delivery, message).await
    }

    async fn deliver(
        &self,
        stores: &Stores,
        transaction: &Transaction,
        mut plan: DeliveryPlan,
        delivery: DeliveryId,
        message: Vec<u8>,
    ) -> Reply {
        if plan.len() > MAX_TARGETS {
            return Reply::TooManyRecipients;
        }
        let mut envelope = envelope(transaction, &message);
        // The leader of a spool may run a release that rejects long local parts.
        let long = |r: &RelayRecipient| {
            r.address.rsplit_once('@').is_some_and(|(local, _)| local.len() > LEGACY_MAX_LOCAL_PART)
        };
        if self.stores.level() < MIN_LEVEL_LONG_LOCAL_PARTS && plan.relay.iter().any(long) {
            return Reply::StoreUnavailable;
        }
        if self.stores.level() < MIN_LEVEL_LOOSE_DOTS {
            envelope.sender = quoted(&envelope.sender);
            plan.relay.iter_mut().for_each(|r| r.address = quoted(&r.address));
        }
        plan.is_meeting = posthouse_mime::may_have_calendar(&message)
            || posthouse_mime::may_have_winmail(&message);
        let message = Message(Bytes::from(message));
        let selector = FolderSelector::new(&message.0);
        let stores = stores.with_timeout(STORE_TIMEOUT);
        let mut excluded = BTreeSet::new();
        let mut reply = Reply::StoreUnavailable;
        for _ in 0..MAX_ROUNDS {
            let Some(store) = self.choose_store(&plan, &excluded) else { return reply };
            let Some(store_plan) = self.plan_for_store(&plan, store) else { return reply };
            let nothing_relayed = store_plan.relay.is_empty();
            let place = |recipient: LocalRecipient| {
                let folder = selector.folder(&self.directory, recipient.mailbox);
                FolderDelivery::without_flags(recipient, folder)
            };
            let request = Request::DeliverTo {
                delivery,
                envelope: envelope.clone(),
                local: store_plan.local().into_iter().map(place).collect(),
                relay: store_plan.relay,
                message: message.clone(),
            };
            match stores.request_in(store, request).await {
                Ok(Response::Accepted { .. }) => {
                    if let Some(tracker) = &self.tracker {
                        let of = (delivery, &envelope, self.env.clock.now());
                        tracker.record_list_matches(
                            &self.directory,
                            &selector,
                            store_plan.local.keys(),
                            of,
                        );
                    }
                    return self.acceptance_reply(&plan, store);
                }
                Ok(Response::Refused(Refusal::NoSuchMailbox(_))) => {
                    let mailboxes = store_plan.local.into_keys();
                    if let Err(error) = create_mailboxes(&stores, &self.directory, mailboxes).await
                    {
                        return store_error_reply(&error);
                    }
                }
                Ok(Response::Refused(Refusal::OverQuota(full))) => {
                    if !self.spool_full_mailboxes(&mut plan, &full) {
                        return Reply::MailboxFull;
                    }
                }
                Ok(Response::Refused(
                    Refusal::Moving(mailbox) | Refusal::Moved { mailbox, .. },
                )) => {
                    if !self.spool_mailbox(&mut plan, mailbox) {
                        return Reply::StoreUnavailable;
                    }
                }
                Ok(other) => {
                    tracing::error!(target: "error", ?other, "the store refused a message");
                    return Reply::StoreUnavailable;
                }
                // Another store can be tried if the request certainly had no effect, or if it
                // covered only mailboxes, which deduplicate deliveries from any route.
                Err(error @ (StoreError::Unreachable(_) | StoreError::Unavailable(_)))
                    if nothing_relayed || matches!(error, StoreError::Unreachable(_)) =>
                {
                    reply = store_error_reply(&error);
                    excluded.insert(store);
                }
                Err(error) => return store_error_reply(&error),
            }
        }
        reply
    }

    /// Returns the reply for a message that `store` has accepted, which depends on whether the
    /// other stores involved are reachable.
    fn acceptance_reply(&self, plan: &DeliveryPlan, store: GroupId) -> Reply {
        let mut others = plan.local.keys().map(|mailbox| self.stores.store_of(*mailbox));
        match others.any(|other| other != store && !self.stores.is_reachable(other)) {
            true => Reply::AcceptedQueued,
            false => Reply::Accepted,
        }
    }

    /// Chooses the store that accepts the message: the recipients' store if they share one, and
    /// otherwise a store that this node leads or can reach.
    fn choose_store(&self, plan: &DeliveryPlan, excluded: &BTreeSet<GroupId>) -> Option<GroupId> {
        let targets: BTreeSet<GroupId> =
            plan.local.keys().map(|mailbox| self.stores.store_of(*mailbox)).collect();
        let one = targets.first().copied().filter(|_| targets.len() == 1);
        let (mut led, mut all) = (self.stores.led_stores(), self.stores.all());
        // A retired store may be removed at any time, together with its archive.
        for retired in self.directory.stores().into_iter().filter(|store| store.retired) {
            let stays = |store: &GroupId| store.0 != retired.id.0 || targets.contains(store);
            led.retain(stays);
            all.retain(stays);
        }
        let is_reachable = |store: &GroupId| self.stores.is_reachable(*store);
        let in_order = one
            .filter(is_reachable)
            .into_iter()
            .chain(led.iter().copied().filter(|store| targets.contains(store)))
            .chain(led.iter().copied())
            .chain(targets.iter().copied().filter(is_reachable))
            .chain(all.iter().copied().filter(is_reachable))
            .chain(all.iter().copied());
        in_order.into_iter().find(|store| !excluded.contains(store))
    }

    /// Returns the plan for `store`: its own mailboxes are delivered directly, and all other
    /// recipients are spooled. Returns `None` if a mailbox has no address under which it can be
    /// spooled.
    fn plan_for_store(&self, plan: &DeliveryPlan, store: GroupId) -> Option<DeliveryPlan> {
        let mut store_plan = DeliveryPlan { local: BTreeMap::new(), ..plan.clone() };
        for (mailbox, rcpt) in &plan.local {
            // Sieve scripts run when the queue delivers the message.
            let at_once = !plan.is_meeting && !has_rules(&self.directory, AccountId(mailbox.0));
            if at_once
                && self.stores.store_of(*mailbox) == store
                && rcpt.delivered_to == plan.delivered_to
            {
                store_plan.local.insert(*mailbox, rcpt.clone());
            } else {
                store_plan.relay(self.spool_recipient(*mailbox, rcpt)?);
            }
        }
        Some(store_plan)
    }

    /// Converts all destinations into spool recipients.
    fn spool_all(&self, mut plan: DeliveryPlan) -> Result<Vec<RelayRecipient>, Reply> {
        if plan.len() > MAX_TARGETS {
            return Err(Reply::TooManyRecipients);
        }
        for (mailbox, rcpt) in std::mem::take(&mut plan.local) {
            plan.relay(self.spool_recipient(mailbox, &rcpt).ok_or(Reply::StoreUnavailable)?);
        }
        if plan.relay.is_empty() { Err(Reply::NotAReport) } else { Ok(plan.relay) }
    }

    /// Converts a mailbox into a spool recipient.
    fn spool_recipient(
        &self,
        mailbox: MailboxId,
        rcpt: &MailboxRecipient,
    ) -> Option<RelayRecipient> {
        let account = self.directory.account(AccountId(mailbox.0))?;
        let own = self.directory.address_of(&account);
        let named = if own.is_none() { FLAG_ACCOUNT_ID } else { 0 };
        let address = own.or_else(|| {
            let domain = self.directory.domains().into_iter().find(|d| d.id == account.domain)?;
            Some(format!("{}@{}", account.id.0.simple(), domain.name))
        });
        let address = address.filter(|address| parse_remote(address).is_some())?;
        let settled =
            if self.directory.is_delivery_final(account.id) { FLAG_LEAVER_RESOLVED } else { 0 };
        let notify = (rcpt.notify & !NOTIFY_SUCCESS) | FLAG_MAILBOX | settled | named;
        let original =
            rcpt.delivered_to.as_ref().map(|delivered_to| format!("rfc822;{delivered_to}"));
        Some(RelayRecipient { address, original, notify })
    }

    /// Moves full mailboxes to the spool, so that one member's quota does not block mail to a
    /// group. They are retried until they have room or the message bounces. Returns `false` if no
    /// other recipient remains.
    fn spool_full_mailboxes(&self, plan: &mut DeliveryPlan, full: &[MailboxId]) -> bool {
        let full: BTreeSet<&MailboxId> = full.iter().collect();
        if plan.relay.is_empty() && plan.local.keys().all(|mailbox| full.contains(mailbox)) {
            return false;
        }
        full.into_iter().all(|mailbox| self.spool_mailbox(plan, *mailbox))
    }

    /// Moves a mailbox to the spool. Returns `false` if it has no address under which it can be
    /// spooled.
    fn spool_mailbox(&self, plan: &mut DeliveryPlan, mailbox: MailboxId) -> bool {
        let Some(rcpt) = plan.local.get(&mailbox) else { return true };
        let Some(recipient) = self.spool_recipient(mailbox, rcpt) else { return false };
        plan.local.remove(&mailbox);
        plan.relay(recipient);
        true
    }
}

fn envelope(transaction: &Transaction, message: &[u8]) -> Envelope {
    let parameters = &transaction.mail.parameters;
    Envelope {
        sender: transaction.sender().map(ToString::to_string).unwrap_or_default(),
        envelope_id: parameters.envelope_id.clone(),
        return_full: parameters.return_full,
        eight_bit: parameters.body == BodyType::EightBitMime || !message.is_ascii(),
        utf8: parameters.utf8,
    }
}

/// Returns an address in the strict syntax that every release can parse.
fn quoted(address: &str) -> String {
    Address::parse(address)
        .map_or_else(|| address.to_owned(), |path| path.address.to_strict_string())
}

/// Returns the host in the `by` clause of a Received field, in lower case.
fn received_by(received: &str) -> Option<String> {
    let mut words = received.split([' ', '\t']).filter(|detail| !detail.is_empty());
    words.find(|detail| detail.eq_ignore_ascii_case("by"))?;
    words.next().map(str::to_lowercase)
}

fn protocol_name(utf8: bool, peer: &Peer, authenticated: bool) -> &'static str {
    match (utf8, peer.extended, peer.tls.is_some(), authenticated) {
        (false, false, ..) => "SMTP",
        (false, true, false, false) => "ESMTP",
        (false, true, true, false) => "ESMTPS",
        (false, true, false, true) => "ESMTPA",
        (false, true, true, true) => "ESMTPSA",
        (true, _, false, false) => "UTF8SMTP",
        (true, _, true, false) => "UTF8SMTPS",
        (true, _, false, true) => "UTF8SMTPA",
        (true, _, true, true) => "UTF8SMTPSA",
    }
}
