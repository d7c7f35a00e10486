//! Stores and removes the events, contacts, tasks and notes that a device sends.

use posthouse_calendar::{
    CalendarService, NewContent, NotifyScope, OnConflict, Update, WriteTarget, are_cheap,
};
use posthouse_store::{Object, ObjectId, ObjectSelector};

use super::{Added, server_id};
use crate::{
    collection::{Class, ObjectFolder, ObjectIds},
    error::{Error, Result},
    items::{self, ObjectContext, ObjectEdit, calendar::attachments::references},
    request_line::Version,
    session::Session,
    sync::{key::Position, plan::Target},
    wbxml::{
        Element, Tag,
        tags::{air_sync, base, calendar},
    },
};

/// Returns the occurrence that a command addresses. Clients put the element in either place.
pub(super) fn instance_id(command: &Element) -> Option<&str> {
    let nested = || command.child(air_sync::ApplicationData)?.text_of(base::InstanceId);
    command.text_of(base::InstanceId).or_else(nested)
}

/// Before version 16, the device sends invitations and cancellations itself.
fn sends_messages(session: &Session) -> bool {
    session.version() >= Version::V16_1
}

pub(super) async fn add(
    session: &Session,
    target: &mut Target,
    folder: &ObjectFolder,
    command: &Element,
    operation: u128,
) -> Result<Added> {
    folder.check_writable()?;
    let data = command.child(air_sync::ApplicationData).ok_or(Error::Malformed)?;
    // The name is derived from the request, so a repeated Add finds the object of the first one.
    let client_uid = data.text_of(calendar::ClientUid).filter(|uid| !uid.is_empty());
    let operation =
        client_uid.map_or(operation, |uid| session.operation_id(&[b"ClientUid", uid.as_bytes()]));
    let uid = uuid::Builder::from_random_bytes(operation.to_be_bytes()).into_uuid().to_string();
    let name = format!("{uid}.{}", if folder.class() == Class::Contacts { "vcf" } else { "ics" });
    let existing =
        folder.objects(session, ObjectSelector::Names(vec![name.clone()]), true).await?.pop();
    let write = Write { session, target, folder, command };
    let (id, content) = write.add(name, &uid, existing).await?;
    target.known.insert(id.0);
    let data = match folder.class() {
        Class::Calendar => {
            let uid =
                items::calendar::add_response(&context(session, target, folder).await, &content);
            [uid, references(&folder.server_id(id), data)].concat()
        }
        _ => Vec::new(),
    };
    Ok(Added { server_id: folder.server_id(id), data })
}

/// Returns the `ApplicationData` for the response to a Change that has attached files to an event.
pub(super) fn change_response(class: Class, command: &Element) -> Option<Element> {
    let data = command.child(air_sync::ApplicationData).filter(|_| class == Class::Calendar)?;
    let added = references(server_id(command), data);
    (!added.is_empty()).then(|| air_sync::ApplicationData.of(added))
}

/// Executes a Change or a Delete.
pub(super) async fn modify(
    session: &Session,
    target: &mut Target,
    folder: &ObjectFolder,
    command: &Element,
) -> Result<()> {
    let id = folder.object_id(server_id(command))?;
    let Position::Objects(position) = target.key.position else { return Err(Error::Malformed) };
    if command.tag == air_sync::Delete && instance_id(command).is_none() {
        target.known.remove(&id.0);
        // An earlier attempt may have removed the object, or may do so while this one runs.
        return match remove(session, folder, id).await {
            Err(Error::NoSuchItem) => Ok(()),
            result => result,
        };
    }
    let object = folder.object(session, id).await?;
    let target = &*target;
    let write = Write { session, target, folder, command };
    let edit = move |object: Object| {
        let is_in_sync = position.covers(&object.row)
            || target.made_earlier(session)(&object.row)
            || object.row.changed_by == Some(target.author(session));
        async move {
            let content = match is_in_sync {
                true => write.merge(Some(&object), &object.row.facts.ident).await?,
                false => Box::pin(write.merge_concurrent(&object)).await?,
            };
            Ok(content.replacing(Some(&object)))
        }
    };
    session.server.calendar.update(session.account(), &folder.view, object, edit).await.map(drop)
}

async fn remove(session: &Session, folder: &ObjectFolder, id: ObjectId) -> Result<()> {
    let object = folder.object(session, id).await?;
    let notify = if sends_messages(session) { NotifyScope::All } else { NotifyScope::Nobody };
    Ok(session
        .server
        .calendar
        .remove_object(session.account(), &folder.view, &object, notify)
        .await?)
}

async fn context(session: &Session, target: &Target, folder: &ObjectFolder) -> ObjectContext {
    let tags =
        |list: &Vec<(u8, u8)>| list.iter().map(|&(page, token)| Tag { page, token }).collect();
    let supported = target.state.supported.as_ref().map(tags);
    ObjectContext { supported, ..ObjectContext::new(session, folder, &target.state.options).await }
}

/// One command that writes an object.
#[derive(Clone, Copy)]
struct Write<'a> {
    session: &'a Session,
    target: &'a Target,
    folder: &'a ObjectFolder,
    command: &'a Element,
}

impl Write<'_> {
    /// Executes an Add, and returns the id and the content of the object. `existing` is the object
    /// that an earlier attempt has stored.
    async fn add(
        self,
        name: String,
        uid: &str,
        existing: Option<Object>,
    ) -> Result<(ObjectId, Vec<u8>)> {
        let Self { session, target, folder, .. } = self;
        let view = &folder.view;
        // A user can create a private item in another's folder, but cannot change it.
        if let Some(object) = existing.as_ref().filter(|object| view.is_redacted(object)) {
            return Ok((object.row.id, view.visible_content(object).to_vec()));
        }
        let edit = move |current: Option<Object>| async move {
            // Somebody else has changed the object since, and the device receives that change next.
            if let Some(object) = &current
                && object.row.changed_by != Some(target.author(session))
            {
                return Ok((Update::Keep, view.visible_content(object)));
            }
            let content = self.merge(current.as_ref(), uid).await?;
            let text = content.text.clone();
            Ok::<_, Error>((content.replacing(current.as_ref()), text))
        };
        let place = WriteTarget::named(name, existing);
        let (written, text) =
            session.server.calendar.write(session.account(), view, place, edit).await?;
        Ok((written.id, text.to_vec()))
    }

    /// Applies the command to an object with changes that the device has not seen. The result is
    /// sent back to the device.
    async fn merge_concurrent(self, current: &Object) -> Result<NewContent> {
        let Self { session, target, folder, .. } = self;
        let copy = target.copy_of(session, current.row.id);
        let on_conflict = match target.state.options.client_wins {
            true => OnConflict::Overwrite,
            false => OnConflict::Refuse,
        };
        let edit = move |version: Object| async move {
            self.merge(Some(&version), &version.row.facts.ident).await
        };
        let service = &session.server.calendar;
        let merged = service.merge_edit(&folder.view, current, &copy, on_conflict, edit).await?;
        let content = merged.ok_or(Error::Conflict)?;
        Ok(NewContent { device: Some(target.merging_author(session)), ..content })
    }

    /// Applies the command to the version of an object that the device has.
    async fn merge(self, existing: Option<&Object>, new_uid: &str) -> Result<NewContent> {
        let Self { session, target, folder, command } = self;
        let class = folder.class();
        let owner = folder.view.owner;
        let context = context(session, target, folder).await;
        let before = existing.cloned();
        let command = command.clone();
        let new_uid = new_uid.to_owned();
        let is_cheap = class != Class::Calendar && are_cheap(existing);
        let merge = move |service: &CalendarService| {
            let context =
                before.iter().fold(context, |context, one| context.for_object(service, owner, one));
            let data = command
                .child(air_sync::ApplicationData)
                .filter(|_| command.tag != air_sync::Delete);
            if data.is_none() && command.tag != air_sync::Delete {
                return Err(Error::Malformed);
            }
            let edit = ObjectEdit {
                existing: before.as_ref().and_then(|object| object.content.as_deref()),
                new_uid: &new_uid,
                instance: instance_id(&command),
                data,
            };
            items::apply(class, &context, &edit)
        };
        let text = session.server.calendar.compute(is_cheap, merge).await?;
        let device = Some(target.author(session));
        Ok(NewContent { device, ..NewContent::new(text, sends_messages(session)) })
    }
}
