//! DeleteItem, MoveItem and CopyItem. The messages of a batch are processed folder by folder, and
//! all other items singly.

mod object;

use std::collections::{BTreeMap, HashMap};

use posthouse_items::{
    MailFolder,
    mail::{self, junk},
};
use posthouse_store::{Uid, UidSet};

use super::written;
use crate::{
    edit::Edit,
    error::{Error, Result},
    extended::{self, Subject},
    ids::{FolderRef, ItemRef},
    lookup::{self, Folder, Item, MessageItem},
    response::{Responses, batch},
    session::Session,
    xml::{Element, ElementExt, Xml, m, parse_bool},
};

const WRONG_FOLDER: Error =
    Error::of("ErrorMoveCopyFailed", "The target folder cannot hold items of this class.");

pub(crate) enum Action {
    Delete { to_trash: bool },
    Move(Folder),
    Copy(Folder),
    Junk { is_junk: bool, moves: bool },
}

/// The item at its new place, if it has one that the user can see.
type Outcome = Result<Option<Item>>;

/// The resulting messages by their former UIDs. A private one can be hidden in its new mailbox.
type NewItems = HashMap<Uid, Option<Item>>;

pub(crate) async fn delete_item(session: &Session, request: &Element) -> Result<Xml> {
    let to_trash =
        !matches!(request.attribute_named("DeleteType"), Some("HardDelete" | "SoftDelete"));
    execute(session, request, "DeleteItem", Ok(Action::Delete { to_trash })).await
}

pub(crate) async fn move_item(session: &Session, request: &Element) -> Result<Xml> {
    execute(session, request, "MoveItem", target(session, request).await.map(Action::Move)).await
}

pub(crate) async fn copy_item(session: &Session, request: &Element) -> Result<Xml> {
    execute(session, request, "CopyItem", target(session, request).await.map(Action::Copy)).await
}

async fn target(session: &Session, request: &Element) -> Result<Folder> {
    let holder = request.required("ToFolderId")?;
    lookup::folder(session, holder.children().next().ok_or_else(|| holder.invalid())?).await
}

/// Applies an action to the `ItemIds` of a request. Apple Mail needs exactly one response message
/// for each id, so an error of the whole request is repeated for each.
pub(crate) async fn execute(
    session: &Session,
    request: &Element,
    operation: &'static str,
    action: Result<Action>,
) -> Result<Xml> {
    let ids = batch(request.list("ItemIds"))?;
    let mut responses = Responses::new(operation);
    let prepare = async { Ok::<_, Error>((action?, lookup::items(session, &ids).await?)) };
    let (action, found) = match prepare.await {
        Ok(prepared) => prepared,
        Err(error) => {
            ids.iter().for_each(|_| responses.push(Err(error.clone())));
            return Ok(responses.finish());
        }
    };
    let transfer = Transfer { session, request, action };
    let outcomes = transfer.messages(&found).await;
    for (id, found) in ids.into_iter().zip(found) {
        match found.and_then(|old| Some((outcomes.get(&old.reference())?.clone(), old))) {
            Some((outcome, old)) => responses.push(transfer.respond(&old, outcome).await),
            None => responses.add(transfer.single(id)).await,
        }
    }
    Ok(responses.finish())
}

struct Transfer<'a> {
    session: &'a Session,
    request: &'a Element,
    action: Action,
}

impl Transfer<'_> {
    async fn single(&self, id: &Element) -> Result<Vec<Xml>> {
        let old = lookup::item(self.session, id).await?;
        let outcome = match &old {
            Item::Message(one) => {
                let new = self.in_folder(&one.folder, &[one.item.uid]).await?;
                self.outcome(&new, one.item.uid)
            }
            Item::Object(one) => object::apply(self.session, self.request, &self.action, one).await,
        };
        self.respond(&old, outcome).await
    }

    async fn messages(&self, found: &[Option<Item>]) -> HashMap<ItemRef, Outcome> {
        let mut folders = BTreeMap::<FolderRef, (&MailFolder, BTreeMap<Uid, Uid>)>::new();
        for item in found.iter().flatten() {
            let Item::Message(one) = item else { continue };
            let entry = folders.entry(item.reference().folder());
            entry.or_insert((&one.folder, Default::default())).1.insert(one.item.uid, one.id);
        }
        let (mut outcomes, mut is_busy) = (HashMap::new(), false);
        for (folder, ids) in folders.into_values() {
            let uids = Vec::from_iter(ids.keys().copied());
            // Between mailboxes, each message is a write of its own that can fail on its own.
            let crosses = matches!(&self.action, Action::Move(to) | Action::Copy(to)
                if to.reference().owner != folder.view.owner.id);
            for uids in uids.chunks(if crosses { 1 } else { usize::MAX }) {
                let new =
                    if is_busy { Err(Error::BUSY) } else { self.in_folder(folder, uids).await };
                is_busy = new.as_ref().is_err_and(Error::is_temporary);
                for &uid in uids {
                    let outcome = new.as_ref().map_err(Error::clone);
                    let outcome = outcome.and_then(|new| self.outcome(new, uid));
                    outcomes
                        .extend(ids.get(&uid).map(|id| (ItemRef::message(folder, *id), outcome)));
                }
            }
        }
        outcomes
    }

    /// Applies the action to messages of one folder.
    async fn in_folder(&self, from: &MailFolder, uids: &[Uid]) -> Result<NewItems> {
        let session = self.session;
        match &self.action {
            Action::Delete { to_trash } => {
                mail::delete(session, from, uids, *to_trash).await?;
                Ok(HashMap::new())
            }
            Action::Copy(Folder::Mail(to)) => {
                self.read_new(to, mail::copy_to(session, from, uids, to).await?).await
            }
            Action::Move(Folder::Mail(to)) => self.move_messages(from, uids, to).await,
            Action::Move(_) | Action::Copy(_) => Err(WRONG_FOLDER),
            Action::Junk { is_junk, moves } => {
                self.mark_as_junk(from, uids, *is_junk, *moves).await
            }
        }
    }

    async fn mark_as_junk(
        &self,
        from: &MailFolder,
        uids: &[Uid],
        is_junk: bool,
        moves: bool,
    ) -> Result<NewItems> {
        let (session, name) = (self.session, if is_junk { "junkemail" } else { "inbox" });
        from.check_writable()?;
        let to = match moves {
            true => lookup::distinguished(session, (*from.view).clone(), name).await?,
            false => Folder::Mail(from.clone()),
        };
        let Folder::Mail(to) = to else { return Err(WRONG_FOLDER) };
        junk::block_authors(session, from, uids, is_junk).await?;
        junk::set_keyword(session, from, uids, is_junk, to.folder.id != from.folder.id).await?;
        self.move_messages(from, uids, &to).await
    }

    async fn move_messages(
        &self,
        from: &MailFolder,
        uids: &[Uid],
        to: &MailFolder,
    ) -> Result<NewItems> {
        from.check_writable()?;
        let pairs = match (from.mailbox(), from.folder.id) == (to.mailbox(), to.folder.id) {
            true => uids.iter().map(|uid| (*uid, *uid)).collect(),
            false => mail::move_to(self.session, from, uids, to).await?,
        };
        self.read_new(to, pairs).await
    }

    async fn read_new(&self, to: &MailFolder, pairs: Vec<(Uid, Uid)>) -> Result<NewItems> {
        let former: HashMap<_, _> = pairs.into_iter().map(|(old, new)| (new, old)).collect();
        let uids = UidSet::from_uids(former.keys().copied());
        // A draft that has stayed in its folder keeps its id.
        let stayed =
            former.keys().copied().filter(|uid| *uid < to.folder.uid_next).collect::<Vec<_>>();
        let drafts = to.edited_drafts(self.session, UidSet::from_uids(stayed)).await?;
        let items = to.items(self.session, uids).await?;
        let entry = |item: posthouse_store::Item| {
            let id = drafts.id_of(item.uid);
            Some((
                *former.get(&item.uid)?,
                Some(Item::Message(MessageItem { folder: to.clone(), id, item })),
            ))
        };
        let mut new: NewItems = former.values().map(|old| (*old, None)).collect();
        new.extend(items.into_iter().filter_map(entry));
        Ok(new)
    }

    fn outcome(&self, new: &NewItems, uid: Uid) -> Outcome {
        match self.action {
            Action::Delete { .. } => Ok(None),
            _ => new.get(&uid).cloned().ok_or(Error::NO_SUCH_ITEM),
        }
    }

    /// Returns the content of a response message.
    async fn respond(&self, old: &Item, outcome: Outcome) -> Result<Vec<Xml>> {
        let (session, new) = (self.session, outcome?);
        if let Some(new) = &new {
            let (old, new) = (Subject::Item(old), Subject::Item(new));
            extended::store(session, Some(old), new, &Edit::default()).await?;
        }
        Ok(match (&self.action, new) {
            (Action::Move(_) | Action::Copy(_), new) => {
                let wants_ids = self.request.text_of("ReturnNewItemIds");
                let wants_ids = wants_ids.and_then(|text| parse_bool(&text)) != Some(false);
                vec![written(session, new.as_ref().filter(|_| wants_ids)).await?]
            }
            (Action::Junk { moves: true, .. }, Some(new)) => {
                let mut moved = m("MovedItemId");
                moved.attributes = new.id("ItemId").attributes;
                vec![moved]
            }
            _ => Vec::new(),
        })
    }
}
