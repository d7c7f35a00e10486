//! `ReplyToItem`, `ReplyAllToItem` and `ForwardItem`, for which the server includes the original.

use std::collections::HashSet;

use bytes::Bytes;
use posthouse_directory::{AccountId, Directory};
use posthouse_exchange::message::{
    Attachment, BodyFormat, DraftPatch, Mailbox, Message, NewAttachment, Response, ResponseKind,
};
use posthouse_items::mail;
use posthouse_store::FolderUse;

use crate::{
    calendar,
    error::{Error, Result},
    items::is_event,
    lookup::{self, Item, MessageItem},
    messages::compose::{ContentEdit, blocking},
    session::Session,
    xml::{Element, ElementExt},
};

const INVALID_REFERENCE: Error =
    Error::of("ErrorInvalidReferenceItem", "This action does not apply to an item of this class.");

pub(super) struct Reply {
    original: Item,
    kind: ResponseKind,
    is_to_all: bool,
}

/// Returns the message that `ReferenceItemId` names.
pub(super) async fn referenced(session: &Session, item: &Element) -> Result<MessageItem> {
    match lookup::item(session, item.required("ReferenceItemId")?).await? {
        Item::Message(message) => Ok(message),
        Item::Object(_) => Err(INVALID_REFERENCE),
    }
}

impl Reply {
    /// Returns `None` for any other kind of item.
    pub(super) async fn parse(session: &Session, item: &Element) -> Result<Option<Self>> {
        let (kind, is_to_all) = match item.local_name() {
            "ReplyToItem" => (ResponseKind::Reply, false),
            "ReplyAllToItem" => (ResponseKind::Reply, true),
            "ForwardItem" => (ResponseKind::Forward, false),
            _ => return Ok(None),
        };
        let original = lookup::item(session, item.required("ReferenceItemId")?).await?;
        Ok(Some(Self { original, kind, is_to_all }))
    }

    /// `NewBodyContent` precedes the quoted original. `Body` and `MimeContent` are complete.
    pub(super) async fn build(&self, session: &Session, content: ContentEdit) -> Result<Bytes> {
        let (bytes, is_in_sent) = match &self.original {
            Item::Message(MessageItem { folder, item, .. }) => {
                (mail::read(session, folder, item).await?, folder.folder.purpose == FolderUse::Sent)
            }
            Item::Object(event) if is_event(event) => {
                (calendar::as_message(session, event).await?.into(), false)
            }
            Item::Object(_) => return Err(INVALID_REFERENCE),
        };
        let directory = session.service.directory.clone();
        let user = session.account().id;
        let (kind, is_to_all) = (self.kind, self.is_to_all);
        let build = move || {
            let original = Message::parse(&bytes);
            let header = match kind {
                ResponseKind::Reply => {
                    let own = own_addresses(&directory, user, &content, &original)?;
                    let to = reply_recipients(&original, is_in_sent, &own);
                    reply_header(&original, to, is_to_all, own)
                }
                ResponseKind::Forward => with_subject("FW", &original),
            };
            let mut own = content.apply(&header.apply(&Message::parse(&[])))?;
            let is_mime = content.has("MimeContent");
            let has_body = content.has("Body") && !content.has("NewBodyContent");
            if has_body && !is_mime {
                own = with_attachments(&Message::parse(&own), &original, kind);
            }
            let response = Response { kind, own: &Message::parse(&own), original: &original };
            Ok(if is_mime || has_body {
                response.without_original()
            } else {
                response.with_original()
            })
        };
        Ok(blocking(session, build).await?.into())
    }

    /// Flags the original. A failure is not reported, because the user would send the reply again.
    pub(super) async fn mark_sent(&self, session: &Session) {
        if let Item::Message(MessageItem { folder, item, .. }) = &self.original {
            let _ = mail::mark_responded(session, folder, item.uid, self.kind).await;
        }
    }
}

fn with_subject(prefix: &str, original: &Message<'_>) -> DraftPatch {
    DraftPatch { subject: Some(format!("{prefix}: {}", original.topic())), ..DraftPatch::default() }
}

/// Returns the addresses in `original`, in lower case, that belong to the user or to the mailbox in
/// whose name the reply is written.
fn own_addresses(
    directory: &Directory,
    user: AccountId,
    content: &ContentEdit,
    original: &Message<'_>,
) -> Result<Vec<String>> {
    let from = if content.has("From") { Message::parse(&content.apply(&[])?).from } else { None };
    let represented = from.and_then(|from| directory.sends_for(user, &from.address));
    let fields = [original.from.as_slice(), &original.reply_to, &original.to, &original.cc];
    let named = fields.into_iter().flatten().map(|mailbox| mailbox.address.to_lowercase());
    let accounts = represented.into_iter().chain([user]);
    Ok(accounts.flat_map(|id| directory.own_addresses_among(id, named.clone())).collect())
}

/// Returns the recipients of a plain reply. A reply to the user's own message goes to its
/// recipients. From does not prove authorship: a contact form puts the mailbox's address there, and
/// the customer's in Reply-To.
fn reply_recipients(original: &Message<'_>, is_in_sent: bool, own: &[String]) -> Vec<Mailbox> {
    let is_own = |mailbox: &Mailbox| own.contains(&mailbox.address.to_lowercase());
    let recipients = if original.to.is_empty() { &original.cc } else { &original.to };
    let is_outgoing = (is_in_sent && !recipients.iter().all(is_own))
        || (original.from.iter().any(is_own) && original.reply_to.iter().all(is_own));
    match original.reply_to.as_slice() {
        _ if is_outgoing && !recipients.is_empty() => recipients.clone(),
        [] => Vec::from_iter(original.from.clone()),
        reply_to => reply_to.to_vec(),
    }
}

/// Returns the default subject and recipients. `to` has the recipients of a plain reply.
fn reply_header(
    original: &Message<'_>,
    mut to: Vec<Mailbox>,
    is_to_all: bool,
    own: Vec<String>,
) -> DraftPatch {
    let mut cc = Vec::new();
    if is_to_all {
        let mut seen: HashSet<_> = to.iter().map(|one| one.address.to_lowercase()).collect();
        seen.extend(own);
        let mut is_new = |one: &&Mailbox| seen.insert(one.address.to_lowercase());
        to.extend(original.to.iter().filter(&mut is_new).cloned());
        cc.extend(original.cc.iter().filter(&mut is_new).cloned());
    }
    DraftPatch { to: Some(to), cc: Some(cc), ..with_subject("RE", original) }
}

/// Adds the original's images to which the client's body refers, and to a forward also the other
/// attachments, unless the client has included them.
fn with_attachments(own: &Message<'_>, original: &Message<'_>, kind: ResponseKind) -> Vec<u8> {
    let html = own.body(BodyFormat::Html);
    let included: HashSet<_> = own.attachments().iter().map(|one| own.content_of(one)).collect();
    let is_wanted = |one: &Attachment<'_>| match one.content_id() {
        Some(id) if one.is_inline => html.contains(id),
        _ => kind == ResponseKind::Forward,
    };
    let copy = |one: Attachment<'_>| NewAttachment {
        name: one.name(),
        media_type: one.media_type(),
        content: original.content_of(&one).into_owned(),
        content_id: one.content_id().map(str::to_owned),
        content_location: one.content_location().map(str::to_owned),
        is_inline: one.is_inline,
    };
    let wanted = original.attachments().into_iter().filter(is_wanted).map(copy);
    let added_attachments = wanted.filter(|one| !included.contains(&one.content[..])).collect();
    DraftPatch { added_attachments, ..DraftPatch::default() }.apply(own)
}
