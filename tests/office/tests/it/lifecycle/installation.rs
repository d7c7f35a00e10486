//! The office's server, together with two fake Active Directory forests.

use anyhow::{Context, Result, ensure};
use axum::{body::Body, http::Request};
use futures_util::future::join_all;
use posthouse_directory::AffectedAccounts;
use posthouse_testkit::{HOST, LineConnection};
use posthouse_tests::{
    fake_ad::{FakeAd, Notifications},
    lab::AdminOp,
    lifecycle::{Credentials, Inbox, Installation, script::Forest},
};
use serde_json::{Value, json};

use crate::{
    markers,
    run::Link,
    script::Role,
    server::{Port, Server},
};

pub(super) struct InProcess {
    forests: [FakeAd; 2],
    server: Server,
    cookie: String,
}

fn request(method: &str, path: &str, cookie: &str, body: Option<&Value>) -> Request<Body> {
    let request = Request::builder().method(method).uri(path).header("host", HOST);
    let request = request.header("content-type", "application/json");
    let request = request.header("x-posthouse-request", "1").header("cookie", cookie);
    request.body(Body::from(body.map(Value::to_string).unwrap_or_default())).unwrap()
}

/// Sends a command, and returns the lines of the response, up to the one that `is_last` accepts.
async fn exchange(
    connection: &mut LineConnection,
    command: &str,
    is_last: fn(&str) -> bool,
) -> Result<Vec<String>> {
    connection.send(format!("{command}\r\n").as_bytes()).await;
    let mut lines: Vec<String> = Vec::new();
    while !lines.last().is_some_and(|line| is_last(line)) {
        lines.push(connection.read_line().await.context("the connection was closed")?);
    }
    Ok(lines)
}

async fn imap(connection: &mut LineConnection, command: &str) -> Result<Vec<String>> {
    exchange(connection, &format!("t {command}"), |line| line.starts_with("t ")).await
}

async fn smtp(connection: &mut LineConnection, command: &str) -> Result<String> {
    let is_last = |line: &str| line.as_bytes().get(3) != Some(&b'-');
    exchange(connection, command, is_last).await?.pop().context("no reply")
}

impl InProcess {
    pub(super) fn start() -> Self {
        let server = Server::start(Link::Up);
        let forests = Forest::ALL.map(|forest| {
            let started =
                FakeAd::start(forest.dns_domain(), forest.netbios(), Notifications::Refused);
            server.block_on(started).unwrap()
        });
        let login = json!({"name": "admin", "password": markers::password(Role::Admin)});
        let session = server.http(request("POST", "/api/v1/session", "", Some(&login)));
        let cookie = session.headers()["set-cookie"].to_str().unwrap().split(';').next().unwrap();
        Self { forests, server, cookie: cookie.to_owned() }
    }

    fn forest(&self, forest: Forest) -> &FakeAd {
        &self.forests[forest as usize]
    }

    async fn inbox(&self, credentials: &Credentials) -> Result<Inbox> {
        let mut connection = self.server.open(Port::Imaps).await;
        let login = imap(&mut connection, &credentials.imap_command()).await?;
        if let Some(refusal) = login.into_iter().find(|line| line.starts_with("t NO")) {
            return Ok(Err(refusal));
        }
        let examined = imap(&mut connection, "EXAMINE INBOX").await?;
        ensure!(examined.iter().any(|line| line.starts_with("t OK")), "{examined:?}");
        let fetch = "UID FETCH 1:* (BODY.PEEK[HEADER.FIELDS (MESSAGE-ID)])";
        let id = |line: &String| Some(line.split_once('<')?.1.split_once('>')?.0.to_owned());
        Ok(Ok(imap(&mut connection, fetch).await?.iter().filter_map(id).collect()))
    }

    async fn send(&self, to: &str, message: &str) -> Result<String> {
        let mut connection = self.server.open(Port::Smtp).await;
        let recipient = format!("RCPT TO:<{to}>");
        let sender = "MAIL FROM:<sender@remote.example>";
        for command in ["EHLO client.example", sender, recipient.as_str(), "DATA"] {
            let reply = smtp(&mut connection, command).await?;
            if !reply.starts_with(['2', '3']) {
                return Ok(reply);
            }
        }
        smtp(&mut connection, &format!("{message}\r\n.")).await
    }
}

impl Installation for InProcess {
    fn connection(&self, forest: Forest) -> Value {
        self.forest(forest).connection()
    }

    fn edit(&self, forest: Forest, operations: &[AdminOp]) -> Result<()> {
        self.forest(forest).admin(operations)
    }

    fn sid(&self, forest: Forest, login: &str) -> Result<Vec<u8>> {
        self.forest(forest).sid(login)
    }

    fn request(&self, method: &str, path: &str, body: Option<&Value>) -> Result<(u16, String)> {
        let response = self.server.http(request(method, path, &self.cookie, body));
        Ok((response.status().as_u16(), String::from_utf8(response.body().to_vec())?))
    }

    /// This node has no background jobs, so the test does what a new leader's job does.
    fn await_rules(&self, _: &dyn Fn() -> bool) -> Result<()> {
        let applied = self.server.node().directory.apply_account_rules(AffectedAccounts::All);
        Ok(self.server.block_on(applied)?)
    }

    fn deliver(&self, to: &str, message: &str) -> Result<String> {
        self.server.block_on(self.send(to, message))
    }

    fn inboxes(&self, credentials: &[Credentials]) -> Result<Vec<Inbox>> {
        let all = join_all(credentials.iter().map(|one| self.inbox(one)));
        self.server.block_on(all).into_iter().collect()
    }
}
