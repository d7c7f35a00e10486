//! Removes the events that invitations have put into calendars. No reply is sent.

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Actor, Change, RemovedEvent};
use posthouse_groupware::{Calendar, calendar_text, global_object_id::unwrap_uid, itip};
use posthouse_store::{
    BodyHash, FolderUse, MailboxId, Object, ObjectFolder, ObjectSelector, Precondition,
    RecoverableScope, StoreError,
};

use super::{
    copies::{CopySearch, unless_purged},
    recognition::event_key,
};
use crate::RetentionError;

/// A message with an iTIP REQUEST.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(super) struct Invitation {
    log_id: String,
    uid: String,
    organizer: String,
    /// The [`itip::cancel_sequence`].
    sequence: i64,
}

impl Invitation {
    fn parse(message: &[u8], log_id: String) -> Option<Self> {
        let text = calendar_text(message)?;
        let request = Calendar::parse(text.as_bytes()).ok()?;
        request.root().has_value("METHOD", "REQUEST").then_some(())?;
        let (uid, organizer) = (request.uid()?, itip::organizer(&request)?);
        Some(Self { log_id, uid, organizer, sequence: itip::cancel_sequence(&request) })
    }

    /// Returns whether an object is the event of this invitation. Anyone can send a message with
    /// the UID of another meeting, which the calendar has then ignored.
    fn describes(&self, object: &[u8]) -> bool {
        Calendar::parse(object).is_ok_and(|event| {
            event.uid().is_some_and(|uid| unwrap_uid(&uid) == unwrap_uid(&self.uid))
                && itip::organizer(&event).as_ref() == Some(&self.organizer)
                && itip::cancel_sequence(&event) >= self.sequence
        })
    }
}

pub(super) fn holds_events(purpose: FolderUse) -> bool {
    matches!(purpose, FolderUse::Calendar | FolderUse::Tasks)
}

impl CopySearch<'_> {
    /// Returns the invitations among the copies in a mailbox, except those to its owner's meetings.
    pub(super) async fn invitations_among(
        &self,
        mailbox: MailboxId,
        copies: Vec<BodyHash>,
    ) -> Result<Vec<Invitation>, RetentionError> {
        let mut found = Vec::new();
        if !self.restricts {
            return Ok(found);
        }
        for body in copies {
            let Some(invitation) = self.invitation(mailbox, body).await? else { continue };
            let organizer = std::iter::once(invitation.organizer.clone());
            let own = self.directory.own_addresses_among(AccountId(mailbox.0), organizer);
            if !own.contains(&invitation.organizer) && !found.contains(&invitation) {
                found.push(invitation);
            }
        }
        Ok(found)
    }

    async fn invitation(
        &self,
        mailbox: MailboxId,
        body: BodyHash,
    ) -> Result<Option<Invitation>, RetentionError> {
        let known = self.invitations.lock().get(&body).cloned();
        if let Some(invitation) = known {
            return Ok(invitation);
        }
        let Some(message) = unless_purged(self.stores.mailbox(mailbox).body(body).await)? else {
            return Ok(None);
        };
        let log_id = self.log_id_of(&message);
        let parse = move || Invitation::parse(&message, log_id?);
        let parsed = self.directory.environment().blocking(parse).await;
        let invitation = parsed.map_err(StoreError::Unavailable)?;
        self.invitations.lock().insert(body, invitation.clone());
        Ok(invitation)
    }

    /// Returns the events of an invitation with their calendars, or `None` if its UID belongs to
    /// another meeting in this mailbox.
    pub(super) async fn events_of(
        &self,
        mailbox: MailboxId,
        invitation: &Invitation,
    ) -> Result<Option<Vec<(ObjectFolder, Object)>>, RetentionError> {
        let client = self.stores.mailbox(mailbox);
        let mut uids = vec![invitation.uid.clone(), unwrap_uid(&invitation.uid)];
        uids.dedup();
        let (mut events, mut is_taken) = (Vec::new(), false);
        for folder in client.object_folders(None).await? {
            if !holds_events(folder.purpose) || folder.is_managed() {
                continue;
            }
            for uid in &uids {
                let selector = ObjectSelector::Uid(uid.clone());
                for object in client.objects(folder.id, selector, true).await? {
                    match invitation.describes(object.content.as_deref().unwrap_or_default()) {
                        true => events.push((folder.clone(), object)),
                        false => is_taken = true,
                    }
                }
            }
        }
        Ok((!events.is_empty() || !is_taken).then_some(events))
    }

    /// Deletes the event of an invitation, restricts its deleted versions, and returns the number of
    /// deleted objects.
    pub(super) async fn remove_event(
        &self,
        mailbox: MailboxId,
        invitation: &Invitation,
    ) -> Result<u64, RetentionError> {
        let client = self.stores.mailbox(mailbox);
        let Some(events) = self.events_of(mailbox, invitation).await? else { return Ok(0) };
        let stored = events.iter().map(|(_, object)| object.changed).max();
        self.record_event(mailbox, invitation, stored).await?;
        for (folder, object) in &events {
            let unchanged = Precondition::Body(object.body);
            client.remove_object(folder.id, &object.row.name, unchanged, Vec::new()).await?;
        }
        let mut deleted = Vec::new();
        for item in self.recently_deleted(mailbox, RecoverableScope::Ordinary).await? {
            if holds_events(item.from.purpose)
                && let Some(object) = unless_purged(client.body(item.body).await)?
                && invitation.describes(&object)
            {
                deleted.push(item.id);
            }
        }
        client.set_restricted(&deleted, true).await?;
        Ok(events.len() as u64)
    }

    /// Records the removal of the event that was stored at this time. It is recorded even if the
    /// event is gone already, because a backup may have it.
    async fn record_event(
        &self,
        mailbox: MailboxId,
        invitation: &Invitation,
        stored: Option<Timestamp>,
    ) -> Result<(), RetentionError> {
        let key = event_key(mailbox, &invitation.uid);
        let mut event: RemovedEvent = self.directory.get(key)?.unwrap_or_default();
        if !event.log_ids.insert(invitation.log_id.clone()) && stored.is_none() {
            return Ok(());
        }
        event.at = self.directory.clock_status().stamp().0.max(stored.map_or(0, |at| at.0));
        let actor = Actor::System("message removal".into());
        Ok(self.directory.change(actor, Change::put(key, &event)).await?)
    }
}
