//! Responds to an invitation in a mail folder, or to a meeting in a calendar.

mod sent_comment;

use std::sync::Arc;

use posthouse_calendar::{
    CalendarError, CalendarService, NewContent, Update, WriteTarget, are_cheap, with_addresses_of,
};
use posthouse_directory::{Account, AccountId};
use posthouse_exchange::{
    appointment::Appointment,
    meeting::{self, MeetingMessage},
};
use posthouse_groupware::{
    Calendar,
    attachment::calendar_with_files,
    itip::{ParticipationStatus, outgoing},
};
use posthouse_mailbox::MailboxView;
use posthouse_store::{FolderUse, Item, Object, ObjectId, ObjectSelector, Uid};

use self::sent_comment::SentComment;
use crate::{
    Class, ItemError, ItemSession, MailFolder, ObjectFolder, Result, mail,
    objects::OwnerContext,
    send::{SentCopy, save_meeting_copies},
};

/// The item by which a client names a meeting.
#[derive(Clone, Copy)]
pub enum Meeting<'a> {
    Invitation(&'a MailFolder, Uid),
    Event(&'a ObjectFolder, ObjectId),
}

type FindStart = dyn Fn(&Appointment) -> Result<i64> + Send + Sync;

/// Selects one occurrence of a series.
#[derive(Clone)]
pub struct Occurrence(Arc<FindStart>);

impl Occurrence {
    pub fn at(original_start: i64) -> Self {
        Self::by(move |_| Ok(original_start))
    }

    /// `find` returns the original start, given the stored series.
    pub fn by(find: impl Fn(&Appointment) -> Result<i64> + Send + Sync + 'static) -> Self {
        Self(Arc::new(find))
    }
}

/// A user's response to a meeting.
#[derive(Clone)]
pub struct Answer {
    pub response: ParticipationStatus,
    /// Limits the response to one occurrence, if the calendar has the meeting.
    pub occurrence: Option<Occurrence>,
    /// Whether the server sends the reply to the organizer.
    pub sends_reply: bool,
    /// The user's note in that reply.
    pub comment: Option<String>,
}

impl Answer {
    /// Returns the user's copy of the meeting with this response.
    pub fn apply(
        &self,
        context: &OwnerContext,
        stored: Option<&[u8]>,
        invitation: Option<&str>,
    ) -> Result<Vec<u8>> {
        let context = context.model();
        let (content, occurrence) = match (invitation, stored, &self.occurrence) {
            (_, Some(stored), Some(Occurrence(find))) => {
                let occurrence = Some(find(&Appointment::read(stored, context)?)?);
                (meeting::respond(stored, self.response, occurrence, context)?, occurrence)
            }
            (Some(text), _, _) => (
                meeting::respond_to_invitation(text.as_bytes(), stored, self.response, context)?,
                MeetingMessage::read(text.as_bytes(), context).and_then(|one| one.occurrence),
            ),
            (None, stored, _) => {
                let stored = stored.ok_or(ItemError::NoSuchItem)?;
                (meeting::respond(stored, self.response, None, context)?, None)
            }
        };
        let Some(comment) = self.comment.as_deref().filter(|_| self.sends_reply) else {
            return Ok(content);
        };
        let sent = SentComment::new(self.response, occurrence, comment);
        if stored == Some(&content) && sent.is_recorded_in(&content) {
            return Ok(content);
        }
        Ok(sent.record_in(&meeting::with_comment(&content, comment, occurrence, context)?))
    }
}

/// The meeting that a request concerns.
pub struct Target {
    pub calendar: ObjectFolder,
    /// The user's copy of the meeting, if the calendar has one.
    pub stored: Option<Object>,
    /// The iTIP message, if the request names a message.
    pub invitation: Option<String>,
}

/// Records a response, and returns the calendar and the id of the meeting.
pub async fn respond(
    session: &ItemSession,
    meeting: Meeting<'_>,
    answer: &Answer,
) -> Result<(ObjectFolder, ObjectId)> {
    respond_to(session, find(session, meeting).await?, answer).await
}

/// Like [`respond`], for a meeting that has been looked up.
pub async fn respond_to(
    session: &ItemSession,
    target: Target,
    answer: &Answer,
) -> Result<(ObjectFolder, ObjectId)> {
    respond_with_copy(session, target, answer, SentCopy::None).await
}

/// Like [`respond_to`], and saves a copy of the reply.
pub async fn respond_with_copy(
    session: &ItemSession,
    Target { calendar, stored, invitation }: Target,
    answer: &Answer,
    copy: SentCopy<'_>,
) -> Result<(ObjectFolder, ObjectId)> {
    let was_stored = stored.is_some();
    let target = match stored {
        Some(object) => WriteTarget::existing(object),
        // Delivery may store the meeting at the same time.
        None => WriteTarget::new_or_same_uid(&calendar.view),
    };
    let edit = |current: Option<Object>| {
        let has_left = was_stored && current.is_none();
        let target =
            Target { calendar: calendar.clone(), stored: current, invitation: invitation.clone() };
        async move {
            // The meeting may be in another calendar now, so storing it here could duplicate it.
            if has_left {
                return Err(CalendarError::contended().into());
            }
            Ok::<_, ItemError>((with_response(session, target, answer).await?, ()))
        }
    };
    let service = &session.service.calendar;
    let (written, ()) = service.write(session.account(), &calendar.view, target, edit).await?;
    save_meeting_copies(session, written.sent, copy).await;
    Ok((calendar, written.id))
}

/// Looks up a meeting. If no calendar has the meeting of an invitation, the target is the default one.
pub async fn find(session: &ItemSession, meeting: Meeting<'_>) -> Result<Target> {
    match meeting {
        Meeting::Invitation(folder, uid) => find_by_invitation(session, folder, uid).await,
        Meeting::Event(calendar, id) if calendar.class() == Class::Calendar => {
            let stored = Some(calendar.object(session, id).await?);
            Ok(Target { calendar: calendar.clone(), stored, invitation: None })
        }
        Meeting::Event(..) => Err(ItemError::NoSuchItem),
    }
}

/// Returns the account whose calendar an iTIP message in `folder` concerns. For a delegate's copy,
/// this is not the owner of the folder.
pub async fn addressee(
    session: &ItemSession,
    folder: &MailFolder,
    itip: &str,
) -> Result<Arc<Account>> {
    let recipient = &folder.view.owner;
    if folder.folder.purpose == FolderUse::Sent {
        return Ok(recipient.clone());
    }
    let service = &session.service.calendar;
    let owner = service.received_for(session.account().id, recipient, itip.as_bytes()).await?;
    Ok(owner.unwrap_or_else(|| recipient.clone()))
}

/// Like [`addressee`], for displaying a message. The failure of another account's store must not
/// stop the synchronisation of the folder.
pub async fn displayed_addressee(
    session: &ItemSession,
    folder: &MailFolder,
    itip: &str,
) -> Arc<Account> {
    addressee(session, folder, itip).await.unwrap_or_else(|_| folder.view.owner.clone())
}

fn open_mailbox(session: &ItemSession, owner: AccountId) -> Result<MailboxView> {
    let user = session.account();
    match owner == user.id {
        true => Ok(MailboxView::for_owner(user.clone())),
        false => {
            MailboxView::shared(&session.service.directory, user.id, owner).ok_or(ItemError::Denied)
        }
    }
}

/// Returns the iTIP text of a message with the present addresses of its participants.
pub async fn readdressed(session: &ItemSession, message: &Item, itip: String) -> Result<String> {
    let text = session.service.calendar.readdress_message(itip.into(), message.received).await?;
    Ok(String::from_utf8_lossy(&text).into_owned())
}

/// Finds the meeting in the calendars of the invitation's addressee.
async fn find_by_invitation(
    session: &ItemSession,
    folder: &MailFolder,
    uid: Uid,
) -> Result<Target> {
    let item = folder.item(session, uid).await?;
    let message = mail::read(session, folder, &item).await?;
    let read = move |_: &_| {
        let text = calendar_with_files(&message).ok_or(ItemError::NoSuchItem)?;
        let uid = Calendar::parse(text.as_bytes()).ok().and_then(|calendar| calendar.uid());
        Ok::<_, ItemError>((uid.ok_or(ItemError::NoSuchItem)?, text))
    };
    let (uid, text) = session.service.calendar.compute(false, read).await?;
    let text = readdressed(session, &item, text).await?;
    let mailbox = open_mailbox(session, addressee(session, folder, &text).await?.id)?;
    let invitation = Some(text);
    let mut calendars = session.object_folders(&mailbox).await?;
    calendars.retain(|one| one.view.folder.is_ordinary_calendar());
    for calendar in &calendars {
        if let Some(stored) =
            calendar.objects(session, ObjectSelector::Uid(uid.clone()), true).await?.pop()
        {
            return Ok(Target { calendar: calendar.clone(), stored: Some(stored), invitation });
        }
    }
    let calendar =
        calendars.into_iter().find(|one| one.view.is_default).ok_or(ItemError::NoSuchFolder)?;
    Ok(Target { calendar, stored: None, invitation })
}

/// Returns the update that records a response.
async fn with_response(session: &ItemSession, target: Target, answer: &Answer) -> Result<Update> {
    let Target { calendar, stored, invitation } = target;
    let service = &session.service.calendar;
    let mut context = OwnerContext::new(session, &calendar);
    let content = stored.as_ref().and_then(|object| object.content.clone());
    let (is_cheap, request) = (invitation.is_none() && are_cheap(&stored), answer.clone());
    let owner = calendar.view.owner;
    let change = move |service: &CalendarService| {
        // The meeting may name the user by an alias or a subaddress.
        let text = content.as_deref().or(invitation.as_deref().map(str::as_bytes));
        let meeting =
            Calendar::parse(text.unwrap_or_default()).map_err(|_| ItemError::NoSuchItem)?;
        context.owner_addresses.extend(service.addresses_in(owner, &[&meeting]));
        let aligned = invitation.as_deref().and_then(|text| {
            let message = Calendar::parse(text.as_bytes()).ok()?;
            String::from_utf8(with_addresses_of(&service.directory, &message, &meeting)?).ok()
        });
        let invitation = aligned.as_deref().or(invitation.as_deref());
        let text = request.apply(&context, content.as_deref(), invitation)?;
        // A response that was first stored without a reply can be sent later.
        let copy = Calendar::parse(&text).map_err(CalendarError::from)?;
        let marked = match request.sends_reply {
            true => outgoing::with_overdue_reply(&copy),
            false => {
                (content.as_deref() != Some(&text[..])).then(|| outgoing::with_unsent_reply(&copy))
            }
        };
        Ok::<_, ItemError>(marked.unwrap_or_else(|| text.clone()))
    };
    let text = service.compute(is_cheap, change).await?;
    Ok(NewContent::new(text, answer.sends_reply).replacing(stored.as_ref()))
}
