//! Contacts, contact groups, tasks and notes.

mod common;
mod contact;
mod group;
mod note;
mod task;

pub(crate) use contact::{contact_fields, contact_path};
pub(crate) use group::members;
use posthouse_calendar::{NewContent, are_cheap};
use posthouse_ews_types::dates::ClientZone;
use posthouse_exchange::contact::{Contact, ContactPatch};
use posthouse_groupware::TimeZones;
use posthouse_items::{Class, ObjectFolder, objects};
use posthouse_store::ObjectKind;
use uuid::Uuid;

use crate::{
    calendar::Sending,
    edit::Edit,
    error::Result,
    items::{create_object, update_object},
    lookup::ObjectItem,
    session::Session,
    shape::Shape,
    xml::{Element, ElementExt, Xml, t},
};

/// What a conversion depends on besides the object.
struct Context {
    /// The time zones, with the user's as the default, or else the folder's.
    zones: TimeZones,
    client: ClientZone,
    now: i64,
}

impl Context {
    async fn new(session: &Session, folder: &ObjectFolder) -> Self {
        let chosen = session.chosen_zones().await;
        let zones = chosen.unwrap_or_else(|| session.service.calendar.time_zones(&folder.view));
        Self { client: ClientZone::new(session.header.as_ref(), &zones), zones, now: session.now() }
    }
}

/// The object that a client creates or changes.
struct Target {
    /// The unredacted content, or `None` for a new object.
    content: Option<Vec<u8>>,
    /// The UID for a new object.
    new_uid: String,
}

/// Returns the new content of an object. It owns its values, so that it can run on another thread.
type Change = Box<dyn FnOnce(&Context, Target) -> Result<Vec<u8>> + Send>;

/// Runs a conversion of the content that the user may see.
async fn read<T: Send + 'static>(
    session: &Session,
    item: &ObjectItem,
    convert: impl FnOnce(&[u8]) -> Result<T> + Send + 'static,
) -> Result<T> {
    let (is_cheap, item) = (are_cheap([&item.object]), item.clone());
    objects::convert(session, is_cheap, move |_| {
        convert(&item.folder.view.visible_content(&item.object))
    })
    .await
}

/// Returns the item's element with at least the properties of the shape, in any order. The caller adds
/// `ItemId`, `ParentFolderId`, `EffectiveRights` and the extended properties.
pub(crate) async fn render(session: &Session, item: &ObjectItem, shape: &Shape) -> Result<Xml> {
    let kind = item.object.row.facts.kind;
    let (name, class) = match kind {
        ObjectKind::Contact => ("Contact", "IPM.Contact"),
        ObjectKind::Group => ("DistributionList", "IPM.DistList"),
        ObjectKind::Task => ("Task", "IPM.Task"),
        _ => ("Message", "IPM.StickyNote"),
    };
    let mut element = t(name).with(t("ItemClass").text(class));
    // Synchronisation asks for no more than this, and need not parse the object.
    if shape.wants_only(|name| matches!(name, "ItemId" | "ItemClass" | "ParentFolderId")) {
        return Ok(element);
    }
    if kind == ObjectKind::Group && shape.wants("Members") {
        element.children.extend(group::render_members(session, item).await?);
    }
    let (context, stored, shape) =
        (Context::new(session, &item.folder).await, item.clone(), shape.clone());
    let fields = read(session, item, move |content| match kind {
        ObjectKind::Contact | ObjectKind::Group => {
            contact::render(&context, &stored, content, &shape)
        }
        ObjectKind::Task => task::render(&context, &stored, content, &shape),
        _ => note::render(&context, content, &shape),
    });
    Ok(element.with_all(fields.await?).with_all(common::metadata(&item.object)))
}

/// Stores a new contact, contact group, task or note.
pub(crate) async fn create(
    session: &Session,
    folder: &ObjectFolder,
    item: &Element,
    edit: &Edit<'_>,
) -> Result<ObjectItem> {
    folder.check_writable()?;
    let is_group = item.local_name() == "DistributionList";
    let content = edited_content(session, folder, None, is_group, edit).await?;
    create_object(session, folder, content, &Sending::Nothing).await
}

/// Returns the content of an object after an edit.
pub(crate) async fn update(
    session: &Session,
    item: &ObjectItem,
    edit: &Edit<'_>,
) -> Result<NewContent> {
    let is_group = item.object.row.facts.kind == ObjectKind::Group;
    let content = edited_content(session, &item.folder, Some(item), is_group, edit).await?;
    Ok(NewContent::new(content, false))
}

async fn edited_content(
    session: &Session,
    folder: &ObjectFolder,
    existing: Option<&ObjectItem>,
    is_group: bool,
    edit: &Edit<'_>,
) -> Result<Vec<u8>> {
    common::check_supported(edit, folder.class() == Class::Contacts && !is_group)?;
    let context = Context::new(session, folder).await;
    let change = match folder.class() {
        Class::Contacts if is_group => group::parse(session, folder, existing, edit).await?,
        Class::Contacts => contact::parse(&context, edit)?,
        Class::Tasks => task::parse(&context, folder, edit)?,
        _ => note::parse(edit)?,
    };
    apply(session, folder, existing, change).await
}

async fn apply(
    session: &Session,
    folder: &ObjectFolder,
    existing: Option<&ObjectItem>,
    change: Change,
) -> Result<Vec<u8>> {
    let content = existing.and_then(|one| one.object.content.as_deref()).map(<[u8]>::to_vec);
    let target = Target { content, new_uid: Uuid::from_u128(session.new_operation()).to_string() };
    let context = Context::new(session, folder).await;
    objects::convert(session, false, move |_| change(&context, target)).await
}

/// Returns the photo of a contact, which is its only attachment.
pub(crate) async fn photo(session: &Session, contact: &ObjectItem) -> Result<Option<Vec<u8>>> {
    if contact.object.row.facts.kind != ObjectKind::Contact {
        return Ok(None);
    }
    read(session, contact, |content| Ok(Contact::read(content)?.picture)).await
}

pub(crate) async fn set_photo(
    session: &Session,
    contact: &ObjectItem,
    photo: Option<Vec<u8>>,
) -> Result<ObjectItem> {
    if contact.object.row.facts.kind != ObjectKind::Contact {
        return Err(common::NO_ATTACHMENTS);
    }
    let merge = |current: ObjectItem| with_photo(session, current, photo.clone());
    update_object(session, contact, merge).await
}

async fn with_photo(
    session: &Session,
    contact: ObjectItem,
    photo: Option<Vec<u8>>,
) -> Result<NewContent> {
    let patch = ContactPatch { picture: Some(photo), ..ContactPatch::default() };
    let change: Change = Box::new(move |context, target| {
        Ok(patch.apply(&target.content.unwrap_or_default(), context.now)?)
    });
    let content = apply(session, &contact.folder, Some(&contact), change).await?;
    Ok(NewContent::new(content, false))
}
