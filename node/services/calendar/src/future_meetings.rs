//! Cancels the future meetings of an organiser who leaves, and restores them after a return.

use std::sync::Arc;

use posthouse_directory::{Account, AccountId};
use posthouse_groupware::{
    Calendar, TimeZones,
    filter::TimeRange,
    instances, itip,
    itip::suspension::{self, Ending},
};
use posthouse_store::{FolderUse, MailboxId, Object, ObjectMetadata, ObjectSelector, Refusal};

use crate::{CalendarError, CalendarService, CollectionView, NotifyScope, PutRequest};

/// How far ahead meetings are looked for, in seconds.
const HORIZON: i64 = 50 * 366 * 86_400;

/// The outcome of changing an organiser's meetings.
#[derive(Clone, Copy, Debug, Default, PartialEq, Eq)]
pub struct ChangedMeetings {
    pub changed: usize,
    /// The meetings that stay as they are, because their messages may not or cannot be sent.
    pub refused: usize,
}

/// Returns what becomes of a meeting at the given time, or `None` to leave it alone.
type MeetingEdit<T = Vec<u8>> = fn(&Calendar<'_>, &TimeZones, i64) -> Option<T>;

impl CalendarService {
    /// Cancels the meetings and occurrences that a user organises and that have not begun. They stay
    /// in the calendar, so that [`Self::resume_future_meetings`] can restore them.
    pub async fn suspend_future_meetings(
        self: &Arc<Self>,
        organizer: &Arc<Account>,
    ) -> Result<ChangedMeetings, CalendarError> {
        let mut outcome = ChangedMeetings::default();
        for view in self.calendars_of(organizer.id).await? {
            let meetings = (&view, self.future_meetings(&view).await?);
            self.edit_meetings(organizer, meetings, suspension::suspend, &mut outcome).await?;
        }
        Ok(outcome)
    }

    /// Invites the attendees again to the suspended meetings that have not ended.
    pub async fn resume_future_meetings(
        self: &Arc<Self>,
        organizer: &Arc<Account>,
    ) -> Result<ChangedMeetings, CalendarError> {
        let mut outcome = ChangedMeetings::default();
        for view in self.calendars_of(organizer.id).await? {
            let meetings = (&view, self.suspended_meetings(&view).await?);
            let resume: MeetingEdit = |meeting, _, _| suspension::resume(meeting);
            self.edit_meetings(organizer, meetings, resume, &mut outcome).await?;
        }
        Ok(outcome)
    }

    async fn edit_meetings(
        self: &Arc<Self>,
        organizer: &Arc<Account>,
        (view, meetings): (&CollectionView, Vec<Object>),
        edit: MeetingEdit,
        outcome: &mut ChangedMeetings,
    ) -> Result<(), CalendarError> {
        for meeting in meetings {
            let Some(text) = self.plan_edit(view, &meeting, edit).await? else { continue };
            let (name, text) = (meeting.row.name.clone(), text.into());
            let request = PutRequest { name, existing: Some(meeting), text, send_messages: true };
            match self.put_object(organizer, view, request).await {
                Ok(_) => outcome.changed += 1,
                Err(
                    CalendarError::SendDenied(_)
                    | CalendarError::Scheduling(_)
                    | CalendarError::Invalid(_)
                    | CalendarError::Refused(Refusal::OverQuota(_)),
                ) => outcome.refused += 1,
                Err(error) => return Err(error),
            }
        }
        Ok(())
    }

    async fn plan_edit<T: Send + 'static>(
        self: &Arc<Self>,
        view: &CollectionView,
        meeting: &Object,
        edit: MeetingEdit<T>,
    ) -> Result<Option<T>, CalendarError> {
        let stored = meeting.content.clone().unwrap_or_default();
        let (zones, now) = (self.time_zones(view), self.now());
        let work =
            move |_: &Self| Ok::<_, CalendarError>(edit(&Calendar::parse(&stored)?, &zones, now));
        self.compute(false, work).await
    }

    async fn suspended_meetings(
        self: &Arc<Self>,
        view: &CollectionView,
    ) -> Result<Vec<Object>, CalendarError> {
        let (from, calendar_view) = (self.now(), view.clone());
        let visit = move |service: &Self, found: &mut Vec<Object>, object: Object| {
            let stored = object.content.as_ref().and_then(|text| Calendar::parse(text).ok());
            let Some(resumed) = stored.and_then(|stored| suspension::resume(&stored)) else {
                return Ok(());
            };
            let resumed = Object { content: Some(resumed.into()), ..object.clone() };
            let span = TimeRange { from, to: from + HORIZON };
            if service.is_organised_within(&calendar_view, &resumed, span) {
                found.push(object);
            }
            Ok::<_, CalendarError>(())
        };
        self.fold_objects(view, (ObjectSelector::All, true), Vec::new(), visit).await
    }

    /// Returns the number of meetings that [`Self::cancel_future_meetings`] would cancel.
    pub async fn count_future_meetings(
        self: &Arc<Self>,
        organizer: AccountId,
    ) -> Result<usize, CalendarError> {
        let mut count = 0;
        for view in self.calendars_of(organizer).await? {
            for meeting in self.future_meetings(&view).await? {
                let ending = self.plan_edit(&view, &meeting, suspension::end).await?;
                count += usize::from(ending.is_some());
            }
        }
        Ok(count)
    }

    /// Permanently cancels what [`Self::suspend_future_meetings`] would suspend.
    ///
    /// A meeting whose cancellation may not be sent is kept. The first such refusal is returned
    /// after the other meetings have been cancelled.
    pub async fn cancel_future_meetings(
        self: &Arc<Self>,
        organizer: &Arc<Account>,
    ) -> Result<(), CalendarError> {
        let mut refusal = None;
        for view in self.calendars_of(organizer.id).await? {
            for meeting in self.future_meetings(&view).await? {
                match self.end_meeting(organizer, &view, &meeting).await {
                    Ok(()) | Err(CalendarError::Refused(Refusal::NotFound)) => {}
                    Err(error @ CalendarError::SendDenied(_)) => refusal = refusal.or(Some(error)),
                    Err(error) => return Err(error),
                }
            }
        }
        refusal.map_or(Ok(()), Err)
    }

    async fn end_meeting(
        self: &Arc<Self>,
        organizer: &Arc<Account>,
        view: &CollectionView,
        meeting: &Object,
    ) -> Result<(), CalendarError> {
        let Some(ending) = self.plan_edit(view, meeting, suspension::end).await? else {
            return Ok(());
        };
        if let Ending::KeepPast(text) = ending {
            let (name, existing) = (meeting.row.name.clone(), Some(meeting.clone()));
            let request = PutRequest { name, existing, text: text.into(), send_messages: true };
            match self.put_object(organizer, view, request).await {
                // Nobody could cancel the series later, so it is cancelled as a whole.
                Err(
                    CalendarError::Scheduling(_)
                    | CalendarError::Invalid(_)
                    | CalendarError::Refused(Refusal::OverQuota(_)),
                ) => {}
                result => return result.map(drop),
            }
        }
        self.remove_object(organizer, view, meeting, NotifyScope::All).await
    }

    pub(crate) async fn calendars_of(
        &self,
        owner: AccountId,
    ) -> Result<Vec<CollectionView>, CalendarError> {
        let all = match self.folders(MailboxId(owner.0), None).await {
            // The mailbox of a synchronised user may not have been created yet.
            Err(CalendarError::Refused(Refusal::NoSuchMailbox(_))) => Vec::new(),
            found => found?,
        };
        let calendars = all.iter().filter(|folder| folder.purpose == FolderUse::Calendar);
        Ok(calendars.map(|folder| CollectionView::for_owner(owner, folder, &all)).collect())
    }

    async fn future_meetings(
        self: &Arc<Self>,
        view: &CollectionView,
    ) -> Result<Vec<Object>, CalendarError> {
        let from = self.now();
        let to = from + HORIZON;
        let calendar_view = view.clone();
        let visit = move |service: &Self, found: &mut Vec<Object>, object: Object| {
            if service.is_organised_within(&calendar_view, &object, TimeRange { from, to }) {
                found.push(object);
            }
            Ok::<_, CalendarError>(())
        };
        let selection = (ObjectSelector::TimeRange { from, to }, true);
        self.fold_objects(view, selection, Vec::new(), visit).await
    }

    /// Returns whether the object is a meeting of the calendar's owner that takes place in `span`.
    fn is_organised_within(&self, view: &CollectionView, object: &Object, span: TimeRange) -> bool {
        let is_meeting = object.row.facts.flags & ObjectMetadata::MEETING != 0;
        let content = object.content.as_ref().filter(|_| is_meeting);
        let Some(calendar) = content.and_then(|text| Calendar::parse(text).ok()) else {
            return false;
        };
        let own = self.addresses_in(view.owner, &[&calendar]);
        let zones = self.time_zones(view);
        itip::organizer(&calendar).is_some_and(|organizer| own.contains(&organizer))
            && instances(&calendar, &zones, span).iter().any(|instance| !instance.is_cancelled())
    }
}
