//! Translates items between WBXML and the item model. Each class has a module.

pub(crate) mod calendar;
pub(crate) mod contacts;
pub(crate) mod mail;
pub(crate) mod meeting_request;
pub(crate) mod notes;
pub(crate) mod placeholder;
pub(crate) mod recurrence;
pub(crate) mod rtf;
pub(crate) mod tasks;
pub(crate) mod text_fields;

use std::ops::Deref;

use posthouse_calendar::{CalendarService, are_cheap};
use posthouse_directory::AccountId;
use posthouse_items::objects::{self, OwnerContext};
use posthouse_store::Object;

use crate::{
    collection::{Class, Collection, MailIds, ObjectFolder, ObjectIds},
    error::{Error, Result},
    options::Options,
    request_line::Version,
    session::Session,
    wbxml::{Element, Tag},
};

/// What the conversion of an event, a contact, a task or a note depends on.
#[derive(Clone)]
pub(crate) struct ObjectContext {
    pub(crate) version: Version,
    /// The `DeviceType` of the request.
    pub(crate) device_type: String,
    /// See [`RequestLine::is_android`](crate::request_line::RequestLine::is_android).
    pub(crate) is_android: bool,
    pub(crate) owner: OwnerContext,
    pub(crate) options: Options,
    /// The `Supported` list of the first Sync request, if that had one.
    pub(crate) supported: Option<Vec<Tag>>,
}

impl Deref for ObjectContext {
    type Target = OwnerContext;

    fn deref(&self) -> &OwnerContext {
        &self.owner
    }
}

impl ObjectContext {
    pub(crate) async fn new(session: &Session, folder: &ObjectFolder, options: &Options) -> Self {
        let mut owner = OwnerContext::new(session, folder);
        // Before 16.1, an all-day event is sent as the times of midnight, which Android takes literally.
        let needs_zone = session.line.is_android() && session.version() != Version::V16_1;
        if needs_zone && let Some(zones) = session.chosen_zones().await {
            owner.zones = zones;
        }
        Self {
            version: session.version(),
            device_type: session.line.device_type.clone(),
            is_android: session.line.is_android(),
            owner,
            options: options.clone(),
            supported: None,
        }
    }

    /// See [`OwnerContext::for_object`].
    pub(crate) fn for_object(
        self,
        service: &CalendarService,
        owner: AccountId,
        object: &Object,
    ) -> Self {
        Self { owner: self.owner.for_object(service, owner, object), ..self }
    }
}

/// A stored object, redacted for the viewer.
pub(crate) struct StoredObject<'a> {
    pub(crate) content: &'a [u8],
    /// The time at which this version was stored, in seconds since the Unix epoch.
    pub(crate) modified: i64,
}

/// A client's addition or change of an object.
pub(crate) struct ObjectEdit<'a> {
    /// The stored content, or `None` for an addition.
    pub(crate) existing: Option<&'a [u8]>,
    /// The UID for a new object whose client supplies none. A repeated request has the same one.
    pub(crate) new_uid: &'a str,
    /// The `InstanceId` if only one occurrence is affected.
    pub(crate) instance: Option<&'a str>,
    /// The `ApplicationData` element. `None` deletes the occurrence.
    pub(crate) data: Option<&'a Element>,
}

/// Returns the children of `ApplicationData` for an object that was read with its content.
pub(crate) async fn render_object(
    session: &Session,
    folder: &ObjectFolder,
    object: Object,
    context: &ObjectContext,
) -> Result<Vec<Element>> {
    let (is_cheap, folder, context) = (are_cheap([&object]), folder.clone(), context.clone());
    let render = move |service: &CalendarService| {
        let context = context.for_object(service, folder.view.owner, &object);
        let content = folder.view.visible_content(&object);
        let modified = i64::try_from(object.changed.0 / 1000).unwrap_or(0);
        let server_id = folder.server_id(object.row.id);
        render_stored(
            folder.class(),
            &context,
            &server_id,
            &StoredObject { content: &content, modified },
        )
    };
    objects::convert(session, is_cheap, render).await
}

fn render_stored(
    class: Class,
    context: &ObjectContext,
    server_id: &str,
    object: &StoredObject<'_>,
) -> Result<Vec<Element>> {
    match class {
        Class::Calendar => calendar::render(context, server_id, object),
        Class::Contacts => contacts::render(context, object),
        Class::Tasks => tasks::render(context, object),
        Class::Notes | Class::Email => notes::render(context, object),
    }
}

/// Returns the content of an object after an edit.
pub(crate) fn apply(
    class: Class,
    context: &ObjectContext,
    edit: &ObjectEdit<'_>,
) -> Result<Vec<u8>> {
    // The device has a placeholder if the object cannot be converted, or could not be earlier.
    let is_placeholder = |content| {
        edit.data.is_some_and(placeholder::is_edited)
            || render_stored(class, context, "", &StoredObject { content, modified: 0 }).is_err()
    };
    if edit.existing.is_some_and(is_placeholder) {
        return Err(Error::conversion("a placeholder cannot be edited"));
    }
    let data = edit.data.map(rtf::convert_bodies).transpose()?;
    let edit = &ObjectEdit { data: data.as_deref(), ..*edit };
    match class {
        Class::Calendar => calendar::apply(context, edit),
        _ if edit.instance.is_some() => Err(Error::Malformed),
        Class::Contacts => contacts::apply(context, edit),
        Class::Tasks => tasks::apply(context, edit),
        Class::Notes | Class::Email => notes::apply(context, edit),
    }
}

/// Reads an item of any class, and returns the children of its `ApplicationData`.
pub(crate) async fn render(
    session: &Session,
    collection: &Collection,
    server_id: &str,
    options: &Options,
) -> Result<Vec<Element>> {
    match collection {
        Collection::Mail(folder) => {
            let message = mail::locate(session, folder, folder.uid(server_id)?).await?;
            mail::render(session, &message.folder, message.id, &message.item, options).await
        }
        Collection::Objects(folder) => {
            let object = folder.object(session, folder.object_id(server_id)?).await?;
            render_object(
                session,
                folder,
                object,
                &ObjectContext::new(session, folder, options).await,
            )
            .await
        }
        Collection::Empty(_) => Err(Error::NoSuchItem),
    }
}
