//! Tests that run migrations from an in-memory source into a real store and directory.

mod mail;
mod objects;
mod odd;
mod runner;

use std::{
    collections::{BTreeMap, HashSet, VecDeque},
    sync::Arc,
    time::Duration,
};

use bytes::Bytes;
use futures_util::future::BoxFuture;
use parking_lot::Mutex;
use posthouse_auth::{AuthOptions, Authenticator};
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions};
use posthouse_directory::{Directory, DirectoryOptions};
use posthouse_import::{Entry, Fetched, Flags, Folder, Listing, Role, Source, Trouble};
use posthouse_store::{
    FolderId, Keep, MailboxId, Quota, Request, Response, Store, StoreOptions, Stores, UidSet,
};
use uuid::Uuid;

use crate::{
    Job, Migrations, Progress, Report,
    here::Here,
    ledger::Book,
    pace::Pace,
    run::{Opened, Run},
    tally::Tally,
};

/// A node with one mailbox.
struct Site {
    node: Node,
    all: Migrations,
    here: Here,
    _folder: tempfile::TempDir,
}

impl Site {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let options = NodeOptions::alone(NodeId(1), path("log"));
        let node = Node::open(Environment::real(), options).await.unwrap();
        let options = DirectoryOptions { folder: path("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let options =
            StoreOptions { group: GroupId(1), folder: path("store"), bootstrap: true, readers: 2 };
        let store = Store::open(&node, options).await.unwrap();
        let stores = Stores::single_keeping(store, Keep { days: 30, held: false });
        let options = AuthOptions { folder: path("auth"), host: "mail.example.test".into() };
        std::fs::create_dir_all(&options.folder).unwrap();
        let auth = Authenticator::open(directory.clone(), options).await.unwrap();
        let here = Here { stores: stores.clone(), mailbox: MailboxId(Uuid::new_v4()), store: None };
        let site =
            Self { node, all: Migrations::new(directory, auth, stores), here, _folder: folder };
        site.limit(Quota::default()).await;
        site
    }

    async fn ask(&self, request: impl FnOnce(MailboxId) -> Request) -> Response {
        self.here.ask(request(self.here.mailbox)).await.unwrap()
    }

    async fn limit(&self, quota: Quota) {
        self.ask(|mailbox| Request::CreateMailbox { mailbox, quota }).await;
    }

    fn book(&self) -> Book {
        Book::new(self.here.stores.clone(), GroupId(1), self.here.mailbox.0.as_bytes())
    }

    fn run(&self, job: Job, follows: bool) -> Run {
        Run {
            here: self.here.clone(),
            book: self.book(),
            job,
            follows,
            is_last: false,
            max_message: 100_000,
            unit: Duration::ZERO,
            pace: Arc::new(Pace::new(&self.here.stores, self.node.copy_rate().clone())),
            clock: self.all.directory.environment().clock.clone(),
            tally: Tally::default(),
        }
    }

    async fn does(&self, run: Run, old: &Old) -> (Progress, Report) {
        run.go(old.opened()).await.unwrap();
        (run.tally.progress.into_inner(), self.book().report().await.unwrap())
    }

    async fn copy(&self, old: &Old) -> (Progress, Report) {
        self.does(self.run(Job::Copy, true), old).await
    }

    /// Returns the folder, subject and flags of each message, with its folder id and UID.
    async fn found(&self) -> Vec<(String, FolderId, u32)> {
        let mut all = Vec::new();
        for folder in self.here.folders().await.unwrap() {
            for item in self.here.items(folder.id, &UidSet(vec![(1, u32::MAX)])).await.unwrap() {
                let body = self.ask(|mailbox| Request::Body { mailbox, body: item.body }).await;
                let Response::Body(body) = body else { panic!("{body:?}") };
                let text = String::from_utf8_lossy(&body);
                let subject = text.lines().find_map(|line| line.strip_prefix("Subject: ")).unwrap();
                let (system, words) = (item.flags.system, item.flags.keywords.join(" "));
                let flags =
                    if system > 0 { format!(" {system} {words}") } else { format!(" {words}") };
                let line = format!("{}: {subject}{}", folder.name, flags.trim_end());
                all.push((line, folder.id, item.uid));
            }
        }
        all.sort();
        all
    }

    async fn mail(&self) -> Vec<String> {
        self.found().await.into_iter().map(|(line, ..)| line).collect()
    }

    async fn place(&self, line: &str) -> (FolderId, UidSet) {
        let (_, folder, uid) = self.found().await.into_iter().find(|it| it.0 == line).unwrap();
        (folder, UidSet::from_uids([uid]))
    }
}

#[derive(Default)]
struct Has {
    folders: BTreeMap<String, (Role, Vec<(Entry, Bytes)>)>,
    keys: u32,
    fetched: usize,
    /// Folders that cannot be opened, and messages whose fetch drops the connection.
    bad: HashSet<String>,
    /// For each folder, the listings to return next instead of the real one. `None` stands for the
    /// real listing.
    odd: BTreeMap<String, VecDeque<Option<Listing<Entry>>>>,
    /// Fetching a larger batch drops the connection.
    at_once: Option<usize>,
}

/// An in-memory source server.
#[derive(Clone, Default)]
struct Old(Arc<Mutex<Has>>);

fn message(subject: &str) -> String {
    format!("Subject: {subject}\r\n\r\ntext\r\n")
}

impl Old {
    fn opened(&self) -> Vec<Opened> {
        let (id, address) = (Uuid::from_u128(1), "old".into());
        vec![Opened { id, address, is_server: true, source: Ok(Box::new(self.clone())) }]
    }

    /// Creates a folder. `|` separates the levels of `name`.
    fn folder(&self, name: &str, role: Role) {
        self.0.lock().folders.entry(name.into()).or_default().0 = role;
    }

    fn put(&self, folder: &str, text: &str) -> String {
        let mut has = self.0.lock();
        has.keys += 1;
        let (key, size) = (has.keys.to_string(), text.len() as u64);
        let entry =
            Entry { key: key.clone(), size, received: Some(1_000_000_000), ..Entry::default() };
        has.folders.entry(folder.into()).or_default().1.push((entry, text.to_owned().into()));
        key
    }

    fn add<const N: usize>(&self, folder: &str, subjects: [&str; N]) -> [String; N] {
        subjects.map(|subject| self.put(folder, &message(subject)))
    }

    fn edit(&self, key: &str, edit: impl FnOnce(&mut (Entry, Bytes))) {
        let mut has = self.0.lock();
        edit(has.folders.values_mut().flat_map(|it| &mut it.1).find(|it| it.0.key == key).unwrap());
    }

    fn flag(&self, key: &str, system: u8, words: &[&str]) {
        let keywords = words.iter().map(|word| (*word).to_owned()).collect();
        self.edit(key, |it| it.0.flags = Flags { system, keywords });
    }

    fn remove(&self, key: &str) -> String {
        let mut has = self.0.lock();
        let found = has
            .folders
            .values_mut()
            .find_map(|it| it.1.extract_if(.., |it| it.0.key == key).next());
        String::from_utf8(found.unwrap().1.to_vec()).unwrap()
    }

    fn shift(&self, key: &str, to: &str) -> String {
        self.put(to, &self.remove(key))
    }

    /// Returns the number of items fetched since the last call.
    fn fetched(&self) -> usize {
        std::mem::take(&mut self.0.lock().fetched)
    }
}

impl Source for Old {
    fn folders(&mut self) -> BoxFuture<'_, Result<Listing<Folder>, Trouble>> {
        let folder = |(key, (role, _)): (&String, &(Role, _))| {
            let (path, subscribed) = (key.split('|').map(str::to_owned).collect(), key != "Hidden");
            Folder {
                key: key.clone(),
                path,
                role: *role,
                subscribed,
                colour: Some("#112233".into()),
            }
        };
        let all: Vec<_> = self.0.lock().folders.iter().map(folder).collect();
        Box::pin(async { Ok(all.into()) })
    }

    fn list<'a>(
        &'a mut self,
        folder: &'a Folder,
    ) -> BoxFuture<'a, Result<Listing<Entry>, Trouble>> {
        let mut has = self.0.lock();
        if let Some(odd) = has.odd.get_mut(&folder.key).and_then(VecDeque::pop_front).flatten() {
            return Box::pin(async { Ok(odd) });
        }
        let all: Vec<_> = has.folders[&folder.key].1.iter().map(|it| it.0.clone()).collect();
        let is_bad = has.bad.contains(&folder.key);
        Box::pin(async move {
            if is_bad { Err(Trouble::Passing("dropped".into())) } else { Ok(all.into()) }
        })
    }

    fn fetch<'a>(
        &'a mut self,
        folder: &'a Folder,
        entries: &'a [Entry],
        _: &'a [Entry],
    ) -> BoxFuture<'a, Result<Vec<Fetched>, Trouble>> {
        let mut has = self.0.lock();
        has.fetched += entries.len();
        let one = |entry: &Entry| match has.folders[&folder.key]
            .1
            .iter()
            .find(|it| it.0.key == entry.key)
        {
            _ if has.at_once.is_some_and(|most| entries.len() > most) => {
                Err(Trouble::Passing("too much".into()))
            }
            _ if has.bad.contains(&entry.key) => Err(Trouble::Passing("dropped".into())),
            Some((_, bytes)) => Ok(Fetched::Bytes(bytes.clone())),
            None => Ok(Fetched::Gone),
        };
        let all = entries.iter().map(one).collect();
        Box::pin(async { all })
    }
}
