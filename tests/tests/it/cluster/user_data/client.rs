//! One user's access to a node through IMAP, JMAP, DAV and the command line.

use std::{process::Command, sync::Arc};

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    cluster::TIMEOUT,
    node::{PASSWORD, TestNode},
    wire::{Imap, LineStream, tls_config},
};
use rustls::ClientConfig;
use serde_json::{Value, json};

/// Adapts a client to a node that runs an older program or has a shifted clock.
pub(crate) struct ClientOptions {
    pub(crate) tls: Arc<ClientConfig>,
    /// The prefix of each curl command.
    pub(crate) command_prefix: Vec<String>,
    pub(crate) has_jmap: bool,
}

pub(crate) struct Client<'a> {
    pub(super) node: &'a TestNode,
    pub(crate) name: &'a str,
    pub(super) domain: &'a str,
    options: ClientOptions,
    password: &'a str,
    /// The JMAP session resource.
    session: Value,
}

impl<'a> Client<'a> {
    pub(crate) fn new(node: &'a TestNode, name: &'a str, domain: &'a str) -> Result<Self> {
        Self::with_password(node, name, domain, PASSWORD)
    }

    pub(crate) fn with_password(
        node: &'a TestNode,
        name: &'a str,
        domain: &'a str,
        password: &'a str,
    ) -> Result<Self> {
        let options = ClientOptions {
            tls: tls_config(&node.ca())?,
            command_prefix: Vec::new(),
            has_jmap: true,
        };
        Self { node, name, domain, options, password, session: Value::Null }.open_session()
    }

    pub(crate) fn with(
        node: &'a TestNode,
        name: &'a str,
        domain: &'a str,
        options: ClientOptions,
    ) -> Result<Self> {
        Self { node, name, domain, options, password: PASSWORD, session: Value::Null }
            .open_session()
    }

    fn open_session(self) -> Result<Self> {
        if !self.options.has_jmap {
            return Ok(self);
        }
        let session =
            serde_json::from_str(&self.http("GET", "/jmap/session", "text/plain", "")?)?;
        Ok(Self { session, ..self })
    }

    pub(crate) fn address(&self, local: &str) -> String {
        format!("{local}@{}", self.domain)
    }

    /// Runs a command in which `USER` stands for this user's name, and returns its JSON output.
    pub(crate) fn cli(&self, line: &str) -> Result<Value> {
        self.node.json(line.replace("USER", self.name).split(' '))
    }

    /// Writes a file into the scratch directory and returns its path.
    pub(crate) fn file(&self, name: &str, text: &str) -> Result<String> {
        let path = self.node.scratch().join(name);
        std::fs::write(&path, text)?;
        Ok(path.display().to_string())
    }

    /// Connects to a service with implicit TLS.
    pub(crate) fn connect(&self, service: &str) -> Result<LineStream> {
        LineStream::tls_with_timeout(self.node.port(service), &self.options.tls, TIMEOUT)
    }

    pub(crate) fn login(&self, name: &str, password: &str) -> Result<Imap> {
        Imap::login_over(self.connect("imaps")?, &self.address(name), password)
    }

    /// Runs IMAP commands in a new session and returns the response to the last one.
    pub(crate) fn imap(&self, commands: &[&str]) -> Result<String> {
        let mut imap = self.login(self.name, self.password)?;
        commands.iter().try_fold(String::new(), |_, command| Ok(imap.ok(command)?.join("\n")))
    }

    pub(crate) fn http(
        &self,
        method: &str,
        path: &str,
        media_type: &str,
        body: &str,
    ) -> Result<String> {
        let mut curl = Command::new("env");
        curl.args(&self.options.command_prefix).arg("curl");
        curl.args(["-sS", "--fail-with-body", "--noproxy", "*", "--max-time", "60", "-X", method]);
        curl.args(["-u", &format!("{}:{}", self.address(self.name), self.password)]);
        curl.args(["-H", &format!("Content-Type: {media_type}"), "--data-raw", body]);
        curl.args(["-H", "X-Posthouse-Request: 1", "--cacert"]).arg(self.node.ca());
        let url = format!("https://localhost:{}{path}", self.node.port("https").port());
        let output = curl.arg(url).output()?;
        ensure!(output.status.success(), "{method} {path}: {output:?}");
        Ok(String::from_utf8(output.stdout)?)
    }

    fn account(&self) -> &str {
        self.session["primaryAccounts"]["urn:ietf:params:jmap:mail"].as_str().unwrap()
    }

    /// Calls a JMAP method, by default in the user's own account. Fails if the server rejects any part of it.
    pub(crate) fn jmap(&self, method: &str, mut arguments: Value) -> Result<Value> {
        if arguments["accountId"].is_null() {
            arguments["accountId"] = self.account().into();
        }
        let using: Vec<_> = self.session["capabilities"].as_object().unwrap().keys().collect();
        let request = json!({ "using": using, "methodCalls": [[method, arguments, "0"]] });
        let response = self.http("POST", "/jmap/api", "application/json", &request.to_string())?;
        let response = serde_json::from_str::<Value>(&response)?["methodResponses"][0].take();
        let is_complete = ["notCreated", "notUpdated"].iter().all(|key| response[1][key].is_null());
        ensure!(response[0] == method && is_complete, "{method}: {response}");
        Ok(response[1].clone())
    }

    /// Creates a JMAP record and returns its id.
    pub(super) fn create(&self, kind: &str, record: Value) -> Result<String> {
        let response = self.jmap(&format!("{kind}/set"), json!({ "create": { "new": record } }))?;
        Ok(response["created"]["new"]["id"].as_str().context("no id")?.to_owned())
    }

    pub(crate) fn records(&self, kind: &str) -> Result<Vec<Value>> {
        let response = self.jmap(&format!("{kind}/get"), json!({}))?;
        response["list"].as_array().cloned().context("no list")
    }

    /// Returns the identity that the server provides for an address in the user's domain.
    pub(crate) fn identity(&self, local: &str) -> Result<Value> {
        let is_match =
            |one: &Value| one["email"] == self.address(local) && one["mayDelete"] == false;
        Ok(self.records("Identity")?.into_iter().find(is_match).unwrap_or_default())
    }

    /// Uploads a blob and returns its id.
    pub(super) fn upload(&self, media_type: &str, text: &str) -> Result<Value> {
        let url =
            self.session["uploadUrl"].as_str().unwrap().replace("{accountId}", self.account());
        let path = &url[url.find("/jmap/").unwrap()..];
        Ok(serde_json::from_str::<Value>(&self.http("POST", path, media_type, text)?)?["blobId"]
            .take())
    }

    /// Stores a Sieve script and activates it.
    pub(crate) fn activate_script(&self, text: &str) -> Result<()> {
        let script = json!({ "name": "Custom", "blobId": self.upload("application/sieve", text)? });
        let request = json!({ "create": { "new": script }, "onSuccessActivateScript": "#new" });
        self.jmap("SieveScript/set", request).map(drop)
    }

    /// Schedules a message to Bob for `seconds` from now, from the address `local`.
    pub(crate) fn schedule(&self, local: &str, subject: &str, seconds: u32) -> Result<()> {
        self.schedule_to(local, &self.address("bob"), subject, seconds)
    }

    pub(crate) fn schedule_to(
        &self,
        local: &str,
        to: &str,
        subject: &str,
        seconds: u32,
    ) -> Result<()> {
        let from = self.address(local);
        let text = format!(
            "From: {from}\r\nTo: {to}\r\nSubject: {subject}\r\nMessage-ID: <{subject}>\r\n\r\nx\r\n"
        );
        let sent = self.records("Mailbox")?.into_iter().find(|one| one["role"] == "sent").unwrap();
        let email = json!({
            "blobId": self.upload("message/rfc822", &text)?,
            "mailboxIds": { sent["id"].as_str().unwrap(): true },
        });
        let imported = self.jmap("Email/import", json!({ "emails": { "new": email } }))?;
        let submission = json!({
            "identityId": self.identity(local)?["id"], "emailId": imported["created"]["new"]["id"],
            "envelope": {
                "mailFrom": { "email": from, "parameters": { "HOLDFOR": seconds.to_string() } },
                "rcptTo": [{ "email": to }],
            },
        });
        self.create("EmailSubmission", submission).map(drop)
    }
}
