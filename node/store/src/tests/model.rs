//! Compares the effects of random requests with a simple reference model.

use std::collections::BTreeMap;

use proptest::prelude::*;

use super::*;
use crate::{FlagChange, FolderUse, ModSeq, Quota, Usage};

const NAMES: [&str; 3] = ["INBOX", "Archive", "new"];

#[derive(Clone, Debug)]
enum Operation {
    Create,
    Remove,
    Append {
        folder: usize,
        size: usize,
        flags: u8,
    },
    Deliver {
        size: usize,
    },
    Flag {
        folder: usize,
        uids: (Uid, Uid),
        change: FlagChange,
        flags: u8,
        keyword: bool,
        since: bool,
    },
    Copy {
        from: usize,
        uids: (Uid, Uid),
        to: usize,
    },
    Move {
        from: usize,
        uids: (Uid, Uid),
        to: usize,
    },
    Expunge {
        folder: usize,
        uids: Option<(Uid, Uid)>,
    },
    RemoveItems {
        folder: usize,
        uids: (Uid, Uid),
    },
    Restart,
}

fn operations() -> impl Strategy<Value = Operation> {
    let folder = || 0..NAMES.len();
    let uids = || (1..12_u32, 0..6_u32).prop_map(|(first, more)| (first, first + more));
    let change =
        prop_oneof![Just(FlagChange::Add), Just(FlagChange::Remove), Just(FlagChange::Replace)];
    prop_oneof![
        2 => Just(Operation::Create),
        1 => Just(Operation::Remove),
        6 => (folder(), 0..40_000_usize, 0..32_u8)
            .prop_map(|(folder, size, flags)| Operation::Append { folder, size, flags }),
        3 => (0..300_usize).prop_map(|size| Operation::Deliver { size }),
        6 => (folder(), uids(), change, 0..32_u8, any::<bool>(), any::<bool>()).prop_map(
            |(folder, uids, change, flags, keyword, since)| Operation::Flag {
                folder, uids, change, flags, keyword, since
            }
        ),
        3 => (folder(), uids(), folder()).prop_map(|(from, uids, to)| Operation::Copy { from, uids, to }),
        3 => (folder(), uids(), folder()).prop_map(|(from, uids, to)| Operation::Move { from, uids, to }),
        4 => (folder(), proptest::option::of(uids()))
            .prop_map(|(folder, uids)| Operation::Expunge { folder, uids }),
        2 => (folder(), uids()).prop_map(|(folder, uids)| Operation::RemoveItems { folder, uids }),
        1 => Just(Operation::Restart),
    ]
}

#[derive(Clone, Debug, PartialEq)]
struct ModelItem {
    modseq: ModSeq,
    system: u8,
    keyword: bool,
    size: u64,
}

#[derive(Clone, Debug, Default)]
struct ModelFolder {
    uid_next: Uid,
    modseq: ModSeq,
    items: BTreeMap<Uid, ModelItem>,
    expunged: Vec<(Uid, ModSeq)>,
}

#[derive(Clone, Debug, Default)]
struct Model {
    modseq: ModSeq,
    folders: BTreeMap<&'static str, ModelFolder>,
}

impl Model {
    fn new() -> Self {
        let model_folder = ModelFolder { uid_next: 1, modseq: 1, ..ModelFolder::default() };
        let folders = [("INBOX", model_folder.clone()), ("Archive", model_folder)].into();
        Self { modseq: 1, folders }
    }

    fn add(&mut self, name: &str, mut model_item: ModelItem) {
        let model_folder = self.folders.get_mut(name).unwrap();
        model_item.modseq = self.modseq;
        model_folder.modseq = self.modseq;
        model_folder.items.insert(model_folder.uid_next, model_item);
        model_folder.uid_next += 1;
    }

    fn take(&mut self, name: &str, uid: Uid) -> ModelItem {
        let model_folder = self.folders.get_mut(name).unwrap();
        model_folder.modseq = self.modseq;
        model_folder.expunged.push((uid, self.modseq));
        model_folder.items.remove(&uid).unwrap()
    }

    fn uids(&self, name: &str, uids: (Uid, Uid)) -> Vec<Uid> {
        self.folders[name].items.range(uids.0..=uids.1).map(|(uid, _)| *uid).collect()
    }

    fn step(&mut self, step: &Operation, since: ModSeq) {
        let exists = |model: &Self, folder: usize| model.folders.contains_key(NAMES[folder]);
        match *step {
            Operation::Create if !exists(self, 2) => {
                self.modseq += 1;
                let model_folder =
                    ModelFolder { uid_next: 1, modseq: self.modseq, ..ModelFolder::default() };
                self.folders.insert("new", model_folder);
            }
            Operation::Remove if exists(self, 2) => {
                self.modseq += 1;
                self.folders.remove("new");
            }
            Operation::Append { folder, size, flags } if exists(self, folder) => {
                self.modseq += 1;
                let size = size as u64 + 20;
                self.add(
                    NAMES[folder],
                    ModelItem { modseq: 0, system: flags, keyword: false, size },
                );
            }
            Operation::Deliver { size } => {
                self.modseq += 1;
                let size = size as u64 + 20;
                self.add("INBOX", ModelItem { modseq: 0, system: 0, keyword: false, size });
            }
            Operation::Flag { folder, uids, change, flags, keyword, since: conditional }
                if exists(self, folder) =>
            {
                let modseq = self.modseq + 1;
                let mut any = false;
                let model_folder = self.folders.get_mut(NAMES[folder]).unwrap();
                for (_, model_item) in model_folder.items.range_mut(uids.0..=uids.1) {
                    if conditional && model_item.modseq > since {
                        continue;
                    }
                    let (system, has) = match change {
                        FlagChange::Replace => (flags, keyword),
                        FlagChange::Add => {
                            (model_item.system | flags, model_item.keyword | keyword)
                        }
                        FlagChange::Remove => {
                            (model_item.system & !flags, model_item.keyword & !keyword)
                        }
                    };
                    if (system, has) != (model_item.system, model_item.keyword) {
                        (model_item.system, model_item.keyword, model_item.modseq) =
                            (system, has, modseq);
                        any = true;
                    }
                }
                if any {
                    model_folder.modseq = modseq;
                    self.modseq = modseq;
                }
            }
            Operation::Copy { from, uids, to } if exists(self, from) && exists(self, to) => {
                let chosen = self.uids(NAMES[from], uids);
                self.modseq += u64::from(!chosen.is_empty());
                for uid in chosen {
                    let model_item = self.folders[NAMES[from]].items[&uid].clone();
                    self.add(NAMES[to], model_item);
                }
            }
            Operation::Move { from, uids, to } if exists(self, from) && exists(self, to) => {
                let chosen = self.uids(NAMES[from], uids);
                self.modseq += u64::from(!chosen.is_empty());
                let taken: Vec<_> =
                    chosen.into_iter().map(|uid| self.take(NAMES[from], uid)).collect();
                for model_item in taken {
                    self.add(NAMES[to], model_item);
                }
            }
            Operation::Expunge { folder, uids } if exists(self, folder) => {
                let mut chosen = self.uids(NAMES[folder], uids.unwrap_or(ALL));
                let items = &self.folders[NAMES[folder]].items;
                chosen.retain(|uid| items[uid].system & Flags::DELETED != 0);
                self.modseq += u64::from(!chosen.is_empty());
                for uid in chosen {
                    self.take(NAMES[folder], uid);
                }
            }
            Operation::RemoveItems { folder, uids } if exists(self, folder) => {
                let chosen = self.uids(NAMES[folder], uids);
                self.modseq += u64::from(!chosen.is_empty());
                for uid in chosen {
                    self.take(NAMES[folder], uid);
                }
            }
            _ => {}
        }
    }
}

/// Builds the request for an operation. Returns `None` if the folder that it needs does not exist.
fn request(
    step: &Operation,
    ids: &BTreeMap<&str, FolderId>,
    since: ModSeq,
    number: usize,
) -> Option<Request> {
    let mailbox = ADA;
    let set = |uids: (Uid, Uid)| UidSet(vec![uids]);
    let text = |size: usize| format!("{number:020}{}", "x".repeat(size));
    Some(match *step {
        Operation::Create => {
            Request::CreateFolder { mailbox, name: "new".into(), purpose: FolderUse::None }
        }
        Operation::Remove => Request::RemoveFolder { mailbox, name: "new".into() },
        Operation::Append { folder, size, flags: system } => Request::Append {
            mailbox,
            folder: NAMES[folder].into(),
            messages: vec![new_item(text(size).as_bytes(), system, &[])],
        },
        Operation::Deliver { size } => deliver(vec![local(ADA)], vec![], &text(size)),
        Operation::Flag { folder, uids, change, flags: system, keyword, since: conditional } => {
            Request::SetFlags {
                mailbox,
                folder: *ids.get(NAMES[folder])?,
                uids: set(uids),
                change,
                flags: flags(system, if keyword { &["Word"] } else { &[] }),
                unchanged_since: conditional.then_some(since),
            }
        }
        Operation::Copy { from, uids, to } => Request::Copy {
            mailbox,
            folder: *ids.get(NAMES[from])?,
            uids: set(uids),
            to: NAMES[to].into(),
        },
        Operation::Move { from, uids, to } => Request::Move {
            mailbox,
            folder: *ids.get(NAMES[from])?,
            uids: set(uids),
            to: NAMES[to].into(),
        },
        Operation::Expunge { folder, uids } => {
            Request::Expunge { mailbox, folder: *ids.get(NAMES[folder])?, uids: uids.map(set) }
        }
        Operation::RemoveItems { folder, uids } => {
            Request::Remove { mailbox, folder: *ids.get(NAMES[folder])?, uids: set(uids) }
        }
        Operation::Restart => return None,
    })
}

fn folders(bench: &mut TestBench) -> BTreeMap<String, Folder> {
    match bench.request(Request::Folders { mailbox: ADA }) {
        Response::Folders(all) => all.into_iter().map(|one| (one.name.clone(), one)).collect(),
        other => panic!("{other:?}"),
    }
}

fn check_against_model(bench: &mut TestBench, model: &Model, past: &[ModSeq]) {
    let all = folders(bench);
    for (name, model_folder) in &model.folders {
        let folder = &all[*name];
        let expected = (
            model_folder.uid_next,
            model_folder.modseq,
            model_folder.items.len() as u32,
            model_folder
                .items
                .values()
                .filter(|model_item| model_item.system & Flags::SEEN == 0)
                .count() as u32,
            model_folder
                .items
                .values()
                .filter(|model_item| model_item.system & Flags::DELETED != 0)
                .count() as u32,
            model_folder.items.values().map(|model_item| model_item.size).sum::<u64>(),
        );
        let Folder { uid_next, highest_modseq, exists, unseen, deleted, size, .. } = *folder;
        assert_eq!((uid_next, highest_modseq, exists, unseen, deleted, size), expected, "{name}");
        let items: Vec<_> = bench.items(ADA, folder.id);
        let model_item = |item: &Item| ModelItem {
            modseq: item.modseq,
            system: item.flags.system,
            keyword: !item.flags.keywords.is_empty(),
            size: u64::from(item.size),
        };
        let found: BTreeMap<Uid, ModelItem> =
            items.iter().map(|item| (item.uid, model_item(item))).collect();
        assert_eq!(found, model_folder.items, "{name}");
        assert_eq!(
            bench.uids(ADA, folder.id),
            model_folder.items.keys().copied().collect::<Vec<_>>()
        );
        for since in past {
            check_changes(bench, folder.id, model_folder, *since);
        }
    }
    let usage = Usage {
        bytes: model
            .folders
            .values()
            .flat_map(|model_folder| model_folder.items.values())
            .map(|one| one.size)
            .sum(),
        items: model.folders.values().map(|model_folder| model_folder.items.len() as u64).sum(),
    };
    let response = bench.request(Request::Quota { mailbox: ADA });
    assert_eq!(response, Response::Quota { usage, quota: Quota::default() });
}

/// Checks that the cached flags match the model. The test calls this after every change.
fn check_cached_flags(bench: &mut TestBench, model: &Model) {
    let all = folders(bench);
    for (name, model_folder) in &model.folders {
        let (folder, uids) = (all[*name].id, UidSet(vec![ALL]));
        let response = bench.request(Request::FetchFlags { mailbox: ADA, folder, uids });
        let Response::Flags { items, keyword_sets, more: false } = response else {
            panic!("{response:?}")
        };
        let found = items.iter().map(|mark| {
            let keyword = !keyword_sets[mark.keyword_set as usize].is_empty();
            (mark.uid, (mark.modseq, mark.system, keyword))
        });
        let expected = model_folder.items.iter().map(|(uid, model_item)| {
            (*uid, (model_item.modseq, model_item.system, model_item.keyword))
        });
        assert_eq!(found.collect::<Vec<_>>(), expected.collect::<Vec<_>>(), "{name}");
    }
}

fn check_changes(
    bench: &mut TestBench,
    folder: FolderId,
    model_folder: &ModelFolder,
    since: ModSeq,
) {
    let response = bench.request(Request::Changes { mailbox: ADA, folder, since });
    let Response::Changes { changed, vanished, modseq } = response else { panic!("{response:?}") };
    let newer = model_folder.items.iter().filter(|(_, model_item)| model_item.modseq > since);
    let expected: Vec<Uid> = newer.map(|(uid, _)| *uid).collect();
    assert_eq!(changed.iter().map(|item| item.uid).collect::<Vec<_>>(), expected);
    let gone =
        model_folder.expunged.iter().filter(|(_, modseq)| *modseq > since).map(|(uid, _)| *uid);
    assert_eq!(vanished, UidSet::from_uids(gone));
    assert_eq!(modseq, model_folder.modseq);
}

proptest! {
    #![proptest_config(ProptestConfig { cases: 24, failure_persistence: None, ..Default::default() })]

    #[test]
    fn store_matches_reference_model(steps in proptest::collection::vec(operations(), 1..40)) {
        let mut bench = TestBench::with_ada();
        let mut model = Model::new();
        let mut past = vec![0];
        for (number, step) in steps.iter().enumerate() {
            let since = past[past.len() / 2];
            let known = folders(&mut bench);
            let ids = NAMES.iter().filter_map(|name| Some((*name, known.get(*name)?.id))).collect();
            if matches!(step, Operation::Restart) {
                bench = bench.restart();
            } else if let Some(request) = request(step, &ids, since, number) {
                bench.request(request);
                model.step(step, since);
            }
            past.push(model.modseq);
            check_cached_flags(&mut bench, &model);
        }
        past.dedup();
        check_against_model(&mut bench, &model, &past);
        let into = tempfile::tempdir().unwrap();
        bench.machine.snapshot(into.path()).unwrap()().unwrap();
        let mut other = TestBench::new();
        other.machine.install(into.path()).unwrap();
        check_against_model(&mut other, &model, &past);
    }
}
