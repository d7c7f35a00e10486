//! Clients that do not block each other.

use axum::{
    body::Bytes,
    http::{Request, Response},
};
use base64::{Engine, engine::general_purpose::STANDARD};
use posthouse_testkit::{DOMAIN, HOST, PASSWORD};
use serde_json::{Value, json};
use tokio::sync::Mutex;

use crate::{markers, script::Role, server::Server};

async fn send(
    server: &Server,
    line: &str,
    headers: &[(&str, &str)],
    body: &Value,
) -> Response<Bytes> {
    let (method, path) = line.split_once(' ').unwrap();
    let common =
        [("host", HOST), ("content-type", "application/json"), ("x-posthouse-request", "1")];
    let request = Request::builder().method(method).uri(path);
    let request = common.iter().chain(headers).fold(request, |all, one| all.header(one.0, one.1));
    let body = if body.is_null() { String::new() } else { body.to_string() };
    Box::pin(server.respond(request.body(body.into()).unwrap())).await
}

/// Returns the content of a successful response.
pub(super) fn content(response: &Response<Bytes>) -> Value {
    assert!(response.status().is_success(), "{response:?}");
    serde_json::from_slice(response.body()).unwrap_or_default()
}

pub(super) fn list(value: &Value) -> &[Value] {
    value.as_array().unwrap()
}

pub(super) fn text(value: &Value) -> &str {
    value.as_str().unwrap()
}

pub(super) fn address(name: &str) -> String {
    format!("{name}@{DOMAIN}")
}

pub(super) struct Admin<'a> {
    server: &'a Server,
    cookie: String,
}

impl<'a> Admin<'a> {
    pub(super) async fn sign_in(server: &'a Server) -> Self {
        let body = json!({"name": address("admin"), "password": markers::password(Role::Admin)});
        let response = send(server, "POST /api/v1/session", &[], &body).await;
        let cookie = response.headers()["set-cookie"].to_str().unwrap().split(';').next().unwrap();
        Self { server, cookie: cookie.into() }
    }

    pub(super) async fn send(
        &self,
        line: &str,
        headers: &[(&str, &str)],
        body: &Value,
    ) -> Response<Bytes> {
        let headers = [headers, &[("cookie", &self.cookie)]].concat();
        send(self.server, &line.replacen(' ', " /api/v1/", 1), &headers, body).await
    }

    pub(super) async fn call(&self, line: &str, body: Value) -> Value {
        content(&self.send(line, &[], &body).await)
    }

    pub(super) async fn get(&self, path: &str) -> Value {
        self.call(&format!("GET {path}"), Value::Null).await
    }
}

/// A user of webmail.
pub(super) struct Person<'a> {
    server: &'a Server,
    pub(super) name: String,
    authorization: String,
    using: Vec<String>,
    /// The server limits the concurrent requests of one user.
    turn: Mutex<()>,
}

impl<'a> Person<'a> {
    pub(super) async fn sign_in(server: &'a Server, name: String) -> Self {
        let authorization =
            format!("Basic {}", STANDARD.encode(format!("{}:{PASSWORD}", address(&name))));
        let headers = [("authorization", &*authorization)];
        let session = content(&send(server, "GET /jmap/session", &headers, &Value::Null).await);
        let using = session["capabilities"].as_object().unwrap().keys().cloned().collect();
        Self { server, name, authorization, using, turn: Mutex::default() }
    }

    pub(super) async fn call(&self, method: &str, mut arguments: Value) -> Value {
        let _turn = self.turn.lock().await;
        arguments["accountId"] =
            format!("a{}", self.server.account_id(&self.name).replace('-', "")).into();
        let request = json!({"using": self.using, "methodCalls": [[method, arguments, "x"]]});
        let headers = [("authorization", &*self.authorization)];
        let mut response = content(&send(self.server, "POST /jmap/api", &headers, &request).await);
        let response = &mut response["methodResponses"][0];
        let errors = ["notCreated", "notUpdated", "notDestroyed"].map(|name| &response[1][name]);
        let is_refused =
            errors.iter().any(|all| all.as_object().is_some_and(|all| !all.is_empty()));
        assert!(response[0] != "error" && !is_refused, "{}: {request}: {response}", self.name);
        response[1].take()
    }

    /// Returns all items of a type, such as `Email`.
    pub(super) async fn all(&self, kind: &str) -> Vec<Value> {
        let ids = self.call(&format!("{kind}/query"), json!({})).await["ids"].take();
        list(&self.call(&format!("{kind}/get"), json!({"ids": ids})).await["list"]).to_vec()
    }

    /// Returns the id of a folder, whose type is `Mailbox` or `Calendar`.
    pub(super) async fn folder(&self, kind: &str, name: &str) -> String {
        let all = self.call(&format!("{kind}/get"), json!({})).await;
        let found =
            list(&all["list"]).iter().find(|one| text(&one["name"]).eq_ignore_ascii_case(name));
        text(&found.unwrap()["id"]).into()
    }
}
