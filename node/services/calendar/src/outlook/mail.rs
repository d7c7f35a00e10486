//! Reconciles the scheduling mail that Outlook submits with its sender's calendar.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_directory::Account;
use posthouse_groupware::{
    Calendar, calendar_text,
    itip::{self, CalendarOwner, outlook},
};
use posthouse_store::Object;

use crate::{CalendarError, CalendarService, NewContent, NotifyScope, Update};

/// An email with an iTIP message that Outlook has composed.
pub struct OutlookMail {
    service: Arc<CalendarService>,
    sender: Arc<Account>,
    /// The email as it must be sent.
    pub email: Bytes,
    text: Bytes,
    uid: String,
    method: String,
    /// The address on whose behalf the message is sent.
    author: Option<String>,
}

/// Decides what an iTIP message does to the sender's stored copy of the meeting.
type Effect = fn(&Calendar<'_>, &Calendar<'_>, CalendarOwner<'_>) -> Update;

impl CalendarService {
    /// Corrects an email that is about to be submitted, and applies an organizer's update before
    /// any recipient can reply to it. Returns `None` unless it is scheduling mail from Outlook.
    pub async fn prepare_outlook_mail(
        self: &Arc<Self>,
        sender: Arc<Account>,
        email: Bytes,
    ) -> Result<Option<OutlookMail>, CalendarError> {
        let Some(mut mail) = self.read_outlook_mail(&sender, email).await? else { return Ok(None) };
        if let Some(corrected) = self.correct_outgoing(&sender, mail.email.clone()).await? {
            mail = self.read_outlook_mail(&sender, corrected.into()).await?.unwrap_or(mail);
        }
        // The recipients need the corrected message even if the calendar cannot take the update.
        if mail.method == "REQUEST"
            && let Err(error) = mail.apply(store_update).await
        {
            tracing::info!(user = ?sender.name, %error, "mailed update not stored in the calendar");
        }
        Ok(Some(mail))
    }

    async fn read_outlook_mail(
        self: &Arc<Self>,
        sender: &Arc<Account>,
        email: Bytes,
    ) -> Result<Option<OutlookMail>, CalendarError> {
        let service = self.clone();
        let sender = sender.clone();
        let read = move || {
            let text = Bytes::from(calendar_text(&email)?);
            let message = Calendar::parse(&text).ok().filter(outlook::is_from_outlook)?;
            let method = message.root().text("METHOD")?.trim().to_ascii_uppercase();
            let uid = message.uid()?;
            let author = itip::author(&message);
            Some(OutlookMail { service, sender, email, text: text.clone(), uid, method, author })
        };
        self.compute(false, move |_| Ok(read())).await
    }
}

impl OutlookMail {
    /// Records a reply in the sender's calendar, once the email has been accepted.
    pub async fn record(&self) -> Result<(), CalendarError> {
        if self.method != "REPLY" {
            return Ok(());
        }
        self.service.record_outgoing(&self.sender, self.email.clone()).await?;
        self.apply(remove_if_declined).await
    }

    async fn apply(&self, effect: Effect) -> Result<(), CalendarError> {
        let found = self.service.find_mailed_event(&self.sender, self.author.as_deref(), &self.uid);
        let Some((view, object)) = found.await? else { return Ok(()) };
        let edit = |current: Object| {
            let text = self.text.clone();
            let account = view.owner;
            let zones = self.service.time_zones(&view);
            self.service.compute(false, move |service: &CalendarService| {
                let message = Calendar::parse(&text)?;
                let stored = Calendar::parse(current.content.as_deref().unwrap_or_default())?;
                let addresses = &service.addresses_in(account, &[&message, &stored]);
                let now = service.now();
                let owner = CalendarOwner { addresses, zones: &zones, now, previous_stamp: None };
                Ok::<_, CalendarError>(effect(&message, &stored, owner))
            })
        };
        self.service.update(&self.sender, &view, object, edit).await.map(drop)
    }
}

fn store_update(request: &Calendar<'_>, stored: &Calendar<'_>, owner: CalendarOwner<'_>) -> Update {
    let updated = outlook::with_mailed_update(request, stored, owner);
    updated.map_or(Update::Keep, |text| Update::Store(NewContent::new(text, false)))
}

/// Outlook deletes a meeting that its user declines. The add-in would bring it back if the stored
/// copy had changed instead.
fn remove_if_declined(
    reply: &Calendar<'_>,
    stored: &Calendar<'_>,
    owner: CalendarOwner<'_>,
) -> Update {
    match outlook::is_declined(reply, owner.addresses)
        && outlook::is_declined(stored, owner.addresses)
    {
        true => Update::Remove(NotifyScope::Nobody),
        false => Update::Keep,
    }
}
