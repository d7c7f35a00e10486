//! A directory for `example.test`, and clients of its SCIM sources.

use std::sync::Arc;

use axum::{
    Router,
    body::{Body, to_bytes},
    http::Request,
};
use percent_encoding::{NON_ALPHANUMERIC, utf8_percent_encode};
use posthouse_cluster::{Environment, Node, NodeId, NodeOptions};
use posthouse_directory::{
    Account, AccountId, AccountKind, Actor, Change, Directory, DirectoryOptions, Domain, DomainId,
    SourceId, SourceKind, SourceSpec, new_id,
};
use posthouse_scim::{ScimContext, TokenHash, router};
use serde_json::{Value, json};
use tower::ServiceExt;

pub(crate) const ENTERPRISE: &str = "urn:ietf:params:scim:schemas:extension:enterprise:2.0:User";
pub(crate) const MAIL_GROUP: &str = "urn:ietf:params:scim:schemas:extension:Posthouse:2.0:Group";

pub(crate) struct Fixture {
    pub(crate) directory: Directory,
    domain: DomainId,
    _node: Node,
    _folder: tempfile::TempDir,
}

#[derive(Clone)]
pub(crate) struct Client {
    pub(crate) router: Router,
    pub(crate) token: String,
    pub(crate) source: SourceId,
}

impl Fixture {
    pub(crate) async fn start() -> (Self, Client) {
        let folder = tempfile::tempdir().unwrap();
        let options = NodeOptions::standalone(NodeId(1), folder.path().join("log"));
        let node = Node::open(Environment::real(), options).await.unwrap();
        let options = DirectoryOptions { folder: folder.path().join("directory"), bootstrap: true };
        let directory = Directory::open(&node, options).await.unwrap();
        let fixture = Self { directory, domain: DomainId(new_id()), _node: node, _folder: folder };
        fixture.add_domain(fixture.domain, "example.test").await;
        let client = fixture.add_source().await;
        (fixture, client)
    }

    pub(crate) async fn change(&self, change: Change) {
        self.directory.change(Actor::System("test".into()), change).await.unwrap();
    }

    pub(crate) async fn add_domain(&self, id: DomainId, name: &str) {
        let (name, primary) = (name.to_owned(), id == self.domain);
        let domain = Domain { id, name, aliases: Vec::new(), primary, description: String::new() };
        self.change(Change::PutDomain(domain)).await;
    }

    pub(crate) async fn add_source(&self) -> Client {
        let source = SourceId(new_id());
        let name = match self.directory.sources().len() {
            0 => "Entra ID".to_owned(),
            others => format!("Entra ID {}", others + 1),
        };
        let spec = SourceSpec {
            directory_domain: "example.test".into(),
            removal_threshold_percent: 100,
            ..SourceSpec::new(source, self.domain, name, SourceKind::Scim)
        };
        let (token, hash) = TokenHash::generate(&self.directory);
        let changes = vec![Change::PutSource(Box::new(spec)), Change::put(source, &hash)];
        self.change(Change::All(changes)).await;
        Client { router: self.router(), token, source }
    }

    /// Returns a service with its own write queue, as each node has.
    pub(crate) fn router(&self) -> Router {
        router(ScimContext {
            directory: self.directory.clone(),
            public_url: Box::new(|| "https://mail.example.test".into()),
            client_address: |_| None,
        })
    }

    pub(crate) async fn add_local(&self, name: &str, address: &str, kind: AccountKind) -> String {
        let id = AccountId(new_id());
        let account = Account {
            addresses: address.split_terminator(',').map(str::to_owned).collect(),
            ..Account::new(id, self.domain, name, kind)
        };
        self.change(Change::PutAccount(Box::new(account))).await;
        id.0.to_string()
    }

    pub(crate) fn account(&self, id: &str) -> Arc<Account> {
        self.directory.account(account_id(id)).unwrap()
    }
}

pub(crate) fn account_id(id: &str) -> AccountId {
    AccountId(id.parse().unwrap())
}

impl Client {
    pub(crate) async fn send(&self, method: &str, path: &str, body: Value) -> (u16, Value) {
        let request = Request::builder().method(method).uri(format!("/scim/v2/{path}"));
        let request = request.header("authorization", format!("Bearer {}", self.token));
        let request = request.body(Body::from(body.to_string())).unwrap();
        let response = self.router.clone().oneshot(request).await.unwrap();
        let status = response.status().as_u16();
        let body = to_bytes(response.into_body(), usize::MAX).await.unwrap();
        (status, serde_json::from_slice(&body).unwrap_or_default())
    }

    pub(crate) async fn get(&self, path: &str) -> Value {
        let (status, body) = self.send("GET", path, Value::Null).await;
        assert_eq!(status, 200, "{path}: {body}");
        body
    }

    pub(crate) async fn count(&self, endpoint: &str, filter: &str) -> Value {
        let filter = utf8_percent_encode(filter, NON_ALPHANUMERIC);
        self.get(&format!("{endpoint}?aadOptscim062020&filter={filter}")).await["totalResults"]
            .take()
    }

    pub(crate) async fn create(&self, endpoint: &str, body: Value) -> String {
        let (status, body) = self.send("POST", endpoint, body).await;
        assert_eq!(status, 201, "{body}");
        body["id"].as_str().unwrap().to_owned()
    }

    pub(crate) async fn add_user(&self, name: &str) -> String {
        self.create("Users", json!({"userName": format!("{name}@example.test")})).await
    }

    pub(crate) async fn patch(&self, endpoint: &str, id: &str, operations: Value) -> u16 {
        let schema = "urn:ietf:params:scim:api:messages:2.0:PatchOp";
        let body = json!({"schemas": [schema], "Operations": operations});
        self.send("PATCH", &format!("{endpoint}/{id}"), body).await.0
    }

    pub(crate) async fn add_member(&self, group: &str, member: &str) -> u16 {
        let value = json!([{"$ref": null, "value": member}]);
        self.patch("Groups", group, json!([{"op": "Add", "path": "members", "value": value}])).await
    }

    pub(crate) async fn members(&self, group: &str) -> Vec<String> {
        let group = self.get(&format!("Groups/{group}")).await;
        let members = group["members"].as_array().into_iter().flatten();
        members.map(|member| member["value"].as_str().unwrap().to_owned()).collect()
    }

    pub(crate) async fn delete(&self, endpoint: &str, id: &str) -> u16 {
        self.send("DELETE", &format!("{endpoint}/{id}"), Value::Null).await.0
    }
}
