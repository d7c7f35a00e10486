//! GetItem, CreateItem and UpdateItem, which pass each item to the module of its class.

mod conflicts;
mod groups;
pub(crate) mod transfer;

use std::panic::AssertUnwindSafe;

use futures_util::{FutureExt, StreamExt};
pub(crate) use groups::render_in_groups;
use posthouse_calendar::{NewContent, PutRequest};
use posthouse_directory::ShareAccess;
use posthouse_exchange::mapi::ItemClass;
use posthouse_items::{Class, ObjectFolder, send::save_meeting_copies};
use posthouse_store::{Object, ObjectKind};
pub(crate) use transfer::{copy_item, delete_item, move_item};

use crate::{
    attachments,
    calendar::{self, Sending},
    edit::Edit,
    error::{Error, Result},
    extended::{self, Implied, Subject},
    fields,
    lookup::{self, Folder, Item, ObjectItem},
    messages, objects,
    response::{Responses, batch},
    session::Session,
    shape::Shape,
    xml::{Element, ElementExt, Xml, m, t},
};

pub(crate) async fn get_item(session: &Session, request: &Element) -> Result<Xml> {
    let shape = Shape::parse(request.child_named("ItemShape"));
    let shape = shape.with_implied_body().for_version(session.version());
    let ids = batch(request.list("ItemIds"))?;
    let mut responses = Responses::new("GetItem");
    let found = lookup::items(session, &ids).await.unwrap_or_else(|error| {
        responses.stop_after(&error);
        vec![None; ids.len()]
    });
    let items = found.iter().map(Option::as_ref);
    let all = ids.iter().zip(items).map(|(id, item)| (item, get(session, id, item, &shape)));
    let mut results = render_in_groups(session, &shape, all.collect());
    for _ in 0..ids.len() {
        responses.add(async { results.next().await.unwrap_or(Err(Error::BUSY)) }).await;
    }
    Ok(responses.finish())
}

async fn get(
    session: &Session,
    id: &Element,
    found: Option<&Item>,
    shape: &Shape,
) -> Result<Vec<Xml>> {
    let item = match found {
        Some(item) => item,
        None => &Box::pin(lookup::item_among(session, id, Some(&session.series))).await?,
    };
    Ok(vec![m("Items").with(Box::pin(render(session, item, shape)).await?)])
}

/// Returns `None` if `work` panics or fails permanently, so that the caller can use a substitute.
pub(crate) async fn try_render<T>(
    session: &Session,
    work: impl Future<Output = Result<T>>,
) -> Result<Option<T>> {
    let reason = match AssertUnwindSafe(work).catch_unwind().await {
        Ok(Ok(value)) => return Ok(Some(value)),
        Ok(Err(error)) if error.is_temporary() => return Err(error),
        Ok(Err(error)) => error.code,
        Err(_) => "panic",
    };
    tracing::warn!(target: "warning", user = %session.account().name, reason,
        "an item cannot be converted, so the EWS client receives only part of it");
    Ok(None)
}

/// Returns the element of an item with the properties of a shape.
pub(crate) async fn render(session: &Session, item: &Item, shape: &Shape) -> Result<Xml> {
    let sources = extended::with_sources(shape);
    let mut element = render_fields(session, item, &sources).await?;
    element.children.push(item.id("ItemId"));
    if sources.wants_any(&["ParentFolderId", "EffectiveRights"]) {
        let folder = item.folder();
        element.children.extend([folder.id("ParentFolderId"), item_rights(&folder)]);
    }
    let extended = extended::complete(session, item, &mut element, &sources).await?;
    Ok(messages::without_repeated_recipients(fields::arrange(element.with_all(extended), shape)))
}

/// Returns at least those properties of a shape that the item model has, in any order.
pub(crate) async fn render_fields(session: &Session, item: &Item, shape: &Shape) -> Result<Xml> {
    match item {
        Item::Message(message) => messages::render(session, message, shape).await,
        Item::Object(event) if is_event(event) => calendar::render(session, event, shape).await,
        Item::Object(object) => objects::render(session, object, shape).await,
    }
}

pub(crate) fn is_event(item: &ObjectItem) -> bool {
    item.object.row.facts.kind == ObjectKind::Event
}

fn item_rights(folder: &Folder) -> Xml {
    let (may_write, sees_private) = match folder {
        Folder::Objects(one) => (one.view.allows(ShareAccess::Write), one.view.sees_private),
        Folder::Mail(one) => (one.check_writable().is_ok(), one.view.sees_private()),
        Folder::Virtual(..) => (false, false),
    };
    let rights = [
        ("CreateAssociated", false),
        ("CreateContents", false),
        ("CreateHierarchy", false),
        ("Delete", may_write),
        ("Modify", may_write),
        ("Read", true),
        ("ViewPrivateItems", sees_private),
    ];
    t("EffectiveRights").with_all(rights.map(|(name, is_granted)| t(name).text(is_granted)))
}

/// Returns `Items` with only the id of an item that has been written, if it still exists.
pub(crate) async fn written(session: &Session, item: Option<&Item>) -> Result<Xml> {
    let Some(item) = item else { return Ok(m("Items")) };
    Ok(m("Items").with(render(session, item, &Shape::default()).await?))
}

pub(crate) async fn create_item(session: &Session, request: &Element) -> Result<Xml> {
    let mut responses = Responses::new("CreateItem");
    for item in batch(request.list("Items"))? {
        responses.add(create(session, request, item)).await;
    }
    Ok(responses.finish())
}

async fn create(session: &Session, request: &Element, item: &Element) -> Result<Vec<Xml>> {
    let folder = match request.list("SavedItemFolderId").next() {
        Some(id) => Some(lookup::folder(session, id).await?),
        None => None,
    };
    let edit = Edit::of_new(item)?;
    let is_note = matches!(&folder, Some(Folder::Objects(one)) if one.class() == Class::Notes)
        || edit.text("ItemClass").is_some_and(|class| class.starts_with("IPM.StickyNote"));
    let class = match item.local_name() {
        "CalendarItem" => Class::Calendar,
        "Contact" | "DistributionList" => Class::Contacts,
        "Task" => Class::Tasks,
        "Item" | "Message" if is_note => Class::Notes,
        _ => Class::Email,
    };
    let item_class = match class {
        Class::Calendar => ItemClass::Appointment,
        Class::Contacts if item.local_name() == "Contact" => ItemClass::Contact,
        Class::Contacts => ItemClass::DistributionList,
        Class::Tasks => ItemClass::Task,
        Class::Notes => ItemClass::Note,
        Class::Email => ItemClass::Message,
    };
    let implied = Implied::of(item_class, &edit)?;
    let edit = implied.add_to(item_class, edit)?;
    let created = match (class, item.local_name()) {
        (_, "AcceptItem" | "TentativelyAcceptItem" | "DeclineItem")
        | (_, "CancelCalendarItem" | "RemoveItem") => {
            return Ok(vec![m("Items").with_all(calendar::respond(session, request, item).await?)]);
        }
        (Class::Email, _) => {
            messages::create(session, request, folder.as_ref(), item, &edit).await?
        }
        _ => {
            let folder = object_folder(session, folder, class).await?;
            Some(Item::Object(match class {
                Class::Calendar => calendar::create(session, request, &folder, &edit).await?,
                _ => objects::create(session, &folder, item, &edit).await?,
            }))
        }
    };
    let Some(created) = created else { return Ok(vec![m("Items")]) };
    extended::store(session, None, Subject::Item(&created), &edit).await?;
    let mut element = render(session, &created, &Shape::default()).await?;
    if let Some(list) = edit.value("Attachments").filter(|list| list.children().next().is_some()) {
        // After an error, the client would create the item again.
        element.children.extend(attachments::created_ids(session, &created, list).await.ok());
    }
    Ok(vec![m("Items").with(element)])
}

/// Returns the folder for a new object: the requested one, or else the default one of its class.
async fn object_folder(
    session: &Session,
    requested: Option<Folder>,
    class: Class,
) -> Result<ObjectFolder> {
    let name = match class {
        Class::Calendar => "calendar",
        Class::Contacts => "contacts",
        Class::Tasks => "tasks",
        Class::Notes | Class::Email => "notes",
    };
    let folder = match requested {
        Some(folder) => folder,
        None => lookup::distinguished(session, session.own_mailbox(), name).await?,
    };
    match folder {
        Folder::Objects(folder) if folder.class() == class => Ok(folder),
        _ => Err(Error::of(
            "ErrorInvalidFolderTypeForOperation",
            "The folder cannot hold items of this class.",
        )),
    }
}

pub(crate) async fn update_item(session: &Session, request: &Element) -> Result<Xml> {
    let mut responses = Responses::new("UpdateItem");
    for change in batch(request.list("ItemChanges"))? {
        responses.add(update(session, request, change)).await;
    }
    Ok(responses.finish())
}

async fn update(session: &Session, request: &Element, change: &Element) -> Result<Vec<Xml>> {
    let id = change.children().find(|child| child.local_name().ends_with("ItemId"));
    let id = id.ok_or_else(|| change.invalid())?;
    let (item, edit) = (lookup::item(session, id).await?, Edit::of_updates(change)?);
    if matches!(item, Item::Message(_)) {
        conflicts::check_message(request, id, &item)?;
    }
    let class = extended::class_of(&item);
    let implied = Implied::of(class, &edit)?;
    let edit = implied.add_to(class, edit)?;
    let reminder = Box::pin(extended::resumed_reminder(session, &item, &edit)).await?;
    let edit = reminder.add_to(class, edit)?;
    let mut updated = match &item {
        Item::Message(message) => messages::update(session, request, message, &edit).await?,
        Item::Object(object) => {
            let edit = &edit;
            let merge = move |current: ObjectItem| async move {
                let content =
                    conflicts::edited_object(session, request, id, current.clone(), edit).await?;
                let content = calendar::with_unsent_mark(session, &current, edit, content).await?;
                calendar::attachments::with_pending_update(session, content).await
            };
            let sending = Sending::of(request, "SendMeetingInvitationsOrCancellations");
            let sending = Box::pin(sending.in_saved_folder(session, request)).await?;
            Some(Item::Object(update_meeting(session, object, &sending, merge).await?))
        }
    };
    if let Some(new) = &updated
        && extended::store(session, Some(Subject::Item(&item)), Subject::Item(new), &edit).await?
        && new.change_key().0 == item.change_key().0
    {
        updated = Some(Box::pin(extended::announce(session, new.clone())).await?);
    }
    let conflicts = m("ConflictResults").with(t("Count").text(0));
    Ok(vec![written(session, updated.as_ref()).await?, conflicts])
}

/// Stores a new object, and returns it as it was stored.
pub(crate) async fn create_object(
    session: &Session,
    folder: &ObjectFolder,
    content: Vec<u8>,
    sending: &Sending,
) -> Result<ObjectItem> {
    let name = folder.view.new_object_name();
    let send_messages = sending.sends();
    let put = PutRequest { name, existing: None, text: content.into(), send_messages };
    let written = session.service.calendar.put_object(session.account(), &folder.view, put).await?;
    Box::pin(save_meeting_copies(session, written.sent, sending.copy())).await;
    let object = folder.object_or_group(session, written.id).await?;
    Ok(ObjectItem { folder: folder.clone(), object, occurrence: None })
}

/// Stores the content that `merge` derives from the current version of an item, and returns the
/// item as it was stored.
pub(crate) async fn update_object<F: Future<Output = Result<NewContent>>>(
    session: &Session,
    item: &ObjectItem,
    merge: impl FnMut(ObjectItem) -> F,
) -> Result<ObjectItem> {
    update_meeting(session, item, &Sending::Nothing, merge).await
}

/// Like [`update_object`], and saves the requested copies of the messages that the content causes.
pub(crate) async fn update_meeting<F: Future<Output = Result<NewContent>>>(
    session: &Session,
    item: &ObjectItem,
    sending: &Sending,
    mut merge: impl FnMut(ObjectItem) -> F,
) -> Result<ObjectItem> {
    let folder = &item.folder;
    let occurrence = item.occurrence;
    let edit = move |object: Object| {
        let current = ObjectItem { folder: folder.clone(), object: object.clone(), occurrence };
        let content = Box::pin(merge(current));
        async move { Ok::<_, Error>(content.await?.replacing(Some(&object))) }
    };
    let service = &session.service.calendar;
    let written =
        service.update(session.account(), &folder.view, item.object.clone(), edit).await?;
    Box::pin(save_meeting_copies(session, written.sent, sending.copy())).await;
    let object = folder.object_or_group(session, written.id).await?;
    Ok(ObjectItem { folder: folder.clone(), object, occurrence })
}
