//! Restores the messages, objects and quarantine of one mailbox.

use std::collections::{HashMap, HashSet};

use posthouse_directory::AccountId;
use posthouse_retention::removal::RemovedMail;
use posthouse_store::{
    BodyHash, CallError, FolderId, MailboxId, Message, NewItem, ObjectPut, ObjectSelector,
    Precondition, QuarantineHold, Refusal, SyncPosition,
};

use super::{DivergedReport, Restore, Result, derived_delivery};
use crate::restore::{
    FolderKind, RestoreError,
    compare::LiveItem,
    execution::write::remove_object,
    live::{LiveFolder, LiveMailbox, substitute_name, unexpected_response, was_applied},
};

impl Restore<'_> {
    pub(super) async fn mailbox(&self, id: MailboxId, report: &mut DivergedReport) -> Result<()> {
        let source = LiveMailbox::detached(&self.copy, id);
        if all_bodies(&source).await?.is_empty() {
            return Ok(());
        }
        let mut merge = MailboxMerge::new(source, self.target(id).await).await?;
        let removed = RemovedMail::load(self.directory);
        for folder in merge.source.folders().await? {
            for item in merge.source.items(&folder).await? {
                match merge.restore_item(&folder, &item, &removed).await {
                    Ok(is_restored) => report.restored += u64::from(is_restored),
                    Err(error @ RestoreError::Folder(_)) => {
                        report.note(&self.label(id), Err(error))
                    }
                    Err(error) => return Err(error),
                }
            }
        }
        merge.restore_quarantine(report).await
    }

    /// Returns the mailbox itself or, if it was lost with its user, that of the re-created user.
    pub(super) async fn target(&self, mailbox: MailboxId) -> LiveMailbox<'_> {
        let same = LiveMailbox::new(&self.stores, mailbox.0);
        if self.directory.account(AccountId(mailbox.0)).is_some() {
            return same;
        }
        // The mailbox of a removed user may have been retained.
        let Err(CallError::Refused(Refusal::NoSuchMailbox(_))) = same.client().quota().await else {
            return same;
        };
        let user = self.address(mailbox).and_then(|address| self.directory.user_by_login(&address));
        user.map_or(same, |user| LiveMailbox::new(&self.stores, user.id.0))
    }
}

/// Returns the bodies in all folders, including recoverable items and the quarantine.
async fn all_bodies(live: &LiveMailbox<'_>) -> Result<HashSet<BodyHash>> {
    let mailbox = live.mailbox;
    let (_, folders) = live.store().export_mailbox(mailbox).await?;
    let mut bodies = HashSet::new();
    for state in folders {
        let mut after = SyncPosition::default();
        loop {
            let items = live.store().export_items(mailbox, state.folder.id, after).await?;
            let Some(last) = items.last() else { break };
            after = SyncPosition { modseq: last.modseq, uid: last.uid };
            bodies.extend(items.iter().map(|item| item.body));
        }
    }
    Ok(bodies)
}

/// A mailbox of the diverged replica, and the contents of the current one before the restore.
struct MailboxMerge<'a> {
    source: LiveMailbox<'a>,
    target: LiveMailbox<'a>,
    /// An item with one of these bodies is not missing, even if the user has moved or deleted it.
    bodies: HashSet<BodyHash>,
    /// The folders by path.
    folders: HashMap<String, FolderId>,
    /// The objects by folder and UID.
    objects: HashMap<(FolderId, String), LiveItem>,
}

impl<'a> MailboxMerge<'a> {
    async fn new(source: LiveMailbox<'a>, target: LiveMailbox<'a>) -> Result<Self> {
        let bodies = all_bodies(&target).await?;
        let mut folders = HashMap::new();
        let mut objects = HashMap::new();
        for folder in target.folders().await? {
            if folder.kind != FolderKind::Mail {
                for item in target.items(&folder).await? {
                    objects.extend(item.object.clone().map(|(_, uid)| ((folder.id, uid), item)));
                }
            }
            folders.insert(folder.path, folder.id);
        }
        Ok(Self { source, target, bodies, folders, objects })
    }

    async fn content(&self, body: BodyHash) -> Result<Message> {
        let unreadable =
            || RestoreError::Folder(format!("the body {body:?} is missing or damaged"));
        self.source.body(body).await?.map(Message).ok_or_else(unreadable)
    }

    /// Restores an item if it is missing and has not been removed, and returns whether it did.
    async fn restore_item(
        &mut self,
        folder: &LiveFolder,
        item: &LiveItem,
        removed: &RemovedMail,
    ) -> Result<bool> {
        if self.bodies.contains(&item.body) {
            return Ok(false);
        }
        let message = self.content(item.body).await?;
        let is_removed = match &item.object {
            Some((_, uid)) => removed.has_event(self.source.mailbox, uid, item.received),
            None => removed.has_message(&message.0),
        };
        if is_removed {
            return Ok(false);
        }
        let id = self.target_folder(folder).await?;
        if let Some((_, uid)) = &item.object {
            if let Some(current) = self.objects.get(&(id, uid.clone())) {
                if current.received >= item.received {
                    return Ok(false);
                }
                // The older version is removed, not overwritten, so that it stays recoverable.
                remove_object(&self.target, id, current).await?;
            }
            return self.put_object(folder, uid, id, message).await.map(|()| true);
        }
        let messages =
            vec![NewItem { message, flags: item.flags.clone(), received: item.received }];
        self.target.client().append(&folder.path, messages).await?;
        Ok(true)
    }

    /// Returns the current folder with the same path, which is created if necessary.
    async fn target_folder(&mut self, folder: &LiveFolder) -> Result<FolderId> {
        if !self.folders.contains_key(&folder.path) {
            self.create_folder(folder).await?;
            let current = self.target.folders().await?;
            self.folders = current.into_iter().map(|one| (one.path, one.id)).collect();
        }
        let missing = || RestoreError::Folder("a folder cannot be created".into());
        self.folders.get(&folder.path).copied().ok_or_else(missing)
    }

    async fn create_folder(&self, folder: &LiveFolder) -> Result<()> {
        let target = self.target.client();
        let purpose = folder.purpose;
        if folder.kind == FolderKind::Mail {
            was_applied(target.create_folder(&folder.path, purpose).await)?;
            return Ok(target.subscribe(&folder.path, true).await?);
        }
        let properties =
            self.source.store().export_properties(self.source.mailbox, folder.id).await?;
        let slug = folder.path.rsplit('/').next().unwrap_or_default();
        was_applied(target.create_object_folder(purpose, slug, properties).await).map(drop)
    }

    /// Writes an object without sending scheduling messages.
    async fn put_object(
        &self,
        from: &LiveFolder,
        uid: &str,
        to: FolderId,
        object: Message,
    ) -> Result<()> {
        let selector = ObjectSelector::Uid(uid.to_owned());
        let mut objects = self.source.client().objects(from.id, selector, false).await?;
        let row = objects.pop().ok_or_else(unexpected_response)?.row;
        for name in [row.name, substitute_name(from.kind, uid)] {
            let put = ObjectPut {
                folder: to,
                name,
                object: object.clone(),
                facts: row.facts.clone(),
                keep_schedule_tag: true,
                by: None,
                precondition: Precondition::NotExists,
                mail: Vec::new(),
            };
            if was_applied(self.target.client().put_object(put).await)? {
                return Ok(());
            }
        }
        Err(RestoreError::Folder("an item was changed during the restore".into()))
    }

    async fn restore_quarantine(&self, report: &mut DivergedReport) -> Result<()> {
        let mut all = self.source.client().held_messages(None).await?;
        all.retain(|held| !self.bodies.contains(&held.body));
        for held in all {
            let hold = QuarantineHold {
                delivery: derived_delivery(&held.record.release.0.to_be_bytes()),
                message: self.content(held.body).await?,
                copies: vec![(self.target.mailbox, held.record)],
            };
            self.target.deliveries().hold(hold).await?;
            report.restored += 1;
        }
        Ok(())
    }
}
