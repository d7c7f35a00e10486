//! Brings deleted events back. The store recovers the object, and this module repeats the
//! scheduling that its deletion has undone.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
    time::Duration,
};

use posthouse_directory::{Account, AccountId, ShareAccess};
use posthouse_groupware::{Calendar, itip, sharing};
use posthouse_store::{
    BodyHash, FolderId, FolderUse, MailboxId, ModSeq, Object, ObjectId, ObjectMetadata,
    ObjectSelector, Precondition, RecoverableChange, RecoverableFilter, RecoverableItem,
    RecoverableScope, Refusal,
};

use crate::{
    CalendarError, CalendarService, CollectionView, SchedulingAgent, modified, stamps::Removal,
};

/// The number of characters of a UID that are found in an object however its lines are folded.
const SEARCHED_UID_CHARS: usize = 60;
const MAX_SEARCHED_ITEMS: u32 = 20;

/// What tells the recovered events from the others afterwards.
#[derive(Default)]
pub struct BeforeRecovery {
    deleted: HashSet<BodyHash>,
    modseqs: HashMap<FolderId, ModSeq>,
}

impl CalendarService {
    /// Must precede a recovery, whose meetings [`Self::invite_again`] then schedules.
    pub async fn before_recovery(&self, owner: AccountId) -> Result<BeforeRecovery, CalendarError> {
        let (mailbox, mut before) = (MailboxId(owner.0), BeforeRecovery::default());
        for folder in self.stores.recoverable_folders(mailbox).await? {
            if folder.from.purpose == FolderUse::Calendar {
                let folder = Some(folder.from.name);
                let filter =
                    RecoverableFilter { folder, include_replaced: true, ..Default::default() };
                let all =
                    self.stores.all_recoverable_items(mailbox, RecoverableScope::Ordinary, &filter);
                before.deleted.extend(all.await?.into_iter().map(|item| item.body));
            }
        }
        if !before.deleted.is_empty() {
            let calendars = self.calendars_of(owner).await?.into_iter();
            before.modseqs = calendars.map(|view| (view.folder.id, view.folder.modseq)).collect();
        }
        Ok(before)
    }

    /// Invites the attendees of the recovered meetings again, or repeats the owner's reply. A meeting
    /// whose messages cannot be sent stays, and the first such failure is returned at the end.
    pub async fn invite_again(
        self: &Arc<Self>,
        owner: AccountId,
        before: BeforeRecovery,
    ) -> Result<(), CalendarError> {
        let owner = self.directory.account(owner).filter(|account| account.user().is_some());
        let Some(owner) = owner.filter(|_| !before.deleted.is_empty()) else { return Ok(()) };
        let mut failure = None;
        for view in self.calendars_of(owner.id).await? {
            for meeting in self.recovered_meetings(&view, &before).await? {
                match self.schedule_again(&owner, &view, meeting).await {
                    Ok(()) | Err(CalendarError::Refused(Refusal::PreconditionFailed)) => {}
                    Err(error) => failure = failure.or(Some(error)),
                }
            }
        }
        failure.map_or(Ok(()), Err)
    }

    async fn recovered_meetings(
        self: &Arc<Self>,
        view: &CollectionView,
        before: &BeforeRecovery,
    ) -> Result<Vec<Object>, CalendarError> {
        let since = before.modseqs.get(&view.folder.id).copied().unwrap_or(0);
        let mut found = Vec::new();
        let mut after = (view.folder.modseq > since && !view.folder.is_managed()).then(String::new);
        while let Some(from) = after {
            let objects;
            let upcoming = ObjectSelector::TimeRange { from: self.now(), to: i64::MAX };
            (objects, after) = self.fetch_batch(view, (upcoming, true), from).await?;
            found.extend(objects.into_iter().filter(|object| {
                object.row.facts.flags & ObjectMetadata::MEETING != 0
                    && object.row.created > since
                    && before.deleted.contains(&object.body)
            }));
        }
        Ok(found)
    }

    /// Stores a meeting as if it were new, with messages that outrank those of its deletion.
    async fn schedule_again(
        self: &Arc<Self>,
        owner: &Arc<Account>,
        view: &CollectionView,
        meeting: Object,
    ) -> Result<(), CalendarError> {
        // A client that moves a meeting leaves a deleted, older version of it.
        if self.find_copy(view, &meeting.row.facts.ident).await?.is_some() {
            return Ok(());
        }
        let (name, precondition) = (meeting.row.name.clone(), Precondition::Body(meeting.body));
        let (actor, target) = (owner.clone(), view.clone());
        let prepare = move |service: &Self| {
            let (text, now) = (meeting.content.clone().unwrap_or_default(), service.now());
            let known = service.state.removals.find(actor.id, &meeting.row.facts.ident);
            let stamp = known.map_or(now, |removal| removal.stamp).max(modified(&meeting));
            let removal =
                Removal { stamp, sequence: itip::cancel_sequence(&Calendar::parse(&text)?) };
            service.state.removals.record(actor.id, meeting.row.facts.ident, removal, now);
            service.prepare_event(&actor, &target, None, text, SchedulingAgent::Server)
        };
        let prepared = self.compute(false, prepare).await?;
        self.check_may_send(owner, view, &prepared.mail).await?;
        self.commit_put(view, &name, prepared, precondition, None).await.map(drop)
    }

    /// Recovers the object with this UID that was last deleted from the folder, provided that it is
    /// no meeting and the viewer may change it.
    pub async fn undelete(
        self: &Arc<Self>,
        view: &CollectionView,
        uid: &str,
    ) -> Result<Option<ObjectId>, CalendarError> {
        view.check_access(ShareAccess::Write)?;
        let suffix = format!("/{}", view.folder.slug);
        let is_from_folder = |item: &RecoverableItem| {
            item.from.purpose == view.folder.purpose && item.from.name.ends_with(&suffix)
        };
        let sees_private = view.sees_private;
        let is_permitted = move |object: &Calendar<'_>| {
            itip::participants(object).is_empty() && (sees_private || !sharing::is_private(object))
        };
        let found = self.find_deleted(view.mailbox(), uid, is_from_folder, is_permitted).await?;
        // A recovery would bypass the check for double bookings.
        let Some((item, true)) = found.filter(|_| !self.is_resource_calendar(view)) else {
            return Ok(None);
        };
        let filter = RecoverableFilter { items: Some(vec![item.id]), ..Default::default() };
        let change = RecoverableChange::Recover { filter, to: None };
        if self.stores.recover_or_purge(view.mailbox(), change, Duration::MAX).await?.items == 0 {
            return Ok(None);
        }
        let which = (ObjectSelector::Uid(uid.to_owned()), false);
        Ok(self.fetch_batch(view, which, String::new()).await?.0.pop().map(|object| object.row.id))
    }

    /// Returns the latest recoverable item with this UID, and what `read` makes of it.
    pub(crate) async fn find_deleted<T: Send + 'static>(
        self: &Arc<Self>,
        mailbox: MailboxId,
        uid: &str,
        is_candidate: impl Fn(&RecoverableItem) -> bool,
        read: impl FnOnce(&Calendar<'_>) -> T + Copy + Send + 'static,
    ) -> Result<Option<(RecoverableItem, T)>, CalendarError> {
        let query = (RecoverableFilter::default(), uid.chars().take(SEARCHED_UID_CHARS).collect());
        let page = self.stores.recoverable_items(mailbox, query, None, MAX_SEARCHED_ITEMS).await;
        let mut items = match page.map_err(CalendarError::from) {
            Err(CalendarError::Refused(_)) => return Ok(None),
            page => page?.items,
        };
        items.retain(is_candidate);
        for item in items {
            let (text, uid) = (self.stores.mailbox(mailbox).body(item.body).await?, uid.to_owned());
            let work = move |_: &Self| {
                let object = Calendar::parse(&text).ok().filter(|object| object.uid() == Some(uid));
                Ok::<_, CalendarError>(object.map(|object| read(&object)))
            };
            if let Some(value) = self.compute(false, work).await? {
                return Ok(Some((item, value)));
            }
        }
        Ok(None)
    }
}
