//! Computes events by comparing the positions of a subscription with the current folders.

use std::collections::{BTreeMap, BTreeSet, HashMap};

use posthouse_directory::AccountId;
use posthouse_items::{MailFolder, ObjectFolder, mail::ids::MessageChanges};
use posthouse_mailbox::ancestors;
use posthouse_store::{Flags, FolderUse, ModSeq, ObjectChangePage, ObjectKind, Uid};

use super::Watermark;
use crate::{
    error::{Error, Result},
    ids::{ChangeKey, FolderKey, FolderRef, ItemRef, Opaque, VirtualFolder},
    lookup::{self, Folder},
    response::batch,
    session::Session,
    xml::{Element, ElementExt, Xml, parse_bool, t},
};

const CREATED: &str = "CreatedEvent";
const DELETED: &str = "DeletedEvent";
const MODIFIED: &str = "ModifiedEvent";
const NEW_MAIL: &str = "NewMailEvent";
/// The maximum number of item events of one type for one folder in a round. The others are dropped,
/// because any of these events makes the client synchronise the whole folder.
const MAX_ITEM_EVENTS: usize = 200;
/// Once a round has this many events, the remaining folders wait for the next one.
const MAX_EVENTS: usize = 500;

/// The state of a folder about which the client has been told.
#[derive(Clone)]
pub(super) struct Position {
    parent: FolderRef,
    name: String,
    validity: u32,
    modseq: ModSeq,
    /// A message with this UID or a higher one is new.
    uid_next: Uid,
}

pub(super) type Positions = BTreeMap<FolderRef, Position>;

fn root(owner: AccountId) -> FolderRef {
    FolderRef { owner, key: FolderKey::Virtual(VirtualFolder::MessageRoot) }
}

/// The folders and event types to which a client has subscribed.
pub(super) struct Filter {
    /// The root of a mailbox stands for all its folders.
    folders: BTreeSet<FolderRef>,
    event_types: Vec<&'static str>,
}

impl Filter {
    pub(super) async fn parse(session: &Session, options: &Element) -> Result<Self> {
        let mut event_types = vec![CREATED, DELETED, MODIFIED, NEW_MAIL];
        event_types.retain(|name| options.list("EventTypes").any(|one| one.text().trim() == *name));
        if event_types.is_empty() {
            let text = "The server reports only new mail and created, modified and deleted items.";
            return Err(Error::of("ErrorInvalidSubscriptionRequest", text));
        }
        if options.list("FolderIds").next().is_none() {
            return Ok(Self { folders: [root(session.account().id)].into(), event_types });
        }
        let wants_all = options.attribute_named("SubscribeToAllFolders").and_then(parse_bool);
        let mut folders = BTreeSet::new();
        for id in batch(options.list("FolderIds"))? {
            let id = lookup::folder(session, id).await?.reference();
            let is_all =
                wants_all == Some(true) || id.key == FolderKey::Virtual(VirtualFolder::Root);
            folders.insert(if is_all { root(id.owner) } else { id });
        }
        Ok(Self { folders, event_types })
    }

    pub(super) fn owners(&self) -> BTreeSet<AccountId> {
        self.folders.iter().map(|id| id.owner).collect()
    }

    fn includes(&self, id: FolderRef) -> bool {
        self.folders.contains(&id) || self.folders.contains(&root(id.owner))
    }

    pub(super) async fn current_positions(&self, session: &Session) -> Result<Positions> {
        let mut positions = Positions::new();
        for owner in self.owners() {
            let folders = self.current_folders(session, owner).await?.into_iter();
            positions.extend(folders.map(|(folder, position)| (folder.reference(), position)));
        }
        Ok(positions)
    }

    /// Returns the subscribed folders of a mailbox and their children, if the user may read them now.
    async fn current_folders(
        &self,
        session: &Session,
        owner: AccountId,
    ) -> Result<Vec<(Folder, Position)>> {
        let Some(view) = session.mailbox(owner) else { return Ok(Vec::new()) };
        let read = async {
            Ok::<_, Error>((
                session.mail_folders(&view).await?,
                session.object_folders(&view).await?,
            ))
        };
        let (mail, objects) = if view.is_own() {
            read.await?
        } else {
            session.in_shared_mailbox(&view, read).await?
        };
        let ids: HashMap<_, _> =
            mail.iter().map(|one| (&*one.folder.name, one.folder.id)).collect();
        let mail = mail.iter().map(|one| {
            let parent = ancestors(&one.folder.name).find_map(|name| ids.get(name));
            let position = Position {
                parent: parent
                    .map_or(root(owner), |id| FolderRef { owner, key: FolderKey::Mail(*id) }),
                name: one.folder.name.clone(),
                validity: one.view.sync_validity(one.folder.uid_validity),
                modseq: one.folder.highest_modseq,
                uid_next: one.folder.uid_next,
            };
            (Folder::Mail(one.clone()), position)
        });
        let objects = objects.iter().map(|one| {
            let (validity, modseq) = (one.view.sync_validity(), one.view.folder.modseq);
            let parent = FolderRef { owner, key: lookup::parent_of(&view, one, &objects) };
            let name = one.name().to_owned();
            (Folder::Objects(one.clone()), Position { parent, name, validity, modseq, uid_next: 0 })
        });
        let is_watched = |(folder, position): &(Folder, Position)| {
            self.includes(folder.reference()) || self.includes(position.parent)
        };
        Ok(mail.chain(objects).filter(is_watched).collect())
    }
}

/// The events for one response.
pub(super) struct Round<'a> {
    session: &'a Session,
    filter: &'a Filter,
    watermark: Option<Watermark>,
    pub(super) events: Vec<Xml>,
    /// The positions after the events.
    pub(super) positions: Positions,
    /// The reason why a mailbox could not be read. A later round finds its changes.
    pub(super) error: Option<Error>,
}

impl<'a> Round<'a> {
    pub(super) async fn run(
        session: &'a Session,
        filter: &'a Filter,
        positions: Positions,
        watermark: Option<Watermark>,
    ) -> Self {
        let mut round =
            Self { session, filter, watermark, events: Vec::new(), positions, error: None };
        for owner in filter.owners() {
            if let Err(error) = round.compare_mailbox(owner).await {
                round.error = Some(error);
            }
        }
        round
    }

    /// Returns whether further changes may be waiting.
    pub(super) fn is_full(&self) -> bool {
        self.events.len() >= MAX_EVENTS
    }

    async fn compare_mailbox(&mut self, owner: AccountId) -> Result<()> {
        let mut missing: BTreeSet<_> =
            self.positions.keys().copied().filter(|id| id.owner == owner).collect();
        for (folder, current) in self.filter.current_folders(self.session, owner).await? {
            missing.remove(&folder.reference());
            if !self.is_full() {
                self.compare_folder(&folder, current).await?;
            }
        }
        // A folder that the user may no longer read is reported as deleted too.
        for id in missing {
            if !self.is_full()
                && let Some(known) = self.positions.remove(&id)
            {
                let id = t("FolderId").attribute("Id", id.encode());
                self.events.extend(self.event(DELETED, id, known.parent));
            }
        }
        Ok(())
    }

    async fn compare_folder(&mut self, folder: &Folder, mut current: Position) -> Result<()> {
        let id = folder.reference();
        let event_type = match self.positions.get(&id).cloned() {
            None => CREATED,
            // A restore has replaced the items, so the position says nothing about them.
            Some(known) if known.validity != current.validity => MODIFIED,
            Some(known) if known.modseq < current.modseq => {
                match folder {
                    _ if !self.filter.includes(id) => {}
                    Folder::Mail(one) => self.compare_messages(one, &known, &mut current).await?,
                    Folder::Objects(one) => self.compare_objects(one, &known, &mut current).await?,
                    Folder::Virtual(..) => {}
                }
                MODIFIED
            }
            Some(known) if known.name != current.name || known.parent != current.parent => MODIFIED,
            Some(_) => return Ok(()),
        };
        let unread = match folder {
            Folder::Mail(one) if event_type == MODIFIED => Some(one.folder.unseen),
            _ => None,
        };
        let unread = unread.map(|count| t("UnreadCount").text(count));
        let event = self.event(event_type, folder.id("FolderId"), current.parent);
        self.events.extend(event.map(|event| event.with_all(unread)));
        self.positions.insert(id, current);
        Ok(())
    }

    /// Adds the events of messages. `current` moves past those that are newer than the folder list.
    async fn compare_messages(
        &mut self,
        folder: &MailFolder,
        known: &Position,
        current: &mut Position,
    ) -> Result<()> {
        use FolderUse::{Drafts, Junk, Sent, Trash};
        let MessageChanges { changed, vanished, modseq } =
            folder.changes_by_id(self.session, known.modseq).await?;
        current.modseq = current.modseq.max(modseq);
        let last_uid = changed.last().map_or(0, |one| one.id);
        current.uid_next = current.uid_next.max(last_uid.saturating_add(1));
        let (new, old): (Vec<_>, Vec<_>) = changed.iter().partition(|one| one.id >= known.uid_next);
        // The store does not record whether a message was delivered, or moved or copied.
        let receives_mail = !matches!(folder.folder.purpose, Drafts | Junk | Sent | Trash);
        let mut delivered = new.clone();
        delivered.retain(|one| {
            receives_mail && one.item.flags.system & (Flags::SEEN | Flags::DRAFT) == 0
        });
        let id = |uid| ItemRef::message(folder, uid);
        for (event_type, items) in [(CREATED, new), (NEW_MAIL, delivered), (MODIFIED, old)] {
            self.add_items(event_type, items.iter().map(|one| (id(one.id), Some(one.item.modseq))));
        }
        self.add_items(DELETED, vanished.iter().map(|uid| (id(uid), None)));
        Ok(())
    }

    /// Adds the events of objects. `current` moves past those that are newer than the folder list.
    async fn compare_objects(
        &mut self,
        folder: &ObjectFolder,
        known: &Position,
        current: &mut Position,
    ) -> Result<()> {
        let (mailbox, stored) = (folder.view.mailbox(), &folder.view.folder);
        // The store refuses a position whose tombstones it has pruned.
        let since = if known.modseq < stored.horizon { 0 } else { known.modseq };
        let limit = 3 * MAX_ITEM_EVENTS as u32;
        let ObjectChangePage { mut changed, mut removed, modseq, .. } =
            self.session.store_client(mailbox).object_changes(stored.id, since, limit).await?;
        current.modseq = current.modseq.max(modseq);
        self.session.service.calendar.mark_private_cards(&folder.view, &mut changed).await?;
        let hidden = changed.extract_if(.., |one| !folder.view.is_visible(one));
        let hidden = hidden.filter(|one| one.row.created <= known.modseq);
        removed.extend(hidden.map(|one| one.row.name));
        let is_item = |kind| folder.class().includes(kind) || kind == ObjectKind::Group;
        let rows = changed.iter().map(|one| &one.row).filter(|row| is_item(row.facts.kind));
        let (new, old): (Vec<_>, Vec<_>) = rows.partition(|row| row.created > known.modseq);
        let id = |name: &str| ItemRef::object(folder, name, None);
        self.add_items(DELETED, removed.iter().map(|name| (id(name), None)));
        for (event_type, rows) in [(CREATED, new), (MODIFIED, old)] {
            self.add_items(event_type, rows.iter().map(|row| (id(&row.name), Some(row.modseq))));
        }
        Ok(())
    }

    fn add_items(
        &mut self,
        event_type: &'static str,
        items: impl Iterator<Item = (ItemRef, Option<ModSeq>)>,
    ) {
        for (item, modseq) in items.take(MAX_ITEM_EVENTS) {
            let mut id = t("ItemId").attribute("Id", item.encode());
            id.attributes.extend(modseq.map(|modseq| ("ChangeKey", ChangeKey(modseq).encode())));
            self.events.extend(self.event(event_type, id, item.folder()));
        }
    }

    /// Returns an event if the client has subscribed to its type.
    fn event(&self, event_type: &'static str, id: Xml, parent: FolderRef) -> Option<Xml> {
        self.filter.event_types.contains(&event_type).then(|| {
            t(event_type)
                .with_all(self.watermark.map(|one| t("Watermark").text(one.encode())))
                .with(t("TimeStamp").time(self.session.now()))
                .with(id)
                .with(t("ParentFolderId").attribute("Id", parent.encode()))
        })
    }
}
