//! Pages that save the same list at once, and creations whose responses are lost.

use std::collections::BTreeMap;

use futures_util::FutureExt;
use posthouse_directory::User;
use rand::RngExt;
use serde_json::{Value, json};

use super::{
    Office, Random, Task,
    session::{Admin, content, list, text},
};

const PAGES: u32 = 3;
const SENDERS: (&str, &str) = ("senders", "block");
const RULES: (&str, &str) = ("users/desk/rules", "rules");
const CALENDARS: (&str, &str) = ("users/desk/calendars", "items");
/// A word in every name that this module adds.
const MARK: &str = "entry";

/// The path of a list, and its field.
type List = (&'static str, &'static str);

pub(super) struct Administration<'a> {
    admin: &'a Admin<'a>,
    names: BTreeMap<List, Vec<String>>,
}

impl<'a> Administration<'a> {
    pub(super) async fn new(office: &'a Office<'a>) -> Self {
        office.server.node().add_user("desk", User::default()).await;
        Self { admin: &office.admin, names: BTreeMap::new() }
    }

    pub(super) fn round(&mut self, round: u32, random: &mut Random) -> Vec<Task<'a>> {
        let mut tasks = Vec::new();
        for name in (0..PAGES).map(|page| format!("{MARK}{round}-{page}.example")) {
            let rule = json!({"name": name, "actions": [{"do": "read"}]});
            tasks.push(append(self.admin, SENDERS, json!(name)).boxed_local());
            tasks.push(append(self.admin, RULES, rule).boxed_local());
            tasks.push(create(self.admin, name.clone(), random.random_range(2..4)).boxed_local());
            for list in [SENDERS, RULES, CALENDARS] {
                self.names.entry(list).or_default().push(name.clone());
            }
        }
        tasks
    }

    pub(super) async fn check(&self) {
        for ((path, field), expected) in &self.names {
            let read = self.admin.get(path).await;
            let names =
                entries(&read, field).iter().map(|one| text(one.get("name").unwrap_or(one)));
            let mut names = Vec::from_iter(names.filter(|name| name.contains(MARK)));
            names.sort_unstable();
            assert_eq!(&names, expected, "{path}");
        }
    }
}

/// The view of a user's rules contains what is saved as one of its fields.
fn entries<'a>(view: &'a Value, field: &str) -> &'a [Value] {
    list(view[field].get(field).unwrap_or(&view[field]))
}

/// Saves a whole list with one more entry, and reads it again if the save is refused as stale.
async fn append(admin: &Admin<'_>, (path, field): List, entry: Value) {
    loop {
        let read = admin.send(&format!("GET {path}"), &[], &Value::Null).await;
        let entries = [entries(&content(&read), field), std::slice::from_ref(&entry)].concat();
        let version = [("if-match", read.headers()["etag"].to_str().unwrap())];
        let saved = admin.send(&format!("PUT {path}"), &version, &json!({field: entries})).await;
        if saved.status() != 412 {
            return drop(content(&saved));
        }
    }
}

/// Only the response to the last attempt arrives.
async fn create(admin: &Admin<'_>, name: String, attempts: u32) {
    let (line, body) = (format!("POST {}", CALENDARS.0), json!({"name": name, "kind": "calendar"}));
    for _ in 0..attempts {
        content(&admin.send(&line, &[("idempotency-key", &name)], &body).await);
    }
}
