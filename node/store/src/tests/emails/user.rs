//! A simulated user who changes a mailbox at random through both the item and the email interface,
//! and clients that synchronise from the change log alone.

use std::collections::{BTreeMap, BTreeSet};

use rand::{Rng, SeedableRng, rngs::StdRng, seq::IndexedRandom};

use super::*;
use crate::NewEmail;

/// The cached state of a client.
#[derive(Default)]
struct Program {
    among: Among,
    /// The states up to which the client has synchronised emails, threads and folders.
    since: Option<(Cursor, Cursor, u64)>,
    emails: BTreeMap<EmailId, Email>,
    threads: BTreeSet<ThreadId>,
    folders: BTreeMap<FolderId, (String, bool, EmailCounts)>,
}

pub(crate) struct User {
    random: StdRng,
    number: u32,
    /// The email id that each item must have.
    ids: BTreeMap<(FolderId, Uid), EmailId>,
    /// The thread of every email that has ever existed.
    threads: BTreeMap<EmailId, ThreadId>,
    programs: [Program; 2],
}

fn folders(bench: &mut Bench) -> Option<Vec<Folder>> {
    let Response::Folders(all) = bench.request(Request::Folders { mailbox: ADA }) else {
        return None;
    };
    Some(all.into_iter().filter(Folder::is_there).collect())
}

impl User {
    pub(crate) fn new(seed: u64, bench: &mut Bench) -> Self {
        let shared = ["INBOX", "Archive"].map(|name| bench.folder(ADA, name).id).to_vec();
        let colleague = Program { among: Among::Only(shared), ..Program::default() };
        let (random, programs) = (StdRng::seed_from_u64(seed), [Program::default(), colleague]);
        Self { random, number: 0, ids: BTreeMap::new(), threads: BTreeMap::new(), programs }
    }

    fn item(&mut self) -> NewItem {
        self.number += 1;
        let (id, subject) = (self.number.to_string(), self.random.random_range(0..3));
        let answers = self.random.random_range(0..4).to_string();
        let text = letter(&id, &format!("Re: {subject}"), &[&answers]);
        let mut item = new_item(text.as_bytes(), self.random.random_range(0..4), &[]);
        item.received.0 += self.random.random_range(0..20);
        item
    }

    fn request(&mut self, bench: &Bench, all: &[Folder]) -> Option<Request> {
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
        self.number += 1;
        let fresh = format!("f{}", self.number);
        let of_folder = |change| Request::ChangeFolder { mailbox, change };
        Some(match self.random.random_range(0..30) {
            0..6 => {
                Request::Append { mailbox, folder: name, messages: vec![self.item(), self.item()] }
            }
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
            14 => of_folder(FolderChange::Create { name: fresh, purpose: FolderUse::None }),
            15 => of_folder(FolderChange::Rename { from: name, to: fresh }),
            16 if source.purpose == FolderUse::None => of_folder(FolderChange::Discard { name }),
            16 => Request::Subscribe { mailbox, name, subscribed: self.random.random() },
            17 => Request::Sweep,
            18 => {
                let NewItem { message, flags, received } = self.item();
                let new = NewEmail { folder, message, flags, received };
                change(EmailChange::Create { new, only_in: None, gist: Default::default() })
            }
            19..24 => {
                let known: Vec<_> = self.ids.values().copied().collect();
                let mut edits = Vec::new();
                for _ in 0..3 {
                    let (flags, to) = (vec![(how, flags.clone())], Some(target.id));
                    let edit = match self.random.random_range(0..6) {
                        0 => Edit::Destroy,
                        1 | 2 => Edit::Update { flags, to },
                        _ => Edit::Update { flags, to: None },
                    };
                    edits.push((*known.choose(&mut self.random)?, edit));
                }
                change(EmailChange::Edit { edits, only_in: None, may: May::default() })
            }
            _ => bench.numbering()?,
        })
    }

    /// Makes one random change, if the mailbox is in this store and is writable.
    pub(crate) fn step(&mut self, bench: &mut Bench) {
        let Some(before) = folders(bench) else { return };
        let Some(request) = self.request(bench, &before) else { return };
        let answer = bench.request(request.clone());
        let id_of = |bench: &mut Bench, name: &str| bench.folder(ADA, name).id;
        let mut moves = Vec::new();
        match (request, answer) {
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
                Response::Emails(answer),
            ) => {
                let EmailAnswer::Edited(edited) = answer.value else { panic!("{answer:?}") };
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
        self.learn(bench);
    }

    /// Checks that each email has either its expected id and thread or an id that was never seen
    /// before, and records the new ids.
    fn learn(&mut self, bench: &Bench) {
        for email in bench.emails(&Among::All) {
            match self.ids.insert((email.folder, email.uid), email.id) {
                Some(id) => assert_eq!((email.id, email.thread), (id, self.threads[&id])),
                // The item may have been hidden by the `\Deleted` flag ever since its id was
                // assigned.
                None => assert_eq!(self.threads.insert(email.id, email.thread), None, "{email:?}"),
            }
        }
    }

    /// Checks that the emails match the items and that the clients converge on the same state.
    pub(crate) fn check(&mut self, bench: &mut Bench) {
        bench.number();
        self.learn(bench);
        assert!(bench.state().complete);
        crate::machine::fuzz::check(bench.reader(), "emails");
        let mut items = BTreeMap::new();
        for folder in folders(bench).unwrap() {
            let there = bench.items(ADA, folder.id).into_iter();
            let there = there.filter(|item| item.flags.system & Flags::DELETED == 0);
            items.extend(
                there.map(|item| ((folder.id, item.uid), (item.flags, item.body, item.received))),
            );
        }
        let of =
            |email: Email| ((email.folder, email.uid), (email.flags, email.body, email.received));
        assert_eq!(
            bench.emails(&Among::All).into_iter().map(of).collect::<BTreeMap<_, _>>(),
            items
        );
        for program in &mut self.programs {
            program.follow(bench, self.random.random_range(1..9));
            let mut emails = bench.emails(&Among::All);
            emails.retain(|email| program.among.has(email.folder));
            assert_eq!(program.emails.values().cloned().collect::<Vec<_>>(), emails);
            assert_eq!(program.threads, emails.iter().map(|email| email.thread).collect());
            listing::compare(bench, &program.among, &emails, &mut self.random);
        }
    }
}

/// Applies `changed` to `known`. Created ids must be new, and updated or destroyed ids must be
/// known.
fn follow<Id: Ord + Copy + std::fmt::Debug>(known: &mut BTreeSet<Id>, changed: &Changed<Id>) {
    assert!(changed.updated.iter().all(|id| known.contains(id)), "{changed:?}");
    assert!(changed.created.iter().all(|id| known.insert(*id)), "{changed:?}");
    assert!(changed.destroyed.iter().all(|id| known.remove(id)), "{changed:?}");
}

impl Program {
    fn follow(&mut self, bench: &Bench, limit: u32) {
        let AsOf { value: EmailAnswer::Folders(folders), state, folders_state, .. } =
            bench.ask(&self.among, EmailQuestion::Folders).unwrap()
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
            follow(&mut known, &changed);
            stale.extend(changed.created.into_iter().chain(changed.updated));
            emails = changed.upto;
        }
        self.emails.retain(|id, _| known.contains(id));
        self.emails.extend(bench.get(&self.among, stale).into_iter().map(|one| (one.id, one)));
        while threads != state.into() {
            let answer =
                bench.ask(&self.among, EmailQuestion::ThreadChanges { since: threads, limit });
            let EmailAnswer::ThreadChanges(changed) = answer.unwrap().value else {
                panic!("no threads")
            };
            follow(&mut self.threads, &changed);
            threads = changed.upto;
        }
        let answer = bench.ask(&self.among, EmailQuestion::FolderChanges { since });
        let EmailAnswer::FolderChanges(changed) = answer.unwrap().value else {
            panic!("no folders")
        };
        let mut known = old.keys().copied().collect();
        follow(&mut known, &changed);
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
fn emails_are_what_their_items_are_and_programs_follow_them_by_their_changes() {
    for seed in 0..6 {
        let mut bench = Bench::with_ada();
        let mut user = User::new(seed, &mut bench);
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
