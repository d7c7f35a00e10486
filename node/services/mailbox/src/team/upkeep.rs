//! Releases the conversations of former members, and erases the notes of deleted conversations.

use std::{collections::BTreeSet, time::Duration};

use posthouse_cluster::{GroupId, Timestamp};
use posthouse_directory::{AccountId, Directory, Document, DocumentKey};
use posthouse_documents::{ConditionalWrite, DocumentSet, MailboxDocuments};
use posthouse_store::{
    Email, EmailFilter, EmailId, EmailQuery, EmailRights, Emails, FolderScope, FolderUse, Keyword,
    MailboxId, QueryStart, Refusal, Stores, ThreadId,
};

use super::{
    CLOSED, Conversation, Note, NoteId, Result, Revision, TeamError, assignment::ASSIGNED,
    is_member, notes::anchor_of,
};
use crate::MailboxError;

/// The upkeep of one team inbox, which acts without a user's rights.
pub struct Upkeep<'a> {
    directory: &'a Directory,
    documents: MailboxDocuments<'a>,
    emails: Emails,
    stores: &'a Stores,
}

impl<'a> Upkeep<'a> {
    /// How long the notes of a deleted conversation are kept, in case it is recovered.
    pub const ORPHAN_RETENTION: Duration = Duration::from_hours(400 * 24);

    /// Returns the team inboxes of a store that have been used as such.
    pub async fn all_in_store(
        directory: &'a Directory,
        stores: &'a Stores,
        store: GroupId,
    ) -> Result<Vec<Self>> {
        let settings = DocumentSet::of_store(directory, stores, store, Revision::SPACE).await?;
        let mut owners: BTreeSet<_> =
            settings.iter().filter_map(|(key, _)| AccountId::decode(key.get(..16)?)).collect();
        owners.retain(|id| directory.account(*id).is_some_and(|one| one.is_shared_mailbox()));
        let open = |owner: AccountId| Self {
            directory,
            documents: MailboxDocuments::new(directory, stores, owner),
            emails: stores.emails(MailboxId(owner.0), FolderScope::All),
            stores,
        };
        Ok(owners.into_iter().map(open).collect())
    }

    /// Unassigns the open conversations of users who are no longer members. They would otherwise be
    /// in nobody's list.
    pub async fn release_assignments(&self) -> Result<()> {
        for thread in self.open_assigned_threads().await? {
            match self.release(thread).await {
                // The next run sees what has changed meanwhile.
                Err(
                    TeamError::NotFound
                    | TeamError::Mailbox(MailboxError::Refused(Refusal::PreconditionFailed)),
                ) => {}
                result => result?,
            }
        }
        Ok(())
    }

    async fn open_assigned_threads(&self) -> Result<Vec<ThreadId>> {
        let folders = self.emails.folders().await?.value.into_iter().map(|one| one.folder);
        let is_done = |purpose| {
            matches!(purpose, FolderUse::Sent | FolderUse::Drafts | FolderUse::Archive)
                || matches!(purpose, FolderUse::Trash | FolderUse::Junk)
        };
        let done = folders.filter(|folder| is_done(folder.purpose)).map(|folder| folder.id);
        let keyword = |name: &str| Keyword::Word(name.to_owned());
        let filter = EmailFilter::And(vec![
            EmailFilter::NotIn(done.collect()),
            EmailFilter::Not(vec![EmailFilter::HasKeyword(keyword(CLOSED))]),
            EmailFilter::SomeInThread(keyword(ASSIGNED)),
        ]);
        Ok(self.query(filter, true).await?.into_iter().map(|(_, thread)| thread).collect())
    }

    async fn release(&self, thread: ThreadId) -> Result<()> {
        let conversation = Conversation::load(&self.emails, thread).await?;
        let assignee = conversation.assignee().and_then(|id| self.directory.account(id));
        if assignee.is_none_or(|user| !is_member(self.directory, self.documents.owner(), &user)) {
            let edits = conversation.edits_for(None);
            self.emails.edit(edits, Some(conversation.state), EmailRights::default()).await?;
        }
        Ok(())
    }

    /// Erases the notes whose conversation was deleted [`Self::ORPHAN_RETENTION`] ago, unless the
    /// mailbox is on hold.
    pub async fn erase_orphaned_notes(&self, expiry_time: Timestamp) -> Result<()> {
        if self.stores.deleted_item_retention(MailboxId(self.documents.owner().0)).on_hold {
            return Ok(());
        }
        let stored = self.documents.load(Note::SPACE).await?;
        for (key, document) in stored.iter() {
            let Ok(Some(note)) = stored.get::<Note>(key.clone()) else { continue };
            let Some(id) = NoteId::from_key(key) else { continue };
            let updated = match (self.find_thread(id, &note).await?, note.orphaned) {
                (Some(thread), _) => Some(Note { thread, orphaned: None, ..note.clone() }),
                (None, Some(since)) if since.after(Self::ORPHAN_RETENTION) <= expiry_time => None,
                (None, since) => {
                    let orphaned = since.or_else(|| Some(self.directory.clock_status().stamp()));
                    Some(Note { orphaned, ..note.clone() })
                }
            };
            if updated != Some(note) {
                let write = ConditionalWrite {
                    space: Note::SPACE,
                    key: key.clone(),
                    version: document.version,
                    value: updated.and_then(|note| serde_json::to_string(&note).ok()),
                    expires: None,
                };
                self.documents.write_if(write).await?;
            }
        }
        Ok(())
    }

    async fn find_thread(&self, id: NoteId, note: &Note) -> Result<Option<ThreadId>> {
        if !self.emails.threads(vec![note.thread]).await?.value.is_empty() {
            return Ok(Some(note.thread));
        }
        // An export and import keeps the time of receipt only to the second.
        let second = Timestamp(note.received.seconds() * 1000);
        let end = second.after(Duration::from_secs(1));
        let filter = EmailFilter::And(vec![EmailFilter::After(second), EmailFilter::Before(end)]);
        for found in self.query(filter, false).await?.chunks(Email::MAX_PER_REQUEST) {
            let emails = self.emails.get(found.iter().map(|(id, _)| *id).collect(), true).await?;
            let anchor = emails.value.iter().find(|one| anchor_of(one) == *id.anchor.as_bytes());
            if let Some(email) = anchor {
                return Ok(Some(email.thread));
            }
        }
        Ok(None)
    }

    async fn query(&self, filter: EmailFilter, collapse: bool) -> Result<Vec<(EmailId, ThreadId)>> {
        let query = EmailQuery {
            filter,
            sort: Vec::new(),
            collapse,
            start: QueryStart::Position(0),
            limit: EmailQuery::MAX_LIMIT,
            // With a total, the store updates a cached result instead of scanning the folders.
            total: true,
        };
        Ok(self.emails.query(query).await?.value.ids)
    }
}
