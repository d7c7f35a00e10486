//! Drafts, which clients of version 16 add, change and send through Sync. A client supplies either
//! a complete MIME message or single fields.

use bytes::Bytes;
use posthouse_exchange::message::{
    BodyFormat, DraftPatch, Importance, Mailbox, Message, NewAttachment,
};
use posthouse_items::{
    ItemError,
    mail::{
        announce_change, compute,
        draft::{compose, remove, replace, store},
        follow_up::{self, FollowUp},
        is_draft, read,
    },
    send::Attempt,
};
use posthouse_store::{Flags, FolderUse, Item, ModSeq, Uid, UidSet};

use super::{
    PartRef, flags, parse_file_reference,
    render::{METHOD_MESSAGE, conversation},
    sent_flag,
};
use crate::{
    collection::{MailFolder, MailIds},
    commands::send_mail::submission,
    error::{Error, Result},
    items::rtf,
    options::BodyType,
    request_line::Version,
    session::Session,
    wbxml::{
        Element, Tag,
        tags::{air_sync, base, email, email2},
    },
};

/// The elements of `ApplicationData` that change the content of a draft.
const CONTENT_TAGS: [Tag; 8] = [
    email::To,
    email::Cc,
    email2::Bcc,
    email::ReplyTo,
    email::Subject,
    email::Importance,
    base::Body,
    base::Attachments,
];

/// How often an edit is applied to a draft that other clients are changing at the same time.
const MAX_ATTEMPTS: u128 = 4;

/// The result of adding or changing a draft.
pub(crate) struct SavedDraft {
    pub(crate) id: Uid,
    /// The children of `ApplicationData` in the response.
    pub(crate) data: Vec<Element>,
}

/// What the server knows about a device's copy of a draft.
pub(crate) struct DraftCopy {
    /// The device has been sent the edits up to this modseq.
    pub(crate) modseq: ModSeq,
    /// The hash of the last version that the device has written.
    pub(crate) written: Option<u64>,
}

async fn content_hash(session: &Session, draft: &Bytes) -> Result<u64> {
    let hash = compute(session, draft, blake3::hash).await?;
    Ok(u64::from_be_bytes(hash.as_bytes().first_chunk().copied().unwrap_or_default()))
}

/// The content of a Sync `Add` or `Change` command.
#[derive(Default)]
pub(super) struct DraftEdit {
    /// The message that replaces the stored draft before the patch is applied.
    pub(super) mime: Option<Bytes>,
    pub(super) patch: DraftPatch,
    /// The attachments to remove.
    pub(super) removed: Vec<PartRef>,
    /// The client's id for each added attachment.
    client_ids: Vec<String>,
}

/// Returns whether a Sync `Change` command edits or sends a draft.
pub(crate) fn is_edit(version: Version, command: &Element) -> bool {
    let data = command.child(air_sync::ApplicationData);
    let has_content = data.is_some_and(|data| CONTENT_TAGS.iter().any(|tag| data.has(*tag)));
    version >= Version::V16_1 && (has_content || is_send(command))
}

/// The schema places `Send` beside `ApplicationData`, but some clients put it inside.
fn is_send(command: &Element) -> bool {
    command.has(email2::Send) || command.at(&[air_sync::ApplicationData, email2::Send]).is_some()
}

/// Returns whether a Sync `Add` command may create a message in a folder with this use. Samsung's
/// client also uploads text messages, which are not mail.
pub(super) fn may_add(version: Version, purpose: FolderUse, command: &Element) -> bool {
    let is_mail = command.text_of(air_sync::Class).is_none_or(|class| class == "Email");
    version >= Version::V16_1 && purpose == FolderUse::Drafts && is_mail
}

/// Executes a Sync `Add` command, including its `Send`. Sync has checked that the folder is
/// writable. A repeated command has the same `operation` id.
pub(crate) async fn add(
    session: &Session,
    folder: &MailFolder,
    command: &Element,
    operation: u128,
) -> Result<SavedDraft> {
    if !may_add(session.version(), folder.folder.purpose, command) {
        return Err(Error::conversion("only drafts can be added to a mail folder"));
    }
    let edit = DraftEdit::parse(command, "")?;
    let added = edit.added();
    let draft = edit.compose(session, Bytes::new(), operation).await?;
    let flags = flags::apply(command, Flags { system: Flags::SEEN, keywords: Vec::new() });
    // The draft is stored first, so that the user still has it if sending is refused.
    let uid = store(session, folder, draft.clone(), flags, operation).await?;
    if is_send(command) {
        send(session, draft.clone(), operation).await?;
        session.mail_writer(&folder.view).discard_draft(&folder.folder, uid, None).await?;
    } else {
        store_follow_up(session, folder, uid, FollowUp::default(), command).await?;
    }
    let (server_id, now) = (folder.server_id(uid), session.server.env.clock.now().seconds());
    let data = compute(session, &draft, move |draft| {
        let draft = Message::parse(draft);
        let attachments = attachment_references(&draft, &[], &server_id, added);
        attachments.into_iter().chain(conversation(&draft, now)).collect()
    });
    Ok(SavedDraft { id: uid, data: data.await? })
}

/// Executes a Sync `Change` command that edits or sends a draft. A sent draft has no result.
/// The command is a conflict if `copy` lacks the edit of another client.
pub(crate) async fn change(
    session: &Session,
    folder: &MailFolder,
    id: Uid,
    copy: &mut DraftCopy,
    command: &Element,
    operation: u128,
) -> Result<Option<SavedDraft>> {
    // The store remembers a conflict under its request id, so each attempt needs its own.
    for attempt in 0..MAX_ATTEMPTS {
        let operation = operation.wrapping_add(attempt);
        let item = match folder.item_by_id(session, id).await {
            // The removal tells whether an earlier request has sent the draft.
            Err(ItemError::NoSuchItem) => {
                remove(session, folder, id, operation).await?;
                return Ok(None);
            }
            other => other?,
        };
        match change_version(session, folder, id, item, copy, command, operation).await {
            Err(Error::Conflict) => {}
            result => return result,
        }
    }
    Err(Error::Conflict)
}

async fn change_version(
    session: &Session,
    folder: &MailFolder,
    id: Uid,
    item: Item,
    copy: &mut DraftCopy,
    command: &Element,
    operation: u128,
) -> Result<Option<SavedDraft>> {
    if !is_draft(folder, &item) {
        return Err(Error::conversion("only the content of a draft can be changed"));
    }
    let edit = DraftEdit::parse(command, &folder.server_id(id))?;
    if edit.removed.iter().any(|part| part.is_outdated(id, &item)) {
        return Err(Error::conversion("the draft has no such attachment"));
    }
    let added = edit.added();
    let stored = read(session, folder, &item).await?;
    let edits = folder.edited_drafts(session, UidSet::from_uids([item.uid])).await?;
    if edits.has_edit_after(copy.modseq)
        && copy.written != Some(content_hash(session, &stored).await?)
    {
        return Err(Error::Conflict);
    }
    let draft = edit.compose(session, stored.clone(), operation).await?;
    let mut refusal = None;
    // Sending comes first, because it may succeed in a mailbox that has no room for another version.
    if is_send(command) {
        match send(session, draft.clone(), operation).await {
            Ok(()) => {
                remove(session, folder, item.uid, operation).await?;
                return Ok(None);
            }
            Err(error @ (Error::Unavailable(_) | Error::Http(_))) => return Err(error),
            Err(error) => refusal = Some(error),
        }
    }
    let details = follow_up::read(session, folder, &item).await?;
    let flags = flags::apply(command, item.flags);
    replace(session, folder, item.uid, draft.clone(), flags, operation).await?;
    copy.written = Some(content_hash(session, &draft).await?);
    store_follow_up(session, folder, id, details, command).await?;
    if let Some(error) = refusal {
        return Err(error);
    }
    let server_id = folder.server_id(id);
    let describe = move |draft: &[u8]| {
        attachment_references(&Message::parse(draft), &stored, &server_id, added)
    };
    let data = compute(session, &draft, describe).await?.into_iter().collect();
    Ok(Some(SavedDraft { id, data }))
}

/// Stores the details of a flag for a new version of a draft, because they belong to its bytes.
async fn store_follow_up(
    session: &Session,
    folder: &MailFolder,
    id: Uid,
    previous: FollowUp,
    command: &Element,
) -> Result<()> {
    let details = sent_flag(command)?.map(|flag| flag.merge(&previous)).unwrap_or(previous);
    if details == FollowUp::default() {
        return Ok(());
    }
    let item = folder.item_by_id(session, id).await?;
    if follow_up::update(session, folder, &item, |_| details).await? {
        announce_change(session, folder, item.uid).await?;
    }
    Ok(())
}

async fn send(session: &Session, draft: Bytes, operation: u128) -> Result<()> {
    let sent = async {
        let attempt = Attempt::begin(session, &operation.to_be_bytes(), "", &draft).await?;
        submission::send(session, attempt, draft, true).await
    };
    // Sync has no item status for a refused message, and the other commands must still be answered.
    sent.await.map_err(|error| match error {
        Error::Status(status) => Error::conversion(format!("sending failed with status {status}")),
        other => other,
    })
}

/// Tells the client the `FileReference` of each attachment that it has added. Inline parts precede
/// the others in the message, so the attachments are matched by the hash of their content.
/// `previous` is the version before the edit.
fn attachment_references(
    draft: &Message<'_>,
    previous: &[u8],
    server_id: &str,
    mut added: Vec<(String, blake3::Hash)>,
) -> Option<Element> {
    if added.is_empty() {
        return None;
    }
    let known = Message::parse(previous).attachment_keys();
    let mut references = Vec::new();
    let all = draft.attachments().into_iter().zip(draft.attachment_keys());
    for (attachment, key) in all.filter(|(_, key)| !known.contains(key)) {
        let hash = blake3::hash(&draft.content_of(&attachment));
        if let Some(index) = added.iter().position(|(_, content)| *content == hash) {
            references.push(base::Attachment.of([
                base::ClientId.text(added.remove(index).0),
                base::FileReference.text(PartRef::Key(key).file_reference(server_id)),
            ]));
        }
    }
    (!references.is_empty()).then(|| base::Attachments.of(references))
}

impl DraftEdit {
    /// Reads a command for the draft with this id. A new draft has an empty id.
    pub(super) fn parse(command: &Element, server_id: &str) -> Result<Self> {
        let mut edit = Self::default();
        let Some(data) = command.child(air_sync::ApplicationData) else { return Ok(edit) };
        // An invalid flag must be refused before the draft is stored.
        sent_flag(command)?;
        let data = rtf::convert_bodies(data)?;
        let patch = &mut edit.patch;
        [patch.to, patch.cc, patch.bcc, patch.reply_to] =
            [email::To, email::Cc, email2::Bcc, email::ReplyTo]
                .map(|tag| data.text_of(tag).map(Mailbox::parse_list));
        patch.subject = data.text_of(email::Subject).map(str::to_owned);
        patch.importance = data.parse::<u8>(email::Importance).map(|value| match value {
            0 => Importance::Low,
            2 => Importance::High,
            _ => Importance::Normal,
        });
        if let Some(body) = data.child(base::Body) {
            let content = body.child(base::Data).map(Element::as_bytes).unwrap_or_default();
            let text = || String::from_utf8_lossy(content).into_owned();
            match BodyType::of(body).ok_or_else(|| Error::conversion("unknown body type"))? {
                BodyType::Text => patch.body = Some((BodyFormat::Text, text())),
                BodyType::Html => patch.body = Some((BodyFormat::Html, text())),
                BodyType::Mime => edit.mime = Some(Bytes::copy_from_slice(content)),
            }
        }
        for change in data.child(base::Attachments).map(Element::children).unwrap_or_default() {
            edit.parse_attachment_change(change, server_id)?;
        }
        Ok(edit)
    }

    fn parse_attachment_change(&mut self, change: &Element, server_id: &str) -> Result<()> {
        let text = |tag| change.text_of(tag).filter(|text| !text.is_empty()).map(str::to_owned);
        // iOS sends some additions without content, which must not fail the draft.
        if let Some(content) = change.child(base::Content).filter(|_| change.tag == base::Add) {
            let is_message = change.parse(base::Method) == Some(METHOD_MESSAGE);
            let media_type = is_message.then(|| "message/rfc822".to_owned());
            self.client_ids.push(text(base::ClientId).unwrap_or_default());
            self.patch.added_attachments.push(NewAttachment {
                name: text(base::DisplayName).unwrap_or_default(),
                media_type: media_type.or_else(|| text(base::ContentType)).unwrap_or_default(),
                content: content.as_bytes().to_vec(),
                content_id: text(base::ContentId),
                content_location: text(base::ContentLocation),
                is_inline: change.flag_of(base::IsInline).unwrap_or(false),
            });
        } else if change.tag == base::Delete && self.mime.is_none() {
            let reference = change.text_of(base::FileReference).and_then(parse_file_reference);
            let own = reference.filter(|(id, _)| *id == server_id);
            let (_, part) =
                own.ok_or_else(|| Error::conversion("the draft has no such attachment"))?;
            self.removed.push(part);
        }
        Ok(())
    }

    /// Returns the client's id and the hash of each added attachment.
    fn added(&self) -> Vec<(String, blake3::Hash)> {
        let contents = self.patch.added_attachments.iter().map(|new| blake3::hash(&new.content));
        self.client_ids.iter().cloned().zip(contents).collect()
    }

    /// Returns the draft that results from editing `stored`.
    async fn compose(mut self, session: &Session, stored: Bytes, operation: u128) -> Result<Bytes> {
        let removed = self.removed;
        if !removed.is_empty() {
            let numbers = move |bytes: &[u8]| -> Vec<usize> {
                let message = Message::parse(bytes);
                PartRef::select(&removed, &message).iter().map(|one| one.number).collect()
            };
            self.patch.removed_attachments = compute(session, &stored, numbers).await?;
        }
        Ok(compose(session, self.mime.unwrap_or(stored), self.patch, operation).await?)
    }
}
