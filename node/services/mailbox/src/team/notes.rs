//! Internal notes. A note is stored under the message id of the oldest message of its conversation,
//! because a thread gets a new id when its messages are recovered or imported.

use std::collections::BTreeSet;

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Change, Document, DocumentSpace};
use posthouse_mime::{
    compose::{MimeWriter, TransferEncoding},
    format_date,
};
use posthouse_store::{DocumentKeys, Email, FolderUse, Message, ThreadId};
use serde::{Deserialize, Serialize};
use uuid::Uuid;

use super::{
    Conversation, Person, Result, Revision, TeamError, TeamInbox, first_message_id, hash, key,
    read_all,
};

/// Identifies a message independently of its folder and its email id.
pub(super) type Anchor = [u8; 16];

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord)]
pub struct NoteId {
    pub anchor: Uuid,
    pub number: Uuid,
}

impl NoteId {
    fn key(self, owner: AccountId) -> Vec<u8> {
        key(owner, &[self.anchor.as_bytes(), self.number.as_bytes()])
    }

    pub(super) fn from_key(key: &[u8]) -> Option<Self> {
        let anchor = Uuid::from_slice(key.get(16..32)?).ok()?;
        Some(Self { anchor, number: Uuid::from_slice(key.get(32..)?).ok()? })
    }
}

#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Note {
    pub author: Person,
    pub created: Timestamp,
    pub text: String,
    /// The thread in which the upkeep looks for the conversation first.
    pub(super) thread: ThreadId,
    /// When the message of the anchor was received, by which the upkeep finds it in another thread.
    pub received: Timestamp,
    /// When the upkeep found that the conversation had been deleted.
    pub(super) orphaned: Option<Timestamp>,
}

impl Note {
    pub const MAX_CHARS: usize = 4000;
    pub const MAX_PER_CONVERSATION: usize = 200;

    /// Returns the form in which a legal hold keeps a deleted note.
    fn to_message(&self) -> Message {
        let author = self.author.name.replace(char::is_control, " ");
        let text = self.text.lines().collect::<Vec<_>>().join("\r\n") + "\r\n";
        let message = MimeWriter::new()
            .text_field("Subject", &format!("Deleted internal note by {author}"))
            .field("Date", &format_date(self.created.seconds()))
            .field("MIME-Version", "1.0")
            .field("Content-Type", "text/plain; charset=utf-8")
            .body(TransferEncoding::QuotedPrintable, text.as_bytes());
        Message(message.into())
    }
}

impl Document for Note {
    const SPACE: DocumentSpace = DocumentSpace::ConversationNote;
    type Key = Vec<u8>;
}

/// A message without a Message-ID is identified by its content.
pub(super) fn anchor_of(email: &Email) -> Anchor {
    let field = email.structure.as_ref().and_then(|one| one.envelope.message_id.as_deref());
    match field.and_then(first_message_id) {
        Some(id) => hash(id),
        None => email.body.0.first_chunk().copied().unwrap_or_default(),
    }
}

/// Returns the anchor of the message that an email answers, which may have been deleted.
fn parent_anchor(email: &Email) -> Option<Anchor> {
    first_message_id(email.structure.as_ref()?.envelope.in_reply_to.as_deref()?).map(hash)
}

impl TeamInbox<'_> {
    /// Returns the notes of a conversation, oldest first.
    pub async fn notes(&self, conversation: &Conversation) -> Result<Vec<(NoteId, Note)>> {
        let mut anchors: BTreeSet<_> = conversation.emails.iter().map(anchor_of).collect();
        anchors.extend(conversation.emails.iter().filter_map(parent_anchor));
        let read = |anchor: &Anchor| {
            let keys = DocumentKeys::Prefix(key(self.view.owner.id, &[anchor]));
            self.documents().select(Note::SPACE, keys)
        };
        let sets = read_all(anchors.iter().map(read).collect()).await?;
        let stored = sets.iter().flat_map(|set| set.get_all::<Note>());
        let mut notes: Vec<_> =
            stored.filter_map(|(key, note)| Some((NoteId::from_key(&key)?, note))).collect();
        notes.sort_by_key(|(id, note)| (note.created, *id));
        Ok(notes)
    }

    pub async fn add_note(&self, thread: ThreadId, text: &str) -> Result<(NoteId, Note)> {
        let text = text.trim();
        if !(1..=Note::MAX_CHARS).contains(&text.chars().count()) {
            return Err(TeamError::NoteLength);
        }
        let conversation = self.conversation(thread).await?;
        if self.notes(&conversation).await?.len() >= Note::MAX_PER_CONVERSATION {
            return Err(TeamError::TooManyNotes);
        }
        let env = self.directory.environment();
        let oldest = &conversation.emails[0];
        let anchor = Uuid::from_bytes(anchor_of(oldest));
        let id = NoteId { anchor, number: Uuid::from_u128(env.random.u128()) };
        let note = Note {
            author: self.member.clone(),
            created: env.clock.now(),
            text: text.to_owned(),
            thread,
            received: oldest.received,
            orphaned: None,
        };
        self.write_note(id, Some(&note)).await?;
        Ok((id, note))
    }

    pub async fn delete_note(&self, id: NoteId) -> Result<()> {
        let note = self.documents().get::<Note>(id.key(self.view.owner.id)).await?;
        let note = note.ok_or(TeamError::NotFound)?;
        if note.author.id != self.member.id {
            return Err(TeamError::NotAuthor);
        }
        let mailbox = self.view.mailbox();
        if self.stores.preserves(mailbox) {
            self.stores.mailbox(mailbox).preserve(FolderUse::Inbox, note.to_message()).await?;
        }
        self.write_note(id, None).await
    }

    async fn write_note(&self, id: NoteId, note: Option<&Note>) -> Result<()> {
        let documents = self.documents();
        let write = Change::put_or_remove(id.key(documents.owner()), note);
        let change = Change::All(vec![write, Revision::advance(documents)]);
        Ok(documents.change(self.actor(), change).await?)
    }
}
