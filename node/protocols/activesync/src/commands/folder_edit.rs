//! FolderCreate, FolderUpdate and FolderDelete (MS-ASCMD §2.2.1.3, 4 and 6), for the user's own
//! folders. A repeated request succeeds like the first one.

use posthouse_items::folders::{
    check_name, create_mail, create_objects, delete_mail, delete_objects, move_mail, rename_objects,
};
use posthouse_mailbox::MailboxView;
use posthouse_store::{FolderId, FolderUse};

use super::folder_sync::{self, Entry, FolderType, KnownFolders, MALFORMED_REQUEST, ROOT};
use crate::{
    collection::{Class, Collection, MailFolder, MailIds},
    error::{Error, Result, status::SUCCESS},
    request_line::Command,
    session::Session,
    state::State,
    wbxml::{Element, tags::folders},
};

const NAME_EXISTS: u16 = 2;
const SYSTEM_FOLDER: Error = Error::Status(3);
const NOT_FOUND: u16 = 4;
pub(crate) const PARENT_NOT_FOUND: Error = Error::Status(5);

pub(super) async fn handle(session: &Session, request: &Element) -> Result<Element> {
    let mut known = KnownFolders::load(session, request).await?;
    let command = session.line.command;
    let result = match command {
        Command::FolderCreate => create(session, request, &known).await.map(Some),
        Command::FolderUpdate => update(session, request).await.map(Some),
        _ => delete(session, request, &mut known).await.map(|()| None),
    };
    let entry = result.map_err(|error| match error {
        Error::FolderExists => Error::Status(NAME_EXISTS),
        Error::NoSuchFolder => Error::Status(NOT_FOUND),
        Error::Malformed | Error::Conversion(_) => MALFORMED_REQUEST,
        Error::Denied => SYSTEM_FOLDER,
        error => error,
    })?;
    let new_id = entry
        .as_ref()
        .filter(|_| command == Command::FolderCreate)
        .map(|one| folders::ServerId.text(&one.id));
    // The snapshot records what the device asked for, so FolderSync corrects any difference.
    known.folders.extend(entry.map(|entry| (entry.id.clone(), entry.hash())));
    Ok(command
        .root()
        .of([folders::Status.text(SUCCESS), known.save(session).await?])
        .with_all(new_id))
}

fn requested(request: &Element, id: String, kind: FolderType) -> Result<Entry> {
    let name = request.text_of(folders::DisplayName).ok_or(Error::Malformed)?;
    check_name(name, kind.purpose().map_or(Class::Email, Class::of))?;
    let parent = request.text_of(folders::ParentId).ok_or(Error::Malformed)?;
    Ok(Entry { id, parent: parent.into(), name: name.into(), kind })
}

/// Returns the parent of a mail folder, or `None` for the top level.
async fn parent_of(session: &Session, entry: &Entry) -> Result<Option<MailFolder>> {
    if entry.parent == ROOT {
        return Ok(None);
    }
    let mut own = session.own_mail_folders().await?.into_iter();
    own.find(|one| one.id() == entry.parent).map(Some).ok_or(PARENT_NOT_FOUND)
}

async fn create(session: &Session, request: &Element, known: &KnownFolders) -> Result<Entry> {
    let kind = FolderType(request.parse(folders::Type).ok_or(Error::Malformed)?);
    let (purpose, mut entry) =
        (kind.purpose().ok_or(Error::Malformed)?, requested(request, String::new(), kind)?);
    let is_same = |one: &Entry| {
        one.name == entry.name
            && one.kind.purpose() == Some(purpose)
            && (one.parent == entry.parent || !purpose.is_mail())
    };
    let existing = folder_sync::current(session).await?.entries.into_iter().find(is_same);
    entry.id = match existing {
        Some(existing) if known.folders.contains_key(&existing.id) => {
            return Err(Error::FolderExists);
        }
        Some(existing) => existing.id,
        None => create_own(session, &entry, purpose).await?.0.to_string(),
    };
    Ok(entry)
}

async fn create_own(session: &Session, entry: &Entry, purpose: FolderUse) -> Result<FolderId> {
    let own = MailboxView::for_owner(session.account().clone());
    Ok(if purpose.is_mail() {
        create_mail(session, &own, parent_of(session, entry).await?.as_ref(), &entry.name).await?
    } else {
        create_objects(session, &own, purpose, &entry.name).await?
    })
}

/// Returns the folder that a request names and its type, unless the device may not change it.
async fn editable(session: &Session, request: &Element) -> Result<(Collection, FolderType)> {
    let id = request.text_of(folders::ServerId).ok_or(Error::Malformed)?;
    let entries = folder_sync::current(session).await?.entries;
    let kind = entries.iter().find(|entry| entry.id == id).ok_or(Error::NoSuchFolder)?.kind;
    let collection = session.collection(id).await?;
    let is_own =
        collection.state().is_some_and(|(mailbox, ..)| mailbox.0 == session.account().id.0);
    if is_own && !kind.is_default() { Ok((collection, kind)) } else { Err(Error::Denied) }
}

async fn update(session: &Session, request: &Element) -> Result<Entry> {
    let (collection, kind) = editable(session, request).await?;
    let entry = requested(request, collection.id(), kind)?;
    match collection {
        Collection::Mail(mail) => {
            let parent = parent_of(session, &entry).await?;
            move_mail(session, &mail, parent.as_ref(), &entry.name).await?;
        }
        Collection::Objects(objects) => rename_objects(session, &objects, &entry.name).await?,
        Collection::Empty(_) => return Err(Error::Denied),
    }
    Ok(entry)
}

async fn delete(session: &Session, request: &Element, known: &mut KnownFolders) -> Result<()> {
    let id = request.text_of(folders::ServerId).ok_or(Error::Malformed)?;
    match editable(session, request).await {
        Ok((Collection::Mail(mail), _)) => delete_mail(session, &mail).await?,
        Ok((Collection::Objects(objects), _)) => delete_objects(session, &objects).await?,
        Err(Error::NoSuchFolder) if known.folders.contains_key(id) => {}
        other => return other.and(Err(Error::Denied)),
    }
    known.folders.remove(id);
    State::new(session, id).remove().await
}
