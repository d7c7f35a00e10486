//! Accepts a message with a single store request for all recipients.

use std::{
    cell::LazyCell,
    collections::{BTreeMap, BTreeSet, HashSet},
    time::Duration,
};

use bytes::Bytes;
use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{AccountId, Target};
use posthouse_filter::{reports, results, rules::has_rules, verdict::Verdict};
use posthouse_mime::{Field, Header, decode_words};
use posthouse_store::{
    DeliveryId, Envelope, LocalRecipient, MailboxId, Message, Placed, Refusal, RelayRecipient,
    Request, Response, StoreError, Stores,
};

use super::{
    Context,
    connection::Peer,
    noting,
    placing::Placing,
    provenance::provenance,
    recipient::{create_mailboxes, is_room, parse_remote, unavailable},
    submit::Handed,
};
use crate::{
    codec::{Address, BodyType, Refused, Reply},
    history::Event,
    message::{Trace, complete, has_long_line, identity, log_id, shorten, with_trace},
    outside::mark,
    session::{Answer, Recipient, Transaction, User},
};

/// Marks mail that an unauthenticated device sends to external recipients, so that it gets a DKIM
/// signature.
pub(crate) const OF_DEVICE: &str = "X-Posthouse-Sender: device\r\n";
/// One in this many outbound messages is used to train the Bayes filter as ham.
const ONE_IN: u64 = 10;
/// The SUCCESS bit of NOTIFY (RFC 3461 §4.1).
pub(super) const SUCCESS: u8 = 1;
/// An internal flag stored with the NOTIFY bits in the spool: the recipient is the mailbox of the
/// user with this address, and aliases were expanded at acceptance. Releases that do not know the
/// flag expand them again.
pub(crate) const MAILBOX: u8 = 0x80;
/// Used with [`FLAG_MAILBOX`]: the user had left at acceptance, and the leaver policy selected this
/// mailbox.
pub(crate) const SETTLED: u8 = 0x40;
/// Used with [`FLAG_MAILBOX`]: the user has no address, and the local part is the account id.
/// Requires level 8.
pub(crate) const NAMED: u8 = 0x20;
/// Used with [`FLAG_MAILBOX`]: the message is a copy for the Sent folder of the account whose id is
/// stored as the original recipient. Requires level 10.
pub(crate) const SENT: u8 = 0x10;
/// How often a message may have passed through this cluster and still be sent out again by an alias
/// or a forward. One return occurs when a remote recipient sends it back. More indicate a loop.
const MAX_RETURNS: usize = 2;
/// Maximum number of mailboxes and remote addresses of one message after groups and aliases are
/// expanded.
pub(crate) const MAX_TARGETS: usize = 20_000;
/// Maximum number of rounds of creating mailboxes, spooling full ones and choosing another store
/// before the client gets a temporary failure.
const MAX_ROUNDS: usize = 8;
/// Below this cluster level, nodes accept local parts of at most `LEGACY_MAX_LOCAL_PART` bytes.
const LONG_LOCAL_PARTS: u32 = 5;
const OLD_LOCAL_PART: usize = 64;
/// Below this level, nodes parse local parts such as `ken..sato` only if they are quoted.
const LOOSE_DOTS: u32 = 7;
/// Below this level, nodes do not know that `Delivered-To` applies to only some of the mailboxes.
const DELIVERED_TO: u32 = 7;
/// The timeout for one store, which is longer than a leader election.
const PATIENCE: Duration = Duration::from_secs(4);

/// The envelope recipient through which a mailbox was reached.
#[derive(Clone, Debug)]
struct Asked {
    address: String,
    notify: u8,
    /// The `Delivered-To` value for this mailbox.
    shown: Option<String>,
}

/// The destinations of a message.
#[derive(Clone, Debug, Default)]
struct Plan {
    local: BTreeMap<MailboxId, Asked>,
    relay: Vec<RelayRecipient>,
    relayed: HashSet<String>,
    /// The message has calendar content, which the queue applies to calendars at delivery.
    is_meeting: bool,
    /// The `Delivered-To` value of the shared copy. A mailbox that needs a different value gets its
    /// own copy through the spool.
    shown: Option<String>,
}

impl Plan {
    fn relay(&mut self, recipient: RelayRecipient) {
        if self.relayed.insert(recipient.address.clone()) {
            self.relay.push(recipient);
        }
    }

    /// Builds the plan. `old_address` returns the address of a user whose copy goes to the old
    /// server.
    fn of(
        transaction: &Transaction,
        there: impl Fn(AccountId, &Address) -> Option<String>,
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
                if let Target::Mailbox(account) = target
                    && let Some(address) = there(*account, &recipient.address)
                {
                    plan.relay(relay(address));
                    continue;
                }
                match target {
                    // A success DSN is required, and the queue delivers the message and issues the
                    // DSN atomically.
                    Target::Mailbox(_) if alone && recipient.notify & SUCCESS != 0 => {
                        plan.relay(relay(recipient.address.to_string()));
                    }
                    Target::Mailbox(account) => {
                        let (address, notify) = (recipient.address.to_string(), recipient.notify);
                        let asked = Asked { address, notify, shown: None };
                        plan.local.entry(MailboxId(account.0)).or_insert(asked);
                    }
                    Target::Remote(address) => plan.relay(relay(address.clone())),
                }
            }
        }
        plan
    }

    fn local(&self) -> Vec<LocalRecipient> {
        let recipient = |(mailbox, asked): (&MailboxId, &Asked)| LocalRecipient {
            mailbox: *mailbox,
            address: asked.address.clone(),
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
    let header = Header::of(message);
    let end = header.bytes().len();
    if !header.has_end() && end < message.len() {
        message.splice(end..end, *b"\r\n");
    }
}

impl Context {
    /// Accepts or rejects a message and returns the reply with the log id. [`Reply::Accepted`] is
    /// returned only after a quorum has the message on disk.
    pub(super) async fn accept(
        &self,
        peer: &Peer,
        user: Option<&User>,
        mut transaction: Transaction,
        mut handed: Option<&mut Handed>,
    ) -> Answer {
        let size = transaction.message.len();
        let allowed = self.only_reports(user, &mut transaction).map_err(Refused::from);
        if user.is_some() {
            self.ask_rooms(&mut transaction);
        }
        self.settle_returned(&mut transaction);
        let mut plan = self.plan(&transaction);
        self.tell_apart(&mut plan);
        let delivery = match handed {
            // The store deduplicates submissions itself.
            Some(_) => DeliveryId(self.env.random.u128()),
            None => self.delivery(&plan, &transaction),
        };
        let id = log_id(delivery);
        let (shown, outside) = (plan.shown.clone(), self.outside_of(&plan));
        // The fingerprint is taken before filtering adds header fields.
        let counted = user
            .filter(|_| !outside.is_empty())
            .map(|user| (user.account, mark(&outside, &transaction.message)));
        terminate_header(&mut transaction.message);
        let forged = results::without_forged(&transaction.message, |host| self.is_ours(host));
        if let Some(forged) = forged {
            transaction.message = forged;
            terminate_header(&mut transaction.message);
        }
        let (verdict, allowed) = match allowed {
            Ok(()) => match self.judge(peer, (user, &id), &mut transaction).await {
                Ok(verdict) => (verdict, Ok(())),
                Err((refused, verdict)) => (verdict, Err(refused)),
            },
            refused => (None, refused),
        };
        let (verdict, allowed) = match (allowed, counted) {
            (Ok(()), Some((account, message))) => {
                let allowed = self.outside.count(account, outside.len() as u64, message).await;
                (verdict.filter(|_| allowed.is_ok()), allowed)
            }
            (allowed, _) => (verdict, allowed),
        };
        if user.is_none() && !outside.is_empty() && self.may_send(peer.address) {
            transaction.message = [OF_DEVICE.as_bytes(), &transaction.message].concat();
        }
        let at = handed.as_ref().and_then(|handed| handed.dated);
        let at = at.unwrap_or_else(|| self.env.clock.now());
        let prepared = match allowed {
            Ok(()) => self.prepare(peer, user, (&id, at), shown.as_deref(), &transaction).await,
            Err(refused) => Err(refused),
        };
        let author =
            user.zip(prepared.as_ref().ok()).and_then(|(user, message)| self.author(user, message));
        let filed_in = handed.as_ref().and_then(|handed| handed.filed_in);
        let unfiled = author.as_deref().filter(|author| Some(MailboxId(author.id.0)) != filed_in);
        plan.relay.extend(unfiled.and_then(|author| self.sent_copy(author)));
        let deed = user.and_then(|user| self.deed(user, author.as_deref(), &transaction.message));
        let stores = self.stores.accepting(|| provenance(Some(peer), user, &transaction));
        let (reply, word) = match (prepared, handed.as_deref_mut()) {
            (Ok(message), Some(handed)) => match self.all_spooled(plan) {
                Ok(recipients) => {
                    let parcel = (envelope(&transaction, &message), recipients);
                    let reply = self
                        .hold((&stores, handed), (delivery, deed.clone()), parcel, message)
                        .await;
                    (reply, handed.word().filter(|_| !reply.is_error()))
                }
                Err(reply) => (reply, None),
            },
            (Ok(message), None) if plan.len() == 0 => (self.read_report(message).await, None),
            (Ok(message), None) => {
                (self.deliver(&stores, &transaction, plan, delivery, message).await, None)
            }
            (Err(Refused { reply, word }), _) => (reply, word),
        };
        let refused = Refused { reply, word };
        self.note(peer, user, &transaction, (&id, size, &refused, verdict.as_ref()));
        if !reply.is_error() {
            match user {
                Some(user) => {
                    self.learn_from(user, outside, &transaction);
                    let has_gone = handed.is_none_or(|handed| handed.has_gone(delivery));
                    if let Some(deed) = deed.filter(|_| has_gone) {
                        self.note_sent(deed);
                    }
                }
                None => self.harvest.forgive(peer.address),
            }
        }
        match reply.is_error() {
            true => Answer::Refused(refused),
            false => Answer::Accepted(reply, id),
        }
    }

    /// Routes internal invitations for rooms through the spool, where the rooms reply
    /// automatically. All other mail goes to the rooms' managers.
    fn ask_rooms(&self, transaction: &mut Transaction) {
        if self.stores.level() < Request::OBJECTS_LEVEL
            || !posthouse_mime::has_calendar(&transaction.message)
        {
            return;
        }
        for recipient in &mut transaction.recipients {
            let address = recipient.address.to_string();
            if is_room(&self.directory, &address) {
                recipient.targets = vec![Target::Remote(address)];
            }
        }
    }

    /// Parses a DMARC or TLS report and records it for administrators. No mailbox receives the
    /// message.
    async fn read_report(&self, message: Vec<u8>) -> Reply {
        let found = self.env.blocking(move || reports::read(&message)).await.ok().flatten();
        let Some(mut found) = found else { return Reply::NoReport };
        // A report dated in the future would cause all others to expire.
        found.until = found.until.min(self.env.clock.now().seconds());
        if let Some(history) = &self.history {
            history.note_report(found);
        }
        Reply::Accepted
    }

    /// Records the result of a transaction in the log, in message tracking and in the metrics.
    fn note(
        &self,
        peer: &Peer,
        user: Option<&User>,
        transaction: &Transaction,
        (id, size, refused, verdict): (&str, usize, &Refused, Option<&Verdict>),
    ) {
        let reply = refused.reply;
        let sender = transaction.sender().map(ToString::to_string).unwrap_or_default();
        let all = transaction.recipients.iter().map(|to| to.address.to_string());
        let recipients: Vec<_> = all.clone().take(10).collect();
        let count = transaction.recipients.len();
        let name = user.map(|user| &user.name);
        let outcome = noting::what(reply).word();
        tracing::info!(target: "mail", id, ?sender, ?recipients, count, size, from = %peer.address, user = ?name,
            helo = ?peer.helo, code = reply.code(), "message {outcome}");
        metrics::counter!("posthouse_smtp_messages_total", "outcome" => outcome).increment(1);
        let placing = verdict.map(|_| Placing::of(&transaction.message));
        let header = Header::of(&transaction.message);
        let subject = header.all("Subject").next().map(|field| header.text(&field));
        let (code, _, text) = reply.parts();
        let word = refused.word.as_ref().map(|word| format!(": {word}")).unwrap_or_default();
        let event = Event {
            id: id.to_owned(),
            at: self.env.clock.now().0,
            what: noting::what(reply),
            cause: noting::cause(reply),
            author: placing
                .as_ref()
                .and_then(Placing::proven_author)
                .unwrap_or_default()
                .to_owned(),
            from: sender,
            to: all.collect(),
            host: if user.is_some() { String::new() } else { peer.address.to_string() },
            user: name.cloned().unwrap_or_default(),
            subject: decode_words(subject.as_deref().unwrap_or_default()).trim().to_owned(),
            size: size as u64,
            text: format!("{code} {text}{word}"),
            ..Event::default()
        };
        self.record(event.judged(verdict));
    }

    /// Returns the recipients of the plan that are outside the local domains.
    fn outside_of(&self, plan: &Plan) -> Vec<String> {
        let addresses = plan.relay.iter().map(|recipient| &recipient.address);
        let is_outside = |address: &&String| {
            let host = address.rsplit_once('@').map(|(_, host)| host);
            host.is_some_and(|host| self.directory.domain_named(host).is_none())
        };
        addresses.filter(is_outside).cloned().collect()
    }

    /// Records the external recipients as known correspondents and uses a sample of outbound mail
    /// as ham.
    fn learn_from(&self, user: &User, outside: Vec<String>, transaction: &Transaction) {
        let Some(lessons) = &self.filter.lessons else { return };
        if outside.is_empty() {
            return;
        }
        lessons.written_to(outside);
        let domain = self.directory.account(user.account).map(|account| account.domain);
        if let Some(domain) = domain.filter(|_| self.env.random.u64().is_multiple_of(ONE_IN)) {
            lessons.message(domain, Bytes::copy_from_slice(&transaction.message), false);
        }
    }

    /// Returns whether `host` is a node of this cluster.
    fn is_ours(&self, host: &str) -> bool {
        let same = |name: &str| name.eq_ignore_ascii_case(host);
        same(&self.host) || self.directory.nodes().iter().any(|node| same(&node.host))
    }

    /// Returns the delivery id. For purely local mail it derives from the content, so any node
    /// recognises a client's retry after a lost reply. Relayed mail gets a random id, because a
    /// message that failed remotely may be resent on purpose and must not count as a duplicate.
    fn delivery(&self, plan: &Plan, transaction: &Transaction) -> DeliveryId {
        let same = plan.relay.is_empty().then(|| {
            let recipients = transaction.recipients.iter().map(|r| r.address.to_string()).collect();
            let sender = transaction.sender().map(ToString::to_string).unwrap_or_default();
            identity(&sender, recipients, &transaction.message, self.env.clock.now())
        });
        DeliveryId(same.flatten().unwrap_or_else(|| self.env.random.u128()))
    }

    /// Chooses the `Delivered-To` value for each mailbox. No user may see another recipient's
    /// address there, because it could be a Bcc. If there are several addresses, the field is
    /// omitted for a user's primary address, so that most mailboxes share one copy.
    fn tell_apart(&self, plan: &mut Plan) {
        if self.stores.level() < DELIVERED_TO {
            return;
        }
        let addresses: BTreeSet<&str> =
            plan.local.values().map(|asked| asked.address.as_str()).collect();
        let one = addresses.len() == 1;
        let mut counts: BTreeMap<Option<String>, usize> = BTreeMap::new();
        for (mailbox, asked) in &mut plan.local {
            let own = !one && self.is_main(*mailbox, &asked.address);
            asked.shown = (!own).then(|| asked.address.clone());
            *counts.entry(asked.shown.clone()).or_default() += 1;
        }
        let most = counts.into_iter().max_by_key(|(shown, count)| (*count, shown.is_none()));
        plan.shown = most.and_then(|(shown, _)| shown);
    }

    fn is_main(&self, mailbox: MailboxId, address: &str) -> bool {
        let account = self.directory.account(AccountId(mailbox.0));
        let main = account.and_then(|account| self.directory.address_of(&account));
        main.is_some_and(|main| main.to_lowercase() == address.to_lowercase())
    }

    /// Returns the message in the form in which it is stored.
    async fn prepare(
        &self,
        peer: &Peer,
        user: Option<&User>,
        (id, at): (&str, Timestamp),
        shown: Option<&str>,
        transaction: &Transaction,
    ) -> Result<Vec<u8>, Refused> {
        let sender = transaction.sender().map(ToString::to_string);
        let recipient = match transaction.recipients.as_slice() {
            [only] => Some(only.address.to_string()),
            _ => None,
        };
        let trace = Trace {
            helo: peer.helo.clone(),
            address: user.is_none().then_some(peer.address),
            host: self.host.clone(),
            with: with(transaction.mail.parameters.utf8, peer, user.is_some()),
            tls: peer.tls.clone(),
            id: id.to_owned(),
            recipient,
            at,
        };
        let envelope_sender = sender.clone().unwrap_or_default();
        let Some(user) = user else {
            if self.goes_in_a_circle(transaction) {
                return Err(Reply::Loop.into());
            }
            return Ok(with_trace(&envelope_sender, shown, &trace, &transaction.message));
        };
        let done = complete(&transaction.message, sender.as_deref(), &self.host, id, at)?;
        let foreign = done.claimed.iter().find(|a| !self.may_send_from(user.account, a));
        if let Some(foreign) = foreign {
            tracing::info!(target: "security", user = ?user.name, claimed = ?foreign, "From or Sender of somebody else");
            let word = Some(self.whose(user.account, foreign));
            return Err(Refused { reply: Reply::FromNotYours, word });
        }
        let mut message = self.with_sender(user.account, &done.claimed, done.message)?;
        if has_long_line(&message) {
            let shortened = self.env.blocking(move || shorten(message)).await;
            message = shortened.map_err(|_| Reply::StoreUnavailable)?;
        }
        Ok(with_trace(&envelope_sender, shown, &trace, &message))
    }

    /// Returns a reply detail that names an address the user may not send from and suggests what an
    /// administrator can do.
    pub(super) fn whose(&self, user: AccountId, address: &str) -> String {
        let is_free = || {
            let host = address.rsplit_once('@').map(|(_, host)| host);
            host.and_then(|host| self.directory.domain_named(host)).is_some()
                && self.directory.with_address(address).is_empty()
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
    fn goes_in_a_circle(&self, transaction: &Transaction) -> bool {
        let mut targets = transaction.recipients.iter().flat_map(|recipient| &recipient.targets);
        targets.any(|target| matches!(target, Target::Remote(_)))
            && self.returns(transaction) > MAX_RETURNS
    }

    /// Builds the delivery plan. Mail for a user who has not been cut over goes to the old server,
    /// unless that server has sent it back. Such mail is delivered locally, so a forward that was
    /// set up there too early causes no loop.
    fn plan(&self, transaction: &Transaction) -> Plan {
        let returns = LazyCell::new(|| self.returns(transaction));
        Plan::of(transaction, |account, given| {
            let address = self.directory.not_switched(account)?;
            let is_own = self.directory.is_address_of(account, &given.to_string());
            // Mail for a group may return once, when a user on the old server forwards it to a
            // local group.
            (*returns < if is_own { 1 } else { MAX_RETURNS }).then_some(address)
        })
    }

    /// Drops the success DSN for mail that the old server has returned. To issue that DSN, the
    /// queue would resolve the address again and send the mail back there.
    fn settle_returned(&self, transaction: &mut Transaction) {
        let is_owed = |recipient: &Recipient| match recipient.targets[..] {
            [Target::Mailbox(only)] if recipient.notify & SUCCESS != 0 => {
                self.directory.not_switched(only).is_some()
            }
            _ => false,
        };
        if transaction.recipients.iter().any(is_owed) && self.returns(transaction) > 0 {
            let owed = transaction.recipients.iter_mut().filter(|recipient| is_owed(recipient));
            owed.for_each(|recipient| recipient.notify &= !SUCCESS);
        }
    }

    /// Returns how often the message has passed through this cluster before.
    fn returns(&self, transaction: &Transaction) -> usize {
        let header = Header::of(&transaction.message);
        let mut hosts: BTreeSet<String> =
            self.directory.nodes().into_iter().map(|node| node.host.to_lowercase()).collect();
        hosts.insert(self.host.to_lowercase());
        let ours =
            |field: &Field<'_>| taken_by(&header.text(field)).is_some_and(|by| hosts.contains(&by));
        header.all("Received").filter(ours).count()
    }

    /// Delivers a message that the server generated, without modifying it.
    pub(super) async fn deliver_own(&self, transaction: &Transaction) -> Reply {
        let delivery = DeliveryId(self.env.random.u128());
        let message = transaction.message.clone();
        let stores = self.stores.accepting(|| provenance(None, None, transaction));
        self.deliver(&stores, transaction, self.plan(transaction), delivery, message).await
    }

    async fn deliver(
        &self,
        stores: &Stores,
        transaction: &Transaction,
        mut plan: Plan,
        delivery: DeliveryId,
        message: Vec<u8>,
    ) -> Reply {
        if plan.len() > MAX_TARGETS {
            return Reply::TooManyRecipients;
        }
        let mut envelope = envelope(transaction, &message);
        // The leader of a spool may run a release that rejects long local parts.
        let long = |r: &RelayRecipient| {
            r.address.rsplit_once('@').is_some_and(|(local, _)| local.len() > OLD_LOCAL_PART)
        };
        if self.stores.level() < LONG_LOCAL_PARTS && plan.relay.iter().any(long) {
            return Reply::StoreUnavailable;
        }
        if self.stores.level() < LOOSE_DOTS {
            envelope.sender = quoted(&envelope.sender);
            plan.relay.iter_mut().for_each(|r| r.address = quoted(&r.address));
        }
        plan.is_meeting =
            posthouse_mime::has_calendar(&message) || posthouse_mime::has_winmail(&message);
        let message = Message(Bytes::from(message));
        let placing = Placing::of(&message.0);
        let stores = stores.patient(PATIENCE);
        let mut excluded = BTreeSet::new();
        let mut reply = Reply::StoreUnavailable;
        for _ in 0..MAX_ROUNDS {
            let Some(store) = self.choose(&plan, &excluded) else { return reply };
            let Some(share) = self.share(&plan, store) else { return reply };
            let nothing_relayed = share.relay.is_empty();
            let place = |recipient: LocalRecipient| {
                let folder = placing.folder(&self.directory, recipient.mailbox);
                Placed::plain(recipient, folder)
            };
            let request = Request::DeliverTo {
                delivery,
                envelope: envelope.clone(),
                local: share.local().into_iter().map(place).collect(),
                relay: share.relay,
                message: message.clone(),
            };
            match stores.request_in(store, request).await {
                Ok(Response::Accepted { .. }) => {
                    if let Some(history) = &self.history {
                        let of = (delivery, &envelope, self.env.clock.now());
                        history.note_lists(&self.directory, &placing, share.local.keys(), of);
                    }
                    return self.accepted(&plan, store);
                }
                Ok(Response::Refused(Refusal::NoSuchMailbox(_))) => {
                    let mailboxes = share.local.into_keys();
                    if let Err(error) = create_mailboxes(&stores, &self.directory, mailboxes).await
                    {
                        return unavailable(&error);
                    }
                }
                Ok(Response::Refused(Refusal::OverQuota(full))) => {
                    if !self.set_aside(&mut plan, &full) {
                        return Reply::MailboxFull;
                    }
                }
                Ok(Response::Refused(
                    Refusal::Moving(mailbox) | Refusal::Moved { mailbox, .. },
                )) => {
                    if !self.put_aside(&mut plan, mailbox) {
                        return Reply::StoreUnavailable;
                    }
                }
                Ok(other) => {
                    tracing::error!(target: "error", ?other, "the store refused a message");
                    return Reply::StoreUnavailable;
                }
                // Another store can be tried if the request certainly had no effect, or if it
                // covered only mailboxes, which deduplicate deliveries from any route.
                Err(error @ (StoreError::OutOfReach(_) | StoreError::Unavailable(_)))
                    if nothing_relayed || matches!(error, StoreError::OutOfReach(_)) =>
                {
                    reply = unavailable(&error);
                    excluded.insert(store);
                }
                Err(error) => return unavailable(&error),
            }
        }
        reply
    }

    /// Returns the reply for a message that `store` has accepted, which depends on whether the
    /// other stores involved are reachable.
    fn accepted(&self, plan: &Plan, store: GroupId) -> Reply {
        let mut others = plan.local.keys().map(|mailbox| self.stores.store_of(*mailbox));
        match others.any(|other| other != store && !self.stores.answers(other)) {
            true => Reply::AcceptedWaiting,
            false => Reply::Accepted,
        }
    }

    /// Chooses the store that accepts the message: the recipients' store if they share one, and
    /// otherwise a store that this node leads or can reach.
    fn choose(&self, plan: &Plan, excluded: &BTreeSet<GroupId>) -> Option<GroupId> {
        let targets: BTreeSet<GroupId> =
            plan.local.keys().map(|mailbox| self.stores.store_of(*mailbox)).collect();
        let one = targets.first().copied().filter(|_| targets.len() == 1);
        let (mut led, mut all) = (self.stores.led_here(), self.stores.all());
        // A retired store may be removed at any time, together with its archive.
        for retired in self.directory.stores().into_iter().filter(|store| store.retired) {
            let stays = |store: &GroupId| store.0 != retired.id.0 || targets.contains(store);
            led.retain(stays);
            all.retain(stays);
        }
        let answers = |store: &GroupId| self.stores.answers(*store);
        let in_order = one
            .filter(answers)
            .into_iter()
            .chain(led.iter().copied().filter(|store| targets.contains(store)))
            .chain(led.iter().copied())
            .chain(targets.iter().copied().filter(answers))
            .chain(all.iter().copied().filter(answers))
            .chain(all.iter().copied());
        in_order.into_iter().find(|store| !excluded.contains(store))
    }

    /// Returns the plan for `store`: its own mailboxes are delivered directly, and all other
    /// recipients are spooled. Returns `None` if a mailbox has no address under which it can be
    /// spooled.
    fn share(&self, plan: &Plan, store: GroupId) -> Option<Plan> {
        let mut share = Plan { local: BTreeMap::new(), ..plan.clone() };
        for (mailbox, asked) in &plan.local {
            // Sieve scripts run when the queue delivers the message.
            let at_once = !plan.is_meeting && !has_rules(&self.directory, AccountId(mailbox.0));
            if at_once && self.stores.store_of(*mailbox) == store && asked.shown == plan.shown {
                share.local.insert(*mailbox, asked.clone());
            } else {
                share.relay(self.spooled(*mailbox, asked)?);
            }
        }
        Some(share)
    }

    /// Converts all destinations into spool recipients.
    fn all_spooled(&self, mut plan: Plan) -> Result<Vec<RelayRecipient>, Reply> {
        if plan.len() > MAX_TARGETS {
            return Err(Reply::TooManyRecipients);
        }
        for (mailbox, asked) in std::mem::take(&mut plan.local) {
            plan.relay(self.spooled(mailbox, &asked).ok_or(Reply::StoreUnavailable)?);
        }
        if plan.relay.is_empty() { Err(Reply::NoReport) } else { Ok(plan.relay) }
    }

    /// Converts a mailbox into a spool recipient.
    fn spooled(&self, mailbox: MailboxId, asked: &Asked) -> Option<RelayRecipient> {
        let account = self.directory.account(AccountId(mailbox.0))?;
        let own = self.directory.address_of(&account);
        let named = if own.is_none() { NAMED } else { 0 };
        let address = own.or_else(|| {
            let domain = self.directory.domains().into_iter().find(|d| d.id == account.domain)?;
            Some(format!("{}@{}", account.id.0.simple(), domain.name))
        });
        let address = address.filter(|address| parse_remote(address).is_some())?;
        let settled = if self.directory.is_settled(account.id) { SETTLED } else { 0 };
        let notify = (asked.notify & !SUCCESS) | MAILBOX | settled | named;
        let original = asked.shown.as_ref().map(|shown| format!("rfc822;{shown}"));
        Some(RelayRecipient { address, original, notify })
    }

    /// Moves full mailboxes to the spool, so that one member's quota does not block mail to a
    /// group. They are retried until they have room or the message bounces. Returns `false` if no
    /// other recipient remains.
    fn set_aside(&self, plan: &mut Plan, full: &[MailboxId]) -> bool {
        let full: BTreeSet<&MailboxId> = full.iter().collect();
        if plan.relay.is_empty() && plan.local.keys().all(|mailbox| full.contains(mailbox)) {
            return false;
        }
        full.into_iter().all(|mailbox| self.put_aside(plan, *mailbox))
    }

    /// Moves a mailbox to the spool. Returns `false` if it has no address under which it can be
    /// spooled.
    fn put_aside(&self, plan: &mut Plan, mailbox: MailboxId) -> bool {
        let Some(asked) = plan.local.get(&mailbox) else { return true };
        let Some(recipient) = self.spooled(mailbox, asked) else { return false };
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
    Address::parse(address).map_or_else(|| address.to_owned(), |path| path.address.strict())
}

/// Returns the host in the `by` clause of a Received field, in lower case.
fn taken_by(received: &str) -> Option<String> {
    let mut words = received.split([' ', '\t']).filter(|word| !word.is_empty());
    words.find(|word| word.eq_ignore_ascii_case("by"))?;
    words.next().map(str::to_lowercase)
}

fn with(utf8: bool, peer: &Peer, signed_on: bool) -> &'static str {
    match (utf8, peer.extended, peer.tls.is_some(), signed_on) {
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
