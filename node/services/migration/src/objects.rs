//! Imports the calendars and address books of one source. Objects are identified by UID, and local
//! changes and deletions are preserved.

mod folders;

use std::collections::{HashMap, HashSet};

use futures_util::{StreamExt, stream};
use posthouse_import::{Entry, Fetched, Folder, Role, Trouble};
use posthouse_store::{
    BodyHash, FolderId, ObjectChange, ObjectFolder, ObjectKind, Only, Refusal, Request,
};

use crate::{
    Amount, Job,
    entries::{self, Found},
    here::{Fault, Room, refusal, wrong},
    ledger::{Hash, Held, HeldObject, Ledger, Note, hash, short},
    patient::{Patient, portions},
    run::Visit,
    tally::{called, described},
};

/// Maximum number of objects in one source item.
const MAX_OBJECTS: usize = 200_000;
/// The number of objects that are stored concurrently, so that they share disk syncs.
const AT_ONCE: usize = 64;

/// A source folder that is being synchronised.
struct There<'a> {
    folder: &'a Folder,
    shelf: Hash,
    /// The folder is imported into the user's default folder of its kind.
    is_usual: bool,
}

struct Objects<'a> {
    visit: &'a Visit<'a>,
    ledger: &'a mut Ledger,
    ours: Vec<ObjectFolder>,
    /// For each local folder, the resource name and content hash by UID. They are loaded on first
    /// use.
    stored: HashMap<u64, HashMap<String, (String, BodyHash)>>,
    /// The objects that earlier runs imported, by UID, each with its local folders and its content
    /// hash in the source.
    before: HashMap<String, Vec<(u64, Hash)>>,
    /// Whether the source was read completely.
    is_whole: bool,
}

/// Returns the resource name for an imported object.
fn name_of(ident: &str, is_card: bool) -> String {
    format!("moved-{}.{}", hash(ident.as_bytes()).simple(), if is_card { "vcf" } else { "ics" })
}

/// Parses a fetched item into objects. A calendar object that a server stores as a single resource
/// keeps its exact bytes.
fn read(fetched: Fetched, is_cards: bool, is_server: bool) -> Result<Vec<Found>, String> {
    let text = match fetched {
        Fetched::Bytes(text) => text,
        Fetched::Gone => return Err("it was listed, but not handed out".into()),
        Fetched::Broken(why) => return Err(why),
    };
    let alone = (is_server && !is_cards).then(|| entries::object(text.to_vec()));
    let found = match alone {
        Some(Ok(entry)) => Ok(vec![Ok(entry)]),
        _ if is_cards => entries::contacts(&text, MAX_OBJECTS),
        _ => entries::objects(&text, MAX_OBJECTS),
    };
    found.map_err(|error| error.to_string())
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
    let (run, mut before) = (visit.run, HashMap::<_, Vec<_>>::new());
    let shelves = ledger.shelves.values().filter(|it| !visit.others.contains(&it.link.origin));
    for it in shelves.flat_map(|shelf| shelf.objects.values()).flat_map(|held| &held.objects) {
        before.entry(it.ident.clone()).or_default().push((it.folder, it.hash));
    }
    let ours =
        run.here.stores.object_folders(run.here.mailbox, None).await?.map_err(Fault::Refused)?;
    let (stored, is_whole) = (HashMap::new(), visit.is_whole);
    let mut objects = Objects { visit, ledger, ours, stored, before, is_whole };
    let (mut listed, mut left) = (HashMap::new(), Vec::new());
    for (folder, is_usual) in folders.iter().zip(folders::usual(folders, visit.is_server)) {
        let there = There { folder, shelf: visit.shelf(folder), is_usual };
        let why = match objects.folder(source, &there, &mut left).await {
            Ok(keys) => {
                listed.insert(there.shelf, keys);
                continue;
            }
            Err(Fault::There(Trouble::Folder(why))) => why,
            Err(Fault::Refused(refusal)) => format!("it is not taken here: {refusal}"),
            Err(other) => return Err(other),
        };
        objects.is_whole = false;
        run.tally.missing(&called(folder), "the folder", &why);
    }
    if run.job == Job::Copy && run.follows && objects.is_whole {
        objects.remove_missing(&listed, left).await?;
    }
    Ok(())
}

impl Objects<'_> {
    fn known(&self, shelf: Hash, entry: &Entry) -> Option<&Held> {
        self.ledger.shelves.get(&shelf)?.objects.get(&entry.key)
    }

    /// Imports one folder and returns the keys of its items. Objects that changed items no longer
    /// contain are added to `superseded`.
    async fn folder(
        &mut self,
        source: &mut Patient,
        there: &There<'_>,
        left: &mut Vec<HeldObject>,
    ) -> Result<HashSet<String>, Fault> {
        let (run, folder) = (self.visit.run, there.folder);
        let listing = source.list(folder).await?;
        run.tally.problems(&called(folder), &listing.problems);
        self.is_whole &= listing.problems.is_empty();
        let (mut entries, name) = (listing.found, self.name_here(there));
        let keys = entries.iter().map(|entry| entry.key.clone()).collect();
        let found = Amount::of(folder, &entries);
        entries.retain(|entry| {
            self.known(there.shelf, entry)
                .is_none_or(|it| it.version.as_ref() != Some(&entry.version))
        });
        run.tally.found(folder, &name, found, Amount::of(folder, &entries));
        if run.job == Job::Copy && !self.ledger.shelves.contains_key(&there.shelf) {
            self.target(there, None).await?;
        }
        for portion in portions(&entries).into_iter().filter(|_| run.job != Job::Survey) {
            let fetched = source.fetch(folder, portion, &[]).await?;
            let (is_cards, is_server) = (folder.role == Role::Contacts, self.visit.is_server);
            let reading =
                move || fetched.into_iter().map(|it| read(it, is_cards, is_server)).collect();
            let all: Vec<_> = tokio::task::spawn_blocking(reading).await.or_else(|_| wrong())?;
            self.store(there, portion.iter().zip(all).collect(), left).await?;
            run.tally.done(folder, portion);
            self.ledger.write().await?;
        }
        Ok(keys)
    }

    async fn store(
        &mut self,
        there: &There<'_>,
        all: Vec<(&Entry, Result<Vec<Found>, String>)>,
        left: &mut Vec<HeldObject>,
    ) -> Result<(), Fault> {
        let (run, folder) = (self.visit.run, called(there.folder));
        let (mut helds, mut changes) = (Vec::new(), Vec::new());
        for (entry, found) in all {
            let mut held = Held { version: Some(entry.version.clone()), objects: Vec::new() };
            let unread = |why| vec![Err((String::new(), why))];
            for found in found.unwrap_or_else(unread) {
                match found {
                    Err((label, why)) => {
                        let what = format!("{label} {}", described(there.folder, entry));
                        run.tally.missing(&folder, what.trim(), &why);
                        held.version = None;
                    }
                    Ok(_) if run.job != Job::Copy => {}
                    Ok(object) => {
                        let (noted, label) =
                            (self.noted(there, &object).await?, object.label.clone());
                        match self.change(there, &noted, object).await? {
                            Some(change) => changes.push((helds.len(), noted, label, change)),
                            None => held.objects.push(noted),
                        }
                    }
                }
            }
            helds.push((entry, held));
        }
        while !changes.is_empty() {
            let portion: Vec<_> = changes.drain(changes.len().saturating_sub(AT_ONCE)..).collect();
            let (about, requests): (Vec<_>, Vec<_>) =
                portion.into_iter().map(|(at, noted, label, it)| ((at, noted, label), it)).unzip();
            for ((at, noted, label), answer) in about.into_iter().zip(self.ask(requests).await?) {
                let Some((_, held)) = helds.get_mut(at) else { continue };
                let why = match answer {
                    None => {
                        run.tally.progress.lock().brought.objects += 1;
                        held.objects.push(noted);
                        continue;
                    }
                    Some(Refusal::OverQuota(_)) => Room::FULL.to_owned(),
                    Some(Refusal::Changed | Refusal::SameIdent(_)) => {
                        "another one has the same UID".into()
                    }
                    Some(other) => other.to_string(),
                };
                run.tally.missing(&folder, &label, &why);
                held.version = None;
            }
        }
        for (entry, mut held) in helds.into_iter().filter(|_| run.job == Job::Copy) {
            let old =
                self.known(there.shelf, entry).map(|it| it.objects.clone()).unwrap_or_default();
            let now: HashSet<_> =
                held.objects.iter().map(|it| (it.folder, it.ident.clone())).collect();
            let old = old.into_iter().filter(|it| !now.contains(&(it.folder, it.ident.clone())));
            // Objects of an item that could not be imported completely are not treated as deleted.
            if held.version.is_some() {
                left.extend(old)
            } else {
                held.objects.extend(old)
            }
            if self.known(there.shelf, entry) != Some(&held) {
                self.ledger.note(Note::Objects(there.shelf, entry.key.clone(), Some(held)));
            }
        }
        Ok(())
    }

    /// Applies the changes concurrently, and returns the refusal, if any, for each.
    async fn ask(&self, changes: Vec<ObjectChange>) -> Result<Vec<Option<Refusal>>, Fault> {
        let run = self.visit.run;
        let mailbox = run.here.mailbox;
        let asked: Vec<_> = changes
            .into_iter()
            .map(|change| run.here.ask(Request::ChangeObjects { mailbox, change }))
            .collect();
        let answers =
            run.pace.store(0, stream::iter(asked).buffered(AT_ONCE).collect::<Vec<_>>()).await;
        answers.into_iter().map(|answer| Ok(refusal(answer)?.err())).collect()
    }

    async fn noted(
        &mut self,
        there: &There<'_>,
        object: &entries::Entry,
    ) -> Result<HeldObject, Fault> {
        let (ident, hash) = (object.facts.ident.clone(), short(object.hash));
        // A calendar that was deleted locally is not recreated for objects that it already
        // contained.
        let link = self.ledger.shelves.get(&there.shelf).map(|shelf| shelf.link.here);
        let is_gone = |folder: &u64| self.ours.iter().all(|ours| ours.id.0 != *folder);
        let had = |folder: &u64| {
            self.before.get(&ident).is_some_and(|all| all.iter().any(|it| it.0 == *folder))
        };
        let folder = match link.filter(is_gone).filter(had) {
            Some(folder) => folder,
            None => self.target(there, Some(object.facts.kind)).await?,
        };
        Ok(HeldObject { ident, folder, hash })
    }

    /// Returns the change, if any, that is needed for an object that is new or has changed in the
    /// source.
    async fn change(
        &mut self,
        there: &There<'_>,
        noted: &HeldObject,
        object: entries::Entry,
    ) -> Result<Option<ObjectChange>, Fault> {
        let (run, folder) = (self.visit.run, FolderId(noted.folder));
        let before = self.before.get(&noted.ident).cloned().unwrap_or_default();
        let same = before.iter().find(|it| it.0 == noted.folder).map(|it| it.1);
        let Some((name, body)) = self.stored(noted.folder).await?.get(&noted.ident).cloned() else {
            for (folder, _) in before {
                if !self.stored(folder).await?.contains_key(&noted.ident) {
                    // The object was deleted or moved locally.
                    return Ok(None);
                }
            }
            let is_card = matches!(object.facts.kind, ObjectKind::Contact | ObjectKind::Group);
            return Ok(Some(object.put(folder, name_of(&noted.ident, is_card), Only::New)));
        };
        if body == object.hash || same == Some(noted.hash) {
            return Ok(None);
        }
        let is_untouched = same == Some(short(body));
        if run.follows && (is_untouched || self.is_newer(noted, &object).await?) {
            return Ok(Some(object.put(folder, name, Only::Body(body))));
        }
        run.tally.remark(
            &called(there.folder),
            &object.label,
            "it differs there: the one here stays",
        );
        Ok(None)
    }

    async fn remove_missing(
        &mut self,
        listed: &HashMap<Hash, HashSet<String>>,
        mut gone: Vec<HeldObject>,
    ) -> Result<(), Fault> {
        let (visit, mut notes, mut stay) = (self.visit, Vec::new(), HashSet::new());
        for (id, shelf) in &self.ledger.shelves {
            for (key, held) in &shelf.objects {
                let is_listed = listed.get(id).map_or(!visit.is_server, |keys| keys.contains(key));
                if is_listed || shelf.link.origin != visit.origin {
                    stay.extend(held.objects.iter().map(|it| (it.folder, it.ident.clone())));
                } else {
                    gone.extend(held.objects.iter().cloned());
                    notes.push(Note::Objects(*id, key.clone(), None));
                }
            }
        }
        gone.retain(|it| !stay.contains(&(it.folder, it.ident.clone())));
        if visit.is_too_much(gone.len(), gone.len() + stay.len(), "events and contacts") {
            return Ok(());
        }
        let mut changes = Vec::new();
        for it in gone {
            let stored = self.stored(it.folder).await?.get(&it.ident).cloned();
            let is_ours =
                |name: &str| [true, false].iter().any(|card| name_of(&it.ident, *card) == name);
            if let Some((name, body)) =
                stored.filter(|(name, body)| short(*body) == it.hash && is_ours(name))
            {
                let (folder, only) = (FolderId(it.folder), Only::Body(body));
                changes.push(ObjectChange::Remove { folder, name, only, mail: Vec::new() });
            }
        }
        for portion in changes.chunks(AT_ONCE) {
            let answers = self.ask(portion.to_vec()).await?;
            visit.run.tally.followed(answers.iter().filter(|refusal| refusal.is_none()).count());
        }
        notes.into_iter().for_each(|note| self.ledger.note(note));
        Ok(())
    }
}
