//! Public mail folders as newsgroups. The number of an article is its IMAP UID.

mod article;
mod cross_posts;
mod names;
mod post;

use std::collections::BTreeSet;

use posthouse_directory::{
    AccountFilter, AccountId, AccountState, Actor, Change, ChangeError, Directory, DomainId,
    ShareAccess,
};
use posthouse_store::{
    CallError, Folder, Item, ItemParts, MailboxId, Query, Refusal, Stores, Uid, UidSet,
};

pub use article::{Article, is_message_id};
pub use cross_posts::CrossPosts;
pub use names::NewsgroupRecord;
pub use post::PostError;

use crate::{MailboxError, MailboxView};

/// The highest article number that NNTP allows (RFC 3977 §6). Later messages are not served.
pub const MAX_ARTICLE_NUMBER: Uid = (1 << 31) - 1;
/// The maximum number of messages per group that are read to find a Message-ID. The store's search
/// ignores case, so it can return messages with other ids.
const MAX_CANDIDATES: usize = 10;

/// A public mail folder with its newsgroup name.
#[derive(Clone, Debug)]
pub struct Newsgroup {
    pub record: NewsgroupRecord,
    /// The account that holds the public folders of `domain`.
    pub owner: AccountId,
    pub domain: DomainId,
    pub folder: Folder,
    /// Whether the name is stored. A provisional name still follows the folder's name.
    is_stored: bool,
}

impl Newsgroup {
    pub fn name(&self) -> &str {
        &self.record.name
    }

    pub fn mailbox(&self) -> MailboxId {
        MailboxId(self.owner.0)
    }

    /// Returns the name of the folder below the root of the public folders.
    pub fn folder_path(&self) -> &str {
        self.folder.name.split_once('/').map_or("", |(_, path)| path)
    }

    /// Returns the directory change that stores the name and the options.
    pub fn save(&self) -> Change {
        Change::put(names::key(self.owner, self.folder.id), &self.record)
    }
}

/// The article numbers of a group (RFC 3977 §6.1.1.2).
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct WaterMarks {
    pub count: u64,
    pub low: Uid,
    pub high: Uid,
}

impl WaterMarks {
    /// An empty group has a high water mark below its low one. The low one is never zero, because
    /// Thunderbird would then skip articles.
    pub fn new(numbers: &UidSet, uid_next: Uid) -> Self {
        let next = uid_next.clamp(1, MAX_ARTICLE_NUMBER);
        let low = numbers.0.first().map_or(next, |range| range.0);
        let high = numbers.0.last().map_or(next - 1, |range| range.1);
        Self { count: numbers.count(), low, high }
    }
}

/// Lists newsgroups and reads their articles. A `reader` of `None` is an anonymous client.
#[derive(Clone)]
pub struct NewsService {
    pub directory: Directory,
    pub stores: Stores,
}

impl NewsService {
    /// Returns the groups of all domains, for administrators. It stores no names.
    pub async fn all_groups(&self) -> Result<Vec<Newsgroup>, MailboxError> {
        let state = Some(AccountState::PublicFolders);
        let filter = AccountFilter { state, limit: usize::MAX, ..Default::default() };
        self.groups_of(self.directory.list(&filter).0.iter().map(|owner| owner.id).collect()).await
    }

    /// Returns the groups that `reader` may read. A name is stored before a client first sees it.
    pub async fn groups(&self, reader: Option<AccountId>) -> Result<Vec<Newsgroup>, MailboxError> {
        let shared = reader.map(|reader| self.directory.shared_with(reader)).unwrap_or_default();
        let owners = shared.iter().map(|access| access.owner).chain(self.anonymous_owners());
        let mut groups = self.groups_of(owners.collect()).await?;
        if let Err(error) = self.store_names(&groups).await {
            tracing::warn!(target: "warning", %error, "cannot store the names of new newsgroups");
            groups.retain(|group| group.is_stored);
        }
        groups.retain(|group| self.access(reader, group).is_some());
        Ok(groups)
    }

    /// Returns whether any group is open to anonymous readers.
    pub fn has_anonymous_groups(&self) -> bool {
        self.anonymous_owners().next().is_some()
    }

    fn anonymous_owners(&self) -> impl Iterator<Item = AccountId> {
        let records = self.directory.get_all::<NewsgroupRecord>().into_iter();
        records.filter(|(_, record)| record.anonymous).filter_map(|(key, _)| names::owner(&key))
    }

    async fn groups_of(&self, owners: BTreeSet<AccountId>) -> Result<Vec<Newsgroup>, MailboxError> {
        let (mut groups, domains) = (Vec::new(), self.directory.domains());
        let mut names = names::NameRegistry::load(&self.directory);
        let owners = owners.into_iter().filter_map(|id| self.directory.account(id));
        for owner in owners.filter(|owner| owner.is_public()) {
            let Some(domain) = domains.iter().find(|one| one.id == owner.domain) else { continue };
            let view = MailboxView::for_owner(owner);
            let stores = crate::shared_store(&self.stores, view.mailbox());
            let mut folders = match view.all_folders(&stores).await {
                Err(MailboxError::Refused(Refusal::NoSuchMailbox(_))) => continue,
                folders => folders?,
            };
            folders.retain(|folder| view.exposes(&folder.name));
            // All nodes must resolve a conflict between names in favour of the same folder.
            folders.sort_by_key(|folder| folder.id);
            let to_group = |folder| names.group(view.owner.id, (domain.id, &domain.name), folder);
            groups.extend(folders.into_iter().filter_map(to_group));
        }
        groups.sort_by(|one, other| one.name().cmp(other.name()));
        Ok(groups)
    }

    async fn store_names(&self, groups: &[Newsgroup]) -> Result<(), ChangeError> {
        let new: Vec<_> = groups.iter().filter(|group| !group.is_stored).collect();
        for batch in new.chunks(100) {
            let change = Change::All(batch.iter().map(|group| group.save()).collect());
            self.directory.change(Actor::System("NNTP".to_owned()), change).await?;
        }
        Ok(())
    }

    /// Returns the reader's current access to a group. `None` means that the group must be treated
    /// as nonexistent.
    pub fn access(&self, reader: Option<AccountId>, group: &Newsgroup) -> Option<ShareAccess> {
        let view = reader.and_then(|user| MailboxView::shared(&self.directory, user, group.owner));
        view.and_then(|view| view.folder_access(&group.folder)).or_else(|| {
            let key = names::key(group.owner, group.folder.id);
            let record = self.directory.get::<NewsgroupRecord>(key).ok().flatten()?;
            record.anonymous.then_some(ShareAccess::Read)
        })
    }

    pub fn may_post(&self, reader: Option<AccountId>, group: &Newsgroup) -> bool {
        self.access(reader, group) >= Some(ShareAccess::Write)
    }

    /// Returns the numbers of a group's articles.
    pub async fn numbers(&self, group: &Newsgroup) -> Result<UidSet, MailboxError> {
        Ok(servable(&self.stores.mailbox(group.mailbox()).uids(group.folder.id).await?.uids))
    }

    /// Returns the first [`posthouse_store::Request::MAX_ITEMS`] items that have one of these numbers.
    pub async fn items(
        &self,
        group: &Newsgroup,
        numbers: &UidSet,
    ) -> Result<Vec<Item>, MailboxError> {
        let uids = servable(numbers);
        if uids.is_empty() {
            return Ok(Vec::new());
        }
        let client = self.stores.mailbox(group.mailbox());
        Ok(client.items_page(group.folder.id, uids, ItemParts::default(), 0).await?.items)
    }

    /// Reads the article of an item. Returns `None` if it has been deleted in the meantime.
    pub async fn article(
        &self,
        group: &Newsgroup,
        item: &Item,
    ) -> Result<Option<Article>, MailboxError> {
        match self.stores.mailbox(group.mailbox()).body(item.body).await {
            Ok(message) => Ok(Some(Article::new(group, item, &message))),
            Err(CallError::Refused(Refusal::NotFound)) => Ok(None),
            Err(error) => Err(error.into()),
        }
    }

    /// Finds the item with this Message-ID in any of `groups`.
    pub async fn find<'a>(
        &self,
        groups: &'a [Newsgroup],
        message_id: &str,
    ) -> Result<Option<(&'a Newsgroup, Item)>, MailboxError> {
        for group in groups.iter().filter(|group| group.folder.exists > 0) {
            let candidates = self.candidates(group, message_id).await?;
            for item in self.items(group, &candidates).await? {
                let article = self.article(group, &item).await?;
                if article.is_some_and(|article| article.message_id == message_id) {
                    return Ok(Some((group, item)));
                }
            }
        }
        Ok(None)
    }

    async fn candidates(&self, group: &Newsgroup, id: &str) -> Result<UidSet, MailboxError> {
        if let Some(number) = article::number_in_generated_id(group, id) {
            return Ok(UidSet::from_uids([number]));
        }
        let query = Query::Header("message-id".to_owned(), id.to_owned());
        let found = self.stores.mailbox(group.mailbox()).search(group.folder.id, query).await?;
        Ok(UidSet::from_uids(found.uids.iter().take(MAX_CANDIDATES)))
    }
}

fn servable(uids: &UidSet) -> UidSet {
    uids.minus(&UidSet(vec![(MAX_ARTICLE_NUMBER + 1, Uid::MAX)]))
}

#[cfg(test)]
mod tests;
