//! Looks up items by id.

use std::collections::HashMap;

use posthouse_items::{ItemError, MailFolder, ObjectFolder};
use posthouse_store::{Object, ObjectKind, ObjectSelector, Uid, UidSet};

use super::{Folder, folder_by_ref};
use crate::{
    calendar::{self, SeriesCache},
    client_data,
    error::{Error, Result},
    ids::{ChangeKey, FolderRef, ItemRef, Opaque},
    session::Session,
    xml::{Element, ElementExt, Xml, t},
};

#[derive(Clone)]
pub(crate) struct MessageItem {
    pub(crate) folder: MailFolder,
    /// The UID in the message's id, which for an edited draft is that of its first version.
    pub(crate) id: Uid,
    /// The message, without its structure.
    pub(crate) item: posthouse_store::Item,
}

/// An event, a contact, a contact group, a task or a note.
#[derive(Clone)]
pub(crate) struct ObjectItem {
    pub(crate) folder: ObjectFolder,
    /// The object with its unredacted content. The user may see only what
    /// [`posthouse_calendar::CollectionView::visible_content`] returns.
    pub(crate) object: Object,
    /// The original start, if the item is one occurrence of a series.
    pub(crate) occurrence: Option<i64>,
}

/// An item that the user may read.
#[derive(Clone)]
#[allow(clippy::large_enum_variant)] // A request holds at most one batch of items.
pub(crate) enum Item {
    Message(MessageItem),
    Object(ObjectItem),
}

impl Item {
    pub(crate) fn reference(&self) -> ItemRef {
        match self {
            Self::Message(one) => ItemRef::message(&one.folder, one.id),
            Self::Object(one) => ItemRef::object(&one.folder, &one.object.row.name, one.occurrence),
        }
    }

    pub(crate) fn change_key(&self) -> ChangeKey {
        ChangeKey(match self {
            Self::Message(one) => one.item.modseq,
            Self::Object(one) => one.object.row.modseq,
        })
    }

    /// Returns an element of the schema's `ItemIdType`.
    pub(crate) fn id(&self, name: &'static str) -> Xml {
        let (id, change_key) = (self.reference().encode(), self.change_key().encode());
        t(name).attribute("Id", id).attribute("ChangeKey", change_key)
    }

    pub(crate) fn folder(&self) -> Folder {
        match self {
            Self::Message(one) => Folder::Mail(one.folder.clone()),
            Self::Object(one) => Folder::Objects(one.folder.clone()),
        }
    }
}

/// Looks up an `ItemId`, `OccurrenceItemId`, `RecurringMasterItemId` or `ReferenceItemId`.
pub(crate) async fn item(session: &Session, id: &Element) -> Result<Item> {
    item_among(session, id, None).await
}

/// Like [`item`], but does not read the `known` series again. A request that changes items would
/// get outdated ones.
pub(crate) async fn item_among(
    session: &Session,
    id: &Element,
    known: Option<&SeriesCache>,
) -> Result<Item> {
    let in_attribute = |name| id.attribute_named(name).and_then(ItemRef::decode);
    let (reference, index) = match id.local_name() {
        "OccurrenceItemId" => {
            let index = id.attribute_named("InstanceIndex").and_then(|index| index.parse().ok());
            (in_attribute("RecurringMasterId"), Some(index.ok_or(Error::MALFORMED_ID)?))
        }
        "RecurringMasterItemId" => (in_attribute("OccurrenceId"), None),
        _ => return known_or_stored(session, &ItemRef::of(id)?, known).await,
    };
    let reference = reference.ok_or(Error::MALFORMED_ID)?;
    let Item::Object(series) = known_or_stored(session, &reference, known).await? else {
        return Err(Error::NO_SUCH_ITEM);
    };
    let occurrence = match index {
        Some(index) => Some(calendar::occurrence_at(session, &series, index).await?),
        None => None,
    };
    Ok(Item::Object(ObjectItem { occurrence, ..series }))
}

async fn known_or_stored(
    session: &Session,
    id: &ItemRef,
    known: Option<&SeriesCache>,
) -> Result<Item> {
    if let Some(item) = known.and_then(|known| known.item(id)) {
        return Ok(Item::Object(item));
    }
    Box::pin(item_by_ref(session, id)).await
}

pub(crate) async fn item_by_ref(session: &Session, id: &ItemRef) -> Result<Item> {
    let found = match (parent(session, id.folder()).await?, id) {
        (Folder::Mail(folder), &ItemRef::Message { validity, uid, .. })
            if validity == folder.folder.uid_validity =>
        {
            // A replaced draft no longer exists, so only a missing message needs the lookup.
            let (id, item) = match folder.item_by_id(session, uid).await {
                Err(ItemError::NoSuchItem) => {
                    let id = client_data::current_uid(session, &folder, uid).await?;
                    (id, folder.item_by_id(session, id).await?)
                }
                found => (uid, found?),
            };
            Some(Item::Message(MessageItem { folder, id, item }))
        }
        (Folder::Objects(folder), ItemRef::Object { name, occurrence, .. }) => {
            let object = object_named(session, &folder, name).await?;
            object
                .map(|object| Item::Object(ObjectItem { folder, object, occurrence: *occurrence }))
        }
        _ => None,
    };
    found.ok_or(Error::NO_SUCH_ITEM)
}

/// Asks the store directly, because the calendar service reports damaged content as a temporary
/// failure, with which one object would block its whole folder.
async fn object_named(
    session: &Session,
    from: &ObjectFolder,
    name: &str,
) -> Result<Option<Object>> {
    let (mailbox, folder, _) = from.state();
    let selector = ObjectSelector::Names(vec![name.to_owned()]);
    let mut objects = session.store_client(mailbox).objects(folder, selector, true).await?;
    let calendar = &session.service.calendar;
    calendar.mark_private_cards(&from.view, &mut objects).await?;
    let objects = calendar.with_current_addresses(objects).await;
    let objects = objects.map_err(ItemError::from)?;
    let is_item = |kind| from.class().includes(kind) || kind == ObjectKind::Group;
    Ok(objects.into_iter().find(|one| is_item(one.row.facts.kind) && from.view.is_visible(one)))
}

async fn parent(session: &Session, id: FolderRef) -> Result<Folder> {
    let found = folder_by_ref(session, id).await;
    found.map_err(|error| if error == Error::NO_SUCH_FOLDER { Error::NO_SUCH_ITEM } else { error })
}

/// Returns the messages among `ids` that one request to each folder finds. The caller looks up the
/// other ids singly, so that a batch never holds the content of many objects.
pub(crate) async fn items(session: &Session, ids: &[&Element]) -> Result<Vec<Option<Item>>> {
    let references: Vec<_> = ids.iter().map(|id| ItemRef::of(id).ok()).collect();
    let mut wanted = HashMap::<FolderRef, Vec<Uid>>::new();
    for reference in references.iter().flatten() {
        if let ItemRef::Message { uid, .. } = reference {
            wanted.entry(reference.folder()).or_default().push(*uid);
        }
    }
    let mut found = HashMap::new();
    for (folder, uids) in wanted {
        let folder = match parent(session, folder).await {
            Ok(Folder::Mail(folder)) => folder,
            Err(error) if error.is_temporary() => return Err(error),
            _ => continue,
        };
        for (id, item) in folder.items_by_id(session, UidSet::from_uids(uids)).await? {
            let item = Item::Message(MessageItem { folder: folder.clone(), id, item });
            found.insert(item.reference(), item);
        }
    }
    Ok(references.into_iter().map(|id| found.get(&id?).cloned()).collect())
}
