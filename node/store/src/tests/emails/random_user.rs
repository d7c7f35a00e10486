//! A simulated user who changes a mailbox at random through both the item and the email interface,
//! and clients that synchronise from the change log alone.

use std::collections::{BTreeMap, BTreeSet};

use rand::{RngExt, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::*;
use crate::NewEmail;

/// The cached state of a client.
#[derive(Default)]
struct SyncClient {
    among: FolderScope,
    /// The states up to which the client has synchronised emails, threads and folders.
    since: Option<(ChangeCursor, ChangeCursor, u64)>,
    emails: BTreeMap<EmailId, Email>,
    threads: BTreeSet<ThreadId>,
    folders: BTreeMap<FolderId, (String, bool, EmailCounts)>,
}

pub(crate) struct RandomUser {
    random: StdRng,
    counter: u32,
    /// The email id that each item must have.
    ids: BTreeMap<(FolderId, Uid), EmailId>,
    /// The thread of every email that has ever existed.
    threads: BTreeMap<EmailId, ThreadId>,
    clients: [SyncClient; 2],
}

fn folders(bench: &mut TestBench) -> Option<Vec<Folder>> {
    let Response::Folders(all) = bench.request(Request::Folders { mailbox: ADA }) else {
        return None;
    };
    Some(all.into_iter().filter(Folder::is_present).collect())
}

impl RandomUser {
    pub(crate) fn new(seed: u64, bench: &mut TestBench) -> Self {
        let shared = ["INBOX", "Archive"].map(|name| bench.folder(ADA, name).id).to_vec();
        let colleague = SyncClient { among: FolderScope::Only(shared), ..SyncClient::default() };
        let (random, clients) = (StdRng::seed_from_u64(seed), [SyncClient::default(), colleague]);
        Self { random, counter: 0, ids: BTreeMap::new(), threads: BTreeMap::new(), clients }
    }

    fn random_item(&mut self) -> NewItem {
        self.counter += 1;
        let (id, subject) = (self.counter.to_string(), self.random.random_range(0..3));
        let parent = self.random.random_range(0..4).to_string();
        let text = message(&id, &format!("Re: {subject}"), &[&parent]);
        let mut item = new_item(text.as_bytes(), self.random.random_range(0..4), &[]);
        item.received.0 += self.random.random_range(0..20);
        item
    }

    fn random_request(&mut self, bench: &TestBench, all: &[Folder]) -> Option<Request> {
        let is_used = |one: &&Folder| {
            matches!(one.purpose, FolderUse::Inbox | FolderUse::Archive | FolderUse::None)
        };
        let used: Vec<_> = all.iter().filter(is_used).collect();
        let (source, target) = (*used.choose(&mut self.random)?, *used.choose(&mut self.random)?);
        let (mailbox, folder, name, to) =
            (ADA, source.id, source.name.clone(), target.name.clone());
        let first = self.random.random_range(0..source.uid_next);
        let uids = UidSet(vec![(first.max(1), first + self.random.random_range(1..5))]);
        let how =
            *[FlagChange::Add, FlagChange::Remove, FlagChange::Replace].choose(&mut self.random)?;
        let word: &[&str] = if self.random.random() { &["Word"] } else { &[] };
        let flags = flags(self.random.random_range(0..32), word);
        self.counter += 1;
        let new_name = format!("f{}", self.counter);
        let change_folder = |change| Request::ChangeFolder { mailbox, change };
        Some(match self.random.random_range(0..30) {
            0..6 => Request::Append {
                mailbox,
                folder: name,
                messages: vec![self.random_item(), self.random_item()],
            },
            6..9 => Request::SetFlags {
                mailbox,
                folder,
                uids,
                change: how,
                flags,
                unchanged_since: None,
            },
            9 => Request::Copy { mailbox, folder, uids, to },
            10..13 => Request::Move { mailbox, folder, uids, to },
            13 => Request::Expunge { mailbox, folder, uids: None },
            14 => change_folder(FolderChange::Create { name: new_name, purpose: FolderUse::None }),
            15 => change_folder(FolderChange::Rename { from: name, to: new_name }),
            16 if source.purpose == FolderUse::None => {
                change_folder(FolderChange::Discard { name })
            }
            16 => Request::Subscribe { mailbox, name, subscribed: self.random.random() },
            17 => Request::Sweep,
            18 => {
                let NewItem { message, flags, received } = self.random_item();
                let new = NewEmail { folder, message, flags, received };
                change(EmailChange::Create { new, if_in_state: None, summary: Default::default() })
            }
            19..24 => {
                let known: Vec<_> = self.ids.values().copied().collect();
                let mut edits = Vec::new();
                for _ in 0..3 {
                    let (flags, to) = (vec![(how, flags.clone())], Some(target.id));
                    let edit = match self.random.random_range(0..6) {
                        0 => EmailEdit::Destroy,
                        1 | 2 => EmailEdit::Update { flags, to },
                        _ => EmailEdit::Update { flags, to: None },
                    };
                    edits.push((*known.choose(&mut self.random)?, edit));
                }
                change(EmailChange::Edit {
                    edits,
                    if_in_state: None,
                    rights: EmailRights::default(),
                })
            }
            _ => bench.next_id_assignment()?,
        })
    }

    /// Makes one random change, if the mailbox is in this store and is writable.
    pub(crate) fn step(&mut self, bench: &mut TestBench) {
        let Some(before) = folders(bench) else { return };
        let Some(request) = self.random_request(bench, &before) else { return };
        let response = bench.request(request.clone());
        let id_of = |bench: &mut TestBench, name: &str| bench.folder(ADA, name).id;
        let mut moves = Vec::new();
        match (request, response) {
            (Request::Move { folder, to, .. }, Response::Copied { uids, .. }) => {
                let to = id_of(bench, &to);
                moves.extend(uids.into_iter().map(|(old, new)| ((folder, old), (to, new))));
            }
            (
                Request::ChangeFolder { change: FolderChange::Rename { from, to }, .. },
                Response::Done,
            ) if from == "INBOX" => {
                let (from, to) = (id_of(bench, &from), id_of(bench, &to));
                let inbox = self.ids.keys().filter(|(folder, _)| *folder == from);
                moves.extend(inbox.map(|(_, uid)| ((from, *uid), (to, *uid))));
            }
            (
                Request::ChangeEmails { change: EmailChange::Edit { edits, .. }, .. },
                Response::Emails(response),
            ) => {
                let EmailResponse::Edited(edited) = response.value else { panic!("{response:?}") };
                for ((id, _), now) in edits.iter().zip(edited.outcomes) {
                    let Ok(now) = now else { continue };
                    self.ids.retain(|_, known| known != id);
                    self.ids.extend(now.map(|now| ((now.folder, now.uid), *id)));
                }
            }
            _ => {}
        }
        for (from, to) in moves {
            if let Some(id) = self.ids.remove(&from) {
                self.ids.insert(to, id);
            }
        }
        self.record_ids(bench);
    }

    /// Checks that each email has either its expected id and thread or an id that was never seen
    /// before, and records the new ids.
    fn record_ids(&mut self, bench: &TestBench) {
        for email in bench.emails(&FolderScope::All) {
            match self.ids.insert((email.folder, email.uid), email.id) {
                Some(id) => assert_eq!((email.id, email.thread), (id, self.threads[&id])),
                // The item may have been hidden by the `\Deleted` flag ever since its id was
                // assigned.
                None => assert_eq!(self.threads.insert(email.id, email.thread), None, "{email:?}"),
            }
        }
    }

    /// Checks that the emails match the items and that the clients converge on the same state.
    pub(crate) fn check(&mut self, bench: &mut TestBench) {
        bench.assign_email_ids();
        self.record_ids(bench);
        assert!(bench.state().complete);
        crate::machine::fuzz::check(bench.reader(), "emails");
        let mut items = BTreeMap::new();
        for folder in folders(bench).unwrap() {
            let live = bench.items(ADA, folder.id).into_iter();
            let live = live.filter(|item| item.flags.system & Flags::DELETED == 0);
            items.extend(
                live.map(|item| ((folder.id, item.uid), (item.flags, item.body, item.received))),
            );
        }
        let entry =
            |email: Email| ((email.folder, email.uid), (email.flags, email.body, email.received));
        assert_eq!(
            bench.emails(&FolderScope::All).into_iter().map(entry).collect::<BTreeMap<_, _>>(),
            items
        );
        for client in &mut self.clients {
            client.sync(bench, self.random.random_range(1..9));
            let mut emails = bench.emails(&FolderScope::All);
            emails.retain(|email| client.among.contains(email.folder));
            assert_eq!(client.emails.values().cloned().collect::<Vec<_>>(), emails);
            assert_eq!(client.threads, emails.iter().map(|email| email.thread).collect());
            queries::check_queries(bench, &client.among, &emails, &mut self.random);
        }
    }
}

/// Applies `changed` to `known`. Created ids must be new, and updated or destroyed ids must be
/// known.
fn apply_changes<Id: Ord + Copy + std::fmt::Debug>(
    known: &mut BTreeSet<Id>,
    changed: &ChangeSet<Id>,
) {
    assert!(changed.updated.iter().all(|id| known.contains(id)), "{changed:?}");
    assert!(changed.created.iter().all(|id| known.insert(*id)), "{changed:?}");
    assert!(changed.destroyed.iter().all(|id| known.remove(id)), "{changed:?}");
}

impl SyncClient {
    fn sync(&mut self, bench: &TestBench, limit: u32) {
        let WithState { value: EmailResponse::Folders(folders), state, folders_state, .. } =
            bench.read_emails(&self.among, EmailRequest::Folders).unwrap()
        else {
            panic!("no folders")
        };
        let folders = folders
            .into_iter()
            .map(|one| (one.folder.id, (one.folder.name, one.folder.subscribed, one.counts)));
        let old = std::mem::replace(&mut self.folders, folders.collect());
        let Some((mut emails, mut threads, since)) =
            self.since.replace((state.into(), state.into(), folders_state))
        else {
            self.emails = bench.emails(&self.among).into_iter().map(|one| (one.id, one)).collect();
            self.threads = self.emails.values().map(|email| email.thread).collect();
            return;
        };
        let (mut known, mut stale): (BTreeSet<_>, _) =
            (self.emails.keys().copied().collect(), Vec::new());
        while emails != state.into() {
            let changed = bench.changes(&self.among, emails, limit).unwrap();
            assert!(
                changed.created.len() + changed.updated.len() + changed.destroyed.len()
                    <= limit as usize
            );
            apply_changes(&mut known, &changed);
            stale.extend(changed.created.into_iter().chain(changed.updated));
            emails = changed.upto;
        }
        self.emails.retain(|id, _| known.contains(id));
        self.emails.extend(bench.get(&self.among, stale).into_iter().map(|one| (one.id, one)));
        while threads != state.into() {
            let response = bench
                .read_emails(&self.among, EmailRequest::ThreadChanges { since: threads, limit });
            let EmailResponse::ThreadChanges(changed) = response.unwrap().value else {
                panic!("no threads")
            };
            apply_changes(&mut self.threads, &changed);
            threads = changed.upto;
        }
        let response = bench.read_emails(&self.among, EmailRequest::FolderChanges { since });
        let EmailResponse::FolderChanges(changed) = response.unwrap().value else {
            panic!("no folders")
        };
        let mut known = old.keys().copied().collect();
        apply_changes(&mut known, &changed);
        assert!(known.iter().eq(self.folders.keys()));
        for (id, (before, now)) in
            old.iter().filter_map(|(id, old)| Some((id, (old, self.folders.get(id)?))))
        {
            assert!(before == now || changed.updated.contains(id), "{before:?} {now:?}");
            assert!((&before.0, before.1) == (&now.0, now.1) || !changed.only_counts);
        }
    }
}

#[test]
fn emails_match_items_and_clients_sync_from_changes() {
    for seed in 0..6 {
        let mut bench = TestBench::with_ada();
        let mut user = RandomUser::new(seed, &mut bench);
        for round in 0..20 {
            (0..=round % 12).for_each(|_| user.step(&mut bench));
            user.check(&mut bench);
            if round == 13 {
                bench = bench.restart();
            }
        }
        assert!(user.threads.len() > 20, "{}", user.threads.len());
    }
}
