//! Keeps the scheduling messages that arrive before their event is in the calendar.
//!
//! A phone or Outlook mails its invitations itself, so a reply can precede the stored meeting. An
//! invitation from a stranger is added by the user, who may delete the mail before an update arrives.

use std::{sync::Arc, time::Duration};

use posthouse_directory::{AccountId, Actor, Change, DocumentSpace, Feature};
use posthouse_documents::{ConditionalWrite, MailboxDocuments};
use posthouse_store::{CallError, DeliveryId, DocumentKeys, MailboxId, ModSeq};
use serde::{Deserialize, Serialize};

use super::{Invitation, ItipReceiver, MessageOrigin, MtaHooks};
use crate::{CalendarError, CalendarService};

const REPLY_RETENTION: Duration = Duration::from_hours(7 * 24);
const INVITATION_RETENTION: Duration = Duration::from_hours(400 * 24);
/// Applying a reply needs the MTA only to recognise the members of a mailing list.
const WITHOUT_MTA: MtaHooks = MtaHooks {
    is_known_correspondent: |_, _| false,
    is_list_member: |_, _, _| false,
    derive_id: |_| DeliveryId(0),
    read_invitation: |_| None,
};

/// An iTIP message from an internal or an authenticated sender.
#[derive(Serialize, Deserialize)]
pub struct KeptMessage {
    text: String,
    from: String,
    is_internal: bool,
}

/// A kept message, with the key and the modseq of its document.
pub(super) struct Kept {
    key: Vec<u8>,
    pub(super) modseq: ModSeq,
    pub(super) message: Invitation,
}

fn extended(key: &[u8], text: &str) -> Vec<u8> {
    [key, &blake3::hash(text.as_bytes()).as_bytes()[..16]].concat()
}

/// Returns the messages about one event.
pub(super) async fn load(
    documents: MailboxDocuments<'_>,
    space: DocumentSpace,
    uid: &str,
) -> Result<Vec<Kept>, CalendarError> {
    let keys = DocumentKeys::Prefix(extended(documents.owner().0.as_bytes(), uid));
    let found = documents.select(space, keys).await?;
    let all = found.iter().filter_map(|(key, stored)| {
        let KeptMessage { text, from, is_internal } = serde_json::from_str(&stored.text).ok()?;
        let origin = MessageOrigin { from, sender: None, is_internal, is_authenticated: true };
        Some(Kept {
            key: key.clone(),
            modseq: stored.version,
            message: Invitation::parse(text, origin).ok()?,
        })
    });
    Ok(all.collect())
}

impl ItipReceiver {
    /// Keeps a reply to a meeting of `owner` that the calendar lacks. Returns whether it did.
    pub(super) async fn keep_early_reply(
        &self,
        owner: AccountId,
        reply: &Invitation,
    ) -> Result<bool, CalendarError> {
        let own = self.directory.own_addresses_among(owner, reply.organizer.iter().cloned());
        match reply.organizer.as_ref().is_some_and(|organizer| own.contains(organizer)) {
            true => self.keep(owner, reply, (DocumentSpace::EarlyReply, REPLY_RETENTION)).await,
            false => Ok(false),
        }
    }

    /// Keeps an invitation that is the only proof that its sender may change the event.
    pub(super) async fn keep_open_invitation(
        &self,
        owner: AccountId,
        invitation: &Invitation,
    ) -> Result<(), CalendarError> {
        let is_from_organizer = invitation.organizer.as_ref() == Some(&invitation.address);
        if invitation.is_scheduling && !invitation.is_reply && !is_from_organizer {
            self.keep(owner, invitation, (DocumentSpace::OpenInvitation, INVITATION_RETENTION))
                .await?;
        }
        Ok(())
    }

    /// Returns false if the message is too large, or the space is full.
    async fn keep(
        &self,
        owner: AccountId,
        message: &Invitation,
        (space, retention): (DocumentSpace, Duration),
    ) -> Result<bool, CalendarError> {
        if !self.directory.supports(Feature::KeptSchedulingMessages) {
            return Ok(false);
        }
        let (text, from) = (message.text().to_owned(), message.address.clone());
        let value = serde_json::json!(KeptMessage { text, from, is_internal: message.is_internal })
            .to_string();
        let write = ConditionalWrite {
            space,
            key: extended(&extended(owner.0.as_bytes(), &message.uid), &value),
            version: 0,
            value: Some(value),
            expires: Some(self.env.clock.now().after(retention)),
        };
        match MailboxDocuments::new(&self.directory, &self.stores, owner).write_if(write).await {
            Err(CallError::Refused(refusal)) if !refusal.is_transient() => Ok(false),
            written => Ok(written.map(|_| true)?),
        }
    }
}

impl CalendarService {
    /// Applies the replies that were kept for a meeting which has just been stored.
    pub(crate) async fn apply_early_replies(
        &self,
        owner: AccountId,
        uid: &str,
    ) -> Result<(), CalendarError> {
        let Self { directory, stores, env, host, .. } = self;
        let (documents, space) =
            (MailboxDocuments::new(directory, stores, owner), DocumentSpace::EarlyReply);
        for Kept { key, message, .. } in load(documents, space, uid).await? {
            ItipReceiver::new(
                directory.clone(),
                stores.clone(),
                env.clone(),
                host.clone(),
                WITHOUT_MTA,
            )
            .with_zones(self.zones.clone())
            .apply_to_calendar(MailboxId(owner.0), &Arc::new(message), false)
            .await?;
            let removal = Change::PutDocument { space, key, value: None };
            documents.change(Actor::System("scheduling".into()), removal).await?;
        }
        Ok(())
    }
}
