//! Renders a stored message. The message is read and parsed only if the shape requires that.

use bytes::Bytes;
use posthouse_exchange::message::MessageState;
use posthouse_groupware::calendar_text;
use posthouse_items::{
    ItemError,
    mail::{self, compute, is_draft, state_of},
};
use posthouse_mime::{BodyPart, may_have_calendar};
use posthouse_store::FolderUse;

use super::{Source, mailbox, mime_content, post};
use crate::{
    calendar,
    error::Result,
    items::try_render,
    lookup::MessageItem,
    session::Session,
    shape::Shape,
    xml::{Xml, format_time, t},
};

/// The properties that do not depend on the content of a message. `ResponseObjects` and
/// `ReceivedRepresenting` are not among them, because a meeting message has others.
const WITHOUT_CONTENT: &[&str] = &[
    "ItemId",
    "ParentFolderId",
    "EffectiveRights",
    "DateTimeReceived",
    "DateTimeCreated",
    "PostedTime",
    "LastModifiedTime",
    "Size",
    "Categories",
    "Flag",
    "IconIndex",
    "IsRead",
    "IsDraft",
    "IsUnmodified",
    "IsSubmitted",
    "IsResend",
    "IsAssociated",
    "ReceivedBy",
];
/// Takes the place of a message that cannot be read, because Apple Mail crashes without content.
const SUBSTITUTE: &[u8] = b"Subject: Damaged message\r\n\r\n\
    This message is damaged and cannot be displayed. Contact your administrator.\r\n";

/// Returns the item's element with at least the properties of the shape, in any order. The caller adds
/// `ItemId`, `ParentFolderId`, `EffectiveRights` and the extended properties.
pub(crate) async fn render(session: &Session, message: &MessageItem, shape: &Shape) -> Result<Xml> {
    let element = render_message(session, message, shape).await?;
    let is_post = element.name == "Message" && post::is_post(&message.item.flags);
    Ok(if is_post { post::convert(element) } else { element })
}

async fn render_message(session: &Session, message: &MessageItem, shape: &Shape) -> Result<Xml> {
    // A first sync requests only ids and content.
    let is_bare = shape.wants_only(|name| matches!(name, "ItemId" | "MimeContent"));
    let element = match is_bare && shape.extended.is_empty() {
        true => t("Message"),
        false => t("Message")
            .with_all(state(message))
            .with_all(received_by(session, message, shape).into_iter().flatten()),
    };
    // The element of a meeting message has another name, whatever the shape.
    if !needs_content(shape) && !may_be_meeting(session, message).await? {
        return Ok(element);
    }
    let bytes = read(session, message).await?;
    let meeting = as_meeting(session, message, shape, &bytes, &element);
    let mut element = match try_render(session, meeting).await?.flatten() {
        Some(meeting) => meeting,
        None => element
            .with(t("ReminderIsSet").text(false))
            .with_all(content(session, message, shape, &bytes, false).await?),
    };
    if shape.wants("MimeContent") {
        element.children.push(compute(session, &bytes, mime_content).await?);
    }
    Ok(element)
}

pub(super) fn needs_content(shape: &Shape) -> bool {
    !shape.wants_only(|name| WITHOUT_CONTENT.contains(&name))
}

pub(super) fn has_calendar_part(part: &BodyPart) -> bool {
    matches!((&*part.kind, &*part.subtype), ("text", "calendar") | ("application", "ics"))
        || part.children.iter().any(has_calendar_part)
}

/// Consults the stored structure, so that other messages need not be read.
async fn may_be_meeting(session: &Session, message: &MessageItem) -> Result<bool> {
    if let Some(known) = session.read_ahead.has_calendar_part(message) {
        return Ok(known);
    }
    let found = mail::with_structure(session, &message.folder, &[message.item.uid]).await?;
    Ok(found.iter().any(|(_, structure)| has_calendar_part(&structure.root)))
}

/// Returns the bytes of a message, or a substitute if they are damaged.
pub(crate) async fn read(session: &Session, message: &MessageItem) -> Result<Bytes> {
    let result = match session.read_ahead.take_content(message) {
        Some(bytes) => Ok(bytes),
        None => mail::read(session, &message.folder, &message.item).await,
    };
    match result {
        Ok(bytes) if !bytes.is_empty() => Ok(bytes),
        Ok(_) => Ok(SUBSTITUTE.into()),
        Err(ItemError::Conversion(reason)) => {
            tracing::warn!(target: "warning", user = %session.account().name, reason,
                "a message is damaged, so the EWS client receives a substitute");
            Ok(SUBSTITUTE.into())
        }
        Err(error) => Err(error.into()),
    }
}

fn state(MessageItem { folder, item, .. }: &MessageItem) -> impl Iterator<Item = Xml> {
    let (state, is_draft) = (state_of(&item.flags), is_draft(folder, item));
    // eM Client hides a draft without the time of receipt.
    let received = format_time(item.received.seconds().cast_signed());
    let times = ["DateTimeReceived", "DateTimeCreated", "LastModifiedTime"]
        .map(|name| t(name).text(&received));
    let flags = [
        ("IsRead", state.is_read),
        ("IsDraft", is_draft),
        ("IsUnmodified", !is_draft),
        ("IsSubmitted", false),
        ("IsResend", false),
        ("IsAssociated", false),
    ];
    let icon = match state.is_answered {
        true => Some("MailReplied"),
        false => state.is_forwarded().then_some("MailForwarded"),
    };
    let responses: &[_] = match is_draft {
        true => &["ForwardItem"],
        false => &["ReplyToItem", "ReplyAllToItem", "ForwardItem"],
    };
    let others = [
        Some(t("Size").text(item.size)),
        Some(t("Flag").with(t("FlagStatus").text(flag_status(&state)))),
        t("Categories").list(state.categories().iter().map(|name| t("String").text(name))),
        icon.map(|icon| t("IconIndex").text(icon)),
        t("ResponseObjects").list(responses.iter().map(|name| t(*name))),
    ];
    let flags = flags.map(|(name, value)| t(name).text(value));
    times.into_iter().chain(flags).chain(others.into_iter().flatten())
}

fn flag_status(state: &MessageState) -> &'static str {
    match state.is_flagged {
        true => "Flagged",
        false if state.is_completed() => "Complete",
        false => "NotFlagged",
    }
}

/// Names the mailbox's owner as the recipient, because the store does not keep the envelope.
fn received_by(session: &Session, message: &MessageItem, shape: &Shape) -> Option<[Xml; 2]> {
    let (names, MessageItem { folder, item, .. }) =
        (["ReceivedBy", "ReceivedRepresenting"], message);
    let is_outgoing = is_draft(folder, item) || folder.folder.purpose == FolderUse::Sent;
    let owner = &folder.view.owner;
    if is_outgoing || owner.is_public() || !shape.wants_any(&names) {
        return None;
    }
    let address = session.service.directory.address_of(owner)?;
    Some(names.map(|name| t(name).with(mailbox(owner.display_name_or_login(), &address))))
}

/// Returns the element of a meeting message, or `None` if the message is not one. The calendar part
/// of a draft is a file that its author has attached.
async fn as_meeting(
    session: &Session,
    message: &MessageItem,
    shape: &Shape,
    bytes: &Bytes,
    element: &Xml,
) -> Result<Option<Xml>> {
    if is_draft(&message.folder, &message.item) {
        return Ok(None);
    }
    let find = |bytes: &[u8]| may_have_calendar(bytes).then(|| calendar_text(bytes)).flatten();
    let Some(itip) = compute(session, bytes, find).await? else { return Ok(None) };
    let element = element.clone().with_all(content(session, message, shape, bytes, true).await?);
    let meeting = calendar::describe_meeting(session, message, itip, shape, element);
    Ok(Some(Box::pin(meeting).await?).filter(|element| element.name != "Message"))
}

/// Returns the properties for which the message must be parsed.
async fn content(
    session: &Session,
    message: &MessageItem,
    shape: &Shape,
    bytes: &Bytes,
    is_meeting: bool,
) -> Result<Vec<Xml>> {
    if shape.wants_only(|name| name == "MimeContent" || WITHOUT_CONTENT.contains(&name)) {
        return Ok(Vec::new());
    }
    let source = || Source { is_meeting, ..Source::new(session, message, shape) };
    let parse = async {
        let source = source();
        Ok(compute(session, bytes, move |bytes| source.properties(bytes)).await?)
    };
    Ok(try_render(session, parse).await?.unwrap_or_else(|| source().properties(SUBSTITUTE)))
}
