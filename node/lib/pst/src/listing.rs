//! Lists and reads the items of a folder.

use std::collections::{BTreeMap, HashMap};

use crate::{
    Folder, ItemKind, MailState, PstError, PstFile, Remark, Result, TargetUser,
    convert::{self, Converter},
    item::Item,
    ndb::Node,
};

/// What [`PstFile::read`] needs to know about an item.
#[derive(Clone, Copy, Debug)]
pub struct ItemLocation {
    node: Node,
    is_mail: bool,
    /// The number of other items in the folder that have the same identity and take precedence.
    copy: u32,
}

#[derive(Clone, Debug)]
pub struct Entry {
    /// Identifies the item within its folder, also in another export of the same mailbox. It does
    /// not depend on how the item is converted.
    pub key: String,
    /// For an item other than mail, a hash of its content.
    pub version: String,
    /// The approximate size of the converted item, in bytes.
    pub size: u64,
    /// The state of mail.
    pub state: MailState,
    pub location: ItemLocation,
}

#[derive(Debug, Default)]
pub struct FolderListing {
    /// The items. Mail is sorted by its arrival time.
    pub entries: Vec<Entry>,
    /// The items that cannot be read.
    pub problems: Vec<Remark>,
    /// What the conversion changes or leaves out.
    pub notes: Vec<Remark>,
}

impl PstFile {
    /// Describes the items of a folder. This reads all of them, one at a time.
    pub fn list(&self, folder: &Folder, user: &TargetUser) -> Result<FolderListing> {
        let mut listing = FolderListing::default();
        let mut unresolved = BTreeMap::<String, usize>::new();
        let mut occurrences = Vec::new();
        for node in &folder.items {
            let (item, is_damaged) = match self.load(*node) {
                Ok(loaded) => loaded,
                Err(error @ (PstError::Io(_) | PstError::TooMuchData)) => return Err(error),
                Err(error) => {
                    listing.problems.push(Remark::new(format!("item {}", node.id), error));
                    continue;
                }
            };
            let label = convert::label(&item);
            let is_occurrence = folder.kind == ItemKind::Event && convert::is_occurrence(&item);
            let location =
                ItemLocation { node: *node, is_mail: folder.kind == ItemKind::Mail, copy: 0 };
            let mut converter = Converter::new(&self.addresses, user);
            match describe(item, location, &mut converter) {
                Ok(entry) if is_occurrence => occurrences.push((entry, label.clone())),
                Ok(entry) => listing.entries.push(entry),
                Err(error) => listing.problems.push(Remark::new(&label, error)),
            }
            if is_damaged {
                listing.problems.push(Remark::new(&label, PstError::Damaged("a part of the item")));
            }
            listing.notes.extend(converter.losses.iter().map(|loss| Remark::new(&label, loss)));
            for party in converter.unresolved {
                *unresolved.entry(party).or_default() += 1;
            }
        }
        listing.number_copies(occurrences);
        listing.entries.sort_by_key(|entry| entry.state.received.unwrap_or(i64::MAX));
        listing.notes.extend(unresolved.into_iter().map(|(party, count)| {
            let reason = "only the X.500 address is known, so the items have a placeholder \
                in the domain x500.invalid, to which no mail can be sent";
            Remark::new(format!("the address of {party} in {count} items"), reason)
        }));
        Ok(listing)
    }

    /// Returns a message, an iCalendar object or a vCard.
    pub fn read(&self, location: ItemLocation, user: &TargetUser) -> Result<Vec<u8>> {
        let (item, _) = self.load(location.node)?;
        let mut converter = Converter::new(&self.addresses, user);
        if location.is_mail {
            return Ok(converter.mail(item).into_bytes());
        }
        let uid = numbered(convert::uid(&item), location.copy);
        converter.object(item, &uid)
    }
}

fn describe(item: Item, location: ItemLocation, converter: &mut Converter<'_>) -> Result<Entry> {
    if location.is_mail {
        let key = convert::mail_key(&item);
        let state = MailState::of(&item);
        let size = converter.mail(item).size() as u64;
        return Ok(Entry { key, version: String::new(), size, state, location });
    }
    let key = convert::uid(&item);
    let content = converter.object(item, &key)?;
    let version = convert::digest([content.as_slice()]);
    Ok(Entry { key, version, size: content.len() as u64, state: MailState::default(), location })
}

fn numbered(key: String, copy: u32) -> String {
    if copy == 0 { key } else { format!("{key}-{}", copy + 1) }
}

impl FolderListing {
    /// Makes the keys unique. Outlook's copies of an item share its identity, and so do the separate
    /// occurrences of a meeting, which come last so that a series keeps its UID.
    fn number_copies(&mut self, occurrences: Vec<(Entry, String)>) {
        let mut counts = HashMap::<String, u32>::new();
        let mut number = |entry: &mut Entry| {
            let count = counts.entry(entry.key.clone()).or_default();
            entry.location.copy = *count;
            entry.key = numbered(std::mem::take(&mut entry.key), *count);
            *count += 1;
        };
        self.entries.iter_mut().for_each(&mut number);
        for (mut entry, label) in occurrences {
            number(&mut entry);
            if entry.location.copy > 0 {
                let reason = "the occurrence is stored apart from its series, so it has a UID of its \
                    own and the organiser's updates do not reach it";
                self.notes.push(Remark::new(label, reason));
            }
            self.entries.push(entry);
        }
    }
}
