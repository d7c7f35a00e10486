//! Resolves a restore request: selects the mailboxes and maps each saved folder to a live folder.

use std::{
    collections::{HashMap, HashSet},
    sync::Arc,
};

use posthouse_cluster::Timestamp;
use posthouse_directory::{Account, AccountId, Directory};
use posthouse_store::{FolderUse, ModSeq, PUBLIC_FOLDERS};
use uuid::Uuid;

use super::{
    FolderKind, RestoreError, RestoreMode, RestoreRequest,
    browse::{self, VisibleFolder},
    compare::FolderDiff,
    invalid,
    live::{LiveFolder, LiveMailbox, object_path},
};
use crate::{BackupError, FolderSegment, Repository, RestorePoint, SavedItem, SavedMailbox};

/// Returns the name under which a restore point contains the domain `name`. A domain that was
/// renamed after the backup has that name as an alias.
pub(super) fn saved_domain_name(
    directory: &Directory,
    point: &RestorePoint,
    name: String,
) -> String {
    let is_saved = |name: &&String| {
        browse::browsable_mailboxes(point).any(|one| one.owner.domain.eq_ignore_ascii_case(name))
    };
    let Some(domain) = directory.domain_by_name(&name) else { return name };
    let mut names = [&name, &domain.name].into_iter().chain(domain.aliases.iter().rev());
    names.find(is_saved).unwrap_or(&name).clone()
}

/// Returns the mailboxes that a request selects, in a stable order.
pub(super) fn mailboxes<'a>(
    point: &'a RestorePoint,
    request: &RestoreRequest,
) -> Vec<&'a SavedMailbox> {
    let is_selected = |one: &&SavedMailbox| match &request.domain {
        Some(domain) => one.owner.domain.eq_ignore_ascii_case(domain),
        None => Some(one.id.0) == request.mailbox,
    };
    browse::browsable_mailboxes(point).filter(is_selected).collect()
}

/// Returns whether `account` replaces the deleted owner of a saved mailbox, which means that it has
/// the saved primary address. The domain may have been renamed.
fn replaces_owner(directory: &Directory, account: &Account, saved: &SavedMailbox) -> bool {
    let split = |address: &str| {
        let (local, host) = address.rsplit_once('@')?;
        Some((local.to_lowercase(), directory.domain_by_name(host)?.id))
    };
    let address = directory.address_of(account).and_then(|address| split(&address));
    directory.account(AccountId(saved.id.0)).is_none()
        && address.is_some()
        && address == split(&saved.owner.address)
}

/// A saved mailbox and the mailbox that it is restored into.
pub(super) struct RestoreTarget<'a> {
    request: &'a RestoreRequest,
    pub(super) saved: &'a SavedMailbox,
    pub(super) mailbox: Uuid,
    pub(super) address: String,
    /// The original or recreated owner, to whom shares are restored. It is `None` in `Beside` mode
    /// and for another user's mailbox.
    pub(super) owner: Option<Arc<Account>>,
    /// The name used for the new folders in `Beside` mode.
    label: String,
    is_public: bool,
}

/// A saved folder, a live folder, or a matching pair of both.
pub(super) struct FolderPair {
    /// The path in the destination mailbox.
    pub(super) path: String,
    pub(super) name: String,
    pub(super) kind: FolderKind,
    /// The special use to assign if the folder has to be created.
    pub(super) purpose: FolderUse,
    pub(super) saved: Option<VisibleFolder>,
    pub(super) current: Option<LiveFolder>,
}

impl<'a> RestoreTarget<'a> {
    /// Resolves the destination mailbox. The error explains why it cannot be used.
    pub(super) fn new(
        directory: &Directory,
        request: &'a RestoreRequest,
        at: Timestamp,
        saved: &'a SavedMailbox,
    ) -> Result<Self, String> {
        let id = AccountId(request.to.unwrap_or(saved.id.0));
        let is_same_mailbox = id.0 == saved.id.0;
        if directory.store_of(id).is_none() {
            return Err(match is_same_mailbox {
                true => "this user was deleted. Restore into another user's mailbox, or create \
                    the user again and select the new user as the target"
                    .into(),
                false => "the target mailbox does not exist".into(),
            });
        }
        if request.way == RestoreMode::Replace && !is_same_mailbox {
            return Err(
                "another user's mail cannot be replaced: restore into a separate folder, or \
                 restore missing items only"
                    .into(),
            );
        }
        if request.way == RestoreMode::Replace && directory.recovery_days(id) == 0 {
            return Err(
                "recoverable items are disabled for this mailbox, so replaced items would \
                be lost: enable them, or restore missing items only"
                    .into(),
            );
        }
        let account = directory.account(id);
        let address = account.as_ref().and_then(|account| directory.address_of(account));
        let day = jiff::Timestamp::from_millisecond(i64::try_from(at.0).unwrap_or_default());
        let mut label = format!("Restored {}", day.unwrap_or_default().strftime("%Y-%m-%d"));
        if !is_same_mailbox {
            let owner = browse::mailbox_label(saved);
            let plain = owner.chars().take_while(|c| *c != '@').filter(|c| *c != '/');
            label = format!("{label} {}", plain.take(50).collect::<String>());
        }
        let owner = account.clone().filter(|account| {
            request.way != RestoreMode::Beside
                && (is_same_mailbox || replaces_owner(directory, account, saved))
        });
        Ok(Self {
            owner,
            request,
            saved,
            mailbox: id.0,
            address: address.unwrap_or_else(|| browse::mailbox_label(saved)),
            label: request.under.clone().unwrap_or(label),
            is_public: account.is_some_and(|account| account.is_public()),
        })
    }

    /// Returns whether the mailbox is restored to an account that replaces its deleted owner.
    pub(super) fn is_recreated(&self) -> bool {
        self.owner.is_some() && self.mailbox != self.saved.id.0
    }

    /// Describes what the request restores. Fails if the restore point does not contain it.
    pub(super) async fn describe(&self, repository: &Repository) -> crate::Result<String> {
        let owner = browse::mailbox_label(self.saved);
        let mut what = format!("the mailbox of {owner}");
        if let Some(path) = &self.request.folder {
            let folders = browse::visible_folders(repository, self.saved).await?;
            let folder = folders.iter().find(|one| one.path() == path);
            let folder = folder.ok_or(BackupError::NotFound("folder in this restore point"))?;
            what = format!("\"{}\" of {owner}", folder.name);
            let wanted: HashSet<_> = self.request.items.iter().collect();
            if !wanted.is_empty() {
                if self.items(repository, folder).await?.len() < wanted.len() {
                    return Err(invalid(
                        "items",
                        "a selected item does not exist in this folder of the restore point",
                    ));
                }
                let word = if wanted.len() == 1 { "item" } else { "items" };
                what = format!("{} {word} of {what}", wanted.len());
            }
        }
        let is_same_mailbox = self.mailbox == self.saved.id.0;
        Ok(if is_same_mailbox {
            what
        } else {
            format!("{what} into the mailbox of {}", self.address)
        })
    }

    fn covers(&self, path: &str) -> bool {
        let Some(top) = &self.request.folder else { return true };
        let is_below = |rest: &str| rest.starts_with('/') && self.request.items.is_empty();
        path.strip_prefix(top.as_str()).is_some_and(|rest| rest.is_empty() || is_below(rest))
    }

    /// Returns the path and name of a folder in the destination mailbox.
    fn destination(&self, folder: &VisibleFolder) -> (String, String) {
        let (path, label) = (folder.path(), &self.label);
        if self.request.way != RestoreMode::Beside {
            return (path.to_owned(), folder.name.clone());
        }
        if folder.kind != FolderKind::Mail {
            let hash = blake3::hash(format!("{label}\0{}\0{path}", self.saved.id.0).as_bytes());
            // The `zz-` prefix makes the restored calendar sort last, because an invitation reply
            // is applied to the first calendar that contains the event.
            let slug = format!("zz-restored-{:.12}", hash.to_hex().as_str());
            return (object_path(folder.kind, &slug), format!("{} ({label})", folder.name));
        }
        // Public folders are restored below the public folder root, because users see only the
        // folders below it.
        let path = match self.is_public {
            true => {
                let below = path.strip_prefix(&format!("{PUBLIC_FOLDERS}/")).unwrap_or(path);
                format!("{PUBLIC_FOLDERS}/{label}/{below}")
            }
            false => format!("{label}/{path}"),
        };
        (path.clone(), path)
    }

    /// Returns the saved folders in path order. In `Replace` mode, the folders created since the
    /// backup follow.
    pub(super) async fn pairs(
        &self,
        repository: &Repository,
        live: &LiveMailbox<'_>,
    ) -> Result<Vec<FolderPair>, RestoreError> {
        let is_beside = self.request.way == RestoreMode::Beside;
        let mut saved = browse::visible_folders(repository, self.saved).await?;
        saved.retain(|one| self.covers(one.path()));
        let current = live.folders().await?;
        let uses: HashSet<_> = current.iter().map(|one| one.purpose).collect();
        // Missing items return to their folder under its present name.
        let follows_renames =
            self.request.way == RestoreMode::Missing && self.mailbox == self.saved.id.0;
        let by_id = current.iter().filter(|_| follows_renames).map(|one| (one.id, one.clone()));
        let by_id: HashMap<_, _> = by_id.collect();
        let mut current: HashMap<_, _> =
            current.into_iter().map(|one| (one.path.clone(), one)).collect();
        let mut pairs = Vec::new();
        for folder in saved.into_iter().filter(|one| !is_beside || one.count() > 0) {
            let (path, name) = self.destination(&folder);
            let (kind, purpose) = (folder.kind, folder.saved.state.folder.purpose);
            let is_plain = kind == FolderKind::Mail && (is_beside || uses.contains(&purpose));
            let purpose = if is_plain { FolderUse::None } else { purpose };
            let same = by_id.get(&folder.saved.state.folder.id).filter(|one| one.kind == kind);
            let (path, name) =
                same.map_or((path, name), |one| (one.path.clone(), one.name.clone()));
            let current = same.cloned().or_else(|| current.remove(&path));
            pairs.push(FolderPair { path, name, kind, purpose, saved: Some(folder), current });
        }
        if self.removes_extra() {
            pairs.extend(current.into_values().filter(|one| self.covers(&one.path)).map(|one| {
                FolderPair {
                    path: one.path.clone(),
                    name: one.name.clone(),
                    kind: one.kind,
                    purpose: one.purpose,
                    saved: None,
                    current: Some(one),
                }
            }));
        }
        Ok(pairs)
    }

    /// Returns whether items that are absent from the saved folder are moved to recoverable items.
    pub(super) fn removes_extra(&self) -> bool {
        self.request.way == RestoreMode::Replace && self.request.items.is_empty()
    }

    async fn items(
        &self,
        repository: &Repository,
        folder: &VisibleFolder,
    ) -> crate::Result<Vec<SavedItem>> {
        let wanted: HashSet<_> = self.request.items.iter().copied().collect();
        let spans: HashSet<_> = wanted.iter().map(|uid| FolderSegment::span_of(*uid)).collect();
        let mut all = Vec::new();
        for segment in &folder.saved.segments {
            if wanted.is_empty() || spans.contains(&segment.span) {
                all.extend(repository.items(segment).await?);
            }
        }
        all.retain(|one| wanted.is_empty() || wanted.contains(&one.item.uid));
        all.retain(|one| one.object.is_some() == (folder.kind != FolderKind::Mail));
        Ok(all)
    }

    pub(super) async fn compare(
        &self,
        repository: &Repository,
        live: &LiveMailbox<'_>,
        pair: &FolderPair,
        watermark: ModSeq,
    ) -> Result<FolderDiff, RestoreError> {
        let saved = match &pair.saved {
            Some(folder) => self.items(repository, folder).await?,
            None => Vec::new(),
        };
        let current = match &pair.current {
            Some(folder) => live.items(folder).await?,
            None => Vec::new(),
        };
        Ok(FolderDiff::new(saved, current, (self.request.way, self.removes_extra()), watermark))
    }
}
