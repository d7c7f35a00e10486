//! Reconciles the scheduling mail that a client composes itself with its sender's calendar.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_directory::Account;
use posthouse_groupware::{
    Calendar, calendar_text,
    global_object_id::unwrap_uid,
    imip,
    itip::{
        self, CalendarOwner,
        outgoing::{self, SendersCopy},
    },
};
use posthouse_store::{FolderUse, MailboxId, Object, RecoverableItem};

use crate::{CalendarError, CalendarService, NewContent, Update, modified};

/// Returns the sender's copy of a meeting after a message, or `None` if it stays the same.
type Record = fn(&Calendar<'_>, &Calendar<'_>, CalendarOwner<'_>) -> Option<Vec<u8>>;

/// The iTIP object of an email.
#[derive(Clone)]
struct MailedObject {
    text: Bytes,
    uid: String,
    /// The address on whose behalf the message is sent.
    author: Option<String>,
    is_cancellation: bool,
}

impl MailedObject {
    fn read(email: &[u8]) -> Option<Self> {
        let text = Bytes::from(calendar_text(email)?);
        let message = Calendar::parse(&text).ok()?;
        message.root().property("METHOD")?;
        let uid = unwrap_uid(&message.uid()?);
        let is_cancellation = message.root().has_value("METHOD", "CANCEL");
        Some(Self { text: text.clone(), uid, author: itip::author(&message), is_cancellation })
    }
}

impl CalendarService {
    /// Returns an email that `sender` is about to submit with the UID, the SEQUENCE and the files
    /// of the stored meeting. Returns `None` if it must be sent as it is.
    pub async fn correct_outgoing(
        self: &Arc<Self>,
        sender: &Arc<Account>,
        email: Bytes,
    ) -> Result<Option<Vec<u8>>, CalendarError> {
        let Some(mailed) = self.mailed_object(email.clone()).await? else { return Ok(None) };
        let found = self.find_mailed_event(sender, mailed.author.as_deref(), &mailed.uid).await?;
        let account = found.as_ref().map_or(sender.id, |(view, _)| view.owner);
        let removal = self.state.removals.find(sender.id, &mailed.uid);
        let mut removed = removal.map(|one| one.sequence);
        if found.is_none() && mailed.is_cancellation {
            removed = removed.max(self.deleted_sequence(sender, &mailed.uid).await?);
        }
        let zones =
            found.as_ref().map_or_else(|| self.zones.clone(), |(view, _)| self.time_zones(view));
        let object = found.map(|(_, object)| object);
        let previous_stamp = object.as_ref().map(modified).max(removal.map(|one| one.stamp));
        let correct = move |service: &Self| {
            let message = Calendar::parse(&mailed.text).ok()?;
            let stored =
                object.as_ref().and_then(|one| Calendar::parse(one.content.as_ref()?).ok());
            let copy = match (&stored, removed) {
                (Some(stored), _) => SendersCopy::Stored(stored),
                (None, Some(sequence)) => SendersCopy::Removed(sequence),
                (None, None) => SendersCopy::Unknown,
            };
            let seen: Vec<&Calendar<'_>> = stored.iter().chain([&message]).collect();
            let addresses = &service.addresses_in(account, &seen);
            let owner =
                CalendarOwner { addresses, zones: &zones, now: service.now(), previous_stamp };
            let corrected = outgoing::correct(&message, copy, owner)?;
            imip::replace_object(&email, &corrected)
        };
        self.compute(false, move |service| Ok(correct(service))).await
    }

    /// Records the response in an email with a REPLY in its sender's calendar, and sends nothing.
    pub async fn record_outgoing(
        self: &Arc<Self>,
        sender: &Arc<Account>,
        email: Bytes,
    ) -> Result<(), CalendarError> {
        self.record_mailed(sender, email, outgoing::record_reply).await
    }

    /// Raises the SEQUENCE of the organizer's copy to that of a mailed REQUEST, so that attendees
    /// accept the server's next update. The client must tolerate this change of its event.
    pub async fn adopt_outgoing_sequence(
        self: &Arc<Self>,
        sender: &Arc<Account>,
        email: Bytes,
    ) -> Result<(), CalendarError> {
        self.record_mailed(sender, email, outgoing::record_sequence).await
    }

    async fn mailed_object(
        self: &Arc<Self>,
        email: Bytes,
    ) -> Result<Option<MailedObject>, CalendarError> {
        self.compute(false, move |_| Ok(MailedObject::read(&email))).await
    }

    async fn record_mailed(
        self: &Arc<Self>,
        sender: &Arc<Account>,
        email: Bytes,
        record: Record,
    ) -> Result<(), CalendarError> {
        let Some(mailed) = self.mailed_object(email).await? else { return Ok(()) };
        let found = self.find_mailed_event(sender, mailed.author.as_deref(), &mailed.uid).await?;
        let Some((view, object)) = found else { return Ok(()) };
        let account = view.owner;
        let edit = |current: Object| {
            let text = mailed.text.clone();
            let zones = self.time_zones(&view);
            let change = move |service: &Self| {
                let message = Calendar::parse(&text)?;
                let stored = Calendar::parse(current.content.as_deref().unwrap_or_default())?;
                let addresses = &service.addresses_in(account, &[&message, &stored]);
                let owner = CalendarOwner {
                    addresses,
                    zones: &zones,
                    now: service.now(),
                    previous_stamp: None,
                };
                let changed = record(&message, &stored, owner);
                let store = |text| Update::Store(NewContent::new(text, false));
                Ok::<_, CalendarError>(changed.map_or(Update::Keep, store))
            };
            self.compute(false, change)
        };
        self.update(sender, &view, object, edit).await.map(drop)
    }

    /// Returns the SEQUENCE for the cancellation of a meeting among the recoverable items. It may
    /// have been deleted through another node.
    async fn deleted_sequence(
        self: &Arc<Self>,
        owner: &Account,
        uid: &str,
    ) -> Result<Option<i64>, CalendarError> {
        let is_event = |item: &RecoverableItem| item.from.purpose == FolderUse::Calendar;
        let read = |event: &Calendar<'_>| itip::cancel_sequence(event);
        let found = self.find_deleted(MailboxId(owner.id.0), uid, is_event, read).await?;
        Ok(found.map(|(_, sequence)| sequence))
    }
}
