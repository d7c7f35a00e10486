//! A test node in temporary directories, behind the router. The tests and `examples/serve.rs` share
//! it.
#![allow(dead_code, unreachable_pub, missing_docs, clippy::unwrap_used)] // This module is only for tests.

pub mod three_nodes;
pub mod web_ui;

use std::{
    net::SocketAddr,
    path::Path,
    sync::{Arc, Mutex},
};

use axum::{
    Router,
    body::{Body, Bytes},
    http::{Request, Response, StatusCode, header},
};
use http_body_util::BodyExt;
use posthouse_api::{HttpContext, SourceControl};
use posthouse_api_kit::{ApiParts, FakeCluster};
use posthouse_api_types::{LocalToken, SourcePreview, SourcePreviewEntry, SourceReport};
use posthouse_auth::{AuthOptions, Authenticator, ServerTls, TlsSessionInfo};
use posthouse_calendar::CalendarService;
use posthouse_cluster::{Environment, GroupId, Node, NodeId, NodeOptions, env::BoxFuture};
use posthouse_control::nodes::message_tracking::open_tracking_log;
use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, Change, Directory, DirectoryOptions, Domain, DomainId,
    NodeInfo, Rights, SettingChange, SourceId, SourceSpec, StoreId, StoreInfo, User, key, new_id,
};
use posthouse_http::Peer;
use posthouse_jobs::NodeState;
use posthouse_mta::Mta;
use posthouse_store::{DeletedItemRetention, MailboxId, Quota, Store, StoreOptions, Stores};
use serde_json::Value;
use tower::ServiceExt;

pub const PASSWORD: &str = "correct horse 7 battery";

/// A fake external directory that records the passwords that it is given.
#[derive(Default)]
pub struct FakeSources {
    pub passwords: Mutex<Vec<String>>,
}

impl SourceControl for FakeSources {
    fn preview(
        &self,
        spec: SourceSpec,
        _: posthouse_sources::SourceOptions,
        password: String,
    ) -> BoxFuture<Result<SourcePreview, String>> {
        self.passwords.lock().unwrap().push(password);
        Box::pin(async move {
            if spec.directory_domain.contains("down") {
                return Err("no controller answered".to_owned());
            }
            let entry = |kind: &str, name: &str, state: &str| SourcePreviewEntry {
                kind: kind.to_owned(),
                name: name.to_owned(),
                display_name: format!("{name} of the directory"),
                mail: format!("{name}@example.test"),
                state: state.to_owned(),
            };
            Ok(SourcePreview {
                controller: format!("dc1.{}", spec.directory_domain),
                users: 2,
                groups: 1,
                contacts: 0,
                resources: 0,
                sample: vec![
                    entry("user", "anna", ""),
                    entry("user", "berta", "disabled in the directory"),
                    entry("group", "sales", ""),
                ],
                understood: Vec::new(),
                warnings: vec!["berta has no mail address".to_owned()],
                ..SourcePreview::default()
            })
        })
    }

    fn preview_entry(
        &self,
        _: SourceSpec,
        _: posthouse_sources::SourceOptions,
        password: String,
        _: String,
    ) -> BoxFuture<Result<Option<posthouse_api_types::SourceEntryPreview>, String>> {
        self.passwords.lock().unwrap().push(password);
        Box::pin(async { Ok(None) })
    }

    fn sync(&self, _: SourceId) -> BoxFuture<Result<SourceReport, String>> {
        Box::pin(async { Ok(SourceReport { changed: 3, withheld: 9, ..SourceReport::default() }) })
    }

    fn confirm_removals(&self, _: SourceId) -> BoxFuture<Result<SourceReport, String>> {
        Box::pin(async { Ok(SourceReport { disabled: 9, ..SourceReport::default() }) })
    }
}

pub struct TestNode {
    pub node: Node,
    pub context: Arc<HttpContext>,
    pub sources: Arc<FakeSources>,
    pub cluster: Arc<FakeCluster>,
    pub domain: DomainId,
    pub token: String,
    pub router: Router,
    _folder: Option<tempfile::TempDir>,
}

impl TestNode {
    pub async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut node = Self::start_in(folder.path()).await;
        node._folder = Some(folder);
        node
    }

    pub async fn start_in(folder: &Path) -> Self {
        Self::start_with_retention(folder, DeletedItemRetention::default()).await
    }

    pub async fn start_with_retention(folder: &Path, retention: DeletedItemRetention) -> Self {
        let env = Environment::real();
        let options = NodeOptions::standalone(NodeId(1), folder.join("log"));
        let node = Node::open(env.clone(), options).await.unwrap();
        let options = DirectoryOptions { folder: folder.join("directory"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let domain = DomainId(new_id());
        set_up(&directory, domain).await;
        let options =
            AuthOptions { folder: folder.join("auth"), host: "mail.example.test".to_owned() };
        std::fs::create_dir_all(&options.folder).unwrap();
        let auth = Authenticator::open(directory.clone(), options).await.unwrap();
        let store = Store::open(
            &node,
            StoreOptions {
                group: GroupId(1),
                folder: folder.join("store"),
                bootstrap: true,
                readers: 1,
            },
        )
        .await
        .unwrap();
        let sources = Arc::new(FakeSources::default());
        let cluster = Arc::new(FakeCluster::default());
        let key = rcgen::KeyPair::generate().unwrap();
        let certificate =
            rcgen::CertificateParams::new(vec!["mail.example.test".to_owned()]).unwrap();
        let certificate = certificate.self_signed(&key).unwrap().pem();
        let tls = ServerTls::new(certificate.as_bytes(), key.serialize_pem().as_bytes()).unwrap();
        let stores = Stores::single_with_retention(store, retention);
        let calendar = Arc::new(CalendarService {
            directory: directory.clone(),
            stores: stores.clone(),
            env: env.clone(),
            host: "mail.example.test".to_owned(),
            zones: Default::default(),
            send_policy: Box::new(|_, _| Box::pin(async { Ok(()) })),
            state: Default::default(),
        });
        let host = "mail.example.test".to_owned();
        let mut mta =
            Mta::new(stores.clone(), directory.clone(), auth.clone(), tls, host, env.clone());
        if let Some(tracker) = open_tracking_log(folder, directory.clone()) {
            mta = mta.with_tracker(tracker);
        }
        let parts = ApiParts {
            raft: &node,
            state: NodeState { directory, auth, stores, env, node: 1 },
            data_dir: folder,
            mta: Arc::new(mta),
            calendar,
            sources: sources.clone(),
            cluster: cluster.clone(),
        };
        let context = Arc::new(parts.into_context());
        let token = LocalToken::read(folder).unwrap();
        let router = posthouse_api::router(context.clone(), &web_ui::WEB_UI);
        Self { node, context, sources, cluster, domain, token, router, _folder: None }
    }

    /// Creates a user in `domain` with the test password and the given rights.
    pub async fn user(&self, name: &str, rights: Rights, domain: DomainId) -> AccountId {
        let id = AccountId(new_id());
        let verifier = self.context.auth.hash_password(PASSWORD).await;
        let now = self.context.env.clock.now();
        let account = Account {
            display_name: format!("{name} Example"),
            created: now,
            changed: now,
            ..Account::new(
                id,
                domain,
                name,
                AccountKind::User(User {
                    password: Some(verifier),
                    rights,
                    store: Some(StoreId(1)),
                    ..User::default()
                }),
            )
        };
        let request = posthouse_store::Request::BeginMailbox {
            mailbox: MailboxId(id.0),
            quota: Quota::default(),
        };
        self.context.stores.request(request).await.unwrap();
        self.change(Change::PutAccount(Box::new(account))).await;
        id
    }

    pub async fn domain(&self, name: &str) -> DomainId {
        let id = DomainId(new_id());
        let domain = Domain {
            id,
            name: name.to_owned(),
            aliases: Vec::new(),
            primary: false,
            description: String::new(),
        };
        self.change(Change::PutDomain(domain)).await;
        id
    }

    pub async fn change(&self, change: Change) {
        self.context.directory.change(Actor::System("test".to_owned()), change).await.unwrap();
    }

    pub fn client(&self) -> Client {
        Client {
            router: self.router.clone(),
            cookie: None,
            bearer: None,
            address: "192.0.2.7:5000".parse().unwrap(),
        }
    }

    /// Returns a client that is logged in as `name`.
    pub async fn login(&self, name: &str) -> Client {
        let mut client = self.client();
        let body = serde_json::json!({"name": name, "password": PASSWORD});
        let response = client.send("POST", "/api/v1/session", Some(body)).await;
        assert_eq!(response.status, StatusCode::OK, "{}", response.text());
        client
    }

    /// Returns a client that authenticates as the local command line.
    pub fn command_line(&self) -> Client {
        Client {
            bearer: Some(self.token.clone()),
            address: "127.0.0.1:5000".parse().unwrap(),
            ..self.client()
        }
    }
}

async fn set_up(directory: &Directory, domain: DomainId) {
    let changes = vec![
        Change::PutDomain(Domain {
            id: domain,
            name: "example.test".to_owned(),
            aliases: Vec::new(),
            primary: true,
            description: String::new(),
        }),
        Change::PutNode(NodeInfo {
            id: 1,
            host: "mail.example.test".to_owned(),
            site: "main".to_owned(),
            ..NodeInfo::default()
        }),
        Change::PutStore(StoreInfo {
            id: StoreId(1),
            home: 1,
            replicas: vec![1],
            ..StoreInfo::default()
        }),
        // The administrators of the tests then need no second factor.
        Change::Set(SettingChange {
            name: key::ADMIN_NETWORKS.to_owned(),
            value: Some(r#""192.0.2.0/24, 127.0.0.1""#.to_owned()),
        }),
    ];
    directory.change(Actor::System("set-up".to_owned()), Change::All(changes)).await.unwrap();
}

#[derive(Clone)]
pub struct Client {
    pub router: Router,
    pub cookie: Option<String>,
    pub bearer: Option<String>,
    pub address: SocketAddr,
}

#[derive(Debug)]
pub struct TestResponse {
    pub status: StatusCode,
    pub headers: header::HeaderMap,
    pub body: Bytes,
}

impl TestResponse {
    pub fn json(&self) -> Value {
        serde_json::from_slice(&self.body).unwrap_or_else(|e| panic!("{e}: {}", self.text()))
    }

    pub fn text(&self) -> String {
        String::from_utf8_lossy(&self.body).into_owned()
    }

    pub fn header(&self, name: &str) -> &str {
        self.headers.get(name).map_or("", |value| value.to_str().unwrap())
    }
}

impl Client {
    pub async fn send(&mut self, method: &str, path: &str, body: Option<Value>) -> TestResponse {
        self.send_with(method, path, body, &[("x-posthouse-request", "1")]).await
    }

    /// Sends a request with a binary body.
    pub async fn send_file(&mut self, method: &str, path: &str, file: &[u8]) -> TestResponse {
        let file = Some(("application/octet-stream", Body::from(file.to_vec())));
        self.send_body(method, path, file, &[("x-posthouse-request", "1")]).await
    }

    pub async fn send_with(
        &mut self,
        method: &str,
        path: &str,
        body: Option<Value>,
        headers: &[(&str, &str)],
    ) -> TestResponse {
        let body = body.map(|json| ("application/json", Body::from(json.to_string())));
        self.send_body(method, path, body, headers).await
    }

    async fn send_body(
        &mut self,
        method: &str,
        path: &str,
        body: Option<(&str, Body)>,
        headers: &[(&str, &str)],
    ) -> TestResponse {
        let mut request = Request::builder().method(method).uri(path);
        if headers.iter().all(|(name, _)| *name != "host") {
            request = request.header("host", "mail.example.test");
        }
        for (name, value) in headers {
            request = request.header(*name, *value);
        }
        if let Some(cookie) = &self.cookie {
            request = request.header("cookie", cookie);
        }
        if let Some(token) = &self.bearer {
            request = request.header("authorization", format!("Bearer {token}"));
        }
        let body = match body {
            Some((kind, body)) => {
                request = request.header("content-type", kind);
                body
            }
            None => Body::empty(),
        };
        let mut request = request.body(body).unwrap();
        let here = "192.0.2.1:443".parse().unwrap();
        request.extensions_mut().insert(Peer::new(
            self.address,
            here,
            Some(TlsSessionInfo::default()),
        ));
        let response = self.router.clone().oneshot(request).await.unwrap();
        let received = read(response).await;
        for cookie in received.headers.get_all("set-cookie") {
            let pair = cookie.to_str().unwrap().split(';').next().unwrap().to_owned();
            self.cookie = Some(pair).filter(|pair| !pair.ends_with('='));
        }
        received
    }

    pub async fn get(&mut self, path: &str) -> TestResponse {
        self.send("GET", path, None).await
    }
}

async fn read(response: Response<Body>) -> TestResponse {
    let (parts, body) = response.into_parts();
    let body = body.collect().await.unwrap().to_bytes();
    TestResponse { status: parts.status, headers: parts.headers, body }
}
