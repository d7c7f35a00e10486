//! Saves, changes, sends and marks messages.

mod reply;
mod state;

use bytes::Bytes;
use posthouse_cluster::Timestamp;
use posthouse_exchange::mapi::ItemClass;
use posthouse_items::{MailFolder, mail, send::SentCopy};
use posthouse_mime::Date;
use posthouse_store::{BodyHash, FlagChange, Flags, Message, NewItem, UidSet};

use self::{reply::Reply, state::StateEdit};
use super::{
    compose::{ContentEdit, header_field},
    draft, post,
};
use crate::{
    edit::Edit,
    error::{Error, Result},
    extended::{self, Implied, Subject},
    ids::VirtualFolder,
    items::{
        render_fields,
        transfer::{self, Action},
    },
    lookup::{self, Folder, Item, MessageItem},
    response::{Responses, batch},
    session::Session,
    shape::Shape,
    xml::{Element, ElementExt, Xml, parse_bool},
};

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
    let implied = nested.as_ref().map(|edit| Implied::of(ItemClass::Message, edit)).transpose()?;
    let nested = nested.zip(implied.as_ref());
    let nested =
        nested.map(|(edit, implied)| implied.add_to(ItemClass::Message, edit)).transpose()?;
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
        // These must not rewrite an uploaded message. Evolution expresses its flag as importance.
        for name in ["Importance", "ConversationIndex", "ConversationTopic"] {
            content.ignore(name);
        }
    }
    let message = match &reply {
        Some(reply) => reply.build(session, content).await?,
        None => content.build(session, Bytes::new()).await?,
    };
    if let Some(copy) = copy {
        let hash =
            draft::send(session, "", message, (copy, state.patched(Flags::default()))).await?;
        keep_properties(session, copy, hash, None, edit).await;
        if let Some(reply) = reply {
            reply.mark_sent(session).await;
        }
        return Ok(None);
    }
    let message = if is_mime { message } else { draft::complete(session, message).await? };
    let received = received(session, edit, (is_mime && !is_draft).then_some(&message)).await?;
    let mut flags = state.initial_flags(is_draft);
    if is_post {
        post::mark(&mut flags);
    }
    let saved = save(session, folder, message, flags, received).await?;
    if let Some(saved) = saved.as_ref().filter(|_| nested.is_some()) {
        extended::store(session, None, Subject::Item(saved), edit).await?;
    }
    Ok(saved)
}

/// Outlook for Mac nests a whole message in a reply or forward. Returns the properties of both.
fn with_nested_message(item: &Element) -> Result<Option<Edit<'_>>> {
    let Some(message) = item.child_named("Message") else { return Ok(None) };
    let (mut edit, outer) = (Edit::of_new(message)?, Edit::of_new(item)?);
    edit.fields.extend(outer.named.fields.into_iter().filter(|change| change.name != "Message"));
    edit.extended.extend(outer.extended);
    Ok(Some(edit))
}

/// Returns the time of receipt of a new message. One that is `uploaded` from another account keeps
/// the time of its last hop, or else its date.
async fn received(
    session: &Session,
    edit: &Edit<'_>,
    uploaded: Option<&Bytes>,
) -> Result<Timestamp> {
    if let Some(time) = edit.value("DateTimeReceived") {
        return Ok(draft::timestamp(time.time_value()?));
    }
    let now = session.service.env.clock.now();
    let Some(message) = uploaded else { return Ok(now) };
    let read = |bytes: &[u8]| {
        let hop = header_field(bytes, "Received");
        let hop = hop.and_then(|text| Date::parse(text.rsplit_once(';')?.1.trim()));
        hop.or_else(|| Date::parse(&header_field(bytes, "Date")?)).map(Date::seconds)
    };
    let stated = mail::compute(session, message, read).await?;
    Ok(stated.map_or(now, |seconds| draft::timestamp(seconds).min(now)))
}

/// Gives the copy of a sent message its extended properties. A failure is not reported, because the
/// user would send the message again.
async fn keep_properties(
    session: &Session,
    copy: SentCopy<'_>,
    hash: BodyHash,
    draft: Option<&MessageItem>,
    edit: &Edit<'_>,
) {
    let owner = match copy {
        SentCopy::None => return,
        SentCopy::Sent => session.account().id,
        SentCopy::Folder(folder) => folder.view.owner.id,
    };
    let draft = draft.cloned().map(Item::Message);
    let stored = extended::store_for_copy(session, (owner, hash), draft.as_ref(), edit);
    if let Err(error) = Box::pin(stored).await {
        tracing::warn!(error.code, "the copy of a sent message lacks its extended properties");
    }
}

/// Returns `None` if the stored message is private, and therefore hidden from the user.
async fn save(
    session: &Session,
    folder: Option<&Folder>,
    message: Bytes,
    flags: Flags,
    received: Timestamp,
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
        let flags = state.patched(message.item.flags.clone());
        let hash = draft::send_stored(session, message, content, (copy, flags)).await?;
        keep_properties(session, copy, hash, Some(message), edit).await;
        return Ok(None);
    }
    let mut message = message.clone();
    if mail::is_draft(&message.folder, &message.item) && !content.is_empty() {
        let stored = mail::read(session, &message.folder, &message.item).await?;
        let is_mime = content.has("MimeContent");
        let edited = content.build(session, stored).await?;
        let edited = if is_mime { edited } else { draft::complete(session, edited).await? };
        message = draft::replace(session, &message, edited).await?;
    } else if content.is_essential() || changes_sensitivity(session, &message, edit).await? {
        let text = "Only the content and the sensitivity of a draft can be changed.";
        return Err(Error::of("ErrorInvalidPropertySet", text));
    }
    state.apply(session, &message).await?;
    message.item = message.folder.item_by_id(session, message.id).await?;
    Ok(Some(Item::Message(message)))
}

/// The header decides whether a delegate sees a message, so no other value may be shown.
async fn changes_sensitivity(
    session: &Session,
    message: &MessageItem,
    edit: &Edit<'_>,
) -> Result<bool> {
    let Some(new) = edit.text("Sensitivity") else { return Ok(false) };
    let (item, mut shape) = (Item::Message(message.clone()), Shape::default());
    shape.add_field("Sensitivity");
    let fields = Box::pin(render_fields(session, &item, &shape)).await?;
    let new = if new.is_empty() { "Normal" } else { new.trim() };
    Ok(fields.child("Sensitivity").is_some_and(|old| old.text != new))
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
            let flags = message.item.flags.clone();
            let hash = draft::send_stored(session, &message, unchanged, (copy, flags)).await?;
            keep_properties(session, copy, hash, Some(&message), &Edit::default()).await;
            Ok(Vec::new())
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
