//! Stores fetched messages exactly once, wherever a run is interrupted.

use std::collections::HashMap;

use posthouse_cluster::Timestamp;
use posthouse_import::{Entry, Fetched};
use posthouse_mime::{Date, Header};
use posthouse_store::{
    FlagChange, Flags, FolderId, Message, NewItem, Refusal, Request, RequestId, Response, Uid,
    UidSet,
};
use uuid::Uuid;

use super::{Mail, There, flags};
use crate::{
    Amount,
    here::{Fault, Room, refusal, wrong},
    ledger::{Brought, Hash, Intent, Ledger, Note, hash, short},
    run::Run,
    tally::{called, described},
};

/// The reason that is reported for an item that was listed but could not be fetched.
pub(super) const GONE: &str =
    "it was listed, but not handed out: it may have been deleted meanwhile";

/// A new message in the form in which it will be stored.
#[derive(Clone)]
struct Ready<'a> {
    entry: &'a Entry,
    message: Message,
    hash: Hash,
}

/// Determines the outcome of appends that have an intent but no recorded outcome.
pub(crate) async fn recover(run: &Run, ledger: &mut Ledger) -> Result<(), Fault> {
    for (request, intent) in ledger.intents.clone() {
        // The store executes only one request per id. This no-op therefore either receives the
        // response to the original append, or ensures that an append that is still in flight is not
        // executed.
        let (mailbox, folder) = (run.here.mailbox, FolderId(intent.from.0));
        let (uids, change, flags) = (UidSet::default(), FlagChange::Add, Flags::default());
        let nothing =
            Request::SetFlags { mailbox, folder, uids, change, flags, unchanged_since: None };
        let call = (RequestId(request.as_u128()), run.clock.now().0);
        let outcome = match refusal(run.here.call(call, nothing).await)? {
            Ok(Response::Appended { folder, uids, .. }) if uids.len() == intent.messages.len() => {
                Note::Outcome(request, folder.0, uids)
            }
            // The store may have forgotten the id by now, so the messages are looked up by hash.
            _ => {
                let shelves = ledger.shelves.values().flat_map(|shelf| shelf.messages.values());
                let noted = shelves.filter(|it| it.place.0 == folder.0).map(|it| it.place.1);
                let uids = UidSet(vec![(intent.from.1, Uid::MAX)]).minus(&UidSet::from_uids(noted));
                let mut found = HashMap::<Hash, Vec<Uid>>::new();
                for item in run.here.items(folder, &uids).await?.into_iter().rev() {
                    found.entry(short(item.body)).or_default().push(item.uid);
                }
                let uid = |(_, it): &(String, Brought)| found.get_mut(&it.hash).and_then(Vec::pop);
                let uids = intent.messages.iter().map(uid).map(Option::unwrap_or_default);
                Note::Outcome(request, folder.0, uids.collect())
            }
        };
        ledger.note(outcome);
    }
    Ok(())
}

fn hashed(fetched: Fetched) -> Result<(Message, Hash), String> {
    match fetched {
        Fetched::Bytes(bytes) if bytes.is_empty() => Err("it is empty".into()),
        Fetched::Bytes(bytes) => {
            let message = Message(bytes).as_stored();
            let hash = hash(&message.0);
            Ok((message, hash))
        }
        Fetched::Gone => Err(GONE.into()),
        Fetched::Broken(why) => Err(why),
    }
}

impl Ready<'_> {
    fn item(&self, now: Timestamp) -> NewItem {
        let written = || {
            let header = Header::of(&self.message.0);
            Some(Date::parse(&header.text(&header.all("date").next()?))?.seconds())
        };
        let seconds = self.entry.received.or_else(written).map(|at| at.clamp(0, 253_402_300_799));
        let received = seconds.map_or(now, |seconds| Timestamp(seconds.unsigned_abs() * 1000));
        NewItem { message: self.message.clone(), flags: flags(self.entry), received }
    }

    fn brought(&self, place: (u64, Uid), is_ours: bool) -> Brought {
        Brought { hash: self.hash, size: self.entry.size, flags: flags(self.entry), place, is_ours }
    }
}

impl Mail<'_> {
    pub(super) async fn store(
        &mut self,
        there: &There<'_>,
        entries: &[Entry],
        fetched: Vec<Fetched>,
    ) -> Result<(), Fault> {
        let tally = &self.visit.run.tally;
        let hashing = move || fetched.into_iter().map(hashed).collect::<Vec<_>>();
        let hashed = tokio::task::spawn_blocking(hashing).await.or_else(|_| wrong())?;
        let (mut moved, mut new) = (Vec::new(), Vec::new());
        for (entry, hashed) in entries.iter().zip(hashed) {
            let ready = match hashed {
                Ok((message, hash)) => Ready { entry, message, hash },
                Err(why) => {
                    self.fail(there, entry, &why);
                    continue;
                }
            };
            if let Some(missing) = self.turns_up(there.shelf, ready.hash) {
                moved.push((entry, missing));
                continue;
            }
            let target = self.target(there).await?.id.0;
            if let Some(uid) = self.others(target).await?.get_mut(&ready.hash).and_then(Vec::pop) {
                let brought = ready.brought((target, uid), false);
                self.ledger.note(Note::Message(there.shelf, entry.key.clone(), Some(brought)));
            } else if self.room.take(ready.message.0.len() as u64) {
                if flags(entry).keywords.len() < entry.flags.keywords.len() {
                    let why = "it comes without some keywords: they are too long or too many";
                    tally.remark(&called(there.folder), &described(there.folder, entry), why);
                }
                new.push(ready);
            } else {
                self.fail(there, entry, Room::FULL);
            }
        }
        self.follow_moves(there, moved).await?;
        let mut left = vec![new.as_slice()];
        while let Some(part) = left.pop() {
            match (refusal(self.append(there, part).await)?, part) {
                (Ok(()), _) => {}
                (Err(Refusal::NoSuchFolder), _) => {
                    return Err(Fault::Refused(Refusal::NoSuchFolder));
                }
                (Err(Refusal::OverQuota(_)), [one]) => self.fail(there, one.entry, Room::FULL),
                (Err(why), [one]) => self.fail(there, one.entry, &why.to_string()),
                (Err(_), _) => {
                    let (first, second) = part.split_at(part.len() / 2);
                    left.extend([second, first]);
                }
            }
        }
        tally.done(there.folder, entries);
        self.ledger.ease().await
    }

    /// Writes the intent to the ledger, and then appends the messages. The outcome is written with
    /// the next batch of records.
    async fn append(&mut self, there: &There<'_>, ready: &[Ready<'_>]) -> Result<(), Fault> {
        if ready.is_empty() {
            return Ok(());
        }
        let (run, target, request) = (self.visit.run, self.target(there).await?, Uuid::new_v4());
        let noted = ready.iter().map(|it| (it.entry.key.clone(), it.brought((0, 0), true)));
        let from = (target.id.0, target.uid_next);
        let intent = Intent { shelf: there.shelf, from, messages: noted.collect() };
        self.ledger.note(Note::Intent(request, intent));
        self.ledger.write().await?;
        let now = run.clock.now();
        let messages = ready.iter().map(|it| it.item(now)).collect();
        let bytes = ready.iter().map(|it| it.message.0.len() as u64).sum();
        let append = Request::Append { mailbox: run.here.mailbox, folder: target.name, messages };
        let call = run.here.call((RequestId(request.as_u128()), now.0), append);
        match refusal(run.pace.store(bytes, call).await)? {
            Ok(Response::Appended { folder, uids, .. }) => {
                if let Some((ours, last)) = self.ours.get_mut(&folder.0).zip(uids.last()) {
                    ours.uid_next = last + 1;
                }
                self.ledger.note(Note::Outcome(request, folder.0, uids));
                let messages = ready.len() as u64;
                run.tally.progress.lock().brought.add(Amount { messages, bytes, objects: 0 });
                Ok(())
            }
            Ok(_) => wrong(),
            Err(refusal) => {
                self.ledger.note(Note::Outcome(request, 0, Vec::new()));
                Err(Fault::Refused(refusal))
            }
        }
    }
}
