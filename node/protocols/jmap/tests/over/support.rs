//! An in-process JMAP router with a real directory and store.

use std::{net::IpAddr, sync::Arc};

use axum::{
    Router,
    body::{Body, to_bytes},
    http::{HeaderMap, Request as HttpRequest},
    response::Response,
};
use posthouse_auth::{AuthOptions, Authenticator, Identity, LoginOrigin, Service, Step};
use posthouse_cluster::{
    Environment, GroupId, Node, NodeId, NodeOptions, Timestamp,
    env::{BoxFuture, Clock},
};
use posthouse_directory::{
    Account, AccountId, AccountKind, AccountOrigin, AccountState, Actor, Change, Directory,
    DirectoryOptions, Domain, DomainId, User, new_id,
};
use posthouse_store::{MailboxId, Quota, Request, Store, StoreOptions, Stores};
use serde_json::{Value, json};
use tower::ServiceExt;

const PASSWORD: &str = "correct horse battery";
const CLIENT_IP: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

pub struct TestServer {
    pub directory: Directory,
    pub stores: Stores,
    pub domain: DomainId,
    pub anna: TestUser,
    pub ben: TestUser,
    /// An unauthenticated client.
    pub anonymous: TestUser,
    pub auth: Authenticator,
    pub context: Arc<posthouse_jmap::JmapContext>,
    pub push_client: Arc<crate::push::MockPushClient>,
    _node: Node,
    _data_dir: tempfile::TempDir,
}

#[derive(Clone)]
pub struct TestUser {
    pub id: AccountId,
    pub session: Option<posthouse_auth::WebSessionId>,
    identity: Option<Identity>,
    router: Router,
}

#[derive(Debug)]
pub struct TestResponse {
    pub status: u16,
    pub headers: HeaderMap,
    pub text: String,
}

impl TestResponse {
    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }

    pub fn json(&self) -> Value {
        serde_json::from_str(&self.text).unwrap_or_else(|_| panic!("{self:?}"))
    }
}

pub fn account(domain: DomainId, name: &str, kind: AccountKind, state: AccountState) -> Account {
    Account {
        id: AccountId(new_id()),
        domain,
        name: name.into(),
        display_name: name.to_uppercase(),
        addresses: if matches!(kind, AccountKind::User(_)) {
            Vec::new()
        } else {
            vec![name.into()]
        },
        origin: AccountOrigin::Local,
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

impl TestServer {
    pub async fn new() -> Self {
        Self::with_environment(Environment::real()).await
    }

    /// Returns a server on which everything happens in the same millisecond.
    pub async fn with_fixed_clock() -> Self {
        let env = Environment::real();
        let clock = Arc::new(FixedClock(env.clock.clone(), env.clock.now()));
        Self::with_environment(Environment { clock, ..env }).await
    }

    async fn with_environment(env: Environment) -> Self {
        let data_dir = tempfile::tempdir().unwrap();
        let at = |name: &str| data_dir.path().join(name);
        let node =
            Node::open(env.clone(), NodeOptions::standalone(NodeId(1), at("log"))).await.unwrap();
        let options = DirectoryOptions { folder: at("domain"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let options =
            StoreOptions { group: GroupId(1), folder: at("store"), bootstrap: true, readers: 2 };
        let stores = Stores::single(Store::open(&node, options).await.unwrap());
        let host = "mail.example.test".to_owned();
        let options = AuthOptions { folder: at("auth"), host: host.clone() };
        let auth = Authenticator::open(directory.clone(), options).await.unwrap();
        let service = crate::groupware::calendar_service(&directory, &stores, &env);
        let push_client = Arc::new(crate::push::MockPushClient::default());
        let push =
            posthouse_push::PushService::new(service.clone(), auth.clone(), push_client.clone());
        let context = Arc::new(posthouse_jmap::JmapContext {
            directory: directory.clone(),
            stores: stores.clone(),
            env,
            host,
            calendar_service: service,
            submission_service: Arc::new(crate::sending::MockSubmissionService(stores.clone())),
            shared: posthouse_jmap::JmapSharedState::default(),
            image_client: Arc::new(crate::image_client::MockImageClient),
            push_service: Arc::new(push),
        });
        let router = posthouse_jmap::router(context.clone());
        let anonymous = TestUser { id: AccountId(new_id()), session: None, identity: None, router };
        let (anna, ben, domain) = (anonymous.clone(), anonymous.clone(), DomainId(new_id()));
        let mut server = Self {
            directory,
            stores,
            domain,
            anna,
            ben,
            anonymous,
            auth: auth.clone(),
            context,
            push_client,
            _node: node,
            _data_dir: data_dir,
        };
        server
            .change_directory(Change::PutDomain(Domain {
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
            let id = server
                .add_account(name, AccountKind::User(user.clone()), AccountState::Enabled)
                .await;
            server.create_mailbox(id, None).await;
            let mut origin = LoginOrigin::new(Service::Http, CLIENT_IP);
            origin.tls = true;
            let mut exchange = auth.start("Basic", origin).unwrap();
            let message = format!("{name}@example.test:{PASSWORD}");
            let Step::Done { identity, .. } = exchange.step(message.as_bytes()).await else {
                panic!("{name} does not get in")
            };
            let client = TestUser { id, identity: Some(identity), ..server.anonymous.clone() };
            *if name == "anna" { &mut server.anna } else { &mut server.ben } = client;
        }
        server
    }

    pub async fn change_directory(&self, change: Change) {
        self.directory.change(Actor::System("test".into()), change).await.unwrap();
    }

    pub async fn add_account(
        &self,
        name: &str,
        kind: AccountKind,
        state: AccountState,
    ) -> AccountId {
        let account = account(self.domain, name, kind, state);
        let id = account.id;
        self.change_directory(Change::PutAccount(Box::new(account))).await;
        id
    }

    pub async fn create_mailbox(&self, id: AccountId, bytes: Option<u64>) {
        let (mailbox, quota) = (MailboxId(id.0), Quota { bytes, items: None });
        self.stores.request(Request::CreateMailbox { mailbox, quota }).await.unwrap();
    }
}

impl TestUser {
    /// Returns the id of the user's own account.
    pub fn account_id(&self) -> String {
        format!("a{}", self.id.0.simple())
    }

    /// Returns the path patterns of all routes under `/jmap/`.
    pub fn routes(&self) -> std::collections::BTreeSet<String> {
        let debug = format!("{:?}", self.router);
        debug.split('"').filter(|word| word.starts_with("/jmap/")).map(str::to_owned).collect()
    }

    /// Sends a request and returns the response without reading its body.
    pub async fn send_streaming(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> Response {
        let mut request = HttpRequest::builder().method(method).uri(path).extension(CLIENT_IP);
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(identity) = &self.identity {
            request = request.extension(identity.clone());
        }
        if let Some(session) = self.session {
            request = request.extension(session);
        }
        self.router.clone().oneshot(request.body(body.into()).unwrap()).await.unwrap()
    }

    pub async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> TestResponse {
        let (parts, body) = self.send_streaming(method, path, headers, body).await.into_parts();
        let bytes = to_bytes(body, usize::MAX).await.unwrap();
        let text = String::from_utf8_lossy(&bytes).into_owned();
        TestResponse { status: parts.status.as_u16(), headers: parts.headers, text }
    }

    pub async fn get(&self, path: &str) -> TestResponse {
        self.send("GET", path, &[], "").await
    }

    pub async fn post(&self, request: &Value) -> TestResponse {
        let kind = [("content-type", "application/json")];
        self.send("POST", "/jmap/api", &kind, request.to_string()).await
    }

    /// Sends method calls with all capabilities in `using` and returns the method responses.
    pub async fn calls(&self, calls: Value) -> Value {
        let session = self.get("/jmap/session").await.json();
        let using: Vec<_> = session["capabilities"].as_object().unwrap().keys().collect();
        let response = self.post(&json!({ "using": using, "methodCalls": calls })).await;
        assert_eq!(response.status, 200, "{response:?}");
        response.json()["methodResponses"].take()
    }

    /// Sends one method call and returns the arguments of its response or error. `accountId`
    /// defaults to the user's own account.
    pub async fn call(&self, name: &str, mut arguments: Value) -> Value {
        arguments.as_object_mut().unwrap().entry("accountId").or_insert(json!(self.account_id()));
        self.calls(json!([[name, arguments, "0"]])).await[0][1].take()
    }
}
