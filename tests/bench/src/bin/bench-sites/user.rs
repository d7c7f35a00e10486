//! A user with webmail and a phone.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    activesync::{CALENDAR, CONTACTS, INBOX, Phone},
    cluster::TIMEOUT,
    load::ApiClient,
    node::{PASSWORD, TestNode},
    wire::tls_config,
};
use serde_json::{Value, json};

pub(crate) struct User {
    pub(crate) phone: Phone,
    web: ApiClient,
    account: Value,
    identity: String,
}

pub(crate) fn sign_in(node: &TestNode, name: &str) -> Result<ApiClient> {
    ApiClient::login_as(node.port("https"), tls_config(&node.ca())?, TIMEOUT, name, PASSWORD)
}

impl User {
    /// Signs in, synchronises a new phone, and saves rules and a signature.
    pub(crate) fn set_up(node: &TestNode, name: &str) -> Result<Self> {
        let mut phone = Phone::set_up(node, name, "phone")?;
        for id in [INBOX, CALENDAR, CONTACTS].map(|kind| phone.id(kind)) {
            phone.sync(&id)?;
        }
        let web = sign_in(node, name)?;
        let mut user = Self { phone, web, account: Value::Null, identity: String::new() };
        let session = user.request("GET", "/jmap/session", None)?;
        user.account = session["primaryAccounts"]["urn:ietf:params:jmap:mail"].clone();
        let identities = user.jmap("Identity/get", json!({}))?;
        identities["list"][0]["id"].as_str().context("no identity")?.clone_into(&mut user.identity);
        user.save_rules("first")?;
        user.save_signature("first")?;
        Ok(user)
    }

    /// Saves five rules, none of which matches.
    pub(crate) fn save_rules(&self, mark: &str) -> Result<()> {
        let rule = |number: u32| {
            json!({
                "conditions": [{ "field": "subject", "text": format!("{mark} project {number}") }],
                "actions": [{ "do": "flag" }],
            })
        };
        let rules = json!({ "rules": (1..=5).map(rule).collect::<Vec<_>>() });
        self.request("PUT", "/api/v1/session/rules", Some(&rules)).map(drop)
    }

    /// Saves a signature of about 4 KB.
    pub(crate) fn save_signature(&self, mark: &str) -> Result<()> {
        let text = format!("<p>{mark} {}</p>", "Example Company ".repeat(250));
        let update = json!({ "update": { &self.identity: { "htmlSignature": text } } });
        let response = self.jmap("Identity/set", update)?;
        ensure!(response["notUpdated"].is_null(), "{response}");
        Ok(())
    }

    fn jmap(&self, method: &str, mut arguments: Value) -> Result<Value> {
        arguments["accountId"] = self.account.clone();
        let using = ["core", "mail", "submission"].map(|one| format!("urn:ietf:params:jmap:{one}"));
        let request = json!({ "using": using, "methodCalls": [[method, arguments, "0"]] });
        let mut response = self.request("POST", "/jmap/api", Some(&request))?;
        ensure!(response["methodResponses"][0][0] == method, "{response}");
        Ok(response["methodResponses"][0][1].take())
    }

    fn request(&self, method: &str, path: &str, body: Option<&Value>) -> Result<Value> {
        let (status, _, text) = self.web.request(method, path, body)?;
        ensure!(status == 200, "{method} {path}: {status} {text}");
        Ok(serde_json::from_str(&text)?)
    }
}
