//! Maps shared and public folders into the user's namespace (RFC 2342) and enforces the rights
//! that the mailbox service reports for them.
//!
//! A folder that the user may not read is treated as nonexistent. If the user has a personal folder
//! with the same name, the name refers to the personal folder.

use std::collections::HashSet;

use futures_util::{StreamExt as _, stream};
use posthouse_directory::{Account, AccountId, Directory, ShareAccess};
use posthouse_mailbox::{MailboxError, MailboxView, ancestors, is_descendant};
use posthouse_store::{
    CallError, CallResult, Folder, FolderId, FolderUse, MailboxId, PUBLIC_FOLDERS, Refusal,
};

use super::{CommandError, ImapSession, ResponseOutput, ResponseStream, SessionBackend};

/// The namespace of the folders of other users and of shared mailboxes.
pub(super) const SHARED_NAMESPACE: &str = "Shared";
/// The folder id of a name that exists only as the ancestor of a shared folder.
pub(super) const PLACEHOLDER_FOLDER_ID: FolderId = FolderId(0);
/// The number of mailboxes that LIST queries concurrently.
const LIST_CONCURRENCY: usize = 16;

/// Another account's mailbox as it appears in one user's namespace.
struct SharedMount {
    view: MailboxView,
    /// The prefix of its folder names. It is empty for the public folders of the user's own domain.
    prefix: String,
}

impl SharedMount {
    fn new(directory: &Directory, viewer: &Account, view: MailboxView) -> Option<Self> {
        // Accounts that are not users, such as rooms, have no mail and are not listed.
        let owner = Some(&view.owner).filter(|owner| owner.user().is_some())?;
        let name = owner.name.replace('/', "_");
        let prefix = match owner.domain == viewer.domain {
            true if owner.is_public() => String::new(),
            true => format!("{SHARED_NAMESPACE}/{name}/"),
            false => {
                let domain = directory.domains().into_iter().find(|one| one.id == owner.domain)?;
                format!("{SHARED_NAMESPACE}/{name}@{}/", domain.name)
            }
        };
        Some(Self { view, prefix })
    }

    /// Returns the text with which the names of all its folders begin.
    fn root(&self) -> String {
        if self.prefix.is_empty() { format!("{PUBLIC_FOLDERS}/") } else { self.prefix.clone() }
    }
}

/// What a listing lacks because the stores of shared folders did not respond.
#[derive(Default)]
pub(super) struct ListingGaps {
    /// The names of the folders that come from the cache, whose counters are out of date.
    pub(super) cached: HashSet<String>,
    /// The error of a mailbox whose folders are unknown.
    error: Option<CallError>,
}

impl ListingGaps {
    /// Fails if folders are missing, which a client would otherwise take for deleted.
    pub(super) fn check_complete(self) -> Result<(), CommandError> {
        self.error.map_or(Ok(()), |error| Err(error.into()))
    }
}

/// The quota root of another account is named after the place where its folders appear.
fn shared_quota_root<'a>(view: &MailboxView, prefix: &'a str) -> Option<&'a str> {
    view.may_read_quota().then(|| prefix.strip_suffix('/').unwrap_or(PUBLIC_FOLDERS))
}

/// The mailbox and folder name that a client-supplied name resolves to. The folder may not exist.
pub(super) struct FolderLocation {
    pub(super) mailbox: MailboxId,
    /// The folder name in the store.
    pub(super) name: String,
    /// The user's access to the mailbox. It is `None` only for the session's own mailbox when the
    /// directory has no entry for that mailbox.
    view: Option<MailboxView>,
    /// The prefix that turns a name in the store into the name that the client uses.
    prefix: String,
}

impl FolderLocation {
    pub(super) fn view(&self) -> Result<&MailboxView, CommandError> {
        Ok(self.view.as_ref().ok_or(Refusal::NoSuchMailbox(self.mailbox))?)
    }

    /// Returns the name of the mailbox's quota root, if the user may read its quota.
    pub(super) fn quota_root(&self) -> Option<&str> {
        self.shared_view().map_or(Some(""), |view| shared_quota_root(view, &self.prefix))
    }

    /// Returns the user's view of the mailbox if it belongs to another account.
    pub(super) fn shared_view(&self) -> Option<&MailboxView> {
        self.view.as_ref().filter(|view| !view.is_own())
    }

    /// Converts the UIDVALIDITY in the store to the one that the client sees.
    pub(super) fn uid_validity(&self, stored: u32) -> u32 {
        self.shared_view().map_or(stored, |view| view.sync_validity(stored))
    }

    /// Returns whether the location is among the public folders of a domain.
    pub(super) fn is_public(&self) -> bool {
        self.shared_view().is_some_and(|view| view.owner.is_public())
    }

    /// Returns the account that owns the mailbox.
    pub(super) fn owner(&self) -> AccountId {
        AccountId(self.mailbox.0)
    }
}

/// A folder that the session may read.
pub(super) struct OpenFolder {
    pub(super) location: FolderLocation,
    /// The folder, under its name in the store.
    pub(super) folder: Folder,
    pub(super) access: ShareAccess,
}

impl OpenFolder {
    /// Returns the name by which the client knows the folder.
    pub(super) fn client_name(&self) -> String {
        format!("{}{}", self.location.prefix, self.folder.name)
    }

    /// Fails with NOPERM unless the user has at least this access level.
    pub(super) fn require(self, access: ShareAccess) -> Result<Self, CommandError> {
        if self.access >= access { Ok(self) } else { Err(MailboxError::Denied.into()) }
    }
}

impl<P: SessionBackend> ImapSession<P> {
    /// Sends the NAMESPACE response (RFC 2342 §5).
    pub(super) fn write_namespaces<W: ResponseStream>(&self, out: &mut ResponseOutput<W>) {
        let (shared, public) = (SHARED_NAMESPACE, PUBLIC_FOLDERS);
        out.writer.untagged(format_args!(
            r#"NAMESPACE (("" "/")) (("{shared}/" "/")) (("{public}/" "/"))"#
        ));
    }

    fn mounts(&self) -> Vec<SharedMount> {
        let Some((directory, own)) = self.backend.directory().zip(self.mailbox) else {
            return Vec::new();
        };
        let all = MailboxView::all_shared(directory, AccountId(own.0));
        let viewer = (!all.is_empty()).then(|| directory.account(AccountId(own.0))).flatten();
        let mount = |view| SharedMount::new(directory, viewer.as_ref()?, view);
        all.into_iter().filter_map(mount).collect()
    }

    /// Returns the mailbox of a quota root that the user may read.
    pub(super) fn find_quota_root(&self, root: &str) -> Option<MailboxId> {
        if root.is_empty() {
            return self.mailbox;
        }
        let is_root =
            |mount: &SharedMount| shared_quota_root(&mount.view, &mount.prefix) == Some(root);
        self.mounts().into_iter().find(is_root).map(|mount| mount.view.mailbox())
    }

    async fn find_folder(
        &self,
        mailbox: MailboxId,
        name: &str,
    ) -> Result<Option<Folder>, CommandError> {
        match self.client(mailbox).folder(name).await {
            Err(CallError::Refused(Refusal::NoSuchFolder)) => Ok(None),
            found => Ok(Some(found?)),
        }
    }

    /// Resolves the name of an existing folder or, with `is_new`, of a folder to be created.
    pub(super) async fn locate(
        &self,
        raw_name: &str,
        is_new: bool,
    ) -> Result<FolderLocation, CommandError> {
        let mailbox = self.own_mailbox()?;
        let own = FolderLocation {
            mailbox,
            name: self.decode_mailbox_name(raw_name)?,
            view: self.backend.owner_of(mailbox).map(MailboxView::for_owner),
            prefix: String::new(),
        };
        if ![SHARED_NAMESPACE, PUBLIC_FOLDERS].iter().any(|root| is_descendant(&own.name, root)) {
            return Ok(own);
        }
        let within = |SharedMount { view, prefix }| {
            let name = own.name.strip_prefix(&prefix).filter(|name| view.exposes(name))?.to_owned();
            Some(FolderLocation { mailbox: view.mailbox(), name, view: Some(view), prefix })
        };
        let Some(location) = self.mounts().into_iter().find_map(within) else { return Ok(own) };
        // A new folder is created in the mailbox that contains its nearest existing ancestor.
        let nearest =
            std::iter::once(own.name.as_str()).chain(ancestors(&own.name).filter(|_| is_new));
        let nearest: Vec<&str> = nearest.collect();
        for name in nearest {
            if Box::pin(self.find_folder(own.mailbox, name)).await?.is_some() {
                return Ok(own);
            }
            if is_new && Box::pin(self.is_visible(&location, name)).await? {
                break;
            }
        }
        Ok(location)
    }

    /// Returns whether the other account's mailbox has a folder that is visible to the client under
    /// this name.
    async fn is_visible(
        &self,
        location: &FolderLocation,
        client_name: &str,
    ) -> Result<bool, CommandError> {
        let Some(view) = location.shared_view() else { return Ok(false) };
        let Some(stored_name) = client_name.strip_prefix(&location.prefix) else {
            return Ok(false);
        };
        let folder = self.find_folder(location.mailbox, stored_name).await?;
        Ok(folder.is_some_and(|folder| view.folder_access(&folder).is_some()))
    }

    /// Resolves a name and looks up its folder.
    pub(super) async fn open(&self, raw_name: &str) -> Result<OpenFolder, CommandError> {
        let location = self.locate(raw_name, false).await?;
        let missing = || CommandError::from(Refusal::NoSuchFolder);
        let folder =
            self.find_folder(location.mailbox, &location.name).await?.ok_or_else(missing)?;
        let access = match &location.view {
            Some(view) => view.folder_access(&folder).ok_or_else(missing)?,
            None => ShareAccess::Own,
        };
        Ok(OpenFolder { location, folder, access })
    }

    /// Returns the selected folder, with the user's current view of its mailbox.
    pub(super) fn selected_with_view(&mut self) -> Result<(Folder, MailboxView), CommandError> {
        let own = self.own_mailbox()?;
        let (mailbox, _) = self.require_selected()?;
        let view = match mailbox == own {
            true => self.backend.owner_of(own).map(MailboxView::for_owner),
            false => MailboxView::shared(self.directory()?, AccountId(own.0), AccountId(mailbox.0)),
        };
        Ok((self.view()?.folder.clone(), view.ok_or(MailboxError::Denied)?))
    }

    /// Checks the rights to the selected folder again, because they can be revoked while it is
    /// selected.
    pub(super) fn check_rights(&mut self) -> Result<(), CommandError> {
        let (Some(own), Some(view)) = (self.mailbox, &mut self.selected) else { return Ok(()) };
        let Some(directory) = self.backend.directory().filter(|_| view.mailbox != own) else {
            return Ok(());
        };
        let shared = MailboxView::shared(directory, AccountId(own.0), AccountId(view.mailbox.0));
        let hides_private = shared.as_ref().is_none_or(|shared| !shared.sees_private());
        let access = shared.and_then(|shared| shared.granted_access(view.folder.id));
        view.read_only |= access < Some(ShareAccess::Write);
        match access {
            Some(_) if hides_private != view.hides_private => {
                Err(CommandError::Bye("your access to private messages has changed"))
            }
            Some(_) => Ok(()),
            None => Err(CommandError::Bye("the selected mailbox is no longer shared with you")),
        }
    }

    async fn folders_of(&self, view: &MailboxView, with_counters: bool) -> CallResult<Vec<Folder>> {
        let mut all = self.backend.shared_folders(view.mailbox()).await?;
        if with_counters {
            view.recount(self.client(view.mailbox()), &mut all).await?;
        }
        Ok(all)
    }

    async fn cached_folders(&self, view: &MailboxView) -> Option<Vec<Folder>> {
        Some(self.backend.folder_cache()?.get(view.mailbox()).await?.mail)
    }

    /// Appends the shared folders and their ancestor names to the user's folders. A mailbox is read
    /// only if `is_wanted` accepts the beginning of its folders' names.
    pub(super) async fn add_shared_folders(
        &self,
        folders: &mut Vec<Folder>,
        is_wanted: impl Fn(&str) -> bool,
        with_counters: bool,
    ) -> ListingGaps {
        let list_mount =
            async |mount: SharedMount| (self.folders_of(&mount.view, with_counters).await, mount);
        let mut mounts = self.mounts();
        mounts.retain(|mount| is_wanted(&mount.root()));
        let requests: Vec<_> = mounts.into_iter().map(list_mount).collect();
        let mut mounted = Vec::new();
        let mut gaps = ListingGaps::default();
        for (response, mount) in
            stream::iter(requests).buffered(LIST_CONCURRENCY).collect::<Vec<_>>().await
        {
            let all = match response {
                Ok(all) => all,
                Err(CallError::Refused(Refusal::NoSuchMailbox(_))) => continue,
                Err(error) => {
                    let Some(all) = self.cached_folders(&mount.view).await else {
                        gaps.error = Some(error);
                        continue;
                    };
                    gaps.cached
                        .extend(all.iter().map(|one| format!("{}{}", mount.prefix, one.name)));
                    all
                }
            };
            let visible =
                all.into_iter().filter(|folder| mount.view.folder_access(folder).is_some());
            mounted.extend(visible.map(|folder| Folder {
                name: format!("{}{}", mount.prefix, folder.name),
                // Special uses are hidden, because clients would otherwise store their own drafts
                // and sent mail in these folders.
                purpose: FolderUse::None,
                subscribed: mount.view.is_subscribed(&folder),
                uid_validity: mount.view.sync_validity(folder.uid_validity),
                ..folder
            }));
        }
        if mounted.is_empty() {
            return gaps;
        }
        let own = folders.iter().filter(|folder| folder.is_present());
        let mut known: HashSet<String> = own.map(|folder| folder.name.clone()).collect();
        gaps.cached.retain(|name| !known.contains(name));
        mounted.retain(|folder| known.insert(folder.name.clone()));
        let mut placeholders = Vec::new();
        for folder in &mounted {
            let names = ancestors(&folder.name).filter(|name| known.insert((*name).to_owned()));
            let placeholder = |name: &str| Folder {
                id: PLACEHOLDER_FOLDER_ID,
                name: name.to_owned(),
                subscribed: false,
                uid_validity: 0,
                ..*folder
            };
            placeholders.extend(names.map(placeholder));
        }
        mounted.extend(placeholders);
        mounted.sort_by(|a, b| a.name.cmp(&b.name));
        // A shared folder replaces the remaining subscription of a deleted personal folder with the
        // same name.
        let names: HashSet<&str> = mounted.iter().map(|folder| folder.name.as_str()).collect();
        folders.retain(|folder| !names.contains(folder.name.as_str()));
        folders.append(&mut mounted);
        gaps
    }
}
