//! A model of what the store must contain.

use std::collections::{BTreeMap, BTreeSet, HashMap, HashSet};

use posthouse_store::{
    Flags, Item, ItemParts, MailboxId, Request, Response, SpoolId, Store, Uid, UidSet,
};

use super::{Action, Op, WRITERS, folder, mailbox, writer::WriterReport};

/// All operations that have been started or acknowledged so far.
#[derive(Clone, Default)]
pub(crate) struct Model {
    pub(crate) acknowledged: HashSet<Op>,
    pub(crate) pending: Vec<Op>,
    /// Maps a writer and a UID in its INBOX to the number of the message.
    uids: HashMap<(u64, Uid), u64>,
    pub(crate) next: u64,
}

/// Identifies a message by its writer and operation number.
type MessageKey = (u64, u64);

impl Model {
    pub(crate) fn record(&mut self, reports: impl IntoIterator<Item = WriterReport>) {
        for report in reports {
            match report {
                WriterReport::Ready => {}
                WriterReport::Started(op) => {
                    self.next = self.next.max(op.number + 1);
                    if !self.pending.contains(&op) {
                        self.pending.push(op);
                    }
                }
                WriterReport::Acknowledged(op, uid) => {
                    self.pending.retain(|other| *other != op);
                    self.acknowledged.insert(op);
                    if uid > 0 {
                        self.uids.insert((op.writer, uid), op.number);
                    }
                }
            }
        }
    }

    /// Formats the pending operations for [`super::writer::PENDING`].
    pub(crate) fn pending_text(&self) -> String {
        self.pending.iter().map(Op::to_string).collect::<Vec<_>>().join(";")
    }

    /// Returns the messages that must be in a writer's mailbox, and those that may be.
    fn messages(&self, writer: u64) -> (HashSet<MessageKey>, HashSet<MessageKey>) {
        let keys = |ops: &mut dyn Iterator<Item = &Op>| {
            ops.filter(|op| match op.action {
                Action::Small | Action::Large => op.writer == writer,
                Action::Deliver => op.writer == writer || (op.writer + 1) % WRITERS == writer,
                _ => false,
            })
            .map(|op| (op.writer, op.number))
            .collect()
        };
        (keys(&mut self.acknowledged.iter()), keys(&mut self.pending.iter()))
    }

    /// Returns the message that a flag or move operation applies to.
    fn target(&self, op: &Op) -> Option<MessageKey> {
        let (Action::Flag(uid) | Action::Move(uid)) = op.action else { return None };
        self.uids.get(&(op.writer, uid)).map(|number| (op.writer, *number))
    }

    /// Compares the model with the store and returns the first difference as an error.
    pub(crate) async fn check(
        &self,
        store: &Store,
        verified: &mut VerifiedMessages,
    ) -> Result<(), String> {
        for writer in 0..WRITERS {
            self.check_mailbox(store, writer, verified)
                .await
                .map_err(|e| format!("w{writer}: {e}"))?;
        }
        self.check_spool(store).await
    }

    async fn check_mailbox(
        &self,
        store: &Store,
        writer: u64,
        verified: &mut VerifiedMessages,
    ) -> Result<(), String> {
        let mut found = BTreeMap::<MessageKey, (&str, Flags)>::new();
        for name in ["INBOX", "Archive"] {
            for item in items(store, writer, name).await? {
                let message = verified.verify(store, mailbox(writer), &item).await?;
                if found.insert(message, (name, item.flags)).is_some() {
                    return Err(format!("{message:?} is there twice"));
                }
            }
        }
        let (must, may) = self.messages(writer);
        if let Some(lost) = must.iter().find(|name| !found.contains_key(name)) {
            return Err(format!("{lost:?} was acknowledged and is lost"));
        }
        if let Some(more) = found.keys().find(|name| !must.contains(name) && !may.contains(name)) {
            return Err(format!("{more:?} is there and nobody put it there"));
        }
        self.check_changes(writer, &found)
    }

    fn check_changes(
        &self,
        writer: u64,
        found: &BTreeMap<MessageKey, (&str, Flags)>,
    ) -> Result<(), String> {
        let mut moved = HashSet::new();
        let mut may_move = HashSet::new();
        for op in self.acknowledged.iter().filter(|op| op.writer == writer) {
            let Some(target) = self.target(op) else { continue };
            let Some((_, flags)) = found.get(&target) else { continue };
            match op.action {
                Action::Flag(_) if !flags.keywords.contains(&op.keyword()) => {
                    return Err(format!("{op}: the keyword is lost"));
                }
                Action::Move(_) => drop(moved.insert(target)),
                _ => {}
            }
        }
        may_move.extend(self.pending.iter().filter_map(|op| self.target(op)));
        for (name, (folder_name, _)) in found {
            let expected = if moved.contains(name) { "Archive" } else { "INBOX" };
            if *folder_name != expected && !may_move.contains(name) {
                return Err(format!("{name:?} is in {folder_name}"));
            }
        }
        Ok(())
    }

    async fn check_spool(&self, store: &Store) -> Result<(), String> {
        let mut after = SpoolId(0);
        let mut found = BTreeSet::new();
        loop {
            let request = Request::Spool { after, limit: 1000, due: None };
            let Ok(Response::Spool(entries)) = store.request(request).await else {
                return Err("no spool".into());
            };
            let Some(last) = entries.last() else { break };
            after = last.id;
            for entry in entries {
                if !found.insert(entry.envelope.envelope_id.clone().unwrap_or_default()) {
                    return Err(format!("spool entry {:?} is there twice", entry.id));
                }
            }
        }
        let names = |ops: &mut dyn Iterator<Item = &Op>| -> BTreeSet<String> {
            ops.filter(|op| op.action == Action::Deliver)
                .map(|op| format!("{}/{}", op.writer, op.number))
                .collect()
        };
        let (must, may) = (names(&mut self.acknowledged.iter()), names(&mut self.pending.iter()));
        if let Some(lost) = must.difference(&found).next() {
            return Err(format!("spool entry {lost} is lost"));
        }
        match found.iter().find(|name| !must.contains(*name) && !may.contains(*name)) {
            Some(more) => Err(format!("spool entry {more} was put there by nobody")),
            None => Ok(()),
        }
    }
}

/// A cache of the messages that have already been read and verified.
#[derive(Default)]
pub(crate) struct VerifiedMessages(HashMap<[u8; 32], MessageKey>);

impl VerifiedMessages {
    /// Returns the key of an item's message. On first use, the body is read and compared byte for
    /// byte.
    async fn verify(
        &mut self,
        store: &Store,
        mailbox: MailboxId,
        item: &Item,
    ) -> Result<MessageKey, String> {
        if let Some(name) = self.0.get(&item.body.0) {
            return Ok(*name);
        }
        let body = match store.request(Request::Body { mailbox, body: item.body }).await {
            Ok(Response::Body(body)) => body,
            other => return Err(format!("uid {}: {other:?}", item.uid)),
        };
        let name = parse_key(&body).ok_or("a message that nobody wrote")?;
        let same = [Action::Small, Action::Large, Action::Deliver].iter().any(|action| {
            let op = Op { writer: name.0, number: name.1, action: *action };
            op.message() == body[..]
        });
        if !same || body.len() != item.size as usize {
            return Err(format!("message {name:?} is not what was written"));
        }
        self.0.insert(item.body.0, name);
        Ok(name)
    }
}

fn parse_key(body: &[u8]) -> Option<MessageKey> {
    let line = body.split(|byte| *byte == b'\r').next()?;
    let (writer, number) =
        std::str::from_utf8(line).ok()?.strip_prefix("Subject: ")?.split_once('/')?;
    Some((writer.parse().ok()?, number.parse().ok()?))
}

/// Returns all items of a folder and checks the folder's counters against them.
async fn items(store: &Store, writer: u64, name: &str) -> Result<Vec<Item>, String> {
    let row = folder(store, writer, name).await?;
    let mut all: Vec<Item> = Vec::new();
    loop {
        let first = all.last().map_or(1, |item| item.uid + 1);
        let request = Request::Items {
            mailbox: mailbox(writer),
            folder: row.id,
            uids: UidSet(vec![(first, Uid::MAX)]),
            parts: ItemParts::default(),
            changed_since: 0,
        };
        match store.request(request).await {
            Ok(Response::Items { items, more }) => {
                all.extend(items);
                if !more {
                    break;
                }
            }
            other => return Err(format!("{name}: {other:?}")),
        }
    }
    let unseen = all.iter().filter(|item| item.flags.system & Flags::SEEN == 0).count();
    let size: u64 = all.iter().map(|item| u64::from(item.size)).sum();
    let top = all.last().map_or(0, |item| item.uid);
    let counted = (all.len(), unseen, size);
    if counted != (row.exists as usize, row.unseen as usize, row.size) || row.uid_next <= top {
        return Err(format!("{name}: counters {row:?} but counted {counted:?}"));
    }
    Ok(all)
}
