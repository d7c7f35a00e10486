//! Calls for a mailbox as a whole, its mail folders and its messages.

use bytes::Bytes;

use super::{
    Appended, CallError, CallResult, Copied, Expunged, Flagged, FlagsPage, FolderUids, ItemChanges,
    ItemPage, MailboxClient, QuotaUsage, SearchMatches, call,
};
use crate::{
    BodyHash, EditedDraft, FlagChange, Flags, Folder, FolderChange, FolderId, FolderScope,
    FolderUse, Item, ItemParts, Message, ModSeq, NewItem, Query, Quota, RecoverableChange,
    RecoverableFilter, RecoverableItemId, Request, Response, SortKey, ThreadAlgorithm, Uid, UidSet,
};

impl MailboxClient<'_> {
    /// Creates the mailbox. If it exists, only its quota is set.
    pub async fn create(self, quota: Quota) -> CallResult<()> {
        let request = Request::BeginMailbox { mailbox: self.mailbox, quota };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`Request::DiscardMailbox`].
    pub async fn remove_mailbox(self) -> CallResult<()> {
        let request = Request::DiscardMailbox { mailbox: self.mailbox };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`Request::Quota`].
    pub async fn quota(self) -> CallResult<QuotaUsage> {
        let request = Request::Quota { mailbox: self.mailbox };
        call!(self, request, Response::Quota { usage, quota } => QuotaUsage { usage, quota })
    }

    /// Lists the mail folders, including placeholders. See [`Folder::is_present`].
    pub async fn folders(self) -> CallResult<Vec<Folder>> {
        let request = Request::Folders { mailbox: self.mailbox };
        call!(self, request, Response::Folders(folders) => folders)
    }

    /// Like [`Self::folders`], but the counters of the given folders omit private messages, and
    /// placeholders may be missing.
    pub async fn folders_without_private(self, counted: Vec<FolderId>) -> CallResult<Vec<Folder>> {
        let request = Box::new(Request::Folders { mailbox: self.mailbox });
        let request = Request::WithoutPrivate { counted: FolderScope::Only(counted), request };
        call!(self, request, Response::Folders(folders) => folders)
    }

    /// Sends [`Request::Folder`].
    pub async fn folder(self, name: &str) -> CallResult<Folder> {
        let request = Request::Folder { mailbox: self.mailbox, name: name.to_owned() };
        call!(self, request, Response::Folder(folder) => folder)
    }

    /// Sends [`FolderChange::Create`].
    pub async fn create_folder(self, name: &str, purpose: FolderUse) -> CallResult<Folder> {
        let change = FolderChange::Create { name: name.to_owned(), purpose };
        let request = Request::ChangeFolder { mailbox: self.mailbox, change };
        call!(self, request, Response::Folder(folder) => folder)
    }

    /// Sends [`FolderChange::Rename`].
    pub async fn rename_folder(self, from: &str, to: &str) -> CallResult<()> {
        let change = FolderChange::Rename { from: from.to_owned(), to: to.to_owned() };
        let request = Request::ChangeFolder { mailbox: self.mailbox, change };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`FolderChange::Discard`].
    pub async fn remove_folder(self, name: &str) -> CallResult<()> {
        let change = FolderChange::Discard { name: name.to_owned() };
        let request = Request::ChangeFolder { mailbox: self.mailbox, change };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`RecoverableChange::Preserve`]. The caller must check [`crate::Stores::preserves`].
    pub async fn preserve(self, origin: FolderUse, message: Message) -> CallResult<()> {
        let change = RecoverableChange::Preserve { origin, message };
        let request = Request::ChangeRecoverable { mailbox: self.mailbox, change };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`RecoverableChange::SetRestricted`] in as many batches as necessary.
    pub async fn set_restricted(
        self,
        items: &[RecoverableItemId],
        is_restricted: bool,
    ) -> CallResult<()> {
        for batch in items.chunks(RecoverableFilter::MAX_ITEMS) {
            let change = RecoverableChange::SetRestricted { items: batch.to_vec(), is_restricted };
            let request = Request::ChangeRecoverable { mailbox: self.mailbox, change };
            let done: CallResult<()> = call!(self, request, Response::Done => ());
            done?;
        }
        Ok(())
    }

    /// Sends [`RecoverableChange::RemoveEmpty`].
    pub async fn remove_empty_folder(self, folder: FolderId) -> CallResult<()> {
        let change = RecoverableChange::RemoveEmpty(folder);
        let request = Request::ChangeRecoverable { mailbox: self.mailbox, change };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`Request::Subscribe`].
    pub async fn subscribe(self, name: &str, subscribed: bool) -> CallResult<()> {
        let request =
            Request::Subscribe { mailbox: self.mailbox, name: name.to_owned(), subscribed };
        call!(self, request, Response::Done => ())
    }

    /// Sends [`Request::Uids`].
    pub async fn uids(self, folder: FolderId) -> CallResult<FolderUids> {
        let request = Request::Uids { mailbox: self.mailbox, folder };
        call!(self, request, Response::Uids { uids, modseq } => FolderUids { uids, modseq })
    }

    /// Sends [`Request::Items`].
    pub async fn items_page(
        self,
        folder: FolderId,
        uids: UidSet,
        parts: ItemParts,
        changed_since: ModSeq,
    ) -> CallResult<ItemPage> {
        let request = Request::Items { mailbox: self.mailbox, folder, uids, parts, changed_since };
        call!(self, request, Response::Items { items, more } => ItemPage { items, more })
    }

    /// Returns all items with these UIDs, reading as many pages as necessary.
    pub async fn items(
        self,
        folder: FolderId,
        uids: UidSet,
        parts: ItemParts,
    ) -> CallResult<Vec<Item>> {
        let mut all = Vec::new();
        for ranges in uids.0.chunks(Request::MAX_ITEMS) {
            let mut remaining = UidSet(ranges.to_vec());
            while !remaining.is_empty() {
                let page = self.items_page(folder, remaining.clone(), parts, 0).await?;
                let last = page.continues_after().unwrap_or(Uid::MAX);
                remaining = remaining.minus(&UidSet(vec![(1, last)]));
                all.extend(page.items);
            }
        }
        Ok(all)
    }

    /// Sends [`Request::FetchFlags`].
    pub async fn flags_page(self, folder: FolderId, uids: UidSet) -> CallResult<FlagsPage> {
        let request = Request::FetchFlags { mailbox: self.mailbox, folder, uids };
        call!(self, request, Response::Flags { items, keyword_sets, more } => {
            FlagsPage { items, keyword_sets, more }
        })
    }

    /// Sends [`Request::Changes`].
    pub async fn changes(self, folder: FolderId, since: ModSeq) -> CallResult<ItemChanges> {
        let request = Request::Changes { mailbox: self.mailbox, folder, since };
        call!(self, request, Response::Changes { changed, vanished, modseq } => {
            ItemChanges { changed, vanished, modseq }
        })
    }

    /// Sends [`Request::Body`].
    pub async fn body(self, body: BodyHash) -> CallResult<Bytes> {
        let request = Request::Body { mailbox: self.mailbox, body };
        call!(self, request, Response::Body(bytes) => bytes)
    }

    /// Sends [`Request::Header`].
    pub async fn header(self, body: BodyHash) -> CallResult<Bytes> {
        let request = Request::Header { mailbox: self.mailbox, body };
        call!(self, request, Response::Body(bytes) => bytes)
    }

    /// Sends [`Request::Bodies`].
    pub async fn bodies(self, bodies: Vec<BodyHash>) -> CallResult<Vec<Option<Bytes>>> {
        let request = Request::Bodies { mailbox: self.mailbox, bodies };
        call!(self, request, Response::Bodies(found) => found)
    }

    /// Sends [`Request::Search`].
    pub async fn search(self, folder: FolderId, query: Query) -> CallResult<SearchMatches> {
        let request = Request::Search { mailbox: self.mailbox, folder, query };
        call!(self, request, Response::Found { uids, modseq } => SearchMatches { uids, modseq })
    }

    /// Sends [`Request::Sort`].
    pub async fn sort(
        self,
        folder: FolderId,
        uids: UidSet,
        keys: Vec<SortKey>,
    ) -> CallResult<Vec<Uid>> {
        let request = Request::Sort { mailbox: self.mailbox, folder, uids, keys };
        call!(self, request, Response::Sorted(sorted) => sorted)
    }

    /// Sends [`Request::Thread`].
    pub async fn thread(
        self,
        folder: FolderId,
        uids: UidSet,
        algorithm: ThreadAlgorithm,
    ) -> CallResult<Vec<(Uid, u32)>> {
        let request = Request::Thread { mailbox: self.mailbox, folder, uids, algorithm };
        call!(self, request, Response::Threads(threads) => threads)
    }

    /// Sends [`Request::SearchAttachments`].
    pub async fn search_attachments(
        self,
        folder: FolderId,
        text: &str,
    ) -> CallResult<crate::AttachmentMatches> {
        let request =
            Request::SearchAttachments { mailbox: self.mailbox, folder, text: text.into() };
        call!(self, request, Response::AttachmentMatches(found) => found)
    }

    /// Sends [`Request::Keywords`].
    pub async fn keywords(self, folder: FolderId) -> CallResult<Vec<String>> {
        let request = Request::Keywords { mailbox: self.mailbox, folder };
        call!(self, request, Response::Keywords(keywords) => keywords)
    }

    /// Sends [`Request::Append`].
    pub async fn append(self, folder: &str, messages: Vec<NewItem>) -> CallResult<Appended> {
        let request =
            Request::Append { mailbox: self.mailbox, folder: folder.to_owned(), messages };
        call!(self, request, Response::Appended { folder, uid_validity, uids } => {
            Appended { folder, uid_validity, uids }
        })
    }

    /// Sends [`Request::ReplaceDraft`].
    pub async fn replace_draft_version(
        self,
        folder: FolderId,
        uid: Uid,
        draft: NewItem,
    ) -> CallResult<()> {
        let request = Request::ReplaceDraft { mailbox: self.mailbox, folder, uid, draft };
        call!(self, request, Response::Appended { .. } => ())
    }

    /// Sends [`Request::EditedDrafts`].
    pub async fn edited_drafts(
        self,
        folder: FolderId,
        uids: UidSet,
    ) -> CallResult<Vec<(EditedDraft, Option<Item>)>> {
        let request = Request::EditedDrafts { mailbox: self.mailbox, folder, uids };
        call!(self, request, Response::EditedDrafts(drafts) => drafts)
    }

    /// Returns the result of an interrupted [`Self::append`], or `None` if the store knows of none.
    /// The client must have the request id of that call; see [`crate::Stores::mailbox_once`].
    ///
    /// This sends a write that changes nothing. The store executes one request per id, so an append
    /// that is still in flight can no longer take effect afterwards.
    pub async fn settle_append(self, folder: FolderId) -> CallResult<Option<Appended>> {
        let request = Request::SetFlags {
            mailbox: self.mailbox,
            folder,
            uids: UidSet::default(),
            change: FlagChange::Add,
            flags: Flags::default(),
            unchanged_since: None,
        };
        match self.send(request).await? {
            Response::Appended { folder, uid_validity, uids } => {
                Ok(Some(Appended { folder, uid_validity, uids }))
            }
            Response::Flagged { .. } => Ok(None),
            other => Err(CallError::from_response(other)),
        }
    }

    /// Sends [`Request::SetFlags`].
    pub async fn set_flags(
        self,
        folder: FolderId,
        uids: UidSet,
        change: FlagChange,
        flags: Flags,
        unchanged_since: Option<ModSeq>,
    ) -> CallResult<Flagged> {
        let request = Request::SetFlags {
            mailbox: self.mailbox,
            folder,
            uids,
            change,
            flags,
            unchanged_since,
        };
        call!(self, request, Response::Flagged { changed, conflicting } => {
            Flagged { changed, conflicting }
        })
    }

    /// Sends [`Request::CopyWithin`].
    pub async fn copy_items(self, folder: FolderId, uids: UidSet, to: &str) -> CallResult<Copied> {
        let request =
            Request::CopyWithin { mailbox: self.mailbox, folder, uids, to: to.to_owned() };
        call!(self, request, Response::Copied { uid_validity, uids } => {
            Copied { uid_validity, uids }
        })
    }

    /// Sends [`Request::Move`].
    pub async fn move_items(self, folder: FolderId, uids: UidSet, to: &str) -> CallResult<Copied> {
        let request = Request::Move { mailbox: self.mailbox, folder, uids, to: to.to_owned() };
        call!(self, request, Response::Copied { uid_validity, uids } => {
            Copied { uid_validity, uids }
        })
    }

    /// Sends [`Request::Expunge`].
    pub async fn expunge(self, folder: FolderId, uids: Option<UidSet>) -> CallResult<Expunged> {
        let request = Request::Expunge { mailbox: self.mailbox, folder, uids };
        call!(self, request, Response::Expunged { uids, modseq } => Expunged { uids, modseq })
    }

    /// Sends [`Request::Remove`].
    pub async fn remove_items(self, folder: FolderId, uids: UidSet) -> CallResult<Expunged> {
        let request = Request::Remove { mailbox: self.mailbox, folder, uids };
        call!(self, request, Response::Expunged { uids, modseq } => Expunged { uids, modseq })
    }
}
