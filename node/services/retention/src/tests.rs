//! A test fixture with a real directory, a real store and one domain.

mod expiry;
mod removal;
mod retained;

use posthouse_archive::Hold;
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions, Timestamp};
use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, Change, Directory, DirectoryOptions, Domain, DomainId,
    User, new_id,
};
use posthouse_store::{
    DeletedItemRetention, Flags, FolderChange, FolderUse, MailboxId, Message, NewItem, Quota,
    Request, Response, Store, StoreOptions, Stores,
};
use uuid::Uuid;

const DAY: u64 = 86_400_000;
const DOMAIN: DomainId = DomainId(Uuid::from_u128(1));

struct RetentionFixture {
    directory: Directory,
    stores: Stores,
    now: Timestamp,
    _node: Node,
    _folder: tempfile::TempDir,
}

fn actor() -> Actor {
    Actor::System("test".into())
}

impl RetentionFixture {
    async fn new() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let path = |name: &str| folder.path().join(name);
        let env = Environment::real();
        let node =
            Node::open(env.clone(), NodeOptions::standalone(NodeId(1), path("log"))).await.unwrap();
        let options = DirectoryOptions { folder: path("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let options =
            StoreOptions { group: GroupId(1), folder: path("store"), bootstrap: true, readers: 1 };
        let store = Store::open(&node, options).await.unwrap();
        let stores =
            Stores::single_with_retention(store, DeletedItemRetention { days: 30, on_hold: false });
        let fixture =
            Self { directory, stores, now: env.clock.now(), _node: node, _folder: folder };
        let (name, aliases) = ("example.test".into(), vec!["example.org".into()]);
        let domain =
            Domain { id: DOMAIN, name, aliases, primary: true, description: String::new() };
        fixture.change(Change::PutDomain(domain)).await;
        fixture
    }

    async fn change(&self, change: Change) {
        self.directory.change(actor(), change).await.unwrap();
    }

    async fn request(&self, request: Request) -> Response {
        let response = self.stores.request(request).await.unwrap();
        assert!(!matches!(response, Response::Refused(_)), "{response:?}");
        response
    }

    async fn account(&self, name: &str, kind: AccountKind) -> Account {
        let account = Account {
            created: self.now,
            changed: self.now,
            ..Account::new(AccountId(new_id()), DOMAIN, name, kind)
        };
        self.change(Change::PutAccount(Box::new(account.clone()))).await;
        account
    }

    async fn user(&self, name: &str) -> Account {
        let account = self.account(name, AccountKind::User(User::default())).await;
        self.request(Request::BeginMailbox {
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
        let create = Request::ChangeFolder {
            mailbox,
            change: FolderChange::Create { name: folder.clone(), purpose: FolderUse::None },
        };
        self.stores.request(create).await.unwrap();
        let item = |text: &&str| NewItem {
            message: Message(text.to_string().into()),
            flags: Flags::default(),
            received: self.ago(days),
        };
        if !texts.is_empty() {
            self.request(Request::Append {
                mailbox,
                folder,
                messages: texts.iter().map(item).collect(),
            })
            .await;
        }
    }

    /// Places a hold on a user's mail from the given time, and returns the change that releases it.
    async fn place_hold(&self, user: &Account, since: Option<Timestamp>) -> Change {
        let hold =
            Hold { account: Some(user.id.0), since: since.map(|at| at.0), ..Hold::default() };
        let id = new_id();
        self.change(Hold::set(id, Some(&hold))).await;
        Hold::set(id, None)
    }
}
