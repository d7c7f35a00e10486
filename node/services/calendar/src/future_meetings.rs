//! Finds and cancels the future meetings of an organiser who leaves.

use std::sync::Arc;

use posthouse_directory::{Account, AccountId};
use posthouse_groupware::{Calendar, filter::TimeRange, instances, itip};
use posthouse_store::{FolderUse, MailboxId, Object, ObjectMetadata, ObjectSelector, Refusal};

use crate::{CalendarError, CalendarService, CollectionView, NotifyScope};

/// How far ahead meetings are looked for, in seconds.
const HORIZON: i64 = 50 * 366 * 86_400;

impl CalendarService {
    /// Returns the number of meetings that [`Self::cancel_future_meetings`] would cancel.
    pub async fn count_future_meetings(
        self: &Arc<Self>,
        organizer: AccountId,
    ) -> Result<usize, CalendarError> {
        let mut count = 0;
        for view in self.calendars_of(organizer).await? {
            count += self.future_meetings(&view).await?.len();
        }
        Ok(count)
    }

    /// Cancels and removes the meetings that a user organises and that have not ended. A series is
    /// cancelled as a whole.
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
                match self.remove_object(organizer, &view, &meeting, NotifyScope::All).await {
                    Ok(()) | Err(CalendarError::Refused(Refusal::NotFound)) => {}
                    Err(error @ CalendarError::SendDenied(_)) => refusal = refusal.or(Some(error)),
                    Err(error) => return Err(error),
                }
            }
        }
        refusal.map_or(Ok(()), Err)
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
