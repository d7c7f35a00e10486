//! Imports the mail of one source. All folders are first compared with the ledger, and then new
//! items are fetched. The content hash may show that a new item is a message that is missing
//! elsewhere, because it was moved or renumbered, or one that already exists locally. Messages that
//! are still missing afterwards were deleted in the source.

mod append;
mod folders;
mod follow;
mod rehearse;

use std::collections::{HashMap, HashSet};

use posthouse_import::{Entry, Folder, Listing, Trouble};
use posthouse_store::{Flags, FolderId, FolderUse, Uid, UidSet};

use crate::{
    Amount, Job,
    here::{Fault, Room},
    ledger::{Brought, Hash, Ledger, short},
    names::{names, uses},
    patient::{Patient, portions},
    run::Visit,
    tally::{called, described},
};
pub(crate) use append::recover;

/// A source folder that is being synchronised.
struct There<'a> {
    folder: &'a Folder,
    shelf: Hash,
    /// The local name to use if the folder has to be created.
    name: String,
    /// The number of new messages at the time of the comparison.
    new: u64,
    /// The listing used for the comparison was complete.
    is_sure: bool,
}

/// An imported message that the source no longer lists.
struct Missing {
    shelf: Hash,
    key: String,
    brought: Brought,
    /// The message's folder was listed completely, or no longer exists.
    is_sure: bool,
    /// The local copy is deleted unless the message is found elsewhere.
    may_go: bool,
}

struct Mail<'a> {
    visit: &'a Visit<'a>,
    ledger: &'a mut Ledger,
    /// The local folders, by id.
    ours: HashMap<u64, posthouse_store::Folder>,
    missing: HashMap<Hash, Vec<Missing>>,
    /// For each source folder, the keys that were absent from its last listing.
    missed: HashMap<Hash, HashSet<String>>,
    /// For each local folder, the messages that did not come from this source. They are loaded on
    /// first use.
    others: HashMap<u64, HashMap<Hash, Vec<Uid>>>,
    /// The sizes of new messages that could not be imported. Each of them may be one of the missing
    /// messages.
    unread: HashSet<u64>,
    /// Whether all folders were read completely.
    is_whole: bool,
    /// The Trash and Junk folders, in which deleting everything is normal.
    bins: HashSet<Hash>,
    room: Room,
}

/// Returns the item's flags, without the keywords that the store would reject.
fn flags(entry: &Entry) -> Flags {
    let is_taken = |word: &&String| {
        (1..=Flags::MAX_KEYWORD).contains(&word.len())
            && !word.contains(|c: char| c.is_whitespace() || c.is_control())
    };
    let mut keywords: Vec<_> = entry.flags.keywords.iter().filter(is_taken).cloned().collect();
    keywords.sort_unstable();
    keywords.truncate(Flags::MAX_KEYWORDS);
    Flags { system: entry.flags.system, keywords }
}

pub(crate) async fn bring(
    visit: &Visit<'_>,
    source: &mut Patient,
    ledger: &mut Ledger,
    folders: &[Folder],
) -> Result<(), Fault> {
    if folders.is_empty() {
        return Ok(());
    }
    let run = visit.run;
    let ours = run.here.folders().await?;
    let by_use = ours.iter().rev().map(|folder| (folder.purpose, folder.name.clone())).collect();
    let (missing, missed, others, unread, bins) = Default::default();
    let ours = ours.into_iter().map(|folder| (folder.id.0, folder)).collect();
    let (room, is_whole) = (run.here.room().await?, visit.is_whole);
    let mut mail =
        Mail { visit, ledger, ours, missing, missed, others, unread, is_whole, bins, room };
    let mut all = Vec::new();
    for ((folder, named), purpose) in folders.iter().zip(names(folders, &by_use)).zip(uses(folders))
    {
        if named.is_mended {
            let why = format!("no folder can be called so here: it is {}", named.name);
            run.tally.remark(&called(folder), "its name", &why);
        }
        let mut there =
            There { folder, shelf: visit.shelf(folder), name: named.name, new: 0, is_sure: false };
        if matches!(purpose, Some(FolderUse::Trash | FolderUse::Junk)) {
            mail.bins.insert(there.shelf);
        }
        let compared = mail.compare(source, &mut there).await;
        mail.go_on(folder, compared)?;
        all.push(there);
    }
    let listed = all.iter().map(|there| there.shelf).collect();
    mail.miss_folders(&listed);
    // A message that was moved while the folders were being listed may be in none of the listings.
    let looks_again = run.is_last && !mail.missing.is_empty();
    for there in &all {
        // Nothing is deleted on the evidence of a single listing.
        let lacks = run.follows && mail.missed.get(&there.shelf).is_some_and(|it| !it.is_empty());
        if there.new == 0 && !looks_again && !lacks {
            continue;
        }
        let done = match run.job {
            Job::Survey => Ok(()),
            Job::Rehearsal => mail.rehearse(source, there).await,
            Job::Copy => mail.copy(source, there).await,
        };
        mail.go_on(there.folder, done)?;
    }
    if run.job == Job::Copy && run.follows && mail.is_whole {
        mail.remove_missing().await?;
        mail.remove_folders(&listed).await?;
    }
    Ok(())
}

impl Mail<'_> {
    /// Reports an error that affects only one folder, so that the import continues. Other errors
    /// are returned.
    fn go_on(&mut self, folder: &Folder, result: Result<(), Fault>) -> Result<(), Fault> {
        let why = match result {
            Err(Fault::There(Trouble::Folder(why))) => why,
            Err(Fault::Refused(refusal)) => format!("it is not taken here: {refusal}"),
            other => return other,
        };
        self.is_whole = false;
        self.visit.run.tally.missing(&called(folder), "the folder", &why);
        Ok(())
    }

    fn known(&self, shelf: Hash, entry: &Entry) -> Option<&Brought> {
        self.ledger.shelves.get(&shelf)?.messages.get(&entry.key)
    }

    /// Lists a folder, counts its messages, records the missing ones and synchronises flags.
    async fn compare(&mut self, source: &mut Patient, there: &mut There<'_>) -> Result<(), Fault> {
        let (run, folder) = (self.visit.run, there.folder);
        let listing = source.list(folder).await?;
        run.tally.problems(&called(folder), &listing.problems);
        let is_sure = listing.problems.is_empty();
        self.is_whole &= is_sure;
        let new = listing.found.iter().filter(|entry| self.known(there.shelf, entry).is_none());
        let new = Amount::of(folder, new);
        (there.new, there.is_sure) = (new.messages, is_sure);
        let name = self.linked(there.shelf).map_or(&there.name, |ours| &ours.name);
        run.tally.found(folder, name, Amount::of(folder, &listing.found), new);
        let keys: HashSet<&str> = listing.found.iter().map(|entry| entry.key.as_str()).collect();
        self.miss(there.shelf, &keys, is_sure, is_sure);
        if run.job == Job::Copy {
            self.link(there).await?;
            if run.follows {
                self.follow_flags(there.shelf, &listing.found).await?;
            }
        }
        Ok(())
    }

    /// Records the messages that a listing lacks, and clears those that only the previous listing
    /// lacked.
    fn miss(&mut self, shelf: Hash, but: &HashSet<&str>, is_sure: bool, may_go: bool) {
        let missed = self.missed.entry(shelf).or_default();
        if missed.extract_if(|key| but.contains(key.as_str())).count() > 0 {
            self.missing.retain(|_, all| {
                all.retain(|it| it.shelf != shelf || missed.contains(&it.key));
                !all.is_empty()
            });
        }
        let all = self.ledger.shelves.get(&shelf).into_iter().flat_map(|shelf| &shelf.messages);
        for (key, brought) in all.filter(|(key, _)| !but.contains(key.as_str())) {
            if !missed.insert(key.clone()) {
                continue;
            }
            let missing =
                Missing { shelf, key: key.clone(), brought: brought.clone(), is_sure, may_go };
            self.missing.entry(brought.hash).or_default().push(missing);
        }
    }

    fn miss_folders(&mut self, listed: &HashSet<Hash>) {
        let visit = self.visit;
        let shelves = self.ledger.shelves.iter().map(|(id, shelf)| (*id, shelf.link.origin));
        let gone = shelves.filter(|(id, of)| !listed.contains(id) && !visit.others.contains(of));
        for (shelf, origin) in gone.collect::<Vec<_>>() {
            let may_go = origin == visit.origin && visit.is_server;
            self.miss(shelf, &HashSet::new(), visit.is_whole, may_go);
        }
    }

    /// Returns the new items of a folder, except those that are too large. The folder is listed
    /// again, and may have changed since the comparison.
    async fn news(&mut self, source: &mut Patient, there: &There<'_>) -> Result<Vec<Entry>, Fault> {
        let Listing { found: mut entries, problems } = source.list(there.folder).await?;
        let keys: HashSet<&str> = entries.iter().map(|entry| entry.key.as_str()).collect();
        self.miss(there.shelf, &keys, problems.is_empty(), false);
        entries.retain(|entry| self.known(there.shelf, entry).is_none());
        let (tally, folder) = (&self.visit.run.tally, called(there.folder));
        let fewer = there.new.saturating_sub(entries.len() as u64);
        if there.is_sure && !problems.is_empty() {
            tally.problems(&folder, &problems);
        } else if fewer > 0 {
            let why = "they were listed, and then no more: they may have been deleted meanwhile";
            tally.missing(&folder, &format!("{fewer} messages"), why);
        }
        self.is_whole &= problems.is_empty() && fewer == 0;
        let most = self.visit.run.max_message;
        for entry in entries.extract_if(.., |entry| entry.size > most) {
            let why = format!("messages have {most} bytes at most: raise smtp.max_message_bytes");
            self.fail(there, &entry, &why);
            self.visit.run.tally.done(there.folder, &[entry]);
        }
        Ok(entries)
    }

    fn fail(&mut self, there: &There<'_>, entry: &Entry, why: &str) {
        self.unread.insert(entry.size);
        self.visit.run.tally.missing(&called(there.folder), &described(there.folder, entry), why);
    }

    /// Copies the new messages of a folder. Each batch is fetched while the previous one is being
    /// stored.
    async fn copy(&mut self, source: &mut Patient, there: &There<'_>) -> Result<(), Fault> {
        let mut entries = self.news(source, there).await?;
        self.room = self.visit.run.here.room().await?;
        let target = self.linked(there.shelf).map(|ours| ours.id.0);
        if self.missing.is_empty()
            && (target.is_none() || self.others(target.unwrap_or(0)).await?.is_empty())
        {
            // None of the items can already exist locally, so those that exceed the quota are not
            // fetched.
            let mut room = self.room;
            for entry in entries.extract_if(.., |entry| !room.take(entry.size)) {
                self.fail(there, &entry, Room::FULL);
                self.visit.run.tally.done(there.folder, &[entry]);
            }
        }
        let portions = portions(&entries);
        let mut fetched = None;
        for place in 0..=portions.len() {
            let fetch = async {
                let Some(portion) = portions.get(place) else { return Ok(None) };
                let next = portions.get(place + 1).copied().unwrap_or_default();
                source.fetch(there.folder, portion, next).await.map(|came| Some((*portion, came)))
            };
            let store = async {
                let Some((portion, came)) = fetched.take() else { return Ok(()) };
                self.store(there, portion, came).await
            };
            let (next, stored) = tokio::join!(fetch, store);
            stored?;
            fetched = next?;
        }
        Ok(())
    }

    async fn others(&mut self, folder: u64) -> Result<&mut HashMap<Hash, Vec<Uid>>, Fault> {
        if !self.others.contains_key(&folder) {
            let (visit, id) = (self.visit, FolderId(folder));
            let mut uids = visit.run.here.uids(id).await?;
            if !uids.is_empty() {
                let shelves = self.ledger.shelves.values();
                let shelves = shelves.filter(|shelf| !visit.others.contains(&shelf.link.origin));
                let places = shelves.flat_map(|shelf| shelf.messages.values()).map(|it| it.place);
                let own = places.filter(|place| place.0 == folder).map(|place| place.1);
                uids = uids.minus(&UidSet::from_uids(own));
            }
            let mut found = HashMap::<Hash, Vec<Uid>>::new();
            for item in visit.run.here.items(id, &uids).await?.into_iter().rev() {
                found.entry(short(item.body)).or_default().push(item.uid);
            }
            self.others.insert(folder, found);
        }
        Ok(self.others.entry(folder).or_default())
    }
}
