//! Maps shared and public folders into the user's namespace (RFC 2342) and enforces access rights
//! to them.
//!
//! A folder that the user may not read is treated as nonexistent. If the user has a personal folder
//! with the same name, the name refers to the personal folder.

use std::{collections::HashSet, sync::Arc};

use futures_util::{StreamExt as _, stream};
use posthouse_directory::{Access, Account, AccountId, Directory, Opened, Share};
use posthouse_store::{
    Deed, Folder, FolderId, FolderUse, MailboxId, PUBLIC_FOLDERS, Refusal, Request, Response,
};

use super::{Fail, Port, Session};
use crate::codec::Code;

/// The namespace of the folders of other users and of shared mailboxes.
pub(super) const SHARED: &str = "Shared";
/// The folder id of a name that exists only as the ancestor of a shared folder.
pub(super) const BETWEEN: FolderId = FolderId(0);
/// The number of mailboxes that LIST queries concurrently.
const AT_ONCE: usize = 16;

/// Returns the rest of `name` if it is a descendant of `ancestor`.
fn below<'a>(name: &'a str, above: &str) -> Option<&'a str> {
    name.strip_prefix(above)?.strip_prefix('/')
}

/// Iterates over the ancestors of a name, nearest first.
pub(super) fn above(name: &str) -> impl Iterator<Item = &str> {
    name.rmatch_indices('/').filter_map(|(at, _)| name.get(..at))
}

/// Another account's mailbox as it appears in one user's namespace.
#[derive(Clone)]
struct Mount {
    opened: Opened,
    owner: Arc<Account>,
    /// The prefix of its folder names. It is empty for the public folders of the user's own domain.
    prefix: String,
}

impl Mount {
    fn of(directory: &Directory, viewer: &Account, opened: Opened) -> Option<Self> {
        // Rooms have no mail.
        let owner = directory.account(opened.owner).filter(|owner| owner.user().is_some())?;
        let name = owner.name.replace('/', "_");
        let prefix = match owner.domain == viewer.domain {
            true if owner.is_public() => String::new(),
            true => format!("{SHARED}/{name}/"),
            false => {
                let domain = directory.domains().into_iter().find(|one| one.id == owner.domain)?;
                format!("{SHARED}/{name}@{}/", domain.name)
            }
        };
        Some(Self { opened, owner, prefix })
    }

    fn has(&self, stored: &str) -> bool {
        !self.owner.is_public() || below(stored, PUBLIC_FOLDERS).is_some()
    }

    fn access(&self, folder: &Folder) -> Option<Access> {
        let access = self.opened.access(folder.id.0).filter(|access| *access >= Access::Read)?;
        (folder.is_there() && self.has(&folder.name)).then_some(access)
    }
}

/// The mailbox and folder name that a client-supplied name resolves to. The folder may not exist.
pub(super) struct Spot {
    pub(super) mailbox: MailboxId,
    /// The folder name in the store.
    pub(super) name: String,
    mount: Option<Mount>,
}

impl Spot {
    /// Returns whether the location is in the session's own mailbox.
    pub(super) fn is_own(&self) -> bool {
        self.mount.is_none()
    }

    /// Returns whether the location is among the public folders of a domain.
    pub(super) fn is_public(&self) -> bool {
        self.mount.as_ref().is_some_and(|mount| mount.owner.is_public())
    }

    /// Returns the account that owns the mailbox.
    pub(super) fn owner(&self) -> AccountId {
        AccountId(self.mailbox.0)
    }

    /// Returns the name by which the client knows a folder of this mailbox.
    pub(super) fn shown(&self, stored: &str) -> String {
        format!("{}{stored}", self.mount.as_ref().map_or("", |mount| &mount.prefix))
    }
}

/// A folder that the session may read.
pub(super) struct Open {
    pub(super) spot: Spot,
    /// The folder, under the name by which the client knows it.
    pub(super) folder: Folder,
    pub(super) access: Access,
}

impl Open {
    /// Fails with NOPERM unless the user has at least this access level.
    pub(super) fn need(self, access: Access) -> Result<Self, Fail> {
        if self.access >= access { Ok(self) } else { Err(no_right()) }
    }
}

fn no_right() -> Fail {
    Fail::no(Code::NoPerm, "you may not do that here: ask whoever manages the folder")
}

impl<P: Port> Session<P> {
    fn mounts(&self) -> Vec<Mount> {
        let Some((directory, own)) = self.port.directory().zip(self.mailbox) else {
            return Vec::new();
        };
        let all = directory.shared_with(AccountId(own.0));
        let viewer = (!all.is_empty()).then(|| directory.account(AccountId(own.0))).flatten();
        let mount = |opened| Mount::of(directory, viewer.as_ref()?, opened);
        all.into_iter().filter_map(mount).collect()
    }

    pub(super) async fn folder_named(
        &self,
        mailbox: MailboxId,
        name: &str,
    ) -> Result<Option<Folder>, Fail> {
        match self.port.call(Request::Folder { mailbox, name: name.to_owned() }).await? {
            Response::Folder(folder) => Ok(Some(folder)),
            Response::Refused(Refusal::NoSuchFolder) => Ok(None),
            Response::Refused(refusal) => Err(refusal.into()),
            _ => Err(Fail::unexpected()),
        }
    }

    /// Resolves the name of an existing folder or, with `is_new`, of a folder to be created.
    pub(super) async fn locate(&self, sent: &str, is_new: bool) -> Result<Spot, Fail> {
        let own = Spot { mailbox: self.owner()?, name: self.name(sent)?, mount: None };
        if [SHARED, PUBLIC_FOLDERS].iter().all(|root| below(&own.name, root).is_none()) {
            return Ok(own);
        }
        let within = |mount: Mount| {
            let name = own.name.strip_prefix(&mount.prefix).filter(|name| mount.has(name))?;
            let (mailbox, name) = (MailboxId(mount.owner.id.0), name.to_owned());
            Some(Spot { mailbox, name, mount: Some(mount) })
        };
        let Some(spot) = self.mounts().into_iter().find_map(within) else { return Ok(own) };
        // For a new name, the nearest existing ancestor determines the mailbox.
        let nearest = std::iter::once(own.name.as_str()).chain(above(&own.name).filter(|_| is_new));
        let nearest: Vec<&str> = nearest.collect();
        for name in nearest {
            if Box::pin(self.folder_named(own.mailbox, name)).await?.is_some() {
                return Ok(own);
            }
            if is_new && Box::pin(self.is_seen(&spot, name)).await? {
                break;
            }
        }
        Ok(spot)
    }

    /// Returns whether the other account's mailbox has a folder that is visible to the client under
    /// this name.
    async fn is_seen(&self, spot: &Spot, shown: &str) -> Result<bool, Fail> {
        let Some(mount) = &spot.mount else { return Ok(false) };
        let Some(stored) = shown.strip_prefix(&mount.prefix) else { return Ok(false) };
        let folder = self.folder_named(spot.mailbox, stored).await?;
        Ok(folder.is_some_and(|folder| mount.access(&folder).is_some()))
    }

    /// Fails unless the user manages all descendants of the folder, because a rename moves them
    /// too.
    pub(super) async fn need_all_below(&self, open: &Open) -> Result<(), Fail> {
        let Some(mount) = &open.spot.mount else { return Ok(()) };
        let Response::Folders(all) =
            self.ask(Request::Folders { mailbox: open.spot.mailbox }).await?
        else {
            return Err(Fail::unexpected());
        };
        let is_below =
            |one: &&Folder| below(&open.spot.shown(&one.name), &open.folder.name).is_some();
        let mut all = all.iter().filter(|one| one.is_there()).filter(is_below);
        if all.all(|one| mount.access(one) == Some(Access::Own)) { Ok(()) } else { Err(no_right()) }
    }

    /// Returns whether the folder is the audit folder of a shared mailbox or one of its
    /// descendants. Those folders are read-only for everyone.
    fn is_journal(&self, mailbox: MailboxId, stored: &str) -> bool {
        (stored == Deed::FOLDER || below(stored, Deed::FOLDER).is_some())
            && self.is_shared_mailbox(mailbox)
    }

    pub(super) fn is_shared_mailbox(&self, mailbox: MailboxId) -> bool {
        let account = self.port.directory().and_then(|all| all.account(AccountId(mailbox.0)));
        account.is_some_and(|account| account.is_shared_mailbox())
    }

    async fn open_at(&self, spot: Spot) -> Result<Open, Fail> {
        let missing = || Fail::from(Refusal::NoSuchFolder);
        let mut folder = self.folder_named(spot.mailbox, &spot.name).await?.ok_or_else(missing)?;
        let access = spot.mount.as_ref().map_or(Some(Access::Own), |mount| mount.access(&folder));
        let mut access = access.ok_or_else(missing)?;
        if self.is_journal(spot.mailbox, &folder.name) {
            access = Access::Read;
        }
        folder.name = spot.shown(&folder.name);
        Ok(Open { spot, folder, access })
    }

    /// Resolves a name and looks up its folder.
    pub(super) async fn open(&self, sent: &str) -> Result<Open, Fail> {
        self.open_at(self.locate(sent, false).await?).await
    }

    /// Resolves a name and requires this access level. For a personal folder, the store is not
    /// asked whether the folder exists.
    pub(super) async fn reach(&self, sent: &str, access: Access) -> Result<Spot, Fail> {
        let spot = self.locate(sent, false).await?;
        if spot.is_own() && !self.is_journal(spot.mailbox, &spot.name) {
            return Ok(spot);
        }
        Ok(self.open_at(spot).await?.need(access)?.spot)
    }

    /// Returns the nearest existing ancestor of a location.
    pub(super) async fn parent(&self, spot: &Spot) -> Result<Option<Folder>, Fail> {
        for name in above(&spot.name) {
            if let Some(folder) = self.folder_named(spot.mailbox, name).await? {
                return Ok(Some(folder));
            }
        }
        Ok(None)
    }

    /// Resolves the name of a folder to be created. In another account's mailbox, the user must
    /// manage the parent folder (RFC 4314 §4).
    pub(super) async fn reach_new(&self, sent: &str) -> Result<Spot, Fail> {
        let spot = self.locate(sent, true).await?;
        if self.is_journal(spot.mailbox, &spot.name) {
            return Err(no_right());
        }
        let Some(mount) = &spot.mount else { return Ok(spot) };
        let parent = self.parent(&spot).await?.map_or(Share::ALL, |parent| parent.id.0);
        if mount.opened.access(parent) == Some(Access::Own) { Ok(spot) } else { Err(no_right()) }
    }

    /// Checks the rights to the selected folder again, because they can be revoked while it is
    /// selected.
    pub(super) fn check_rights(&mut self) -> Result<(), Fail> {
        let (Some(own), Some(view)) = (self.mailbox, &mut self.selected) else { return Ok(()) };
        let Some(directory) = self.port.directory().filter(|_| view.mailbox != own) else {
            return Ok(());
        };
        let opened = directory.opened(AccountId(own.0), AccountId(view.mailbox.0));
        let access = opened.and_then(|opened| opened.access(view.folder.id.0));
        view.read_only |= access < Some(Access::Write);
        match access >= Some(Access::Read) {
            true => Ok(()),
            false => Err(Fail::Bye("the selected mailbox is no longer shared with you")),
        }
    }

    /// Appends the shared folders and their ancestor names to the user's folders. Stores that do
    /// not respond are skipped, so that they cannot block access to the user's own mail.
    pub(super) async fn add_mounted(&self, folders: &mut Vec<Folder>) {
        let ask = async |mount: Mount| {
            let request = Request::Folders { mailbox: MailboxId(mount.owner.id.0) };
            (self.port.call_briefly(request).await, mount)
        };
        let asked: Vec<_> = self.mounts().into_iter().map(ask).collect();
        let mut mounted = Vec::new();
        for (answer, mount) in stream::iter(asked).buffered(AT_ONCE).collect::<Vec<_>>().await {
            let Ok(Response::Folders(all)) = answer else { continue };
            let seen = all.into_iter().filter(|folder| mount.access(folder).is_some());
            mounted.extend(seen.map(|folder| Folder {
                name: format!("{}{}", mount.prefix, folder.name),
                // Special uses are hidden, because clients would otherwise store their own drafts
                // and sent mail in these folders.
                purpose: FolderUse::None,
                subscribed: mount.opened.is_subscribed(folder.id.0),
                ..folder
            }));
        }
        if mounted.is_empty() {
            return;
        }
        let own = folders.iter().filter(|folder| folder.is_there());
        let mut known: HashSet<String> = own.map(|folder| folder.name.clone()).collect();
        mounted.retain(|folder| known.insert(folder.name.clone()));
        let mut between = Vec::new();
        for folder in &mounted {
            let names = above(&folder.name).filter(|name| known.insert((*name).to_owned()));
            let plain = |name: &str| Folder {
                id: BETWEEN,
                name: name.to_owned(),
                subscribed: false,
                uid_validity: 0,
                ..*folder
            };
            between.extend(names.map(plain));
        }
        mounted.extend(between);
        mounted.sort_by(|a, b| a.name.cmp(&b.name));
        // A shared folder replaces the remaining subscription of a deleted personal folder with the
        // same name.
        let names: HashSet<&str> = mounted.iter().map(|folder| folder.name.as_str()).collect();
        folders.retain(|folder| !names.contains(folder.name.as_str()));
        folders.append(&mut mounted);
    }
}
