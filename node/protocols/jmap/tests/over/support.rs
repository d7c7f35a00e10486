//! An in-process JMAP router with a real directory and store.

use std::{net::IpAddr, ops::Deref, sync::Arc};

use axum::{body::Body, http::Request as HttpRequest, response::Response};
use posthouse_auth::Service;
use posthouse_directory::{AccountId, Rights, User, new_id};
use posthouse_testkit::{HOST, RouterClient, TestNode};
pub use posthouse_testkit::{TestResponse, account};
use serde_json::{Value, json};

const CLIENT_IP: IpAddr = IpAddr::V4(std::net::Ipv4Addr::LOCALHOST);

pub struct TestServer {
    node: TestNode,
    pub anna: TestUser,
    pub ben: TestUser,
    /// An unauthenticated client.
    pub anonymous: TestUser,
    pub context: Arc<posthouse_jmap::JmapContext>,
    pub push_client: Arc<crate::push::MockPushClient>,
}

#[derive(Clone)]
pub struct TestUser {
    pub id: AccountId,
    pub session: Option<posthouse_auth::WebSessionId>,
    client: RouterClient,
}

impl Deref for TestServer {
    type Target = TestNode;

    fn deref(&self) -> &TestNode {
        &self.node
    }
}

impl TestServer {
    pub async fn new() -> Self {
        Self::on(TestNode::builder().start().await).await
    }

    /// Returns a server on which everything happens in the same millisecond.
    pub async fn with_fixed_clock() -> Self {
        Self::on(TestNode::builder().fixed_clock().start().await).await
    }

    pub async fn on(node: TestNode) -> Self {
        let service = node.calendar_service(crate::groupware::send_policy());
        let push_client = Arc::new(crate::push::MockPushClient::default());
        let push = posthouse_push::PushService::new(
            service.clone(),
            node.auth.clone(),
            push_client.clone(),
        );
        let context = Arc::new(posthouse_jmap::JmapContext {
            directory: node.directory.clone(),
            auth: node.auth.clone(),
            stores: node.stores.clone(),
            env: node.env.clone(),
            host: HOST.into(),
            calendar_service: service,
            submission_service: Arc::new(crate::sending::MockSubmissionService(
                node.stores.clone(),
            )),
            shared: posthouse_jmap::JmapSharedState::default(),
            image_client: Arc::new(crate::image_client::MockImageClient),
            push_service: Arc::new(push),
        });
        let router = posthouse_jmap::router(context.clone());
        let anonymous = TestUser {
            id: AccountId(new_id()),
            session: None,
            client: RouterClient { router: router.clone(), identity: None },
        };
        let add_user = async |name| TestUser {
            id: node.add_user(name, User { rights: Rights::Full, ..User::default() }).await,
            client: RouterClient {
                router: router.clone(),
                identity: Some(node.sign_in(name, Service::Http).await),
            },
            ..anonymous.clone()
        };
        let anna = add_user("anna").await;
        let ben = add_user("ben").await;
        Self { node, anna, ben, anonymous, context, push_client }
    }
}

impl TestUser {
    /// Returns the id of the user's own account.
    pub fn account_id(&self) -> String {
        format!("a{}", self.id.0.simple())
    }

    /// Returns the path patterns of all routes under `/jmap/`.
    pub fn routes(&self) -> std::collections::BTreeSet<String> {
        let debug = format!("{:?}", self.client.router);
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
        if let Some(session) = self.session {
            request = request.extension(session);
        }
        self.client.send(request, headers, body.into()).await
    }

    pub async fn send(
        &self,
        method: &str,
        path: &str,
        headers: &[(&str, &str)],
        body: impl Into<Body>,
    ) -> TestResponse {
        TestResponse::read(self.send_streaming(method, path, headers, body).await).await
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
