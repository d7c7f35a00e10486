//! Tests that settings and client state live in the mailbox's store.

use anyhow::{Context, Result, ensure};
use posthouse_tests::{
    activesync::{CALENDAR, CONTACTS, INBOX, Phone, tags::contacts},
    cluster::{TIMEOUT, TestCluster, wait},
    dav::{DavClient, event},
    node::TestNode,
    wire::Smtp,
};
use serde_json::json;

use super::user_data::client::Client;

pub(super) const DOMAIN: &str = "example.test";

fn update(user: &Client<'_>, kind: &str, id: &str, changes: serde_json::Value) -> Result<()> {
    user.jmap(&format!("{kind}/set"), json!({ "update": { id: changes } })).map(drop)
}

/// Changes the signature, a preference, the automatic reply and the blocked senders.
pub(super) fn change_settings(user: &Client<'_>, mark: &str) -> Result<()> {
    let identity = user.identity(user.name)?["id"].take();
    update(user, "Identity", identity.as_str().unwrap(), json!({ "textSignature": mark }))?;
    update(user, "Preferences", "singleton", json!({ "mark": mark }))?;
    update(user, "VacationResponse", "singleton", json!({ "isEnabled": true, "textBody": mark }))?;
    let senders = json!({ "block": [format!("{mark}.example")] }).to_string();
    user.http("PUT", "/api/v1/session/senders", "application/json", &senders).map(drop)
}

pub(super) fn check_settings(user: &Client<'_>, mark: &str) -> Result<()> {
    for kind in ["Identity", "Preferences", "VacationResponse"] {
        let records = json!(user.records(kind)?).to_string();
        ensure!(records.contains(mark), "{kind}: {records}");
    }
    let senders = user.http("GET", "/api/v1/session/senders", "text/plain", "")?;
    ensure!(senders.contains(mark), "{senders}");
    Ok(())
}

fn deliver(node: &TestNode, from: &str, id: &str) -> Result<()> {
    let text = format!(
        "From: {from}\r\nTo: anna@{DOMAIN}\r\nMessage-ID: <{id}>\r\nSubject: {id}\r\n\r\nx"
    );
    let reply = Smtp::connect(node.port("smtp"))?.deliver("anna@example.test", &text)?;
    ensure!(reply.starts_with("250"), "{reply}");
    Ok(())
}

pub(super) fn synchronised_phone(node: &TestNode, user: &str) -> Result<Phone> {
    let mut phone = Phone::set_up(node, user, "phone")?;
    for id in [INBOX, CALENDAR, CONTACTS].map(|kind| phone.id(kind)) {
        phone.sync(&id)?;
    }
    Ok(phone)
}

/// Makes the phone add a contact, and learn of a new event and a new folder, with its present keys.
pub(super) fn use_phone(node: &TestNode, phone: &mut Phone, mark: &str) -> Result<()> {
    let user = phone.connection.user.replace("@example.test", "");
    let [calendar, book] = [CALENDAR, CONTACTS].map(|kind| phone.id(kind));
    let events = phone.sync(&calendar)?.items.len();
    let lines = format!("DTSTART:20990301T090000Z\r\nSUMMARY:{mark}");
    DavClient::new(node, Vec::new(), &user)?.put(mark, &event(mark, &lines))?;
    ensure!(phone.sync(&calendar)?.items.len() == events + 1, "the event is missing");
    phone.add(&book, [contacts::FirstName.text(mark)])?;
    ensure!(phone.sync(&book)?.values(contacts::FirstName).contains(&mark));
    Client::new(node, &user, DOMAIN)?.imap(&[&format!("CREATE {mark}")])?;
    ensure!(phone.folder_sync()? == 1, "the phone did not receive exactly the new folder");
    Ok(())
}

#[test]
fn user_works_on_a_node_that_is_cut_off() -> Result<()> {
    let cluster = TestCluster::start(2)?;
    let branch = cluster.node(2);
    cluster.move_mailbox("anna", 2)?;
    let anna = Client::new(branch, "anna", DOMAIN)?;
    let mut phone = synchronised_phone(branch, "anna")?;
    anna.imap(&[
        "APPEND Archive (\\Deleted) {17+}\r\nSubject: Gone\r\n\r\n",
        "SELECT Archive",
        "EXPUNGE",
    ])?;
    cluster.partition(&[2]);
    wait(TIMEOUT, || {
        let error = branch.json(["queue", "hold"]).err().context("the directory is writable")?;
        ensure!(error.to_string().contains("read-only"), "{error}");
        Ok(())
    })?;

    change_settings(&anna, "cut")?;
    check_settings(&anna, "cut")?;
    use_phone(branch, &mut phone, "cut")?;
    deliver(branch, "eva@cut.example", "blocked@x")?;
    deliver(branch, "eva@remote.example", "wanted@x")?;
    cluster.wait_for_inbox(2, "anna", &["wanted@x"])?;
    ensure!(phone.sync(&phone.id(INBOX))?.items.len() == 1);
    let path = "/api/v1/session/recoverable-items";
    let listed: serde_json::Value =
        serde_json::from_str(&anna.http("GET", path, "text/plain", "")?)?;
    let selection = json!({ "items": [listed["items"][0]["id"]] }).to_string();
    anna.http("POST", &format!("{path}/recover"), "application/json", &selection)?;
    ensure!(anna.imap(&["STATUS Archive (MESSAGES)"])?.contains("MESSAGES 1"));

    cluster.heal()?;
    wait(TIMEOUT, || {
        let audit = cluster.node(1).json(["audit"])?.to_string();
        ensure!(audit.contains("0 allowed, 1 blocked (at "), "{audit}");
        Ok(())
    })?;
    check_settings(&Client::new(cluster.node(1), "anna", DOMAIN)?, "cut")
}
