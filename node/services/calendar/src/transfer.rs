//! Moves, copies and imports objects.

use std::{future::ready, sync::Arc};

use bytes::Bytes;
use posthouse_directory::{Account, ShareAccess};
use posthouse_store::{Object, ObjectMetadata, ObjectMove, Precondition, Refusal};

use crate::{
    CalendarError, CalendarService, CollectionView, NewContent, NotifyScope, SchedulingAgent,
    Update, WriteTarget, are_cheap, uid::check_same_uid, write::PreparedPut,
};

/// An object, and the place to which it is moved or copied.
#[derive(Clone, Copy)]
pub struct Transfer<'a> {
    pub from: &'a CollectionView,
    /// The object, with its content.
    pub object: &'a Object,
    pub to: &'a CollectionView,
    /// The resource name in the destination.
    pub name: &'a str,
    pub on_collision: OnCollision,
}

/// What happens if the destination already has an object with the name.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum OnCollision {
    /// The transfer fails with [`Refusal::PreconditionFailed`].
    Refuse,
    /// The object is replaced, provided that it has the same UID.
    Replace,
    /// The transferred object gets another name.
    Rename,
}

impl Transfer<'_> {
    /// `access` is the access that the viewer needs to the source.
    fn check(&self, access: ShareAccess) -> Result<(), CalendarError> {
        self.from.check_access(access)?;
        self.to.check_access(ShareAccess::Write)?;
        self.from.check_modifiable(self.object)?;
        self.to.check_accepts(self.object.row.facts.kind)
    }

    fn check_replaceable(&self, existing: Option<&Object>) -> Result<(), CalendarError> {
        let Some(existing) = existing else { return Ok(()) };
        self.to.check_modifiable(existing)?;
        match self.on_collision {
            OnCollision::Replace => check_same_uid(Some(existing), &self.object.row.facts),
            OnCollision::Refuse | OnCollision::Rename => Err(Refusal::PreconditionFailed.into()),
        }
    }
}

/// An object from a file, which the caller has parsed and validated.
pub struct ImportedObject {
    pub name: String,
    pub text: Bytes,
    pub facts: ObjectMetadata,
    pub precondition: Precondition,
}

impl CalendarService {
    /// Returns whether [`Self::move_to`] is possible between two folders. A meeting belongs to the
    /// owner of its calendar, and a booking must be checked for conflicts.
    pub fn can_move(&self, from: &CollectionView, to: &CollectionView) -> bool {
        from.owner == to.owner && (from.folder.id == to.folder.id || !self.is_resource_calendar(to))
    }

    /// Moves an object, which keeps its id. Returns whether the name was free. With
    /// [`Precondition::None`], a concurrent change moves along with the object.
    pub async fn move_to(
        &self,
        transfer: Transfer<'_>,
        precondition: Precondition,
    ) -> Result<bool, CalendarError> {
        transfer.check(ShareAccess::Write)?;
        if !self.can_move(transfer.from, transfer.to) {
            return Err(CalendarError::AccessDenied(ShareAccess::Write));
        }
        let (new_name, existing) = self.destination(transfer).await?;
        let request = ObjectMove {
            folder: transfer.from.folder.id,
            name: transfer.object.row.name.clone(),
            to: transfer.to.folder.id,
            new_name,
            replace: existing.is_some(),
            precondition,
        };
        let moved = self.stores.mailbox(transfer.from.mailbox()).move_object(request).await?;
        self.move_personal_alarms(transfer).await?;
        Ok(moved.is_new)
    }

    /// Copies what the viewer sees of an object, and sends no messages. Returns whether the name
    /// was free.
    pub async fn copy_to(
        self: &Arc<Self>,
        viewer: &Arc<Account>,
        transfer: Transfer<'_>,
    ) -> Result<bool, CalendarError> {
        transfer.check(ShareAccess::Read)?;
        let (name, existing) = self.destination(transfer).await?;
        self.store_copy(viewer, transfer, WriteTarget::named(name, existing)).await
    }

    /// Moves an object where [`Self::move_to`] cannot, by copying it and removing the original.
    /// Attendees do not know the new owner, so they receive the messages for a deletion. Returns
    /// whether the name was free.
    pub async fn move_by_copy(
        self: &Arc<Self>,
        viewer: &Arc<Account>,
        transfer: Transfer<'_>,
        notify: NotifyScope,
    ) -> Result<bool, CalendarError> {
        let Transfer { from, object, to, .. } = transfer;
        transfer.check(ShareAccess::Write)?;
        let (name, existing) = self.destination(transfer).await?;
        let mail = self.removal_notices(from, object, notify).await?;
        self.check_may_send(viewer, from, &mail).await?;
        let target = WriteTarget::named(name.clone(), existing);
        let is_new = self.store_copy(viewer, transfer, target).await?;
        let removed = self.commit_removal(from, object, mail).await;
        // The original has changed and stays, so its outdated copy must not.
        if is_new && matches!(removed, Err(CalendarError::Refused(Refusal::PreconditionFailed))) {
            let store = self.stores.mailbox(to.mailbox());
            store.remove_object(to.folder.id, &name, Precondition::None, Vec::new()).await?;
        }
        removed.map(|()| is_new)
    }

    /// Returns what the viewer sees of an object, with the viewer's alarms. Once a copy is stored,
    /// [`Self::set_personal_alarms`] records those that the destination has not accepted.
    pub async fn content_to_copy(
        self: &Arc<Self>,
        view: &CollectionView,
        object: &Object,
    ) -> Result<Bytes, CalendarError> {
        let (is_cheap, view, object) = (are_cheap([object]), view.clone(), object.clone());
        let read = move |service: &Self| {
            let zones = service.time_zones(&view);
            Ok::<_, CalendarError>(view.content_with_personal_alarms(&object, &zones))
        };
        self.compute(is_cheap, read).await
    }

    /// Stores an object exactly as it is, and sends no messages. Only the owner may import.
    pub async fn import_object(
        &self,
        view: &CollectionView,
        object: ImportedObject,
    ) -> Result<(), CalendarError> {
        let ImportedObject { name, text, facts, precondition } = object;
        if view.access.is_some() {
            return Err(CalendarError::AccessDenied(ShareAccess::Own));
        }
        view.check_access(ShareAccess::Write)?;
        view.check_accepts(facts.kind)?;
        self.commit_put(view, &name, PreparedPut::verbatim(text, facts), precondition, None)
            .await
            .map(drop)
    }

    /// Returns the name that the object gets, and the object that it replaces.
    async fn destination(
        &self,
        transfer: Transfer<'_>,
    ) -> Result<(String, Option<Object>), CalendarError> {
        let existing = self.object_named(transfer.to, transfer.name).await?;
        if existing.is_some() && transfer.on_collision == OnCollision::Rename {
            return Ok((transfer.to.new_object_name(), None));
        }
        transfer.check_replaceable(existing.as_ref())?;
        Ok((transfer.name.to_owned(), existing))
    }

    async fn store_copy(
        self: &Arc<Self>,
        viewer: &Arc<Account>,
        transfer: Transfer<'_>,
        target: WriteTarget,
    ) -> Result<bool, CalendarError> {
        let text = self.content_to_copy(transfer.from, transfer.object).await?;
        let copied = text.clone();
        let edit = move |current: Option<Object>| {
            let content = NewContent {
                text: text.clone(),
                agent: SchedulingAgent::Unscheduled,
                device: None,
                keeps_attachments: false,
            };
            let checked = transfer.check_replaceable(current.as_ref());
            ready(checked.map(|()| (Update::Store(content), ())))
        };
        let (stored, ()) = self.write(viewer, transfer.to, target, edit).await?;
        self.set_personal_alarms(transfer.to, copied).await?;
        Ok(stored.is_new)
    }
}
