//! An in-process mock of a directory and two or more stores. Every request is counted and can be
//! made to fail before or after it takes effect.

use std::{
    collections::{BTreeMap, BTreeSet},
    sync::Arc,
};

use parking_lot::Mutex;
use posthouse_cluster::{Environment, GroupId, env::BoxFuture};

use super::*;
use crate::{
    Driver, Ledger, MarkError, MoveEnd, MoveError, MoveId, Pace, Places, Reclaim, Refusal,
    Standing, StoreError, Wish, machine,
};

/// An injected fault that leaves a request without a response.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) enum Fault {
    /// The request with this number is lost before it takes effect.
    Before(usize),
    /// The request with this number takes effect, but its response is lost.
    After(usize),
    /// Every request with this name is lost.
    Each(&'static str),
}

/// A hook that runs before each request to simulate concurrent activity.
pub(crate) type Meanwhile = Box<dyn FnMut(&mut Inner) + Send>;

/// The state of the stores and of the mock directory.
pub(crate) struct Inner {
    pub benches: BTreeMap<u64, Bench>,
    /// The store of each mailbox according to the directory.
    pub place: BTreeMap<MailboxId, u64>,
    pub moves: BTreeMap<MoveId, (Wish, Standing, bool)>,
    /// The number of requests so far.
    pub asked: usize,
    pub fault: Option<Fault>,
    /// The names of the requests so far, in order.
    pub names: Vec<&'static str>,
    pub failed: Vec<String>,
    /// The stores that are permanently lost.
    pub lost: BTreeSet<u64>,
    /// The stores that are temporarily unreachable.
    pub away: BTreeSet<u64>,
    /// The notifications that were sent to administrators.
    pub told: Vec<String>,
}

/// A handle to the shared state. It is cheap to clone.
#[derive(Clone)]
pub(crate) struct World {
    pub inner: Arc<Mutex<Inner>>,
    meanwhile: Arc<Mutex<Option<Meanwhile>>>,
}

impl World {
    /// Creates stores 1 to `stores`, with Ada's and Bob's mailboxes in store 1.
    pub(crate) fn new(stores: u64) -> Self {
        let benches = (1..=stores).map(|id| (id, Bench::of_store(id))).collect();
        let inner = Inner {
            benches,
            place: [(ADA, 1), (BOB, 1)].into(),
            moves: BTreeMap::new(),
            asked: 0,
            fault: None,
            names: Vec::new(),
            failed: Vec::new(),
            lost: BTreeSet::new(),
            away: BTreeSet::new(),
            told: Vec::new(),
        };
        let world = Self { inner: Arc::new(Mutex::new(inner)), meanwhile: Arc::default() };
        world.with(|inner| {
            let quota = Quota { bytes: Some(50 << 20), items: None };
            inner.bench(1).done(Request::CreateMailbox { mailbox: ADA, quota });
            inner.bench(1).done(Request::CreateMailbox { mailbox: BOB, quota });
        });
        world
    }

    pub(crate) fn with<T>(&self, act: impl FnOnce(&mut Inner) -> T) -> T {
        act(&mut self.inner.lock())
    }

    pub(crate) fn meanwhile(&self, act: impl FnMut(&mut Inner) + Send + 'static) {
        *self.meanwhile.lock() = Some(Box::new(act));
    }

    pub(crate) fn nothing_meanwhile(&self) {
        *self.meanwhile.lock() = None;
    }

    /// Records a request to move `mailbox` to store `to`.
    pub(crate) fn wish(&self, id: u128, mailbox: MailboxId, to: u64) -> Wish {
        self.with(|inner| {
            let from = GroupId(inner.place[&mailbox]);
            let wish = Wish { id: MoveId(id << 64 | 1), mailbox, from, to: GroupId(to) };
            inner.moves.insert(wish.id, (wish, Standing::Wanted, false));
            wish
        })
    }

    pub(crate) fn driver(&self, wish: Wish) -> Driver {
        let world = Arc::new(self.clone());
        let mine = Arc::new(|| true);
        Driver::new(Environment::real(), world.clone(), world, wish, Pace::default(), mine)
    }

    /// Runs one driver until it finishes or fails.
    pub(crate) async fn drive(&self, wish: Wish) -> Result<MoveEnd, MoveError> {
        self.driver(wish).drive().await
    }

    /// Runs one driver until it sends the request called `name`, and drops that request.
    pub(crate) async fn drive_until(&self, wish: Wish, name: &'static str) {
        self.with(|inner| inner.fault = Some(Fault::Each(name)));
        assert!(self.drive(wish).await.is_err(), "{name}");
        self.with(|inner| inner.fault = None);
    }

    /// Runs one driver after another until the move has ended.
    pub(crate) async fn drive_to_the_end(&self, wish: Wish) -> MoveEnd {
        let mut why = Vec::new();
        for _ in 0..20 {
            match self.drive(wish).await {
                Ok(end) => return end,
                Err(MoveError::Later(reason)) => why.push(reason),
            }
        }
        panic!("the move does not end: {why:?}");
    }

    /// Ensures that the mailbox exists in the store that the directory names, as the mailbox
    /// provisioner of a node does. Returns whether it succeeded.
    pub(crate) async fn keep(&self, mailbox: MailboxId) -> bool {
        let (place, quota) = self.with(|inner| (inner.place[&mailbox], Quota::default()));
        let ask = |request| self.with(|inner| inner.bench(place).request(request));
        if let Response::Refused(Refusal::Moved { to, .. }) = ask(Request::Quota { mailbox }) {
            let reclaim = Reclaim { places: self, ledger: self, env: &Environment::real() };
            if !reclaim.may_begin(mailbox, GroupId(place), to).await.unwrap() {
                return false;
            }
        }
        ask(Request::BeginMailbox { mailbox, quota }) == Response::Done
    }

    /// Checks the invariants that hold when no move is in progress.
    pub(crate) fn check(&self) {
        self.with(|inner| {
            let there = || inner.benches.iter().filter(|(id, _)| !inner.lost.contains(id));
            for (id, bench) in there() {
                machine::fuzz::check(bench.reader(), &format!("store {id}"));
                assert_eq!(bench.rows("arriving_folders"), 0, "store {id}");
            }
            let mut homes = BTreeMap::<Vec<u8>, u64>::new();
            for (id, bench) in there() {
                let mut found = bench.reader().prepare("SELECT uuid FROM mailboxes").unwrap();
                for name in found.query_map([], |row| row.get::<_, Vec<u8>>(0)).unwrap() {
                    let twice = homes.insert(name.unwrap(), *id);
                    assert_eq!(twice, None, "a mailbox is in store {id} as well");
                }
            }
            for (mailbox, place) in &inner.place {
                assert_eq!(homes.remove(mailbox.0.as_bytes().as_slice()), Some(*place));
            }
            assert!(homes.is_empty(), "left over: {homes:?}");
        });
    }

    /// Runs the hook, and then runs `action` subject to the injected faults.
    fn enter<T>(
        &self,
        name: &'static str,
        store: Option<GroupId>,
        act: impl FnOnce(&mut Inner) -> T,
    ) -> Result<T, StoreError> {
        let lost = || StoreError::Unavailable("lost".into());
        let mut meanwhile = self.meanwhile.lock().take();
        let mut inner = self.inner.lock();
        if let Some(act) = &mut meanwhile {
            act(&mut inner);
        }
        inner.asked += 1;
        inner.names.push(name);
        let asked = inner.asked;
        let is_lost = store
            .is_some_and(|store| inner.lost.contains(&store.0) || inner.away.contains(&store.0));
        let outcome = match inner.fault {
            _ if is_lost => Err(lost()),
            Some(Fault::Before(at)) if at == asked => Err(lost()),
            Some(Fault::Each(lost_name)) if lost_name == name => Err(lost()),
            fault => {
                let answer = act(&mut inner);
                if fault == Some(Fault::After(asked)) { Err(lost()) } else { Ok(answer) }
            }
        };
        drop(inner);
        let mut place = self.meanwhile.lock();
        if place.is_none() {
            *place = meanwhile;
        }
        outcome
    }
}

impl Inner {
    pub(crate) fn bench(&mut self, store: u64) -> &mut Bench {
        self.benches.get_mut(&store).unwrap()
    }

    /// Simulates an administrator who declares a store lost. The directory assigns its mailboxes to
    /// other stores.
    pub(crate) fn lose(&mut self, store: u64) {
        self.lost.insert(store);
        for (mailbox, place) in &mut self.place {
            if *place != store {
                continue;
            }
            let heir = self.moves.values().rev().filter(|(wish, _, _)| wish.mailbox == *mailbox);
            let mut heir = heir.filter_map(|(wish, standing, _)| match standing {
                Standing::Moved if wish.to.0 == store => Some(wish.from.0),
                Standing::Wanted | Standing::Ending if wish.from.0 == store => Some(wish.to.0),
                _ => None,
            });
            let mut others = self.benches.keys().rev().copied();
            let there = |store: &u64| !self.lost.contains(store);
            *place = heir.find(there).or_else(|| others.find(there)).unwrap();
        }
    }

    /// Applies a mark to a move as the directory does, and returns the resulting status.
    pub(crate) fn mark(&mut self, id: MoveId, mark: &Mark) -> Standing {
        let Some((wish, standing, switching)) = self.moves.get_mut(&id) else {
            return Standing::Unknown;
        };
        match (*standing, mark) {
            (Standing::Wanted, Mark::Running) => *switching = false,
            (Standing::Wanted, Mark::Switching) => *switching = true,
            (Standing::Wanted, Mark::Moved) if *switching && !self.lost.contains(&wish.to.0) => {
                *standing = Standing::Moved;
                self.place.insert(wish.mailbox, wish.to.0);
            }
            (Standing::Wanted, Mark::Ending) => *standing = Standing::Ending,
            (Standing::Wanted | Standing::Ending, Mark::Ended) => *standing = Standing::Ended,
            (Standing::Wanted | Standing::Ending, Mark::Failed(why)) => {
                *standing = Standing::Ended;
                self.failed.push(why.clone());
            }
            _ => {}
        }
        *standing
    }
}

fn name_of(request: &Request) -> &'static str {
    use crate::{Export, MoveStep, Portion};
    match request {
        Request::Moving(step) => match step {
            MoveStep::Leave { .. } => "leave",
            MoveStep::Freeze { .. } => "freeze",
            MoveStep::Abandon { .. } => "abandon",
            MoveStep::Close { .. } => "close",
            MoveStep::Part { .. } => "part",
            MoveStep::Erase { .. } => "erase",
            MoveStep::Arrive { .. } => "arrive",
            MoveStep::Drop { .. } => "drop",
            MoveStep::Activate { .. } => "activate",
            MoveStep::Inherit { .. } => "inherit",
            MoveStep::Import { parts, .. } if parts.len() > 1 => "import last round",
            MoveStep::Import { parts, .. } => match &parts[0] {
                Portion::Mailbox(_) => "import mailbox",
                Portion::Folders(_) => "import folders",
                Portion::FoldersGone(_) => "import folders gone",
                Portion::Items { .. } => "import items",
                Portion::Tombstones { .. } => "import tombstones",
                Portion::Retain { .. } => "import uids",
                Portion::Answers { .. } => "import answers",
                Portion::Deliveries { .. } => "import deliveries",
                Portion::Objects { .. } => "import objects",
                Portion::Properties { .. } => "import properties",
                Portion::Emails { .. } => "import emails",
                Portion::EmailEvents(_) | Portion::EmailsState(_) => "import states",
                Portion::Upload { .. } => "import upload",
                Portion::Trail(_) => "import trail",
            },
        },
        Request::Export(Export::Digests { .. }) => "digests",
        Request::Export(_) => "export",
        _ => "read",
    }
}

impl Places for World {
    fn call(&self, store: GroupId, call: Call) -> BoxFuture<Result<Response, StoreError>> {
        let name = name_of(&call.request);
        let answer = self.enter(name, Some(store), |inner| inner.bench(store.0).call(call));
        Box::pin(async move { answer })
    }
}

impl Ledger for World {
    fn wishes(&self) -> Vec<Wish> {
        self.with(|inner| {
            let open = inner
                .moves
                .values()
                .filter(|(_, standing, _)| matches!(standing, Standing::Wanted | Standing::Ending));
            open.map(|(wish, _, _)| *wish).collect()
        })
    }

    fn standing(&self, id: MoveId) -> Standing {
        self.with(|inner| inner.moves.get(&id).map_or(Standing::Unknown, |one| one.1))
    }

    fn mark(&self, id: MoveId, mark: Mark) -> BoxFuture<Result<Standing, MarkError>> {
        let name = match &mark {
            Mark::Running => "mark running",
            Mark::Switching => "mark switching",
            Mark::Moved => "mark moved",
            Mark::Ending => "mark ending",
            Mark::Ended | Mark::Failed(_) => "mark ended",
        };
        let answer = self.enter(name, None, |inner| inner.mark(id, &mark));
        let answer = answer.map_err(|error| MarkError::Unavailable(error.to_string()));
        Box::pin(async move { answer })
    }

    fn home(&self, mailbox: MailboxId) -> Option<GroupId> {
        self.with(|inner| inner.place.get(&mailbox).copied().map(GroupId))
    }

    fn last_move(&self, mailbox: MailboxId) -> Option<Wish> {
        self.with(|inner| {
            let moves = inner.moves.values().rev();
            let mut done = moves.filter(|(_, standing, _)| *standing == Standing::Moved);
            done.find(|(wish, _, _)| wish.mailbox == mailbox).map(|(wish, _, _)| *wish)
        })
    }

    fn is_lost(&self, store: GroupId) -> bool {
        self.with(|inner| inner.lost.contains(&store.0))
    }

    fn level(&self) -> u32 {
        posthouse_cluster::LEVEL
    }

    fn tell(&self, _: MailboxId, text: String) -> BoxFuture<()> {
        self.with(|inner| inner.told.push(text));
        Box::pin(async {})
    }
}
