//! Tests and helpers for calendars, tasks, notes and contacts.

mod attachments;
mod birthdays;
mod cards;
mod default_folder;
mod end_zone;
mod events;
mod forward;
mod proposals;
mod round_trip;
mod series;
mod sharing;
mod show_as;
mod working_hours;

use posthouse_calendar::SendPolicy;
use posthouse_groupware::{Calendar, Card, TimeZones, extract_metadata};
use posthouse_store::{
    FolderId, MailboxId, Message, ObjectChange, ObjectId, ObjectSelector, Precondition, Request,
    Response,
};
use serde_json::{Value, json};

use crate::support::{TestServer, TestUser};

/// Returns a policy that forbids sending to `closed.test`.
pub fn send_policy() -> SendPolicy {
    Box::new(|_, to| {
        let is_closed = to.iter().any(|to| to.ends_with("@closed.test"));
        Box::pin(async move { if is_closed { Err("Not there.".to_owned()) } else { Ok(()) } })
    })
}

/// A client for the records of one type in one account.
#[derive(Clone)]
struct TypedClient {
    user: TestUser,
    account: String,
    kind: &'static str,
}

fn typed_client(user: &TestUser, owner: &TestUser, kind: &'static str) -> TypedClient {
    TypedClient { user: user.clone(), account: owner.account_id(), kind }
}

fn text(value: &Value) -> String {
    value.as_str().unwrap_or_else(|| panic!("{value}")).to_owned()
}

/// Returns `record` with the properties of `more` added.
fn merge(mut record: Value, more: Value) -> Value {
    record.as_object_mut().unwrap().extend(more.as_object().unwrap().clone());
    record
}

impl TypedClient {
    fn for_type(&self, kind: &'static str) -> Self {
        Self { kind, ..self.clone() }
    }

    async fn call(&self, method: &str, arguments: Value) -> Value {
        let defaults = json!({ "accountId": self.account, "sendSchedulingMessages": true });
        self.user.call(&format!("{}/{method}", self.kind), merge(defaults, arguments)).await
    }

    /// Returns the id of the first record.
    async fn first_id(&self) -> String {
        text(&self.call("get", json!({})).await["list"][0]["id"])
    }

    /// Returns the record, or null if it is not found.
    async fn get(&self, id: &str) -> Value {
        self.call("get", json!({ "ids": [id] })).await["list"][0].clone()
    }

    async fn state(&self) -> String {
        text(&self.call("get", json!({ "ids": [] })).await["state"])
    }

    async fn create(&self, record: Value) -> String {
        let response = self.call("set", json!({ "create": { "a": record } })).await;
        response["created"]["a"]["id"].as_str().unwrap_or_else(|| panic!("{response}")).to_owned()
    }

    async fn update(&self, id: &str, patch: Value) {
        let response = self.call("set", json!({ "update": { id: patch } })).await;
        assert!(response["updated"].get(id).is_some(), "{response}");
    }

    async fn destroy(&self, id: &str) {
        let response = self.call("set", json!({ "destroy": [id] })).await;
        assert_eq!(response["destroyed"], json!([id]), "{response}");
    }

    /// Calls `/set` and returns the error types separated by spaces, or `done` if there are no
    /// errors.
    async fn set_errors(&self, changes: Value) -> String {
        let response = self.call("set", changes).await;
        let lists =
            ["notCreated", "notUpdated", "notDestroyed"].map(|name| response[name].as_object());
        let all = lists.into_iter().flatten().flat_map(|all| all.values());
        let all: Vec<_> = all.map(|one| text(&one["type"])).collect();
        if all.is_empty() {
            response["type"].as_str().unwrap_or("done").to_owned()
        } else {
            all.join(" ")
        }
    }

    async fn query_ids(&self, filter: Value) -> Value {
        let response = self.call("query", json!({ "filter": filter })).await;
        assert!(response["ids"].is_array(), "{response}");
        response["ids"].clone()
    }

    /// Returns the occurrences between two dates.
    async fn occurrences(&self, after: &str, before: &str) -> Vec<Value> {
        let filter =
            json!({ "after": format!("{after}T00:00:00"), "before": format!("{before}T00:00:00") });
        let requested = json!({ "filter": filter, "expandRecurrences": true, "sort": [{ "property": "start" }] });
        let found = self.call("query", requested).await;
        let properties = ["title", "start", "utcStart", "utcEnd", "baseEventId", "participants"];
        let response =
            self.call("get", json!({ "ids": found["ids"], "properties": properties })).await;
        assert!(found["ids"].is_array() && response["notFound"] == json!([]), "{found} {response}");
        response["list"].as_array().unwrap().clone()
    }
}

fn property_values(records: &[Value], property: &str) -> Vec<String> {
    records.iter().map(|record| text(&record[property])).collect()
}

fn event(calendar: &str, more: Value) -> Value {
    let defaults = json!({
        "calendarIds": { calendar: true }, "title": "Planning", "start": "2090-03-13T09:00:00",
        "timeZone": "Europe/Berlin", "duration": "PT1H",
    });
    merge(defaults, more)
}

fn id_number(id: &str) -> u64 {
    id[1..].parse().unwrap()
}

/// Stores an object as a DAV client would and returns its record id.
async fn put_object(
    server: &TestServer,
    location: (&TestUser, &str),
    name: &str,
    text: &str,
) -> String {
    put_object_with_metadata(server, location, name, (text, text)).await
}

/// Stores an object with the index metadata of the calendar `other` and returns its record id.
async fn put_object_with_metadata(
    server: &TestServer,
    (owner, folder): (&TestUser, &str),
    name: &str,
    (text, other): (&str, &str),
) -> String {
    let facts = match Calendar::parse(other.as_bytes()) {
        Ok(calendar) => extract_metadata(&calendar, &TimeZones::default()),
        Err(_) => Card::parse(text.as_bytes()).unwrap().metadata(),
    };
    let change = ObjectChange::Put {
        folder: FolderId(id_number(folder)),
        name: name.to_owned(),
        object: Message(text.to_owned().into()),
        facts: facts.unwrap(),
        keep_schedule_tag: false,
        by: None,
        precondition: Precondition::None,
        mail: Vec::new(),
    };
    let request = Request::ChangeObjects { mailbox: MailboxId(owner.id.0), change };
    let Ok(Response::Stored { id, .. }) = server.stores.request(request).await else { panic!() };
    format!("o{}", id.0)
}

/// Returns the content that a DAV client would receive, without the modification timestamp.
async fn stored_content(
    server: &TestServer,
    (owner, folder): (&TestUser, &str),
    id: &str,
) -> String {
    let (mailbox, folder) = (MailboxId(owner.id.0), FolderId(id_number(folder)));
    let selector = ObjectSelector::Ids(vec![ObjectId(id_number(id))]);
    let request =
        Request::Objects { mailbox, folder, selector, after: String::new(), content: true };
    let Ok(Response::Objects { objects, .. }) = server.stores.request(request).await else {
        panic!()
    };
    let text = std::str::from_utf8(objects[0].content.as_ref().unwrap()).unwrap();
    let is_stamp = |line: &&str| line.starts_with("LAST-MODIFIED:") || line.starts_with("REV:");
    text.split_inclusive('\n').filter(|line| !is_stamp(line)).collect()
}

async fn upload(user: &TestUser, bytes: impl Into<axum::body::Body>) -> String {
    let path = format!("/jmap/upload/{}", user.account_id());
    text(&user.send("POST", &path, &[], bytes).await.json()["blobId"])
}
