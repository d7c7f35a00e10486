//! FolderCreate, FolderUpdate and FolderDelete (MS-ASCMD §2.2.1.3, 4 and 6), for the user's own
//! folders. A repeated request succeeds like the first one.

use posthouse_calendar::NotifyScope;
use posthouse_directory::{Actor, Change};
use posthouse_filter::rules::follow_folder_rename;
use posthouse_mailbox::is_descendant;
use posthouse_store::{FolderUse, MailboxId, ObjectChange, Property, Request, Response};

use super::folder_sync::{self, Entry, FolderType, KnownFolders, MALFORMED_REQUEST, ROOT};
use crate::{
    collection::{Collection, MailFolder},
    error::{Error, Result, status::SUCCESS},
    request_line::Command,
    session::Session,
    state::State,
    wbxml::{Element, tags::folders},
};

const NAME_EXISTS: u16 = 2;
const SYSTEM_FOLDER: Error = Error::Status(3);
const NOT_FOUND: u16 = 4;
const PARENT_NOT_FOUND: Error = Error::Status(5);
const MAX_NAME_CHARS: usize = 256;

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
    let name = request.text_of(folders::DisplayName).filter(|name| !name.trim().is_empty());
    let name =
        name.filter(|name| name.chars().count() <= MAX_NAME_CHARS).ok_or(Error::Malformed)?;
    let parent = request.text_of(folders::ParentId).ok_or(Error::Malformed)?;
    Ok(Entry { id, parent: parent.into(), name: name.into(), kind })
}

/// Returns the full name of a mail folder, and its parent.
fn full_name<'a>(entry: &Entry, own: &'a [MailFolder]) -> Result<(String, Option<&'a MailFolder>)> {
    if entry.name.contains('/') {
        return Err(Error::Malformed);
    }
    if entry.parent == ROOT {
        return Ok((entry.name.clone(), None));
    }
    let parent = own.iter().find(|one| one.id == entry.parent).ok_or(PARENT_NOT_FOUND)?;
    Ok((format!("{}/{}", parent.folder.name, entry.name), Some(parent)))
}

fn name_property(entry: &Entry) -> Vec<Property> {
    vec![Property { viewer: None, name: Property::NAME.into(), value: Some(entry.name.clone()) }]
}

/// Updates shares or mail rules. The folder has already changed, so a failure is only logged.
async fn follow_in_directory(session: &Session, changes: Vec<Change>) {
    let actor = Actor::Account(session.account().id);
    if !changes.is_empty()
        && let Err(error) = session.server.directory.change(actor, Change::All(changes)).await
    {
        tracing::warn!(target: "warning", user = %session.account().name, %error,
            "cannot update the shares or mail rules of a folder");
    }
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
        None if purpose.is_mail() => create_mail_folder(session, &entry).await?,
        None => create_object_folder(session, &entry, purpose).await?,
    };
    Ok(entry)
}

async fn create_mail_folder(session: &Session, entry: &Entry) -> Result<String> {
    let (own, mailbox) = (session.own_mail_folders().await?, MailboxId(session.account().id.0));
    let (name, parent) = full_name(entry, &own)?;
    let request = Request::CreateFolder { mailbox, name: name.clone(), purpose: FolderUse::None };
    let Response::Folder(folder) = session.request(request).await? else {
        return Err(Error::unexpected_response());
    };
    let parent = parent.map(|parent| parent.folder.id.0);
    follow_in_directory(
        session,
        session.server.directory.initial_shares(session.account(), parent, folder.id.0),
    )
    .await;
    session.request(Request::Subscribe { mailbox, name, subscribed: true }).await?;
    Ok(folder.id.0.to_string())
}

async fn create_object_folder(
    session: &Session,
    entry: &Entry,
    purpose: FolderUse,
) -> Result<String> {
    let (mailbox, slug) =
        (MailboxId(session.account().id.0), posthouse_directory::new_id().to_string());
    let change = ObjectChange::CreateFolder { purpose, slug, properties: name_property(entry) };
    match session.request(Request::ChangeObjects { mailbox, change }).await? {
        Response::ObjectFolders(created) => created.first().map(|one| one.id.0.to_string()),
        _ => None,
    }
    .ok_or_else(Error::unexpected_response)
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
    let entry = requested(request, collection.id().to_owned(), kind)?;
    match collection {
        Collection::Mail(mail) => {
            let (from, (to, _)) =
                (&mail.folder.name, full_name(&entry, &session.own_mail_folders().await?)?);
            if is_descendant(&to, from) {
                return Err(PARENT_NOT_FOUND);
            }
            if *from != to {
                session
                    .request(Request::RenameFolder {
                        mailbox: mail.mailbox(),
                        from: from.clone(),
                        to: to.clone(),
                    })
                    .await?;
                follow_in_directory(
                    session,
                    follow_folder_rename(
                        &session.server.directory,
                        session.account().id,
                        from,
                        &to,
                    ),
                )
                .await;
            }
        }
        Collection::Objects(objects) => {
            let change = ObjectChange::SetProperties {
                folder: objects.view.folder.id,
                properties: name_property(&entry),
            };
            session
                .request(Request::ChangeObjects { mailbox: objects.view.mailbox(), change })
                .await?;
        }
        Collection::Empty(_) => return Err(Error::Denied),
    }
    Ok(entry)
}

async fn delete(session: &Session, request: &Element, known: &mut KnownFolders) -> Result<()> {
    let id = request.text_of(folders::ServerId).ok_or(Error::Malformed)?;
    match editable(session, request).await {
        Ok((Collection::Mail(mail), _)) => delete_mail_folder(session, &mail).await?,
        Ok((Collection::Objects(objects), _)) => {
            session
                .server
                .calendar
                .delete_folder(session.account(), &objects.view, NotifyScope::All)
                .await?;
        }
        Err(Error::NoSuchFolder) if known.folders.contains_key(id) => {}
        other => return other.and(Err(Error::Denied)),
    }
    known.folders.remove(id);
    State::new(session, id).remove().await
}

/// Deletes a folder with its subfolders, the deepest first.
async fn delete_mail_folder(session: &Session, top: &MailFolder) -> Result<()> {
    let mut all = session.own_mail_folders().await?;
    all.retain(|one| one.id == top.id || is_descendant(&one.folder.name, &top.folder.name));
    if all.iter().any(|one| {
        matches!(one.folder.purpose, FolderUse::Drafts | FolderUse::Sent | FolderUse::Trash)
    }) {
        return Err(Error::Denied);
    }
    all.sort_by(|one, other| other.folder.name.cmp(&one.folder.name));
    let mailbox = top.mailbox();
    for MailFolder { folder, .. } in all {
        session.request(Request::RemoveFolder { mailbox, name: folder.name.clone() }).await?;
        // The store keeps the subscription of a deleted folder, as IMAP requires. There may be none.
        let _ = session
            .request(Request::Subscribe { mailbox, name: folder.name, subscribed: false })
            .await;
        follow_in_directory(
            session,
            session.server.directory.unshare(session.account().id, folder.id.0),
        )
        .await;
    }
    Ok(())
}
