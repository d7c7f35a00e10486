//! Makes the local attendees' copies of a private meeting private when no message does so: for a
//! past meeting, for a change that the client does not send, and for data of earlier releases.

use std::sync::Arc;

use bytes::Bytes;
use posthouse_directory::{Account, AccountId};
use posthouse_groupware::{Calendar, itip, sharing};
use posthouse_store::{Object, ObjectMetadata, ObjectSelector};

use crate::{
    CalendarError, CalendarService, NewContent, SchedulingAgent, Update, delegation::accounts_at,
};

pub(crate) fn is_private_meeting(facts: &ObjectMetadata) -> bool {
    let both = ObjectMetadata::PRIVATE | ObjectMetadata::MEETING;
    facts.flags & both == both
}

impl CalendarService {
    /// Makes the local copies of all private meetings that a user organises private. After a
    /// failure, it continues with the other copies.
    pub async fn hide_copies_of_private_meetings(
        self: &Arc<Self>,
        organizer: AccountId,
    ) -> Result<(), CalendarError> {
        let mut result = Ok(());
        for view in self.calendars_of(organizer).await? {
            let collect = |_: &Self, names: &mut Vec<String>, object: Object| {
                names.extend(is_private_meeting(&object.row.facts).then_some(object.row.name));
                Ok::<_, CalendarError>(())
            };
            let names = self.fold_objects(&view, (ObjectSelector::All, false), Vec::new(), collect);
            for name in names.await? {
                let meeting = self.object_named(&view, &name).await?;
                if let Some(text) = meeting.and_then(|object| object.content) {
                    result = result.and(self.hide_copies(organizer, text).await);
                }
            }
        }
        result
    }

    /// Makes the local copies of a meeting in the calendar of `owner` private, if the meeting is
    /// private and `owner` organises it.
    pub(crate) async fn hide_copies(
        self: &Arc<Self>,
        owner: AccountId,
        meeting: Bytes,
    ) -> Result<(), CalendarError> {
        let text = meeting.clone();
        let read = move |service: &Self| {
            let meeting = Calendar::parse(&text)?;
            let is_due = sharing::is_private(&meeting) && service.is_organizer(owner, &meeting);
            let attendees = || accounts_at(&service.directory, &itip::attendees(&meeting));
            Ok::<_, CalendarError>(meeting.uid().filter(|_| is_due).map(|uid| (uid, attendees())))
        };
        let Some((uid, mut attendees)) = self.compute(false, read).await? else { return Ok(()) };
        attendees.remove(&owner);
        let mut result = Ok(());
        for id in attendees {
            if let Some(attendee) = self.directory.account(id) {
                result = result.and(self.hide_copy(&attendee, &uid, owner, &meeting).await);
            }
        }
        result
    }

    async fn hide_copy(
        self: &Arc<Self>,
        attendee: &Arc<Account>,
        uid: &str,
        organizer: AccountId,
        meeting: &Bytes,
    ) -> Result<(), CalendarError> {
        let Some((view, copy)) = self.find_own_event(attendee, uid).await? else { return Ok(()) };
        if copy.row.facts.flags & ObjectMetadata::PRIVATE != 0 {
            return Ok(());
        }
        let edit = |current: Object| {
            let meeting = meeting.clone();
            self.compute(false, move |service: &Self| {
                let copy = Calendar::parse(current.content.as_deref().unwrap_or_default())?;
                // Anybody can store a meeting with the UID of somebody else's.
                if !service.is_organizer(organizer, &copy) {
                    return Ok::<_, CalendarError>(Update::Keep);
                }
                let text = itip::with_privacy_of(&copy, &Calendar::parse(&meeting)?);
                let agent = SchedulingAgent::Unscheduled;
                Ok(Update::Store(NewContent { agent, ..NewContent::new(text, false) }))
            })
        };
        self.update(attendee, &view, copy, edit).await.map(drop)
    }

    fn is_organizer(&self, account: AccountId, meeting: &Calendar<'_>) -> bool {
        let own = self.addresses_in(account, &[meeting]);
        itip::organizer(meeting).is_some_and(|address| own.contains(&address))
    }
}
