//! An in-process JMAP router with a real directory and store.

use std::{net::IpAddr, sync::Arc};

use axum::{
    Router,
    body::{Body, to_bytes},
    http::{HeaderMap, Request as Http},
    response::Response,
};
use posthouse_auth::{AuthOptions, Authenticator, Identity, Origin as From, Service, Step};
use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions, Timestamp,
    env::{BoxFuture, Clock},
};
use posthouse_directory::{
    Account, AccountId, Actor, Change, Directory, DirectoryOptions, Domain, DomainId, Kind, Origin,
    State, User, fresh_id,
};
use posthouse_store::{MailboxId, Quota, Request, Store, StoreOptions, Stores};
use serde_json::{Value, json};
use tower::ServiceExt;

const PASSWORD: &str = "correct horse battery";
const CLIENT: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

pub struct Site {
    pub directory: Directory,
    pub stores: Stores,
    pub domain: DomainId,
    pub anna: Person,
    pub ben: Person,
    /// An unauthenticated client.
    pub stranger: Person,
    _node: Node,
    _folder: tempfile::TempDir,
}

#[derive(Clone)]
pub struct Person {
    pub id: AccountId,
    identity: Option<Identity>,
    router: Router,
}

#[derive(Debug)]
pub struct Answer {
    pub status: u16,
    pub headers: HeaderMap,
    pub text: String,
}

impl Answer {
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|_| panic!("{self:?}"))
    }
}

pub fn account(domain: DomainId, name: &str, kind: Kind, state: State) -> Account {
    Account {
        id: AccountId(fresh_id()),
        domain,
        name: name.into(),
        display_name: name.to_uppercase(),
        addresses: if matches!(kind, Kind::User(_)) { Vec::new() } else { vec![name.into()] },
        origin: Origin::Local,
        state,
        published: true,
        description: String::new(),
        kind,
        created: Timestamp(0),
        changed: Timestamp(0),
    }
}

/// A wall clock that does not advance. Timers and the monotonic clock are real.
struct FixedClock(Arc<dyn Clock>, Timestamp);

impl Clock for FixedClock {
    fn now(&self) -> Timestamp {
        self.1
    }

    fn monotonic(&self) -> std::time::Duration {
        self.0.monotonic()
    }

    fn sleep(&self, duration: std::time::Duration) -> BoxFuture<()> {
        self.0.sleep(duration)
    }
}

impl Site {
    pub async fn new() -> Self {
        Self::with(Environment::real()).await
    }

    /// Returns a server on which everything happens in the same millisecond.
    pub async fn with_fixed_clock() -> Self {
        let env = Environment::real();
        let clock = Arc::new(FixedClock(env.clock.clone(), env.clock.now()));
        Self::with(Environment { clock, ..env }).await
    }

    async fn with(env: Environment) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let at = |name: &str| folder.path().join(name);
        let node = Node::open(env.clone(), NodeOptions::alone(NodeId(1), at("log"))).await.unwrap();
        let options = DirectoryOptions { folder: at("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let options =
            StoreOptions { group: GroupId(1), folder: at("store"), bootstrap: true, readers: 2 };
        let stores = Stores::single(Store::open(&node, options).await.unwrap());
        let host = "mail.example.test".to_owned();
        let options = AuthOptions { folder: at("auth"), host: host.clone() };
        let auth = Authenticator::open(directory.clone(), options).await.unwrap();
        let planner = crate::groupware::planner(&directory, &stores, &env);
        let router = posthouse_jmap::router(Arc::new(posthouse_jmap::Context {
            directory: directory.clone(),
            stores: stores.clone(),
            env,
            host,
            planner,
            post: Arc::new(crate::sending::Counter(stores.clone())),
            shared: posthouse_jmap::Shared::default(),
            web: Arc::new(crate::web::Pretended),
        }));
        let stranger = Person { id: AccountId(fresh_id()), identity: None, router };
        let (anna, ben, domain) = (stranger.clone(), stranger.clone(), DomainId(fresh_id()));
        let mut site =
            Self { directory, stores, domain, anna, ben, stranger, _node: node, _folder: folder };
        site.change(Change::PutDomain(Domain {
            id: domain,
            name: "example.test".into(),
            aliases: Vec::new(),
            primary: true,
            description: String::new(),
        }))
        .await;
        let password = Some(auth.hash_password(PASSWORD).await);
        let user = User { password, rights: posthouse_directory::Rights::Full, ..User::default() };
        for name in ["anna", "ben"] {
            let id = site.add(name, Kind::User(user.clone()), State::Enabled).await;
            site.make_mailbox(id, None).await;
            let mut from = From::new(Service::Http, CLIENT);
            from.tls = true;
            let mut exchange = auth.start("Basic", from).unwrap();
            let message = format!("{name}@example.test:{PASSWORD}");
            let Step::Done { identity, .. } = exchange.step(message.as_bytes()).await else {
                panic!("{name} does not get in")
            };
            let person = Person { id, identity: Some(identity), ..site.stranger.clone() };
            *if name == "anna" { &mut site.anna } else { &mut site.ben } = person;
        }
        site
    }

    pub async fn change(&self, change: Change) {
        self.directory.change(Actor::System("test".into()), change).await.unwrap();
    }

    pub async fn add(&self, name: &str, kind: Kind, state: State) -> AccountId {
        let account = account(self.domain, name, kind, state);
        let id = account.id;
        self.change(Change::PutAccount(Box::new(account))).await;
        id
    }

    pub async fn make_mailbox(&self, id: AccountId, bytes: Option<u64>) {
        let (mailbox, quota) = (MailboxId(id.0), Quota { bytes, items: None });
        self.stores.request(Request::CreateMailbox { mailbox, quota }).await.unwrap();
    }
}

impl Person {
    /// Returns the id of the user's own account.
    pub fn account(&self) -> String {
        format!("a{}", self.id.0.simple())
    }

    /// Returns the path patterns of all routes under `/jmap/`.
    pub fn routes(&self) -> std::collections::BTreeSet<String> {
        let told = format!("{:?}", self.router);
        told.split('"').filter(|word| word.starts_with("/jmap/")).map(str::to_owned).collect()
    }

    /// Sends a request and returns the response without reading its body.
    pub async fn open(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Response {
        let mut request = Http::builder().method(method).uri(path).extension(CLIENT);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(identity) = &self.identity {
            request = request.extension(identity.clone());
        }
        self.router.clone().oneshot(request.body(body.into()).unwrap()).await.unwrap()
    }

    pub async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Answer {
        let (parts, body) = self.open(method, path, headers, body).await.into_parts();
        let bytes = to_bytes(body, usize::MAX).await.unwrap();
        let text = String::from_utf8_lossy(&bytes).into_owned();
        Answer { status: parts.status.as_u16(), headers: parts.headers, text }
    }

    pub async fn get(&self, path: &str) -> Answer {
        self.send("GET", path, &[], "").await
    }

    pub async fn post(&self, request: &Value) -> Answer {
        let kind = [("content-type", "application/json")];
        self.send("POST", "/jmap/api", &kind, request.to_string()).await
    }

    /// Sends method calls with all capabilities in `using` and returns the method responses.
    pub async fn calls(&self, calls: Value) -> Value {
        let session = self.get("/jmap/session").await.json();
        let using: Vec<_> = session["capabilities"].as_object().unwrap().keys().collect();
        let answer = self.post(&json!({ "using": using, "methodCalls": calls })).await;
        assert_eq!(answer.status, 200, "{answer:?}");
        answer.json()["methodResponses"].take()
    }

    /// Sends one method call and returns the arguments of its response or error. `accountId`
    /// defaults to the user's own account.
    pub async fn call(&self, name: &str, mut arguments: Value) -> Value {
        arguments.as_object_mut().unwrap().entry("accountId").or_insert(json!(self.account()));
        self.calls(json!([[name, arguments, "0"]])).await[0][1].take()
    }
}
