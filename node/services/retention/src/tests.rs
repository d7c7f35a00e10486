//! A test fixture with a real directory, a real store and one domain.

mod cleaning;
mod kept;

use posthouse_archive::Hold;
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions, Timestamp};
use posthouse_directory::{
    Account, AccountId, Actor, Change, Directory, DirectoryOptions, Domain, DomainId, Kind, Origin,
    State, User, fresh_id,
};
use posthouse_store::{
    Flags, FolderUse, Keep, MailboxId, Message, NewItem, Quota, Request, Response, Store,
    StoreOptions, Stores,
};
use uuid::Uuid;

const DAY: u64 = 86_400_000;
const DOMAIN: DomainId = DomainId(Uuid::from_u128(1));

struct World {
    directory: Directory,
    stores: Stores,
    now: Timestamp,
    _node: Node,
    _folder: tempfile::TempDir,
}

fn actor() -> Actor {
    Actor::System("test".into())
}

impl World {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let env = Environment::real();
        let node =
            Node::open(env.clone(), NodeOptions::alone(NodeId(1), path("log"))).await.unwrap();
        let options = DirectoryOptions { folder: path("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let options =
            StoreOptions { group: GroupId(1), folder: path("store"), bootstrap: true, readers: 1 };
        let store = Store::open(&node, options).await.unwrap();
        let stores = Stores::single_keeping(store, Keep { days: 30, held: false });
        let world = Self { directory, stores, now: env.clock.now(), _node: node, _folder: folder };
        let (name, aliases) = ("example.test".into(), vec!["example.org".into()]);
        let domain =
            Domain { id: DOMAIN, name, aliases, primary: true, description: String::new() };
        world.change(Change::PutDomain(domain)).await;
        world
    }

    async fn change(&self, change: Change) {
        self.directory.change(actor(), change).await.unwrap();
    }

    async fn ask(&self, request: Request) -> Response {
        let answer = self.stores.request(request).await.unwrap();
        assert!(!matches!(answer, Response::Refused(_)), "{answer:?}");
        answer
    }

    async fn account(&self, name: &str, kind: Kind) -> Account {
        let account = Account {
            id: AccountId(fresh_id()),
            domain: DOMAIN,
            name: name.into(),
            display_name: String::new(),
            addresses: Vec::new(),
            origin: Origin::Local,
            state: State::Enabled,
            published: true,
            description: String::new(),
            kind,
            created: self.now,
            changed: self.now,
        };
        self.change(Change::PutAccount(Box::new(account.clone()))).await;
        account
    }

    async fn user(&self, name: &str) -> Account {
        let account = self.account(name, Kind::User(User::default())).await;
        self.ask(Request::CreateMailbox {
            mailbox: MailboxId(account.id.0),
            quota: Quota::default(),
        })
        .await;
        account
    }

    fn ago(&self, days: u64) -> Timestamp {
        Timestamp(self.now.0 - days * DAY)
    }

    /// Appends messages that were received `days` days ago, creating their folder if necessary.
    async fn append(&self, user: &Account, folder: &str, days: u64, texts: &[&str]) {
        let (mailbox, folder) = (MailboxId(user.id.0), folder.to_owned());
        let make =
            Request::CreateFolder { mailbox, name: folder.clone(), purpose: FolderUse::None };
        self.stores.request(make).await.unwrap();
        let item = |text: &&str| NewItem {
            message: Message(text.to_string().into()),
            flags: Flags::default(),
            received: self.ago(days),
        };
        if !texts.is_empty() {
            self.ask(Request::Append {
                mailbox,
                folder,
                messages: texts.iter().map(item).collect(),
            })
            .await;
        }
    }

    /// Places a hold on a user's mail from the given time, and returns the change that releases it.
    async fn hold(&self, user: &Account, since: Option<Timestamp>) -> Change {
        let hold =
            Hold { account: Some(user.id.0), since: since.map(|at| at.0), ..Hold::default() };
        let id = fresh_id();
        self.change(Hold::set(id, Some(&hold))).await;
        Hold::set(id, None)
    }
}
