//! Saves, changes, sends and marks messages.

mod reply;
mod state;

use bytes::Bytes;
use posthouse_items::{MailFolder, mail, send::SentCopy};
use posthouse_store::{FlagChange, Flags, Message, NewItem, UidSet};

use self::{reply::Reply, state::StateEdit};
use super::{compose::ContentEdit, draft};
use crate::{
    edit::Edit,
    error::{Error, Result},
    extended::{self, Subject},
    ids::VirtualFolder,
    items::transfer::{self, Action},
    lookup::{self, Folder, Item, MessageItem},
    response::{Responses, batch},
    session::Session,
    xml::{Element, ElementExt, Xml, parse_bool},
};

/// PidTagMessageDeliveryTime.
const DELIVERY_TIME: u16 = 0x0E06;
const NOT_CREATABLE: Error = Error::of(
    "ErrorInvalidItemForOperationCreateItem",
    "The server cannot create this kind of item.",
);

/// Saves or sends a `Message`, `PostItem`, `ReplyToItem`, `ReplyAllToItem` or `ForwardItem`.
/// `folder` is the `SavedItemFolderId`. A sent message has no item.
pub(crate) async fn create(
    session: &Session,
    request: &Element,
    folder: Option<&Folder>,
    item: &Element,
    edit: &Edit<'_>,
) -> Result<Option<Item>> {
    if item.local_name() == "SuppressReadReceipt" {
        return suppress_read_receipt(session, item).await.map(|()| None);
    }
    let nested = with_nested_message(item)?;
    let edit = nested.as_ref().unwrap_or(edit);
    let reply = Reply::parse(session, item).await?;
    // A post is stored as a message that is complete without being sent.
    let is_post = item.local_name() == "PostItem";
    let is_message = reply.is_some() || is_post || ["Message", "Item"].contains(&item.local_name());
    // An associated item is meant to be hidden, and would appear as a message.
    if !is_message || edit.text("IsAssociated").and_then(|text| parse_bool(&text)) == Some(true) {
        return Err(NOT_CREATABLE);
    }
    count_unsupported(edit);
    let (mut content, state) = (ContentEdit::new(session, edit), StateEdit::parse(edit)?);
    let (copy, is_draft) =
        (disposition(request, folder)?, !is_post && state.is_draft != Some(false));
    let is_mime = content.has("MimeContent");
    if is_mime && !is_draft && copy.is_none() {
        // Evolution expresses its flag as importance, which must not rewrite an uploaded message.
        content.ignore("Importance");
    }
    let message = match &reply {
        Some(reply) => reply.build(session, content).await?,
        None => content.build(session, Bytes::new()).await?,
    };
    if let Some(copy) = copy {
        draft::send(session, "", message, copy).await?;
        if let Some(reply) = reply {
            reply.mark_sent(session).await;
        }
        return Ok(None);
    }
    let message = if is_mime { message } else { draft::complete(session, message).await? };
    let saved = save(session, folder, message, state.initial_flags(is_draft), edit).await?;
    if let Some(saved) = saved.as_ref().filter(|_| nested.is_some()) {
        extended::store(session, None, Subject::Item(saved), edit).await?;
    }
    Ok(saved)
}

/// Outlook for Mac nests a whole message in a reply or forward. Returns the properties of both.
fn with_nested_message(item: &Element) -> Result<Option<Edit<'_>>> {
    let Some(message) = item.child_named("Message") else { return Ok(None) };
    let (mut edit, outer) = (Edit::of_new(message)?, Edit::of_new(item)?);
    edit.fields.extend(outer.fields.into_iter().filter(|change| change.name != "Message"));
    edit.extended.extend(outer.extended);
    Ok(Some(edit))
}

/// Returns `None` if the stored message is private, and therefore hidden from the user.
async fn save(
    session: &Session,
    folder: Option<&Folder>,
    message: Bytes,
    flags: Flags,
    edit: &Edit<'_>,
) -> Result<Option<Item>> {
    draft::check_size(session, &message)?;
    let folder = match folder {
        // The Outbox holds nothing, so a message waits in Drafts until its client sends it.
        None | Some(Folder::Virtual(_, VirtualFolder::Outbox)) => {
            &lookup::distinguished(session, session.own_mailbox(), "drafts").await?
        }
        Some(folder) => folder,
    };
    let folder = mail_folder(folder)?.clone();
    let delivered = edit.extended.iter().rfind(|(uri, _)| uri.tag() == Some(DELIVERY_TIME));
    let received = match delivered.and_then(|(_, property)| (*property)?.child_named("Value")) {
        Some(time) => draft::timestamp(time.time_value()?),
        None => session.service.env.clock.now(),
    };
    let messages = vec![NewItem { message: Message(message), flags, received }];
    let uid = mail::append(session, &folder, messages, session.new_operation()).await?;
    let item = folder.items(session, UidSet::from_uids([uid])).await?.pop();
    Ok(item.map(|item| Item::Message(MessageItem { id: uid, item, folder })))
}

/// The server sends no read receipts. The keyword of RFC 3503 keeps other clients from sending one.
async fn suppress_read_receipt(session: &Session, item: &Element) -> Result<()> {
    let MessageItem { folder, item, .. } = reply::referenced(session, item).await?;
    let flags = Flags { system: 0, keywords: vec!["$MDNSent".to_owned()] };
    Ok(mail::change_flags(session, &folder, &[item.uid], FlagChange::Add, flags).await?)
}

/// Changes a message, and returns its new state unless it has been sent.
pub(crate) async fn update(
    session: &Session,
    request: &Element,
    message: &MessageItem,
    edit: &Edit<'_>,
) -> Result<Option<Item>> {
    message.folder.check_writable()?;
    count_unsupported(edit);
    let (content, state) = (ContentEdit::new(session, edit), StateEdit::parse(edit)?);
    let folder = saved_item_folder(session, request).await?;
    if let Some(copy) = disposition(request, folder.as_ref())? {
        return draft::send_stored(session, message, content, copy).await.map(|()| None);
    }
    let mut message = message.clone();
    if mail::is_draft(&message.folder, &message.item) && !content.is_empty() {
        let stored = mail::read(session, &message.folder, &message.item).await?;
        let is_mime = content.has("MimeContent");
        let edited = content.build(session, stored).await?;
        let edited = if is_mime { edited } else { draft::complete(session, edited).await? };
        message = draft::replace(session, &message, edited).await?;
    } else if content.is_essential() {
        let text = "Only the content of a draft can be changed.";
        return Err(Error::of("ErrorInvalidPropertySet", text));
    }
    state.apply(session, &message).await?;
    message.item = message.folder.item_by_id(session, message.id).await?;
    Ok(Some(Item::Message(message)))
}

fn count_unsupported(edit: &Edit<'_>) {
    let others = state::PROPERTIES.into_iter().chain(["ItemClass", "ReferenceItemId", "Sender"]);
    edit.count_unsupported(&Vec::from_iter(ContentEdit::properties().chain(others)));
}

/// Returns where the copy of a message goes, or `None` if the message is only saved.
fn disposition<'a>(request: &Element, folder: Option<&'a Folder>) -> Result<Option<SentCopy<'a>>> {
    match request.attribute_named("MessageDisposition") {
        None | Some("SaveOnly") => Ok(None),
        Some("SendOnly") => Ok(Some(SentCopy::None)),
        Some("SendAndSaveCopy") => sent_copy(folder).map(Some),
        Some(_) => Err(Error::invalid_request("The value of MessageDisposition is not valid.")),
    }
}

fn sent_copy(folder: Option<&Folder>) -> Result<SentCopy<'_>> {
    folder.map_or(Ok(SentCopy::Sent), |folder| mail_folder(folder).map(SentCopy::Folder))
}

fn mail_folder(folder: &Folder) -> Result<&MailFolder> {
    match folder {
        Folder::Mail(folder) => Ok(folder),
        _ => {
            Err(Error::of("ErrorInvalidFolderTypeForOperation", "The folder cannot hold messages."))
        }
    }
}

async fn saved_item_folder(session: &Session, request: &Element) -> Result<Option<Folder>> {
    let Some(id) = request.list("SavedItemFolderId").next() else { return Ok(None) };
    lookup::folder(session, id).await.map(Some)
}

fn bool_attribute(request: &Element, name: &str) -> Result<bool> {
    let invalid = || Error::invalid_request(format!("The attribute {name} must be true or false."));
    request.attribute_named(name).and_then(parse_bool).ok_or_else(invalid)
}

pub(crate) async fn send_item(session: &Session, request: &Element) -> Result<Xml> {
    let saves_copy = bool_attribute(request, "SaveItemToFolder")?;
    let mut responses = Responses::new("SendItem");
    for id in batch(request.list("ItemIds"))? {
        let send = async {
            let Item::Message(message) = lookup::item(session, id).await? else {
                return Err(draft::NOT_SENDABLE);
            };
            let folder = saved_item_folder(session, request).await?;
            let copy = if saves_copy { sent_copy(folder.as_ref())? } else { SentCopy::None };
            let unchanged = ContentEdit::new(session, &Edit::default());
            draft::send_stored(session, &message, unchanged, copy).await.map(|()| Vec::new())
        };
        responses.add(send).await;
    }
    Ok(responses.finish())
}

pub(crate) async fn mark_all_items_as_read(session: &Session, request: &Element) -> Result<Xml> {
    let is_read = request.required("ReadFlag")?.bool_value()?;
    let change = if is_read { FlagChange::Add } else { FlagChange::Remove };
    let mut responses = Responses::new("MarkAllItemsAsRead");
    for id in batch(request.list("FolderIds"))? {
        let mark = async {
            // Other folders have no items with a read state.
            if let Folder::Mail(folder) = lookup::folder(session, id).await? {
                let uids = mail::all_uids(session, &folder).await?;
                let seen = Flags { system: Flags::SEEN, keywords: Vec::new() };
                mail::change_flags(session, &folder, &uids, change, seen).await?;
            }
            Ok(Vec::new())
        };
        responses.add(mark).await;
    }
    Ok(responses.finish())
}

pub(crate) async fn mark_as_junk(session: &Session, request: &Element) -> Result<Xml> {
    let is_junk = bool_attribute(request, "IsJunk")?;
    let action = Action::Junk { is_junk, moves: bool_attribute(request, "MoveItem")? };
    transfer::execute(session, request, "MarkAsJunk", Ok(action)).await
}
