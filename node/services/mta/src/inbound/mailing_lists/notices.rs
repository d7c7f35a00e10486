//! Sends the automatic messages of a list, and limits how many of them external senders cause.

use std::time::Duration;

use posthouse_directory::Change;
use posthouse_store::{
    Envelope, Message, NewDelivery, RelayRecipient,
    directive::{MailOrigin, MailOriginKind},
};

use super::{
    List, ListError, MailingLists, Result, Trigger, incoming::Incoming, list::postmaster_of,
    rewrite::LOOP_FIELD,
};
use crate::{
    mail_flow::screened,
    message::{Notification, strip_delivery_fields, with_sensitivity},
    notices::Text,
};

pub(super) const DAY: Duration = Duration::from_secs(24 * 3600);
const COUNTER_SPACE: &str = "list counter";

/// The daily limits on replies to commands: for one address and list, one address, and one list.
const REPLIES_PER_MEMBERSHIP: usize = 3;
const REPLIES_PER_ADDRESS: usize = 20;
const REPLIES_PER_LIST: usize = 500;
/// The daily limit on notices of one kind to the moderators of a list.
const MODERATOR_NOTICES: usize = 50;

/// A limit on the events of one kind in a UTC day, which all nodes share.
pub(super) struct DailyLimit {
    key: Vec<u8>,
    /// Eight bytes for each counted event, by which a repeated event is recognised.
    events: Vec<u8>,
    max: usize,
}

impl DailyLimit {
    pub(super) fn new(list: &List, scope: &str, max: usize) -> Self {
        let key = blake3::hash(format!("{} {scope}", today(list)).as_bytes()).as_bytes().to_vec();
        let events = list.directory.ephemeral(COUNTER_SPACE, &key);
        Self { key, events: events.map(|events| events.to_vec()).unwrap_or_default(), max }
    }

    pub(super) fn is_reached(&self) -> bool {
        self.events.len() / 8 >= self.max
    }
}

pub(super) fn today(list: &List) -> u64 {
    list.directory.environment().clock.now().seconds() / DAY.as_secs()
}

/// An automatic message. `{list}` in its texts stands for the address of the list.
pub(super) struct Notice<'a> {
    pub(super) subject: Text,
    pub(super) text: Text,
    pub(super) values: &'a [(&'a str, &'a str)],
    /// The token of the request that a reply confirms.
    pub(super) token: Option<&'a str>,
    is_private: bool,
    /// Follows the subject, so that requests of one kind can be told apart.
    topic: &'a str,
}

impl<'a> Notice<'a> {
    pub(super) fn new(subject: Text, text: Text, values: &'a [(&'a str, &'a str)]) -> Self {
        Self { subject, text, values, token: None, is_private: false, topic: "" }
    }

    /// Makes the notice private if the post that it quotes is.
    pub(super) fn quoting(self, post: &[u8]) -> Self {
        Self { is_private: posthouse_mime::privacy::is_private(post), ..self }
    }

    pub(super) fn about(self, topic: &'a str) -> Self {
        Self { topic, ..self }
    }

    pub(super) fn confirming(self, token: &'a str) -> Self {
        Self { token: Some(token), ..self }
    }
}

impl MailingLists {
    /// Counts an event against all limits. Returns `false`, and counts nothing, if one is reached.
    pub(super) async fn count<const N: usize>(
        &self,
        trigger: Trigger,
        limits: impl FnOnce() -> [DailyLimit; N],
    ) -> Result<bool> {
        let _counting = self.counting.lock().await;
        let (limits, event) = (limits(), (trigger.delivery.0 as u64).to_be_bytes());
        if limits.iter().all(|limit| limit.events.as_chunks::<8>().0.contains(&event)) {
            return Ok(true);
        }
        if limits.iter().any(DailyLimit::is_reached) {
            return Ok(false);
        }
        let expires = self.mta.env.clock.now().after(DAY);
        let changes = limits.map(|limit| Change::PutEphemeral {
            space: COUNTER_SPACE.to_owned(),
            key: limit.key,
            value: Some([&limit.events[..], &event].concat()),
            expires,
            only_new: false,
        });
        self.change(changes.into()).await.map(|()| true)
    }

    /// Counts a reply to an address that anybody can have named, and returns whether it may be sent.
    pub(super) async fn may_reply(&self, list: &List, trigger: Trigger, to: &str) -> Result<bool> {
        // Requests for other addresses must not keep members from unsubscribing.
        let audience = if list.status(to).is_some() { " members" } else { "" };
        // Subaddresses reach the same mailbox, so they share its limits.
        let (local, host) = to.rsplit_once('@').unwrap_or_default();
        let to = format!("{}@{host}", local.split('+').next().unwrap_or_default());
        let limit = |scope: String, max| DailyLimit::new(list, &format!("reply {scope}"), max);
        let limits = || {
            [
                limit(format!("{} {to}", list.id.0), REPLIES_PER_MEMBERSHIP),
                limit(to.clone(), REPLIES_PER_ADDRESS),
                limit(format!("{}{audience}", list.id.0), REPLIES_PER_LIST),
            ]
        };
        self.count(trigger, limits).await
    }

    /// Sends a notice with the null sender, so that it causes neither a bounce nor a reply.
    pub(super) async fn send(
        &self,
        list: &List,
        trigger: Trigger,
        to: &[String],
        notice: Notice<'_>,
    ) -> Result<()> {
        let trigger = trigger.derive(notice.text.key());
        let address = |suffix| {
            list.service_address(&format!("{suffix}+{}", notice.token.unwrap_or_default()))
        };
        let url = format!("{}/list-link#{}", (self.public_url)(), notice.token.unwrap_or_default());
        let (texts, reject) = (list.texts(), address("reject"));
        let common = [("list", list.address.as_str()), ("url", &url), ("reject", &reject)];
        let values = [&common, notice.values].concat();
        let owner = list.service_address("owner");
        let mut subject = texts.format(notice.subject, &values);
        if !notice.topic.is_empty() {
            subject = format!("{subject}: {}", notice.topic);
        }
        let message = Notification {
            host: &self.mta.host,
            id: trigger.delivery.0,
            at: self.mta.env.clock.now(),
            from: &owner,
            to: if let [only] = to { only } else { &owner },
            subject: &subject,
            text: &texts.format(notice.text, &values),
        }
        .build();
        let message = with_sensitivity(message, notice.is_private);
        let reply_to = notice.token.map(|_| format!("Reply-To: <{}>\r\n", address("confirm")));
        let fields = format!(
            "Return-Path: <>\r\nX-Auto-Response-Suppress: All\r\n{}",
            reply_to.unwrap_or_default()
        );
        let envelope = Envelope {
            sender: String::new(),
            envelope_id: None,
            return_full: false,
            eight_bit: true,
            utf8: to.iter().any(|address| !address.is_ascii()),
        };
        let message = [fields.as_bytes(), strip_delivery_fields(&message)].concat();
        self.spool(trigger, envelope, without_dsn(to), message).await
    }

    /// Sends a notice to the moderators, unless they have had too many of its kind today.
    pub(super) async fn notify_moderators(
        &self,
        list: &List,
        trigger: Trigger,
        notice: Notice<'_>,
    ) -> Result<()> {
        let scope = format!("{} {}", notice.text.key(), list.id.0);
        if self.count(trigger, || [DailyLimit::new(list, &scope, MODERATOR_NOTICES)]).await? {
            self.send(list, trigger, &list.moderators(), notice).await?;
        }
        Ok(())
    }

    pub(super) async fn send_help(
        &self,
        list: &List,
        trigger: Trigger,
        to: &str,
    ) -> Result<String> {
        if !self.may_reply(list, trigger, to).await? {
            return Err(ListError::Ignored("the daily limit on replies is reached"));
        }
        let [subscribe, unsubscribe, owner] =
            ["subscribe", "unsubscribe", "owner"].map(|suffix| list.service_address(suffix));
        let values = [("subscribe", &*subscribe), ("unsubscribe", &unsubscribe), ("owner", &owner)];
        let notice = Notice::new(Text::ListHelpSubject, Text::ListHelp, &values);
        self.send(list, trigger, &[to.to_owned()], notice).await?;
        Ok("sent the help text".to_owned())
    }

    pub(super) async fn forward_to_moderators(
        &self,
        list: &List,
        trigger: Trigger,
        mail: &Incoming<'_>,
    ) -> Result<String> {
        let owner = list.service_address("owner");
        if mail.has_passed(&owner) {
            return Err(ListError::Ignored("it has already forwarded it"));
        }
        let mut moderators = list.moderators();
        if mail.is_spam(list) {
            moderators.retain(|address| list.directory.resolve(address).local_domain);
        }
        let addresses = moderators.clone();
        let rules = self.mta.list_member_rules(list, mail, |_| Ok(addresses)).await?;
        // A DSN would disclose the moderators' addresses.
        let mut permitted = self.mta.list_recipients(&moderators, mail, &rules.for_members, 0)?;
        if permitted.is_empty() {
            permitted = without_dsn(&[postmaster_of(&list.address)]);
        }
        self.forward(trigger, mail, &owner, permitted).await?;
        Ok("forwarded it to the moderators".to_owned())
    }

    /// Forwards a message, and records that it has passed through the address `via`.
    pub(super) async fn forward(
        &self,
        trigger: Trigger,
        mail: &Incoming<'_>,
        via: &str,
        to: Vec<RelayRecipient>,
    ) -> Result<()> {
        let fields = format!("Return-Path: <{}>\r\n{LOOP_FIELD}: {via}\r\n", mail.envelope.sender);
        let message = [fields.as_bytes(), strip_delivery_fields(&mail.message.0)].concat();
        let via = Some(via.to_owned());
        let origin = MailOrigin { kind: MailOriginKind::Forward, author: None, via };
        let relay = screened(&self.mta.directory, origin, to);
        self.spool(trigger, mail.envelope.clone(), relay, message).await
    }

    async fn spool(
        &self,
        Trigger { store, delivery }: Trigger,
        envelope: Envelope,
        relay: Vec<RelayRecipient>,
        message: Vec<u8>,
    ) -> Result<()> {
        let message = Message(message.into());
        let new = NewDelivery { delivery, envelope, local: vec![], relay, message };
        Ok(self.stores().in_store(store).deliver_once(new).await?)
    }
}

/// A DSN would disclose the moderators' addresses, so none is requested.
pub(super) fn without_dsn(to: &[String]) -> Vec<RelayRecipient> {
    let recipient = |address| RelayRecipient::new(address, None, 0);
    to.iter().cloned().map(recipient).collect()
}
