//! Stores the working hours of an account, which all protocols share.

use posthouse_directory::{AccountId, Actor, Change, Document, DocumentSpace, Share, ShareAccess};
use posthouse_documents::MailboxDocuments;
use posthouse_groupware::working_hours::{InvalidHoursError, WorkingHours};
use posthouse_store::{FolderUse, MailboxId, Refusal};
use serde::{Deserialize, Serialize};

use crate::{CalendarError, CalendarService, CollectionView, granted_access};

/// An account's last choice. It remains when the hours are removed, so that an older copy of them
/// in a client's data cannot take effect again.
#[derive(Clone, Debug, Serialize, Deserialize)]
pub struct WorkingHoursSetting {
    pub hours: Option<WorkingHours>,
}

impl Document for WorkingHoursSetting {
    const SPACE: DocumentSpace = DocumentSpace::WorkingHours;
    type Key = AccountId;
}

#[derive(Debug, thiserror::Error)]
pub enum WorkingHoursError {
    #[error(transparent)]
    Invalid(#[from] InvalidHoursError),
    #[error(transparent)]
    Calendar(#[from] CalendarError),
}

impl CalendarService {
    fn documents(&self, owner: AccountId) -> MailboxDocuments<'_> {
        MailboxDocuments::new(&self.directory, &self.stores, owner)
    }

    /// Returns the setting of an account, or `None` if it has never been made.
    pub async fn working_hours_setting(
        &self,
        owner: AccountId,
    ) -> Result<Option<WorkingHoursSetting>, CalendarError> {
        Ok(self.documents(owner).get(owner).await?)
    }

    /// Returns the working hours of an account. Like its free/busy times, they need no access to
    /// its calendar.
    pub async fn working_hours(
        &self,
        owner: AccountId,
    ) -> Result<Option<WorkingHours>, CalendarError> {
        Ok(self.working_hours_setting(owner).await?.and_then(|setting| setting.hours))
    }

    /// Sets or removes the working hours of an account. Another user needs write access to its
    /// default calendar.
    pub async fn set_working_hours(
        &self,
        user: AccountId,
        owner: AccountId,
        hours: Option<WorkingHours>,
    ) -> Result<(), WorkingHoursError> {
        if user != owner && !self.may_write_default_calendar(user, owner).await? {
            return Err(CalendarError::AccessDenied(ShareAccess::Write).into());
        }
        let hours = hours.map(|hours| hours.validated(&self.zones)).transpose()?;
        let change = Change::put(owner, &WorkingHoursSetting { hours });
        let written = self.documents(owner).change(Actor::Account(user), change).await;
        Ok(written.map_err(CalendarError::from)?)
    }

    async fn may_write_default_calendar(
        &self,
        user: AccountId,
        owner: AccountId,
    ) -> Result<bool, CalendarError> {
        let Some(opened) = self.directory.mailbox_access(user, owner) else { return Ok(false) };
        let access = match self.default_calendar(owner).await? {
            Some(calendar) => granted_access(&opened, &calendar.folder),
            None => opened.access(Share::ALL),
        };
        Ok(access >= Some(ShareAccess::Write))
    }

    /// Returns the owner's view of the calendar that receives invitations, if there is one yet.
    pub async fn default_calendar(
        &self,
        owner: AccountId,
    ) -> Result<Option<CollectionView>, CalendarError> {
        let all = match self.folders(MailboxId(owner.0), None).await {
            Err(CalendarError::Refused(Refusal::NoSuchMailbox(_))) => return Ok(None),
            found => found?,
        };
        let mut views = all.iter().map(|folder| CollectionView::for_owner(owner, folder, &all));
        Ok(views.find(|view| view.is_default && view.folder.purpose == FolderUse::Calendar))
    }
}
