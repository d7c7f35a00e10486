//! Resolves a restore request: selects the mailboxes and maps each saved folder to a live folder.

use std::collections::{HashMap, HashSet};

use posthouse_cluster::Timestamp;
use posthouse_directory::{AccountId, Directory};
use posthouse_store::{FolderUse, ModSeq, PUBLIC_FOLDERS};
use uuid::Uuid;

use super::{
    FolderKind, Halt, Order, Way,
    browse::{self, Shown},
    compare::Both,
    invalid,
    live::{Live, LiveFolder, object_path},
};
use crate::{BackupError, Piece, Point, Repository, SavedItem, SavedMailbox};

/// Returns the mailboxes that a request selects, in a stable order.
pub(super) fn mailboxes<'a>(point: &'a Point, order: &Order) -> Vec<&'a SavedMailbox> {
    let is_meant = |one: &&SavedMailbox| match &order.domain {
        Some(domain) => one.whose.domain.eq_ignore_ascii_case(domain),
        None => Some(one.id.0) == order.mailbox,
    };
    browse::offered(point).filter(is_meant).collect()
}

/// A saved mailbox and the mailbox that it is restored into.
pub(super) struct Target<'a> {
    order: &'a Order,
    pub(super) saved: &'a SavedMailbox,
    pub(super) mailbox: Uuid,
    pub(super) address: String,
    /// The name used for the new folders in `Beside` mode.
    label: String,
    is_public: bool,
}

/// A saved folder, a live folder, or a matching pair of both.
pub(super) struct Pair {
    /// The path in the destination mailbox.
    pub(super) path: String,
    pub(super) name: String,
    pub(super) kind: FolderKind,
    /// The special use to assign if the folder has to be created.
    pub(super) purpose: FolderUse,
    pub(super) saved: Option<Shown>,
    pub(super) here: Option<LiveFolder>,
}

impl<'a> Target<'a> {
    /// Resolves the destination mailbox. The error explains why it cannot be used.
    pub(super) fn of(
        directory: &Directory,
        order: &'a Order,
        at: Timestamp,
        saved: &'a SavedMailbox,
    ) -> Result<Self, String> {
        let id = AccountId(order.to.unwrap_or(saved.id.0));
        let is_own = id.0 == saved.id.0;
        if directory.store_of(id).is_none() {
            return Err(match is_own {
                true => "this user was removed. Restore the mailbox into that of somebody else, or make the user again and name that one".into(),
                false => "there is no such mailbox to restore into".into(),
            });
        }
        if order.way == Way::Replace && !is_own {
            return Err(
                "the mail of somebody else is not replaced: restore beside it, or what is missing"
                    .into(),
            );
        }
        if order.way == Way::Replace && directory.bin_days(id) == 0 {
            return Err("the bin is switched off for this mailbox, so what is replaced would be lost: switch it on, or restore what is missing".into());
        }
        let account = directory.account(id);
        let address = account.as_ref().and_then(|account| directory.address_of(account));
        let day = jiff::Timestamp::from_millisecond(i64::try_from(at.0).unwrap_or_default());
        let mut label = format!("Restored {}", day.unwrap_or_default().strftime("%Y-%m-%d"));
        if !is_own {
            let whose = browse::called(saved);
            let plain = whose.chars().take_while(|c| *c != '@').filter(|c| *c != '/');
            label = format!("{label} {}", plain.take(50).collect::<String>());
        }
        Ok(Self {
            order,
            saved,
            mailbox: id.0,
            address: address.unwrap_or_else(|| browse::called(saved)),
            label: order.under.clone().unwrap_or(label),
            is_public: account.is_some_and(|account| account.is_public()),
        })
    }

    /// Describes what the request restores. Fails if the restore point does not contain it.
    pub(super) async fn describe(&self, repository: &Repository) -> crate::Result<String> {
        let whose = browse::called(self.saved);
        let mut what = format!("the mailbox of {whose}");
        if let Some(path) = &self.order.folder {
            let folders = browse::shown(repository, self.saved).await?;
            let folder = folders.iter().find(|one| one.path() == path);
            let folder = folder.ok_or(BackupError::NoSuch("folder in this restore point"))?;
            what = format!("\"{}\" of {whose}", folder.name);
            let wanted: HashSet<_> = self.order.items.iter().collect();
            if !wanted.is_empty() {
                if self.items(repository, folder).await?.len() < wanted.len() {
                    return Err(invalid("items", "the folder had no item of such a number"));
                }
                let word = if wanted.len() == 1 { "item" } else { "items" };
                what = format!("{} {word} of {what}", wanted.len());
            }
        }
        let is_own = self.mailbox == self.saved.id.0;
        Ok(if is_own { what } else { format!("{what} into the mailbox of {}", self.address) })
    }

    fn covers(&self, path: &str) -> bool {
        let Some(top) = &self.order.folder else { return true };
        let is_below = |rest: &str| rest.starts_with('/') && self.order.items.is_empty();
        path.strip_prefix(top.as_str()).is_some_and(|rest| rest.is_empty() || is_below(rest))
    }

    /// Returns the path and name of a folder in the destination mailbox.
    fn place(&self, folder: &Shown) -> (String, String) {
        let (path, label) = (folder.path(), &self.label);
        if self.order.way != Way::Beside {
            return (path.to_owned(), folder.name.clone());
        }
        if folder.kind != FolderKind::Mail {
            let hash = blake3::hash(format!("{label}\0{}\0{path}", self.saved.id.0).as_bytes());
            // The slug sorts last because an invitation reply is applied to the first calendar that
            // contains the event.
            let slug = format!("zz-restored-{:.12}", hash.to_hex().as_str());
            return (object_path(folder.kind, &slug), format!("{} ({label})", folder.name));
        }
        // Users see only the folders below the public folder root.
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
        live: &Live<'_>,
    ) -> Result<Vec<Pair>, Halt> {
        let is_beside = self.order.way == Way::Beside;
        let mut saved = browse::shown(repository, self.saved).await?;
        saved.retain(|one| self.covers(one.path()));
        let here = live.folders().await?;
        let uses: HashSet<_> = here.iter().map(|one| one.purpose).collect();
        let mut here: HashMap<_, _> = here.into_iter().map(|one| (one.path.clone(), one)).collect();
        let mut pairs = Vec::new();
        for folder in saved.into_iter().filter(|one| !is_beside || one.count() > 0) {
            let (path, name) = self.place(&folder);
            let (kind, purpose) = (folder.kind, folder.saved.state.folder.purpose);
            let is_plain = kind == FolderKind::Mail && (is_beside || uses.contains(&purpose));
            let purpose = if is_plain { FolderUse::None } else { purpose };
            let here = here.remove(&path);
            pairs.push(Pair { path, name, kind, purpose, saved: Some(folder), here });
        }
        if self.removes() {
            pairs.extend(here.into_values().filter(|one| self.covers(&one.path)).map(|one| Pair {
                path: one.path.clone(),
                name: one.name.clone(),
                kind: one.kind,
                purpose: one.purpose,
                saved: None,
                here: Some(one),
            }));
        }
        Ok(pairs)
    }

    /// Returns whether items that are absent from the saved folder are moved to recoverable items.
    pub(super) fn removes(&self) -> bool {
        self.order.way == Way::Replace && self.order.items.is_empty()
    }

    async fn items(
        &self,
        repository: &Repository,
        folder: &Shown,
    ) -> crate::Result<Vec<SavedItem>> {
        let wanted: HashSet<_> = self.order.items.iter().copied().collect();
        let spans: HashSet<_> = wanted.iter().map(|uid| Piece::of(*uid)).collect();
        let mut all = Vec::new();
        for piece in &folder.saved.pieces {
            if wanted.is_empty() || spans.contains(&piece.span) {
                all.extend(repository.items(piece).await?);
            }
        }
        all.retain(|one| wanted.is_empty() || wanted.contains(&one.item.uid));
        all.retain(|one| one.object.is_some() == (folder.kind != FolderKind::Mail));
        Ok(all)
    }

    pub(super) async fn compare(
        &self,
        repository: &Repository,
        live: &Live<'_>,
        pair: &Pair,
        mark: ModSeq,
    ) -> Result<Both, Halt> {
        let saved = match &pair.saved {
            Some(folder) => self.items(repository, folder).await?,
            None => Vec::new(),
        };
        let here = match &pair.here {
            Some(folder) => live.items(folder).await?,
            None => Vec::new(),
        };
        Ok(Both::of(saved, here, (self.order.way, self.removes()), mark))
    }
}
