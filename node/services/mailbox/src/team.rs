//! The team inbox: what the members of a shared mailbox record about its conversations. See
//! `docs/decisions/0056-team-inbox.md`.
//!
//! The assignee and the closed state are keywords of the messages. Notes, authors, presence and the
//! signature are documents of the mailbox, so no message ever contains them.

mod assignment;
mod authors;
mod notes;
mod presence;
mod settings;
mod upkeep;

use std::sync::Arc;

use futures_util::future::try_join_all;
use posthouse_directory::{Account, AccountId, AccountState, Actor, Directory};
use posthouse_documents::MailboxDocuments;
use posthouse_store::{CallError, Email, Emails, Flags, FolderScope, ModSeq, Stores, ThreadId};
use serde::{Deserialize, Serialize};

pub use assignment::{Assignment, CLOSED};
pub use authors::{MessageAuthor, SentMessage};
pub use notes::{Note, NoteId};
pub use presence::{Presence, ReplyState};
pub use settings::{Revision, TeamSignature};
pub use upkeep::Upkeep;

use crate::{MailboxBackend, MailboxError, MailboxView, MailboxWriter, shared_store};

/// The number of documents that are read at once for one conversation.
const CONCURRENT_READS: usize = 16;

type Result<T> = std::result::Result<T, TeamError>;

#[derive(Debug, thiserror::Error)]
pub enum TeamError {
    #[error("only the members of a shared mailbox can use its team inbox")]
    NotMember,
    #[error("the conversation or note no longer exists")]
    NotFound,
    #[error("a conversation can only be assigned to a member of the mailbox")]
    InvalidAssignee,
    #[error("a colleague has just changed the assignment")]
    AssigneeChanged,
    #[error("a note must have between 1 and {} characters", Note::MAX_CHARS)]
    NoteLength,
    #[error("a conversation can have at most {} notes", Note::MAX_PER_CONVERSATION)]
    TooManyNotes,
    #[error("only the author of a note can delete it")]
    NotAuthor,
    #[error(transparent)]
    Mailbox(#[from] MailboxError),
}

impl From<CallError> for TeamError {
    fn from(error: CallError) -> Self {
        Self::Mailbox(error.into())
    }
}

/// A user as a record names them.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub struct Person {
    pub id: AccountId,
    /// The name when the record was written, which remains after the user has been removed.
    pub name: String,
}

impl Person {
    fn of(account: &Account) -> Self {
        Self { id: account.id, name: account.display_name_or_login().to_owned() }
    }

    /// Returns the user's current name, or else the recorded one.
    pub fn current_name(&self, directory: &Directory) -> String {
        directory.account(self.id).map_or_else(|| self.name.clone(), |one| Self::of(&one).name)
    }
}

/// The messages of a thread except for its drafts, oldest first and with their MIME structure.
pub struct Conversation {
    pub thread: ThreadId,
    /// The list is never empty.
    pub emails: Vec<Email>,
    /// The state of the emails before they were read.
    state: ModSeq,
}

impl Conversation {
    async fn load(emails: &Emails, thread: ThreadId) -> Result<Self> {
        let mut found = emails.threads(vec![thread]).await?;
        let ids = found.value.pop().ok_or(TeamError::NotFound)?.emails;
        let mut emails = emails.get(ids, true).await?.value;
        emails.retain(|email| email.flags.system & Flags::DRAFT == 0);
        match emails.is_empty() {
            true => Err(TeamError::NotFound),
            false => Ok(Self { thread, emails, state: found.state }),
        }
    }
}

/// Returns whether a user can currently work in a shared mailbox.
fn is_member(directory: &Directory, mailbox: AccountId, user: &Account) -> bool {
    user.user().is_some()
        && user.state == AccountState::Enabled
        && !user.has_left(directory.environment().clock.now())
        && MailboxView::shared(directory, user.id, mailbox)
            .is_some_and(|view| view.has_full_access())
}

/// Returns a hash for use in a document key.
fn hash(text: &str) -> [u8; 16] {
    blake3::hash(text.as_bytes()).as_bytes().first_chunk().copied().unwrap_or_default()
}

/// Returns the results of `reads` in their order. A long thread must not occupy all of a store's
/// readers.
async fn read_all<T, E, F>(mut reads: Vec<F>) -> std::result::Result<Vec<T>, E>
where
    F: Future<Output = std::result::Result<T, E>>,
{
    let mut results = Vec::with_capacity(reads.len());
    while !reads.is_empty() {
        let batch: Vec<F> = reads.drain(..reads.len().min(CONCURRENT_READS)).collect();
        results.extend(try_join_all(batch).await?);
    }
    Ok(results)
}

/// Returns the first message id in a header field, without its angle brackets.
fn first_message_id(field: &str) -> Option<&str> {
    let id = field.split_once('<').map_or(field, |(_, rest)| rest);
    id.split('>').next().map(str::trim).filter(|id| !id.is_empty())
}

/// A shared mailbox as one of its members uses it.
pub struct TeamInbox<'a> {
    directory: &'a Directory,
    stores: Stores,
    view: &'a MailboxView,
    member: Person,
}

impl<'a> TeamInbox<'a> {
    /// Checks that a view is of a team inbox, without a request to the store.
    pub fn check(view: &MailboxView) -> Result<()> {
        if !view.owner.is_shared_mailbox() || !view.has_full_access() {
            return Err(TeamError::NotMember);
        }
        Ok(())
    }

    /// `member` differs from the viewer if a user has signed in to the shared mailbox.
    pub fn open(
        directory: &'a Directory,
        stores: &Stores,
        view: &'a MailboxView,
        member: &Account,
    ) -> Result<Self> {
        Self::check(view)?;
        let stores = shared_store(stores, view.mailbox());
        Ok(Self { directory, stores, view, member: Person::of(member) })
    }

    /// Returns the users to whom a conversation can be assigned, sorted by name.
    pub fn members(&self) -> Vec<Arc<Account>> {
        let owner = self.view.owner.id;
        let mut grantees = self.directory.shared_mailbox_members(owner);
        grantees.extend(self.directory.shares_of(owner).iter().map(|share| share.grantee));
        // A group that stands for all users has no list of members.
        grantees.push(self.member.id);
        let users = self.directory.with_nested_members(&grantees).into_iter();
        let mut members: Vec<_> = users.filter_map(|id| self.directory.account(id)).collect();
        members.retain(|user| is_member(self.directory, owner, user));
        members.sort_by_cached_key(|user| (user.display_name_or_login().to_lowercase(), user.id));
        members
    }

    pub async fn conversation(&self, thread: ThreadId) -> Result<Conversation> {
        Conversation::load(&self.emails(), thread).await
    }

    fn emails(&self) -> Emails {
        self.view.emails(&self.stores, FolderScope::All)
    }

    fn documents(&self) -> MailboxDocuments<'_> {
        MailboxDocuments::new(self.directory, &self.stores, self.view.owner.id)
    }

    fn actor(&self) -> Actor {
        Actor::Account(self.member.id)
    }

    fn writer(&self) -> MailboxWriter<'_> {
        let backend = MailboxBackend::Node { directory: self.directory, stores: &self.stores };
        MailboxWriter::new(backend, self.view, self.actor())
    }
}

/// Returns a document key of a mailbox.
fn key(owner: AccountId, parts: &[&[u8]]) -> Vec<u8> {
    [owner.0.as_bytes().as_slice(), &parts.concat()].concat()
}
