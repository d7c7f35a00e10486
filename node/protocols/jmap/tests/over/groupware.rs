//! Tests and helpers for calendars, tasks, notes and contacts.

mod cards;
mod events;
mod others;
mod round_trip;

use std::sync::Arc;

use posthouse_calendar::{Memory, Planner};
use posthouse_cluster::{Environment, GroupId};
use posthouse_directory::Directory;
use posthouse_groupware::{Calendar, Card, Zones, facts};
use posthouse_store::{
    FolderId, MailboxId, Message, ObjectChange, ObjectId, Only, Request, Response, SpoolId, Stores,
    Which,
};
use serde_json::{Value, json};

use crate::support::{Person, Site};

/// Returns a calendar service that forbids sending to `closed.test`.
pub fn planner(directory: &Directory, stores: &Stores, env: &Environment) -> Arc<Planner> {
    Arc::new(Planner {
        directory: directory.clone(),
        stores: stores.clone(),
        env: env.clone(),
        host: "mail.example.test".to_owned(),
        zones: Zones::default(),
        may_write: Box::new(|_, to| {
            let is_closed = to.iter().any(|to| to.ends_with("@closed.test"));
            Box::pin(async move { if is_closed { Err("Not there.".to_owned()) } else { Ok(()) } })
        }),
        memory: Memory::default(),
    })
}

/// A client for the records of one type in one account.
#[derive(Clone)]
struct Desk {
    person: Person,
    account: String,
    kind: &'static str,
}

fn desk(person: &Person, owner: &Person, kind: &'static str) -> Desk {
    Desk { person: person.clone(), account: owner.account(), kind }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value}")).to_owned()
}

/// Returns `record` with the properties of `more` added.
fn with(mut record: Value, more: Value) -> Value {
    record.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    record
}

impl Desk {
    fn of(&self, kind: &'static str) -> Self {
        Self { kind, ..self.clone() }
    }

    async fn call(&self, method: &str, arguments: Value) -> Value {
        let usual = json!({ "accountId": self.account, "sendSchedulingMessages": true });
        self.person.call(&format!("{}/{method}", self.kind), with(usual, arguments)).await
    }

    /// Returns the id of the first record.
    async fn first(&self) -> String {
        text(&self.call("get", json!({})).await["list"][0]["id"])
    }

    /// Returns the record, or null if it is not found.
    async fn get(&self, id: &str) -> Value {
        self.call("get", json!({ "ids": [id] })).await["list"][0].clone()
    }

    async fn state(&self) -> String {
        text(&self.call("get", json!({ "ids": [] })).await["state"])
    }

    async fn make(&self, record: Value) -> String {
        let answer = self.call("set", json!({ "create": { "a": record } })).await;
        answer["created"]["a"]["id"].as_str().unwrap_or_else(|| panic!("{answer}")).to_owned()
    }

    async fn change(&self, id: &str, patch: Value) {
        let answer = self.call("set", json!({ "update": { id: patch } })).await;
        assert!(answer["updated"].get(id).is_some(), "{answer}");
    }

    async fn destroy(&self, id: &str) {
        let answer = self.call("set", json!({ "destroy": [id] })).await;
        assert_eq!(answer["destroyed"], json!([id]), "{answer}");
    }

    /// Calls `/set` and returns the error types separated by spaces, or `done` if there are no
    /// errors.
    async fn refusals(&self, changes: Value) -> String {
        let answer = self.call("set", changes).await;
        let lists =
            ["notCreated", "notUpdated", "notDestroyed"].map(|name| answer[name].as_object());
        let all = lists.into_iter().flatten().flat_map(|all| all.values());
        let all: Vec<_> = all.map(|one| text(&one["type"])).collect();
        if all.is_empty() {
            answer["type"].as_str().unwrap_or("done").to_owned()
        } else {
            all.join(" ")
        }
    }

    async fn find(&self, filter: Value) -> Value {
        let answer = self.call("query", json!({ "filter": filter })).await;
        assert!(answer["ids"].is_array(), "{answer}");
        answer["ids"].clone()
    }

    /// Returns the occurrences between two dates.
    async fn dates(&self, after: &str, before: &str) -> Vec<Value> {
        let filter =
            json!({ "after": format!("{after}T00:00:00"), "before": format!("{before}T00:00:00") });
        let asked = json!({ "filter": filter, "expandRecurrences": true, "sort": [{ "property": "start" }] });
        let found = self.call("query", asked).await;
        let properties = ["title", "start", "utcStart", "utcEnd", "baseEventId", "participants"];
        let answer =
            self.call("get", json!({ "ids": found["ids"], "properties": properties })).await;
        assert!(found["ids"].is_array() && answer["notFound"] == json!([]), "{found} {answer}");
        answer["list"].as_array().unwrap().clone()
    }
}

fn all(records: &[Value], property: &str) -> Vec<String> {
    records.iter().map(|record| text(&record[property])).collect()
}

fn event(calendar: &str, more: Value) -> Value {
    let usual = json!({
        "calendarIds": { calendar: true }, "title": "Planning", "start": "2090-03-13T09:00:00",
        "timeZone": "Europe/Berlin", "duration": "PT1H",
    });
    with(usual, more)
}

fn number(id: &str) -> u64 {
    id[1..].parse().unwrap()
}

/// Stores an object as a DAV client would and returns its record id.
async fn put(site: &Site, place: (&Person, &str), name: &str, text: &str) -> String {
    put_as(site, place, name, (text, text)).await
}

/// Stores an object with the index metadata of the calendar `other` and returns its record id.
async fn put_as(
    site: &Site,
    (owner, folder): (&Person, &str),
    name: &str,
    (text, other): (&str, &str),
) -> String {
    let facts = match Calendar::parse(other.as_bytes()) {
        Ok(calendar) => facts(&calendar, &Zones::default()),
        Err(_) => Card::parse(text.as_bytes()).unwrap().facts(),
    };
    let change = ObjectChange::Put {
        folder: FolderId(number(folder)),
        name: name.to_owned(),
        object: Message(text.to_owned().into()),
        facts: facts.unwrap(),
        quiet: false,
        by: None,
        only: Only::Always,
        mail: Vec::new(),
    };
    let request = Request::ChangeObjects { mailbox: MailboxId(owner.id.0), change };
    let Ok(Response::Stored { id, .. }) = site.stores.request(request).await else { panic!() };
    format!("o{}", id.0)
}

/// Returns the content that a DAV client would receive, without the modification timestamp.
async fn stored(site: &Site, (owner, folder): (&Person, &str), id: &str) -> String {
    let (mailbox, folder) = (MailboxId(owner.id.0), FolderId(number(folder)));
    let which = Which::Ids(vec![ObjectId(number(id))]);
    let request = Request::Objects { mailbox, folder, which, after: String::new(), content: true };
    let Ok(Response::Objects { objects, .. }) = site.stores.request(request).await else {
        panic!()
    };
    let text = std::str::from_utf8(objects[0].content.as_ref().unwrap()).unwrap();
    let is_stamp = |line: &&str| line.starts_with("LAST-MODIFIED:") || line.starts_with("REV:");
    text.split_inclusive('\n').filter(|line| !is_stamp(line)).collect()
}

/// Returns the header and the unfolded calendar part of each message in the spool.
async fn sent(site: &Site) -> Vec<(String, String)> {
    let ask = async |request| site.stores.request_in(GroupId(1), request).await.unwrap();
    let request = Request::Spool { after: SpoolId(0), limit: 1000, due: None };
    let Response::Spool(entries) = ask(request).await else { panic!() };
    let mut all = Vec::new();
    for entry in entries {
        let Response::Body(body) = ask(Request::SpoolBody { id: entry.id }).await else { panic!() };
        let head = String::from_utf8_lossy(&body).split("\r\n\r\n").next().unwrap().to_owned();
        all.push((head, posthouse_mime::calendar(&body).unwrap().replace("\r\n ", "")));
    }
    all
}

async fn upload(person: &Person, bytes: impl Into<axum::body::Body>) -> String {
    let path = format!("/jmap/upload/{}", person.account());
    text(&person.send("POST", &path, &[], bytes).await.json()["blobId"])
}
